package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/node"
)

// ErrMissing means that the segment store does not have a segment, or that its bytes are damaged. Another replica may
// have it.
var ErrMissing = errors.New("the run is not on this host's disk")

// Store has the segments of one replica. Its methods may be called concurrently.
type Store struct {
	host      node.Host
	dir       string
	fileBytes int64
	inherited uint64 // the newest file of earlier processes; 0 if there is none, or if the store is only read
	reads     *reads // nil without LimitReads
	open      openFiles

	writing  sync.Mutex // held while files are written or removed
	current  *writer    // the file that gets new segments; nil if there is none
	unlinked *writer    // the former current file while it is open but has lost its name; see lostfiles.go

	mu         sync.Mutex // guards the fields below; never held while the disk works
	locations  map[queue.SegmentID]location
	files      map[uint64]*content
	next       uint64 // the number of the next file
	round      uint64 // of Sweep
	probeRound uint64 // of probeFiles
	// locationsPeak is the largest size of locations that Sweep has seen.
	locationsPeak int
	// checked is where Check goes on: at this segment of this file.
	checked struct {
		file uint64
		at   int
	}
	// suspects wait for Search, and suspectedAt is when the latest were added.
	suspects    []queue.SegmentID
	suspectedAt time.Time
	// widespread says that the suspects are those of all files.
	widespread bool
}

// location says where a segment lies.
type location struct {
	file   uint64
	offset int64
	sum    uint64
	round  uint64 // the latest one in which it was needed
	size   int32
	sure   bool // this process has written or read all of it
	// damaged says that the latest attempt to read it has failed. It keeps its location, because what is left may help
	// (remains.go).
	damaged bool
}

// content is what is known of a file.
type content struct {
	segments []queue.SegmentID
	// bytes is the size of all segments, and used the size of the live ones.
	bytes, used int64
	// unread says that the table could not be read. Another attempt may find it well, so the file stays while the store
	// lacks a segment. garbage says that the disk gave other bytes in place of the table. See RemoveGarbage.
	unread, garbage bool
	// last is the last table entry whose segment was complete, by which probeFile recognizes the file. It may be zero.
	last entry
	// suspectedAt is when its segments were last added to Store.suspects.
	suspectedAt time.Time
}

// Open reads which segments are in a folder, and makes it if it is not there. A file gets new segments up to about
// fileBytes, which is 0 for a store that is only read.
func Open(host node.Host, dir string, fileBytes int64) (*Store, error) {
	s := &Store{host: host, dir: dir, fileBytes: fileBytes, locations: map[queue.SegmentID]location{},
		files: map[uint64]*content{}, next: 1}
	err := host.Disk.MakeDir(dir)
	if fileBytes == 0 && errors.Is(err, fs.ErrNotExist) {
		return s, nil // a read-only disk has lost the directory
	}
	if err != nil {
		return nil, fmt.Errorf("make the folder %s for messages: %w", dir, err)
	}
	names, err := host.Disk.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	for _, name := range names {
		if number, ok := fileNumber(name); ok && fileBytes > 0 {
			s.inherited = number
		}
	}
	for _, name := range names { // in order, so a complete copy that was made later counts
		if number, ok := fileNumber(name); ok {
			s.index(number)
			s.next = number + 1
		}
	}
	s.resumeCheck()
	return s, nil
}

// syncInherited makes a file durable. The previous process may have been killed between a write and its sync. This
// process would read those segments from the page cache, and take them for stored.
func (s *Store) syncInherited(name string) error {
	file, err := s.host.Disk.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	if err = errors.Join(file.Sync(), s.host.Disk.SyncDir(s.dir)); err != nil {
		err = fmt.Errorf("sync the file of messages %s: %w", name, err)
		s.host.Fail(err)
	}
	return err
}

// index reads which segments are in a file. The caller holds writing, or is alone.
func (s *Store) index(number uint64) {
	name := path.Join(s.dir, fileName(number))
	entries, damaged, err := readTable(s.host.Disk, name)
	if err == nil && number == s.inherited {
		err = s.syncInherited(name)
	}
	if err != nil {
		entries = nil
		s.host.Log.Error("a file of messages cannot be read; other hosts have them", "file", name, "error", err)
	} else if damaged > 0 {
		s.host.Log.Warn("a file of messages was damaged or not written to its end; other hosts have them",
			"file", name, "runs", damaged)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[number] = &content{unread: err != nil, garbage: errors.Is(err, node.ErrDamaged)}
	for _, e := range entries {
		if earlier, ok := s.locations[e.id]; ok && earlier.sum == e.sum {
			s.mu.Unlock()
			_, err := s.read(&location{file: number, offset: e.offset, sum: e.sum, size: int32(e.size)})
			s.mu.Lock()
			if err != nil {
				continue // the host was stopped while it copied the segment
			}
		}
		s.note(number, &e, false)
	}
}

// note adds a segment to the index. The caller holds mu, or is alone.
func (s *Store) note(file uint64, e *entry, sure bool) {
	s.forget(e.id)
	s.locations[e.id] = location{file: file, offset: e.offset, sum: e.sum, size: int32(e.size), sure: sure,
		damaged: e.cut}
	in := s.files[file]
	in.segments = append(in.segments, e.id)
	if !e.cut {
		in.last = *e
	}
	in.bytes += int64(e.size)
	in.used += int64(e.size)
}

// forget removes a segment from the index.
func (s *Store) forget(id queue.SegmentID) {
	if at, ok := s.locations[id]; ok {
		s.files[at.file].used -= int64(at.size)
		delete(s.locations, id)
	}
}

// Forget removes a segment although the state still names it. The next Sweep frees its space.
func (s *Store) Forget(segment *queue.Segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locations[segment.ID].sum == segment.Sum {
		s.forget(segment.ID)
	}
}

// IsEmpty reports whether the store has no file.
func (s *Store) IsEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.files) == 0
}

