package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
)

const (
	// termsShown is how many sorts of faults a line names.
	termsShown = 3
	// leftOutShown is how many of the seeds that were left out are named.
	leftOutShown = 10
)

// verdictWords says each verdict to a reader who does not know the simulator.
var verdictWords = map[outcome.Verdict]string{
	outcome.Pass:           "passed",
	outcome.Safety:         "FAILED (a guarantee was violated)",
	outcome.Liveness:       "FAILED (no recovery in time)",
	outcome.Crashed:        "FAILED (a process crashed)",
	outcome.Nondeterminism: "FAILED (the two runs differ)",
	outcome.Inconclusive:   "inconclusive (a fault kept a check from starting)",
}

// seedLine says what a seed has broken, how much was checked, and with which verdict.
func seedLine(r *outcome.Result) string {
	faults := map[string]int{}
	for _, f := range r.Injected {
		faults[f.Kind.Term()] += f.Number
	}
	checked := "porcupine " + r.Coverage.Text()
	if r.CutShort && r.OperationsWithEffect == 0 {
		checked = "stopped before porcupine ran"
	}
	return fmt.Sprintf("seed %-16d %s: %s; %s", r.Scenario.Seed, verdictWords[r.Verdict()], faultsText(faults), checked)
}

// faultsText counts some faults, and names the most frequent terms. faults has their numbers by term.
func faultsText(faults map[string]int) string {
	total := 0
	for _, number := range faults {
		total += number
	}
	if total == 0 {
		return "no faults"
	}
	terms := slices.SortedFunc(maps.Keys(faults), func(a, b string) int {
		return cmp.Or(cmp.Compare(faults[b], faults[a]), cmp.Compare(a, b))
	})
	if len(terms) > termsShown {
		terms = append(terms[:termsShown], "...")
	}
	return fmt.Sprintf("%s (%s)", counted(total, "fault"), strings.Join(terms, ", "))
}

func counted(number int, noun string) string {
	if number == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", number, noun)
}

// summaryText returns the short summary of a batch.
func summaryText(s *sim.Summary) string {
	var text strings.Builder
	row := func(label, format string, arguments ...any) {
		fmt.Fprintf(&text, "  %-12s %s\n", label, fmt.Sprintf(format, arguments...))
	}
	fmt.Fprintf(&text, "\n%s in %v, or %.0f per hour: %s\n", counted(s.Seeds, "seed"), s.RealTime.Round(time.Second),
		float64(s.Seeds)/s.RealTime.Hours(), verdictsText(s))
	faults := map[string]int{}
	for _, f := range s.Faults {
		if f.Injected > 0 {
			faults[f.Kind.Term()] += f.Injected
		}
	}
	rules := 0
	for _, rule := range s.Rules {
		rules += min(1, rule.Number)
	}
	row("simulated", "%v of cluster time, %d events", s.Virtual.Round(time.Second), s.Events)
	row("injected", "%s", faultsText(faults))
	row("porcupine", "%s, in %d searches of which %d hit their limit",
		s.Coverage.Text(), s.Checked(linearizability.UndecidedWindows), s.Undecided)
	row("checkers", "applied %d rules to %d client operations and to the state of the hosts", rules, s.Operations)
	if s.Repeated == 0 {
		row("determinism", "not checked: each seed ran once")
	} else {
		identical := s.Repeated - s.Verdicts[outcome.Nondeterminism]
		row("determinism", "%d of %d seeds ran twice, %d of them with identical events", s.Repeated, s.Seeds, identical)
	}
	text.WriteString("For tables of all faults and rules, use make sim DETAILS=1 or bin/sim run --details.\n")
	return text.String()
}

// verdictsText counts the seeds by their verdicts.
func verdictsText(s *sim.Summary) string {
	passed, inconclusive := s.Verdicts[outcome.Pass], s.Verdicts[outcome.Inconclusive]
	text := fmt.Sprintf("%d passed, %d failed", passed, s.Seeds-passed-inconclusive-s.Harness)
	if inconclusive > 0 {
		text += fmt.Sprintf(", %d inconclusive", inconclusive)
	}
	if s.Harness > 0 {
		text += fmt.Sprintf(", %d stopped by a simulator error", s.Harness)
	}
	return text
}

// replayHint returns the last line of a batch, or "" if no seed has a verdict and so command is empty.
func replayHint(command string) string {
	if command == "" {
		return ""
	}
	return "To replay a seed and read its report: " + command + "\n"
}

// leftOutText returns a line with the seeds that a batch has not started although they were due, or "" if there are
// none. .ci/long repeats lines that begin with "without".
func leftOutText(order *seedOrder) string {
	count, first := order.leftOut(leftOutShown)
	if count == 0 {
		return ""
	}
	seeds := strings.Trim(fmt.Sprint(first), "[]")
	if count > len(first) {
		seeds += " ..."
	}
	reason := "the batch ended first"
	if count == len(order.postponed) {
		reason = "seeds that mix two versions of chasqui run only in a longer batch"
	}
	return fmt.Sprintf("without %s, because %s: %s\n", counted(count, "seed"), reason, seeds)
}
