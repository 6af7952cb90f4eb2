package slot

import (
	"context"
	"errors"
	"math"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/wakeup"
)

// A long backlog does not fit into memory. So the leader of a slot spills waiting messages into segments (immutable
// batches on disk), or evicts just their bodies. Both are commands in the Raft log, so that all replicas do the same.
//
// This file has the background tasks that propose these commands. The host's budget says how much each partition may
// keep in memory (backend/budget/keep.go), and the state machine chooses the messages (backend/queue/spill_plan.go).

// Backlog configures how much of a backlog stays in memory.
type Backlog struct {
	// ResidentMax is how many waiting messages, and how many bodies, each partition may have in memory. At least 1.
	ResidentMax int
	// SegmentMessages is how many messages a segment may have, 1 to queue.SegmentMessagesMax.
	SegmentMessages int
	// Ahead is how long before their due time messages with long delays are reloaded from disk. See spill_delayed.go.
	Ahead time.Duration
	// FileBytes is the approximate size of the files that contain the segments.
	FileBytes int64
	// Budget divides the memory of the host among the queues of all its slots.
	Budget *budget.Host
}

const (
	// A segment needs some memory itself, so a new one is worthwhile only if it frees enough bytes. The threshold is the
	// number of bytes that the partition may keep in memory, clamped to the range from freedBytesLow to freedBytesHigh.
	freedBytesLow  = 4 << 10
	freedBytesHigh = 64 << 10
	// A deleted body wastes space in its segment. A partition's segments are repacked only if they waste more than
	// wastedPerMessage * Backlog.SegmentMessages bytes.
	wastedPerMessage = 2 << 10
)

// backlog is the part of a slot that spills and reloads messages. Its fields are not replicated, and mu guards them.
// (Its configuration is limits, of the exported type Backlog.)
type backlog struct {
	*core
	longPolls    longPolls
	budgetSource *budget.Source
	// needReload has the partitions that may need another segment. They are served round-robin, starting after
	// lastReloaded.
	needReload   map[queue.PartitionID]struct{}
	lastReloaded queue.PartitionID
	// lastReceiveAt has the time of each partition's latest receive. A receive is recorded only if the partition has
	// segments, or if the host has so many messages in memory that some may have to be spilled.
	lastReceiveAt map[queue.PartitionID]time.Time
	// fetching has the partitions whose next segment is unreadable here, and is being fetched from a peer.
	fetching map[queue.PartitionID]struct{}
	// lostBodies has the partitions that are blocked because no host can read a segment with their bodies. The value is
	// the ID of that segment; see ReadBodies.
	lostBodies map[queue.PartitionID]queue.SegmentID
	// turns says which partitions may reload while the host is far above its memory limit.
	turns budget.Turns
	// stuck has the FIFO partitions that need more messages to find an unlocked group, but may not reload any, as of the
	// latest checkLockedWindows.
	stuck map[queue.PartitionID]bool
	// waiting is the memory of the slot's waiting messages, and waitingShare how much the budget allows, as of the latest
	// reportWaiting.
	waiting, waitingShare int64
	// goingToDisk has the partitions without active consumers whose spills are proposed, but perhaps not applied yet. A
	// receive that followed such a spill in the Raft log could find nothing, so it waits for the reload instead.
	goingToDisk map[queue.PartitionID]bool

	reloadWake, spillWake, repackWake wakeup.Signal
}

// longPolls is what a backlog needs of the slot's long polls. The caller of the methods holds mu.
type longPolls interface {
	hasLongPolls(queue.PartitionID) bool
	recheckLongPolls(ids []queue.PartitionID, now int64) (woken []*waiter)
}

func newBacklog(c *core, polls longPolls, budgetSource *budget.Source) *backlog {
	return &backlog{
		core:          c,
		longPolls:     polls,
		budgetSource:  budgetSource,
		needReload:    map[queue.PartitionID]struct{}{},
		lastReceiveAt: map[queue.PartitionID]time.Time{},
		goingToDisk:   map[queue.PartitionID]bool{},
		fetching:      map[queue.PartitionID]struct{}{},
		lostBodies:    map[queue.PartitionID]queue.SegmentID{},
		turns:         budget.Turns{},
		reloadWake:    wakeup.New(),
		spillWake:     wakeup.New(),
		repackWake:    wakeup.New(),
	}
}

// spillMessages frees memory whenever it is woken, until ctx ends.
func (b *backlog) spillMessages(ctx context.Context) {
	for b.spillWake.Wait(ctx) {
		_, err := b.spillToLimits(ctx, math.MaxInt32, b.plannedLimits)
		if err == nil {
			err = b.spillIdle(ctx)
		}
		if err != nil {
			b.backOff(ctx, "messages could not be spilled to disk; trying again later", "error", err)
		}
	}
}

// spillToLimits proposes up to the given number of rounds of spills and evictions, until all partitions are within
// their limits. limitsOf is called with mu held. It returns a partition's limits, or false if it may keep everything.
//
// Nothing is spilled while a disk is full or too slow, because the new segments would stay in memory. interrupted is
// true if the work has stopped for a temporary reason: the disk is too slow, or the commands had no effect, as during a
// leadership transfer.
func (b *backlog) spillToLimits(ctx context.Context, rounds int,
	limitsOf func(id queue.PartitionID, nowMs int64) (queue.Keep, bool)) (interrupted bool, err error) {
	for range rounds {
		if !b.replica.IsLeader() || b.replica.CheckDiskSpace() != nil {
			break
		}
		if b.keeper.HasWriteBacklog() {
			return true, nil
		}
		nowMs := b.replica.NowMs()
		b.mu.Lock()
		commands := b.state.PlanSpills(b.unlimitedMemory(), func(id queue.PartitionID) (queue.Keep, bool) {
			return limitsOf(id, nowMs)
		})
		var leaving []queue.PartitionID
		for i := range commands {
			id := commands[i].Partition
			_, hasConsumers := b.lastReceiveAt[id] // these would keep their next messages in memory
			if commands[i].Kind == queue.KindSpill && !hasConsumers {
				leaving = append(leaving, id)
				b.goingToDisk[id] = true
			}
		}
		b.mu.Unlock()
		if len(commands) == 0 { // all partitions are within their limits
			break
		}
		messages, err := b.proposeAll(ctx, commands)
		b.resumeReceives(leaving)
		if messages == 0 || err != nil {
			return true, err
		}
	}
	return false, nil
}

