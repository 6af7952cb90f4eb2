package queue

// Messages with long delays (deferred messages; see delay.go) can be many, and can wait for years. So the slot's leader
// spills those that are due last into segments of their own (batches of messages on disk; see spill.go). It reloads
// such a segment shortly before its first message is due:
//
//	resident                  --- KindSpill --->   segments, by due time
//	due today or tomorrow     <-- KindReload ---   [in two weeks][in six to eight months][in five years]
//
// Reloaded messages keep their due times. If the reload comes too late, for example because the slot had no leader,
// they are due at once.
//
// With Spill.ShortDelays, messages of a standard queue with ordinary delays are spilled too. Their retention continues
// while they are in the segment.

const (
	// dueRangeDivisor limits the range of due times in one segment. If the segment's last message is due after a time T
	// from now, its first message is due at most T/dueRangeDivisor earlier. For example, if the last is due in eight
	// months, the first is due in six months or later. So after a reload the whole segment is due comparatively soon. Even
	// a message that waits for ten years is spilled and reloaded at most about ten times.
	dueRangeDivisor = 4

	// A segment's position orders it among all segments of its partition. The position of a delayed segment has three
	// parts, from high to low bits: delayedPositionBit, which sorts it after the main backlog; the second at which its
	// first message is due; and the lowest positionNumberBits bits of its number.
	delayedPositionBit = 1 << 42
	positionNumberBits = 10

	// Peek (inspect_peek.go) lists messages in pages, and uses sequence numbers as cursors. It gives the messages in
	// delayed segments artificial sequence numbers. Such a number has three parts, from high to low bits: the marker
	// DelayedSegmentBits, the segment's position, and the message's index in the segment. The index takes segmentIndexBits
	// bits.
	DelayedSegmentBits = NotLoadedBit | deferredSeqBit
	segmentIndexBits   = 9

	// inSegmentBit is set in the Handle.Receive that Peek reports for such a message. The other bits are the number of the
	// segment, which must be reloaded before the message can be deleted.
	inSegmentBit = 1 << 31
)

// Delayed reports whether the segment has delayed messages. OldestMs and NewestMs are then due times. Positions from
// tenantPositionBit on belong to another kind of segment, which holds the messages of one tenant.
func (seg *Segment) Delayed() bool {
	return seg.Position >= delayedPositionBit && seg.Position < tenantPositionBit
}

// spillDelayed moves the resident messages that are due last into a new segment.
func (p *partition) spillDelayed(c *Spill) *Result {
	spilled := p.dueLast(c)
	if len(spilled) == 0 {
		return &Result{}
	}

	var seg segment
	for i := range spilled {
		seg.add(&spilled[i], spilled[i].visibleAtMs) // so the segment's oldestMs and newestMs are due times
		p.removeResident(spilled[i])
	}
	p.numberSegment(&seg)
	seg = p.addDelayedSegment(seg)
	if l := p.spilledDelayed; c.ShortDelays && !l.hasShortDelays {
		// From now on the list has messages that can expire. So it needs a horizon: the send time up to which they have
		// expired.
		l.hasShortDelays = true
		l.horizonMs = p.horizonAt(p.clockMs)
	}
	p.closedSegments = append(p.closedSegments, seg.export(p.id))
	return &Result{SpilledSeqs: seqsOf(spilled)}
}

// descendDelayed calls visit with the delayed messages that c may spill, the latest due time first, until visit returns
// false.
func (p *partition) descendDelayed(c *Spill, visit func(message) bool) {
	if p.settings.FIFO { // its deferred messages wait for an import (source_wait.go), and may be released at any time
		return
	}
	scanned := 0
	p.hidden.Descend(func(key timeKey) bool {
		scanned++
		if key.visibleAtMs < c.DueMs || scanned > spillScanMax {
			return false
		}
		// A reader of a message log spills no messages with ordinary delays. The reader would load more messages in their
		// place, and could end up with a copy of the whole log.
		spillsShortDelay := c.ShortDelays && key.neverReceived && p.log == nil
		if !key.deferred() && !spillsShortDelay {
			return true
		}
		if p.isRecurring(key.seq) {
			return true // recurring messages stay resident
		}
		m := p.mustGet(key.seq)
		// m stays resident if it would count as expired at its due time. It has no segment yet, which activeSegment stands
		// for.
		if p.spilledExpired(p.spilledDelayed, activeSegment, &m, key.visibleAtMs) {
			return true
		}
		return visit(m)
	})
}

