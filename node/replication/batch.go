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
	"chasqui/node/wakeup"
)

// This file takes operations from callers to Raft, and returns their results. The leader batches all waiting operations
// into one log entry, so that they share one fsync and one round of replication:
//
//	Submit -> batcher.add -> batcher.run -> Replica.propose -> Raft -> Replica.complete -> Operation.Done

// Operation is a command for the state machine, with its completion callback.
type Operation struct {
	// Data is passed to StateMachine.Apply. It is copied before Done is called, and never modified.
	Data []byte
	// Deadline, if set, is when the caller stops waiting. An operation that is not proposed by then fails with
	// ErrExpired.
	Deadline time.Time
	// Done is called exactly once, with the result of Apply or an error of this package. It must not block.
	Done func(result any, err error)
	// MayOvertake allows this operation, if it is small, to be proposed before operations that were submitted earlier.
	MayOvertake bool
	// Unawaited says that no client waits for the operation. It then waits up to Config.Linger for others to share its
	// entry, and its completion is not expected to bring a next operation.
	Unawaited bool

	barrier bool // the operation has no Data, and only waits for its entry; see ReadBarrier
}

// entrySlackBytes is an upper bound on the headers that the journal stores for an entry with a single operation.
const entrySlackBytes = 128

// Submit submits an operation to the group. It does not block. op.Done receives the result, and is called before Submit
// returns if the operation is rejected at once.
func (r *Replica) Submit(op Operation) {
	if r.cfg.Intercept != nil && !op.barrier {
		r.cfg.Intercept(op)
	} else if err := r.Enqueue(op); err != nil {
		op.Done(nil, err)
	}
}

// Enqueue is Submit without Config.Intercept. It never calls op.Done itself, so the caller may hold a lock that op.Done
// takes. If it returns an error, op.Done is not called at all.
func (r *Replica) Enqueue(op Operation) error {
	switch {
	case r.currentRaft() == nil || r.fsm.halted.Load():
		return ErrNotLeader
	case int64(len(op.Data)) > r.groups.journal.SegmentBytes()/2-entrySlackBytes:
		// The journal (the write-ahead log) cannot store such an entry. Raft would step down, and the caller's retries
		// would then depose every following leader too.
		return fmt.Errorf("%w: %d bytes do not fit into half a segment of the journal (--segment-bytes)", ErrOverloaded,
			len(op.Data))
	default:
		return r.batcher.add(op)
	}
}

// Propose submits data as an operation, and waits for the state machine's result. If ctx is done first, it returns
// ErrUnknownOutcome.
func (r *Replica) Propose(ctx context.Context, data []byte) (any, error) {
	return r.submitAndWait(ctx, Operation{Data: data})
}

// ReadBarrier makes a following read of the state machine linearizable. It returns nil if this replica was still the
// leader during the call, and has applied every operation that was acknowledged before the call. Its errors are those
// of Propose.
//
// It costs a log entry, which it shares with the other operations of its batch. VerifyLeader of hashicorp/raft is no
// substitute, because it may count the response to a heartbeat from before the call.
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

// enqueueTimeout is how long Raft's main loop may take to accept a new entry before the batch is rejected. It is about
// as long as the journal's write deadline. If the loop is stuck for longer, the process is about to exit anyway.
const enqueueTimeout = 3 * time.Second

// batcher collects operations into log entries. While one entry is in flight, the next batch fills up. Operations are
// proposed in the order in which they were added, except for those with MayOvertake. Each operation is completed
// exactly once.
//
// The cost of an entry hardly depends on its size. So one large entry in flight measured better than several smaller
// ones.
//
// To keep entries large, the batcher lingers after an entry has completed. It waits until the callers of that entry
// have submitted their next operations. Otherwise synchronous callers would split into two cohorts that take turns. The
// batcher lingers no longer than the last entry took, and no longer than Config.Linger. A single caller never waits.
//
// Several entries are in flight only if the followers are across a WAN (pipeline.go). Even then, entries overlap only
// by their time on the network, so CPUs and disks still work on about one entry at a time.
type batcher struct {
	replica *Replica

	mu      sync.Mutex // guards the fields below
	pending []Operation
	bytes   int // total encoded size of pending
	awaited int // how many of pending are not Unawaited
	closed  bool
	wake    wakeup.Signal // signals that an operation was added, or that an entry has completed

	inFlight           int           // the number of entries that are proposed and not yet completed
	lastDuration       time.Duration // how long the last entry took from its proposal to its completion
	expectedOperations int           // how many operations the next batch lingers for
	reordered          bool          // small operations were moved to the front for the last batch
}

