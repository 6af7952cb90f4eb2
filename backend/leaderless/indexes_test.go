package leaderless

import (
	"cmp"
	"fmt"

	"chasqui/sim/selfcheck"
)

// Simulated hosts run this file too (package sim/selfcheck), so it uses nothing of other tests.

// operationsPerWork is the number of operations in a log that take as long to check as a message.
const operationsPerWork = 64

// checkIndexes compares the indexes and counts with those that follow from the messages and the logs.
func (m *machine) checkIndexes() (work int, err error) {
	bytes, recentBytes := int64(0), int64(0)
	for id, q := range m.queues {
		if err := q.checkIndexes(); err != nil {
			return 0, fmt.Errorf("queue %d without a leader: %w", id, err)
		}
		bytes, work = bytes+q.bytes, work+1+q.messages.Len()
	}
	for b, t := range m.recent {
		if last := t.first + uint64(len(t.operations)) - 1; last != m.seen[b] {
			return 0, fmt.Errorf("the log of boot %d ends at operation %d, want %d", b, last, m.seen[b])
		}
		for _, data := range t.operations {
			recentBytes += int64(len(data))
		}
		work += 1 + len(t.operations)/operationsPerWork
	}
	return work, cmp.Or(
		selfcheck.Same("bytes of queues without a leader", m.bytes, bytes),
		selfcheck.Same("bytes of the logs of boots", m.recentBytes, recentBytes),
	)
}

// checkIndexes checks that each message is either hidden or visible, and that nothing else is.
func (q *contents) checkIndexes() error {
	hidden, delayed, visible, bytes, size := 0, 0, 0, int64(0), int64(0)
	for _, m := range q.all() {
		bytes, size = bytes+m.bytes(), size+sizeOf(m.send)
		switch ofBoot := q.visible[m.dot.boot()]; {
		case q.hidden.Has(place{m.visibleAtMs, m.dot}):
			if hidden++; m.receives == 0 {
				delayed++
			}
		case ofBoot == nil || !ofBoot.Has(place{m.sentMs, m.dot}):
			return fmt.Errorf("message %v is neither hidden nor visible", m.dot)
		}
	}
	for b, ofBoot := range q.visible {
		if ofBoot.Len() == 0 {
			return fmt.Errorf("boot %d has an index and no visible messages", b)
		}
		visible += ofBoot.Len()
	}
	return cmp.Or(
		selfcheck.Same("hidden messages", q.hidden.Len(), hidden),
		selfcheck.Same("visible messages", visible, q.messages.Len()-hidden),
		selfcheck.Same("delayed messages", q.delayed, delayed),
		selfcheck.Same("bytes in memory", q.bytes, bytes),
		selfcheck.Same("bytes of bodies and attributes", q.size, size),
	)
}

// String returns "boot/number", for the errors of checks.
func (d Dot) String() string { return fmt.Sprintf("%d/%d", d.boot(), d.number()) }
