package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// The story fits on a screen: with a title and two lines of introduction, these bounds make at most 25 lines.
const (
	faultsTold     = 5
	groupsTold     = 3
	reignsTold     = 3 // of one group
	operationsTold = 5
	ruleTextMax    = 600 // bytes of a violation's text
	lineTextMax    = 220 // bytes of other texts
)

// Story writes what happened in at most 25 lines of Markdown, one more for real processes: what the cluster was, which
// rule broke, what was broken before that and when, who led and who could reach whom, the operations that show it, and
// the command that replays it.
func Story(w io.Writer, r *outcome.Result, replay string) error {
	if _, err := io.WriteString(w, gather(r).story(replay)); err != nil {
		return fmt.Errorf("write story: %w", err)
	}
	return nil
}

// Cost says in sentences what clients had of the faults of a run that broke nothing: how long they waited, and what an
// asynchronous queue lost.
func Cost(r *outcome.Result) (sentences []string) {
	f := gather(r)
	for _, line := range slices.Concat([]string{f.tellWaits()}, f.tellSends(), f.tellLost()) {
		sentences = append(sentences, strings.TrimPrefix(line, "## "))
	}
	return sentences
}

func (f *facts) story(replay string) string {
	lines := []string{"# " + f.title(), f.cluster(), f.course()}
	if f.excess != nil {
		lines = slices.Concat(lines[:1], f.tellBeyond(), []string{f.cluster() + " " + f.course()})
	}
	lines = append(lines, f.tellBreach()...)
	lines = append(lines, f.tellFaults()...)
	lines = append(lines, f.tellBeliefs()...)
	if len(f.breaches) == 0 && f.result.Difference == nil && len(f.spans) > 0 {
		lines = append(append(lines, f.tellWaits()), f.tellSends()...)
	}
	lines = append(lines, f.tellLost()...)
	if f.result.Real && !f.foreign() {
		lines = append(lines, f.tellErrors())
	}
	lines = append(lines, f.tellOperations()...)
	lines = append(lines, "## Replay: `"+oneLine(replay)+"`"+f.tellPicture())
	return strings.Join(lines, "\n") + "\n"
}

// titleRulesMax is how many broken rules a title names.
const titleRulesMax = 4

// title is the run in one line.
func (f *facts) title() string {
	seed := fmt.Sprintf("Seed %d", f.result.Scenario.Seed)
	if name := f.result.Scenario.Name; name != "" {
		seed += " (" + shorten(name, lineTextMax) + ")"
	}
	all := f.rules()
	rules := strings.Join(all[:min(len(all), titleRulesMax)], ", ")
	if more := len(all) - titleRulesMax; more > 0 {
		rules += fmt.Sprintf(" and %d more", more)
	}
	if f.excused() && f.result.Verdict() == outcome.Liveness {
		return seed + ": beyond the guarantees: the cluster has stopped, and needs an operator"
	} else if f.excused() {
		return seed + ": beyond the guarantees, so these rules do not hold: " + rules
	}
	switch f.result.Verdict() {
	case outcome.Safety:
		return seed + ": a guarantee was violated: " + rules
	case outcome.Liveness:
		return seed + ": the cluster did not recover: " + rules
	case outcome.Crashed:
		return seed + ": a process crashed: " + rules
	case outcome.Nondeterminism:
		return seed + ": two runs of this seed differed"
	case outcome.Inconclusive:
		first := f.result.Unprepared[0]
		return seed + ": inconclusive for " + first.Rule + ": " + shorten(first.Text, lineTextMax)
	}
	if rules != "" {
		return seed + ": passed, because its faults are outside the fault model, although rules were violated: " + rules
	}
	return seed + ": no rule was violated"
}

// rules are the names of those that were broken, in the order in which breaches are shown.
func (f *facts) rules() []string {
	var rules []string
	for _, b := range f.breaches {
		if !slices.Contains(rules, b.Rule) {
			rules = append(rules, b.Rule)
		}
	}
	return rules
}