// Close closes the file that gets new segments. Another Put makes a new one.
func (s *Store) Close() {
	s.open.closeAll()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.closeUnlinked()
	if s.current != nil {
		if err := s.current.file.Close(); err != nil { // what Put has stored is durable
			s.host.Log.Debug("close a file of messages", "error", err)
		}
		s.current = nil
	}
}

// Len returns the number of segments, also of those that are not needed any more.
func (s *Store) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.locations)
}

// Has reports whether the segment store has a segment, as far as it knows. After a loss of power it may not have all of
// it.
func (s *Store) Has(segment *queue.Segment) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.locations[segment.ID]
	return ok && at.sum == segment.Sum && !at.damaged
}

// Put stores segments, which must have their records. They are durable on return. After an error some may be stored,
// and all can be tried again. If it wraps node.ErrDiskFull, that helps once there is room.
func (s *Store) Put(segments []queue.Segment) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.add(slices.DeleteFunc(slices.Clone(segments), s.Complete))
}

// add writes segments to the newest files, whether they are elsewhere or not. The caller holds writing.
func (s *Store) add(segments []queue.Segment) error {
	if err := s.leaveTruncatedFile(); err != nil {
		return err
	}
	var written []entry
	for i := range segments {
		segment := &segments[i]
		if w := s.current; w != nil && w.entries > 0 &&
			(w.entries == tableEntries || w.end+int64(segment.Size) > s.fileBytes) {
			if err := s.finish(written); err != nil {
				return err
			}
			written = nil
		}
		if err := s.begin(); err != nil {
			return err
		}
		e, err := s.current.write(segment)
		if err != nil {
			return fmt.Errorf("store %d bytes of messages: %w", segment.Size, errors.Join(err, s.sync(written)))
		}
		written = append(written, e)
	}
	return s.sync(written)
}

// Complete reports whether a segment is on the disk for certain. It may have to read it.
func (s *Store) Complete(segment queue.Segment) bool {
	s.mu.Lock()
	at, ok := s.locations[segment.ID]
	s.mu.Unlock()
	if !ok || at.sum != segment.Sum {
		return false
	}
	if at.sure && !at.damaged {
		return true
	}
	_, err := s.Get(&segment)
	return err == nil
}

// begin makes a file if there is none to write to.
func (s *Store) begin() error {
	if s.current != nil {
		return nil
	}
	s.mu.Lock()
	number := s.next
	s.next++
	s.mu.Unlock()
	w, err := create(s.host.Disk, s.dir, number)
	if err != nil {
		return fmt.Errorf("make a file for messages: %w", err)
	}
	s.mu.Lock()
	s.files[number] = &content{}
	s.mu.Unlock()
	s.current = w
	return nil
}

