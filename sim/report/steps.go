package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"chasqui/linearizability"
	"chasqui/sim/scenario"
)

// step is one part of a run's story, for a reader who sees such a run for the first time. The page lights up its place.
type step struct {
	at        time.Duration // the moment that the page shows
	what, why string        // what happens, and what that means
	hosts     []int
	// kind and index name the thing of the page that the step is about: the index-th op, span, reign, hold or breach. kind
	// may be empty.
	kind  string
	index int
	exits bool // the hosts end themselves
}

const (
	// leadersTold is how many changes of leaders are steps.
	leadersTold = 4
	// beforehand is how long before anything else the story begins.
	beforehand = 500 * time.Millisecond
	// rivalry is how long two hosts must believe that they lead a group to be told, or two consumers have the same
	// message.
	rivalry = 100 * time.Millisecond
	// handover is how soon a new leader hands its group over to another one, if it does.
	handover = time.Second
	// slotPrefix begins the names of groups that have messages.
	slotPrefix = "slot-"
	// sideTold is how many hosts on the other side of a cut are named.
	sideTold = 3
)

// steps tells the story of the first breach, or that of a run without one. It also returns the messages that the story
// is about.
func (f *facts) steps() ([]step, []int) {
	from, to, horizon := f.focus()
	var operations, messages []int
	if f.clients {
		operations, messages = f.shown(horizon)
	}
	if len(f.breaches) == 0 && len(operations) > 0 { // what came later has nothing to do with it
		if from, to = f.during(operations); len(messages) == 0 || f.received(messages[0]) {
			horizon = to
		}
	}
	var steps []step
	begin := horizon
	faults, _ := f.faultsNear(from, to, horizon)
	faultsEnd := horizon
	if f.faultsUntil > 0 {
		faults, faultsEnd = f.faultsBefore(f.faultsUntil), f.end
	}
	for _, i := range faults {
		begin = min(begin, f.spans[i].from)
		steps = append(steps, f.faultSteps(i, faultsEnd)...)
	}
	for _, i := range operations {
		steps = append(steps, f.operationStep(i, operations, messages))
	}
	until := horizon + time.Millisecond // a breach is noted in whole milliseconds
	f.group = cmp.Or(f.group, f.groupOf(operations))
	steps = append(steps, f.leaderSteps(f.group, messages, begin, until)...)
	steps = append(steps, f.holderSteps(begin, until)...)
	steps = append(steps, f.exitSteps(messages, begin, until)...)
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	begin = horizon / 2
	if len(steps) > 0 {
		begin = steps[0].at
	}
	steps = slices.Concat([]step{f.firstStep(max(0, begin-beforehand))}, steps, []step{f.lastStep()})
	said := map[string]bool{}
	for i := range steps { // once is enough
		if said[steps[i].why] {
			steps[i].why = ""
		}
		said[steps[i].why] = true
	}
	return steps, messages
}

// firstStep tells how things stand before anything happens.
func (f *facts) firstStep(at time.Duration) step {
	s := step{at: at, what: "The cluster is healthy.", why: "Clients send messages to queues, and receive them."}
	leaders := 0
	all := f.groupNames()
	if slots := slices.DeleteFunc(slices.Clone(all), func(group string) bool {
		return !strings.HasPrefix(group, slotPrefix)
	}); len(slots) > 0 {
		all = slots // who sends and receives needs no others
	}
	for _, group := range all {
		if f.reignAt(group, at) != nil {
			leaders++
		}
	}
	if leaders < len(all) {
		s.what = "The cluster starts."
	}
	if r := f.reignAt(f.group, at); r != nil {
		s.why += " " + f.hosts[r.host].name + " leads " + f.group + "."
	}
	return s
}

// lastStep tells how the story ends.
func (f *facts) lastStep() step {
	if len(f.breaches) > 0 {
		b := &f.breaches[0]
		named := f.indexes(strings.FieldsFunc(b.Text, func(r rune) bool {
			return unicode.IsSpace(r) || unicode.IsPunct(r) && r != '-'
		}))
		slices.Sort(named)
		s := step{
			at: b.at, what: "A guarantee is violated.", why: Promise(b.Rule), hosts: slices.Compact(named), kind: "breach",
		}
		if f.excused() {
			s.what, s.why = "The faults exceed what this cluster tolerates.", f.excess.sentence()
		}
		if len(b.messages) > 0 && !f.received(b.messages[0]) {
			s.why += " No consumer ever received this message."
		}
		return s
	}
	if f.result.Difference != nil {
		return step{at: f.end, what: "The run is not deterministic.", why: "Two runs of the same seed must be identical."}
	}
	s := step{at: f.end, what: "Every guarantee held.", why: "Each message has reached its queues."}
	if checked := len(f.result.History); checked > 0 { // topics have no history
		s.why = fmt.Sprintf("All queues are drained, and the responses to %s were checked.", count(checked, "operation"))
	}
	for _, queue := range f.asynchronous() {
		if _, lost := f.lost(queue); len(lost) > 0 {
			s.why = fmt.Sprintf("The queue %s has lost %s. It is allowed to, because it acknowledges after one disk.", queue,
				count(len(lost), "message"))
		}
	}
	return s
}

