package wal

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/exitcause"
)

// This file is the allocator: the goroutine that prepares segments (the files of the write-ahead log) before the writer
// goroutine needs them. The writer thus only overwrites existing blocks, and never makes a file longer. An fsync after
// an append would cost twice as much, and make a single client about 15 % slower.
//
// The writer frees a segment when none of its entries is needed any more. The allocator prefers to recycle such a
// segment, by renaming it and writing a new id into its header. Otherwise it creates a file and fills it with zeros.
// allocate_file.go has these file operations.

const (
	// The journal is under heavy load if the writer fills a segment within heavyLoadInterval, or if its writes (frames)
	// are larger than heavyLoadFrameBytes on average.
	//
	// Under heavy load, new segments are only allocated and not filled with zeros, because the zeros would double the
	// bytes written. The price is a slower fsync: the file system must also record which of the allocated blocks now hold
	// data. With large frames, that price is lower than the cost of the zeros: skipping them gives 20 % more
	// throughput.
	heavyLoadInterval   = 2 * time.Second
	heavyLoadFrameBytes = 32 << 10
	// diskFullRetry is how often the allocator retries on a full disk, unless the writer asks for a segment earlier.
	diskFullRetry = time.Second
)

// allocator is the state of the allocator goroutine.
//
// Invariant: the ids of the segment files have no gap, whenever a crash happens. To ensure this, the allocator removes
// or recycles only the oldest file, and a new or recycled file gets the next higher id. Each change of a name is
// durable before the next change is made.
type allocator struct {
	journal *Journal
	monitor *diskMonitor
	// ready passes prepared segments to the writer. Its capacity is one less than Config.SpareSegments, because the
	// allocator holds one more segment while it is blocked on the send.
	ready chan *segment
	// demand tells the allocator that the writer is waiting for a segment. The writer sends a channel on which it
	// receives the error if no segment can be prepared.
	demand chan chan error

	// Only the writer goroutine uses this field.
	givenBack *segment // a segment that the writer took but did not use, or nil

	// Only the allocator goroutine uses these fields.
	nextID        uint64     // id of the next segment to prepare
	spares        []*segment // unused segments that recovery has found
	lastTakenAt   time.Time  // when the writer last took a segment
	lastStats     Stats      // the journal's Stats at lastTakenAt
	heavyLoad     bool       // see heavyLoadInterval
	waitingWriter chan error // the channel from demand; nil if the writer is not waiting
	changeFailed  bool       // a rename, a removal or a header write has failed, so the state of the files is unknown

	mu     sync.Mutex // guards the fields below
	freed  []*segment // segments that wait to be recycled or removed, oldest first
	closed bool       // the allocator goroutine has returned
}

func newAllocator(j *Journal, monitor *diskMonitor, spares []*segment, nextID uint64) *allocator {
	return &allocator{
		journal: j,
		monitor: monitor,
		spares:  spares,
		nextID:  nextID,
		ready:   make(chan *segment, j.cfg.SpareSegments-1),
		demand:  make(chan chan error),
	}
}

// take returns the next segment to the writer. If none is ready, it waits until the allocator has prepared one, or has
// failed to.
func (a *allocator) take(ctx context.Context) (*segment, error) {
	if s := a.givenBack; s != nil {
		a.givenBack = nil
		return s, nil
	}
	select {
	case s := <-a.ready:
		return s, nil
	default:
	}

	// No segment is ready. Tell the allocator that the writer is waiting, and then wait for the result.
	reply := make(chan error, 1)
	select {
	case s := <-a.ready:
		return s, nil
	case a.demand <- reply:
	case <-a.journal.poisoned:
		return nil, a.journal.poisonErr()
	case <-ctx.Done():
		return nil, ErrClosed
	}
	select {
	case s := <-a.ready:
		return s, nil
	case err := <-reply:
		return nil, err
	case <-a.journal.poisoned:
		return nil, a.journal.poisonErr()
	case <-ctx.Done():
		return nil, ErrClosed
	}
}

// giveBack takes back a segment that the writer has taken but not written to. The next take returns it again.
func (a *allocator) giveBack(s *segment) { a.givenBack = s }

// free takes over a segment whose entries are no longer needed, to recycle or remove it. The writer calls it.
func (a *allocator) free(s *segment) {
	a.mu.Lock()
	if a.closed {
		a.closeFile(s)
	} else {
		a.freed = append(a.freed, s)
		a.journal.freedBytes.Add(s.size)
	}
	a.mu.Unlock()
	a.journal.wakeAllocator()
}

