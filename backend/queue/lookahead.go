package queue

import (
	"math"
	"slices"
)

// A partition changes only when a command advances its clock, but reads ask about the present. This file computes what
// the partition will look like at a later time, without changing it: which delays and visibility timeouts will have
// ended, and which messages will have expired. It considers only the messages in memory.

// lookAhead describes partition p as it will be at nowMs if no command comes.
type lookAhead struct {
	p     *partition
	nowMs int64
	// inFlight, delayed and total count the messages at nowMs, except those that are moving to another queue.
	inFlight, delayed, total int
	// moving counts the messages that are moving, and bytes is the size of all messages.
	moving int
	bytes  int64
	// firstUnexpiredSeq is the sequence number of the first message that is left at nowMs. All lower ones have expired by
	// then. On a standard queue, some dead letters with higher numbers may have expired too (deadLettersByAge).
	firstUnexpiredSeq uint64
	// newlyVisible has the messages that become visible between the last command and nowMs.
	newlyVisible []timeKey
	// expired has the messages below firstUnexpiredSeq, except those that are moving.
	expired []message
	// undelivered counts the expired messages that no consumer has received.
	undelivered uint64
	// firstDueMs is the earliest due time of the deferred messages (those with long delays; see delay.go) that become due
	// by nowMs, and do not expire by then. It is 0 if there are none.
	firstDueMs int64
}

// lookAhead returns the partition as of nowMs. Its cost is proportional to the number of messages that become visible
// or expire until then. In a partition that is in use, there are almost none.
func (p *partition) lookAhead(nowMs int64) *lookAhead {
	l := &lookAhead{
		p: p, nowMs: nowMs, inFlight: p.inFlight(), delayed: p.delayedCount, total: p.messages.Len() - p.moves.Len(),
		moving: p.moves.Len(), bytes: p.bytes, firstUnexpiredSeq: math.MaxUint64,
	}
	// Delays and visibility timeouts end.
	p.hidden.AscendLessThan(timeKey{visibleAtMs: nowMs + 1}, func(key timeKey) bool {
		l.newlyVisible = append(l.newlyVisible, key)
		l.subtractHidden(key)
		return true
	})
	// The oldest messages expire.
	for oldest := range p.messages.Ascend {
		if oldest.deferred() || !p.expired(&oldest, nowMs) {
			l.firstUnexpiredSeq = oldest.seq
			break
		}
		l.subtractExpired(&oldest)
		if !oldest.isMoving() {
			l.expired = append(l.expired, oldest)
		}
	}
	// Dead letters expire out of order, by the time of their original send.
	p.deadLettersByAge.AscendLessThan(ageKey{originalSentMs: p.horizonAt(nowMs) + 1}, func(key ageKey) bool {
		if key.seq >= l.firstUnexpiredSeq { // the others were subtracted above
			m := p.mustGet(key.seq)
			l.subtractExpired(&m)
		}
		return true
	})
	l.countDeferred() // corrects the counts for long delays that end (delay.go)
	return l
}

// subtractExpired takes a message that expires by nowMs out of the counts.
func (l *lookAhead) subtractExpired(m *message) {
	l.bytes -= int64(m.content.size())
	if l.p.undelivered(m) {
		l.undelivered++
	}
	if m.isMoving() {
		l.moving--
		return
	}
	l.total--
	if m.hidden(l.nowMs) {
		l.subtractHidden(m.timeKey())
	}
}

// subtractHidden takes the message with the given key out of the count of delayed messages, or of those in flight.
func (l *lookAhead) subtractHidden(key timeKey) {
	if key.neverReceived {
		l.delayed--
	} else {
		l.inFlight--
	}
}

func (l *lookAhead) visible() int { return l.total - l.inFlight - l.delayed }

// expiredUnread returns how many messages expire undelivered by nowMs, or 0 if the partition does not count them.
func (l *lookAhead) expiredUnread() uint64 {
	if !l.p.countsExpiries() {
		return 0
	}
	return l.undelivered
}

