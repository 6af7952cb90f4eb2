package wal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"chasqui/node"
)

const (
	// fillBytes is what the allocator writes and syncs at a time, so that the writer's syncs never wait long behind it.
	fillBytes = 128 << 10
	// floodInterval is the time within which a flood fills a segment. To fill the next segments with zeros would then
	// cost the disk as much as the frames themselves, so their blocks are only allocated. A sync costs more on such
	// blocks, because the file system must note which of them are written. Frames are large in a flood, so this costs
	// less than the zeros.
	floodInterval = 2 * time.Second
	// floodFrameBytes is the average size of frames from which slower writes count as a flood too.
	floodFrameBytes = 32 << 10
	// fillPauseMax bounds the pause between two writes of zeros, and fillTimeMax the time for all of a segment.
	fillPauseMax, fillTimeMax = 20 * time.Millisecond, 5 * time.Second
	// diskFullRetry is the time between two looks at a full disk when no caller asks for room.
	diskFullRetry = time.Second
)

// allocator is the task that makes segments ahead of their use, so that a sync on the hot path never makes a file
// longer: fdatasync of a growing file costs twice that of an overwrite. A freed segment is renamed and gets a new id
// in its header; otherwise a new file is filled with zeros, or in a flood only allocated.
//
// Each change of a name is durable before the next one is made. Files are removed, or renamed to the next id, only at
// the front, and created only at the back. So the ids of the files have no gap, whenever a crash comes.
type allocator struct {
	journal *Journal
	monitor *diskMonitor
	ready   chan *segment   // prepared ones; the task holds one more in its hand
	demand  chan chan error // of a writer that finds none ready

	returned *segment // not used after all; belongs to the writer's task

	nextID uint64     // of the next segment; belongs to the allocator's task, as do the following
	spares []*segment // found by recovery
	taken  time.Time  // when the writer took the last segment
	before Stats      // of that moment
	flood  bool       // it filled the one before within floodInterval, or with large frames
	asking chan error // of the writer that waits; nil if none does
	unsure bool       // a change of a name or a header has failed

	mu     sync.Mutex // guards the fields below
	freed  []*segment // oldest first, under their old names
	closed bool       // the task has returned
}

func newAllocator(j *Journal, watch *diskMonitor, spares []*segment, nextID uint64) *allocator {
	return &allocator{
		journal: j, monitor: watch, spares: spares, nextID: nextID,
		ready:  make(chan *segment, j.cfg.SpareSegments-1),
		demand: make(chan chan error),
	}
}

// take returns the next segment. If none is ready it waits for one, or for the error that prevents it.
func (a *allocator) take(ctx context.Context) (*segment, error) {
	if s := a.returned; s != nil {
		a.returned = nil
		return s, nil
	}
	select {
	case s := <-a.ready:
		return s, nil
	default:
	}
	reply := make(chan error, 1)
	select {
	case s := <-a.ready:
		return s, nil
	case a.demand <- reply:
	case <-a.journal.dead:
		return nil, a.journal.poisoned()
	case <-ctx.Done():
		return nil, ErrClosed
	}
	select {
	case s := <-a.ready:
		return s, nil
	case err := <-reply:
		return nil, err
	case <-a.journal.dead:
		return nil, a.journal.poisoned()
	case <-ctx.Done():
		return nil, ErrClosed
	}
}

// giveBack returns a segment that was taken and not written to.
func (a *allocator) giveBack(s *segment) { a.returned = s }

// free takes back a segment that holds no live entries any more.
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

func (j *Journal) wakeAllocator() {
	select {
	case j.trimDue <- struct{}{}:
	default:
	}
}

// run prepares segments until the journal closes or is poisoned.
func (a *allocator) run(ctx context.Context) {
	defer a.closeAll()
	for ctx.Err() == nil && a.journal.poisoned() == nil {
		s, err := a.prepare(ctx)
		switch {
		case err == nil:
			a.journal.diskFull.Store(false)
			select {
			case a.journal.grown <- struct{}{}:
			default:
			}
			a.deliver(ctx, s)
			a.noteTaken()
		case a.mayRetry(err):
			a.waitForSpace(ctx, err)
		case ctx.Err() == nil:
			a.journal.poison(err)
		}
	}
}

// noteTaken finds out whether the writer has filled its last segment in a flood.
func (a *allocator) noteTaken() {
	now, stats := a.journal.host.Clock.Now(), a.journal.Stats()
	large := stats.BytesWritten-a.before.BytesWritten > floodFrameBytes*int64(stats.Frames-a.before.Frames)
	a.flood, a.taken, a.before = large || now.Sub(a.taken) < floodInterval, now, stats
}

// mayRetry reports whether err is a full disk that has left the files as they were. A file system that copies on write
// may also lack the room to rename or remove a file. If the allocator went on after that, the ids could get a gap.
func (a *allocator) mayRetry(err error) bool { return errors.Is(err, node.ErrDiskFull) && !a.unsure }

