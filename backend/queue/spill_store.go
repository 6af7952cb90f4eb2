package queue

import (
	"iter"
	"math"
	"slices"
)

// The state machine does no I/O. When it closes a segment (a batch of messages for the disk; see spill.go), the
// segment's encoded messages, its records, are still in memory. Package segmentkeeper collects such segments with
// TakeClosedSegments, writes them to disk, and then calls ReleaseRecords. It lists the segments that are still needed
// with Segments, and may delete all others from the disk. Each replica does this at its own pace, so nothing here
// changes replicated state.

// addClosedSegment queues a segment for TakeClosedSegments, if the slot stores segments on disk.
func (s *State) addClosedSegment(seg Segment) {
	if s.SegmentsOnDisk {
		s.closedSegments = append(s.closedSegments, seg)
	}
}

// TakeClosedSegments returns the segments that were closed since its last call, for the slot to write to disk. Some may
// have been reloaded since, and need not be written; see HoldsRecords.
func (s *State) TakeClosedSegments() []Segment {
	closed := s.closedSegments
	s.closedSegments = nil
	return closed
}

// ClosedSegmentBytes returns the size of the segments that TakeClosedSegments would return.
func (s *State) ClosedSegmentBytes() (bytes int64) {
	for i := range s.closedSegments {
		bytes += int64(s.closedSegments[i].Size)
	}
	return bytes
}

// HasSegment reports whether the state still has a segment with the ID and checksum of seg. It also returns the
// segment's records if they are in memory.
func (s *State) HasSegment(seg *Segment) (records []byte, ok bool) {
	for _, l := range s.segmentListsOf(seg.ID.Partition) {
		if found, exists := l.byNumber(seg.ID.Number); exists && found.sum == seg.Sum {
			return found.records, true
		}
	}
	return nil, false
}

// HoldsRecords reports whether the state still has a segment that TakeClosedSegments returned, with its records in
// memory.
func (s *State) HoldsRecords(seg *Segment) bool {
	_, _, ok := s.findWithRecords(seg)
	return ok
}

// ReleaseRecords frees the memory of a segment's records, after the slot has written them to disk. It does nothing if
// HoldsRecords is false.
func (s *State) ReleaseRecords(seg *Segment) {
	l, found, ok := s.findWithRecords(seg)
	if !ok {
		return
	}
	l.recordBytesInMemory -= int64(len(found.records))
	found.records = nil
	l.closed.ReplaceOrInsert(found)
	s.markChanged(seg.ID.Owner())
}

// findWithRecords returns the state's copy of a segment that TakeClosedSegments returned, and the list that has it. It
// returns false if the segment is gone, or if its records are not in memory.
func (s *State) findWithRecords(seg *Segment) (*segmentList, segment, bool) {
	for _, l := range s.segmentListsOf(seg.ID.Partition) {
		found, ok := l.closed.Get(segment{position: seg.Position})
		if ok && found.number == seg.ID.Number && found.records != nil {
			return l.segmentList, found, true
		}
	}
	return nil, segment{}, false
}

// segmentListsOf returns the lists that may have a segment whose ID names partition id. They belong to a partition, to
// a message log, or to a partition that is migrating.
func (s *State) segmentListsOf(id PartitionID) (found SegmentLists) {
	if p := s.partitions[id]; p != nil {
		return p.segmentLists()
	}
	// The segments of a log have a partition ID of their own (segmentPartitionID). Owner converts that ID into the ID of
	// the partition that owns the log, which is the key in s.logs.
	if l := s.logs[SegmentID{Partition: id}.Owner()]; l != nil && id == l.segmentPartitionID() {
		return SegmentLists{l.namedSegments()}
	}
	for _, migrating := range s.migrants {
		found = append(found, migrating.ownSegmentLists()...)
	}
	return slices.DeleteFunc(found, func(l namedSegmentList) bool { return l.id != id })
}

// SegmentLists are the closed segments that a state had at one moment.
type SegmentLists []namedSegmentList

// namedSegmentList is a segment list, together with the partition that the IDs of its segments name.
type namedSegmentList struct {
	id PartitionID
	*segmentList
}

// clone replaces each list by a copy that later commands do not change, and returns lists. It copies no segment.
func (lists SegmentLists) clone() SegmentLists {
	for i := range lists {
		lists[i].segmentList = lists[i].segmentList.clone()
	}
	return lists
}

// segmentLists returns the segment lists of all partitions, message logs and migrating partitions.
func (s *State) segmentLists() (all SegmentLists) {
	for _, p := range s.partitions {
		all = append(all, p.segmentLists()...)
	}
	for _, l := range s.logs {
		all = append(all, l.namedSegments())
	}
	for _, migrating := range s.migrants {
		all = append(all, migrating.ownSegmentLists()...)
	}
	return all
}

// digest returns a hash of the closed segments, and of how much of them is in memory. The order of the lists does not
// matter.
func (lists SegmentLists) digest() (sum uint64) {
	for _, l := range lists {
		if l.closed.Len() > 0 {
			closedInMemory := l.recordBytesInMemory - int64(len(l.active.records))
			sum += mix(mix(l.id.Queue, uint64(l.id.Partition)), mix(l.digest, uint64(closedInMemory)))
		}
	}
	return sum
}

// SegmentsDigest returns a hash of what Segments would return, without visiting all partitions. While it stays the
// same, the state has the same closed segments, and the same of them are in memory.
func (s *State) SegmentsDigest() uint64 {
	sum := s.summarized().sum.segmentsDigest
	for _, migrating := range s.migrants {
		sum += migrating.ownSegmentLists().digest()
	}
	return sum
}

// Segments returns all closed segments of the state. Later commands do not change the result. Its cost is proportional
// to the number of partitions, not of segments.
func (s *State) Segments() SegmentLists { return s.segmentLists().clone() }

// Segments returns the closed segments that the snapshot contains or refers to.
func (s *Snapshot) Segments() (all SegmentLists) {
	for i := range s.partitions {
		all = append(all, s.partitions[i].segmentLists()...)
	}
	for i := range s.logs {
		all = append(all, s.logs[i].namedSegments())
	}
	for i := range s.migrants {
		all = append(all, s.migrants[i].segmentLists...)
	}
	return all
}

// After lists the segments in pages, ordered by partition and position. It returns up to limit segments that come after
// the given position of partition id.
func (lists SegmentLists) After(id PartitionID, position int64, limit int) []Segment {
	// The lists of one partition are already in the order of their positions, so the sort must be stable.
	slices.SortStableFunc(lists, func(a, b namedSegmentList) int { return a.id.Compare(b.id) })
	var found []Segment
	for _, list := range lists {
		from := segment{position: math.MinInt64}
		switch order := list.id.Compare(id); {
		case order < 0:
			continue
		case order == 0:
			from.position = position + 1
		}
		list.closed.AscendGreaterOrEqual(from, func(seg segment) bool {
			if len(found) < limit {
				found = append(found, seg.export(list.id))
			}
			return len(found) < limit
		})
	}
	return found
}

// All iterates over all segments. Those of one partition come in the order of their positions.
func (lists SegmentLists) All() iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		for _, list := range lists {
			for seg := range list.closed.Ascend {
				if !yield(seg.export(list.id)) {
					return
				}
			}
		}
	}
}
