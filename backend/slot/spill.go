package slot

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replication"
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
	// diskFullInterval is the pause between two reloads while a disk is full. Each reload is written to the Raft log. So
	// reloading a long backlog at full speed would use up the space that is reserved for snapshots.
	diskFullInterval = 50 * time.Millisecond
	// notLeaderPause follows a proposal that was rejected with ErrNotLeader. A leader that distrusts its clock rejects
	// proposals at once, but still counts as the leader. Without the pause its tasks would spin.
	notLeaderPause = 50 * time.Millisecond
)

// spillMessages frees memory whenever it is woken, until ctx ends.
func (s *Slot) spillMessages(ctx context.Context) {
	for {
		select {
		case <-s.backlog.spillWake:
		case <-ctx.Done():
			return
		}
		_, err := s.spillToLimits(ctx, math.MaxInt32, s.plannedLimits)
		if err == nil {
			err = s.spillIdle(ctx)
		}
		if err != nil && ctx.Err() == nil {
			s.host.Log.Warn("messages could not be spilled to disk; trying again later", "slot", s.number, "error", err)
			_ = node.Wait(ctx, s.host.Clock, failedInterval) // it fails only if ctx has ended
		}
	}
}

// spillToLimits proposes up to the given number of rounds of spills and evictions, until all partitions are within
// their limits. limitsOf is called with mu held. It returns a partition's limits, or false if it may keep everything.
//
// Nothing is spilled while a disk is full or too slow, because the new segments would stay in memory. interrupted is
// true if the work has stopped for a temporary reason: the disk is too slow, or the commands had no effect, as during a
// leadership transfer.
func (s *Slot) spillToLimits(ctx context.Context, rounds int,
	limitsOf func(id queue.PartitionID, nowMs int64) (queue.Keep, bool)) (interrupted bool, err error) {
	for range rounds {
		if !s.replica.IsLeader() || s.replica.CheckDiskSpace() != nil {
			break
		}
		if s.HasWriteBacklog() {
			return true, nil
		}
		nowMs := s.replica.NowMs()
		s.mu.Lock()
		commands := s.state.PlanSpills(s.unlimitedMemory(), func(id queue.PartitionID) (queue.Keep, bool) {
			return limitsOf(id, nowMs)
		})
		var leaving []queue.PartitionID
		for i := range commands {
			id := commands[i].Partition
			_, hasConsumers := s.backlog.lastReceiveAt[id] // these would keep their next messages in memory
			if commands[i].Kind == queue.KindSpill && !hasConsumers {
				leaving = append(leaving, id)
				s.backlog.goingToDisk[id] = true
			}
		}
		s.mu.Unlock()
		if len(commands) == 0 { // all partitions are within their limits
			break
		}
		messages, err := s.proposeAll(ctx, commands)
		s.resumeReceives(leaving)
		if messages == 0 || err != nil {
			return true, err
		}
	}
	return false, nil
}

// resumeReceives removes partitions from backlog.goingToDisk, and wakes the receives whose messages are in memory.
func (s *Slot) resumeReceives(ids []queue.PartitionID) {
	if len(ids) == 0 {
		return
	}
	now := s.replica.NowMs()
	s.mu.Lock()
	for _, id := range ids {
		delete(s.backlog.goingToDisk, id)
		s.waits.markDirty(id)
	}
	woken := s.wakeDirty(now)
	s.mu.Unlock()
	for _, w := range woken {
		w.wakeUp()
	}
}

// unlimitedMemory returns an amount of memory up to which no partition has to spill, neither for the budget nor for
// Backlog.ResidentMax.
func (s *Slot) unlimitedMemory() int64 {
	const headerBytesMin = queue.HeaderBytes / 2 // far less than any message takes
	return min(s.limits.Budget.Plan().UnlimitedBytes(), int64(s.limits.ResidentMax/4)*headerBytesMin)
}

// plannedLimits returns what the budget lets a partition keep in memory, or false if it may keep everything. The caller
// holds mu.
func (s *Slot) plannedLimits(id queue.PartitionID, nowMs int64) (queue.Keep, bool) {
	allowed, limited := s.limits.Budget.Plan().Keep(s.budgetView(id))
	keep := s.keepLimits(id, nowMs, allowed.Messages, allowed.Bytes)
	// A FIFO partition whose groups in memory are all locked searches its backlog on disk for an unlocked one.
	keep.SearchNeedsMemory = allowed.SearchNeedsMemory
	if limited {
		return keep, true
	}
	// ResidentMax applies even if the budget sets no limit. PlanSpills begins to spill above ResidentMax, and continues
	// down to a quarter of it. So any partition above that quarter may be in the middle of spilling.
	spillsDownTo := s.limits.ResidentMax / 4
	mayBeSpilling := s.state.ResidentMessages(id) > spillsDownTo
	return keep, mayBeSpilling
}

