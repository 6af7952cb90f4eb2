package segmentstore

import (
	"errors"
	"io"
	"path"
	"slices"

	"chasqui/backend/queue"
)

// A segment (a batch of messages) with a wrong checksum or a bad sector is mostly still intact. This file reads as much
// of it as possible. The result can be combined with the damaged copies of other hosts (combine.go), or searched for
// single readable messages.

// blockBytes is the unit in which a damaged segment is read. A read error costs only the block in which it occurs.
const blockBytes = 4096

// ReadDamaged returns the unverified bytes of a segment for which Get fails. records has the length of the segment,
// with zeros where the disk cannot be read. It is nil if nothing can be read.
//
// wasIntact is true if this process has written or verified the whole segment earlier. A restart may then recreate the
// segment from the Raft log.
func (s *Store) ReadDamaged(segment *queue.Segment) (records []byte, wasIntact bool) {
	at, ok := s.find(segment)
	if !ok {
		return nil, false
	}
	file, err := s.host.Disk.Open(path.Join(s.dir, fileName(at.file)))
	if err != nil {
		return nil, at.verified
	}
	defer file.Close()

	records = make([]byte, at.size)
	bytesRead := 0
	for from := 0; from < len(records); {
		fileOffset := at.offset + int64(from)
		next := from + blockBytes - int(fileOffset)%blockBytes // blocks are aligned in the file, not in the segment
		block := records[from:min(next, len(records))]
		if n, err := file.ReadAt(block, fileOffset); err == nil || errors.Is(err, io.EOF) {
			bytesRead += n
		} else {
			clear(block)
		}
		from = next
	}
	if bytesRead == 0 {
		return nil, at.verified
	}
	return records, at.verified
}

// find returns the location of a segment. If the index does not have it, find first retries the files whose tables
// could not be read.
func (s *Store) find(segment *queue.Segment) (location, bool) {
	lookUp := func() (location, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, at, ok := s.locate(segment)
		return at, ok
	}
	if at, ok := lookUp(); ok {
		return at, true
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, number := range s.unreadFiles() {
		s.indexFile(number)
	}
	return lookUp()
}

// unreadFiles returns the files whose tables could not be read.
func (s *Store) unreadFiles() (numbers []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, info := range s.files {
		if info.unread {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers
}
