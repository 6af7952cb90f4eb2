package slot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
)

// A move takes a message to another queue: to its dead-letter queue, or to the target of a move task (a redrive). The
// target may be in another slot, so the state machine only marks the message, and gives it a move number. This file is
// the leader's background task that does the rest. It transfers marked messages to their targets, and then proposes
// KindFinishMoves, which removes them here.
//
// The task may stop at any point. backend/queue/move.go explains why no message is then lost or duplicated.

// Mover transfers messages that are marked for a move to their target queues.
type Mover interface {
	// Transfer transfers the first of the messages, and perhaps some that follow it and have the same target. The messages
	// may have different targets. They must all come from one partition, in the order of their move numbers.
	//
	// lastMove is the number of the last move that Transfer has handled. Normally the messages up to that move are now
	// durable in the target queue. But if undeliverable is true, the target queue does not exist, and the messages must
	// stay in their origin.
	//
	// After an error some messages may have been transferred, and it is safe to retry all of them.
	Transfer(ctx context.Context, messages []queue.PendingMove) (lastMove uint64, undeliverable bool, err error)
}

// isDeadLetter reports whether a message moves to its dead-letter queue, and not because of a move task.
func isDeadLetter(move *queue.PendingMove) bool { return move.Moved.SourceARN != "" }

// countingMover is a Mover that counts the messages which have reached dead-letter queues.
type countingMover struct {
	Mover
	deadLetters *atomic.Uint64
}

// Transfer implements Mover.
func (m countingMover) Transfer(ctx context.Context, messages []queue.PendingMove) (lastMove uint64,
	undeliverable bool, err error) {
	lastMove, undeliverable, err = m.Mover.Transfer(ctx, messages)
	if err != nil || undeliverable {
		return lastMove, undeliverable, err
	}
	for i := range messages {
		if isDeadLetter(&messages[i]) && messages[i].Moved.Number <= lastMove {
			m.deadLetters.Add(1)
		}
	}
	return lastMove, false, nil
}

const (
	// idleInterval is how often a slot checks for moves without being woken. A former leader may have left some.
	idleInterval = 5 * time.Second
	// pausedInterval is how often a slot checks whether a backup still pauses moves.
	pausedInterval = 100 * time.Millisecond
	// turnMax is the time after which a partition begins no more transfers, so that other partitions have their turn.
	turnMax = 50 * time.Millisecond
	// failedInterval is the pause before a failed transfer is retried. The slot's other background tasks use it too.
	failedInterval = time.Second
	// transferTimeout bounds one transfer. It leaves time to find a new leader of the target's slot.
	transferTimeout = 10 * time.Second
)

// mover moves a slot's messages to other queues while this host leads the slot. It decides what to move and when, and
// leaves each transfer to a Mover. Only its own task uses its fields.
type mover struct {
	slot   *Slot
	target Mover
	// lastSteps has the latest step of each partition's move task; see move_task.go.
	lastSteps map[queue.PartitionID]taskStep
	// backoffs has the partitions whose target is full or does not exist, or whose message bodies no host can read. They
	// are retried after failedInterval, and other partitions do not wait for them.
	backoffs map[queue.PartitionID]backoff
}

// backoff says when a transfer of a partition has failed. reason is for operators, and may be "".
type backoff struct {
	since  time.Time
	reason string
}