// faultSteps tells how a fault begins, and how it ends if that is not after the horizon.
func (f *facts) faultSteps(i int, horizon time.Duration) []step {
	s := &f.spans[i]
	words, known := s.kind.Story()
	switch {
	case s.kind == "": // a detail of another fault
		return nil
	case !known:
		words = scenario.FaultStory{Begins: shorten(s.text, lineTextMax), Means: shorten(s.says, lineTextMax)}
	}
	hosts, others := s.on, s.and
	if s.reach == reachNone && len(others) > 0 && len(others) < len(hosts) {
		hosts, others = others, hosts
	}
	side := func(hosts []int) string { return enumerate(strings.Split(f.names(hosts), ", ")) }
	across := "the other hosts"
	if s.rest == restNone && len(others) <= sideTold {
		across = side(others)
	}
	tell := func(text string) string {
		return strings.Replace(strings.Replace(text, "%s", side(hosts), 1), "%s", across, 1)
	}
	steps := []step{{at: s.from, what: tell(words.Begins), why: words.Means, hosts: hosts, kind: "span", index: i}}
	if s.lasts() && !s.stays && s.to <= horizon && s.to < f.end && words.Ends != "" {
		steps = append(steps, step{at: s.to, what: tell(words.Ends), hosts: hosts, kind: "span", index: i})
	}
	return steps
}

// groupOf returns the raft group that the first breach names, or that some operations were for, or one whose leader a
// fault was aimed at, or that had most to do with what broke.
func (f *facts) groupOf(operations []int) string {
	interesting := f.groupsByInterest()
	if len(interesting) > 0 && len(f.breaches) > 0 &&
		slices.Contains(strings.Fields(f.breaches[0].Text), interesting[0]) {
		return interesting[0]
	}
	for _, i := range operations {
		for k, visit := range f.visits { // an operation that was lost was for the group of others on its queue
			op, other := &f.result.History[i], &f.result.History[k]
			if visit.Group != "" && (k == i || len(f.messages.of[i]) > 0 && f.visits[i].Group == "" &&
				other.Queue == op.Queue && other.Group == op.Group) {
				return visit.Group
			}
		}
	}
	for i := range f.spans {
		for _, h := range f.spans[i].on {
			for _, r := range f.reigns {
				aim := scenario.LeaderPrefix + r.group
				if r.host == h && strings.Contains(f.spans[i].text, aim) && r.from <= f.spans[i].from {
					return r.group
				}
			}
		}
	}
	if len(interesting) > 0 {
		return interesting[0]
	}
	return ""
}

// leaderSteps tells who took over a group between two moments, and who did not know that. It says if a new leader lacks
// the message that is told of.
func (f *facts) leaderSteps(group string, messages []int, from, to time.Duration) []step {
	var steps []step
	for i := range f.reigns {
		r := &f.reigns[i]
		if r.group != group || r.from < from || r.from > to || len(steps) == leadersTold || f.handedOver(r) {
			continue
		}
		name := f.hosts[r.host].name
		s := step{at: r.from, what: name + " now leads " + r.group + ".",
			why: "A majority has elected it.", hosts: []int{r.host}, kind: "reign", index: i}
		if len(messages) == 1 && !f.anonymous && f.acknowledged(messages[0], r.from) && f.lacks(r.host, messages[0], r.from) {
			s.why += " It does not have the message."
		}
		if old := f.rival(r); old != nil {
			s.what = fmt.Sprintf("Two hosts believe that they lead %s: %s and %s.", r.group, f.hosts[old.host].name, name)
			s.why = fmt.Sprintf("%s was elected in term %d. %s does not know that.", name, r.term, f.hosts[old.host].name)
			if old.term == r.term {
				s.why = fmt.Sprintf("Both were elected in term %d. Raft allows only one leader per term.", r.term)
			}
			s.hosts = append(s.hosts, old.host)
		}
		steps = append(steps, s)
	}
	return steps
}