// wakeAllocator makes the allocator remove surplus freed segments, or retry on a full disk. It does not block.
func (j *Journal) wakeAllocator() { j.allocatorWakeup.Notify() }

// run prepares segments until the journal is closed or has failed. Any error except a full disk is fatal, and poisons
// the journal, which terminates the host.
func (a *allocator) run(ctx context.Context) {
	defer a.closeAll()
	for ctx.Err() == nil && a.journal.poisonErr() == nil {
		s, err := a.prepare(ctx)
		switch {
		case err == nil:
			a.journal.diskFull.Store(false)
			a.journal.segmentCreated.Notify()
			a.offer(ctx, s)
			a.updateLoad()
		case a.mayRetry(err):
			a.waitForSpace(ctx, err)
		case ctx.Err() == nil:
			a.journal.poison(err)
		}
	}
}

// updateLoad is called when the writer has taken a segment. It decides from the writes since the previous call whether
// the journal is under heavy load.
func (a *allocator) updateLoad() {
	now := a.journal.host.Clock.Now()
	stats := a.journal.Stats()
	bytes := stats.BytesWritten - a.lastStats.BytesWritten
	frames := int64(stats.Frames - a.lastStats.Frames)
	largeFrames := bytes > heavyLoadFrameBytes*frames
	filledQuickly := now.Sub(a.lastTakenAt) < heavyLoadInterval

	a.heavyLoad = largeFrames || filledQuickly
	a.lastTakenAt = now
	a.lastStats = stats
}

// mayRetry reports whether err means a full disk, and no change of a file has failed.
//
// On a copy-on-write file system, a full disk can also fail a rename or a removal. The allocator must not continue
// after that, because the ids of the files could get a gap.
func (a *allocator) mayRetry(err error) bool {
	return errors.Is(err, node.ErrDiskFull) && !a.changeFailed
}

// changeFile runs an operation that renames or removes a file, or writes its header. The watchdog times the operation.
// After a failure, the allocator no longer retries on a full disk (see mayRetry).
func (a *allocator) changeFile(what string, operation func() error) error {
	_, err := a.monitor.do(what, operation)
	if err != nil {
		a.changeFailed = true
	}
	return err
}

// offer blocks until s has been passed to the writer. Meanwhile it removes one freed segment per
// freedRemovalInterval, until only freedSegmentsKept are left. If the journal stops first, offer leaves s in a.spares,
// so that closeAll closes its file.
func (a *allocator) offer(ctx context.Context, s *segment) {
	idle := a.journal.host.Clock.NewTimer(freedRemovalInterval)
	defer idle.Stop()
	for {
		select {
		case a.ready <- s:
			a.waitingWriter = nil
			return
		case a.waitingWriter = <-a.demand: // the writer also waits on ready, so the next iteration passes s to it
		case <-idle.C():
			idle.Reset(freedRemovalInterval)
			if freed := a.popSurplusFreed(freedSegmentsKept); freed != nil {
				if err := a.remove(freed); err != nil {
					a.journal.poison(err)
				}
			}
		case <-a.journal.allocatorWakeup:
			if err := a.trim(); err != nil {
				a.journal.poison(err)
			}
		case <-a.journal.poisoned:
			a.spares = append(a.spares, s)
			return
		case <-ctx.Done():
			a.spares = append(a.spares, s)
			return
		}
	}
}

// waitForSpace handles a full disk. It passes err to the writer if the writer is waiting. Then it blocks until a retry
// makes sense: the writer asks again, a segment is freed, or diskFullRetry has passed.
func (a *allocator) waitForSpace(ctx context.Context, err error) {
	a.journal.diskFull.Store(true)
	if a.waitingWriter != nil {
		a.waitingWriter <- err
		a.waitingWriter = nil
	}
	timer := a.journal.host.Clock.NewTimer(diskFullRetry)
	defer timer.Stop()
	select {
	case a.waitingWriter = <-a.demand:
	case <-a.journal.allocatorWakeup:
	case <-timer.C():
	case <-a.journal.poisoned:
	case <-ctx.Done():
	}
}

// closeAll closes the files of all segments that are not in use.
func (a *allocator) closeAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for len(a.ready) > 0 { // only this goroutine sends on ready, so the loop ends
		select {
		case s := <-a.ready:
			a.spares = append(a.spares, s)
		default:
		}
	}
	for _, s := range append(a.spares, a.freed...) {
		a.closeFile(s)
	}
}

