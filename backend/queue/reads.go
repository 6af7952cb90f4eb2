package queue

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"chasqui/node/level/feature"
)

// Reads answer for a time nowMs, which may be later than the last command. They compute the partition's state at that
// time without changing the partition. The clock of one host is not the replicated time: if a read could make a
// message visible early on one replica, a receive would deliver the message there and not on the others.

// Receivable reports whether a receive at nowMs would deliver anything.
func (m *State) Receivable(id PartitionID, nowMs int64) bool {
	p := m.partition(id)
	if p == nil {
		return false
	}
	later := p.lookAhead(max(nowMs, m.nowMs))
	switch {
	case later.inFlight >= p.inFlightMax(m.Level) || p.deliveryAllowance(later.nowMs) == 0:
		return false
	case p.canRefill():
		return true
	case p.settings.FIFO:
		return later.anyGroupOpen()
	default:
		return later.receivable() > 0
	}
}

// AtInFlightLimit reports whether a partition has as many messages in flight at nowMs as it may have.
func (m *State) AtInFlightLimit(id PartitionID, nowMs int64) bool {
	p := m.partition(id)
	return p != nil && p.fairness.inFlight >= p.inFlightMax(m.Level) &&
		p.lookAhead(max(nowMs, m.nowMs)).inFlight >= p.inFlightMax(m.Level)
}

// NextEvent returns the first time after nowMs at which a message may become receivable without a command, or false
// if there is none. A waiter that finds nothing receivable looks again at that time, or after the next command.
func (m *State) NextEvent(id PartitionID, nowMs int64) (int64, bool) {
	p := m.partition(id)
	if p == nil {
		return 0, false
	}
	nowMs = max(nowMs, m.nowMs)
	if p.deliveryAllowance(nowMs) == 0 {
		return p.nextDeliveryMs()
	}
	nextMs := int64(math.MaxInt64)
	p.hidden.AscendGreaterOrEqual(timeKey{visibleAtMs: nowMs + 1}, func(at timeKey) bool {
		nextMs = at.visibleAtMs
		return false
	})
	if p.settings.FIFO {
		// The expiry of a group's first message unlocks the group.
		p.messages.Ascend(func(oldest message) bool {
			if p.expired(&oldest, nowMs) {
				return true
			}
			nextMs = min(nextMs, oldest.sentMs+p.settings.RetentionMs)
			return false
		})
	}
	return nextMs, nextMs != math.MaxInt64
}

// NextExpiry returns the next time at which a KindExpire releases memory, which may be in the past. It returns false
// if there is nothing to release.
func (m *State) NextExpiry(id PartitionID) (int64, bool) {
	p := m.partition(id)
	if p == nil {
		return 0, false
	}
	nextMs := p.nextExpiryMs()
	if p.softDeleted() {
		nextMs = min(nextMs, p.dropAtMs)
	}
	if oldest, ok := p.dedup.entries.Min(); ok {
		nextMs = min(nextMs, oldest.sentMs+DedupMs)
	}
	if oldest, ok := p.attempts.entries.Min(); ok {
		nextMs = min(nextMs, oldest.receivedMs+AttemptMs)
	}
	if p.hasWaitersToRelease() {
		return 0, true
	}
	if untilMs, ok := p.sourceIDs.nextMs(); ok {
		nextMs = min(nextMs, untilMs)
	}
	return nextMs, nextMs != math.MaxInt64
}

// Stats returns the partition's counts as of nowMs, or false if there is no such partition.
func (m *State) Stats(id PartitionID, nowMs int64) (Stats, bool) {
	p := m.partition(id)
	if p == nil {
		return m.migratingStats(id)
	}
	return p.stats(max(nowMs, m.nowMs)), true
}

// PendingMoves returns the messages that are marked for a move, at most one transfer for each partition.
// They are ordered by partition, and share memory with the state.
func (m *State) PendingMoves() []PendingMove {
	var list []PendingMove
	limit := BatchMax
	if m.Level >= feature.LargeTransfers {
		limit = TransferMax
	}
	for _, id := range slices.SortedFunc(maps.Keys(m.moving), PartitionID.Compare) {
		list = append(list, m.partitions[id].pendingMoves(limit)...)
	}
	return list
}

