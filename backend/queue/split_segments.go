package queue

import "slices"

// A split of a FIFO partition (split.go) copies no data on disk. The new partition gets the same segments as its
// parent, under the same numbers, and each of the two marks the other's records as removed:
//
//	                records   a b a c d b
//	before          removed   . . . . . .
//	parent (a c)    removed   . x . . x x
//	child  (b d)    removed   x . x x . .
//
// Likewise both get a body segment, and each counts its own references to it. From then on, the two partitions are
// independent. Only the disk knows that their segments have the same bytes (backend/segmentstore/shared.go).

// splitSegments gives child its half of each segment of the main backlog. All closed segments must be divided.
func (p *partition) splitSegments(child *partition) {
	whole := p.spilledMain
	if whole == nil {
		return
	}
	if whole.active.messages > 0 {
		p.closeActiveSegment()
	}
	p.spilledMain = nil
	for seg := range whole.closed.Ascend {
		staying, leaving := seg.halves()
		p.addHalf(whole, staying)
		child.addHalf(whole, leaving)
		p.handOverBodies(child, leaving.pins()...)
	}
}

// halves returns the two segments into which a split turns a divided segment. Either may be empty.
func (seg *segment) halves() (staying, leaving segment) {
	d := seg.division()
	var stays removedRecords
	for index := range seg.recordCount() {
		if !d.leaving.has(index) {
			stays[index/8] |= 1 << (index % 8)
		}
	}
	staying = seg.half(&d.leaving, seg.bytes-d.bytes, addPins(seg.pins(), -1, d.pins...), d.stayingMs)
	leaving = seg.half(&stays, d.bytes, d.pins, d.leavingMs)
	return staying, leaving
}

// half returns a copy of the segment from which the records of the other half are removed. The remaining arguments
// describe the records that are left.
func (seg *segment) half(others *removedRecords, bytes int64, pins []pin, times timeRange) segment {
	half := *seg
	half.removed = seg.removed.union(others)
	half.messages = seg.recordCount() - half.removed.count()
	half.bytes = bytes
	half.oldestMs = times.oldest
	half.newestMs = times.newest
	half.setPins(pins)
	return half
}

// addHalf adds a segment to the main backlog, unless it is empty. whole is the list from before the split.
func (p *partition) addHalf(whole *segmentList, half segment) {
	if half.messages == 0 {
		return
	}
	if p.spilledMain == nil {
		p.spilledMain = newSegmentList(whole.maxMessages, whole.horizonMs)
		p.spilledMain.pastSettings = whole.pastSettings
	}
	p.spilledMain.insert(half)
}

// handOverBodies moves references to body segments from p to child.
func (p *partition) handOverBodies(child *partition, pins ...pin) {
	for _, moved := range pins {
		seg, ok := p.bodySegment(moved.segment)
		if !ok {
			continue // an operator has discarded the segment
		}
		seg.messages = moved.messages
		seg.bytes = moved.bytes
		if earlier, ok := child.bodySegment(moved.segment); ok {
			child.bodySegments.subtractFromTotals(&earlier)
			seg.messages += earlier.messages
			seg.bytes += earlier.bytes
		}
		child.addBodySegment(seg)
		p.unpin(moved)
	}
}

// storeInherited hands those segments of a new partition to the slot that it has not written to disk yet. The slot
// writes them for the parent only if that still has them.
func (p *partition) storeInherited() {
	for seg := range p.segmentLists().All() {
		if seg.Records != nil {
			p.closedSegments = append(p.closedSegments, seg)
		}
	}
}

// isOfOtherHalf reports whether a split has given the message of a record to another partition.
func (p *partitionState) isOfOtherHalf(m *message) bool {
	if !p.settings.FIFO || p.splitsProcessed == 0 {
		return false
	}
	return p.settings.layout(int(p.splitsProcessed)).Of(m.content.Group) != p.id.Partition
}

// addPins returns the sum (sign 1) or the difference (sign -1) of pins and changes, with one pin for each body segment.
// It does not modify its arguments.
func addPins(pins []pin, sign int, changes ...pin) []pin {
	var sum []pin
	add := func(added pin, sign int) {
		at := slices.IndexFunc(sum, func(p pin) bool { return p.segment == added.segment })
		if at < 0 {
			at = len(sum)
			sum = append(sum, pin{segment: added.segment})
		}
		sum[at].messages += sign * added.messages
		sum[at].bytes += int64(sign) * added.bytes
	}
	for _, p := range pins {
		add(p, 1)
	}
	for _, p := range changes {
		add(p, sign)
	}
	return slices.DeleteFunc(sum, func(p pin) bool { return p.messages == 0 })
}
