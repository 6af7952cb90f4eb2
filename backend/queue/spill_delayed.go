package queue

import (
	"math"
	"slices"
)

// Messages with long delays (deferred.go) can be many, and wait for years. So the slot's leader spills those that are
// due last into segments of their own, which the slot stores like others (spill.go), and reloads a segment shortly
// before its first message is due:
//
//	resident: due today, tomorrow      segments: [in two weeks][in six to eight months][in five years]
//	                          <- KindReload                                           KindSpill with a DueMs ->
//
// They come back as they were. If that happens too late, because the slot had no leader, they are due at that moment.
//
// Spill.Short adds the other delayed messages of a standard queue. Their retention goes on in the segment.

const (
	// delayParts limits the range of due times in a segment: all are in the last 1/delayParts of the time until its last
	// message is due. So the rest of a reloaded segment is due soon, and a message is spilled and reloaded at most some
	// ten times in ten years.
	delayParts = 4
	// delayedPositionBit is set in the positions of these segments, so that they sort behind those of the backlog. The
	// other bits are the second at which the first message is due, and the last positionNumberBits of the segment's
	// number.
	delayedPositionBit = 1 << 42
	positionNumberBits = 10
	// DelayedSegmentBits are set in the sequence numbers that Peek reports for messages in these segments. The other bits
	// are the segment's position and the message's index in it.
	DelayedSegmentBits = NotLoadedBit | deferredSeqBit
	segmentIndexBits   = 9
	// inSegmentBit is set in the Handle.Receive that Peek reports for such a message. The other bits are the number of the
	// segment, which must be reloaded before the message can be deleted.
	inSegmentBit = 1 << 31
)

// Delayed reports whether the messages of the segment are delayed. Its times are then those at which they are due.
func (r *Segment) Delayed() bool {
	return r.Position >= delayedPositionBit && r.Position < tenantPositionBit
}

// byNumber returns the closed segment with a number.
func (l *segmentList) byNumber(number uint64) (found segment, ok bool) {
	if l == nil {
		return segment{}, false
	}
	l.segments.Ascend(func(r segment) bool {
		if ok = r.number == number; ok {
			found = r
		}
		return !ok
	})
	return found, ok
}

// spillDelayed makes a segment of the resident messages that are due last.
func (p *partition) spillDelayed(c *Spill) *Result {
	spilled := p.dueLast(c)
	if len(spilled) == 0 {
		return &Result{}
	}
	var r segment
	for i := range spilled {
		r.add(&spilled[i], spilled[i].visibleAtMs)
		p.takeOut(spilled[i])
	}
	p.lastSegment++
	r.close(p.lastSegment)
	r = p.addDelayedSegment(r)
	if l := p.spilledDelayed; c.Short && !l.short {
		l.short, l.horizonMs = true, p.advancedMs-p.settings.RetentionMs
	}
	p.closedSegments = append(p.closedSegments, r.export(p.id))
	return &Result{SpilledSeqs: seqsOf(spilled)}
}

// descendDelayed calls visit with the delayed messages that a command may spill, the last first, until it returns
// false.
func (p *partition) descendDelayed(c *Spill, visit func(message) bool) {
	if p.settings.FIFO { // deferred messages are behind a source, and may be next at any time
		return
	}
	scanned := 0
	p.hidden.Descend(func(at timeKey) bool {
		if scanned++; at.visibleAtMs < c.DueMs || scanned > spillScanMax {
			return false
		}
		if at.seq < deferredSeqBit && (!c.Short || !at.delayed || p.log != nil) || scheduleOf(p.schedules, at.seq) >= 0 {
			return true
		}
		m := p.mustGet(at.seq)
		return p.spilledExpired(p.spilledDelayed, 0, &m, at.visibleAtMs) || visit(m)
	})
}

// dueLast returns the messages for a delayed segment, in order of their numbers.
func (p *partition) dueLast(c *Spill) []message {
	found, fromMs := selection{limit: c.MaxMessages}, int64(0)
	p.descendDelayed(c, func(m message) bool {
		if len(found.messages) == 0 {
			fromMs = m.visibleAtMs - (m.visibleAtMs-p.advancedMs)/delayParts
		}
		return m.visibleAtMs >= fromMs && found.add(m)
	})
	sortBySeq(found.messages)
	return found.messages
}

