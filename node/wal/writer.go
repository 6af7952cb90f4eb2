package wal

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/pingcap/failpoint"

	"chasqui/node"
	"chasqui/node/health"
)

// writer is the goroutine that appends to the journal. No other goroutine writes frames, modifies the index, or uses
// the writer's fields.
//
// Invariants: requests are stored in queue order. A frame is synced before the next one is written, and before readers
// see its entries or callers get their replies. Only compactions take effect before they are durable.
type writer struct {
	journal   *Journal
	monitor   *diskMonitor
	allocator *allocator

	current     *segment
	end         int64  // where the next frame goes
	sequence    uint64 // of the last frame
	measured    uint64 // sequence at the latest Journal.Measure
	previousCRC uint32 // CRC of the last frame's header

	waiting            []*request            // dequeued, not completed; the first may be partly stored
	replies            []reply               // to send once the frame is durable
	frame              frame                 // being built
	staged             map[uint32]indexRange // each changed group's index range once the frame is durable
	pendingCompactions map[uint32]uint64     // by group: applied to the index, not yet durable
	toRelocate         []entryID             // entries to copy forward, to free the oldest segment
	unreadableSegment  uint64                // id of a segment with an entry that cannot be copied
	watermark          watermarkState
	idle               node.Timer

	synced bool          // the latest write has made its own sync
	wrote  time.Duration // how long that write took
	slow   bool          // the latest sync and its write took longer than quickSync
}

// If a write and its sync took at most quickSync, the next frame is written and synced in one call. A slower disk gets
// two calls, so that each has the whole Config.WriteDeadline.
const quickSync = 50 * time.Millisecond

// reply is the result that a caller gets once the frame is durable.
type reply struct {
	to  *request
	err error
}

// watermarkState tracks the watermark in the current segment's header: the offset up to which the segment is known to
// be durable. It is written to two blocks in turn, so that a torn write leaves the other one intact.
type watermarkState struct {
	end       int64 // the last watermark written
	nextBlock int64 // which of the two blocks is next
}

// frameBufferBytes is the initial capacity of the frame's buffer. The Go runtime page-aligns allocations of at least
// this size, so frames can be written with direct I/O without a copy.
const frameBufferBytes = 64 << 10

// newWriter returns a writer that appends after the recovered tail. A new journal gets its first segment here, so that
// Open reports a full disk.
func newWriter(j *Journal, monitor *diskMonitor, a *allocator, tail recoveredTail) (*writer, error) {
	w := &writer{
		journal: j, monitor: monitor, allocator: a,
		current: tail.current, end: tail.end, sequence: tail.sequence, previousCRC: tail.previousCRC,
		staged: map[uint32]indexRange{}, pendingCompactions: map[uint32]uint64{},
		frame: frame{salt: j.salt, buffer: make([]byte, 0, frameBufferBytes)},
		idle:  j.host.Clock.NewTimer(j.cfg.IdleDelay),
	}
	w.watermark = tail.watermark
	if w.current == nil {
		first, err := a.prepare(j.tasks.Context()) // allocates a segment file
		if err != nil {
			return nil, err
		}
		if err := w.startSegment(first); err != nil {
			return nil, err
		}
	}
	// Each queued request reserves its bytes in the current segment, so that AppendAsync can promise that it fits. release
	// returns reserved bytes (none yet), and sets the free space.
	j.reservations.release(0, w.freeBytes())
	return w, nil
}

// run is the writer's goroutine. It deliberately does not defer the close of stopped: after a panic, raft would react
// to the closed journal with a second panic, which hides the cause.
func (w *writer) run(ctx context.Context) {
	w.serve(ctx)
	w.idle.Stop()
	close(w.journal.stopped)
}

// serve serves requests until the journal is closed, or poisoned by a fatal error. It stops only when no request is
// waiting, so Close stores what was submitted before it.
func (w *writer) serve(ctx context.Context) {
	w.freeSegments()
	for w.journal.poisoned() == nil {
		if len(w.waiting) > 0 || len(w.toRelocate) > 0 {
			// Let raft send the same entries to followers first. On a single core, the sync would delay that.
			runtime.Gosched()
			w.drainQueue()
			w.commit()
			w.evacuateIfDue()
			continue
		}
		select {
		case r := <-w.journal.queue:
			w.waiting = append(w.waiting, r)
		case <-w.journal.measure:
			if w.measured == w.sequence {
				w.syncWatermark()
			}
			w.measured = w.sequence
		case <-w.journal.evacuationDue:
			w.evacuate()
		case <-w.idle.C():
			w.flushIdle()
		case <-ctx.Done():
			if w.drainQueue(); len(w.waiting) == 0 {
				w.flushIdle()
				return
			}
		}
	}
}

