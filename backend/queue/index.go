package queue

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
)

// This file has the operations that add, change and remove a resident message (one that is in memory). Each keeps the
// partition's two indexes by time consistent with the messages: ready has the visible messages in delivery order, and
// hidden has the messages that are in flight or delayed.

// timeKey is a message's key in an index by time: the time from which it is visible, then its sequence number. In
// ready, the time may be earlier than that; see orderKey.
type timeKey struct {
	visibleAtMs int64
	seq         uint64
	// neverReceived tells the messages in hidden apart: they are delayed if it is true, and otherwise in flight. grouped
	// is true if the message has a message group. Neither field affects the order.
	neverReceived, grouped bool
}

func compareTimeKeys(a, b *timeKey) int {
	if a.visibleAtMs != b.visibleAtMs {
		return cmp.Compare(a.visibleAtMs, b.visibleAtMs)
	}
	return cmp.Compare(a.seq, b.seq)
}

func lessTimeKey(a, b timeKey) bool { return compareTimeKeys(&a, &b) < 0 }

// get returns the resident message with a sequence number, or false if there is none.
func (p *partition) get(seq uint64) (message, bool) { return p.messages.Get(message{seq: seq}) }

// mustGet is get for a sequence number from an index. It panics if the message is missing.
func (p *partition) mustGet(seq uint64) message {
	m, ok := p.get(seq)
	if !ok {
		panic(fmt.Sprintf("partition %v: message %d is indexed but not stored (last seq %d)", p.id, seq, p.lastSeq))
	}
	return m
}

// enqueue stores a message that has just arrived in this partition. If the end of the backlog has been spilled to disk,
// the message is appended there. Otherwise it becomes resident.
func (p *partition) enqueue(m *message) {
	switch {
	case m.deferred():
		m.content.detach() // it has a long delay, and must not keep the Raft entry's buffer in memory that long
	case p.spilledMain != nil && p.canSpill(m):
		p.appendSpilled(m)
		return
	default:
		p.retainEntryMemory(m.content, m.seq)
	}
	p.add(m)
}

// add stores a resident message after all others. It panics if the message is out of order.
func (p *partition) add(m *message) {
	if !p.sortsAfterResident(m) {
		panic(fmt.Sprintf("partition %v: message %d of %d ms added out of order (last seq %d)", p.id, m.seq,
			m.sentMs, p.lastSeq))
	}
	p.put(m)
}

// put stores a resident message with any sequence number, and adds it to the counts and indexes.
func (p *partition) put(m *message) {
	p.messages.ReplaceOrInsert(*m)
	p.bytes += int64(m.content.size())
	p.countBody(m, 1) // tracks which bodies are on disk (spill_evict.go)
	p.digest += m.digest()
	if p.keepsOriginalAge(m) { // a dead letter, which may expire before messages with lower sequence numbers
		p.deadLettersByAge.ReplaceOrInsert(m.ageKey())
	}
	if m.isMoving() {
		return // receives must not find it
	}

	switch {
	case p.waitsForSource(m): // it joins its group later (source_wait.go)
		p.sourceWaiters.add(m)
	case p.settings.FIFO:
		p.ensureGroup(m.content.Group).insert(m.seq)
	}
	p.index(*m)
}

// sortsAfterResident reports whether m comes after all resident messages, both by sequence number and by time. A
// deferred message (one with a long delay; see delay.go) only needs an unused sequence number.
func (p *partition) sortsAfterResident(m *message) bool {
	if m.deferred() {
		return !p.messages.Has(*m)
	}
	last, ok := p.latestResident()
	return !ok || (m.seq > last.seq && m.sentMs >= last.sentMs)
}

// update replaces a resident message by a changed copy, and moves it within the indexes.
func (p *partition) update(old, changed message) {
	p.unindex(old)
	p.messages.ReplaceOrInsert(changed)
	p.digest += changed.digest() - old.digest()
	p.index(changed)
}

// remove removes a resident message for good. If its body is on disk, the reference to the body is released.
func (p *partition) remove(m message) {
	p.removeResident(m)
	p.releaseBody(&m)
}

// removeResident takes a message out of memory, but keeps its reference to a body on disk. Spilling uses it directly.
func (p *partition) removeResident(m message) {
	if m.isMoving() {
		p.moves.Delete(move{number: m.moveNumber})
	} else {
		p.unindex(m)
	}
	p.discard(m)
}

// discard is removeResident for a message that is already out of ready, hidden and moves.
func (p *partition) discard(m message) {
	if p.keepsOriginalAge(&m) {
		p.deadLettersByAge.Delete(m.ageKey())
	}
	if at := scheduleIndex(p.schedules, m.seq); at >= 0 {
		p.schedules = slices.Delete(slices.Clone(p.schedules), at, at+1)
	}
	p.messages.Delete(m)
	p.digest -= m.digest()
	p.bytes -= int64(m.content.size())
	p.countBody(&m, -1)
	p.releaseEntryMemory(m.content)
	if !m.isMoving() {
		p.removeFromGroup(&m)
	}
}

// removeFromGroup updates m's message group after m has left the indexes.
func (p *partition) removeFromGroup(m *message) {
	if !p.settings.FIFO {
		// p.tenants has the groups that have visible messages. Once a group has none, p.fairness may forget how busy the
		// group has kept the consumers (fair.go).
		if p.tenants[m.content.Group] == nil {
			p.fairness.forgetIfIdle(m.content.Group)
		}
		return
	}
	if m.deferred() {
		p.sourceWaiters.remove(m)
		return
	}
	g := p.groups[m.content.Group]
	g.remove(p.id, m.seq)
	p.reindexGroup(g)
}