// sync makes durable what was written to the current file, and adds it to the index.
func (s *Store) sync(written []entry) error {
	if len(written) == 0 {
		return nil
	}
	err := s.current.file.Sync()
	if err == nil && s.current.entries == len(written) { // the file is new
		err = s.host.Disk.SyncDir(s.dir)
	}
	if err != nil { // nothing that was written since the last good sync can be relied on
		err = fmt.Errorf("sync the file of messages %s: %w", fileName(s.current.number), err)
		s.host.Fail(err)
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range written {
		s.note(s.current.number, &written[i], true)
	}
	return nil
}

// finish ends the current file.
func (s *Store) finish(written []entry) error {
	if err := s.sync(written); err != nil {
		return err
	}
	err := s.current.file.Close()
	s.current = nil
	return err
}

// Get returns the records of a segment. The error wraps ErrMissing if they are not here or damaged.
func (s *Store) Get(segment *queue.Segment) ([]byte, error) {
	return s.reads.do(context.Background(), false, s.getter(*segment))
}

// getter takes a copy of the segment, because a read may outlast its caller.
func (s *Store) getter(segment queue.Segment) func() ([]byte, error) {
	return func() ([]byte, error) { return s.get(&segment) }
}

func (s *Store) get(segment *queue.Segment) ([]byte, error) {
	s.mu.Lock()
	at, ok := s.locations[segment.ID]
	s.mu.Unlock()
	if !ok || at.sum != segment.Sum {
		return nil, ErrMissing
	}
	records, err := s.read(&at)
	s.mu.Lock()
	defer s.mu.Unlock()
	now, ok := s.locations[segment.ID]
	if !ok || now.file != at.file || now.offset != at.offset {
		return records, err // it was copied or swept meanwhile
	}
	if err != nil && now.sure && !now.damaged {
		s.host.Log.Warn("stored messages are damaged",
			"folder", s.dir, "queue", segment.ID.Partition.String(), "run", segment.ID.Number, "error", err)
	}
	if err != nil && !now.damaged {
		s.suspect(at.file)
	}
	now.sure, now.damaged = now.sure || err == nil, err != nil
	s.locations[segment.ID] = now
	return records, err
}

// ReadPart returns some bytes of a segment. The caller must verify them, and call Get if they are wrong.
func (s *Store) ReadPart(id queue.SegmentID, offset, length uint32) ([]byte, error) {
	s.mu.Lock()
	at, ok := s.locations[id]
	s.mu.Unlock()
	if !ok || int64(offset)+int64(length) > int64(at.size) {
		return nil, ErrMissing
	}
	return s.reads.do(context.Background(), false, func() ([]byte, error) {
		data := make([]byte, length)
		err := s.open.readAt(s.host.Disk, path.Join(s.dir, fileName(at.file)), data, at.offset+int64(offset))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: %w", ErrMissing, err)
		}
		return data, err
	})
}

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

// AwaitSweep returns when no Sweep goes on that has begun before.
func (s *Store) AwaitSweep() {
	s.writing.Lock()
	defer s.writing.Unlock()
}

// compactFilesMax bounds the files out of which one Sweep moves what is left, because Put waits meanwhile.
const compactFilesMax = 4

// Sweep forgets the segments that are not needed, and gives back their space. needed is called once. It returns the
// segments that the state has at that moment, and returns an error if the entries that removed others are not durable
// on this host.
func (s *Store) Sweep(needed func() (iter.Seq[queue.Segment], error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.open.closeAll()
	if err := s.findLostFiles(); err != nil {
		return err
	}
	s.mu.Lock()
	s.round++
	round := s.round
	s.mu.Unlock()
	segments, err := needed()
	if err != nil {
		return err
	}
	lacks := false
	for segment := range segments {
		s.mu.Lock()
		at, has := s.locations[segment.ID]
		if has = has && at.sum == segment.Sum; has {
			at.round = round
			s.locations[segment.ID] = at
		}
		lacks = lacks || segment.Records == nil && (!has || at.damaged)
		s.mu.Unlock()
	}
	s.mu.Lock()
	s.locationsPeak = max(s.locationsPeak, len(s.locations))
	stays := map[uint64]int64{} // bytes of damaged segments, by their files
	for id, at := range s.locations {
		if at.round != round {
			s.forget(id)
		} else if at.damaged {
			stays[at.file] += int64(at.size)
		}
	}
	if len(s.locations) < s.locationsPeak/4 { // a map keeps the memory of its largest size
		s.locations = maps.Collect(maps.All(s.locations))
		s.locationsPeak = len(s.locations)
	}
	var free, sparse []uint64
	for _, number := range slices.Sorted(maps.Keys(s.files)) {
		switch in := s.files[number]; {
		case in.unread && lacks || in.used > 0 && s.isCurrent(number):
		case in.used == 0:
			free = append(free, number)
		case in.used > stays[number] && in.used*4 < in.bytes && len(sparse) < compactFilesMax:
			sparse = append(sparse, number)
		}
	}
	s.mu.Unlock()
	for _, number := range free {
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

func (s *Store) isCurrent(file uint64) bool { return s.current != nil && file == s.current.number }

// remove removes a file without a segment that is needed.
func (s *Store) remove(number uint64) error {
	if s.unlinked != nil && s.unlinked.number == number {
		s.closeUnlinked()
	}
	if s.isCurrent(number) {
		if err := s.finish(nil); err != nil {
			return err
		}
	}
	if err := s.host.Disk.Remove(path.Join(s.dir, fileName(number))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("free the space of old messages: %w", err)
	}
	s.open.closeAll()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, number)
	return nil
}

// rest returns the segments of a file that are needed, except for damaged ones.
func (s *Store) rest(number uint64) []queue.Segment {
	var segments []queue.Segment
	for _, segment := range s.in(number) {
		if records, err := s.Get(&segment); err == nil {
			segment.Records = records
			segments = append(segments, segment)
		}
	}
	return segments
}

// in returns the segments that are needed and lie in a file, without their records.
func (s *Store) in(number uint64) []queue.Segment {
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
