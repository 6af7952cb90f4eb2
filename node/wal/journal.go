package wal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/metrics"
)

// Journal is the log of all raft groups of one host. All methods may be called concurrently.
type Journal struct {
	folderWatch *diskMonitor  // for CheckFolder
	writerWatch *diskMonitor  // for Latency
	measure     chan struct{} // see Measure

	host  node.Host
	dir   string
	cfg   Config
	salt  uint32 // what every CRC starts from
	id    [journalIDBytes]byte
	tasks *node.Tasks

	lockMu sync.Mutex // guards lock
	lock   io.Closer

	// The segments up to lostThrough are evacuated; see lost.go. Only CheckSegments uses latestLoss.
	lostThrough   atomic.Uint64
	latestLoss    string
	evacuationDue chan struct{}

	queue   chan *request
	closing chan struct{} // closed by Close: no new requests
	dead    chan struct{} // closed when the journal is poisoned
	stopped chan struct{} // closed when the writer has returned
	close   sync.Once
	closed  error // of Close; written once inside close

	keepFree      atomic.Int64 // bytes of the disk to leave free, see KeepFree
	diskFull      atomic.Bool  // the disk has no room for another segment
	spaceProvider atomic.Pointer[SpaceProvider]
	grown         chan struct{}
	trimDue       chan struct{} // a segment was freed, or room must be saved
	freedBytes    atomic.Int64  // of the segments that wait to be recycled

	syncs metrics.Histogram // of frames and watermarks

	enqueueMu    sync.Mutex // held while a request is counted in reservations and put into queue
	reservations spaceBudget

	poisonMu sync.Mutex // guards the fields below
	failing  bool       // poison is under way or done
	cause    error      // set when it is done

	mu       sync.RWMutex // guards everything below; nothing blocks while it is held
	index    *index
	segments []*segment // in use, oldest first; the last one is written to
	files    map[uint64]*segment
	expected map[uint64]expectedFile // all segment files by id, also spare and freed ones
	stats    Stats

	// Only OpenStopped sets these. ends is nil unless frames are lost; see KnowsEnd. lost says where entries lie that do
	// not verify; see Group.MatchesDamaged.
	ends map[uint32]bool
	lost map[entryID]position
	// lastUsed is the id of the last segment in which OpenStopped has found an intact frame.
	lastUsed uint64
}

// Stats is a snapshot of a journal's counters and sizes.
type Stats struct {
	// Segments is the number of segments in use. SizeBytes is what they and the freed ones take on the disk.
	Segments  int
	SizeBytes int64
	// LiveBytes is the size of all entries that were not removed, with their record headers.
	LiveBytes int64
	// CacheBytes is the size of the entries held in memory.
	CacheBytes int64
	// Frames counts the frames written since Open, BytesWritten their size on disk.
	Frames       uint64
	BytesWritten int64
	// Syncs counts the syncs of frames and watermarks since Open; LastSync and MaxSync are their durations, each
	// with its write, and SyncTime is the sum.
	Syncs    uint64
	LastSync time.Duration
	MaxSync  time.Duration
	SyncTime time.Duration
	// Sequence is the number of the last durable frame, over the journal's whole life. It never falls: a journal that
	// opens with a lower number than it had has lost what was durable.
	Sequence uint64
}

// Open recovers the journal in a folder of the host's disk, or makes a new one if there is none, and starts its tasks.
// It takes the folder's lock, and returns node.ErrLocked if another process has it. It returns a *CorruptionError if
// the journal is damaged, and node.ErrDiskFull if there is no room for a new one. After an error the folder holds all
// the data that it held before.
func Open(host node.Host, dir string, cfg Config) (*Journal, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("journal config: %w", err)
	}
	if err := makeDir(host.Disk, dir); err != nil {
		return nil, fmt.Errorf("make the journal's folder %s: %w", dir, err)
	}
	lock, err := host.Disk.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("lock the journal's folder %s: %w", dir, err)
	}
	j := &Journal{
		host: host, dir: dir, cfg: cfg, lock: lock,
		tasks:         host.Tasks.Group(),
		queue:         make(chan *request, cfg.QueueDepth),
		closing:       make(chan struct{}),
		dead:          make(chan struct{}),
		grown:         make(chan struct{}, 1),
		trimDue:       make(chan struct{}, 1),
		stopped:       make(chan struct{}),
		index:         newIndex(cfg.CacheBytes),
		reservations:  spaceBudget{asyncBytesMax: cfg.AsyncBytesMax},
		files:         map[uint64]*segment{},
		expected:      map[uint64]expectedFile{},
		evacuationDue: make(chan struct{}, 1),
	}
	if err := j.start(); err != nil {
		j.tasks.Stop()
		return nil, errors.Join(fmt.Errorf("open journal %s: %w", dir, err), j.closeFiles())
	}
	return j, nil
}

// lockName is the file that a journal locks. It is there as long as the folder is.
const lockName = "lock"

