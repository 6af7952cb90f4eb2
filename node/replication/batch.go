package replication

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// Operation is a command for the state machine, with its completion callback.
type Operation struct {
	// Data is passed to StateMachine.Apply. It is copied before Done is called, and never modified.
	Data []byte
	// Deadline, if set, is when the caller stops waiting: an operation not proposed by then is dropped (ErrExpired).
	Deadline time.Time
	// Done is called exactly once, with the result of Apply or an error of this package. It must not block.
	Done func(result any, err error)
	// MayOvertake lets a small operation be proposed before larger ones that were submitted earlier.
	MayOvertake bool

	barrier bool // a read barrier, without Data: see ReadBarrier
}

// currentRaft returns the running raft. It returns nil during startup, while the replica still checks its state against
// the other members (stalefolder.go, rejoin.go).
func (r *Replica) currentRaft() *raftInstance {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.running
}

// entrySlackBytes is more than an entry of the journal has besides the data of its only operation.
const entrySlackBytes = 128

// Submit submits an operation to the group. It does not block: op.Done receives the outcome.
func (r *Replica) Submit(op Operation) {
	err := error(ErrNotLeader)
	switch {
	case r.currentRaft() == nil || r.fsm.halted.Load():
	case int64(len(op.Data)) > r.groups.journal.SegmentBytes()/2-entrySlackBytes:
		// raft gives up the leadership when it cannot store an entry, and the caller would try each next leader.
		err = fmt.Errorf("%w: %d bytes do not fit into half a segment of the journal (--segment-bytes)", ErrOverloaded,
			len(op.Data))
	default:
		err = r.batcher.add(op)
	}
	if err != nil {
		op.Done(nil, err)
	}
}

// CheckDiskSpace returns an error, on a leader, if operations that grow the state should be rejected. That is the case
// if this host's disk is full, or if so many members' disks are full that no majority could store entries. It is also
// the case if one disk is full and a majority of the disks are low on space: they are filling up together, and more
// entries would use up the reserved space of the full one (space.go).
func (r *Replica) CheckDiskSpace() error {
	if full := r.diskFull.Load(); full != nil {
		return full
	}
	return nil
}

// Propose submits data and waits for its result. If ctx is done first, the outcome is unknown.
func (r *Replica) Propose(ctx context.Context, data []byte) (any, error) {
	return r.submitAndWait(ctx, Operation{Data: data})
}

// ReadBarrier returns nil when this host was still the leader during the call, and has applied everything that was
// acknowledged before the call. A read of the state machine that follows is linearizable. It costs a log entry, shared
// with whatever else is in the batch. raft's VerifyLeader is no substitute: it may count a heartbeat that was answered
// before the call.
func (r *Replica) ReadBarrier(ctx context.Context) error {
	_, err := r.submitAndWait(ctx, Operation{barrier: true})
	return err
}