// addDelayedSegment adds a closed segment, and returns it with its position.
func (p *partition) addDelayedSegment(r segment) segment {
	if p.spilledDelayed == nil {
		p.spilledDelayed = newSegmentList(SegmentMessagesMax, 0)
	}
	r.position = delayedPositionBit | r.oldestMs/1000<<positionNumberBits | int64(r.number)&(1<<positionNumberBits-1)
	for p.spilledDelayed.segments.Has(r) {
		r.position++
	}
	p.spilledDelayed.insert(r)
	return r
}

// spilledExpired reports whether a message of the segment with a number is gone at nowMs. The list may be nil. The
// retention of a deferred message has not begun.
func (p *partition) spilledExpired(l *segmentList, number uint64, m *message, nowMs int64) bool {
	return p.bodyGivenUp(m) ||
		!m.deferred() && (l != nil && p.retentionStartMs(m) <= l.horizonOf(number) || p.expired(m, nowMs))
}

// DueSegments returns the delayed segments with messages that are due by a time, up to the limit. Partitions take
// turns. dueBy returns this time for a partition, which may have short delays. soonMs is when the first segment of any
// partition with short delays is due.
func (m *State) DueSegments(
	dueBy func(id PartitionID, short bool) int64, hasRoom func(PartitionID) bool, limit int,
) (due []PendingReload, soonMs int64) {
	var waiting []PartitionID
	soonMs = math.MaxInt64
	for id, p := range m.partitions {
		if l := p.spilledDelayed; l != nil {
			if waiting = append(waiting, id); l.short {
				soonMs = min(soonMs, l.first().oldestMs/1000*1000)
			}
		}
	}
	slices.SortFunc(waiting, PartitionID.Compare)
	var turns [][]PendingReload // the first segment of each partition, the second ones, and so on
	for _, id := range waiting {
		p := m.partitions[id]
		turn, byMs := 0, dueBy(id, p.spilledDelayed.short)
		p.spilledDelayed.segments.Ascend(func(r segment) bool {
			if r.oldestMs/1000 > byMs/1000 || turn == limit || turn == 0 && !hasRoom(id) {
				return false
			}
			if turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], m.pendingReload(p, &r))
			turn++
			return true
		})
	}
	due = slices.Concat(turns...)
	return due[:min(len(due), limit)], soonMs
}

// SegmentsToDelete returns the delayed segments that have messages which a command deletes, as Peek has named these.
func (m *State) SegmentsToDelete(c *Command) (segments []PendingReload) {
	p := m.partition(c.Partition)
	for _, handle := range c.Deletes {
		if p == nil || handle.Receive < inSegmentBit {
			continue
		}
		number := uint64(handle.Receive &^ inSegmentBit)
		if r, ok := p.spilledDelayed.byNumber(number); ok && !slices.ContainsFunc(
			segments, func(o PendingReload) bool { return o.Segment.ID.Number == number },
		) {
			segments = append(segments, m.pendingReload(p, &r))
		}
	}
	return segments
}

// delayedPeekSeq returns the number that Peek gives to a message of a delayed segment.
func delayedPeekSeq(position int64, at int) uint64 {
	return DelayedSegmentBits | uint64(position&^delayedPositionBit)<<segmentIndexBits | uint64(at)
}

// peekDelayed calls add with the messages of delayed segments behind a number that Peek gave one, until add returns
// false. It stops at a segment that is neither in memory nor the one that was read, and returns that.
func (p *partition) peekDelayed(
	after uint64, nowMs int64, read *Segment, add func(m *message, handle Handle) bool,
) (missing *Segment) {
	next, more := max(after+1, DelayedSegmentBits), true
	if read != nil { // those before it had nothing
		next = max(next, delayedPeekSeq(read.Position, 0))
	}
	from := segment{position: delayedPositionBit | int64(next&^DelayedSegmentBits>>segmentIndexBits)}
	p.spilledDelayed.segments.AscendGreaterOrEqual(from, func(r segment) bool {
		if delayedPeekSeq(r.position, r.messages-1) < next {
			return true
		}
		var stored []message
		stored, missing = p.peekSegment(&r, read)
		for i := range stored {
			m := stored[i]
			handle := Handle{Seq: m.seq, Receive: inSegmentBit | uint32(r.number)}
			gone := p.spilledExpired(p.spilledDelayed, r.number, &m, nowMs)
			m.seq = delayedPeekSeq(r.position, i)
			if more = gone || m.seq < next || add(&m, handle); !more {
				break
			}
		}
		return more && stored != nil
	})
	return missing
}