// change changes a name or a header under the watchdog.
func (a *allocator) change(what string, operation func() error) error {
	_, err := a.monitor.do(what, operation)
	a.unsure = a.unsure || err != nil
	return err
}

// deliver offers a segment until the writer takes it, and removes freed ones meanwhile.
func (a *allocator) deliver(ctx context.Context, s *segment) {
	unneeded := a.journal.host.Clock.NewTimer(recycleTime)
	defer unneeded.Stop()
	for {
		select {
		case a.ready <- s:
			a.asking = nil
			return
		case a.asking = <-a.demand: // the writer looks at ready, too
		case <-unneeded.C():
			unneeded.Reset(recycleTime)
			if freed := a.popFreed(recycleReserve); freed != nil {
				if err := a.remove(freed); err != nil {
					a.journal.poison(err)
				}
			}
		case <-a.journal.trimDue:
			if err := a.trim(); err != nil {
				a.journal.poison(err)
			}
		case <-a.journal.dead:
			a.spares = append(a.spares, s)
			return
		case <-ctx.Done():
			a.spares = append(a.spares, s)
			return
		}
	}
}

// waitForSpace tells the writer of a full disk and waits for a reason to try again.
func (a *allocator) waitForSpace(ctx context.Context, err error) {
	a.journal.diskFull.Store(true)
	if a.asking != nil {
		a.asking <- err
		a.asking = nil
	}
	timer := a.journal.host.Clock.NewTimer(diskFullRetry)
	defer timer.Stop()
	select {
	case a.asking = <-a.demand:
	case <-a.journal.trimDue:
	case <-timer.C():
	case <-a.journal.dead:
	case <-ctx.Done():
	}
}

