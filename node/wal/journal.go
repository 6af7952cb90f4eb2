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
	"chasqui/node/wakeup"
)

// This file opens and closes the journal. The journal consists of preallocated files, called segments. Three goroutines
// run while it is open. The writer appends frames (batches of records, each with one fsync) to the current segment. The
// allocator prepares the next segment. The watchdog detects a hung disk. After a fatal error the journal is poisoned:
// it terminates the host, and all later writes fail.

// Journal is the write-ahead log that all Raft groups of one host share. All methods may be called concurrently.
type Journal struct {
	host  node.Host
	dir   string
	cfg   Config
	id    [journalIDBytes]byte // random; stored in every segment's header
	salt  uint32               // the initial value of every CRC; derived from id
	tasks *node.Tasks

	lockMu sync.Mutex // guards lock
	lock   io.Closer  // the file lock that keeps other processes out of dir

	dirMonitor    *diskMonitor  // times the disk operations of CheckDir
	writerMonitor *diskMonitor  // times the disk operations of the writer
	measureDue    chan struct{} // Measure asks the writer for an fsync

	// These fields handle segment files that another program has deleted or damaged (lost.go).
	newestLostSegment atomic.Uint64 // id of the newest lost segment; 0 if there is none
	latestLoss        string        // describes that loss; only CheckSegments uses it
	evacuationDue     wakeup.Signal // asks the writer to empty that segment and all older ones

	queue         chan *request // requests for the writer
	closing       chan struct{} // closed by Close: no new requests
	poisoned      chan struct{} // closed when the journal is poisoned
	writerStopped chan struct{} // closed when the writer has returned
	closeOnce     sync.Once
	closeErr      error // the result of Close; written inside closeOnce

	keepFreeBytes   atomic.Int64 // bytes of the disk to leave free, see KeepFree
	diskFull        atomic.Bool  // the disk has no space for another segment
	spaceProvider   atomic.Pointer[SpaceProvider]
	segmentCreated  wakeup.Signal // see SegmentCreated
	allocatorWakeup wakeup.Signal // a segment was freed, or disk space must be saved
	freedBytes      atomic.Int64  // total size of the freed segments that wait to be recycled

	syncDurations metrics.Histogram // durations of the writer's fsyncs

	enqueueMu    sync.Mutex  // held while a request is counted in reservations and put into queue
	reservations spaceBudget // the space that queued requests need in the current segment

	poisonMu     sync.Mutex // guards the fields below
	poisonCalled bool       // poison has been called
	poisonCause  error      // the fatal error; set once poison has terminated the host

	mu            sync.RWMutex // guards everything below; nothing blocks while it is held
	index         *index
	segments      []*segment              // in use, oldest first; the last one is written to
	segmentByID   map[uint64]*segment     // the same segments, by id
	expectedFiles map[uint64]expectedFile // all segment files that should exist, by id, including spare and freed ones
	stats         Stats

	// The remaining fields are used only by OpenStopped, which reads a possibly damaged journal.

	// hasUnknownLoss is true if records are lost that may have held the last entries of any group. endKnown is then true
	// for the groups whose last entry is still known for certain. See KnowsEnd.
	hasUnknownLoss bool
	endKnown       map[uint32]bool
	// damaged has the positions of the entries that fail verification. See Group.MatchesDamaged.
	damaged map[entryID]position
	// losses are the parts of the journal in which unknown records are lost. See Group.ProvesAdjacent.
	losses []addressRange
	// lastUsedSegment is the id of the last segment that has an intact frame.
	lastUsedSegment uint64
}

// Stats is a snapshot of a journal's counters and sizes.
type Stats struct {
	// Segments is the number of segments in use. SizeBytes is the disk space that they take, together with the freed
	// segments that wait to be recycled.
	Segments  int
	SizeBytes int64
	// LiveBytes is the size of all entries that were not removed, with their record headers.
	LiveBytes int64
	// CacheBytes is the size of the entries held in memory.
	CacheBytes int64
	// Frames counts the frames written since Open. BytesWritten is their total size on disk.
	Frames       uint64
	BytesWritten int64
	// Syncs counts the writer's fsyncs since Open. LastSync, MaxSync and SyncTime are the latest, the longest and the
	// total duration of these fsyncs. Each duration includes the write before the fsync.
	Syncs    uint64
	LastSync time.Duration
	MaxSync  time.Duration
	SyncTime time.Duration
	// Sequence is the number of the last durable frame, counted since the journal was created. It never decreases. If a
	// journal reopens with a lower number than it had before, it has lost durable data.
	Sequence uint64
}

// Open recovers the journal in the directory dir of the host's disk, or creates a journal if there is none. It locks
// the directory, and starts the journal's goroutines. The caller must call Close.
//
// Open returns node.ErrLocked if another process holds the lock, a *CorruptionError if the journal is damaged, and
// node.ErrDiskFull if there is no space for a new journal. After an error, the directory still holds all its data.
func Open(host node.Host, dir string, cfg Config) (*Journal, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("journal config: %w", err)
	}
	if err := makeDir(host.Disk, dir); err != nil {
		return nil, fmt.Errorf("create the journal directory %s: %w", dir, err)
	}
	lock, err := host.Disk.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("lock the journal directory %s: %w", dir, err)
	}

	j := &Journal{
		host:            host,
		dir:             dir,
		cfg:             cfg,
		lock:            lock,
		tasks:           host.Tasks.Group(),
		queue:           make(chan *request, cfg.QueueDepth),
		closing:         make(chan struct{}),
		poisoned:        make(chan struct{}),
		segmentCreated:  wakeup.New(),
		allocatorWakeup: wakeup.New(),
		writerStopped:   make(chan struct{}),
		index:           newIndex(cfg.CacheBytes),
		reservations:    spaceBudget{asyncBytesMax: cfg.AsyncBytesMax},
		segmentByID:     map[uint64]*segment{},
		expectedFiles:   map[uint64]expectedFile{},
		evacuationDue:   wakeup.New(),
	}
	if err := j.start(); err != nil {
		j.tasks.Stop()
		return nil, errors.Join(fmt.Errorf("open journal %s: %w", dir, err), j.closeFiles())
	}
	return j, nil
}

