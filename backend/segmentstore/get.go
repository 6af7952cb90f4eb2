package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
)

// This file reads segments (batches of messages). Reading a whole segment verifies its checksum, and records the
// outcome in the index. That is how damage becomes known to Has, and to the search for further damage in check.go.

// Get returns the records (the encoded bytes) of the segment with the given ID and Sum, and verifies them. The error
// wraps ErrMissing if they are missing or damaged. After LimitReads, it is ErrSlow if the disk does not respond in
// time.
func (s *Store) Get(segment *queue.Segment) ([]byte, error) {
	return s.reads.do(context.Background(), failFast, s.getter(*segment))
}

// Await is Get for a caller that may find no other copy of the segment. It waits for a slow disk until ctx ends.
func (s *Store) Await(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	return s.reads.do(ctx, keepWaiting, s.getter(*segment))
}

// getter returns a function that calls get. It has its own copy of the segment, because a read that hangs may outlive
// its caller.
func (s *Store) getter(segment queue.Segment) func() ([]byte, error) {
	return func() ([]byte, error) { return s.get(&segment) }
}

// get is Get without a timeout.
func (s *Store) get(segment *queue.Segment) ([]byte, error) {
	s.mu.Lock()
	id, at, ok := s.locate(segment)
	s.mu.Unlock()
	if !ok {
		return nil, ErrMissing
	}
	records, err := s.read(&at)

	// Record the outcome in the index, unless the segment was moved or deleted during the read.
	s.mu.Lock()
	defer s.mu.Unlock()
	latest, ok := s.locations[id]
	if !ok || latest.file != at.file || latest.offset != at.offset {
		return records, err
	}
	newlyDamaged := err != nil && !latest.damaged
	if newlyDamaged && latest.verified { // an unverified segment may just be the torn write of a crash
		s.host.Log.Warn("stored messages are damaged",
			"dir", s.dir, "queue", segment.ID.Partition.String(), "run", segment.ID.Number, "error", err)
	}
	if newlyDamaged {
		s.suspectFile(at.file)
	}
	if err == nil {
		latest.verified = true
	}
	if latest.damaged != (err != nil) {
		latest.damaged = err != nil
		s.version++
	}
	s.locations[id] = latest
	return records, err
}

// Complete reports whether all of a segment is on disk. Unlike Has, it reads the segment if this process has not yet
// written or verified it, or if it was damaged at the latest read.
func (s *Store) Complete(segment queue.Segment) bool {
	s.mu.Lock()
	id, at, ok := s.locate(&segment)
	if ok { // a running Sweep must keep it, because the caller will not write it again
		at.round = s.sweepRound
		s.locations[id] = at
	}
	s.mu.Unlock()
	if !ok {
		return false
	}
	if at.verified && !at.damaged {
		return true
	}
	_, err := s.Get(&segment)
	return err == nil
}

// ReadPart returns length bytes of a segment, from offset on. It cannot verify them. The caller must do that, and call
// Get if they are wrong. The errors are those of Get.
func (s *Store) ReadPart(id queue.SegmentID, offset, length uint32) ([]byte, error) {
	s.mu.Lock()
	at, ok := s.locations[id]
	s.mu.Unlock()
	if !ok || int64(offset)+int64(length) > int64(at.size) {
		return nil, ErrMissing
	}
	return s.reads.do(context.Background(), failFast, func() ([]byte, error) {
		data := make([]byte, length)
		err := s.open.readAt(s.host.Disk, path.Join(s.dir, fileName(at.file)), data, at.offset+int64(offset))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: %w", ErrMissing, err)
		}
		return data, err
	})
}

// read returns the bytes at a location, if they have its checksum.
func (s *Store) read(at *location) ([]byte, error) {
	records, err := s.readUnverified(at)
	if err != nil {
		return nil, err
	}
	if xxhash.Sum64(records) != at.sum {
		return nil, fmt.Errorf("%w: a wrong checksum at %d of %s", ErrMissing, at.offset, fileName(at.file))
	}
	return records, nil
}

// readUnverified returns the bytes at a location. The error wraps ErrMissing if the file is gone or too short.
func (s *Store) readUnverified(at *location) ([]byte, error) {
	file, err := s.host.Disk.Open(path.Join(s.dir, fileName(at.file)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrMissing, err)
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	records := make([]byte, at.size)
	if _, err := file.ReadAt(records, at.offset); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: %w", ErrMissing, err)
	} else if err != nil {
		return nil, err
	}
	return records, nil
}
