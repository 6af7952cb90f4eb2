package queue

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Messages with long delays (deferred.go) can be many, and wait for years. So the slot's leader spills those that are
// due last into segments of their own, which the slot stores like others (spill.go), and reloads a segment shortly
// before its first message is due:
//
//	resident: due today, tomorrow      segments: [in two weeks][in six to eight months][in five years]
//	                          <- KindReload                                           KindSpill with a DueMs ->
//
// They come back as they were. If that happens too late, because the slot had no leader, they are due at that moment.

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

// Delayed reports whether the messages of the segment have long delays. Its times are then those at which they are due.
func (r *Segment) Delayed() bool { return r.Position >= delayedPositionBit }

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

// spillDelayed makes a segment of the resident messages that are due last, up to the limit, unless they are due before
// dueMs.
func (p *partition) spillDelayed(limit int, dueMs int64) *Result {
	spilled := p.dueLast(limit, dueMs)
	if len(spilled) == 0 {
		return &Result{}
	}
	var r segment
	for i := range spilled {
		r.add(&spilled[i], p.retentionStartMs(&spilled[i]))
		p.remove(spilled[i])
	}
	p.lastSegment++
	r.close(p.lastSegment)
	r = p.addDelayedSegment(r)
	p.closedSegments = append(p.closedSegments, r.export(p.id))
	return &Result{SpilledSeqs: seqsOf(spilled)}
}

// dueLast returns the messages for a delayed segment, in order of their numbers.
func (p *partition) dueLast(limit int, dueMs int64) (found []message) {
	if p.settings.FIFO { // they are behind a source, and may be next at any time
		return nil
	}
	scanned, bytes := 0, 0
	p.hidden.Descend(func(at timeKey) bool {
		if scanned++; at.visibleAtMs < dueMs || scanned > spillScanMax {
			return false
		}
		if at.seq < deferredSeqBit || scheduleOf(p.schedules, at.seq) >= 0 {
			return true
		}
		m := p.mustGet(at.seq)
		if bytes += m.content.size(); len(found) > 0 && bytes > segmentBytesMax {
			return false
		}
		if len(found) == 0 {
			dueMs = max(dueMs, at.visibleAtMs-(at.visibleAtMs-p.advancedMs)/delayParts)
		}
		found = append(found, m)
		return len(found) < limit
	})
	slices.SortFunc(found, func(a, b message) int { return cmp.Compare(a.seq, b.seq) })
	return found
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

// reloadDelayed reloads a delayed segment.
func (p *partition) reloadDelayed(r segment, records []byte) *Result {
	reloaded, err := p.decode(records)
	if err != nil || r.sum != xxhash.Sum64(records) {
		return &Result{Code: BadCommand}
	}
	p.spilledDelayed.segments.Delete(r)
	p.spilledDelayed.count(&r, -1)
	p.dropEmptyLists()
	for i := range reloaded {
		m := &reloaded[i]
		m.visibleAtMs = max(m.visibleAtMs, p.advancedMs+1)
		p.add(m)
	}
	return &Result{SpilledSeqs: seqsOf(reloaded)}
}

// spilledExpired reports whether the retention of a message in a segment is over at nowMs. In a delayed segment it has
// not begun.
func (p *partition) spilledExpired(l *segmentList, m *message, nowMs int64) bool {
	return !m.deferred() && (p.retentionStartMs(m) <= l.horizonMs || p.expired(m, nowMs))
}

// DelayedSpillCandidate returns the partition with the most resident messages that have long delays, and by how many
// they are more than may stay. spills says which partitions are asked. n is 0 if there is none, or none that is due at
// dueMs or later.
func (m *State) DelayedSpillCandidate(stay int, dueMs int64, spills func(PartitionID) bool) (id PartitionID, n int) {
	for candidate, p := range m.partitions {
		more := p.delayed - len(p.schedules) - stay
		if more <= 0 || more < n || more == n && candidate.Compare(id) > 0 || !spills(candidate) ||
			len(p.dueLast(1, dueMs)) == 0 {
			continue
		}
		id, n = candidate, more
	}
	return id, n
}

// DueSegments returns the delayed segments with messages that are due by a time, up to the limit. Partitions take
// turns.
func (m *State) DueSegments(byMs int64, limit int) (due []PendingReload) {
	var waiting []PartitionID
	for id, p := range m.partitions {
		if p.spilledDelayed != nil {
			waiting = append(waiting, id)
		}
	}
	slices.SortFunc(waiting, PartitionID.Compare)
	var turns [][]PendingReload // the first segment of each partition, the second ones, and so on
	for _, id := range waiting {
		turn := 0
		m.partitions[id].spilledDelayed.segments.Ascend(func(r segment) bool {
			if r.oldestMs/1000 > byMs/1000 || turn == limit {
				return false
			}
			if turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], PendingReload{Partition: id, Segment: r.export(id)})
			turn++
			return true
		})
	}
	due = slices.Concat(turns...)
	return due[:min(len(due), limit)]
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
			segments = append(segments, PendingReload{Partition: p.id, Segment: r.export(p.id)})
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
	after uint64, read *Segment, add func(m *message, handle Handle) bool,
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
			m.seq = delayedPeekSeq(r.position, i)
			if more = m.seq < next || add(&m, handle); !more {
				break
			}
		}
		return more && stored != nil
	})
	return missing
}