// cluster says what ran.
func (f *facts) cluster() string {
	t := f.result.Scenario.Topology
	var queues []string
	for _, q := range f.result.Scenario.Workload.Queues {
		queues = append(queues, q.Name)
	}
	text := fmt.Sprintf("The cluster: %s, %s, %s and %s in %s; %s.", count(t.Balancers, "balancer"),
		count(t.Frontends, "frontend"),
		count(t.Metadata, "metadata host"), count(t.Backends, "backend"), count(t.Zones, "zone"), count(t.Slots, "slot"))
	if t.Together {
		text = fmt.Sprintf("The cluster: %s with all roles in %s; %s.", count(t.Metadata, "machine"), count(t.Zones, "zone"),
			count(t.Slots, "slot"))
	}
	if t.Tiebreaker {
		text += " The third machine is a tiebreaker."
	}
	if f.foreign() {
		text = fmt.Sprintf("The service: %s.", count(max(1, len(f.servers())), "host"))
	}
	if t.Replicas > 0 {
		text += " Each slot has " + count(t.Replicas, "replica") + "."
	}
	if t.Cells > 1 {
		text += fmt.Sprintf(" There are %d cells, each with that many slots.", t.Cells)
	}
	if len(queues) > 0 {
		text += " Queues: " + shorten(strings.Join(queues, ", "), lineTextMax) + "."
	}
	return text
}

// foreign reports whether it is no cluster of ours. What its hosts believe is not known then.
func (f *facts) foreign() bool { return f.result.Scenario.Topology.Backends == 0 }

// course says how the run went as a whole.
func (f *facts) course() string {
	r := f.result
	var failed, unknown int
	for i := range r.History {
		switch r.History[i].Outcome {
		case "failed":
			failed++
		case "unknown":
			unknown++
		}
	}
	world := "virtual"
	if r.Real {
		world = "real"
	}
	text := fmt.Sprintf("The run: %s of %s time, %s by %s (%d failed, %d with an unknown outcome); %s",
		seconds(r.VirtualTime), world, count(len(r.History), "operation"), count(len(f.threads()), "client thread"),
		failed, unknown, count(len(f.spans), "fault"))
	if r.VirtualTime >= r.Scenario.FaultyPhase || !r.CutShort {
		text += ", which ended by " + seconds(r.Scenario.FaultyPhase)
		if staying := f.staying(); staying != "" {
			text += ", except " + staying
		}
	}
	if points := slices.Sorted(maps.Keys(r.Scenario.Failpoints)); len(points) > 0 {
		text += "; failpoints were enabled on " + shorten(strings.Join(points, ", "), lineTextMax)
	}
	if r.StoryCut > 0 {
		text += fmt.Sprintf("; the last %s about hosts and faults did not fit into this report", count(r.StoryCut, "line"))
	}
	if slices.Contains(f.rules(), "drains") {
		return text + fmt.Sprintf("; %s later, messages were still undelivered.", seconds(r.RecoveredAfter))
	}
	if r.CutShort {
		return text + ". It was stopped soon after the violation; a replay continues to the end."
	}
	return text + fmt.Sprintf("; all messages were delivered %s after that.", seconds(r.RecoveredAfter))
}

// staying names the faults that went on when the others were lifted.
func (f *facts) staying() string {
	var all []string
	for i := range f.spans {
		if s := &f.spans[i]; s.stays {
			all = append(all, string(s.kind)+" "+f.side(s.on, s.and))
			if s.rest == restOn {
				all[len(all)-1] = string(s.kind) + " all other hosts / " + f.names(s.and)
			}
		}
	}
	return shorten(strings.Join(all, ", "), lineTextMax)
}

