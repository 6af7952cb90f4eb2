package consumers

import (
	"maps"
	"slices"
	"time"

	"chasqui/backend"
)

// deliveriesKeep is how long the counts of a subscription stay after its last message.
const deliveriesKeep = 24 * time.Hour

// subscription has the counts of one subscription of a topic.
type subscription struct {
	backend.Deliveries
	slot  uint16
	last  time.Time
	marks marks
}

// CountDeliveries adds to the counts of a subscription. queue is the ID of its record, and slot holds its first
// partition.
func (t *Table) CountDeliveries(queue uint64, slot uint16, more backend.Deliveries) {
	now := t.host.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.subscriptions[queue]
	if s == nil {
		if len(t.subscriptions) >= backend.DeliveriesMax {
			t.forgetSubscriptions()
		}
		s = &subscription{marks: marks{{at: now}, {at: now}}}
		t.subscriptions[queue] = s
		t.startReports()
	}
	s.Add(more)
	s.slot, s.last = slot, now
}

// forgetSubscriptions drops the tenth that has been idle for longest.
func (t *Table) forgetSubscriptions() {
	ids := slices.Sorted(maps.Keys(t.subscriptions))
	slices.SortStableFunc(ids, func(a, b uint64) int { return t.subscriptions[a].last.Compare(t.subscriptions[b].last) })
	for _, id := range ids[:len(ids)/10] {
		delete(t.subscriptions, id)
	}
}

// deliveriesAt returns the counts by slot, and forgets idle subscriptions. t.mu is held.
func (t *Table) deliveriesAt(now time.Time) map[uint16][]backend.Consumer {
	maps.DeleteFunc(t.subscriptions, func(_ uint64, s *subscription) bool { return now.Sub(s.last) > deliveriesKeep })
	slots := map[uint16][]backend.Consumer{}
	for _, id := range slices.Sorted(maps.Keys(t.subscriptions)) {
		s := t.subscriptions[id]
		total, before := s.Deliveries, s.marks.advance(now, counts{received: s.Delivered, deleted: s.DeadLetters})
		slots[s.slot] = append(slots[s.slot], backend.Consumer{
			Queue: id, Sends: true, LastMs: s.last.UnixMilli(), Deliveries: &total, Recent: backend.Work{
				Over: now.Sub(before.at), Received: s.Delivered - before.received, Deleted: s.DeadLetters - before.deleted,
			},
		})
	}
	return slots
}
