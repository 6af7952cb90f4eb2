package linearizability

import (
	"cmp"
	"fmt"
	"slices"
)

// What holds messages of the naive queue back from consumers.

// appliedFlow is the part of a queue's settings that does so.
type appliedFlow struct {
	paused            bool
	retry, retryMost  int64 // how long a message that comes back is away at least, in milliseconds
	everyUs, perGroup int64 // the time between two deliveries, and how many of a group may be in flight; 0 for no limit
	longest           int64 // the longest delay, if delayed messages wait apart, else 0
}

// naiveApart is a bit in the numbers of messages that wait apart until they are due.
const naiveApart = 1 << 51

// add stores a new message. If it waits apart, it gets its place among the others when it is due.
func (p *naivePartition) add(nowMs int64, m *naiveMsg) {
	if p.setsApart() && m.visibleMs > nowMs {
		m.seq |= naiveApart
		p.messages = append(p.messages, m)
		return
	}
	p.store(nowMs, m)
}

// setsApart reports whether new messages with a delay wait apart from the others.
func (p *naivePartition) setsApart() bool { return p.flow.longest > 0 || p.fifo && p.delay == behindMs }

// beDue gives the messages that were due by a time their places, the earliest first.
func (p *naivePartition) beDue(nowMs int64) {
	var due []*naiveMsg
	p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool {
		apart := m.seq >= naiveApart && m.visibleMs <= nowMs && !m.folded
		if apart {
			due = append(due, m)
		}
		return apart
	})
	slices.SortFunc(due, func(a, b *naiveMsg) int {
		return cmp.Or(cmp.Compare(a.visibleMs, b.visibleMs), cmp.Compare(a.seq, b.seq))
	})
	for _, m := range due {
		m = p.serve(m)
		p.lastSeq++
		m.seq, m.sentMs, m.came.sentMs = p.lastSeq, m.visibleMs, m.sentMs
		m.visibleMs, m.folded = max(m.visibleMs, m.delayedMs), p.fifo && p.anyFolded()
		p.messages = append(p.messages, m)
	}
}

// naiveBurstUs is the time whose deliveries may come at once.
const naiveBurstUs = 100_000

// away returns how long a message stays away at least after so many receives.
func (f *appliedFlow) away(receives uint64) int64 {
	away := f.retry
	for range min(receives, 64) - 1 {
		away = min(2*away, f.retryMost)
	}
	return away
}

// returnsMs is when a message comes back that an attempt holds until untilMs.
func (p *naivePartition) returnsMs(m *naiveMsg, untilMs int64) int64 {
	return max(untilMs, m.receivedMs+p.flow.away(m.receive))
}

// mayBeEmpty reports whether a receive may be empty although messages are visible.
func (p *naivePartition) mayBeEmpty(nowMs int64) bool {
	f := &p.flow
	return f.paused || f.perGroup > 0 || f.everyUs > 0 && p.busyUs(nowMs)+f.everyUs > nowMs*1000+
		max(f.everyUs, naiveBurstUs)
}

// busyUs is until when the deliveries so far take.
func (p *naivePartition) busyUs(nowMs int64) int64 { return max(p.pacedUs, nowMs*1000) }

// checkFlow checks what a receive has delivered, before it counts.
func (p *naivePartition) checkFlow(nowMs int64, out []appliedMsg) error {
	f := &p.flow
	if len(out) == 0 {
		return nil
	}
	if f.paused {
		return fmt.Errorf("got %d messages of a paused queue", len(out))
	}
	if f.everyUs > 0 {
		p.pacedUs = p.busyUs(nowMs) + int64(len(out))*f.everyUs
		if p.pacedUs > nowMs*1000+max(f.everyUs, naiveBurstUs) {
			return fmt.Errorf("got %d messages at %d, faster than one in %d µs", len(out), nowMs, f.everyUs)
		}
	}
	taken := map[string]int64{}
	for _, got := range out {
		if got.group != "" {
			taken[got.group]++
		}
	}
	for _, m := range p.messages {
		if taken[m.group] > 0 && m.receive > 0 && m.move == 0 && m.visibleMs > nowMs {
			taken[m.group]++
		}
	}
	for group, messages := range taken {
		if f.perGroup > 0 && messages > f.perGroup {
			return fmt.Errorf("%d messages of group %q are in flight, at most %d may be", messages, group, f.perGroup)
		}
	}
	return nil
}