// handedOver reports whether a leader gave its place to another one at once, because it had enough to do. The story
// leaves it out, unless another host believed that it led as well.
func (f *facts) handedOver(r *reign) bool {
	return f.rival(r) == nil && slices.ContainsFunc(f.reigns, func(next reign) bool {
		return next.group == r.group && next.term > r.term && next.from > r.from && next.from-r.from < handover
	}) && !slices.ContainsFunc(f.reigns, func(other reign) bool { return f.rival(&other) == r })
}

// holderSteps tells which balancers took the virtual IP between two moments. If there are several, the story does not
// say which one.
func (f *facts) holderSteps(from, to time.Duration) []step {
	if f.result.Scenario.Topology.VIPs > 1 {
		return nil
	}
	var steps []step
	for i, h := range f.holds {
		if other := f.keeps(i); other >= 0 && h.to >= from && h.to <= to {
			steps = append(steps, step{at: h.to, what: f.hosts[h.host].name + " releases the virtual IP.",
				why:   f.hosts[other].name + " also holds it, and has priority.",
				hosts: []int{h.host, other}, kind: "hold", index: i})
		}
		if h.from < from || h.from > to {
			continue
		}
		s := step{at: h.from, what: f.hosts[h.host].name + " takes the virtual IP.",
			why: "New client connections go to this balancer.", hosts: []int{h.host}, kind: "hold", index: i}
		for _, old := range f.holds[:i] {
			if old.host != h.host && old.to > h.from {
				s.what = f.hosts[h.host].name + " takes the virtual IP, and " + f.hosts[old.host].name + " still has it."
				s.why, s.hosts = "A client may reach either of them.", append(s.hosts, old.host)
			}
		}
		steps = append(steps, s)
	}
	return steps
}

// keeps returns the balancer that still had the virtual IP when a hold ended, -1 if there was none.
func (f *facts) keeps(i int) int {
	ended := f.holds[i]
	for _, other := range f.holds {
		if other.host != ended.host && other.from < ended.to && other.to > ended.to {
			return other.host
		}
	}
	return -1
}

// exitSteps tells which hosts ended themselves between two moments because they could not keep a promise, each once.
func (f *facts) exitSteps(messages []int, from, to time.Duration) []step {
	var steps []step
	told := map[int]bool{}
	for i := range f.lives {
		l := &f.lives[i]
		if l.crashed || told[l.host] || l.to < from || l.to > to || !strings.Contains(l.ended, "would break a promise") &&
			!strings.Contains(l.ended, "--rejoin") {
			continue
		}
		told[l.host] = true
		why := "It cannot continue without violating a guarantee."
		switch {
		case strings.Contains(l.ended, "lacks committed entries") && f.leaderLacks(messages, l.host, l.to):
			why = "The new leader lacks the message, and tells this host to delete its copy. The host stops instead, " +
				"so that an operator can decide."
		case strings.Contains(l.ended, "lacks committed entries"):
			why = "The new leader lacks committed entries, and tells this host to delete them. The host stops instead, " +
				"so that an operator can decide."
		case strings.Contains(l.ended, "--rejoin"):
			why = "Its data is corrupted. It must restart with an empty disk, and copy everything from the other hosts."
		case strings.Contains(l.ended, "the disk hangs"):
			why = "Its disk has not responded for too long. Now another host can take over."
		}
		what := f.hosts[l.host].name + " exits."
		steps = append(steps, step{at: l.to, what: what, why: why, hosts: []int{l.host}, exits: true})
	}
	return steps
}

// leaderLacks reports whether the story is about one message, which a host has at a moment and its leader lacks.
func (f *facts) leaderLacks(messages []int, host int, at time.Duration) bool {
	leader := f.reignAt(f.group, at)
	if len(messages) != 1 || leader == nil {
		return false
	}
	return f.lacks(leader.host, messages[0], at) && !f.lacks(host, messages[0], at)
}

// rival returns the reign of another host that still believed that it led when a reign began, nil if there was none.
func (f *facts) rival(r *reign) *reign {
	for i := range f.reigns {
		old := &f.reigns[i]
		if old.group == r.group && old.host != r.host && old.from <= r.from && old.believed > r.from+rivalry {
			return old
		}
	}
	return nil
}