func (r *Replica) submitAndWait(ctx context.Context, op Operation) (any, error) {
	type outcome struct {
		result any
		err    error
	}
	done := make(chan outcome, 1)
	op.Deadline, _ = ctx.Deadline()
	op.Done = func(result any, err error) { done <- outcome{result, err} }
	r.Submit(op)
	select {
	case o := <-done:
		return o.result, o.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
}

// enqueueTimeout is how long raft's main loop may take to accept a new entry before the batch is rejected. It is about
// as long as the journal's write deadline, because if the loop is stuck for longer, the process is about to exit
// anyway.
const enqueueTimeout = 3 * time.Second

// batcher collects operations into log entries. While an entry is in flight, the next batch fills up. Operations are
// proposed in the order in which they were added, unless they may overtake. Each one is completed exactly once.
//
// One large entry in flight measured better than several smaller ones, because the cost of an entry hardly depends on
// its size. For the same reason the batcher lingers after an entry has completed, until as many callers as before have
// submitted their next operation. Without that, callers that wait for their responses would split into two cohorts that
// wait for each other. The batcher lingers no longer than the last entry took, and no longer than Config.Linger. A
// single caller never waits.
//
// Entries overlap only if followers are far (pipeline.go), and only by their time on the wire. So processors and disks
// still work on about one entry at a time.
type batcher struct {
	replica *Replica

	mu      sync.Mutex // guards the fields below
	pending []Operation
	bytes   int // total encoded size of pending
	closed  bool
	wake    chan struct{} // capacity 1; signals that an operation was added, or that an entry has completed

	inFlight int           // entries that are proposed and not completed
	took     time.Duration // how long the last entry took
	expect   int           // operations expected for the next batch
	overtook bool          // small operations came first in the last batch
}

const (
	// entriesInFlightMax bounds the entries that overlap.
	entriesInFlightMax = 8
	// entriesPerRoundTrip is how many entries start within a round trip at most.
	entriesPerRoundTrip = 4
	// An operation is small if smallPerBatch of its size fit into a batch.
	smallPerBatch = 16
)

func newBatcher(r *Replica) *batcher { return &batcher{replica: r, wake: make(chan struct{}, 1)} }

// add queues an operation for the next entry, which run proposes.
func (b *batcher) add(op Operation) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return ErrClosed
	}
	if b.bytes+len(op.Data) > b.replica.cfg.PendingBytesMax {
		return ErrOverloaded
	}
	b.pending = append(b.pending, op)
	b.bytes += len(op.Data) + operationOverhead
	b.signal()
	return nil
}

func (b *batcher) signal() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// run proposes the pending operations until ctx is done.
func (b *batcher) run(ctx context.Context) {
	r := b.replica
	proposals := make(chan *proposal, entriesInFlightMax)
	completing := r.tasks.Go(r.cfg.Name+" completer", func(context.Context) { b.complete(proposals) })
	var start, fullSince time.Time // of the last entry; since when the journal has been nearly full
	for completing && b.waitForWork(ctx) && b.waitForTurn(ctx, start) {
		fullSince = b.waitForSpace(ctx, fullSince)
		start = r.groups.host.Clock.Now()
		if p := r.propose(b.nextBatch(), start); p != nil {
			b.mu.Lock()
			b.inFlight++
			b.mu.Unlock()
			proposals <- p
		}
	}
	close(proposals)
	b.mu.Lock()
	rest := b.pending
	b.pending, b.bytes, b.closed = nil, 0, true
	b.mu.Unlock()
	failAll(rest, ErrClosed)
}

// complete completes the proposals in order, until the channel is closed.
func (b *batcher) complete(proposals <-chan *proposal) {
	for p := range proposals {
		b.replica.complete(p)
		b.mu.Lock()
		b.inFlight--
		b.took, b.expect = node.Since(b.replica.groups.host.Clock, p.start), len(p.batch)+len(b.pending)
		if len(b.pending) > 0 {
			b.signal()
		}
		b.mu.Unlock()
	}
}

// waitsForNetwork reports whether a round trip is at least a third of the time that an entry took. Otherwise the hosts
// are busy, which also slows their heartbeats, and smaller entries would only cost more processor time.
func waitsForNetwork(took, roundTrip time.Duration) bool { return roundTrip > 0 && 3*roundTrip >= took }

// waitForTurn waits until the next entry may start. The last one started at start. It returns false if ctx is done.
func (b *batcher) waitForTurn(ctx context.Context, start time.Time) bool {
	clock := b.replica.groups.host.Clock
	var overlap node.Timer
	for {
		b.mu.Lock()
		inFlight, took, expect := b.inFlight, b.took, b.expect
		b.mu.Unlock()
		if inFlight == 0 {
			b.linger(ctx, expect, min(took, b.replica.cfg.Linger))
			return true
		}
		var due <-chan time.Time
		roundTrip := b.replica.currentRaft().transport.farMajority()
		if inFlight < entriesInFlightMax && waitsForNetwork(took, roundTrip) {
			left := max(took-roundTrip, roundTrip/entriesPerRoundTrip) - node.Since(clock, start)
			if left <= 0 {
				return true
			}
			if overlap == nil {
				overlap = clock.NewTimer(left)
				defer overlap.Stop()
			} else {
				overlap.Reset(left)
			}
			due = overlap.C()
		}
		select {
		case <-b.wake:
		case <-due:
		case <-ctx.Done():
			return false
		}
	}
}

