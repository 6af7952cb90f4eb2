package moves

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/health"
)

// A move task (SQS: StartMessageMoveTask) moves the messages of a dead-letter queue to other queues, optionally at a
// limited rate. The state machine has no timers, so the leader drives each task by proposing steps. A step marks the
// next messages for a move, and driver.go then transfers them. This file decides when the next step is due.

const (
	// stepInterval is the time between two steps of a task with a rate limit.
	stepInterval = 200 * time.Millisecond
	// stepIntervalMin is the first pause of a task without a rate limit. The pause doubles with each step, up to
	// stepInterval. But it is cancelled as soon as the step's messages are transferred (skipPause). So the task waits only
	// after steps that find nothing, as when the next messages are still coming from disk.
	stepIntervalMin = time.Millisecond
)

const (
	// failedTaskSubject is the subject of the warning for operators that a move task has failed.
	failedTaskSubject = "move task"
	// failedTaskKeep is how long that warning stays, unless this host sees another task begin.
	failedTaskKeep = time.Hour
)

// taskStep says when a move task took its latest step, and how long it pauses after that.
type taskStep struct {
	at    time.Time
	pause time.Duration
}

// dueTasks is given all partitions with a running move task. It returns those whose task is new or has ended its pause,
// and records that they take a step now. It forgets the tasks that have ended.
func (d *Driver) dueTasks(tasks []queue.PartitionID) (due []queue.PartitionID) {
	now := d.cfg.Host.Clock.Now()
	running := map[queue.PartitionID]taskStep{}
	for _, id := range tasks {
		last, known := d.lastSteps[id]
		if !known { // a new task, so the warning about an earlier failed one ends
			d.cfg.Host.Problems.Clear(health.MoveTaskFailed, failedTaskSubject)
		}
		if !known || now.Sub(last.at) >= last.pause {
			due = append(due, id)
			doubled := max(stepIntervalMin, 2*last.pause)
			last = taskStep{at: now, pause: d.pauseOf(id, doubled)}
		}
		running[id] = last
	}
	d.lastSteps = running
	return due
}

// pauseOf returns the pause before the next step of a partition's move task. A task with a rate limit always pauses for
// stepInterval. Any other task gets the wanted pause, but at most stepInterval.
func (d *Driver) pauseOf(id queue.PartitionID, wanted time.Duration) time.Duration {
	d.cfg.Mu.Lock()
	defer d.cfg.Mu.Unlock()
	if d.cfg.State.TaskHasNoRate(id) {
		return min(wanted, stepInterval)
	}
	return stepInterval
}

// skipPause makes the next step of a partition's move task due at once, unless the task has a rate limit.
func (d *Driver) skipPause(id queue.PartitionID) {
	if last, known := d.lastSteps[id]; known {
		d.lastSteps[id] = taskStep{at: last.at, pause: d.pauseOf(id, 0)}
	}
}

// untilNextStep returns the time until the next step of any move task.
func (d *Driver) untilNextStep() time.Duration {
	now := d.cfg.Host.Clock.Now()
	next := stepInterval
	for _, last := range d.lastSteps {
		next = min(next, last.pause-now.Sub(last.at))
	}
	return next
}

// stepTasks proposes a step for the move task of each partition. It stops and returns false if a proposal fails.
func (d *Driver) stepTasks(ctx context.Context, tasks []queue.PartitionID) bool {
	for _, id := range tasks {
		step := queue.Command{Partition: id, Kind: queue.KindMoveTask, MoveTask: &queue.MoveTask{Operation: queue.TaskStep}}
		if _, err := d.replica.Propose(ctx, step.Encode()); err != nil {
			if ctx.Err() == nil {
				d.cfg.Host.Log.Warn("a move task could not continue; trying again later", "slot", d.cfg.Number,
					"partition", id.String(), "error", err)
			}
			return false
		}
	}
	return true
}