// lockName is the name of the lock file in the journal's directory. The journal never removes this file.
const lockName = "lock"

// makeDir creates a directory and its parents, and makes their names durable.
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

// start recovers the existing segments, and starts the allocator, the watchdog and the writer.
func (j *Journal) start() error {
	tail, err := j.recover() // tail says where the journal ends, and which spare segments exist
	if err != nil {
		return err
	}

	allocatorMonitor := newDiskMonitor(j)
	j.writerMonitor = newDiskMonitor(j)
	j.dirMonitor = newDiskMonitor(j)
	j.measureDue = make(chan struct{})
	a := newAllocator(j, allocatorMonitor, tail.spares, tail.nextID)
	w, err := newWriter(j, j.writerMonitor, a, tail)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.stats.Sequence = w.sequence
	j.mu.Unlock()

	j.tasks.Go("wal allocator", a.run)
	j.tasks.Go("wal watchdog", func(ctx context.Context) {
		watchdog(ctx, j, j.writerMonitor, allocatorMonitor, j.dirMonitor)
	})
	if !j.tasks.Go("wal writer", w.run) {
		return fmt.Errorf("the host is stopping: %w", ErrClosed)
	}
	return nil
}

// Close stores the queued requests, stops the journal's goroutines and unlocks the directory. Closing twice is
// harmless.
func (j *Journal) Close() error {
	j.closeOnce.Do(func() {
		close(j.closing)
		j.tasks.Stop()
		j.closeErr = j.closeFiles()
	})
	return j.closeErr
}

// closeFiles closes the segments in use, and unlocks the directory.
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
	return slices.Clone(j.index.groupIDs)
}

// Stats returns counters and sizes.
func (j *Journal) Stats() Stats {
	j.mu.RLock()
	defer j.mu.RUnlock()
	s := j.stats
	s.Segments = len(j.segments)
	s.CacheBytes = j.index.cache.bytes
	s.SizeBytes = j.freedBytes.Load()
	for _, seg := range j.segments {
		s.SizeBytes += seg.size
	}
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

// Dir returns the directory of the journal.
func (j *Journal) Dir() string { return j.dir }

// SegmentBytes returns Config.SegmentBytes, the full size of a segment.
func (j *Journal) SegmentBytes() int64 { return j.cfg.SegmentBytes }

// SegmentCreated returns a channel that is signalled after the journal has prepared a new segment, so that the
// receiver can measure the free disk space again. Several signals may be merged into one. Only one goroutine may
// receive from the channel.
func (j *Journal) SegmentCreated() <-chan struct{} { return j.segmentCreated }

// KeepFree makes the journal use as few segments as it can, and leave the given number of bytes free on the disk. The
// caller needs that space to write snapshots, which in turn let the journal free segments. KeepFree(0) returns to
// normal operation.
func (j *Journal) KeepFree(bytes int64) {
	previous := j.keepFreeBytes.Swap(bytes)
	if previous == 0 && bytes > 0 {
		j.wakeAllocator() // so that it removes the freed segments
	}
}

// isSavingSpace reports whether KeepFree is in effect, because the disk is low on space.
func (j *Journal) isSavingSpace() bool { return j.keepFreeBytes.Load() > 0 }

// A SpaceProvider helps the journal on a full disk. It frees n bytes, and then calls take, in which the journal uses
// these bytes for a new segment. It returns the error of take.
type SpaceProvider func(n int64, take func() error) error

// SetSpaceProvider sets the provider that the journal uses when it needs another segment on a full disk.
func (j *Journal) SetSpaceProvider(provider SpaceProvider) { j.spaceProvider.Store(&provider) }

// NearlyFull reports whether the disk has no space for another segment, and the current segment is nearly full too. The
// caller should then delay all writes that can wait, until snapshots have freed a segment. The remaining space is
// needed for the writes with which groups elect their leaders.
func (j *Journal) NearlyFull() bool {
	if !j.diskFull.Load() {
		return false
	}
	j.mu.RLock()
	size := j.segments[len(j.segments)-1].size
	j.mu.RUnlock()
	// available is the free space of the current segment, less the space that queued requests will take.
	return j.reservations.available() < size/nearlyFullDivisor
}

// poison handles a fatal error. It terminates the host with Host.Fail. In case Fail returns, poison also makes all
// later writes fail. If poison is called several times, the first cause is kept, and the other calls wait for the
// first.
//
// Callers of the journal see the failure only after Fail has been called. Otherwise hashicorp/raft would panic at the
// error first, and the operator would find a stack trace instead of the cause.
func (j *Journal) poison(cause error) {
	j.poisonMu.Lock()
	first := !j.poisonCalled
	j.poisonCalled = true
	j.poisonMu.Unlock()
	if !first {
		<-j.poisoned
		return
	}
	j.host.Log.Error("journal is poisoned", "dir", j.dir, "error", cause)
	j.host.Fail(fmt.Errorf("journal %s: %w", j.dir, cause))
	j.poisonMu.Lock()
	j.poisonCause = cause
	j.poisonMu.Unlock()
	close(j.poisoned)
}