// tellBreach says which rule broke.
func (f *facts) tellBreach() []string {
	var lines []string
	if d := f.result.Difference; d != nil {
		earlier := d.Earlier.String()
		if d.Earlier.Kind == 0 {
			earlier = "no more events"
		}
		repeated := d.Repeated.String()
		if d.Repeated.Kind == 0 {
			repeated = "no more events"
		}
		lines = append(lines, "## What went wrong",
			"Two runs of the same seed must be identical, event by event. These runs first "+
				"differ at event "+fmt.Sprint(d.Index)+".",
			"The first run: "+earlier+". The second: "+repeated+".")
		return lines
	}
	if len(f.breaches) == 0 {
		return []string{fmt.Sprintf("## Every rule held: %d had something to check", f.rulesJudged())}
	}
	b := f.breaches[0]
	when := "detected at " + seconds(b.at)
	if b.AtMs == 0 && len(b.operations) > 0 {
		when = "certain at " + seconds(b.at)
	}
	heading := "## Violated rule: "
	if f.excused() {
		heading = "## Rule that these faults exceed: "
	}
	lines = append(lines, heading+b.Rule+", "+when, Promise(b.Rule), "In this run: "+shorten(b.Text, ruleTextMax))
	if more := len(f.breaches) - 1; more > 0 {
		next := f.breaches[1]
		lines[len(lines)-1] += fmt.Sprintf(" (And %s; the next is %s at %s.)", count(more, "more violation"), next.Rule,
			seconds(next.at))
	}
	return lines
}

func (f *facts) rulesJudged() int {
	n := 0
	for _, c := range f.result.Checked {
		if c.Number > 0 {
			n++
		}
	}
	return n
}

// focus is the time that the story is about: that of the operations that show the first breach, or the whole run.
// horizon is the last moment that can have to do with it.
func (f *facts) focus() (from, to, horizon time.Duration) {
	if len(f.breaches) == 0 {
		return 0, f.end, f.end
	}
	return f.breaches[0].from, f.breaches[0].to, max(f.breaches[0].to, f.breaches[0].at)
}

// faultsNear returns those of the faults until the horizon that are nearest to some time, in the order of their begins,
// and how many there were.
func (f *facts) faultsNear(from, to, horizon time.Duration) (told []int, all int) {
	told = f.faultsBefore(horizon)
	all = len(told)
	if len(f.breaches) > 0 { // the last ones before it are more likely to be its cause than the first ones
		slices.Reverse(told)
	}
	slices.SortStableFunc(told, func(a, b int) int {
		return cmp.Compare(f.spans[a].distance(from, to), f.spans[b].distance(from, to))
	})
	told = told[:min(all, faultsTold)]
	slices.Sort(told)
	return told, all
}

// tellFaults says what was broken: the faults nearest to the focus.
func (f *facts) tellFaults() []string {
	told, all := f.faultsNear(f.focus())
	switch {
	case all == 0 && len(f.breaches) == 0:
		return []string{"## No fault was injected"}
	case all == 0:
		return []string{"## No fault was injected before the violation"}
	}
	title := "## Faults"
	if len(f.breaches) > 0 {
		title = "## Faults before the violation"
	}
	if all > len(told) {
		title += fmt.Sprintf(": the nearest %d of %d", len(told), all)
	}
	lines := []string{title}
	for _, i := range told {
		lines = append(lines, "- "+f.tellSpan(&f.spans[i]))
	}
	return lines
}

// reignsAfter is how long after the focus changes of leaders are still told: who took over is a part of the story.
const reignsAfter = 10 * time.Second

// tellBeliefs says who led and who could not reach whom.
func (f *facts) tellBeliefs() []string {
	_, to, horizon := f.focus()
	if f.foreign() {
		return []string{"## Connectivity", "- " + f.tellReach()}
	}
	lines := []string{"## Leaders and connectivity"}
	groups := f.groupsByInterest()
	for _, group := range groups[:min(len(groups), groupsTold)] {
		lines = append(lines, "- "+f.tellReigns(group, min(horizon, to+reignsAfter)))
	}
	if len(groups) == 0 {
		lines = append(lines, "- No host is known to have led any group.")
	}
	return append(lines, "- "+f.tellReach())
}