// keepLimits returns the limits for a partition that may keep the given number of messages, and bytes of bodies, in
// memory. The caller holds mu.
func (s *Slot) keepLimits(id queue.PartitionID, nowMs int64, messages int, bytes int64) queue.Keep {
	_, hasConsumers := s.backlog.lastReceiveAt[id]
	return queue.Keep{
		Messages:        min(messages, s.limits.ResidentMax),
		Bodies:          s.limits.ResidentMax,
		Bytes:           bytes,
		SegmentMessages: s.limits.SegmentMessages,
		FreedBytesMin:   min(max(bytes, freedBytesLow), freedBytesHigh),
		HasConsumers:    hasConsumers,
		// Delayed messages are spilled only if they are due at these times or later. The first time is for long delays, and
		// the second for ordinary SQS delays of up to 15 minutes; see spill_delayed.go.
		LongFromMs:  earliestSpillDueMs(nowMs, s.limits.Ahead),
		ShortFromMs: earliestSpillDueMs(nowMs, s.limits.shortLeadTime()),
	}
}

// repackBodies inlines evicted bodies whenever it is woken, until ctx ends. To inline a body is to bring it back into
// memory. That is needed before a partition is split. It also frees segments in which only a few bodies are still in
// use: a later eviction writes these bodies into new, dense segments, which completes the repack.
func (s *Slot) repackBodies(ctx context.Context) {
	for {
		select {
		case <-s.backlog.repackWake:
		case <-ctx.Done():
			return
		}
		if !s.replica.IsLeader() {
			continue
		}
		s.mu.Lock()
		repacks := s.state.Repacks(wastedPerMessage * int64(s.limits.SegmentMessages))
		s.mu.Unlock()
		for i := range repacks {
			if err := s.repack(ctx, &repacks[i]); err != nil && ctx.Err() == nil {
				s.host.Log.Warn("stored messages could not be repacked; trying again later", "slot", s.number, "partition",
					repacks[i].Partition.String(), "error", err)
				_ = node.Wait(ctx, s.host.Clock, failedInterval) // it fails only if ctx has ended
			}
		}
	}
}

// repack inlines the bodies of one partition, batch by batch. It stops when the queue has used up its share of
// memory. It continues after a read error, and returns the last such error at the end.
func (s *Slot) repack(ctx context.Context, r *queue.Repack) error {
	var readErr error
	// r.Next(seq) returns the batch of bodies that follows the sequence number seq.
	for bodies := r.Next(0); len(bodies) > 0 && s.replica.IsLeader(); bodies = r.Next(bodies[len(bodies)-1].Seq) {
		if !s.limits.Budget.Plan().MayInline(r.Partition.Queue) {
			break
		}
		err := s.newBodyReader(ctx).Read(segmentstore.LackingBodies(bodies))
		if err != nil && !errors.Is(err, segmentstore.ErrBodyMoved) {
			readErr = err // the command is still safe: the state machine ignores bodies that are missing or wrong
		}
		inline := queue.Command{Partition: r.Partition, Kind: queue.KindInline, Inline: &queue.Inline{Bodies: bodies}}
		if _, err := s.proposeAll(ctx, []queue.Command{inline}); err != nil {
			return err
		}
		s.paceIfDiskIsFull(ctx)
	}
	return readErr
}

// proposeAll submits all commands at once, so that they can share Raft entries, and waits until they are applied. It
// returns how many messages they have spilled, reloaded or evicted, and the first error. It is not an error if another
// host leads the slot, or if a partition has left the slot or was deleted.
func (s *Slot) proposeAll(ctx context.Context, commands []queue.Command) (messages int, firstErr error) {
	type outcome struct {
		command *queue.Command
		result  any
		err     error
	}
	outcomes := make(chan outcome, len(commands))
	for i := range commands {
		s.replica.Submit(replication.Operation{Data: commands[i].Encode(), Done: func(result any, err error) {
			outcomes <- outcome{command: &commands[i], result: result, err: err}
		}})
	}

	paused := false
	for range commands {
		var o outcome
		select {
		case o = <-outcomes:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		result, _ := o.result.(*queue.Result)
		var err error
		switch {
		case errors.Is(o.err, replication.ErrNotLeader):
			if !paused { // one pause is enough for all commands
				paused = node.Wait(ctx, s.host.Clock, notLeaderPause) == nil
			}
		case o.err != nil:
			err = o.err
		case result.Code == queue.OK:
			messages += countAffected(result)
		case result.Code == queue.NeedSettings:
			// The partition has migrated away. A slot responds like this for a partition that it does not have.
		case result.Code == queue.QueueDropped:
			// The queue was deleted.
		default:
			err = fmt.Errorf("%s of %s was rejected: %s", o.command.Kind, o.command.Partition, result.Code)
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return messages, firstErr
}

// countAffected returns how many messages a command has spilled, reloaded or evicted.
//
// SpilledSeqs lists the messages of a spill or of a reload, and EvictedSeqs those of an eviction. If a reload leaves
// the bodies on disk, it lists the same messages in both. So the lengths must not be added up.
func countAffected(result *queue.Result) int {
	return max(len(result.SpilledSeqs), len(result.EvictedSeqs))
}

// paceIfDiskIsFull waits for diskFullInterval if the slot is out of disk space.
func (s *Slot) paceIfDiskIsFull(ctx context.Context) {
	if s.replica.CheckDiskSpace() != nil {
		_ = node.Wait(ctx, s.host.Clock, diskFullInterval) // it fails only if ctx has ended
	}
}
