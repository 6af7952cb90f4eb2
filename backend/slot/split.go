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
	task := s.startSplitTask(id)
	s.mu.Unlock()

	timer := s.host.Clock.NewTimer(progressWait)
	defer timer.Stop()
	select {
	case <-task.ended:
		if errors.Is(task.err, segmentstore.ErrMissing) {
			return backend.SplitProgress{Blocker: "some of its messages are damaged or missing on all reachable hosts"}, nil
		}
		if task.err != nil {
			return backend.SplitProgress{}, task.err
		}
	case <-timer.C():
	case <-ctx.Done():
		return backend.SplitProgress{}, ctx.Err()
	}
	return s.splitProgress(id), nil
}

func (s *Slot) splitProgress(id queue.PartitionID) backend.SplitProgress {
	plan, ok := s.splitPlan(id)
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

func (s *Slot) splitPlan(id queue.PartitionID) (queue.SplitPlan, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.SplitPlan(id)
}

// continueSplit starts step 2 if a partition waits for it. The caller holds mu.
func (s *Slot) continueSplit(id queue.PartitionID) {
	if s.state.SplitWaitsForLeader(id) {
		s.startSplitTask(id)
	}
}

// startSplitTask returns the running task of a partition, or starts one. The caller holds mu.
func (s *Slot) startSplitTask(id queue.PartitionID) *splitTask {
	if running := s.splitTasks[id]; running != nil {
		return running
	}
	task := &splitTask{ended: make(chan struct{})}
	run := func(ctx context.Context) {
		task.err = s.runSplitTask(ctx, id)
		close(task.ended)
	}
	if s.tasks.Go(fmt.Sprintf("slot %d splits a partition", s.number), run) {
		s.splitTasks[id] = task
	} else {
		task.err = context.Canceled
		close(task.ended)
	}
	return task
}

// runSplitTask divides the segments of a partition and executes its pending splits, while this host is the leader. It
// removes its entry from splitTasks.
func (s *Slot) runSplitTask(ctx context.Context, id queue.PartitionID) (err error) {
	select {
	case <-s.started: // the task may be started while the Raft log is replayed
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		mayContinue := err == nil && ctx.Err() == nil && s.replica.IsLeader()
		// The task decides to end under the lock, so that continueSplit never relies on a task that has missed a split.
		s.mu.Lock()
		plan, ok := s.state.SplitPlan(id)
		done := !mayContinue || !ok || (plan.Undivided == 0 && !plan.Pending)
		if done {
			delete(s.splitTasks, id)
		}
		s.mu.Unlock()
		if done {
			return err
		}

		switch {
		case plan.Undivided > 0:
			err = s.divideSegments(ctx, &plan)
		case plan.HasMoves:
			err = node.Wait(ctx, s.host.Clock, splitMovesPause)
		default:
			err = s.proposeSplit(ctx, id)
		}
		if err != nil && ctx.Err() == nil {
			s.host.Log.Warn("a partition cannot be split yet", "slot", s.number, "partition", id.String(), "error", err)
			if plan.Pending { // each rejected receive would start another task
				_ = node.Wait(ctx, s.host.Clock, failedInterval) // it fails only if ctx has ended
			}
		}
	}
}

// proposeSplit proposes KindSplit. Its result does not matter, because the next plan shows what is left to do.
func (s *Slot) proposeSplit(ctx context.Context, id queue.PartitionID) error {
	command := queue.Command{Partition: id, Kind: queue.KindSplit}
	_, err := s.replica.Propose(ctx, command.Encode())
	if errors.Is(err, replication.ErrNotLeader) {
		return node.Wait(ctx, s.host.Clock, notLeaderPause)
	}
	return err
}

// divideSegments reads the undivided segments of a plan, and proposes their divisions. Unless receives are waiting for
// the split, it pauses after each batch for as long as reading it took. That leaves CPU time and the disk to clients.
func (s *Slot) divideSegments(ctx context.Context, plan *queue.SplitPlan) error {
	var batch []queue.Command
	began := s.host.Clock.Now()
	propose := func() error {
		readTime := node.Since(s.host.Clock, began)
		if _, err := s.proposeAll(ctx, batch); err != nil {
			return err
		}
		if !s.replica.IsLeader() {
			return replication.ErrNotLeader
		}
		s.paceIfDiskIsFull(ctx)
		if !plan.Pending {
			_ = node.Wait(ctx, s.host.Clock, min(readTime, dividePauseMax)) // it fails only if ctx has ended
		}
		batch = nil
		began = s.host.Clock.Now()
		return ctx.Err()
	}
	readRecords := func(segment *queue.Segment) ([]byte, error) { return s.readUnlessConsumed(ctx, segment) }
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

// readUnlessConsumed returns the records of a segment, or nil if they are unreadable because the state has dropped it.
func (s *Slot) readUnlessConsumed(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	if records, err := s.recordsOf(segment); err == nil {
		return records, nil
	}
	s.mu.Lock()
	_, stillNeeded := s.state.HasSegment(segment)
	s.mu.Unlock()
	if !stillNeeded {
		return nil, nil
	}
	return s.fetchSegment(ctx, segment)
}