// dueLast returns the messages for a new delayed segment, ordered by sequence number.
func (p *partition) dueLast(c *Spill) []message {
	found := selection{limit: c.MaxMessages}
	var earliestDueMs int64
	p.descendDelayed(c, func(m message) bool {
		if len(found.messages) == 0 { // m is due last, and determines the segment's range of due times; see dueRangeDivisor
			earliestDueMs = m.visibleAtMs - (m.visibleAtMs-p.clockMs)/dueRangeDivisor
		}
		return m.visibleAtMs >= earliestDueMs && found.offer(m)
	})
	sortBySeq(found.messages)
	return found.messages
}

// addDelayedSegment adds a closed segment to the list of delayed segments, and returns it with its position.
func (p *partition) addDelayedSegment(seg segment) segment {
	if p.spilledDelayed == nil {
		p.spilledDelayed = newSegmentList(SegmentMessagesMax, noHorizon)
	}
	dueSecond := seg.oldestMs / 1000
	numberBits := int64(seg.number) & (1<<positionNumberBits - 1)
	seg.position = delayedPositionBit | dueSecond<<positionNumberBits | numberBits
	for p.spilledDelayed.closed.Has(seg) { // another segment has the same second and the same low bits
		seg.position++
	}
	p.spilledDelayed.insert(seg)
	return seg
}

// spilledExpired reports whether the spilled message m has expired at nowMs, or has lost its body. l and number name
// the list and the segment that m is in. l may be nil, and number may be activeSegment.
func (p *partition) spilledExpired(l *segmentList, number uint64, m *message, nowMs int64) bool {
	switch {
	case p.bodyGivenUp(m):
		return true
	case m.deferred():
		return false // its retention has not begun
	case l != nil && p.retentionStartMs(m) <= l.horizonOf(number):
		return true // it has expired under an earlier, shorter retention
	default:
		return p.expired(m, nowMs)
	}
}

// delayedPeekSeq returns the artificial sequence number for the message at the given index of a delayed segment, which
// has the given position.
func delayedPeekSeq(position int64, index int) uint64 {
	return DelayedSegmentBits | uint64(position&^delayedPositionBit)<<segmentIndexBits | uint64(index)
}

// delayedPeekPosition returns the position that delayedPeekSeq has encoded in seq.
func delayedPeekPosition(seq uint64) int64 {
	return delayedPositionBit | int64((seq&^DelayedSegmentBits)>>segmentIndexBits)
}

// peekDelayed lists the messages in delayed segments, for State.Peek. It calls add with each message that follows the
// cursor afterSeq, until add returns false.
//
// If it needs a segment that is not in memory, it stops and returns that segment as missing. The caller reads the
// segment from disk, and passes it as fromDisk to the next call. Otherwise fromDisk is nil.
func (p *partition) peekDelayed(afterSeq uint64, nowMs int64, fromDisk *Segment, add peekVisitor) (missing *Segment) {
	nextSeq := max(afterSeq+1, DelayedSegmentBits)
	if fromDisk != nil { // the previous call found nothing before this segment
		nextSeq = max(nextSeq, delayedPeekSeq(fromDisk.Position, 0))
	}
	from := segment{position: delayedPeekPosition(nextSeq)}
	p.spilledDelayed.closed.AscendGreaterOrEqual(from, func(seg segment) bool {
		if delayedPeekSeq(seg.position, seg.messages-1) < nextSeq {
			return true
		}
		var stored []message
		stored, missing = p.peekSegment(&seg, fromDisk)
		for i := range stored {
			m := stored[i]
			handle := Handle{Seq: m.seq, Receive: inSegmentBit | uint32(seg.number)}
			expired := p.spilledExpired(p.spilledDelayed, seg.number, &m, nowMs)
			m.seq = delayedPeekSeq(seg.position, i)
			if expired || m.seq < nextSeq {
				continue
			}
			if !add(&m, handle) {
				return false
			}
		}
		return stored != nil // stops at a segment that must be read first, or that is damaged
	})
	return missing
}
