package queue

import "iter"

// A segment (a batch of messages on disk; see spill.go) can be damaged on all hosts. A backlog is reloaded in order, so
// the later segments then wait until an operator gives the damaged one up, and accepts the loss of its messages:
//
//	[segment 7: damaged everywhere][segment 8]    KindGiveUp: segment 7    [segment 8]
//
// The state machine cannot check the disks. The leader proposes the command only after all members of the slot have
// reported that they have no intact copy (backend/segmentkeeper/giveup.go). spill_salvage.go recovers the messages that
// are still readable.

// GiveUp is the payload of KindGiveUp, which discards a segment. Segment is its number, and Sum the checksum that its
// records should have. The segment may belong to the message log that the partition owns. If the partition no longer
// has such a segment, nothing happens.
type GiveUp struct{ Segment, Sum uint64 }

// giveUp handles KindGiveUp. A segment may store only bodies, which were evicted from memory while their messages
// stayed. These messages are lost with the segment. giveUp removes the ones that are in memory. The ones that are in
// other segments are removed when they are reloaded.
func (p *partition) giveUp(c *GiveUp) *Result {
	for _, l := range p.segmentLists() {
		if lost, ok := l.byNumber(c.Segment); ok && lost.sum == c.Sum {
			p.removeSegment(l.segmentList, &lost)
			p.unpin(lost.pins()...) // releases the bodies that its messages had in other segments
			for _, m := range referringTo(lost.number, p.messages.Ascend) {
				p.remove(m)
			}
			return &Result{GivenUp: lost.messages}
		}
	}
	if p.ownsLog() && !p.old.noLogGaps {
		return &Result{GivenUp: p.log.giveUp(c)}
	}
	return &Result{}
}

// referringTo returns the messages whose bodies are in the segment with the given number.
func referringTo(number uint64, messages iter.Seq[message]) (found []message) {
	for m := range messages {
		if m.content.evicted != nil && m.content.evicted.Segment.Number == number {
			found = append(found, m)
		}
	}
	return found
}

// SegmentsOf returns the closed segments of partition id, and those of the message log that it owns. Later commands do
// not change the result. migrating is true if the partition is migrating, so that nothing of it can be given up.
func (s *State) SegmentsOf(id PartitionID) (lists SegmentLists, migrating bool) {
	p := s.partition(id)
	if p == nil {
		return nil, s.inspectablePartition(id) != nil
	}
	lists = p.segmentLists()
	if p.ownsLog() {
		lists = append(lists, p.log.namedSegments())
	}
	return lists.clone(), false
}

// RecentLogRecords returns the records of a segment of a message log if the log still has them in memory, or else nil.
func (s *State) RecentLogRecords(seg *Segment) []byte {
	l := s.logs[seg.ID.Owner()]
	if l == nil || !seg.ID.OfLog() {
		return nil
	}
	for _, recent := range l.recent {
		if recent.number == seg.ID.Number && recent.sum == seg.Sum {
			return recent.records
		}
	}
	return nil
}

// OfLog reports whether the segment belongs to a message log.
func (id SegmentID) OfLog() bool { return id.Owner() != id.Partition }

// LinkedSegment is a segment with its references to the body segments in which its messages have their bodies.
type LinkedSegment struct {
	Segment
	pins []pin
}

// Linked is All with the references of each segment.
func (lists SegmentLists) Linked() iter.Seq[LinkedSegment] {
	return func(yield func(LinkedSegment) bool) {
		for _, list := range lists {
			for seg := range list.closed.Ascend {
				if !yield(LinkedSegment{Segment: seg.export(list.id), pins: seg.pins()}) {
					return
				}
			}
		}
	}
}

// MessagesWithBodies returns the number of the segment's messages, without those whose bodies are in a segment for
// which exists is false. That segment counts these messages too, and the loss of both must count them only once.
func (seg *LinkedSegment) MessagesWithBodies(exists func(SegmentID) bool) int {
	messages := seg.Messages
	for _, p := range seg.pins {
		if !exists(SegmentID{Partition: seg.ID.Partition, Number: p.segment}) {
			messages -= p.messages
		}
	}
	return messages
}
