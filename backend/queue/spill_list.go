package queue

import (
	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// A segment is a batch of encoded messages that has been spilled out of memory (spill.go). This file defines the
// ordered lists in which partitions and message logs keep their segments. A list has any number of closed segments,
// which are immutable and numbered, and one active segment, which has number 0 and still grows.

// segmentList is an ordered list of segments, with running totals. The totals include expired messages until their
// whole segment is removed.
type segmentList struct {
	// closed has the closed segments, ordered by position.
	closed sorted.Set[segment]
	// active gets the new messages. It comes after the closed segments, and may be empty.
	active segment
	// maxMessages is how many messages a segment may have, as the latest spill command said.
	maxMessages int
	// horizonMs marks which messages have expired: all whose retention began at or before this time. A segment may also
	// have a later horizon of its own; horizonOf returns the one that applies. The horizon that applies to a segment never
	// goes back, so an expired message does not return when the queue gets a longer retention.
	horizonMs int64
	// pastSettings has the changes of the queue's settings that must still be applied to the messages; see
	// spill_settings.go.
	pastSettings pastSettings
	// messages counts the messages in all segments. bytes is the size of their bodies and attributes, and recordBytes the
	// size of their encoding.
	messages           int
	bytes, recordBytes int64
	// recordBytesInMemory is the size of the records that are still in memory. It differs between replicas.
	recordBytesInMemory int64
	// digest is the sum of the hashes of the closed segments.
	digest uint64
	// detailBytes estimates the memory of the segmentDetails and bitmaps, which only some segments have.
	detailBytes int64
	// hasShortDelays is for the list of delayed messages. It is true if the list may have messages with ordinary delays,
	// which can expire, and not only messages with long delays.
	hasShortDelays bool
	// isKept is true if the list has deleted messages (kept.go). pinnedBytes is then the size of their evicted bodies.
	isKept      bool
	pinnedBytes int64
	// divided counts the segments that have a division (split_divide.go). lastDivided is the position of the one that the
	// leader has divided last. It is only a hint, and differs between replicas.
	divided     int
	lastDivided int64
}

// noHorizon is the horizonMs of a list in which no message counts as expired.
const noHorizon = 0

func newSegmentList(maxMessages int, horizonMs int64) *segmentList {
	return &segmentList{closed: sorted.New(compareSegments), maxMessages: maxMessages, horizonMs: horizonMs}
}

// clone returns a copy that later commands do not change, or nil if l is nil. It copies no message.
func (l *segmentList) clone() *segmentList {
	if l == nil {
		return nil
	}
	copied := *l
	copied.closed = l.closed.Clone()
	return &copied
}

// addToTotals adds a segment to the totals, and subtractFromTotals undoes that. Code that changes a segment of the list
// subtracts it first, and adds it again afterwards.
func (l *segmentList) addToTotals(seg *segment) { l.updateTotals(seg, 1) }

func (l *segmentList) subtractFromTotals(seg *segment) { l.updateTotals(seg, -1) }

func (l *segmentList) updateTotals(seg *segment, sign int) {
	l.messages += sign * seg.messages
	l.bytes += int64(sign) * seg.bytes
	l.recordBytes += int64(sign * seg.size)
	l.recordBytesInMemory += int64(sign * len(seg.records))
	if l.isKept {
		l.pinnedBytes += int64(sign) * seg.pinnedBytes()
	}
	// All body segments (spill_evict.go) share one segmentDetails, so their details cost nothing.
	if d := seg.details; d != nil && !d.isBodySegment {
		pinBytes := int64(len(d.pins)) * pinCost.memory // a pin counts seg's references to one body segment
		l.detailBytes += int64(sign) * (detailsCost.memory + int64(len(d.tenant)) + pinBytes)
	}
	if d := seg.division(); d != nil {
		l.divided += sign
		l.detailBytes += int64(sign) * (divisionBytes + int64(len(d.pins))*pinCost.memory)
		l.digest += uint64(sign) * mix(seg.number, d.leaving.hash())
	}
	if seg.removed != nil {
		l.detailBytes += int64(sign * len(seg.removed))
	}
	if !seg.isActive() { // only a closed segment has a checksum
		l.digest += uint64(sign) * mix(seg.number, seg.sum+seg.removed.hash())
	}
}

// listEnd says whether a segment is added before or after the other closed segments of a list.
type listEnd int

const (
	atFront listEnd = iota
	atBack
)

// add adds a closed segment, and returns it with its new position.
func (l *segmentList) add(seg segment, end listEnd) segment {
	if next, ok := l.closed.Min(); ok && end == atFront {
		seg.position = next.position - 1
	} else if last, ok := l.closed.Max(); ok {
		seg.position = last.position + 1
	}
	l.insert(seg)
	return seg
}

// insert adds a closed segment that already has its position.
func (l *segmentList) insert(seg segment) {
	l.addToTotals(&seg)
	l.closed.ReplaceOrInsert(seg)
}

// atPosition returns the closed segment at a position, or false if there is none. l may be nil.
func (l *segmentList) atPosition(position int64) (segment, bool) {
	if l == nil {
		return segment{}, false
	}
	return l.closed.Get(segment{position: position})
}

// byNumber returns the closed segment with the given number, or false if there is none. l may be nil.
func (l *segmentList) byNumber(number uint64) (segment, bool) {
	if l == nil {
		return segment{}, false
	}
	for seg := range l.closed.Ascend {
		if seg.number == number {
			return seg, true
		}
	}
	return segment{}, false
}

// first returns the first segment, which may be the active one.
func (l *segmentList) first() segment {
	if first, ok := l.closed.Min(); ok {
		return first
	}
	return l.active
}

// ascend is an iterator over the segments in order. The active segment comes last, and is left out if it is empty.
func (l *segmentList) ascend(visit func(segment) bool) {
	for seg := range l.closed.Ascend {
		if !visit(seg) {
			return
		}
	}
	if l.active.messages > 0 {
		visit(l.active)
	}
}

// removeFirst removes the first segment, which may be the active one.
func (l *segmentList) removeFirst() {
	first, ok := l.closed.DeleteMin()
	if !ok {
		first = l.active
		l.active = segment{}
	}
	l.subtractFromTotals(&first)
}

// hash returns the list's contribution to State.Digest.
func (l *segmentList) hash() uint64 {
	return mix(l.digest+uint64(l.active.messages), uint64(l.recordBytes))
}

// write adds the list of a partition's main backlog to a snapshot. If onDisk is true, the slot has stored the closed
// segments, and the snapshot gets only references to them.
func (l *segmentList) write(out *chunkWriter, onDisk bool) {
	for seg := range l.ascend {
		seg.write(out, onDisk && !seg.isActive())
	}
	out.encode(recordSegmentList, 2, func(w *msgpack.Writer) {
		w.Uint64(uint64(l.maxMessages))
		w.Int64(l.horizonMs)
	})
}
