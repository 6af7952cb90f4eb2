package replication

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/checksum"
)

// Operation is one thing to do to the state machine.
type Operation struct {
	// Data is what StateMachine.Apply gets. It is copied before Submit's Done is called and not changed.
	Data []byte
	// Deadline, if set, is when the caller stops waiting: an operation not proposed by then is dropped (ErrExpired).
	Deadline time.Time
	// Done is called exactly once, with the result of Apply or an error of this package. It must not block.
	Done func(result any, err error)

	barrier bool // no data: the caller only waits until everything before is applied, while this host still leads
}

// currentRaft returns the running raft. It returns nil while the replica asks the other members before it takes part.
func (r *Replica) currentRaft() *raftInstance {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.running
}

// Submit hands an operation to the group. It does not wait: op.Done gets the outcome.
func (r *Replica) Submit(op Operation) {
	err := error(ErrNotLeader)
	if r.currentRaft() != nil && !r.fsm.halted.Load() {
		err = r.batcher.add(op)
	}
	if err != nil {
		op.Done(nil, err)
	}
}

// CheckDiskSpace returns an error, on a leader, if nothing should be proposed that makes the state grow. Either this
// host's disk is full, or the disks of so many members that the group could not go on. The same holds if one disk is
// full and those of a majority are at least low. They are filling up together, and more entries would use up the
// reserve of the full one.
func (r *Replica) CheckDiskSpace() error {
	if full := r.diskFull.Load(); full != nil {
		return full
	}
	return nil
}

// Propose submits data and waits for its result. When ctx ends first, the outcome is unknown.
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
	answer := make(chan outcome, 1)
	op.Deadline, _ = ctx.Deadline()
	op.Done = func(result any, err error) { answer <- outcome{result, err} }
	r.Submit(op)
	select {
	case o := <-answer:
		return o.result, o.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
}

// enqueueTimeout is how long raft's main loop may take to accept a new entry before the batch is refused. It is about
// as long as the journal's write deadline, because a loop that is stuck for longer is about to end the process anyway.
const enqueueTimeout = 3 * time.Second

// batcher collects operations into log entries. One entry at a time is on its way, and meanwhile the next one fills up.
//
// One large entry in flight measured better than several smaller ones, because an entry costs all hosts about the same,
// however much is in it. For the same reason the batcher lingers after an entry has completed, until as many callers as
// before have come back. Without that, callers that wait for their answers would split into two groups that wait for
// each other. The batcher lingers no longer than that entry took, and no longer than Config.Linger. A lone caller never
// waits.
type batcher struct {
	replica *Replica

	mu      sync.Mutex // guards the fields below
	pending []Operation
	bytes   int // of pending
	closed  bool
	wake    chan struct{} // capacity 1: something was added
}

func newBatcher(r *Replica) *batcher { return &batcher{replica: r, wake: make(chan struct{}, 1)} }

// add lets an operation wait for the next entry, which run makes.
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

// run makes one log entry after another of the operations that wait, until ctx ends.
func (b *batcher) run(ctx context.Context) {
	clock := b.replica.groups.host.Clock
	expect := 0              // callers that may come back after the entry that has just completed
	took := time.Duration(0) // how long that entry took
	tight := time.Time{}     // since when the journal has hardly any room
	for b.waitForWork(ctx) {
		b.linger(ctx, expect, min(took, b.replica.cfg.Linger))
		tight = b.waitForSpace(ctx, tight)
		batch := b.nextBatch()
		start := clock.Now()
		b.replica.propose(batch)
		took = node.Since(clock, start)
		waiting, _ := b.pendingSize()
		expect = len(batch) + waiting
	}
	b.mu.Lock()
	rest := b.pending
	b.pending, b.bytes, b.closed = nil, 0, true
	b.mu.Unlock()
	failAll(rest, ErrClosed)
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

// linger waits until expect operations are there or the batch is nearly full, at most for limit.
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
	// spacePollInterval is the time between two looks at a journal that has hardly any room.
	spacePollInterval = 50 * time.Millisecond
	// spaceWaitMax is how long entries wait for snapshots to make room. Small ones take less.
	spaceWaitMax = 5 * time.Second
)

// waitForSpace waits while the journal has hardly any room, because an entry that it refuses costs this host the
// leadership. It takes and returns since when there is none, and zero if there is room.
func (b *batcher) waitForSpace(ctx context.Context, since time.Time) time.Time {
	groups := b.replica.groups
	for groups.journal.NearlyFull() {
		if since.IsZero() {
			since = groups.host.Clock.Now()
		}
		if node.Since(groups.host.Clock, since) > spaceWaitMax || node.WaitAligned(ctx, groups.host.Clock,
			spacePollInterval) != nil {
			return since
		}
	}
	return time.Time{}
}

