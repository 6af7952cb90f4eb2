package segmentstore

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// ErrMissing means that the store does not have a segment, or that its bytes are damaged. Another replica may have it.
var ErrMissing = errors.New("the segment is not on this host's disk")

// Store keeps the segments (immutable batches of messages) of one replica in the files of one directory. An index in
// memory says where each segment is. Its methods may be called concurrently.
type Store struct {
	host      node.Host
	dir       string
	fileBytes int64  // the size at which a file is full; 0 if the store is read-only
	inherited uint64 // the number of the newest file at Open; 0 if there was none, or if the store is read-only
	reads     *reads // nil without LimitReads
	open      openFiles

	writing  sync.Mutex // held while files are written or removed; guards the next two fields
	current  *writer    // the file that gets new segments; nil if there is none
	unlinked *writer    // the former current file, if another program has deleted or replaced it; see lostfiles.go

	mu         sync.Mutex // guards the fields below; never held during I/O
	locations  map[queue.SegmentID]location
	files      map[uint64]*fileInfo // by file number
	nextFile   uint64               // the number of the next file
	sweepRound uint64               // counts the calls of Sweep
	probeRound uint64               // counts the calls of probeFiles
	// version counts the changes of the index; see Version.
	version uint64
	// lacksSegments and damagedBytes are what the latest Sweep that marked segments has found.
	lacksSegments bool
	damagedBytes  map[uint64]int64
	// locationsPeak is the largest size of locations that Sweep has seen.
	locationsPeak int
	// checked is where the scan of Check continues: a file number, and an index into that file's segments.
	checked struct {
		file uint64
		at   int
	}
	// suspects are the segments that Search has yet to read, because damage was found near them. suspectedAt is when the
	// latest ones were added.
	suspects    []queue.SegmentID
	suspectedAt time.Time
	// widespread is true if several files are damaged, so that the segments of all files are suspects.
	widespread bool
}

// location says where a segment is stored, and what is known about its bytes.
type location struct {
	file     uint64
	offset   int64
	sum      uint64
	round    uint64 // the latest sweepRound in which the segment was needed
	size     int32
	verified bool // this process has written it, or has read it with the right checksum
	// damaged is true if the latest attempt to read the segment has failed. It stays in the index, because its readable
	// parts may still be useful (damaged.go).
	damaged bool
}

// fileInfo describes one file.
type fileInfo struct {
	// segments lists all segments that the file has ever got, including obsolete ones.
	segments []queue.SegmentID
	// bytes is the size of all these segments, and used the size of those that are still in the index.
	bytes, used int64
	// unread is true if the file's table of segments could not be read. A later attempt may succeed, so the file is kept
	// as long as the store lacks any segment.
	unread bool
	// garbage is true if the read succeeded, but returned other bytes in place of a table. See RemoveGarbage.
	garbage bool
	// last is the last table entry of a complete segment, or zero. probeFile uses it to detect that the file was truncated
	// or replaced.
	last entry
	// suspectedAt is when its segments were last added to Store.suspects.
	suspectedAt time.Time
}

// Open opens the store in the directory dir, which it creates if necessary. It builds the index from the tables of the
// files. An unreadable file is logged, and is not an error.
//
// fileBytes is the approximate size up to which a file gets new segments. With 0, the store is read-only.
func Open(host node.Host, dir string, fileBytes int64) (*Store, error) {
	s := &Store{
		host:      host,
		dir:       dir,
		fileBytes: fileBytes,
		locations: map[queue.SegmentID]location{},
		files:     map[uint64]*fileInfo{},
		nextFile:  1,
	}
	err := host.Disk.MakeDir(dir)
	if fileBytes == 0 && errors.Is(err, fs.ErrNotExist) {
		return s, nil // the directory is missing, and the disk is read-only
	}
	if err != nil {
		return nil, fmt.Errorf("create the directory %s for messages: %w", dir, err)
	}
	names, err := host.Disk.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}

	// The names are sorted, so the files come from the oldest to the newest.
	for _, name := range names {
		if number, ok := fileNumber(name); ok && fileBytes > 0 {
			s.inherited = number
		}
	}
	for _, name := range names { // if a segment is in two files, the newer complete copy wins
		if number, ok := fileNumber(name); ok {
			s.indexFile(number)
			s.nextFile = number + 1
		}
	}
	s.resumeCheck()
	return s, nil
}