// makeDir makes a folder and those above it, and makes their names durable.
func makeDir(disk node.Disk, dir string) error {
	if err := disk.MakeDir(dir); err != nil {
		return err
	}
	for dir != "." {
		dir = path.Dir(dir)
		if err := disk.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// start recovers what is there and starts the tasks.
func (j *Journal) start() error {
	tail, err := j.recover()
	if err != nil {
		return err
	}
	writerWatch, allocatorWatch := newDiskMonitor(j), newDiskMonitor(j)
	j.folderWatch, j.writerWatch, j.measure = newDiskMonitor(j), writerWatch, make(chan struct{})
	a := newAllocator(j, allocatorWatch, tail.spares, tail.nextID)
	w, err := newWriter(j, writerWatch, a, tail)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.stats.Sequence = w.sequence
	j.mu.Unlock()
	j.tasks.Go("wal allocator", a.run)
	j.tasks.Go("wal watchdog", func(ctx context.Context) {
		watchdog(ctx, j, writerWatch, allocatorWatch, j.folderWatch)
	})
	if !j.tasks.Go("wal writer", w.run) {
		return fmt.Errorf("the host is stopping: %w", ErrClosed)
	}
	return nil
}

// Close stores what is waiting, ends the tasks and releases the folder. Closing twice is harmless.
func (j *Journal) Close() error {
	j.close.Do(func() {
		close(j.closing)
		j.tasks.Stop()
		j.closed = j.closeFiles()
	})
	return j.closed
}

// closeFiles closes every open segment and gives the lock back.
func (j *Journal) closeFiles() error {
	j.mu.Lock()
	var errs []error
	for _, s := range j.segments {
		errs = append(errs, s.file.Close())
	}
	j.mu.Unlock()
	j.lockMu.Lock()
	defer j.lockMu.Unlock()
	return errors.Join(append(errs, j.lock.Close())...)
}

// Group returns the group with this number. Groups need not be created: a group without records is empty.
func (j *Journal) Group(id uint32) *Group { return &Group{journal: j, id: id} }

// Groups returns the numbers of all groups that ever had an entry or a hard state, in order.
func (j *Journal) Groups() []uint32 {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return slices.Clone(j.index.ids)
}

// Stats returns counters and sizes.
func (j *Journal) Stats() Stats {
	j.mu.RLock()
	defer j.mu.RUnlock()
	s := j.stats
	s.Segments, s.CacheBytes = len(j.segments), j.index.cache.bytes
	s.SizeBytes = int64(s.Segments)*j.cfg.SegmentBytes + j.freedBytes.Load()
	for _, u := range j.index.usage {
		s.LiveBytes += u.bytes
	}
	return s
}

// Sequence returns Stats.Sequence.
func (j *Journal) Sequence() uint64 {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.stats.Sequence
}

// SegmentBytes returns the size of a segment.
func (j *Journal) SegmentBytes() int64 { return j.cfg.SegmentBytes }

// SegmentCreated returns a channel that gets a value some time after the journal has made a segment. Only one goroutine
// may receive from it.
func (j *Journal) SegmentCreated() <-chan struct{} { return j.grown }

// KeepFree makes the journal use as few segments as it can, and leave this many bytes of the disk free. The journal's
// owner needs them for snapshots, after which segments can be freed. KeepFree(0) ends that.
func (j *Journal) KeepFree(bytes int64) {
	if j.keepFree.Swap(bytes) == 0 && bytes > 0 {
		j.wakeAllocator()
	}
}

// A SpaceProvider frees n bytes on a full disk, calls take, which allocates them, and returns take's error.
type SpaceProvider func(n int64, take func() error) error

// SetSpaceProvider sets the provider that the journal uses when it needs another segment on a full disk.
func (j *Journal) SetSpaceProvider(lender SpaceProvider) { j.spaceProvider.Store(&lender) }

// NearlyFull reports whether the disk has no room for another segment, and the current one is nearly full. What can
// wait should then wait until snapshots have freed a segment. The rest of the room is for what a group needs to get a
// leader.
func (j *Journal) NearlyFull() bool {
	if !j.diskFull.Load() {
		return false
	}
	j.mu.RLock()
	size := j.segments[len(j.segments)-1].size
	j.mu.RUnlock()
	return j.reservations.available() < size/tightShare
}

// poison terminates the host, and makes all later calls fail in case Host.Fail returns. Only the first cause counts;
// later callers wait until it is set. No caller sees the failure before the host has been terminated. Otherwise raft
// would panic at the error, and the operator would find a stack of Go code instead of the cause.
func (j *Journal) poison(cause error) {
	j.poisonMu.Lock()
	first := !j.failing
	j.failing = true
	j.poisonMu.Unlock()
	if !first {
		<-j.dead
		return
	}
	j.host.Log.Error("journal is poisoned", "dir", j.dir, "error", cause)
	j.host.Fail(fmt.Errorf("journal %s: %w", j.dir, cause))
	j.poisonMu.Lock()
	j.cause = cause
	j.poisonMu.Unlock()
	close(j.dead)
}
