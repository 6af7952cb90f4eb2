package report

import (
	"strings"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// Tell puts a moment of a run that goes on into words, for a reader who sees such a run for the first time. means is
// what it means. Both are empty if it does not matter to the reader.
func Tell(m *outcome.Moment) (what, means string) {
	words := strings.Fields(m.Text)
	switch m.Kind {
	case "fault", "lift":
		return tellFault(m, strings.TrimPrefix(m.Text, "end of "))
	case "leads": // HOST leads GROUP in term N
		return words[0] + " now leads " + words[2] + ".", "A majority has elected it, in term " + words[5] + "."
	case "follows":
		return m.Text + ".", "It has handed over, has seen a higher term, or no longer reaches a majority."
	case "vip":
		return m.Text + ".", "The virtual IP is the address that clients use."
	case "boot":
		if !strings.HasSuffix(m.Text, "(1)") {
			return words[0] + " restarts.", "It begins with what its disk has, and asks the other hosts for the rest."
		}
	case "exit":
		if strings.Contains(m.Text, " exits with code 0:") {
			return m.Hosts[0] + " exits.", "It has shut down in an orderly way."
		}
		return m.Hosts[0] + " exits.", "It cannot continue without violating a guarantee."
	case "violation":
		if rule, _, _ := strings.Cut(m.Text, ": "); rankOf(rule) == 0 {
			return "A guarantee is violated.", Promise(rule)
		}
	case "phase":
		const next = "The cluster gets time to recover. Then every guarantee is checked."
		if !strings.HasSuffix(m.Text, "what stays: nothing") {
			return "The faults end, except those that last for ever.", next
		}
		return "All faults end.", next
	}
	return "", ""
}

func tellFault(m *outcome.Moment, text string) (what, means string) {
	text, _, _ = strings.Cut(text, " = ")
	kind, rest, _ := strings.Cut(text, " ")
	words, known := scenario.FaultKind(kind).Story()
	if !known {
		return m.Text, ""
	}
	across := "the other hosts"
	if _, others, found := strings.Cut(rest, " / "); found {
		others, _, _ = strings.Cut(others, " (")
		across = enumerate(strings.Split(others, ","))
	}
	hosts := enumerate(m.Hosts)
	if hosts == "" {
		hosts = "some hosts" // the fault decides which ones
	}
	tell := func(text string) string {
		if len(m.Hosts) == 0 {
			text = strings.Replace(text, "The data center with %s", "A data center", 1)
		}
		return strings.Replace(strings.Replace(text, "%s", hosts, 1), "%s", across, 1)
	}
	if m.Kind == "lift" {
		return tell(words.Ends), ""
	}
	return tell(words.Begins), words.Means
}

// Evidence returns the rules that were broken, the most telling one first. It tells, each in a line, which faults were
// nearest to this first breach, and the operations that show it.
func Evidence(r *outcome.Result) (rules, faults, operations []string) {
	f := gather(r)
	told, _ := f.faultsNear(f.focus())
	for _, i := range told {
		faults = append(faults, f.tellSpan(&f.spans[i]))
	}
	if lines := f.tellOperations(); len(lines) > 0 {
		for _, line := range lines[1:] {
			operations = append(operations, strings.TrimPrefix(line, "- "))
		}
	}
	return f.rules(), faults, operations
}
