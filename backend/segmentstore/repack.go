package segmentstore

import (
	"cmp"
	"slices"

	"chasqui/backend/queue"
)

// A file is worth repacking if that frees 1/repackParts of a full file, or of its own size once it is closed.
const repackParts = 8

// Wasted returns about how many bytes of the files belong to segments that Sweep has forgotten, or that no table names.
func (s *Store) Wasted() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, in := range s.files {
		if bytes += in.bytes - in.used; in.garbage {
			bytes += s.fileBytes
		}
	}
	return bytes
}

// Repack replaces the emptiest file by copies of its live segments, which take at most so many bytes. It reports
// whether it has removed a file. It is for a short disk, because it writes up to seven times what it frees. Put waits
// meanwhile.
func (s *Store) Repack(bytesMax int64) (bool, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	number, found := s.emptiest(bytesMax)
	if !found {
		return false, nil
	}
	if s.isCurrent(number) {
		if err := s.finish(nil); err != nil {
			return false, err
		}
	}
	return s.compact(number)
}

// RemoveGarbage removes a file that has no table at a second look either, and reports whether there was one. The file
// may still hold intact records, so the caller must know that other hosts have the missing segments.
func (s *Store) RemoveGarbage() (bool, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	isGarbage := func(number uint64) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.files[number].garbage
	}
	for _, number := range s.unread() {
		if isGarbage(number) {
			if s.index(number); isGarbage(number) {
				err := s.remove(number)
				return err == nil, err
			}
		}
	}
	return false, nil
}

// emptiest returns the file to repack. A file with a damaged segment could not be removed. The caller holds writing.
func (s *Store) emptiest(bytesMax int64) (number uint64, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var worth []uint64
	for number, in := range s.files {
		size := in.bytes
		if s.isCurrent(number) {
			size = max(size, s.fileBytes)
		}
		if in.used > 0 && in.used <= bytesMax && (in.bytes-in.used)*repackParts >= size {
			worth = append(worth, number)
		}
	}
	slices.SortFunc(worth, func(a, b uint64) int {
		x, y := s.files[a], s.files[b]
		return cmp.Or(cmp.Compare(x.used*y.bytes, y.used*x.bytes), cmp.Compare(a, b))
	})
	for _, number := range worth {
		if !slices.ContainsFunc(s.files[number].segments, func(id queue.SegmentID) bool {
			return s.locations[id].file == number && s.locations[id].damaged
		}) {
			return number, true
		}
	}
	return 0, false
}

// compact copies the live segments of a closed file, and removes the file unless some cannot be read. The caller holds
// writing.
func (s *Store) compact(number uint64) (removed bool, err error) {
	if err := s.add(s.rest(number)); err != nil || len(s.in(number)) > 0 {
		return false, err
	}
	err = s.remove(number)
	return err == nil, err
}