// closeFile closes a spare or freed segment. Such a segment holds no needed data, so an error is only logged.
func (a *allocator) closeFile(s *segment) {
	if err := s.file.Close(); err != nil {
		a.journal.host.Log.Warn("cannot close a spare segment", "file", s.name, "error", err)
	}
}

// prepare returns the next segment, ready for the writer: all its blocks are allocated, and its header and name are
// durable.
func (a *allocator) prepare(ctx context.Context) (*segment, error) {
	s, err := a.obtain(ctx)
	if a.nextID == 1 && errors.Is(err, node.ErrDiskFull) {
		err = fmt.Errorf("%w%s", err, exitcause.NoSpaceToJournal.Tag())
	}
	if err != nil {
		return nil, fmt.Errorf("make segment %d: %w", a.nextID, err)
	}
	if err := a.writeHeader(s); err != nil {
		return nil, errors.Join(fmt.Errorf("write header of %s: %w", s.name, err), s.file.Close())
	}
	a.nextID = s.id + 1
	a.journal.mu.Lock()
	a.journal.expectFile(s, noFrame) // from now on, CheckSegments checks that the file exists
	a.journal.mu.Unlock()
	return s, a.trim()
}

// obtain returns the file for the next segment. In order of preference, this is a spare that recovery has found, a
// freed segment of the right size, or a new file.
//
// On a full disk, a freed segment of any size is recycled. So a freed segment of the wrong size is removed only after
// the attempt to create the new file. If it were removed first, other programs could take its space.
func (a *allocator) obtain(ctx context.Context) (*segment, error) {
	if len(a.spares) > 0 {
		s := a.spares[0]
		a.spares = a.spares[1:]
		return s, nil
	}
	// Freed segments whose files may be damaged must not be recycled (lost.go).
	if err := a.removeEvacuated(); err != nil {
		return nil, err
	}
	size := a.journal.cfg.sizeOfSegment(a.nextID) // a journal's first segments are smaller than the later ones
	freed := a.popOldestFreed()
	if freed != nil && freed.size == size {
		return a.recycle(freed)
	}
	s, err := a.create(ctx, size, a.journal.keepFreeBytes.Load())
	diskFull := a.mayRetry(err)
	switch {
	case diskFull && freed != nil:
		return a.recycle(freed)
	case diskFull && a.waitingWriter != nil:
		return a.createSmall(ctx)
	case freed != nil: // it has the wrong size, and is not needed
		return s, errors.Join(err, a.remove(freed))
	}
	return s, err
}

// createSmall creates a small segment when the disk is too full for a normal one, and the writer is waiting. The
// journal can then continue until snapshots let it free larger segments.
//
// If even the small segment does not fit, createSmall tries again inside a callback of the SpaceProvider. That second
// attempt may use the space that is set aside for snapshots.
func (a *allocator) createSmall(ctx context.Context) (s *segment, err error) {
	size := a.journal.cfg.smallSegmentBytes()
	provider := a.journal.spaceProvider.Load()
	s, err = a.create(ctx, size, a.journal.keepFreeBytes.Load())
	if !a.mayRetry(err) || provider == nil {
		return s, err
	}
	err = (*provider)(size, func() error {
		const keepFree = 0
		s, err = a.create(ctx, size, keepFree)
		return err
	})
	return s, err
}

// popOldestFreed removes the oldest segment from a.freed and returns it. It returns nil if there is none.
func (a *allocator) popOldestFreed() *segment { return a.popSurplusFreed(0) }

// popSurplusFreed is like popOldestFreed, but returns nil if a.freed has at most keep segments.
func (a *allocator) popSurplusFreed(keep int) *segment {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.freed) <= keep {
		return nil
	}
	s := a.freed[0]
	a.freed = a.freed[1:]
	a.journal.freedBytes.Add(-s.size)
	return s
}

// trim removes surplus freed segments. It keeps as many as fit into Config.MaxSegments beside the segments in use, but
// at least freedSegmentsKept. While disk space must be saved (KeepFree), it keeps none.
//
// Freed segments are kept where possible because a removal is expensive: on a file system that discards blocks, it
// keeps the disk busy for about 50 ms.
func (a *allocator) trim() error {
	if err := a.removeEvacuated(); err != nil {
		return err
	}
	keep := max(freedSegmentsKept, a.journal.cfg.MaxSegments-a.journal.Stats().Segments)
	if a.journal.isSavingSpace() {
		keep = 0
	}
	for s := a.popSurplusFreed(keep); s != nil; s = a.popSurplusFreed(keep) {
		if err := a.remove(s); err != nil {
			return err
		}
	}
	return nil
}