func (b *batcher) pendingSize() (operations, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.pending), b.bytes
}

func (b *batcher) waitForWork(ctx context.Context) bool {
	for {
		if n, _ := b.pendingSize(); n > 0 {
			return true
		}
		select {
		case <-b.wake:
		case <-ctx.Done():
			return false
		}
	}
}

// linger waits until expect operations are pending or the batch is nearly full, at most for limit.
func (b *batcher) linger(ctx context.Context, expect int, limit time.Duration) {
	if limit <= 0 || b.batchReady(expect) {
		return
	}
	timer := b.replica.groups.host.Clock.NewTimer(limit)
	defer timer.Stop()
	for !b.batchReady(expect) {
		select {
		case <-b.wake:
		case <-timer.C():
			return
		case <-ctx.Done():
			return
		}
	}
}

func (b *batcher) batchReady(expect int) bool {
	operations, bytes := b.pendingSize()
	cfg := &b.replica.cfg
	return operations >= min(expect, cfg.BatchOperationsMax) || bytes >= cfg.BatchBytesMax/4*3
}

const (
	// spacePollInterval is how often a nearly full journal is polled.
	spacePollInterval = 50 * time.Millisecond
	// spaceWaitMax is how long entries wait for snapshots to free space. Small snapshots take less time.
	spaceWaitMax = 5 * time.Second
)

// waitForSpace waits while the journal is nearly full, because a leader that fails to store an entry loses its
// leadership. It takes and returns the time since which the journal has been nearly full, or zero if it is not.
func (b *batcher) waitForSpace(ctx context.Context, since time.Time) time.Time {
	groups := b.replica.groups
	for groups.journal.NearlyFull() {
		if since.IsZero() {
			since = groups.host.Clock.Now()
		}
		if node.Since(groups.host.Clock, since) > spaceWaitMax ||
			node.WaitAligned(ctx, groups.host.Clock, spacePollInterval) != nil {
			return since
		}
	}
	return time.Time{}
}

// nextBatch removes and returns the next batch: as many operations as the limits allow, at least one.
func (b *batcher) nextBatch() []Operation {
	b.mu.Lock()
	defer b.mu.Unlock()
	cfg := &b.replica.cfg
	// Small operations would wait for many entries of a flood. Every other batch is in order, so that none starves.
	if b.overtook = !b.overtook && b.bytes > cfg.BatchBytesMax; b.overtook {
		var small, others []Operation
		for _, op := range b.pending {
			if op.MayOvertake && len(op.Data) <= cfg.BatchBytesMax/smallPerBatch {
				small = append(small, op)
			} else {
				others = append(others, op)
			}
		}
		b.pending, b.overtook = append(small, others...), len(small) > 0
	}
	bytes, n := 0, 0
	for n < len(b.pending) && n < cfg.BatchOperationsMax {
		size := len(b.pending[n].Data) + operationOverhead
		if n > 0 && bytes+size > cfg.BatchBytesMax {
			break
		}
		bytes += size
		n++
	}
	batch := b.pending[:n:n]
	rest := b.pending[n:]
	if len(rest) == 0 {
		b.pending = nil
	} else {
		b.pending = append(make([]Operation, 0, len(rest)+n), rest...)
		b.signal()
	}
	b.bytes -= bytes
	return batch
}

// proposal is a batch whose entry is in flight. It holds applyMu for reading.
type proposal struct {
	batch  []Operation
	start  time.Time
	future raft.ApplyFuture
}