const (
	// longWait is what a request must take to be told, and waitsTold how many of the longest are.
	longWait  = 500 * time.Millisecond
	waitsTold = 8
)

// firstFault returns when the first fault began, or the end of the run if there was none.
func (f *facts) firstFault() time.Duration {
	first := f.end
	for i := range f.spans {
		first = min(first, f.spans[i].from)
	}
	return first
}

// sendsDuringFaults measures the sends that were called between the first fault and the end of all, by queue: how long
// the successful ones took, and how many others there were.
func (f *facts) sendsDuringFaults() (took map[string][]time.Duration, unanswered map[string]int) {
	first, took, unanswered := f.firstFault(), map[string][]time.Duration{}, map[string]int{}
	for i := range f.result.History {
		op := &f.result.History[i]
		if at := time.Duration(op.Call); op.Kind != linearizability.Send || at < first ||
			at >= f.result.Scenario.FaultyPhase {
			continue
		}
		if op.Outcome == linearizability.OK {
			took[op.Queue] = append(took[op.Queue], time.Duration(op.Return-op.Call))
		} else {
			unanswered[op.Queue]++
		}
	}
	return took, unanswered
}

// tellSends tells how long sends took during the faults, if queues are of different kinds.
func (f *facts) tellSends() []string {
	took, unanswered := f.sendsDuringFaults()
	var told []string
	kinds := map[bool]bool{}
	for _, q := range f.result.Scenario.Workload.Queues {
		name, all := q.Name, slices.Sorted(slices.Values(took[q.Name]))
		kinds[q.Leaderless] = true
		if len(all) == 0 {
			continue
		}
		text := fmt.Sprintf("%s %d, median %v, p99 %v", name, len(all), brief(all[len(all)/2]),
			brief(all[len(all)*99/100]))
		if n := unanswered[name]; n > 0 {
			text += fmt.Sprintf(", %d unsuccessful", n)
		}
		told = append(told, text)
	}
	if len(kinds) < 2 || len(told) == 0 {
		return nil
	}
	return []string{"## Successful sends during the faults: " + strings.Join(told, "; ")}
}