// closeAll closes the files of all segments that are not in use.
func (a *allocator) closeAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for len(a.ready) > 0 { // only this task adds to it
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

// closeFile closes a segment that holds nothing of value.
func (a *allocator) closeFile(s *segment) {
	if err := s.file.Close(); err != nil {
		a.journal.host.Log.Warn("cannot close a spare segment", "file", s.name, "error", err)
	}
}

// prepare makes the next segment ready for its checkpoint: with all its blocks allocated, and with a durable header and
// name.
func (a *allocator) prepare(ctx context.Context) (*segment, error) {
	s, err := a.obtain(ctx)
	if err != nil {
		return nil, fmt.Errorf("make segment %d: %w", a.nextID, err)
	}
	if err := a.writeHeader(s); err != nil {
		return nil, errors.Join(fmt.Errorf("write header of %s: %w", s.name, err), s.file.Close())
	}
	a.nextID = s.id + 1
	a.journal.mu.Lock()
	a.journal.expect(s, 0)
	a.journal.mu.Unlock()
	return s, a.trim()
}

// obtain returns a file: a spare that recovery found, a freed one of the right size, or a new one. On a full disk a
// freed one of any size will do. It is not removed before, because other programs could take its room.
func (a *allocator) obtain(ctx context.Context) (*segment, error) {
	if len(a.spares) > 0 {
		s := a.spares[0]
		a.spares = a.spares[1:]
		return s, nil
	}
	if err := a.removeEvacuated(); err != nil {
		return nil, err
	}
	size := a.journal.cfg.segmentBytes(a.nextID)
	freed := a.popFreed(0)
	if freed != nil && freed.size == size {
		return a.recycle(freed)
	}
	s, err := a.create(ctx, size, a.journal.keepFree.Load())
	switch {
	case a.mayRetry(err) && freed != nil:
		return a.recycle(freed)
	case a.mayRetry(err) && a.asking != nil:
		return a.borrow(ctx)
	case freed != nil:
		return s, errors.Join(err, a.remove(freed))
	}
	return s, err
}

// borrow makes a small segment for a writer that has no room left, if need be in the room that is kept for snapshots.
// After them, larger segments can be freed.
func (a *allocator) borrow(ctx context.Context) (s *segment, err error) {
	size := a.journal.cfg.smallBytes()
	lend := a.journal.spaceProvider.Load()
	if s, err = a.create(ctx, size, a.journal.keepFree.Load()); !a.mayRetry(err) || lend == nil {
		return s, err
	}
	return s, (*lend)(size, func() error {
		s, err = a.create(ctx, size, 0)
		return err
	})
}

// popFreed takes the oldest freed segment if there are more than keep.
func (a *allocator) popFreed(keep int) *segment {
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

// trim removes the freed segments beyond Config.MaxSegments, or all of them while room must be saved. The others stay,
// because a file system that discards blocks keeps the disk busy for some 50 ms when a segment is removed.
func (a *allocator) trim() error {
	if err := a.removeEvacuated(); err != nil {
		return err
	}
	keep := max(recycleReserve, a.journal.cfg.MaxSegments-a.journal.Stats().Segments)
	if a.journal.keepFree.Load() > 0 {
		keep = 0
	}
	for s := a.popFreed(keep); s != nil; s = a.popFreed(keep) {
		if err := a.remove(s); err != nil {
			return err
		}
	}
	return nil
}

// remove removes a segment's file.
func (a *allocator) remove(s *segment) error {
	a.journal.stopExpecting(s)
	return a.change("removal of "+s.name, func() error {
		return errors.Join(s.file.Close(), removeFile(a.journal, s.name))
	})
}

// removeFile removes a file of the journal's folder, durably.
func removeFile(j *Journal, name string) error {
	if err := ignoreDeleted(j.host.Disk.Remove(name)); err != nil {
		return err
	}
	return ignoreDeleted(j.host.Disk.SyncDir(j.dir))
}

// recycle gives a freed file the name of the next segment. The name is durable before the header gets the new id, so
// the header's id is never above the name's.
func (a *allocator) recycle(s *segment) (*segment, error) {
	next := &segment{id: a.nextID, name: segmentPath(a.journal.dir, a.nextID), size: s.size, file: s.file}
	a.journal.stopExpecting(s)
	err := a.change("renaming of "+s.name, func() error {
		if err := ignoreDeleted(a.journal.host.Disk.Rename(s.name, next.name)); err != nil {
			return err
		}
		return ignoreDeleted(a.journal.host.Disk.SyncDir(a.journal.dir))
	})
	return next, err
}

// writeHeader makes the header of a prepared segment durable, and its name.
func (a *allocator) writeHeader(s *segment) error {
	header := segmentHeader{journal: a.journal.id, segment: s.id, size: s.size}
	return a.change("writing the header of "+s.name, func() error {
		if _, err := s.file.WriteAt(header.encode(), 0); err != nil {
			return err
		}
		if err := s.file.Sync(); err != nil {
			return err
		}
		return ignoreDeleted(a.journal.host.Disk.SyncDir(a.journal.dir))
	})
}

// create makes a new file that reads as zeros, and leaves keep bytes of the disk free. After an error nothing is left
// of the file.
func (a *allocator) create(ctx context.Context, size, keep int64) (*segment, error) {
	disk := a.journal.host.Disk
	s := &segment{id: a.nextID, name: segmentPath(a.journal.dir, a.nextID), size: size}
	free, err := disk.Free()
	if err != nil {
		return nil, err
	}
	if free-keep < s.size {
		return nil, fmt.Errorf("%w: a segment takes %d bytes, %d are free, and snapshots need %d", node.ErrDiskFull,
			s.size, free, keep)
	}
	s.file, err = disk.Create(s.name)
	if errors.Is(err, fs.ErrNotExist) { // callers wait as on a full disk, until CheckFolder has restored the directory
		return nil, fmt.Errorf("%w: the directory %s was deleted", node.ErrDiskFull, a.journal.dir)
	}
	if err != nil {
		return nil, err
	}
	if err := a.fill(ctx, s); err != nil {
		return nil, errors.Join(err, a.remove(s))
	}
	return s, nil
}

// fill writes a file full of zeros, and leaves the disk to others half of the time. The rest is only allocated once
// the writer waits for the segment, or the disk is slow. So is all of it on a disk that is short of room, because no
// freed segment is removed meanwhile.
func (a *allocator) fill(ctx context.Context, s *segment) error {
	zeros := make([]byte, min(fillBytes, s.size))
	j, began := a.journal, a.journal.host.Clock.Now()
	for offset := int64(0); offset < s.size; offset += int64(len(zeros)) {
		awaited := a.asking != nil || s.id == 1 // Open waits for the first segment
		if a.flood || awaited || j.diskFull.Load() || j.keepFree.Load() > 0 || node.Since(j.host.Clock, began) > fillTimeMax {
			return a.extend(s)
		}
		zeros = zeros[:min(int64(len(zeros)), s.size-offset)]
		elapsed, err := a.monitor.do("filling of "+s.name, func() error {
			if _, err := s.file.WriteAt(zeros, offset); err != nil {
				return err
			}
			return s.file.Sync()
		})
		if err != nil {
			return err
		}
		if err := a.pause(ctx, min(elapsed, fillPauseMax)); err != nil {
			return err
		}
	}
	return nil
}

// extend makes a file as long as a segment without writing it.
func (a *allocator) extend(s *segment) error {
	_, err := a.monitor.do("allocation of "+s.name, func() error {
		if err := s.file.Truncate(s.size); err != nil {
			return err
		}
		return s.file.Sync()
	})
	return err
}

// pause waits for d, or until the writer asks for the segment.
func (a *allocator) pause(ctx context.Context, d time.Duration) error {
	timer := a.journal.host.Clock.NewTimer(d)
	defer timer.Stop()
	select {
	case a.asking = <-a.demand:
	case <-timer.C():
	case <-ctx.Done():
	}
	return ctx.Err()
}