const (
	// entriesInFlightMax bounds the number of entries in flight.
	entriesInFlightMax = 8
	// entriesPerRoundTrip bounds how many entries are proposed during one network round trip.
	entriesPerRoundTrip = 4
	// An operation counts as small if smallPerBatch operations of its size fit into one batch.
	smallPerBatch = 16
)

func newBatcher(r *Replica) *batcher { return &batcher{replica: r, wake: wakeup.New()} }

// add queues an operation for a later batch.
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
	b.awaited += countAwaited(op)
	b.wake.Notify()
	return nil
}

func countAwaited(operations ...Operation) (count int) {
	for i := range operations {
		if !operations[i].Unawaited {
			count++
		}
	}
	return count
}

// run proposes the pending operations until ctx is done. A second task waits for the results of the proposals.
func (b *batcher) run(ctx context.Context) {
	r := b.replica
	proposals := make(chan *proposal, entriesInFlightMax)
	started := r.tasks.Go(r.cfg.Name+" completer", func(context.Context) { b.complete(proposals) })

	var lastStart time.Time // when the last entry was proposed
	var fullSince time.Time // since when the journal has been nearly full; zero if it is not
	for started && b.waitForWork(ctx) && b.waitForTurn(ctx, lastStart) {
		fullSince = b.waitForSpace(ctx, fullSince)
		lastStart = r.groups.host.Clock.Now()
		if p := r.propose(b.nextBatch(), lastStart); p != nil {
			b.mu.Lock()
			b.inFlight++
			b.mu.Unlock()
			proposals <- p
		}
	}

	close(proposals)
	b.mu.Lock()
	unproposed := b.pending
	b.pending = nil
	b.bytes = 0
	b.closed = true
	b.mu.Unlock()
	failAll(unproposed, ErrClosed)
}

// complete completes the proposals in order, until the channel is closed.
func (b *batcher) complete(proposals <-chan *proposal) {
	for p := range proposals {
		b.replica.complete(p)
		b.mu.Lock()
		b.inFlight--
		b.lastDuration = node.Since(b.replica.groups.host.Clock, p.start)
		// Each caller of the completed batch is expected to submit another operation, which joins those that are already
		// pending.
		b.expectedOperations = max(1, countAwaited(p.batch...)+b.awaited)
		if len(b.pending) > 0 {
			b.wake.Notify()
		}
		b.mu.Unlock()
	}
}

func (b *batcher) pendingSize() (operations, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.pending), b.bytes
}

// waitForWork waits until an operation is pending. It returns false if ctx is done first.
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

// waitForTurn waits until the next entry may be proposed. Normally that is after the previous entry has completed, but
// on a WAN it is earlier. lastStart is when the previous entry was proposed. waitForTurn returns false if ctx is done.
func (b *batcher) waitForTurn(ctx context.Context, lastStart time.Time) bool {
	clock := b.replica.groups.host.Clock
	var timer node.Timer
	for {
		b.mu.Lock()
		inFlight := b.inFlight
		lastDuration := b.lastDuration
		expected := b.expectedOperations
		b.mu.Unlock()
		if inFlight == 0 {
			b.linger(ctx, expected, min(lastDuration, b.replica.cfg.Linger))
			return true
		}

		var due <-chan time.Time // stays nil unless the next entry may overlap with those in flight
		// The round trip to a quorum is 0 unless appends are pipelined.
		roundTrip := b.replica.currentRaft().transport.pipelineRoundTrip()
		if inFlight < entriesInFlightMax && waitsForNetwork(lastDuration, roundTrip) {
			// Space the entries by the time that each spends on CPUs and disks, which is its duration without the round trip.
			// But start no more than entriesPerRoundTrip entries per round trip.
			spacing := max(lastDuration-roundTrip, roundTrip/entriesPerRoundTrip)
			remaining := spacing - node.Since(clock, lastStart)
			if remaining <= 0 {
				return true
			}
			if timer == nil {
				timer = clock.NewTimer(remaining)
				defer timer.Stop()
			} else {
				timer.Reset(remaining)
			}
			due = timer.C()
		}
		select {
		case <-b.wake:
		case <-due:
		case <-ctx.Done():
			return false
		}
	}
}

