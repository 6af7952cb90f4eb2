package queue

import "slices"

// Level 12 has no KindTake. Delete this file when that level is no longer supported.

// DelayedSegmentsOf returns the segments of delayed messages in which Scanner.Locate has found messages of a take. They
// can be reloaded in any order, and an ordinary delete then finds the messages.
func (s *State) DelayedSegmentsOf(id PartitionID, take *Take) (segments []PendingReload) {
	p := s.partition(id)
	for _, m := range take.Messages {
		if p == nil || m.spilled == nil {
			continue
		}
		number := m.spilled.segment
		listed := slices.ContainsFunc(segments, func(r PendingReload) bool { return r.Segment.ID.Number == number })
		if seg, ok := p.spilledDelayed.byNumber(number); ok && !listed {
			segments = append(segments, s.pendingReload(p, &seg))
		}
	}
	return segments
}