// index adds a message to hidden or ready, depending on its state at the partition's clock.
func (p *partition) index(m message) {
	switch {
	case m.hidden(p.clockMs):
		p.hidden.ReplaceOrInsert(m.timeKey())
		if m.receives == 0 {
			p.delayedCount++
		} else {
			p.fairness.startFlight(p.clockMs, p.tenantOf(m.content.Group))
			p.recheckInFlightLimit(m.content.Group)
		}
	case !p.settings.FIFO:
		p.addReady(p.orderKey(&m), m.content.Group)
		p.countUnread(&m, 1)
	}
	if p.settings.FIFO && !m.deferred() {
		p.reindexGroup(p.groups[m.content.Group])
	}
}

// unindex takes a message out of hidden or ready. On a FIFO queue it leaves ready unchanged, because reindexGroup
// corrects ready once the message has its new state.
func (p *partition) unindex(m message) {
	if m.hidden(p.clockMs) {
		p.unhide(m.timeKey(), m.content.Group)
	} else if !p.settings.FIFO {
		if !p.removeReady(p.orderKey(&m), m.content.Group) {
			panic(fmt.Sprintf("partition %v: message %d, visible since %d, is not ready at %d", p.id, m.seq, m.visibleAtMs,
				p.clockMs))
		}
		p.countUnread(&m, -1)
	}
}

// unhide takes the message with the given key and message group out of hidden.
func (p *partition) unhide(key timeKey, group string) {
	if _, ok := p.hidden.Delete(key); !ok {
		panic(fmt.Sprintf("partition %v: message %d, invisible until %d, is not hidden at %d", p.id, key.seq, key.visibleAtMs,
			p.clockMs))
	}
	if key.neverReceived {
		p.delayedCount--
	} else {
		// The message was in flight until now, or until the end of its visibility timeout if that was earlier.
		p.fairness.endFlight(min(key.visibleAtMs, p.clockMs), p.tenantOf(group))
		p.recheckInFlightLimit(group)
	}
}

// countUnread updates a standard queue's counts of visible messages that have never been received. delta is 1 if m has
// become visible, and -1 if it no longer is.
func (p *partition) countUnread(m *message, delta int) {
	if m.receives == 0 {
		p.unreadCount += delta
	}
	if m.isUngroupedUnread() {
		p.ungroupedUnreadCount += delta
	}
}

// A standard queue delivers visible messages in the order in which they became visible.
//
// A message becomes visible again if its visibility timeout ends or is set to 0. It then keeps its original position
// (stable order), and is delivered before the backlog. Otherwise a message that a consumer returns could wait for
// hours. But a poison message must not hold up the others. So after stableOrderReceives receives, it goes to the end of
// the queue (docs/sqs-behaviour.md#receivemessage).
//
// The time at which a message first became visible is not stored. The time of its send is used instead, which differs
// only if the message was delayed. A message that moved here from another queue has the time of its arrival. Each
// partition of a queue has its own order.

// stableOrderReceives is the number of receives after which a message that becomes visible again goes to the end of the
// queue.
const stableOrderReceives = 3

// A partition applies stable order to the messages that were received at or after its stableOrderFromMs. That time is
// stableOrderNever while the partition has seen only commands of older releases.
//
// In those releases, every message that became visible again went to the end of the queue. Replaying their Raft entries
// must give the same results, or a replica that starts from an older snapshot would diverge from the others.
const stableOrderNever = math.MaxInt64

// enableStableOrder turns stable order on for the messages that are received from now on.
func (p *partition) enableStableOrder() {
	if p.stableOrderFromMs != stableOrderNever {
		return
	}
	p.stableOrderFromMs = p.clockMs
	// A command of an older release may have received messages in this same millisecond. Stable order must not apply to
	// those messages, so it begins one millisecond later.
	if p.messages.Len() > 0 {
		p.stableOrderFromMs++
	}
}

// orderKey returns the key of a standard queue's visible message in ready.
func (p *partition) orderKey(m *message) timeKey {
	key := m.timeKey()
	keepsPosition := m.receives > 0 && m.receives < stableOrderReceives && m.lastReceiveMs >= p.stableOrderFromMs
	if keepsPosition {
		key.visibleAtMs = m.sentMs
	}
	return key
}

// addReady adds a visible message of a standard queue to ready. A message without a group goes directly into p.ready.
// Each message group (a tenant; see fair.go) has an index of its own, t.ready. Only the first key of t.ready is also in
// p.ready.
func (p *partition) addReady(key timeKey, group string) {
	if !key.grouped {
		p.ready.ReplaceOrInsert(key)
		return
	}
	t := p.tenants[group]
	if t == nil {
		t = &tenant{group: group, ready: sorted.New(compareTimeKeys), notInReady: true}
		if p.tenants == nil {
			p.tenants = map[string]*tenant{}
		}
		p.tenants[group] = t
	}
	t.ready.ReplaceOrInsert(key)
	p.reindexTenant(t) // puts the tenant's first key into p.ready
}

// removeReady undoes addReady, and reports whether the message was in the index.
func (p *partition) removeReady(key timeKey, group string) bool {
	if !key.grouped {
		_, ok := p.ready.Delete(key)
		return ok
	}
	t := p.tenants[group]
	if t == nil {
		return false
	}
	_, ok := t.ready.Delete(key)
	p.tenantBacklogs.markChanged(group) // if the tenant has more messages on disk, it may need them now
	p.reindexTenant(t)
	return ok
}

// tenantOf returns the tenant for messages of a message group. That is the group itself on a standard queue, and "" on
// a FIFO queue, which has no tenants.
func (p *partition) tenantOf(group string) string {
	if p.settings.FIFO {
		return ""
	}
	return group
}
