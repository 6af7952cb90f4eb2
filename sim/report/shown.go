package report

import (
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// What the story tells of messages: which ones, and who had them when.

// Subject returns the body of the message that the story of a run is about, or "" if it is about none.
func Subject(r *outcome.Result) string {
	f := gather(r)
	if _, messages := f.steps(); len(messages) > 0 && len(f.messages.all[messages[0]].bodies) > 0 {
		return f.messages.all[messages[0]].bodies[0]
	}
	return ""
}

// shown returns the operations that are steps, and the messages that they are about: those that show the first breach,
// with what consumers received meanwhile. If a breach is about messages and no certain operations, what became of one
// message is enough.
func (f *facts) shown(until time.Duration) (operations, messages []int) {
	if len(f.breaches) == 0 || len(f.breaches[0].operations) == 0 {
		return f.shownWell(until)
	}
	b := &f.breaches[0]
	if len(b.Operations) == 0 {
		return f.courseOf(b.messages[0])
	}
	for _, i := range f.telling(b) {
		op := &f.result.History[i]
		meanwhile := op.Kind == linearizability.Receive && time.Duration(op.Return) >= b.from &&
			time.Duration(op.Return) <= b.to
		if slices.Contains(b.operations, i) || op.Kind == linearizability.Send || meanwhile {
			operations = append(operations, i)
		}
	}
	return operations, b.messages
}

// during returns when the first of some operations was called, and when the last one had returned.
func (f *facts) during(operations []int) (from, to time.Duration) {
	from = f.end
	for _, i := range operations {
		from, to = min(from, time.Duration(f.result.History[i].Call)), max(to, time.Duration(f.result.History[i].Return))
	}
	return from, to
}

// courseOf returns the first operations on a message.
func (f *facts) courseOf(message int) (operations, messages []int) {
	all := f.messages.all[message].operations
	return all[:min(len(all), operationsTold)], []int{message}
}

// shownWell is shown for a run in which no message is known to have suffered: what became of the message that shall be
// followed, or of one that was lost and might be. If there is none, it is the request that had to wait longest, and one
// on another queue that did not have to wait meanwhile.
func (f *facts) shownWell(until time.Duration) (operations, messages []int) {
	if message, ok := f.messages.named[f.result.Followed]; ok && f.result.Followed != "" {
		return f.courseOf(message)
	}
	for _, queue := range f.asynchronous() {
		if _, lost := f.lost(queue); len(lost) > 0 {
			return f.courseOf(lost[0])
		}
	}
	longest := f.longest(until)
	if longest < 0 {
		return nil, nil
	}
	operations, messages = []int{longest}, slices.Clone(f.messages.of[longest])
	waited := &f.result.History[longest]
	f.waits = waitsFor[waited.Kind]
	for i := range f.result.History {
		op := &f.result.History[i]
		if op.Kind == waited.Kind && op.Outcome == linearizability.OK && op.Queue != waited.Queue && op.Call >= waited.Call+
			int64(longWait) && op.Return <= waited.Return-int64(longWait) &&
			op.Return-op.Call < int64(longWait) {
			return append(operations, i), append(messages, f.messages.of[i]...)
		}
	}
	return operations, messages
}

// received reports whether any consumer has received a message.
func (f *facts) received(message int) bool {
	return slices.ContainsFunc(f.messages.all[message].operations, func(i int) bool {
		return f.result.History[i].Kind == linearizability.Receive
	})
}

// served returns the host that carried an operation out, -1 if that is not known.
func (f *facts) served(i int) int {
	visit, op := f.visits[i], &f.result.History[i]
	if op.Outcome != linearizability.OK || visit.Group == "" {
		return -1
	}
	if visit.At > 0 {
		if r := f.reignAt(visit.Group, time.Duration(visit.At)); r != nil {
			return r.host
		}
		return -1
	}
	// A host that asked no other must have believed that it still led, or gone on although it did not. The client reached
	// it.
	served, client := -1, f.threadHost(op.Client)
	for _, r := range f.reigns {
		if r.group != visit.Group || r.to > time.Duration(op.Return) {
			continue
		}
		if r.believed > r.to && r.believed >= time.Duration(op.Call) {
			return r.host
		}
		leader := f.reignAt(r.group, time.Duration(op.Return))
		outOfReach := leader == nil || f.separated(client, leader.host, time.Duration(op.Return))
		if outOfReach && !f.separated(client, r.host, time.Duration(op.Return)) {
			served = r.host
		}
	}
	return served
}

// separated reports whether a fault kept two hosts from each other at a moment.
func (f *facts) separated(a, b int, at time.Duration) bool {
	return slices.ContainsFunc(f.spans, func(s span) bool {
		return s.reach == reachNone && s.lasts() && s.active(at, at) && (slices.Contains(s.on, a) && slices.Contains(s.and,
			b) || slices.Contains(s.on, b) && slices.Contains(s.and, a))
	})
}

// longest returns the send since the first fault that took longest, -1 if none took long. In a run without a breach it
// may be another request that need not wait for messages.
func (f *facts) longest(until time.Duration) int {
	since := f.firstFault()
	found, longest, sends := -1, int64(longWait), len(f.breaches) > 0
	for i := range f.result.History {
		op := &f.result.History[i]
		send := op.Kind == linearizability.Send && len(f.messages.of[i]) > 0
		if waitsFor[op.Kind] == "" || f.waits != "" && waitsFor[op.Kind] != f.waits || sends && !send ||
			time.Duration(op.Call) < since || time.Duration(op.Return) > until {
			continue
		}
		if took := op.Return - op.Call; took > longest || took > int64(longWait) && send && !sends {
			found, longest, sends = i, took, send
		}
	}
	return found
}

// acknowledged reports whether a producer had heard before some moment that a message is stored.
func (f *facts) acknowledged(message int, at time.Duration) bool {
	return len(f.succeeded(linearizability.Send, message, at)) > 0
}

// holder returns who had received a message before an operation, and for how long he may still work on it. same says
// that it was the same message, and not a second copy with another id.
func (f *facts) holder(i int, messages []int) (client string, left time.Duration, same bool) {
	op := &f.result.History[i]
	if len(messages) != 1 {
		return "", 0, false
	}
	for _, k := range f.messages.all[messages[0]].operations {
		other := &f.result.History[k]
		switch {
		case other.Return >= op.Return:
		case other.Kind == linearizability.Receive && other.Client != op.Client:
			client, same = other.Client, slices.Equal(f.copies(other, messages), f.copies(op, messages))
			left = time.Duration(other.Return-op.Return) + time.Duration(other.VisibilitySeconds)*time.Second
		case other.Kind == linearizability.Delete && other.Outcome == linearizability.OK:
			left = 0
		}
	}
	return client, left, same
}

// overtook returns who has received a message after the consumer that deletes it, or "" if no client has.
func (f *facts) overtook(i int, messages []int) (client string) {
	op := &f.result.History[i]
	if len(messages) != 1 {
		return ""
	}
	for _, k := range f.messages.all[messages[0]].operations {
		other := &f.result.History[k]
		if other.Kind != linearizability.Receive || other.Return > op.Call {
			continue
		}
		for _, m := range other.Messages {
			if f.messages.named[m.MessageID] == messages[0] {
				client = other.Client
				if m.Handle == op.Handle {
					client = ""
				}
			}
		}
	}
	return client
}
