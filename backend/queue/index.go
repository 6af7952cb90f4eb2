package queue

import (
	"cmp"
	"fmt"
	"slices"

	"chasqui/backend/queue/sorted"
)

// timeKey is a message's key in an index by time: the time from which it is visible, then its sequence number. If a
// message of a standard queue keeps its position after a receive, its key in ready has an earlier time.
type timeKey struct {
	visibleAtMs int64
	seq         uint64
	// delayed says that the message is delayed and not in flight, and grouped that it has a message group. Neither
	// affects the order.
	delayed, grouped bool
}

func compareTimeKeys(a, b *timeKey) int {
	if a.visibleAtMs != b.visibleAtMs {
		return cmp.Compare(a.visibleAtMs, b.visibleAtMs)
	}
	return cmp.Compare(a.seq, b.seq)
}

func lessTimeKey(a, b timeKey) bool { return compareTimeKeys(&a, &b) < 0 }

// countFresh counts a message of a standard queue that becomes visible (by is 1), or is no longer (by is -1).
func (p *partition) countFresh(m *message, by int) {
	p.fresh += by * boolToInt(m.fresh())
	p.unread += by * boolToInt(m.receives == 0)
}

func (p *partition) get(seq uint64) (message, bool) { return p.messages.Get(message{seq: seq}) }

// mustGet returns a message that an index names.
func (p *partition) mustGet(seq uint64) message {
	m, ok := p.get(seq)
	if !ok {
		panic(fmt.Sprintf("partition %v: message %d is indexed but not stored (last seq %d)", p.id, seq, p.lastSeq))
	}
	return m
}

// enqueue stores a message that has just come to this partition.
func (p *partition) enqueue(m *message) {
	switch {
	case m.deferred():
		m.content.detach() // so that it does not pin the log entry's buffer after the other messages are gone
	case p.spilled != nil && p.canSpill(m):
		p.appendSpilled(m)
		return
	default:
		p.retainEntryMemory(m.content, m.seq)
	}
	p.add(m)
}

// add stores a resident message. Its seq must be higher than all others.
func (p *partition) add(m *message) {
	if !p.follows(m) {
		panic(fmt.Sprintf("partition %v: message %d of %d ms added out of order (last seq %d)", p.id, m.seq,
			m.sentMs, p.lastSeq))
	}
	p.put(m)
}

// put stores a resident message in its place among the others.
func (p *partition) put(m *message) {
	p.messages.ReplaceOrInsert(*m)
	p.bytes += int64(m.content.size())
	p.countBody(m, 1)
	p.digest += m.digest()
	if p.isAged(m) {
		p.aged.ReplaceOrInsert(agedKey(m))
	}
	if m.move != 0 {
		return
	}
	switch {
	case p.settings.FIFO && m.deferred():
		p.sourceWaiters.add(m)
	case p.settings.FIFO:
		p.ensureGroup(m.content.group).insert(m.seq)
	}
	p.index(*m)
}

// follows reports whether m comes after all stored messages, by sequence number and by time. The order of deferred
// messages does not matter.
func (p *partition) follows(m *message) bool {
	if m.deferred() {
		return !p.messages.Has(*m)
	}
	last, ok := p.latestResident()
	return !ok || m.seq > last.seq && m.sentMs >= last.sentMs
}

// update replaces the state of a stored message.
func (p *partition) update(old, changed message) {
	p.unindex(old)
	p.messages.ReplaceOrInsert(changed)
	p.digest += changed.digest() - old.digest()
	p.index(changed)
}

// remove removes a stored message.
func (p *partition) remove(m message) {
	p.takeOut(m)
	p.releaseBody(&m)
}

// takeOut removes a message from the resident ones. An evicted body stays.
func (p *partition) takeOut(m message) {
	if m.move != 0 {
		p.moves.Delete(move{number: m.move})
	} else {
		p.unindex(m)
	}
	p.discard(m)
}

// discard removes a message that is in no index by time.
func (p *partition) discard(m message) {
	if p.isAged(&m) {
		p.aged.Delete(agedKey(&m))
	}
	if at := scheduleOf(p.schedules, m.seq); at >= 0 {
		p.schedules = slices.Delete(slices.Clone(p.schedules), at, at+1)
	}
	p.messages.Delete(m)
	p.digest -= m.digest()
	p.bytes -= int64(m.content.size())
	p.countBody(&m, -1)
	p.releaseEntryMemory(m.content)
	if m.move == 0 {
		p.removeFromGroup(&m)
	}
}

