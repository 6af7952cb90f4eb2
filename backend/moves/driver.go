// Package moves takes the messages of a slot to other queues: to their dead-letter queue, or to the target of a move
// task (a redrive).
//
// The target may be in another slot, so the state machine only marks a message, and gives it a move number. The
// leader's [Driver] does the rest. It transfers marked messages to their targets, and then proposes KindFinishMoves,
// which removes them here. It may stop at any point. backend/queue/move.go explains why no message is then lost or
// duplicated.
//
//	driver.go   transferring messages
//	turns.go    sharing the transfers among partitions
//	task.go     pacing move tasks (SQS: StartMessageMoveTask)
package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/wakeup"
)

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

const (
	// idleInterval is how often a slot checks for moves without being woken. A former leader may have left some.
	idleInterval = 5 * time.Second
	// pausedInterval is how often a slot checks whether a backup still pauses moves.
	pausedInterval = 100 * time.Millisecond
	// turnMax is the time after which a partition begins no more transfers, so that other partitions have their turn.
	turnMax = 50 * time.Millisecond
	// failedInterval is the pause before a failed transfer is retried.
	failedInterval = time.Second
	// transferTimeout bounds one transfer. It leaves time to find a new leader of the target's slot.
	transferTimeout = 10 * time.Second
)

// State is what a Driver needs of queue.State, which documents the methods. They are called with Config.Mu held.
type State interface {
	NextMoves() []queue.NextMove
	PendingMovesOf(queue.PartitionID) []queue.PendingMove
	MovesPaused() bool
	Tasks() []queue.PartitionID
	TaskHasNoRate(queue.PartitionID) bool
}

// Replica is what a Driver needs of replication.Replica.
type Replica interface {
	IsLeader() bool
	ReadBarrier(context.Context) error
	Propose(ctx context.Context, command []byte) (result any, err error)
}

// Config connects a Driver to its slot.
type Config struct {
	Host   node.Host
	Tasks  *node.Tasks // runs the background tasks
	Number uint16      // of the slot
	// Mu is the lock under which the slot applies Raft entries to State.
	Mu    *sync.Mutex
	State State
	// ReadBodies gives messages their evicted bodies.
	ReadBodies func(context.Context, []queue.Evictable) error
}

// Driver moves a slot's messages to other queues while this host leads the slot. Its own task decides what to move and
// when, and starts another task for each batch.
type Driver struct {
	cfg         Config
	replica     Replica
	target      Mover
	wake        wakeup.Signal
	deadLetters atomic.Uint64
	// ended gets the outcome of each batch. It has space for all that can run at a time.
	ended chan batchOutcome

	// Only the Driver's own task uses these fields.
	lastSteps map[queue.PartitionID]taskStep // the latest step of each partition's move task
	turns     turns
}

// New returns a Driver that moves nothing until Start is called.
func New(cfg Config) *Driver {
	return &Driver{cfg: cfg, wake: wakeup.New(), turns: turns{}, ended: make(chan batchOutcome, batchesMax)}
}

// Start starts the Driver's task, which transfers messages through target.
func (d *Driver) Start(replica Replica, target Mover) {
	d.replica = replica
	d.target = target
	d.cfg.Tasks.Go(fmt.Sprintf("slot %d redrive", d.cfg.Number), d.run)
}

// Wake tells the Driver that messages may have to move. It does not block.
func (d *Driver) Wake() { d.wake.Notify() }

// DeadLetters returns how many messages the Driver has moved to dead-letter queues.
func (d *Driver) DeadLetters() uint64 { return d.deadLetters.Load() }

// batchOutcome is the result of transferBatch.
type batchOutcome struct {
	partition queue.PartitionID
	target    queue.Target
	// deadLettersStay is true if the messages are visible again, because their dead-letter queue does not exist.
	deadLettersStay bool
	err             error
}

