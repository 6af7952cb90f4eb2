package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/measure"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// faultTimeMin is how long a fault counts at least. A kill has no duration, but its effects have.
const faultTimeMin = 3 * time.Second

// figures is what clients have experienced before, during and after the faults.
type figures struct {
	*measure.Run
	end     int64
	faulty  measure.Span // empty without faults
	periods []period
}

// period is a column of the table.
type period struct {
	name string
	measure.Span
	has func(measure.Span) bool
}

// figures measures one queue, or all for "".
func (f *facts) figures(queue string) *figures {
	history := f.result.History
	if len(history) == 0 {
		history = f.result.Network
	}
	g := &figures{Run: measure.Of(history, queue, int64(f.end), f.fates()), end: int64(f.end)}
	faults := f.faultsUnderLoad()
	start := g.Load.From
	if len(faults) == 0 || faults[0].from >= measure.Started+time.Second { // otherwise too little would be left
		start = max(start, int64(measure.Started))
	}
	calm := measure.Span{From: start, To: g.Load.To}
	if len(faults) == 0 {
		g.periods = []period{{"no fault", calm, func(s measure.Span) bool { return s.To >= start }}}
		return g
	}
	var last time.Duration
	for _, s := range faults {
		last = max(last, s.from+faultTimeMin, min(s.to, f.result.Scenario.FaultyPhase))
	}
	from, to := int64(faults[0].from), int64(last)
	g.faulty, calm.To = measure.Span{From: from, To: to}, from
	g.periods = []period{
		{"before", calm, endsIn(calm)},
		{"during", g.faulty, func(s measure.Span) bool { return s.To >= from && s.From < to }},
		{"after", measure.Span{From: to, To: g.Load.To}, func(s measure.Span) bool { return s.From >= to }},
	}
	return g
}

// faultsUnderLoad leaves out the faults of finales, which begin when the clients have stopped.
func (f *facts) faultsUnderLoad() []span {
	return slices.DeleteFunc(slices.Clone(f.spans), func(s span) bool {
		return s.kind == "" || s.from > f.result.Scenario.FaultyPhase
	})
}

// fates returns a function that says why the message of a send never came.
func (f *facts) fates() func(send *linearizability.Operation) measure.Fate {
	type dedupKey struct{ queue, id string }
	r := f.result
	empty, came, sends := map[string]bool{}, map[string]bool{}, map[dedupKey][]string{}
	for i := range r.History {
		switch o := &r.History[i]; {
		case o.Kind == linearizability.Receive && (o.Outcome == linearizability.OK || o.Return < int64(f.end)):
			empty[o.Queue] = o.Outcome == linearizability.OK && len(o.Messages) == 0
			for _, m := range o.Messages {
				came[m.Body] = true
			}
		case o.DeduplicationID != "":
			key := dedupKey{o.Queue, o.DeduplicationID}
			sends[key] = append(sends[key], o.Body)
		}
	}
	drained, away, wiped := !slices.Contains(r.Rules(), outcome.RuleDrains), f.staying() != "", f.allWiped()
	return func(send *linearizability.Operation) measure.Fate {
		queues := r.Scenario.Workload.Queues
		at := slices.IndexFunc(queues, func(q workload.Queue) bool { return q.Name == send.Queue })
		twin := slices.ContainsFunc(sends[dedupKey{send.Queue, send.DeduplicationID}], func(b string) bool { return came[b] })
		switch stored, known := f.onAnyDisk(send.Body); {
		case twin, at < 0 && drained, at >= 0 && queues[at].Exempt && !queues[at].Asynchronous:
			return measure.NotOwed
		case at >= 0 && queues[at].Delivery == linearizability.DeliveredAtMostOnce && drained:
			return measure.Lost
		case known && !stored, !known && wiped, empty[send.Queue] && !(stored && away):
			return measure.Lost
		}
		return measure.Unavailable
	}
}