// removeFromGroup updates m's group after m has left the indexes.
func (p *partition) removeFromGroup(m *message) {
	if !p.settings.FIFO {
		if p.tenants[m.content.group] == nil {
			p.fairness.forget(m.content.group)
		}
		return
	}
	if m.deferred() {
		p.sourceWaiters.remove(m)
		return
	}
	g := p.groups[m.content.group]
	g.remove(p.id, m.seq)
	p.reindexGroup(g)
}

// index adds a message to hidden or ready, as of advancedMs.
func (p *partition) index(m message) {
	switch {
	case m.hidden(p.advancedMs):
		p.hidden.ReplaceOrInsert(m.timeKey())
		if m.receives == 0 {
			p.delayed++
		} else {
			p.fairness.startFlight(p.advancedMs, p.tenant(m.content.group))
			p.reindexTenantGroup(m.content.group)
		}
	case !p.settings.FIFO:
		p.addReady(p.orderKey(&m), m.content.group)
		p.countFresh(&m, 1)
	}
	if p.settings.FIFO && !m.deferred() {
		p.reindexGroup(p.groups[m.content.group])
	}
}

// A receive of a standard queue delivers visible messages in the order of the time at which they became visible.
//
// A message becomes visible again if its visibility timeout ends or is set to 0. It then keeps its original position
// (stable order), and is delivered before the backlog, however long that is. Otherwise a message that a consumer
// returns would wait for hours. But a message that no consumer can process must not hold up the others. So after
// stableOrderReceives receives it goes behind all visible messages (docs/sqs-behaviour.md#receivemessage).
//
// The time at which a message first became visible is not stored. The time of its send is used instead, which differs
// only if it was delayed. A message that moved here from another queue has the time of its arrival. Each partition of a
// queue has its own order.

// stableOrderReceives is the number of receives after which a message that comes back goes behind the others.
const stableOrderReceives = 3

// orderKey returns the key that orders a visible message of a standard queue among the others.
func (p *partition) orderKey(m *message) timeKey {
	at := m.timeKey()
	if m.receives > 0 && m.receives < stableOrderReceives && m.lastReceiveMs >= p.stableOrderFromMs {
		at.visibleAtMs = m.sentMs
	}
	return at
}

// addReady adds a visible message of a standard queue to ready.
func (p *partition) addReady(at timeKey, group string) {
	if !at.grouped {
		p.ready.ReplaceOrInsert(at)
		return
	}
	t := p.tenants[group]
	if t == nil {
		t = &tenant{group: group, ready: sorted.New(compareTimeKeys), unlisted: true}
		if p.tenants == nil {
			p.tenants = map[string]*tenant{}
		}
		p.tenants[group] = t
	}
	t.ready.ReplaceOrInsert(at)
	p.reindexTenant(t)
}

// unindex takes a message out of hidden or ready. A FIFO message in ready stays there, because reindexGroup corrects
// ready when the message has its new state.
func (p *partition) unindex(m message) {
	if m.hidden(p.advancedMs) {
		p.unhide(m.timeKey(), m.content.group)
	} else if !p.settings.FIFO {
		if !p.removeReady(p.orderKey(&m), m.content.group) {
			panic(fmt.Sprintf("partition %v: message %d, visible since %d, is not ready at %d", p.id, m.seq, m.visibleAtMs,
				p.advancedMs))
		}
		p.countFresh(&m, -1)
	}
}

// tenant returns the tenant that a message of this group belongs to. It returns "" on a FIFO queue, whose groups are
// not tenants.
func (p *partition) tenant(group string) string {
	if p.settings.FIFO {
		return ""
	}
	return group
}

// unhide takes a message of a group out of hidden.
func (p *partition) unhide(at timeKey, group string) {
	if _, ok := p.hidden.Delete(at); !ok {
		panic(fmt.Sprintf("partition %v: message %d, invisible until %d, is not hidden at %d", p.id, at.seq, at.visibleAtMs,
			p.advancedMs))
	}
	if at.delayed {
		p.delayed--
	} else {
		p.fairness.endFlight(min(at.visibleAtMs, p.advancedMs), p.tenant(group))
		p.reindexTenantGroup(group)
	}
}