// run executes moves whenever it is woken or its timer fires, until ctx ends.
func (d *Driver) run(ctx context.Context) {
	pause := idleInterval
	for {
		node.WaitFor(ctx, d.cfg.Host.Clock, d.wake, pause)
		if ctx.Err() != nil {
			return
		}
		pause = d.runMoves(ctx)
	}
}

// runMoves starts the batches that may begin, and advances the move tasks that are due. It returns the time after which
// it should be called again. The end of a batch wakes the Driver earlier.
func (d *Driver) runMoves(ctx context.Context) time.Duration {
	// caughtUp says that a command of this call, or of a batch that has just ended, was applied.
	caughtUp := false
	for d.replica.IsLeader() && ctx.Err() == nil {
		if d.collectOutcomes(ctx) {
			caughtUp = true
		}
		d.cfg.Mu.Lock()
		tasks := d.cfg.State.Tasks()
		pending := d.cfg.State.NextMoves()
		paused := d.cfg.State.MovesPaused()
		d.cfg.Mu.Unlock()
		if paused {
			return pausedInterval
		}
		chosen := d.turns.choose(pending, d.cfg.Host.Clock.Now())
		if len(chosen) > 0 && !caughtUp {
			// A new leader may still be replaying its log. It would see moves that were finished long ago, and their
			// target may no longer recognize them as duplicates.
			if d.replica.ReadBarrier(ctx) != nil {
				return failedInterval
			}
			caughtUp = true
			continue
		}

		for _, id := range chosen {
			d.startBatch(id)
		}
		d.reportWaiting(d.turns.waitReason(pending))
		due := d.dueTasks(tasks) // the move tasks that should now mark their next messages (task.go)
		allStepsSucceeded := d.stepTasks(ctx, due)
		switch {
		case !allStepsSucceeded:
			return failedInterval
		case len(due) > 0: // there may be new moves, so the loop continues at once
			caughtUp = true
		case len(tasks) > 0:
			return d.untilNextStep()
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
func (d *Driver) startBatch(id queue.PartitionID) {
	d.cfg.Mu.Lock()
	messages := d.cfg.State.PendingMovesOf(id)
	d.cfg.Mu.Unlock()
	if len(messages) == 0 { // they have just been purged, or have left with their partition
		return
	}
	d.turns.begin(id)
	d.cfg.Tasks.Go(fmt.Sprintf("slot %d moves messages", d.cfg.Number), func(ctx context.Context) {
		undeliverable, err := d.transferBatch(ctx, messages)
		// Only dead letters back off. A move task does not retry, and its other messages must not wait.
		deadLettersStay := undeliverable && isDeadLetter(&messages[0])
		d.ended <- batchOutcome{partition: id, target: messages[0].Target, deadLettersStay: deadLettersStay, err: err}
		d.wake.Notify()
	})
}

// collectOutcomes ends the turns of the batches that have ended, and reports whether any has succeeded.
func (d *Driver) collectOutcomes(ctx context.Context) (anySucceeded bool) {
	for len(d.ended) > 0 {
		o := <-d.ended
		now := d.cfg.Host.Clock.Now()
		switch {
		case o.err == nil && o.deadLettersStay:
			anySucceeded = true
			d.turns.fail(o.partition, now, "")
		case o.err == nil:
			anySucceeded = true
			d.turns.succeed(o.partition, now)
			d.skipPause(o.partition) // a move task without a rate limit may mark its next messages at once
		case ctx.Err() != nil || errors.Is(o.err, backend.ErrMovesPaused): // a pause for a backup needs no warning
			d.turns.fail(o.partition, now, "")
		default:
			d.cfg.Host.Log.Warn("messages could not be moved to another queue; trying again later", "slot", d.cfg.Number,
				"partition", o.partition.String(), "target", o.target.Name, "error", o.err)
			reason := fmt.Sprintf("messages cannot be moved to queue %s/%s: %v", o.target.Account, o.target.Name, o.err)
			d.turns.fail(o.partition, now, reason)
		}
	}
	return anySucceeded
}

// transferBatch transfers some messages of one partition, and finishes their moves. If their target does not exist, it
// cancels the moves instead, and the messages are visible here again. undeliverable is then true.
func (d *Driver) transferBatch(ctx context.Context, messages []queue.PendingMove) (undeliverable bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	// Some bodies may be on disk.
	if err := d.cfg.ReadBodies(ctx, segmentstore.LackingBodies(messages)); err != nil {
		return false, err
	}
	lastMove, undeliverable, err := d.transfer(ctx, messages)
	if err != nil {
		return false, err
	}
	if undeliverable {
		d.reportMissingTarget(&messages[0])
	} else {
		lastMove = d.transferFollowing(ctx, messages, lastMove)
	}

	finish := queue.Command{Partition: messages[0].Partition, Kind: queue.KindFinishMoves,
		FinishMoves: &queue.FinishMoves{Through: lastMove, Cancelled: undeliverable}}
	result, err := d.replica.Propose(ctx, finish.Encode())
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
func (d *Driver) transferFollowing(ctx context.Context, messages []queue.PendingMove, lastMove uint64) uint64 {
	// The timeout is short, because the messages that have already arrived leave this slot only after the return.
	const timeout = failedInterval
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := d.cfg.Host.Clock.Now()
	for i := range messages {
		if messages[i].Moved.Number > lastMove && node.Since(d.cfg.Host.Clock, began) < turnMax {
			next, undeliverable, err := d.transfer(ctx, messages[i:])
			if err != nil || undeliverable {
				break
			}
			lastMove = next
		}
	}
	return lastMove
}

// transfer calls Mover.Transfer, and counts the messages that have reached dead-letter queues.
func (d *Driver) transfer(ctx context.Context, messages []queue.PendingMove) (lastMove uint64, undeliverable bool,
	err error) {
	lastMove, undeliverable, err = d.target.Transfer(ctx, messages)
	if err != nil || undeliverable {
		return lastMove, undeliverable, err
	}
	for i := range messages {
		if isDeadLetter(&messages[i]) && messages[i].Moved.Number <= lastMove {
			d.deadLetters.Add(1)
		}
	}
	return lastMove, false, nil
}

// reportWaiting tells operators why messages cannot move. If reason is "", it clears that warning.
func (d *Driver) reportWaiting(reason string) {
	subject := fmt.Sprint("slot ", d.cfg.Number)
	if reason == "" {
		d.cfg.Host.Problems.Clear(health.DeliveryWaits, subject)
	} else {
		d.cfg.Host.Problems.NoteFor(health.DeliveryWaits.Keep(), health.DeliveryWaits, subject, reason)
	}
}

// reportMissingTarget tells operators that a message stays in its origin because its target does not exist. A host
// keeps only a limited number of warnings. So all queues share two: one for move tasks, and one for dead letters.
func (d *Driver) reportMissingTarget(move *queue.PendingMove) {
	source, hasSource := queue.ParseARN(move.Moved.SourceARN) // the moves of a task have no source ARN
	if !hasSource {
		d.cfg.Host.Problems.NoteFor(failedTaskKeep, health.MoveTaskFailed, failedTaskSubject,
			fmt.Sprintf("a move task has failed, because its destination %s/%s does not exist: start the task again with "+
				"another destination (chasqui dlq redrive --to)", move.Target.Account,
				move.Target.Name))
		return
	}
	d.cfg.Host.Problems.NoteFor(health.DeliveryWaits.Keep(), health.DeliveryWaits, "dead letters",
		fmt.Sprintf("dead letters of %s/%s are stuck, because its dead-letter queue %s does not exist: restore it with its "+
			"dead letters (chasqui queue restore), create it, "+
			"or change the RedrivePolicy", source.Account, source.Name, move.Target.Name))
}