// resumeReceives removes partitions from backlog.goingToDisk, and wakes the receives whose messages are in memory.
func (b *backlog) resumeReceives(ids []queue.PartitionID) {
	if len(ids) == 0 {
		return
	}
	now := b.replica.NowMs()
	b.mu.Lock()
	for _, id := range ids {
		delete(b.goingToDisk, id)
	}
	woken := b.longPolls.recheckLongPolls(ids, now)
	b.mu.Unlock()
	for _, w := range woken {
		w.wakeUp()
	}
}

// unlimitedMemory returns an amount of memory up to which no partition has to spill, neither for the budget nor for
// Backlog.ResidentMax.
func (b *backlog) unlimitedMemory() int64 {
	const headerBytesMin = queue.HeaderBytes / 2 // far less than any message takes
	return min(b.limits.Budget.Plan().UnlimitedBytes(), int64(b.limits.ResidentMax/4)*headerBytesMin)
}

// plannedLimits returns what the budget lets a partition keep in memory, or false if it may keep everything. The caller
// holds mu.
func (b *backlog) plannedLimits(id queue.PartitionID, nowMs int64) (queue.Keep, bool) {
	allowed, limited := b.limits.Budget.Plan().Keep(b.budgetView(id))
	keep := b.keepLimits(id, nowMs, allowed.Messages, allowed.Bytes)
	// A FIFO partition whose groups in memory are all locked searches its backlog on disk for an unlocked one.
	keep.SearchNeedsMemory = allowed.SearchNeedsMemory
	if limited {
		return keep, true
	}
	// ResidentMax applies even if the budget sets no limit. PlanSpills begins to spill above ResidentMax, and continues
	// down to a quarter of it. So any partition above that quarter may be in the middle of spilling.
	spillsDownTo := b.limits.ResidentMax / 4
	mayBeSpilling := b.state.ResidentMessages(id) > spillsDownTo
	return keep, mayBeSpilling
}

// keepLimits returns the limits for a partition that may keep the given number of messages, and bytes of bodies, in
// memory. The caller holds mu.
func (b *backlog) keepLimits(id queue.PartitionID, nowMs int64, messages int, bytes int64) queue.Keep {
	_, hasConsumers := b.lastReceiveAt[id]
	return queue.Keep{
		Messages:        min(messages, b.limits.ResidentMax),
		Bodies:          b.limits.ResidentMax,
		Bytes:           bytes,
		SegmentMessages: b.limits.SegmentMessages,
		FreedBytesMin:   min(max(bytes, freedBytesLow), freedBytesHigh),
		HasConsumers:    hasConsumers,
		// Delayed messages are spilled only if they are due at these times or later. The first time is for long delays, and
		// the second for ordinary SQS delays of up to 15 minutes; see spill_delayed.go.
		LongFromMs:  earliestSpillDueMs(nowMs, b.limits.Ahead),
		ShortFromMs: earliestSpillDueMs(nowMs, b.limits.shortLeadTime()),
	}
}

// repackBodies inlines evicted bodies whenever it is woken, until ctx ends. To inline a body is to bring it back into
// memory. That is needed before a partition is split. It also frees segments in which only a few bodies are still in
// use: a later eviction writes these bodies into new, dense segments, which completes the repack.
func (b *backlog) repackBodies(ctx context.Context) {
	for b.repackWake.Wait(ctx) {
		if !b.replica.IsLeader() {
			continue
		}
		b.mu.Lock()
		repacks := b.state.Repacks(wastedPerMessage * int64(b.limits.SegmentMessages))
		b.mu.Unlock()
		for i := range repacks {
			if err := b.repack(ctx, &repacks[i]); err != nil {
				b.backOff(ctx, "stored messages could not be repacked; trying again later",
					"partition", repacks[i].Partition.String(), "error", err)
			}
		}
	}
}

// repack inlines the bodies of one partition, batch by batch. It stops when the queue has used up its share of
// memory. It continues after a read error, and returns the last such error at the end.
func (b *backlog) repack(ctx context.Context, r *queue.Repack) error {
	var readErr error
	// r.Next(seq) returns the batch of bodies that follows the sequence number seq.
	for bodies := r.Next(0); len(bodies) > 0 && b.replica.IsLeader(); bodies = r.Next(bodies[len(bodies)-1].Seq) {
		if !b.limits.Budget.Plan().MayInline(r.Partition.Queue) {
			break
		}
		err := b.keeper.ReadBodies(ctx, segmentstore.LackingBodies(bodies))
		if err != nil && !errors.Is(err, segmentstore.ErrBodyMoved) {
			readErr = err // the command is still safe: the state machine ignores bodies that are missing or wrong
		}
		inline := queue.Command{Partition: r.Partition, Kind: queue.KindInline, Inline: &queue.Inline{Bodies: bodies}}
		if _, err := b.proposeAll(ctx, []queue.Command{inline}); err != nil {
			return err
		}
		b.paceIfDiskIsFull(ctx)
	}
	return readErr
}
