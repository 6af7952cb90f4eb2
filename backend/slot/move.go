package slot

import (
	"context"
	"errors"
	"fmt"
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

// mover moves a slot's messages to other queues while this host leads the slot. Its own task decides what to move and
// when, and starts another task for each batch. A batch uses only the fields slot, target and ended.
type mover struct {
	slot   *Slot
	target Mover
	// lastSteps has the latest step of each partition's move task; see move_task.go.
	lastSteps map[queue.PartitionID]taskStep
	// turns decides which partitions transfer a batch; see move_turns.go.
	turns turns
	// ended gets the outcome of each batch. It has space for all that can run at a time.
	ended chan batchOutcome
}

func newMover(s *Slot, target Mover) *mover {
	return &mover{slot: s, target: target, turns: turns{}, ended: make(chan batchOutcome, batchesMax)}
}

// batchOutcome is the result of transferBatch.
type batchOutcome struct {
	partition queue.PartitionID
	target    queue.Target
	// deadLettersStay is true if the messages are visible again, because their dead-letter queue does not exist.
	deadLettersStay bool
	err             error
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

// runMoves starts the batches that may begin, and advances the move tasks that are due. It returns the time after which
// it should be called again. The end of a batch wakes the mover earlier.
func (m *mover) runMoves(ctx context.Context) time.Duration {
	s := m.slot
	// caughtUp says that a command of this call, or of a batch that has just ended, was applied.
	caughtUp := false
	for s.replica.IsLeader() && ctx.Err() == nil {
		if m.collectOutcomes(ctx) {
			caughtUp = true
		}
		s.mu.Lock()
		tasks := s.state.Tasks()
		pending := s.state.NextMoves()
		paused := s.state.MovesPaused()
		s.mu.Unlock()
		if paused {
			return pausedInterval
		}
		chosen := m.turns.choose(pending, s.host.Clock.Now())
		if len(chosen) > 0 && !caughtUp {
			// A new leader may still be replaying its log. It would see moves that were finished long ago, and their
			// target may no longer recognize them as duplicates.
			if s.replica.ReadBarrier(ctx) != nil {
				return failedInterval
			}
			caughtUp = true
			continue
		}

		for _, id := range chosen {
			m.startBatch(id)
		}
		m.reportWaiting(m.turns.waitReason(pending))
		due := m.dueTasks(tasks) // the move tasks that should now mark their next messages (move_task.go)
		allStepsSucceeded := m.stepTasks(ctx, due)
		switch {
		case !allStepsSucceeded:
			return failedInterval
		case len(due) > 0: // there may be new moves, so the loop continues at once
			caughtUp = true
		case len(tasks) > 0:
			return m.untilNextStep()
		case len(pending) > 0: // some of these partitions may be backing off
			return failedInterval
		default:
			return idleInterval
		}
	}
	return idleInterval
}

// startBatch transfers the next messages of a partition in a task of its own, so that no other partition waits for
// their target.
func (m *mover) startBatch(id queue.PartitionID) {
	s := m.slot
	s.mu.Lock()
	messages := s.state.PendingMovesOf(id)
	s.mu.Unlock()
	if len(messages) == 0 { // they have just been purged, or have left with their partition
		return
	}
	m.turns.begin(id)
	s.tasks.Go(fmt.Sprintf("slot %d moves messages", s.number), func(ctx context.Context) {
		undeliverable, err := m.transferBatch(ctx, messages)
		// Only dead letters back off. A move task does not retry, and its other messages must not wait.
		deadLettersStay := undeliverable && isDeadLetter(&messages[0])
		m.ended <- batchOutcome{partition: id, target: messages[0].Target, deadLettersStay: deadLettersStay, err: err}
		signal(s.movesWake)
	})
}

// collectOutcomes ends the turns of the batches that have ended, and reports whether any has succeeded.
func (m *mover) collectOutcomes(ctx context.Context) (anySucceeded bool) {
	s := m.slot
	for len(m.ended) > 0 {
		o := <-m.ended
		now := s.host.Clock.Now()
		switch {
		case o.err == nil && o.deadLettersStay:
			anySucceeded = true
			m.turns.fail(o.partition, now, "")
		case o.err == nil:
			anySucceeded = true
			m.turns.succeed(o.partition, now)
			m.skipPause(o.partition) // a move task without a rate limit may mark its next messages at once
		case ctx.Err() != nil || errors.Is(o.err, backend.ErrMovesPaused): // a pause for a backup needs no warning
			m.turns.fail(o.partition, now, "")
		default:
			s.host.Log.Warn("messages could not be moved to another queue; trying again later", "slot", s.number,
				"partition", o.partition.String(), "target", o.target.Name, "error", o.err)
			reason := fmt.Sprintf("messages cannot be moved to queue %s/%s: %v", o.target.Account, o.target.Name, o.err)
			m.turns.fail(o.partition, now, reason)
		}
	}
	return anySucceeded
}

// transferBatch transfers some messages of one partition, and finishes their moves. If their target does not exist, it
// cancels the moves instead, and the messages are visible here again. undeliverable is then true.
func (m *mover) transferBatch(ctx context.Context, messages []queue.PendingMove) (undeliverable bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	// Some bodies may be on disk.
	if err := m.slot.newBodyReader(ctx).Read(segmentstore.LackingBodies(messages)); err != nil {
		return false, err
	}
	lastMove, undeliverable, err := m.target.Transfer(ctx, messages)
	if err != nil {
		return false, err
	}
	if undeliverable {
		m.reportMissingTarget(&messages[0])
	} else {
		lastMove = m.transferFollowing(ctx, messages, lastMove)
	}

	finish := queue.Command{Partition: messages[0].Partition, Kind: queue.KindFinishMoves,
		FinishMoves: &queue.FinishMoves{Through: lastMove, Cancelled: undeliverable}}
	result, err := m.slot.replica.Propose(ctx, finish.Encode())
	if err == nil && result.(*queue.Result).Code == queue.MovesPaused {
		return false, backend.ErrMovesPaused
	}
	return undeliverable, err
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
