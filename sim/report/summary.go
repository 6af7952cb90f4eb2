package report

import (
	"fmt"
	"strings"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// brokenTold is how many violated guarantees a Summary tells.
const brokenTold = 3

// Summary is the verdict on a run for the playground. Its numbers are those of Table.
type Summary struct {
	Headline string
	// Held says that every guarantee held. Beyond, if it is not empty, says how the faults exceed the guarantees.
	Held   bool
	Beyond string
	// Messages says in sentences what has become of the acknowledged messages.
	Messages string
	// Broken has the guarantees that were violated, the most telling one first.
	Broken []string
	// Queues has the results of each queue, and those of all queues together for "".
	Queues map[string]QueueSummary
}

// QueueSummary has what the clients of a queue have experienced.
type QueueSummary struct {
	Lost, Unavailable int
	// Table has a header and a row for each measurement. Remarks say what a reader might get wrong about it.
	Table   [][]string
	Remarks []string
}

// Summarize returns the verdict on a run.
func Summarize(r *outcome.Result) Summary {
	f := gather(r)
	s := Summary{Headline: f.headline(), Held: r.Verdict() == outcome.Pass, Queues: map[string]QueueSummary{}}
	if f.excess != nil {
		s.Beyond = strings.ToUpper(f.excess.why[:1]) + f.excess.why[1:] + "."
	}
	rules := f.rules()
	for _, rule := range rules[:min(len(rules), brokenTold)] {
		s.Broken = append(s.Broken, Promise(rule))
	}
	summarize := func(queue string) *figures {
		g := f.figures(queue)
		s.Queues[queue] = QueueSummary{len(g.Lost), len(g.Unavailable), g.table(), f.remarks(g)}
		return g
	}
	all := summarize("")
	s.Messages = tellFates(len(all.Sends), len(all.Lost), len(all.Unavailable))
	for _, q := range r.Scenario.Workload.Queues {
		summarize(q.Name)
		mayLose := q.Asynchronous || q.Delivery == linearizability.DeliveredAtMostOnce
		if lost := s.Queues[q.Name].Lost; mayLose && lost > 0 {
			s.Messages += fmt.Sprintf(" The settings of %s, which lost %d, allow that.", q.Name, lost)
		}
	}
	return s
}

func (f *facts) headline() string {
	const beyond = "These faults exceed what the cluster tolerates"
	switch verdict := f.result.Verdict(); {
	case f.excused() && verdict == outcome.Liveness:
		return beyond + ": it has stopped, and needs an operator"
	case f.excused():
		return beyond + ", so its guarantees do not hold"
	case verdict == outcome.Pass && f.excess != nil:
		return beyond + ", but this time every guarantee held"
	case verdict == outcome.Pass:
		return "Every guarantee held"
	case verdict == outcome.Liveness:
		return "The cluster did not recover"
	case verdict == outcome.Crashed && len(f.rules()) == 1:
		return "A process crashed"
	case verdict == outcome.Inconclusive:
		return "The run was too short to check every guarantee"
	}
	return "A guarantee was violated"
}

func tellFates(acknowledged, lost, unavailable int) string {
	were := func(n int) string {
		if n == 1 {
			return "1 was"
		}
		return fmt.Sprintf("%d were", n)
	}
	text := "Of " + count(acknowledged, "acknowledged message") + ", "
	if lost == 0 {
		text += "none was lost."
	} else {
		text += were(lost) + " lost."
	}
	if unavailable > 0 {
		text += " " + were(unavailable) + " unavailable at the end: on a disk, but out of reach until an operator acts."
	}
	return text
}