// syncInherited fsyncs the file to which the previous process wrote last. That process may have been killed between a
// write and its fsync. This process would then read those segments from the page cache, and wrongly consider them
// durable.
func (s *Store) syncInherited(name string) error {
	file, err := s.host.Disk.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	err = errors.Join(file.Sync(), s.host.Disk.SyncDir(s.dir))
	if err != nil {
		err = fmt.Errorf("sync the message file %s: %w", name, err)
		s.host.Fail(err)
	}
	return err
}

// indexFile reads the table of a file, and adds its segments to the index. The caller holds writing, or is Open.
func (s *Store) indexFile(number uint64) {
	name := path.Join(s.dir, fileName(number))
	entries, damaged, err := readTable(s.host.Disk, name)
	if err == nil && number == s.inherited {
		err = s.syncInherited(name)
	}
	if err != nil {
		entries = nil
		s.host.Log.Error("cannot read a message file; other hosts have its messages", "file", name, "error", err)
	} else if damaged > 0 {
		s.host.Log.Warn("a message file is damaged or incomplete; other hosts have its messages",
			"file", name, "runs", damaged)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[number] = &fileInfo{unread: err != nil, garbage: errors.Is(err, node.ErrDamaged)}
	for _, e := range entries {
		// A segment is in two files if the host stopped during a compaction. The second copy may then be incomplete.
		if earlier, ok := s.locations[e.id]; ok && earlier.sum == e.sum {
			s.mu.Unlock()
			_, err := s.read(&location{file: number, offset: e.offset, sum: e.sum, size: int32(e.size)})
			s.mu.Lock()
			if err != nil {
				continue // keep the first copy
			}
		}
		const verified = false // an earlier process has written it
		s.addToIndex(number, &e, verified)
	}
}

// addToIndex adds a segment of a file to the index, in place of any earlier location. The caller holds mu.
func (s *Store) addToIndex(file uint64, e *entry, verified bool) {
	s.forget(e.id)
	s.version++
	s.locations[e.id] = location{file: file, offset: e.offset, sum: e.sum, size: int32(e.size), verified: verified,
		damaged: e.truncated}
	info := s.files[file]
	info.segments = append(info.segments, e.id)
	if !e.truncated {
		info.last = *e
	}
	info.bytes += int64(e.size)
	info.used += int64(e.size)
}

// forget removes a segment from the index. The caller holds mu.
func (s *Store) forget(id queue.SegmentID) {
	if at, ok := s.locations[id]; ok {
		s.files[at.file].used -= int64(at.size)
		delete(s.locations, id)
		s.version++
	}
}

// Forget removes a segment from the store, even though the replica's state may still refer to it. The next Sweep frees
// its space. No other partition may need the same bytes (shared.go).
func (s *Store) Forget(segment *queue.Segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id, _, ok := s.locate(segment); ok {
		s.forget(id)
	}
}

// Version returns a number that changes whenever a segment is added or removed, or is found damaged or intact again.
func (s *Store) Version() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

// IsEmpty reports whether the store has no file.
func (s *Store) IsEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.files) == 0
}

// Close closes all open files. The store remains usable: the next Put creates a new file.
func (s *Store) Close() {
	s.open.closeAll()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.closeUnlinked()
	if s.current != nil {
		if err := s.current.file.Close(); err != nil { // harmless, because Put has fsynced everything
			s.host.Log.Debug("close a message file", "error", err)
		}
		s.current = nil
	}
}

// Len returns the number of segments, including obsolete ones that Sweep has not removed yet.
func (s *Store) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.locations)
}

// Has reports whether the index has a segment, and no damage is known. It reads nothing from disk, so after a power
// loss the segment may still be incomplete. See Complete.
func (s *Store) Has(segment *queue.Segment) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, at, ok := s.locate(segment)
	return ok && !at.damaged
}