// drainQueue moves queued requests to w.waiting, without blocking.
func (w *writer) drainQueue() {
	for len(w.waiting) < w.journal.cfg.QueueDepth {
		select {
		case r := <-w.journal.queue:
			w.waiting = append(w.waiting, r)
		default:
			return
		}
	}
}

// commit writes the waiting requests as one frame, and replies to those that the frame completes.
func (w *writer) commit() {
	if err := w.buildFrame(); err != nil {
		w.rejectWaiting(err)
		return
	}
	if len(w.frame.records) > 0 {
		if w.end-w.watermark.end >= w.journal.cfg.WatermarkBytes {
			if err := w.writeWatermark(false); err != nil { // the frame's sync covers it
				return
			}
		}
		if err := w.writeFrame(w.current, w.end); err != nil {
			return // poisoned: the callers get that error
		}
		w.publish()
	}
	w.sendReplies()
	w.freeSegments()
	w.planRelocation() // may fill toRelocate
}

// rejectWaiting fails the waiting requests with a non-fatal error: there is no space. Hard states are still stored, as
// long as they fit into half of the segment's reserved bytes, because a replica that cannot store its term can neither
// follow nor vote.
func (w *writer) rejectWaiting(err error) {
	waiting := w.waiting
	w.waiting, w.toRelocate = nil, nil
	w.beginFrame()
	w.frame.capacity = int(max(0, w.current.size-w.current.reservedBytes()/2-w.end))
	for _, r := range waiting {
		added, requestErr := false, error(nil)
		if r.kind == kindHardState {
			added, requestErr = w.addRequest(r)
		}
		if !added {
			requestErr = err
		}
		w.replies = append(w.replies, reply{r, requestErr})
	}
	if len(w.frame.records) > 0 {
		if w.writeFrame(w.current, w.end) != nil {
			return // poisoned: the callers get that error
		}
		w.publish()
	}
	w.sendReplies()
}

// sendReplies completes the requests in w.replies. If an append that AppendAsync accepted has failed, its caller has
// already continued as if the entries were stored, so the host must terminate.
func (w *writer) sendReplies() {
	released := int64(0)
	for _, a := range w.replies {
		released += a.to.bytes
		if a.err != nil && a.to.acceptedAsync {
			w.journal.poison(fmt.Errorf("an append that was accepted cannot be stored: %w", a.err))
			return // the callers get that error
		}
	}
	w.journal.reservations.release(released, w.freeBytes())
	for _, a := range w.replies {
		a.to.err = a.err
		close(a.to.done)
	}
	clear(w.replies)
	w.replies = w.replies[:0]
}

// writeFrame writes the frame at an offset of a segment, and syncs it. If that fails, the journal is poisoned: the
// state of the disk is unknown, and a sync after a failed one proves nothing.
func (w *writer) writeFrame(s *segment, end int64) error {
	bytes, headerCRC := w.frame.finish()
	failpoint.Inject("wal/beforeWrite", nil)
	if err := w.write(s, bytes, end, true); err != nil {
		return err
	}
	failpoint.Inject("wal/afterWrite", nil)
	if err := w.sync(s); err != nil {
		return err
	}
	w.current, w.end = s, end+int64(len(bytes))
	w.sequence, w.previousCRC = w.frame.header.sequence, headerCRC
	w.idle.Reset(w.journal.cfg.IdleDelay)
	w.journal.mu.Lock()
	defer w.journal.mu.Unlock()
	w.journal.expect(s, end)
	w.journal.stats.Frames++
	w.journal.stats.BytesWritten += int64(len(bytes))
	w.journal.stats.Sequence = w.sequence
	return nil
}

// write writes to a segment or poisons the journal. syncNext says that the caller syncs before it writes again.
func (w *writer) write(s *segment, bytes []byte, offset int64, syncNext bool) (err error) {
	what := "a write to "
	_, canSync := s.file.(node.SyncingFile)
	if w.synced = syncNext && canSync && !w.slow; w.synced {
		what = "a write and a sync of "
	}
	w.wrote, err = w.monitor.do(what+s.name, func() error { return w.writeSegment(s, bytes, offset) })
	if err != nil {
		w.journal.poison(fmt.Errorf("write %d bytes to %s at %d: %w", len(bytes), s.name, offset, err))
	}
	return w.journal.poisoned()
}

// sync makes the segment of the latest write durable, or poisons the journal.
func (w *writer) sync(s *segment) error {
	failpoint.Inject("wal/beforeSync", nil)
	elapsed, err := w.monitor.do("a sync of "+s.name, func() error { return w.syncSegment(s) })
	failpoint.Inject("wal/afterSync", nil)
	if err != nil {
		w.journal.poison(fmt.Errorf("sync %s: %w", s.name, err))
	}
	// The watchdog may have terminated the host while the disk hung; callers were told that the outcome is unknown.
	if err := w.journal.poisoned(); err != nil {
		return err
	}
	elapsed += w.wrote
	w.synced, w.slow = false, elapsed > quickSync
	w.journal.syncs.AddTime(elapsed)
	w.journal.mu.Lock()
	defer w.journal.mu.Unlock()
	w.journal.stats.Syncs++
	w.journal.stats.SyncTime += elapsed
	w.journal.stats.LastSync = elapsed
	w.journal.stats.MaxSync = max(w.journal.stats.MaxSync, elapsed)
	return nil
}