// waitsForNetwork reports whether the network round trip is at least a third of an entry's total duration. If it is
// less, the hosts are the bottleneck, and more but smaller entries would only cost CPU time. A fixed threshold for the
// round trip would not work: heartbeats measure the round trip, and busy hosts respond to them slowly too.
func waitsForNetwork(entryDuration, roundTrip time.Duration) bool {
	return roundTrip > 0 && 3*roundTrip >= entryDuration
}

// linger waits until the expected number of operations is pending or the batch is nearly full, but no longer than
// limit.
func (b *batcher) linger(ctx context.Context, expected int, limit time.Duration) {
	if limit <= 0 || b.batchReady(expected) {
		return
	}
	timer := b.replica.groups.host.Clock.NewTimer(limit)
	defer timer.Stop()
	for !b.batchReady(expected) {
		select {
		case <-b.wake:
		case <-timer.C():
			return
		case <-ctx.Done():
			return
		}
	}
}

// batchReady reports whether the expected number of operations is pending, or whether they fill 3/4 of a batch.
func (b *batcher) batchReady(expected int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	cfg := &b.replica.cfg
	return b.awaited >= expected || len(b.pending) >= cfg.BatchOperationsMax || b.bytes >= cfg.BatchBytesMax/4*3
}

const (
	// spacePollInterval is how often a nearly full journal is polled.
	spacePollInterval = 50 * time.Millisecond
	// spaceWaitMax is how long entries wait for snapshots to free space. Small snapshots take less time.
	spaceWaitMax = 5 * time.Second
)

// waitForSpace waits up to spaceWaitMax while the journal is nearly full, because a leader that fails to store an entry
// loses its leadership.
//
// It returns the time at which the journal became nearly full, or zero if the journal has space. fullSince is the
// result of the previous call, so that all entries share one spaceWaitMax.
func (b *batcher) waitForSpace(ctx context.Context, fullSince time.Time) time.Time {
	groups := b.replica.groups
	for groups.journal.NearlyFull() {
		if fullSince.IsZero() {
			fullSince = groups.host.Clock.Now()
		}
		if node.Since(groups.host.Clock, fullSince) > spaceWaitMax {
			return fullSince
		}
		if node.WaitAligned(ctx, groups.host.Clock, spacePollInterval) != nil {
			return fullSince
		}
	}
	return time.Time{}
}

// nextBatch removes the next batch from pending and returns it. The batch has as many operations as the limits allow,
// and at least one.
func (b *batcher) nextBatch() []Operation {
	b.mu.Lock()
	defer b.mu.Unlock()
	cfg := &b.replica.cfg

	// If more than one batch is waiting, small operations go first, so that they do not wait for a flood of large ones.
	// Every second batch is not reordered, so that the large operations do not starve.
	if !b.reordered && b.bytes > cfg.BatchBytesMax {
		b.reordered = b.moveSmallToFrontLocked()
	} else {
		b.reordered = false
	}

	bytes := 0
	count := 0
	for count < len(b.pending) && count < cfg.BatchOperationsMax {
		size := len(b.pending[count].Data) + operationOverhead
		if count > 0 && bytes+size > cfg.BatchBytesMax {
			break
		}
		bytes += size
		count++
	}

	batch := b.pending[:count:count]
	rest := b.pending[count:]
	if len(rest) == 0 {
		b.pending = nil
	} else {
		// Move the rest to a new array, with capacity for about one more batch.
		b.pending = append(make([]Operation, 0, len(rest)+count), rest...)
		b.wake.Notify()
	}
	b.bytes -= bytes
	b.awaited -= countAwaited(batch...)
	return batch
}