// HasPendingMoves reports whether messages of a partition are on their way to other queues.
func (m *State) HasPendingMoves(id PartitionID) bool {
	_, moves := m.moving[id]
	return moves && len(m.partitions[id].pendingMoves(1)) > 0
}

// HasMoves reports whether any message is marked for a move or a move task runs.
func (m *State) HasMoves() bool { return len(m.moving) > 0 }

// HasSchedules reports whether there are schedules.
func (m *State) HasSchedules() bool { return len(m.scheduled) > 0 }

// Tasks returns the partitions in which a move task runs.
func (m *State) Tasks() []PartitionID {
	var list []PartitionID
	for _, id := range slices.SortedFunc(maps.Keys(m.moving), PartitionID.Compare) {
		if m.partitions[id].runningTask() != nil {
			list = append(list, id)
		}
	}
	return list
}

// TaskHasNoRate reports whether a move task runs in a partition as fast as it can.
func (m *State) TaskHasNoRate(id PartitionID) bool {
	p := m.partition(id)
	return p != nil && p.runningTask() != nil && p.runningTask().RateMilli == 0
}

// Settings returns the partition's settings, or false if there is no such partition.
func (m *State) Settings(id PartitionID) (Settings, bool) {
	p := m.partition(id)
	if p == nil {
		return Settings{}, false
	}
	return p.settings, true
}

// Partitions returns the ids of the slot's partitions in order.
func (m *State) Partitions() []PartitionID {
	return slices.SortedFunc(maps.Keys(m.partitions), PartitionID.Compare)
}

func (m *State) partition(id PartitionID) *partition { return m.partitions[id] }

// lookAhead describes a partition as it will be at a later time if no command comes.
type lookAhead struct {
	p     *partition
	nowMs int64
	// inFlight, delayed, total and bytes are the counts at nowMs. Messages that are marked for a move count only in bytes
	// and in moving.
	inFlight, delayed, total int
	moving                   int
	bytes                    int64
	// firstSeq is the sequence number of the first message left. All lower ones have expired by nowMs. On a standard
	// queue some higher ones may have expired too.
	firstSeq uint64
	// appeared and expired are the messages that become visible and those that expire between the last command and
	// nowMs.
	appeared []timeKey
	expired  []message
	// unread counts the expired messages that no consumer has received.
	unread uint64
	// dueMs is when the first message that is deferred was due, 0 if none is.
	dueMs int64
}

// lookAhead takes time in proportion to the number of messages that become visible or expire until nowMs. In a
// partition that is in use there are almost none.
func (p *partition) lookAhead(nowMs int64) *lookAhead {
	l := &lookAhead{
		p: p, nowMs: nowMs, inFlight: p.fairness.inFlight, delayed: p.delayed, total: p.messages.Len() - p.moves.Len(),
		moving: p.moves.Len(), bytes: p.bytes, firstSeq: math.MaxUint64,
	}
	p.hidden.AscendLessThan(timeKey{visibleAtMs: nowMs + 1}, func(at timeKey) bool {
		l.appeared = append(l.appeared, at)
		l.unhide(at.delayed)
		return true
	})
	p.messages.Ascend(func(oldest message) bool {
		if oldest.deferred() || !p.expired(&oldest, nowMs) {
			l.firstSeq = oldest.seq
			return false
		}
		l.bytes -= int64(oldest.content.size())
		l.unread += uint64(boolToInt(p.undelivered(&oldest)))
		if oldest.move != 0 {
			l.moving--
			return true
		}
		l.expired = append(l.expired, oldest)
		l.total--
		if oldest.hidden(nowMs) {
			l.unhide(oldest.receives == 0)
		}
		return true
	})
	p.aged.AscendLessThan(timeKey{visibleAtMs: nowMs - p.settings.RetentionMs + 1}, func(at timeKey) bool {
		if at.seq < l.firstSeq {
			return true // counted above
		}
		m := p.mustGet(at.seq)
		l.bytes -= int64(m.content.size())
		l.unread += uint64(boolToInt(p.undelivered(&m)))
		if m.move != 0 {
			l.moving--
		} else {
			l.total--
			if m.hidden(nowMs) {
				l.unhide(m.receives == 0)
			}
		}
		return true
	})
	l.countDeferred()
	return l
}

