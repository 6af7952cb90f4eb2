package slot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replication"
)

// A split hands half of a partition's message groups to a new partition (backend/queue/split.go). If the partition has
// a backlog on disk, the slot's leader takes part in two steps:
//
//  1. Before the catalog adds the partition, the leader reads each segment once, and replicates which of its messages
//     will leave. The partition serves meanwhile.
//  2. When the new settings arrive, the leader proposes KindSplit. Receives wait for this one Raft entry.
//
// The results of step 1 are in the replicated state, so a new leader continues where the previous one stopped.

const (
	// dividesAtOnce is how many segments are divided with one Raft entry.
	dividesAtOnce = 16
	// dividePauseMax bounds the pause between two such entries.
	dividePauseMax = time.Second
	// splitMovesPause is the time between two checks whether the moves that a split waits for have finished.
	splitMovesPause = 20 * time.Millisecond
)

// splits is the part of a slot that works on the splits of its partitions.
type splits struct {
	*core
	started chan struct{}                    // closed when the slot has started
	running map[queue.PartitionID]*splitTask // mu guards it
}

// splitTask is the task that works on the split of one partition.
type splitTask struct {
	err   error // final once ended is closed
	ended chan struct{}
}

// PrepareSplit gives a partition the latest settings from the catalog, and starts step 1. It waits for the end of that
// step, but for at most progressWait. account and name identify the partition's queue.
func (s *Slot) PrepareSplit(ctx context.Context, id queue.PartitionID,
	account, name string) (backend.SplitProgress, error) {
	if err := s.Refresh(ctx, id, account, name); err != nil {
		return backend.SplitProgress{}, err
	}
	s.mu.Lock()
	task := s.splits.startTask(id)
	s.mu.Unlock()

	hasEnded := node.WaitFor(ctx, s.host.Clock, task.ended, progressWait)
	switch {
	case !hasEnded && ctx.Err() != nil:
		return backend.SplitProgress{}, ctx.Err()
	case hasEnded && errors.Is(task.err, segmentstore.ErrMissing):
		return backend.SplitProgress{Blocker: "some of its messages are damaged or missing on all reachable hosts"}, nil
	case hasEnded && task.err != nil:
		return backend.SplitProgress{}, task.err
	}
	return s.splits.progress(id), nil
}

func (sp *splits) progress(id queue.PartitionID) backend.SplitProgress {
	sp.mu.Lock()
	plan, ok := sp.state.SplitPlan(id)
	sp.mu.Unlock()
	switch {
	case !ok:
		return backend.SplitProgress{Blocker: "it is migrating"}
	case plan.Undivided > 0:
		return backend.SplitProgress{SegmentsLeft: plan.Undivided, Segments: plan.Segments}
	case plan.Pending:
		return backend.SplitProgress{Blocker: "its previous split has not finished"}
	case plan.HasMoves:
		return backend.SplitProgress{Blocker: "some of its messages are being moved to another queue"}
	case plan.TooManyIDs:
		blocker := fmt.Sprintf("it has got over %d messages in the last five minutes", queue.SplitDedupMax)
		return backend.SplitProgress{Blocker: blocker}
	}
	return backend.SplitProgress{}
}

// continueIfWaiting starts step 2 if a partition waits for it. The caller holds mu.
func (sp *splits) continueIfWaiting(id queue.PartitionID) {
	if sp.state.SplitWaitsForLeader(id) {
		sp.startTask(id)
	}
}

// startTask returns the running task of a partition, or starts one. The caller holds mu.
func (sp *splits) startTask(id queue.PartitionID) *splitTask {
	if task := sp.running[id]; task != nil {
		return task
	}
	task := &splitTask{ended: make(chan struct{})}
	run := func(ctx context.Context) {
		task.err = sp.runTask(ctx, id)
		close(task.ended)
	}
	if sp.tasks.Go(fmt.Sprintf("slot %d splits a partition", sp.number), run) {
		sp.running[id] = task
	} else {
		task.err = context.Canceled
		close(task.ended)
	}
	return task
}

// runTask divides the segments of a partition and executes its pending splits, while this host is the leader. It
// removes its entry from running.
func (sp *splits) runTask(ctx context.Context, id queue.PartitionID) (err error) {
	select {
	case <-sp.started: // the task may be started while the Raft log is replayed
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		mayContinue := err == nil && ctx.Err() == nil && sp.replica.IsLeader()
		// The task decides to end under the lock, so that continueIfWaiting never relies on a task that has missed a split.
		sp.mu.Lock()
		plan, ok := sp.state.SplitPlan(id)
		done := !mayContinue || !ok || (plan.Undivided == 0 && !plan.Pending)
		if done {
			delete(sp.running, id)
		}
		sp.mu.Unlock()
		if done {
			return err
		}

		switch {
		case plan.Undivided > 0:
			err = sp.divideSegments(ctx, &plan)
		case plan.HasMoves:
			err = node.Wait(ctx, sp.host.Clock, splitMovesPause)
		default:
			err = sp.proposeSplit(ctx, id)
		}
		if err != nil && ctx.Err() == nil {
			sp.warn(ctx, "a partition cannot be split yet", "partition", id.String(), "error", err)
			if plan.Pending { // each rejected receive would start another task
				_ = node.Wait(ctx, sp.host.Clock, failedInterval) // it fails only if ctx has ended
			}
		}
	}
}

// proposeSplit proposes KindSplit. Its result does not matter, because the next plan shows what is left to do.
func (sp *splits) proposeSplit(ctx context.Context, id queue.PartitionID) error {
	command := queue.Command{Partition: id, Kind: queue.KindSplit}
	_, err := sp.replica.Propose(ctx, command.Encode())
	if errors.Is(err, replication.ErrNotLeader) {
		return node.Wait(ctx, sp.host.Clock, notLeaderPause)
	}
	return err
}

// divideSegments reads the undivided segments of a plan, and proposes their divisions. Unless receives are waiting for
// the split, it pauses after each batch for as long as reading it took. That leaves CPU time and the disk to clients.
func (sp *splits) divideSegments(ctx context.Context, plan *queue.SplitPlan) error {
	var batch []queue.Command
	began := sp.host.Clock.Now()
	propose := func() error {
		readTime := node.Since(sp.host.Clock, began)
		if _, err := sp.proposeAll(ctx, batch); err != nil {
			return err
		}
		if !sp.replica.IsLeader() {
			return replication.ErrNotLeader
		}
		sp.paceIfDiskIsFull(ctx)
		if !plan.Pending {
			_ = node.Wait(ctx, sp.host.Clock, min(readTime, dividePauseMax)) // it fails only if ctx has ended
		}
		batch = nil
		began = sp.host.Clock.Now()
		return ctx.Err()
	}
	readRecords := func(segment *queue.Segment) ([]byte, error) { return sp.keeper.ReadIfNeeded(ctx, segment) }
	err := plan.Divide(readRecords, func(c queue.Command) error {
		batch = append(batch, c)
		if len(batch) < dividesAtOnce {
			return nil
		}
		return propose()
	})
	if err == nil {
		err = propose()
	}
	if errors.Is(err, replication.ErrNotLeader) {
		return nil // the next leader continues
	}
	return err
}