// moveSmallToFrontLocked moves the small operations with MayOvertake to the front of pending, and reports whether there
// were any. b.mu must be held.
func (b *batcher) moveSmallToFrontLocked() (foundSmall bool) {
	var small, others []Operation
	for _, op := range b.pending {
		if op.MayOvertake && len(op.Data) <= b.replica.cfg.BatchBytesMax/smallPerBatch {
			small = append(small, op)
		} else {
			others = append(others, op)
		}
	}
	b.pending = append(small, others...)
	return len(small) > 0
}

// proposal is a batch whose entry is in flight. It holds Replica.applyMu for reading until it is completed, so that a
// shutdown or a leadership transfer waits for the entry.
type proposal struct {
	batch  []Operation
	start  time.Time
	future raft.ApplyFuture
}

// propose passes a batch to Raft as one log entry. start is the current time. If there is nothing to propose or the
// entry cannot get a timestamp, propose fails the operations itself and returns nil.
func (r *Replica) propose(batch []Operation, start time.Time) *proposal {
	batch = dropExpired(batch, start)
	if len(batch) == 0 {
		return nil
	}
	timestamp, onJump, ok := r.nextTimestamp()
	if !ok {
		failAll(batch, ErrNotLeader)
		return nil
	}
	if onJump != nil {
		batch = slices.Insert(batch, 0, Operation{Data: onJump, Done: func(any, error) {}})
	}
	future := r.beginEntry(encodeEntry(timestamp, batch))
	return &proposal{batch: batch, start: start, future: future}
}

// complete waits until the entry of a proposal is committed and applied, and passes each operation its result.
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
		if batch[i].barrier { // barriers are not encoded in the entry, so they have no result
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

// nextTimestamp returns the replicated time (clock.go) for the next entry. It first makes sure that the group has a
// level (protocol version) that this binary supports. ok is false if that fails, or if this host knows the clocks of
// too few members, as is the case just after its own wall clock was stepped. If the time jumps ahead, the entry must
// begin with the operation onJump (clock_jump.go).
func (r *Replica) nextTimestamp() (timestamp int64, onJump []byte, ok bool) {
	now := r.groups.clocks.now()
	// A replica that does not know the group's time has applied no operation, so the group may be new.
	mayBeNew := !r.clock.initialized()
	if mayBeNew || r.levelIsObsolete() {
		if r.ensureLevel() != nil {
			return 0, nil, false
		}
		now = r.groups.clocks.now() // ensureLevel has waited for Raft
	}
	if mayBeNew {
		r.clock.initFrom(r.groups.allReplicas(), now)
	}
	onJump, err := r.prepareTimeJump(now)
	if err != nil {
		return 0, nil, false
	}
	timestamp, ok = r.clock.timeAt(now)
	if ok {
		r.clock.advanceTo(timestamp, now)
	}
	return timestamp, onJump, ok
}

// encodeEntry encodes a batch as a log entry (machine.go has the format), and computes its checksum.
func encodeEntry(timestamp int64, batch []Operation) raft.Log {
	size := entryHeaderBytes
	count := 0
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
			sum = crc32.Update(sum, castagnoli, data[from:]) // while the bytes are still in the CPU cache
		}
	}
	// The checksum travels in the Extensions field (entrychecksum.go).
	return raft.Log{Data: data, Extensions: checksumExtension(sum)}
}

// applyEntry passes an entry to Raft without batching, and waits for the state machine's response.
func (r *Replica) applyEntry(entry raft.Log) (any, error) { return r.awaitEntry(r.beginEntry(entry)) }

// beginEntry passes an entry to Raft. It locks applyMu for reading, so the caller must call awaitEntry, which unlocks
// it.
func (r *Replica) beginEntry(entry raft.Log) raft.ApplyFuture {
	r.applyMu.RLock()
	return r.currentRaft().raft.ApplyLog(entry, enqueueTimeout)
}

// awaitEntry waits for the state machine's response to an entry. It needs no timeout, because Raft responds when the
// entry is committed or the leadership is lost. If the leader's disk hangs, the journal's watchdog terminates the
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
