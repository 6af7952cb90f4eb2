package segmentstore

import (
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
)

// Segments that no consumer reads must not rot unnoticed on several hosts. So a scan reads all of them in a week.
// Damage seldom comes alone: after one damaged segment its file is searched at once, and after a second file all are.

const (
	// checkPeriod is about how long it takes until every segment has been read.
	checkPeriod = 7 * 24 * time.Hour
	// searchPause is the least time between two searches of a file, and searchBytes is what one Search reads.
	searchPause = time.Hour
	searchBytes = 8 << 20
)

// resumeCheck lets the scan go on where the clock says. It needs no saved position, and restarts do not set it back.
func (s *Store) resumeCheck() {
	period := int64(checkPeriod / time.Second)
	skip := int(max(0, s.host.Clock.Now().Unix()) % period * int64(len(s.locations)) / period)
	for _, number := range slices.Sorted(maps.Keys(s.files)) {
		s.checked.file, s.checked.at = number, skip
		if skip -= len(s.files[number].segments); skip < 0 {
			return
		}
	}
}

// Check reads the next segments, as many as are due if it is called at this interval. Damaged ones are then missing.
// It also looks for truncated and replaced files.
func (s *Store) Check(interval time.Duration) {
	s.probeFiles()
	for n := 1 + int(int64(s.Len())*int64(interval)/int64(checkPeriod)); n > 0; n-- {
		segment, ok := s.toCheck()
		if !ok {
			return
		}
		_, _ = s.Get(&segment) // which notes and logs what is damaged
	}
}

// toCheck returns the segment at checked, and moves that on.
func (s *Store) toCheck() (queue.Segment, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.locations) == 0 {
		return queue.Segment{}, false
	}
	numbers := slices.Sorted(maps.Keys(s.files))
	for range len(numbers) + 1 {
		i, _ := slices.BinarySearch(numbers, s.checked.file)
		if i == len(numbers) {
			i = 0
		}
		if numbers[i] != s.checked.file {
			s.checked.file, s.checked.at = numbers[i], 0
		}
		for segments := s.files[s.checked.file].segments; s.checked.at < len(segments); {
			id := segments[s.checked.at]
			s.checked.at++
			if at, ok := s.locations[id]; ok && at.file == s.checked.file {
				return queue.Segment{ID: id, Size: int(at.size), Sum: at.sum}, true
			}
		}
		s.checked.file++
		s.checked.at = 0
	}
	return queue.Segment{}, false
}

// suspect makes the search of a file due, because one of its segments is damaged. The caller holds mu.
func (s *Store) suspect(file uint64) {
	now, numbers := s.host.Clock.Now(), []uint64{file}
	searched := func(number uint64) bool { return now.Sub(s.files[number].suspectedAt) < searchPause }
	if searched(file) {
		return
	}
	if now.Sub(s.suspectedAt) < searchPause {
		s.widespread = true
		numbers = slices.DeleteFunc(slices.Sorted(maps.Keys(s.files)), searched)
	}
	s.suspectedAt = now
	for _, number := range numbers {
		s.files[number].suspectedAt = now
		s.suspects = append(s.suspects, s.files[number].segments...)
	}
}

// Search reads some of the segments that lie beside damaged segments. It reports whether it has read any.
func (s *Store) Search() bool {
	var segments []queue.Segment
	s.mu.Lock()
	for bytes := 0; bytes < searchBytes && len(s.suspects) > 0; s.suspects = s.suspects[1:] {
		if at, ok := s.locations[s.suspects[0]]; ok && !at.damaged {
			segments, bytes = append(segments, queue.Segment{ID: s.suspects[0], Sum: at.sum}), bytes+int(at.size)
		}
	}
	s.widespread = s.widespread && len(segments) > 0
	s.mu.Unlock()
	for i := range segments {
		_, _ = s.Get(&segments[i]) // which notes and logs what is damaged
	}
	return len(segments) > 0
}

// SearchesAll reports whether several files have damage, and Search has not come to the end of all files yet.
func (s *Store) SearchesAll() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.widespread
}
