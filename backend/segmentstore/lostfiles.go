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

// Another program may delete, truncate or replace a file of the store. This file detects that, and marks the affected
// segments (batches of messages) as damaged. Package segmentkeeper then warns operators, and copies them from other
// hosts.
//
// The current file, to which new segments are appended, is a special case. The store still has it open. So even if its
// name is gone, its segments can be copied to a new file.

const (
	// Each Check probes all files, if there are at most probesMin. Otherwise it takes probeRounds calls to probe them all.
	probeRounds = 3
	probesMin   = 256
)

// findLostFiles marks the segments of deleted files as damaged, and rescues the current file if it is lost. The caller
// holds writing.
func (s *Store) findLostFiles() error {
	names, err := s.host.Disk.List(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // package replication recreates a deleted directory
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
		s.unlinked = s.current
		s.current = nil
	}
	s.rescueUnlinked()
	return nil
}

// currentIsLost reports whether the current file's name is gone, or now refers to a shorter file. In the second case it
// marks the missing segments as damaged. The caller holds writing.
func (s *Store) currentIsLost() bool {
	size, err := s.sizeByName(s.current.number)
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	return err == nil && s.noteCurrentSize(size)
}

// noteCurrentSize reports whether size is less than what was written to the current file. If so, it marks the segments
// beyond size as damaged. The caller holds writing.
func (s *Store) noteCurrentSize(size int64) (shrunk bool) {
	if s.current.entries == 0 || size >= s.current.end {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markBeyond(s.current.number, size)
	return true
}

// closeIfTruncated closes the current file if it has been truncated. The next write would otherwise restore its size,
// and hide the loss. The caller holds writing.
func (s *Store) closeIfTruncated() error {
	if s.current == nil {
		return nil
	}
	size, err := s.current.file.Size()
	if err != nil || !s.noteCurrentSize(size) {
		return err
	}
	return s.closeCurrent(nil)
}

// rescueUnlinked reads the segments of the lost current file through its open descriptor, and writes them to a new
// file. After a write error, the next Sweep retries. The caller holds writing.
func (s *Store) rescueUnlinked() {
	if s.unlinked == nil {
		return
	}
	for _, segment := range s.liveSegments(s.unlinked.number) {
		s.mu.Lock()
		offset := s.locations[segment.ID].offset
		s.mu.Unlock()
		segment.Records = make([]byte, segment.Size)
		_, err := s.unlinked.file.ReadAt(segment.Records, offset)
		if err != nil || xxhash.Sum64(segment.Records) != segment.Sum {
			continue // the segment stays marked as damaged
		}
		if err := s.add([]queue.Segment{segment}); err != nil {
			s.host.Log.Warn("the messages of a lost file cannot be rewritten yet", "dir", s.dir, "error", err)
			return
		}
	}
	s.closeUnlinked()
}

func (s *Store) closeUnlinked() {
	if s.unlinked == nil {
		return
	}
	if err := s.unlinked.file.Close(); err != nil { // harmless, because its content is no longer needed
		s.host.Log.Debug("close a lost message file", "error", err)
	}
	s.unlinked = nil
}

// markBeyond marks all segments of a file as damaged that do not fit into its first size bytes. The caller holds mu.
func (s *Store) markBeyond(number uint64, size int64) {
	for _, id := range s.files[number].segments {
		if at, ok := s.locations[id]; ok && at.file == number && at.offset+int64(at.size) > size && !at.damaged {
			at.damaged = true
			s.version++
			s.locations[id] = at
		}
	}
}

// probeFiles looks for truncated and replaced files among those whose turn it is.
func (s *Store) probeFiles() {
	s.mu.Lock()
	numbers := slices.Sorted(maps.Keys(s.files))
	s.probeRound++
	if len(numbers) > probesMin {
		notItsTurn := func(number uint64) bool { return (number+s.probeRound)%probeRounds != 0 }
		numbers = slices.DeleteFunc(numbers, notItsTurn)
	}
	s.mu.Unlock()
	for _, number := range numbers {
		s.probeFile(number)
	}
}

// probeFile is a cheap test of one file. The file must be long enough for its last complete segment, and its table must
// still have that segment's entry.
func (s *Store) probeFile(number uint64) {
	s.mu.Lock()
	var last entry
	if info := s.files[number]; info != nil {
		last = info.last
	}
	s.mu.Unlock()
	if last.size == 0 { // there is no entry to compare with
		return
	}

	size, err := s.sizeByName(number)
	if err != nil {
		return // Sweep finds deleted files
	}
	entryAt := location{file: number, offset: last.tableOffset, size: entryBytes}
	found, err := s.reads.do(context.Background(), failFast, func() ([]byte, error) { return s.readUnverified(&entryAt) })
	if err != nil && !errors.Is(err, ErrMissing) {
		return // reads.do has already reported the failing disk
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	info := s.files[number]
	switch {
	case info == nil || info.used == 0: // Sweep has removed it meanwhile, or is about to
	case size < last.offset+int64(last.size):
		// The file was truncated. Segments that were added during the probe come after last, so they are affected too.
		s.markBeyond(number, size)
	case !slices.Equal(found, last.encode()):
		// The file may have been replaced, or only its table may be damaged. A search, which reads its segments, decides.
		info.last = entry{}
		s.suspectFile(number)
	}
}

// sizeByName opens a file by its name, and returns its size. Unlike an open descriptor, this notices a replacement.
func (s *Store) sizeByName(number uint64) (int64, error) {
	file, err := s.host.Disk.Open(path.Join(s.dir, fileName(number)))
	if err != nil {
		return 0, err
	}
	defer file.Close()
	return file.Size()
}