// writeSegment and syncSegment are the writer's only disk operations. Their failpoints simulate a bad disk: a sleep
// makes it slow or hung, and a returned string becomes its error.
func (w *writer) writeSegment(s *segment, bytes []byte, offset int64) error {
	failpoint.Inject("wal/beforeDiskWrite", func(value failpoint.Value) {
		if text, ok := value.(string); ok {
			failpoint.Return(errors.New(text))
		}
	})
	if w.synced {
		return s.file.(node.SyncingFile).WriteAndSync(bytes, offset)
	}
	_, err := s.file.WriteAt(bytes, offset)
	return err
}

func (w *writer) syncSegment(s *segment) error {
	failpoint.Inject("wal/beforeDiskSync", func(value failpoint.Value) {
		if text, ok := value.(string); ok {
			failpoint.Return(errors.New(text))
		}
	})
	if w.synced {
		return nil
	}
	return s.file.Sync()
}

// publish makes the durable frame visible to readers.
func (w *writer) publish() {
	clear(w.staged)
	clear(w.pendingCompactions)
	j := w.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range w.frame.records {
		if err := j.index.apply(r.record, r.at); err != nil {
			panic(fmt.Sprintf("journal %s: a durable record does not apply: %v", j.dir, err))
		}
		if r.kind == kindEntry && j.cfg.CacheBytes > 0 {
			j.index.cache.add(j.index.groups[r.group], r.entry(), w.sequence)
		}
	}
	j.index.evict()
}

// flushIdle runs when nothing has been written for a while, and before the writer exits. It makes compactions durable
// and advances the watermark, so that recovery can distinguish corruption of the last frame from a torn write.
func (w *writer) flushIdle() {
	if len(w.pendingCompactions) > 0 {
		if err := w.flushCompactions(); err != nil {
			w.journal.host.Log.Warn("compactions are not durable yet", "error", err)
			return
		}
	}
	if w.journal.poisoned() == nil && w.watermark.end != w.end {
		w.syncWatermark()
	}
}

// syncWatermark writes the watermark and makes it durable.
func (w *writer) syncWatermark() {
	if err := w.writeWatermark(true); err != nil {
		return // poisoned: serve returns
	}
	if err := w.sync(w.current); err != nil {
		return // poisoned too
	}
}

// writeWatermark writes the current end offset into the segment's header. Everything up to that offset is already
// synced, so the watermark may become durable at any time, or never.
func (w *writer) writeWatermark(syncNext bool) error {
	mark := watermark{segment: w.current.id, end: w.end, sequence: w.sequence}
	at := watermarkStart + w.watermark.nextBlock*blockBytes
	w.watermark = watermarkState{end: w.end, nextBlock: 1 - w.watermark.nextBlock}
	return w.write(w.current, mark.encode(w.journal.salt), at, syncNext)
}

// diskMonitor times one goroutine's disk operations, one at a time, and lets the watchdog detect an operation that does
// not return.
type diskMonitor struct {
	journal *Journal

	mu        sync.Mutex // guards the fields below
	operation string     // describes the operation in progress; "" if there is none
	ticks     int        // watchdog ticks since the operation started

	began  time.Time                       // of the operation in progress
	recent [recentOperations]time.Duration // how long the latest operations took
}

func newDiskMonitor(j *Journal) *diskMonitor { return &diskMonitor{journal: j} }

// do runs a disk operation under the watchdog, and returns how long it took.
func (w *diskMonitor) do(what string, operation func() error) (time.Duration, error) {
	w.begin(what)
	err := operation()
	elapsed := w.end()
	if elapsed > w.journal.cfg.SlowWrite {
		w.journal.host.Log.Warn("the disk is slow", "operation", what, "took", elapsed)
		// Report a health problem, which expires by itself.
		w.journal.host.Problems.Note(health.SyncSlow, w.journal.dir, fmt.Sprintf("%s took %v", what,
			elapsed.Round(time.Millisecond)))
	}
	return elapsed, err
}

func (w *diskMonitor) begin(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.operation, w.ticks, w.began = what, 0, w.journal.host.Clock.Now()
}

func (w *diskMonitor) end() (elapsed time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	copy(w.recent[1:], w.recent[:])
	w.operation, w.recent[0] = "", node.Since(w.journal.host.Clock, w.began)
	return w.recent[0]
}