// onAnyDisk reports whether a disk has a message in the end. The simulator cannot see that in every cluster.
func (f *facts) onAnyDisk(body string) (stored, known bool) {
	message, ok := f.messages.named[body]
	if !ok {
		return false, false
	}
	seen := map[int]bool{}
	for _, k := range slices.Backward(f.kept[message]) {
		stored, seen[k.host] = stored || !seen[k.host] && k.where == outcome.OnDisk, true
	}
	return stored, len(seen) > 0
}

// allWiped reports whether each backend host has lost its disk.
func (f *facts) allWiped() bool {
	hosts := f.founders(scenario.RoleBackend, 0)
	return len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h int) bool {
		return !slices.ContainsFunc(f.spans, func(s span) bool { return s.kind == scenario.Wipe && slices.Contains(s.on, h) })
	})
}

// nothing stands for a figure that cannot be measured.
const nothing = "-"

// table returns a header and a row for each figure. Each row begins with its title.
func (g *figures) table() (rows [][]string) {
	add := func(title string, cell func(p period) string) {
		row := []string{title}
		for _, p := range g.periods {
			if len(rows) > 0 && p.Length() <= 0 {
				row = append(row, nothing)
			} else {
				row = append(row, cell(p))
			}
		}
		rows = append(rows, row)
	}
	times := func(title string, all []measure.Span) {
		add(title+", median", func(p period) string { return milliseconds(quantile(all, p.has, 0.5)) })
		add(title+", 99th percentile", func(p period) string { return milliseconds(quantile(all, p.has, 0.99)) })
	}
	number := func(title string, all []measure.Span) {
		add(title, func(p period) string { return strconv.Itoa(len(lengths(all, p.has))) })
	}
	add("", func(p period) string { return p.name })
	add("time of the run", func(p period) string {
		return fmt.Sprintf("%.0f to %.0f s", time.Duration(p.From).Seconds(), time.Duration(p.To).Seconds())
	})
	add("messages sent", func(p period) string { return fmt.Sprintf("%.1f/s", rate(g.Sends, p.Span)) })
	times("send", g.Sends)
	add("messages received", func(p period) string { return fmt.Sprintf("%.1f/s", rate(g.Receives, p.Span)) })
	times("receive", g.Fetches)
	times("end to end", g.Deliveries)
	number("retried requests", g.Retried)
	number("errors", g.Errors)
	add("longest gap in sends", func(p period) string { return g.longestGap(g.SendGaps, p) })
	add("longest gap in deliveries", func(p period) string { return g.longestGap(g.DeliveryGaps, p) })
	number("messages late", g.Late)
	number("messages repeated", g.Repeated)
	number("messages unavailable", g.Unavailable)
	number("messages lost", g.Lost)
	return rows
}

func (g *figures) longestGap(gaps []measure.Span, p period) string {
	if slices.ContainsFunc(gaps, func(s measure.Span) bool { return s.To == g.end && s.From < p.To }) &&
		p.To != g.faulty.From {
		return "no end"
	}
	return milliseconds(quantile(gaps, p.has, 1))
}

func lengths(all []measure.Span, counts func(measure.Span) bool) (found []int64) {
	for _, s := range all {
		if counts(s) {
			found = append(found, s.Length())
		}
	}
	return found
}

func quantile(all []measure.Span, counts func(measure.Span) bool, q float64) float64 {
	return measure.Quantile(lengths(all, counts), q)
}

func endsIn(when measure.Span) func(measure.Span) bool {
	return func(s measure.Span) bool { return when.From <= s.To && s.To < when.To }
}

// rate returns how many spans end in a second.
func rate(all []measure.Span, when measure.Span) float64 {
	return float64(len(lengths(all, endsIn(when)))) / time.Duration(when.Length()).Seconds()
}

func milliseconds(ms float64) string {
	switch {
	case math.IsNaN(ms):
		return nothing
	case ms < 10:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.1f s", ms/1000)
}
