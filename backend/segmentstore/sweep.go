package segmentstore

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"path"
	"slices"

	"chasqui/backend/queue"
)

// The store does not learn when a segment (a batch of messages) becomes obsolete. Instead it uses mark and sweep: the
// replica periodically lists the segments that it needs, the live ones, and the store forgets all others. A file
// without live segments is removed. A file with few of them is compacted: they are copied to the current file, and the
// old file is removed.

// compactFilesMax bounds the files that one Sweep compacts, because Put waits meanwhile.
const compactFilesMax = 4

// Sweep forgets the segments that are no longer needed, and frees their disk space. Put waits meanwhile.
//
// needed is called once, and returns the segments to keep. It must return an error unless the Raft entries that removed
// all other segments are durable on this host. Sweep then deletes nothing. needed may return nil if neither its
// segments nor Version have changed since it last returned them. Sweep then visits no segment.
func (s *Store) Sweep(needed func() (iter.Seq[queue.Segment], error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.open.closeAll()
	if err := s.findLostFiles(); err != nil {
		return err
	}

	s.mu.Lock()
	s.sweepRound++ // before needed is called, so that Complete can mark segments that are closed later
	round := s.sweepRound
	s.mu.Unlock()
	segments, err := needed()
	if err != nil {
		return err
	}
	if segments != nil {
		s.keepOnly(segments, round)
	}

	s.mu.Lock()
	empty, sparse := s.filesToFree(s.damagedBytes, s.lacksSegments)
	s.mu.Unlock()
	for _, number := range empty {
		if err := s.remove(number); err != nil {
			return err
		}
	}
	for _, number := range sparse {
		if _, err := s.compact(number); err != nil {
			return err
		}
	}
	return nil
}

// keepOnly forgets all segments except the given ones. The caller holds writing.
func (s *Store) keepOnly(segments iter.Seq[queue.Segment], round uint64) {
	lacksSegments := s.markNeeded(segments, round)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.lacksSegments = lacksSegments
	s.damagedBytes = s.forgetUnmarked(round)
}

// markNeeded marks segments as needed in this round of Sweep. It reports whether any of them should be on disk, but is
// missing or damaged.
func (s *Store) markNeeded(segments iter.Seq[queue.Segment], round uint64) (lacksSegments bool) {
	for segment := range segments {
		s.mu.Lock()
		id, at, found := s.locate(&segment)
		if found {
			at.round = round
			s.locations[id] = at
		}
		s.mu.Unlock()
		inMemory := segment.Records != nil
		if !inMemory && (!found || at.damaged) {
			lacksSegments = true
		}
	}
	return lacksSegments
}

// forgetUnmarked removes the segments that this round has not marked from the index. It returns, by file number, the
// size of the remaining segments that are damaged. The caller holds mu.
func (s *Store) forgetUnmarked(round uint64) (damagedBytes map[uint64]int64) {
	s.locationsPeak = max(s.locationsPeak, len(s.locations))
	damagedBytes = map[uint64]int64{}
	for id, at := range s.locations {
		if at.round != round {
			s.forget(id)
		} else if at.damaged {
			damagedBytes[at.file] += int64(at.size)
		}
	}
	if len(s.locations) < s.locationsPeak/4 { // a Go map never shrinks, so replace it by a copy
		s.locations = maps.Collect(maps.All(s.locations))
		s.locationsPeak = len(s.locations)
	}
	return damagedBytes
}

// filesToFree returns the files without a live segment, and some files of which less than a quarter is live. The caller
// holds writing and mu.
func (s *Store) filesToFree(damagedBytes map[uint64]int64, lacksSegments bool) (empty, sparse []uint64) {
	for _, number := range slices.Sorted(maps.Keys(s.files)) {
		info := s.files[number]
		hasIntact := info.used > damagedBytes[number] // compaction can copy only intact segments
		switch {
		case info.unread && lacksSegments: // keep it, because it may contain a missing segment
		case info.used > 0 && s.isCurrent(number): // keep it, because it is still being filled
		case info.used == 0:
			empty = append(empty, number)
		case hasIntact && info.used*4 < info.bytes && len(sparse) < compactFilesMax:
			sparse = append(sparse, number)
		}
	}
	return empty, sparse
}

// AwaitSweep waits for the end of a Sweep that is in progress.
func (s *Store) AwaitSweep() {
	s.writing.Lock()
	defer s.writing.Unlock()
}

// compact copies the live segments of a file, which must not be the current one. It then removes the file, unless some
// of them could not be read. The caller holds writing.
func (s *Store) compact(number uint64) (removed bool, err error) {
	if err := s.add(s.readLiveSegments(number)); err != nil {
		return false, err
	}
	if len(s.liveSegments(number)) > 0 {
		return false, nil
	}
	err = s.remove(number)
	return err == nil, err
}

// remove deletes a file that has no live segment. The caller holds writing.
func (s *Store) remove(number uint64) error {
	if s.unlinked != nil && s.unlinked.number == number {
		s.closeUnlinked()
	}
	if s.isCurrent(number) {
		if err := s.closeCurrent(nil); err != nil {
			return err
		}
	}
	if err := s.host.Disk.Remove(path.Join(s.dir, fileName(number))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("free the space of old messages: %w", err)
	}
	s.open.closeAll() // an open file would keep its disk space
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, number)
	return nil
}

// readLiveSegments returns the live segments of a file with their contents. It leaves out those that cannot be read.
func (s *Store) readLiveSegments(number uint64) []queue.Segment {
	var segments []queue.Segment
	for _, segment := range s.liveSegments(number) {
		if records, err := s.Get(&segment); err == nil {
			segment.Records = records
			segments = append(segments, segment)
		}
	}
	return segments
}

// liveSegments returns the segments that the index locates in a file, without their contents.
func (s *Store) liveSegments(number uint64) []queue.Segment {
	s.mu.Lock()
	defer s.mu.Unlock()
	var segments []queue.Segment
	for _, id := range s.files[number].segments {
		if at, ok := s.locations[id]; ok && at.file == number {
			segments = append(segments, queue.Segment{ID: id, Size: int(at.size), Sum: at.sum})
		}
	}
	return segments
}