// run executes moves whenever it is woken or its timer fires, until ctx ends.
func (m *mover) run(ctx context.Context) {
	pause := idleInterval
	for {
		timer := m.slot.host.Clock.NewTimer(pause)
		select {
		case <-m.slot.movesWake:
		case <-timer.C():
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
		pause = m.runMoves(ctx)
	}
}

// runMoves transfers messages and advances move tasks for as long as it makes progress. It returns the time after which
// it should be called again.
func (m *mover) runMoves(ctx context.Context) time.Duration {
	s := m.slot
	caughtUp := false
	for s.replica.IsLeader() && ctx.Err() == nil {
		s.mu.Lock()
		tasks := s.state.Tasks()
		pending := s.state.PendingMoves()
		paused := s.state.MovesPaused()
		s.mu.Unlock()
		if paused {
			return pausedInterval
		}
		if len(pending) > 0 && !caughtUp {
			// A new leader may still be replaying its log. It would see moves that were finished long ago, and their
			// target may no longer recognize them as duplicates.
			if s.replica.ReadBarrier(ctx) != nil {
				return failedInterval
			}
			caughtUp = true
			continue
		}

		round := m.transferPending(ctx, pending)
		m.reportWaiting(round.waitReason)
		due := m.dueTasks(tasks) // the move tasks that should now mark their next messages (move_task.go)
		allStepsSucceeded := m.stepTasks(ctx, due)
		switch {
		case round.failed || !allStepsSucceeded:
			return failedInterval
		case round.moved || len(due) > 0: // there may be more to do, so the loop continues at once
		case len(tasks) > 0:
			return m.untilNextStep()
		case len(pending) > 0: // all these partitions are backing off
			return failedInterval
		default:
			return idleInterval
		}
	}
	return idleInterval
}

// transferRound is the outcome of transferPending.
type transferRound struct {
	moved      bool   // a batch has succeeded
	failed     bool   // a batch has failed in a way that should pause all moves
	waitReason string // tells operators why some messages cannot move, or is ""
}

// transferPending transfers one batch for each partition in pending, which is ordered by partition.
func (m *mover) transferPending(ctx context.Context, pending []queue.PendingMove) (round transferRound) {
	s := m.slot
	maps.DeleteFunc(m.backoffs, func(_ queue.PartitionID, b backoff) bool {
		return node.Since(s.host.Clock, b.since) >= failedInterval
	})
	// A target that could not be located is tried only once. Each further lookup would delay the moves to other queues.
	notLocated := map[queue.Target]bool{}
	for len(pending) > 0 {
		id := pending[0].Partition
		target := pending[0].Target
		n := 1
		for n < len(pending) && pending[n].Partition == id {
			n++
		}
		batch := pending[:n]
		pending = pending[n:]

		if b, backsOff := m.backoffs[id]; backsOff || notLocated[target] {
			if round.waitReason == "" {
				round.waitReason = b.reason
			}
			continue
		}
		err := m.transferBatch(ctx, batch)
		if err == nil {
			round.moved = true
			m.skipPause(id) // a move task without a rate limit may mark its next messages at once
			continue
		}

		notLocated[target] = errors.Is(err, backend.ErrLocationUnknown)
		if ctx.Err() == nil && !errors.Is(err, backend.ErrMovesPaused) { // a pause for a backup needs no warning
			s.host.Log.Warn("messages could not be moved to another queue; trying again later", "slot", s.number,
				"partition", id.String(), "target", target.Name, "error", err)
			round.waitReason = fmt.Sprintf("messages cannot be moved to queue %s/%s: %v", target.Account, target.Name, err)
		}
		targetIsFull := backend.IsOverloaded(err) || errors.Is(err, backend.ErrThrottled)
		bodyIsLost := errors.Is(err, segmentstore.ErrMissing)
		if targetIsFull || bodyIsLost {
			m.backoffs[id] = backoff{since: s.host.Clock.Now(), reason: round.waitReason}
		} else {
			round.failed = true
		}
	}
	return round
}

// transferBatch transfers some messages of one partition, and finishes their moves. If their target does not exist, it
// cancels the moves instead, and the messages are visible here again.
func (m *mover) transferBatch(ctx context.Context, messages []queue.PendingMove) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := m.slot.newBodyReader(ctx).read(lackingBodies(messages)); err != nil { // some bodies may be on disk
		return err
	}
	lastMove, undeliverable, err := m.target.Transfer(ctx, messages)
	if err != nil {
		return err
	}
	if undeliverable {
		// Only dead letters back off. A move task does not retry, and its other messages must not wait.
		if isDeadLetter(&messages[0]) {
			m.backoffs[messages[0].Partition] = backoff{since: m.slot.host.Clock.Now()}
		}
		m.reportMissingTarget(&messages[0])
	} else {
		lastMove = m.transferFollowing(ctx, messages, lastMove)
	}

	finish := queue.Command{Partition: messages[0].Partition, Kind: queue.KindFinishMoves,
		FinishMoves: &queue.FinishMoves{Through: lastMove, Cancelled: undeliverable}}
	result, err := m.slot.replica.Propose(ctx, finish.Encode())
	if err == nil && result.(*queue.Result).Code == queue.MovesPaused {
		return backend.ErrMovesPaused
	}
	return err
}