// propose passes a batch to raft as one log entry. It returns nil if it has failed all operations instead.
func (r *Replica) propose(batch []Operation, start time.Time) *proposal {
	if batch = dropExpired(batch, start); len(batch) == 0 {
		return nil
	}
	timestamp, ok := r.nextTimestamp()
	if !ok {
		failAll(batch, ErrNotLeader)
		return nil
	}
	return &proposal{batch, start, r.beginEntry(encodeEntry(timestamp, batch))}
}

// complete waits until the entry of a proposal is committed and applied, and completes every operation.
func (r *Replica) complete(p *proposal) {
	batch := p.batch
	response, err := r.awaitEntry(p.future)
	if err != nil {
		failAll(batch, proposeError(err))
		return
	}
	results := response.([]any)
	r.metrics.commits.AddTime(node.Since(r.groups.host.Clock, p.start))
	r.metrics.batches.AddNumber(len(results))
	for i := range batch {
		if batch[i].barrier {
			batch[i].Done(nil, nil)
			continue
		}
		batch[i].Done(results[0], nil)
		results = results[1:]
	}
}

// dropExpired fails the operations whose deadline has passed, and returns the others.
func dropExpired(batch []Operation, now time.Time) []Operation {
	return slices.DeleteFunc(batch, func(op Operation) bool {
		expired := !op.Deadline.IsZero() && now.After(op.Deadline)
		if expired {
			op.Done(nil, ErrExpired)
		}
		return expired
	})
}

// nextTimestamp returns the replicated time (clock.go) for the next entry. Before a group's first operation it also
// sets the group's initial level. ok is false if that fails, or if this host knows too few clocks, as just after its
// wall clock was stepped.
func (r *Replica) nextTimestamp() (timestamp int64, ok bool) {
	now := r.groups.clocks.now()
	if !r.clock.initialized() {
		if r.setInitialLevel() != nil {
			return 0, false
		}
		now = r.groups.clocks.now()
		r.clock.initFrom(r.groups.allReplicas(), now)
	}
	if timestamp, ok = r.clock.timeAt(now); ok {
		r.clock.advanceTo(timestamp, now)
	}
	return timestamp, ok
}

// encodeEntry encodes a batch as a log entry, with its checksum.
func encodeEntry(timestamp int64, batch []Operation) raft.Log {
	size, count := entryHeaderBytes, 0
	for i := range batch {
		if !batch[i].barrier {
			size += operationOverhead + len(batch[i].Data)
			count++
		}
	}
	data := appendEntryHeader(make([]byte, 0, size), timestamp, count)
	sum := crc32.Checksum(data, castagnoli)
	for i := range batch {
		if !batch[i].barrier {
			from := len(data)
			data = appendOperation(data, batch[i].Data)
			sum = crc32.Update(sum, castagnoli, data[from:]) // while it is in the processor's cache
		}
	}
	return raft.Log{Data: data, Extensions: checksumExtension(sum)}
}

// applyEntry passes an entry to raft and waits for the state machine's response.
func (r *Replica) applyEntry(entry raft.Log) (any, error) { return r.awaitEntry(r.beginEntry(entry)) }

// beginEntry passes an entry to raft. awaitEntry must follow.
func (r *Replica) beginEntry(entry raft.Log) raft.ApplyFuture {
	r.applyMu.RLock()
	return r.currentRaft().raft.ApplyLog(entry, enqueueTimeout)
}

// awaitEntry waits for the state machine's response. There is no timeout, but it does not block forever: raft responds
// when the entry is committed or leadership is lost. If a leader's disk hangs, the journal's watchdog terminates the
// process.
func (r *Replica) awaitEntry(future raft.ApplyFuture) (any, error) {
	defer r.applyMu.RUnlock()
	if err := future.Error(); err != nil {
		return nil, err
	}
	response := future.Response()
	if err, failed := response.(error); failed {
		return nil, err
	}
	return response, nil
}

// failAll completes operations with an error.
func failAll(operations []Operation, err error) {
	for i := range operations {
		operations[i].Done(nil, err)
	}
}