// nextBatch removes and returns the next batch: as many operations as the bounds allow, at least one.
func (b *batcher) nextBatch() []Operation {
	b.mu.Lock()
	defer b.mu.Unlock()
	cfg := &b.replica.cfg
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

// propose makes one log entry of a batch, waits until it is committed and applied, and answers every operation.
func (r *Replica) propose(batch []Operation) {
	began := r.groups.host.Clock.Now()
	if batch = dropExpired(batch, began); len(batch) == 0 {
		return
	}
	stamp, ok := r.nextTimestamp()
	if !ok {
		failAll(batch, ErrNotLeader)
		return
	}
	response, err := r.applyEntry(encodeEntry(stamp, batch))
	if err != nil {
		failAll(batch, proposeError(err))
		return
	}
	results := response.([]any)
	r.metrics.commits.AddTime(node.Since(r.groups.host.Clock, began))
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

// dropExpired answers the operations whose callers wait no longer, and returns the others.
func dropExpired(batch []Operation, now time.Time) []Operation {
	return slices.DeleteFunc(batch, func(op Operation) bool {
		expired := !op.Deadline.IsZero() && now.After(op.Deadline)
		if expired {
			op.Done(nil, ErrExpired)
		}
		return expired
	})
}

// nextTimestamp returns the replicated time for the next entry. ok is false if this host does not lead, or if its clock
// has just been set.
func (r *Replica) nextTimestamp() (stamp int64, ok bool) {
	moment := r.groups.clocks.now()
	if !r.clock.initialized() {
		if r.setInitialLevel() != nil {
			return 0, false
		}
		moment = r.groups.clocks.now()
		r.clock.initFrom(r.groups.allReplicas(), moment)
	}
	if stamp, ok = r.clock.timeAt(moment); ok {
		r.clock.advanceTo(stamp, moment)
	}
	return stamp, ok
}

// encodeEntry returns the log entry of a batch, with its checksum.
func encodeEntry(stamp int64, batch []Operation) raft.Log {
	size, count := entryHeaderBytes, 0
	for i := range batch {
		if !batch[i].barrier {
			size += operationOverhead + len(batch[i].Data)
			count++
		}
	}
	data := appendEntryHeader(make([]byte, 0, size), stamp, count)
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

// applyEntry gives an entry to raft and waits for what the state machine answers. There is no time limit, but it does
// not wait for ever: raft answers when the entry is committed or the leadership is lost. If a leader's disk hangs, the
// journal's watchdog ends it.
func (r *Replica) applyEntry(entry raft.Log) (any, error) {
	r.applyMu.RLock()
	defer r.applyMu.RUnlock()
	future := r.currentRaft().raft.ApplyLog(entry, enqueueTimeout)
	if err := future.Error(); err != nil {
		return nil, err
	}
	response := future.Response()
	if err, failed := response.(error); failed {
		return nil, err
	}
	return response, nil
}

// failAll ends operations with an error.
func failAll(operations []Operation, err error) {
	for i := range operations {
		operations[i].Done(nil, err)
	}
}

// The CRC-32C of an entry's data is computed once on the leader, where the data is made, and checked once by every
// follower, with the frame it arrives in. In between it stays with the entry. The CRCs of the frames to the followers
// and of the journal's records are combined from it. So if the data is damaged in memory on its way, it does not get a
// new CRC that fits the damage. raft carries the CRC in the entry's Extensions, which are meant for such things. It is
// neither sent nor stored by itself. Entries that raft makes itself have none.

const checksumBytes = 4

// checksumExtension returns the Extensions of an entry whose data has this CRC; 0 is not known.
func checksumExtension(sum uint32) []byte {
	if sum == 0 {
		return nil
	}
	return binary.LittleEndian.AppendUint32(nil, sum)
}

// checksumOf returns the CRC of an entry's data, 0 if it is not known.
func checksumOf(l *raft.Log) uint32 {
	if len(l.Extensions) != checksumBytes {
		return 0
	}
	return binary.LittleEndian.Uint32(l.Extensions)
}

// deriveChecksum gives the entry of an append request the CRC of its data, if it is the only entry. Its data is then
// the end of the body, so its CRC follows from the CRC of the body and that of the bytes before the data.
func deriveChecksum(r *raft.AppendEntriesRequest, body []byte, bodySum uint32) {
	if len(r.Entries) != 1 {
		return
	}
	entry := r.Entries[0]
	before := crc32.Checksum(body[:len(body)-len(entry.Data)], castagnoli)
	entry.Extensions = checksumExtension(checksum.Combine(before, bodySum, int64(len(entry.Data))))
}
