package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
)

// Another program may delete, truncate or replace a file. The store marks the affected segments as damaged, and package
// slot then reports the gap and copies the segments from other hosts. The current file is still open, so its segments
// can be copied to a new file.

const (
	// probeRounds is how many calls of Check it takes at most until every file has been probed.
	probeRounds = 3
	// probesMin is how many files one Check probes at least.
	probesMin = 256
)

// findLostFiles marks the segments of deleted files as damaged. The caller holds writing.
func (s *Store) findLostFiles() error {
	names, err := s.host.Disk.List(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // package replication makes the folder again
		return fmt.Errorf("list %s: %w", s.dir, err)
	}
	s.mu.Lock()
	for number := range s.files {
		if _, found := slices.BinarySearch(names, fileName(number)); !found {
			s.markBeyond(number, 0)
		}
	}
	s.mu.Unlock()
	if s.current != nil && s.unlinked == nil && s.currentIsLost() {
		s.unlinked, s.current = s.current, nil
	}
	s.rescueUnlinked()
	return nil
}

// currentIsLost reports whether the name of the current file no longer leads to all that was written. It marks the
// segments that are missing there. The caller holds writing.
func (s *Store) currentIsLost() bool {
	size, err := s.sizeByName(s.current.number)
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	return err == nil && s.noteCurrentSize(size)
}

// noteCurrentSize reports whether the current file has shrunk to a size, and marks the segments beyond that size.
func (s *Store) noteCurrentSize(size int64) (shrunk bool) {
	if s.current.entries == 0 || size >= s.current.end {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markBeyond(s.current.number, size)
	return true
}

// leaveTruncatedFile ends the current file if it has shrunk. Another write would restore its size, and hide the loss.
// The caller holds writing.
func (s *Store) leaveTruncatedFile() error {
	if s.current == nil {
		return nil
	}
	size, err := s.current.file.Size()
	if err != nil || !s.noteCurrentSize(size) {
		return err
	}
	return s.finish(nil)
}

// rescueUnlinked copies the segments of the former current file from its open descriptor. After an error the next
// Sweep tries again. The caller holds writing.
func (s *Store) rescueUnlinked() {
	if s.unlinked == nil {
		return
	}
	for _, segment := range s.in(s.unlinked.number) {
		s.mu.Lock()
		offset := s.locations[segment.ID].offset
		s.mu.Unlock()
		segment.Records = make([]byte, segment.Size)
		_, err := s.unlinked.file.ReadAt(segment.Records, offset)
		if err != nil || xxhash.Sum64(segment.Records) != segment.Sum {
			continue // the segment stays marked as damaged
		}
		if err := s.add([]queue.Segment{segment}); err != nil {
			s.host.Log.Warn("the messages of a lost file cannot be written again yet", "folder", s.dir, "error", err)
			return
		}
	}
	s.closeUnlinked()
}

func (s *Store) closeUnlinked() {
	if s.unlinked == nil {
		return
	}
	if err := s.unlinked.file.Close(); err != nil { // its content is not needed any more
		s.host.Log.Debug("close a lost file of messages", "error", err)
	}
	s.unlinked = nil
}

// markBeyond marks the segments of a file as damaged that end after size. The caller holds mu.
func (s *Store) markBeyond(number uint64, size int64) {
	for _, id := range s.files[number].segments {
		if at, ok := s.locations[id]; ok && at.file == number && at.offset+int64(at.size) > size {
			at.damaged = true
			s.locations[id] = at
		}
	}
}

// probeFiles looks for truncated and replaced files. It reads one table entry of each file whose turn it is.
func (s *Store) probeFiles() {
	s.mu.Lock()
	numbers := slices.Sorted(maps.Keys(s.files))
	s.probeRound++
	if len(numbers) > probesMin {
		numbers = slices.DeleteFunc(numbers, func(number uint64) bool { return (number+s.probeRound)%probeRounds != 0 })
	}
	s.mu.Unlock()
	for _, number := range numbers {
		s.probeFile(number)
	}
}

func (s *Store) probeFile(number uint64) {
	s.mu.Lock()
	var last entry
	if in := s.files[number]; in != nil {
		last = in.last
	}
	s.mu.Unlock()
	if last.size == 0 {
		return
	}
	size, err := s.sizeByName(number)
	if err != nil {
		return // Sweep finds deleted files
	}
	table := location{file: number, offset: last.tableOffset, size: entryBytes}
	found, err := s.reads.do(context.Background(), false, func() ([]byte, error) { return s.readUnverified(&table) })
	if err != nil && !errors.Is(err, ErrMissing) {
		return // the read has reported the failing disk
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	in := s.files[number]
	switch {
	case in == nil || in.used == 0: // Sweep has removed it meanwhile, or is about to
	case size < last.offset+int64(last.size):
		// Segments that were added during the probe come after last, so they are affected too.
		s.markBeyond(number, size)
	case !slices.Equal(found, last.encode()):
		// Only the table may be damaged. The search reads the segments, which decides.
		in.last = entry{}
		s.suspect(number)
	}
}

// sizeByName returns the size of the file that has the name now.
func (s *Store) sizeByName(number uint64) (int64, error) {
	file, err := s.host.Disk.Open(path.Join(s.dir, fileName(number)))
	if err != nil {
		return 0, err
	}
	defer file.Close()
	return file.Size()
}
