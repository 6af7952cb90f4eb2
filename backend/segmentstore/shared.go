package segmentstore

import "chasqui/backend/queue"

// When a partition is split, the new partition inherits segments with their numbers and bytes
// (backend/queue/split_segments.go). The store keeps one copy, under the ID with which it was written. It finds that
// copy for any partition of the same queue, by the segment's number and checksum.

// queuePartitionsMax is the largest number of partitions in a queue (catalog.PartitionsMax).
const queuePartitionsMax = 64

// StoredID returns the ID under which a segment is stored, or its own ID if the store does not have it.
func (s *Store) StoredID(segment *queue.Segment) queue.SegmentID {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, _, _ := s.locate(segment)
	return id
}

// locate returns the ID under which a segment is stored, and its location. It prefers a copy without known damage, and
// then the segment's own. The caller holds mu.
func (s *Store) locate(segment *queue.Segment) (id queue.SegmentID, at location, found bool) {
	id = segment.ID
	at, found = s.locations[id]
	found = found && at.sum == segment.Sum
	if (found && !at.damaged) || id.Partition.Partition >= queuePartitionsMax { // a message log is never split
		return id, at, found
	}
	sibling := id
	for partition := range uint16(queuePartitionsMax) {
		sibling.Partition.Partition = partition
		other, ok := s.locations[sibling]
		switch {
		case !ok || other.sum != segment.Sum:
		case !other.damaged:
			return sibling, other, true
		case !found:
			id, at, found = sibling, other, true
		}
	}
	return id, at, found
}
