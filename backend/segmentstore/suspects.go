package segmentstore

import "chasqui/backend/queue"

// Suspect makes Search verify the given segments.
func (s *Store) Suspect(segments []queue.SegmentID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suspects = append(s.suspects, segments...)
}

// HasSuspects reports whether Search has segments left to verify.
func (s *Store) HasSuspects() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.suspects) > 0
}
