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