// brief rounds a duration for people.
func brief(d time.Duration) time.Duration {
	if d >= time.Second {
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(100 * time.Microsecond)
}

// fetched reports whether a message was sent to another service, where it may wait for as long as that likes.
func (f *facts) fetched(op *linearizability.Operation) bool {
	producers := f.result.Scenario.Workload.Producers
	n, ok := f.threadNumber(op.Client)
	return ok && n < len(producers) && producers[n].Source != nil
}

// tellWaits tells which requests took longest since the first fault. A receive may wait for messages, so receives are
// left out.
func (f *facts) tellWaits() string {
	first := f.firstFault()
	longest, answered := map[string]time.Duration{}, 0
	for i := range f.result.History {
		op := &f.result.History[i]
		what := waitsFor[op.Kind]
		if what == "" || time.Duration(op.Return) < first || f.fetched(op) {
			continue
		}
		answered++
		if took := time.Duration(op.Return - op.Call); took >= longWait {
			longest[what+op.Queue] = max(longest[what+op.Queue], took)
		}
	}
	if len(longest) == 0 {
		return fmt.Sprintf("## No request took longer than %v since the first fault, among %d requests other than receives",
			longWait, answered)
	}
	var told []string
	for _, what := range slices.SortedFunc(maps.Keys(longest), func(a, b string) int {
		return cmp.Or(cmp.Compare(longest[b], longest[a]), strings.Compare(a, b))
	}) {
		told = append(told, fmt.Sprintf("%s %.1f s", what, longest[what].Seconds()))
	}
	text := "## Longest requests since the first fault: " + strings.Join(told[:min(len(told), waitsTold)], ", ")
	if more := len(told) - waitsTold; more > 0 {
		text += fmt.Sprintf(", and %d more", more)
	}
	return text + fmt.Sprintf("; others took less than %v", longWait)
}

// waitsFor says what is told of the requests that do not wait for messages.
var waitsFor = map[linearizability.Kind]string{
	linearizability.Send: "send to ", linearizability.Delete: "delete from ",
	linearizability.ChangeVisibility: "delete from ", linearizability.CreateQueue: "read or change settings of ",
	linearizability.GetAttributes: "read or change settings of ",
	linearizability.SetAttributes: "read or change settings of ",
}

// tellLost tells how many messages of asynchronous queues were accepted and lost. Such a queue may lose them with a
// disk.
func (f *facts) tellLost() (lines []string) {
	for _, queue := range f.asynchronous() {
		accepted, lost := f.lost(queue)
		fate := "all of them arrived"
		if len(lost) > 0 {
			fate = fmt.Sprintf("%d of them were lost", len(lost))
		}
		lines = append(lines, fmt.Sprintf("## %s accepted %d messages, and %s", queue, accepted, fate))
	}
	return lines
}

// asynchronous returns the queues for whose messages one disk is enough.
func (f *facts) asynchronous() (queues []string) {
	for _, q := range f.result.Scenario.Workload.Queues {
		if q.Asynchronous {
			queues = append(queues, q.Name)
		}
	}
	return queues
}

// lost returns how many messages a queue has accepted, and which of them never came.
func (f *facts) lost(queue string) (accepted int, lost []int) {
	for i := range f.result.History {
		if op := &f.result.History[i]; op.Queue == queue && op.Kind == linearizability.Send && op.Outcome ==
			linearizability.OK {
			accepted++
			if m := f.messages.of[i]; len(m) > 0 && !f.received(m[0]) {
				lost = append(lost, m[0])
			}
		}
	}
	return accepted, lost
}

// tellErrors tells the last error that a process logged before the breach became certain. Real processes meet what no
// fault of the plan explains, and say so there.
func (f *facts) tellErrors() string {
	_, _, horizon := f.focus()
	number, last := 0, note{}
	for _, n := range f.notes {
		if n.kind == "error" && n.at <= horizon {
			number++
			if n.at >= last.at {
				last = n
			}
		}
	}
	if number == 0 {
		return "- No process had logged an error."
	}
	return fmt.Sprintf("- %s logged by then; the last at %s: %s", count(number, "error was", "errors were"),
		seconds(last.at), shorten(last.text, lineTextMax))
}

// telling returns the operations that tell best what clients saw of a breach.
func (f *facts) telling(b *breach) []int {
	all := f.shows(b)
	switch {
	case len(all) <= operationsTold:
		return all
	case len(b.operations) > operationsTold:
		return slices.Concat(b.operations[:2], b.operations[len(b.operations)-(operationsTold-2):])
	}
	told := slices.Clone(b.operations) // and the first of the others, until there are enough
	for _, i := range all {
		if len(told) < operationsTold && !slices.Contains(b.operations, i) {
			told = append(told, i)
		}
	}
	slices.Sort(told)
	return told
}

// tellOperations says what the clients saw.
func (f *facts) tellOperations() []string {
	if len(f.breaches) == 0 || len(f.shows(&f.breaches[0])) == 0 {
		return nil
	}
	b := &f.breaches[0]
	told := f.telling(b)
	lines := []string{"## Client operations that show the violation"}
	for _, i := range told {
		lines = append(lines, "- "+f.tellOperation(i, b.messages))
	}
	if rest := len(f.shows(b)) - len(told); rest > 0 {
		lines = append(lines, fmt.Sprintf("- %s: see the timeline.", count(rest, "more related operation",
			"more related operations")))
	}
	return lines
}