// transferFollowing continues a batch after its first transfer. lastMove is the number of the last move that has
// arrived, and the result is its new value. The remaining messages have other targets. Transferring them now lets one
// KindFinishMoves finish the whole batch.
//
// transferFollowing stops at a failure without reporting it. The next batch begins with the failed move, and handles
// the failure.
//
// The transfers must not overlap: a backup concludes from the arrival of a move that all earlier moves have arrived.
func (m *mover) transferFollowing(ctx context.Context, messages []queue.PendingMove, lastMove uint64) uint64 {
	// The timeout is short, because the messages that have already arrived leave this slot only after the return.
	const timeout = failedInterval
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := m.slot.host.Clock.Now()
	for i := range messages {
		if messages[i].Moved.Number > lastMove && node.Since(m.slot.host.Clock, began) < turnMax {
			next, undeliverable, err := m.target.Transfer(ctx, messages[i:])
			if err != nil || undeliverable {
				break
			}
			lastMove = next
		}
	}
	return lastMove
}

// reportWaiting tells operators why messages cannot move. If reason is "", it clears that warning.
func (m *mover) reportWaiting(reason string) {
	subject := fmt.Sprint("slot ", m.slot.number)
	if reason == "" {
		m.slot.host.Problems.Clear(health.DeliveryWaits, subject)
	} else {
		m.warnOperators(health.DeliveryWaits.Keep(), subject, reason) // Keep is the usual duration of such a warning
	}
}

// reportMissingTarget tells operators that a message stays in its origin because its target does not exist. A host
// keeps only a limited number of warnings. So all queues share two: one for move tasks, and one for dead letters.
func (m *mover) reportMissingTarget(move *queue.PendingMove) {
	source, hasSource := queue.ParseARN(move.Moved.SourceARN) // the moves of a task have no source ARN
	if !hasSource {
		m.slot.host.Problems.NoteFor(failedTaskKeep, health.MoveTaskFailed, failedTaskSubject,
			fmt.Sprintf("a move task has failed, because its destination %s/%s does not exist: start the task again with "+
				"another destination (chasqui dlq redrive --to)", move.Target.Account,
				move.Target.Name))
		return
	}
	m.warnOperators(health.DeliveryWaits.Keep(), "dead letters",
		fmt.Sprintf("dead letters of %s/%s are stuck, because its dead-letter queue %s does not exist: restore it with its "+
			"dead letters (chasqui queue restore), create it, "+
			"or change the RedrivePolicy", source.Account, source.Name, move.Target.Name))
}

// warnOperators shows operators a warning about subject for the duration keep.
func (m *mover) warnOperators(keep time.Duration, subject, text string) {
	m.slot.host.Problems.NoteFor(keep, health.DeliveryWaits, subject, text)
}

const (
	// movesTimeout bounds the wait of AfterMoves, because a target may be down for a long time.
	movesTimeout = time.Second
	// movesInterval is how often AfterMoves polls.
	movesInterval = 2 * time.Millisecond
)

// AfterMoves waits in the background until the pending moves of a partition are finished, but for at most movesTimeout.
// Afterwards it calls done, which must not block. AfterMoves itself returns at once.
//
// A receive may be empty because it has turned the last messages into dead letters. AfterMoves delays the response to
// such a receive, so that the consumer finds these messages in the dead-letter queue, as in SQS.
func (s *Slot) AfterMoves(id queue.PartitionID, done func()) {
	hasMoves := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.state.HasPendingMoves(id)
	}
	if !hasMoves() {
		done()
		return
	}
	started := s.tasks.Go("wait for dead letters", func(ctx context.Context) {
		began := s.host.Clock.Now()
		for hasMoves() && node.Since(s.host.Clock, began) < movesTimeout {
			if node.Wait(ctx, s.host.Clock, movesInterval) != nil {
				break
			}
		}
		done()
	})
	if !started {
		done()
	}
}