// operationStep tells what a client did. operations are all that are told.
func (f *facts) operationStep(i int, operations, messages []int) step {
	op := &f.result.History[i]
	s := step{at: time.Duration(op.Return), kind: "op", index: i}
	who := op.Client
	if h := f.threadHost(op.Client); h >= 0 {
		who += " on " + f.hosts[h].name
		if f.anonymous {
			who = f.hosts[h].name
		}
		s.hosts = append(s.hosts, h)
	}
	if h := f.served(i); h >= 0 {
		s.hosts = append(s.hosts, h)
	}
	name := "a message"
	if len(messages) > 1 && op.MessageID != "" && !f.anonymous {
		name = "the message " + f.nameOf(op.MessageID)
	}
	switch op.Kind {
	case linearizability.Send:
		s.what, s.why = who+" sends "+name+" to "+op.Queue+".", "It is acknowledged: from now on it must not be lost."
		if slices.Contains(f.asynchronous(), op.Queue) {
			s.why = "It is acknowledged. This queue acknowledges after one disk, so the message may be lost with that disk."
		}
		if !f.anonymous {
			s.why += f.tellCopies(i, s.at)
		}
		if slices.ContainsFunc(operations, func(k int) bool {
			other := &f.result.History[k]
			return other.Kind == linearizability.Receive && other.Return < op.Return
		}) { // it comes first, though the answer is late
			s.at, s.why = time.Duration(op.Call), "The queue stores the message before the producer gets a response."
			return s
		}
	case linearizability.Receive:
		s.what, s.why = who+" receives the message.", f.handedOut(i, messages)
		if copies := len(f.copies(op, messages)); copies > 1 {
			s.what, s.why = fmt.Sprintf("%s receives the message %d times.", who, copies),
				"It was sent once, but stored more than once."
		}
	case linearizability.Delete:
		s.what, s.why = who+" deletes the message.", "The work is done, and the message must not come back."
		if f.deletedByAnother(i) {
			s.why = "Another delete of this message came first."
		} else if other := f.overtook(i, messages); other != "" {
			s.why = "Its visibility timeout had expired, and " + other + " has received the message since. " +
				"The queue deletes it anyway."
		}
	case linearizability.SetAttributes:
		s.what, s.why = who+" changes the settings of "+op.Queue+".", "The metadata hosts store the settings."
	case linearizability.GetAttributes:
		s.what, s.why = who+" reads the settings of "+op.Queue+".", "The metadata hosts store the settings."
	default:
		s.what = f.tellOperation(i, messages)
	}
	if took := time.Duration(op.Return - op.Call); took > longWait && op.Kind != linearizability.Receive {
		s.why = fmt.Sprintf("The response took %.1f s. %s", took.Seconds(), s.why)
	}
	switch op.Outcome {
	case linearizability.Unknown:
		s.why = fmt.Sprintf("No response arrived within %.1f s. The client cannot know whether the request took effect.",
			time.Duration(op.Return-op.Call).Seconds())
	case linearizability.Failed:
		s.why = "The response is an error: " + shorten(op.Error, nameMax) + "."
	}
	return s
}

// handedOut says what it means that a consumer has received a message.
func (f *facts) handedOut(i int, messages []int) string {
	if other, left, same := f.holder(i, messages); left > rivalry {
		if !same {
			return "This is a second copy, and " + other + " has received the first. The message was sent once, " +
				"but stored twice."
		}
		return fmt.Sprintf("%s also holds the message, and its visibility timeout lasts another %.1f s.",
			other, left.Seconds())
	}
	if f.unheard(i, messages) {
		return "This is not the copy that was acknowledged to the producer. The message was sent once, but stored twice."
	}
	if visit := f.visits[i]; visit.Group != "" && visit.At == 0 {
		return "The host responded without replicating the receive, so the other hosts do not know that the message " +
			"is in flight."
	}
	if s := f.result.History[i].VisibilitySeconds; s > 0 {
		return fmt.Sprintf("The visibility timeout is %d s. No other consumer may get the message until it expires.", s)
	}
	return "While the message is in flight, no other consumer may get it."
}

// unheard reports whether a receive has returned a copy of the message with another MessageID than its producer got.
func (f *facts) unheard(receive int, messages []int) bool {
	ids := f.copies(&f.result.History[receive], messages)
	return len(ids) > 0 && slices.ContainsFunc(f.messages.all[messages[0]].operations, func(i int) bool {
		op := &f.result.History[i]
		return op.Kind == linearizability.Send && op.MessageID != "" && !slices.Contains(ids, op.MessageID)
	})
}

// copies returns the MessageIDs under which a receive has returned the message that the story is about, none if that is
// not one message.
func (f *facts) copies(op *linearizability.Operation, messages []int) (ids []string) {
	for i := range op.Messages {
		if number, ok := f.messages.named[op.Messages[i].MessageID]; ok && len(messages) == 1 && number == messages[0] {
			ids = append(ids, op.Messages[i].MessageID)
		}
	}
	return ids
}