// expiredUnread returns how many messages expire unread until then; see partition.countExpired.
func (l *lookAhead) expiredUnread() uint64 {
	if !l.p.countsExpiries() {
		return 0
	}
	return l.unread
}

func (l *lookAhead) unhide(delayed bool) {
	if delayed {
		l.delayed--
	} else {
		l.inFlight--
	}
}

// A message that was received poisonReceives times does not count for the age of a standard queue's oldest message,
// because something is wrong with it and not with the speed of the consumers. SQS does the same. After poisonsMax such
// messages they count after all.
const (
	poisonReceives = 3
	poisonsMax     = 100
)

// oldestSentMs returns when the oldest message came, 0 if there is none.
func (l *lookAhead) oldestSentMs() int64 {
	var oldest int64
	poisons := 0
	l.p.messages.AscendGreaterOrEqual(message{seq: l.firstSeq}, func(m message) bool {
		if m.move != 0 {
			return true // it is on its way to another queue
		}
		if m.deferred() {
			if l.dueMs > 0 {
				oldest = l.dueMs
			}
			return false
		}
		sentMs := m.sentMs
		if m.content.fromLog != nil {
			sentMs = m.content.fromLog.sentMs
		}
		oldest = cmp.Or(oldest, sentMs)
		if l.p.settings.FIFO || m.receives < poisonReceives {
			oldest = sentMs
			return false
		}
		poisons++
		return poisons < poisonsMax
	})
	return oldest
}

func (l *lookAhead) visible() int { return l.total - l.inFlight - l.delayed }

// receivable returns how many visible messages of a standard queue receives find. If groups have to wait, it counts one
// message of each of the others, because ready has one. Only the next command says what a message that appears or
// expires means for its group, so until then all visible messages count.
func (l *lookAhead) receivable() int {
	if l.p.settings.Flow.GroupInFlightMax == 0 || len(l.appeared) > 0 || l.bytes != l.p.bytes {
		return l.visible()
	}
	return min(l.visible(), l.p.ready.Len())
}

// anyGroupOpen reports whether the first message of any group is visible at nowMs. That may be so for three reasons:
// it is visible already, it becomes visible by then, or the message before it expires.
func (l *lookAhead) anyGroupOpen() bool {
	open := false
	l.p.ready.Ascend(func(at timeKey) bool {
		open = at.seq >= l.firstSeq
		return !open
	})
	for i := 0; i < len(l.appeared) && !open; i++ {
		open = l.opens(l.appeared[i])
	}
	for i := 0; i < len(l.expired) && !open; i++ {
		open = l.groupOpen(l.p.groups[l.expired[i].content.group])
	}
	return open
}

// opens reports whether the group of a message that appears is open. A message that has waited for a source in vain is
// in no group yet, and joins the end of one.
func (l *lookAhead) opens(at timeKey) bool {
	g := l.p.groupOf(at.seq)
	if at.seq >= deferredSeqBit && (g == nil || g.seqs[len(g.seqs)-1] < l.firstSeq) {
		return at.visibleAtMs+l.p.settings.RetentionMs > l.nowMs
	}
	return l.groupOpen(g)
}

// groupOpen reports whether the first of g's messages that has not expired is visible.
func (l *lookAhead) groupOpen(g *messageGroup) bool {
	at, _ := slices.BinarySearch(g.seqs, l.firstSeq)
	if at == len(g.seqs) {
		return false
	}
	first := l.p.mustGet(g.seqs[at])
	return !first.hidden(l.nowMs)
}