// As in SQS, the age of a standard queue's oldest message ignores poison messages: those that were received at least
// poisonReceives times. Their age says nothing about the speed of the consumers. If the first poisonsMax messages are
// all poison messages, the oldest of them counts after all.
const (
	poisonReceives = 3
	poisonsMax     = 100
)

// oldestSentMs returns when the oldest message arrived, or 0 if there is no message.
func (l *lookAhead) oldestSentMs() int64 {
	var oldest int64
	poisons := 0
	l.p.messages.AscendGreaterOrEqual(message{seq: l.firstUnexpiredSeq}, func(m message) bool {
		if m.isMoving() {
			return true
		}
		if m.deferred() { // deferred messages sort last, and count only once they are due
			if l.firstDueMs > 0 {
				oldest = l.firstDueMs
			}
			return false
		}

		sentMs := m.sentMs
		if m.content.fromLog() != nil {
			sentMs = m.content.fromLog().sentMs // m was copied from a message log, so use the time of its send to the log
		}
		if l.p.settings.FIFO || m.receives < poisonReceives {
			oldest = sentMs
			return false
		}
		if oldest == 0 {
			oldest = sentMs // the result if only poison messages follow
		}
		poisons++
		return poisons < poisonsMax
	})
	return oldest
}

// receivable estimates how many visible messages receives can get from a standard queue.
//
// If the queue limits the messages in flight per message group, a group at its limit delivers nothing. The index
// p.ready has one entry for each group that is below its limit and has a visible message. So the size of the index is
// the estimate. But the index is outdated if a message appears or expires by nowMs. In that case, all visible messages
// count.
func (l *lookAhead) receivable() int {
	indexOutdated := len(l.newlyVisible) > 0 || l.bytes != l.p.bytes // the bytes differ if a message expires
	if l.p.settings.Flow.GroupInFlightMax == 0 || indexOutdated {
		return l.visible()
	}
	return min(l.visible(), l.p.ready.Len())
}

// anyGroupUnlocked reports whether any group of a FIFO queue is unlocked at nowMs, which means that its first message
// is visible. That may be so for three reasons.
func (l *lookAhead) anyGroupUnlocked() bool {
	// The message was already visible at the last command. On a FIFO queue, p.ready has only the first message of each
	// unlocked group. Look for one that does not expire.
	for key := range l.p.ready.Ascend {
		if key.seq >= l.firstUnexpiredSeq {
			return true
		}
	}
	// It becomes visible by nowMs.
	for _, key := range l.newlyVisible {
		if l.unlocksGroup(key) {
			return true
		}
	}
	// The message before it expires.
	for i := range l.expired {
		if l.groupUnlocked(l.p.groups[l.expired[i].content.Group]) {
			return true
		}
	}
	return false
}

// unlocksGroup reports whether the group of a message that becomes visible is unlocked at nowMs.
func (l *lookAhead) unlocksGroup(key timeKey) bool {
	g := l.p.groupOf(key.seq)
	// A FIFO queue has deferred messages only if it imports from a source: they are held back to keep the order
	// (source_wait.go). Such a message joins the end of its group when it is due. It becomes the first one if the group is
	// empty (g is nil), or if all its messages expire.
	becomesFirst := key.deferred() && (g == nil || g.seqs[len(g.seqs)-1] < l.firstUnexpiredSeq)
	if becomesFirst {
		expired := key.visibleAtMs <= l.p.horizonAt(l.nowMs) // its retention begins when it is due
		return !expired
	}
	return l.groupUnlocked(g)
}

// groupUnlocked reports whether the first of g's messages that has not expired is visible.
func (l *lookAhead) groupUnlocked(g *messageGroup) bool {
	at, _ := slices.BinarySearch(g.seqs, l.firstUnexpiredSeq)
	if at == len(g.seqs) {
		return false
	}
	first := l.p.mustGet(g.seqs[at])
	return !first.hidden(l.nowMs)
}
