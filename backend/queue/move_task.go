package queue

import (
	"maps"
	"slices"
	"strings"
)

// A message move task (SQS: StartMessageMoveTask) empties a dead-letter queue at a given rate. It moves all messages to
// one target queue, or each message back to the queue that it came from. move.go describes how a single message moves.
// Each partition of the queue runs its own part of the task, with its share of the rate. The slot's leader proposes
// TaskStep commands, and each of them marks more messages for a move. A new leader therefore continues the task where
// the old one stopped.
//
// A message that was sent directly to the dead-letter queue has no queue to go back to. A task without a target skips
// such messages, and fails when no others are left. On a FIFO queue it still moves the later messages of the same
// message group. That keeps their order, because the skipped message was never in the queue that they return to.
//
// A task that has to skip SkippedMax messages fails at once, without moving the later ones. Otherwise each of its steps
// would scan a long backlog.
//
// A task with a ReturnPolicy (move_returns.go) also skips the messages that it does not select, and those that came
// from a queue that has been deleted. It may skip PolicySkippedMax messages instead of SkippedMax.

// milliPerMove is one move in the unit of the rate limit, which counts thousandths of a message.
const milliPerMove = 1000

// TaskID identifies a task in all partitions of a queue.
type TaskID [16]byte

// MoveTask is the payload of KindMoveTask.
type MoveTask struct {
	Operation TaskOperation
	// ID names the task to start or cancel.
	ID TaskID
	// Target is the queue that a new task moves messages to. If it is zero, each message returns to the queue that it
	// came from.
	Target Target
	// RateMilli limits the rate of a new task, in thousandths of a message per second. 0 is no limit.
	RateMilli uint32
	// ReturnPolicy, if not nil, makes a new task treat each message according to the queue that it came from.
	ReturnPolicy *ReturnPolicy
}

// TaskOperation says what a MoveTask command does. The numbers are part of the wire and journal format.
type TaskOperation uint8

const (
	// TaskStart starts a task. The result is TaskRunning if another one is running.
	TaskStart TaskOperation = iota + 1
	// TaskCancel ends a running task. The result is NoSuchTask if no task with this id is running.
	TaskCancel
	// TaskStep continues the running task, if there is one.
	TaskStep
	// TaskList returns the tasks.
	TaskList
)

// TaskStatus is the state of a task.
type TaskStatus uint8

// The states of a task. The numbers are part of the wire and snapshot formats.
const (
	TaskRunningStatus TaskStatus = iota
	TaskCompleted
	TaskCancelled
	TaskFailed
)

// TaskState is the state of a task in one partition.
type TaskState struct {
	ID        TaskID
	Status    TaskStatus
	Target    Target
	RateMilli uint32
	StartedMs int64
	// ToMove is how many messages were visible at the start, and Moved how many have moved since.
	ToMove, Moved uint64
	// Failure says why the task has failed.
	Failure string

	// The rate limit is a token bucket. creditMilli is its content, in thousandths of a message, and stepMs is when it was
	// last refilled.
	creditMilli, stepMs int64
	// policy is MoveTask.ReturnPolicy while the task runs, and nil afterwards.
	policy *ReturnPolicy
}

// The reasons why tasks fail, in the words of SQS.
const (
	failureNoQueue  = "AWS.SimpleQueueService.NonExistentQueue"
	failureNoSource = "CouldNotDetermineMessageSource"
)

// moveTask handles the task operations that come from clients. legacy is Command.Legacy.
func (p *partition) moveTask(c *MoveTask, legacy bool) *Result {
	switch c.Operation {
	case TaskStart:
		return p.startTask(c, legacy)
	case TaskCancel:
		t := p.runningTask()
		if t == nil || t.ID != c.ID {
			return &Result{Code: NoSuchTask}
		}
		p.endTask(TaskCancelled, "")
	case TaskList:
		return &Result{Tasks: append([]TaskState(nil), p.tasks...)}
	}
	return &Result{}
}

// startTask starts a task. Starting the running task again does nothing, but was an error in older releases (legacy).
func (p *partition) startTask(c *MoveTask, legacy bool) *Result {
	if running := p.runningTask(); running != nil {
		if running.ID == c.ID && !legacy {
			return &Result{}
		}
		return &Result{Code: TaskRunning}
	}
	visibleInMemory := p.notInFlight() - p.delayedCount
	started := TaskState{
		ID: c.ID, Target: c.Target, RateMilli: c.RateMilli, StartedMs: p.clockMs, stepMs: p.clockMs,
		ToMove: uint64(visibleInMemory + p.spilledVisible()), policy: c.ReturnPolicy,
	}
	// The list is copied because a result or snapshot may have the old one.
	tasks := append([]TaskState{started}, p.tasks...)
	p.tasks = tasks[:min(len(tasks), TasksMax)]
	return &Result{}
}

// runningTask returns the running move task, which is always the newest, or nil.
func (p *partition) runningTask() *TaskState {
	if len(p.tasks) > 0 && p.tasks[0].Status == TaskRunningStatus {
		return &p.tasks[0]
	}
	return nil
}

// endTask ends the running task.
func (p *partition) endTask(status TaskStatus, failure string) {
	p.changeTask(func(t *TaskState) {
		t.Status = status
		t.Failure = failure
		t.policy = nil
	})
}

// changeTask applies change to the newest task. It copies the list first, because a snapshot may share it. So pointers
// from earlier calls of runningTask are outdated afterwards.
func (p *partition) changeTask(change func(t *TaskState)) {
	p.tasks = append([]TaskState(nil), p.tasks...)
	change(&p.tasks[0])
}

// executeTaskStep handles a TaskStep. It returns nil for the other operations, which come from clients.
func (s *State) executeTaskStep(p *partition, c *Command) *Result {
	switch {
	case c.MoveTask.Operation != TaskStep:
		return nil
	case p.splitPending():
		return &Result{Code: Misrouted}
	}
	return &Result{MovesStarted: p.stepTask()}
}

// stepTask starts as many moves as the rate allows, and returns them. It ends the task when no message is left that it
// can move.
func (p *partition) stepTask() (started []StartedMove) {
	if p.runningTask() == nil {
		return nil
	}
	limit := 0
	p.changeTask(func(t *TaskState) { limit = t.refillCredit(p.clockMs) })
	t := p.runningTask()
	limit = min(limit, OutgoingMax-p.moves.Len()) // at most OutgoingMax moves may be unfinished

	for limit > 0 {
		next := p.nextVisible(limit, p.taskFilter(t))
		if len(next) == 0 {
			break
		}
		for _, m := range next {
			target, ok := m.targetFor(t)
			if !ok { // only with oldRules.taskFailsWithoutOrigin
				p.endTask(TaskFailed, failureNoSource)
				return started
			}
			p.startMove(m, move{number: p.lastMove + 1, target: target}) // without a source ARN, it arrives as a new message
			started = append(started, StartedMove{Number: p.lastMove, Seq: m.seq, MessageID: m.content.MessageID})
			p.changeTask(func(t *TaskState) { t.creditMilli -= milliPerMove })
			t = p.runningTask() // changeTask has replaced it by a copy
			limit--
		}
	}
	p.endTaskIfDone()
	return started
}

// endTaskIfDone ends the running task, if there is one, when no message is left that it can move.
func (p *partition) endTaskIfDone() {
	t := p.runningTask()
	if t == nil || p.moves.Len() > 0 { // a task ends only after all its moves are finished
		return
	}
	filter := p.taskFilter(t)
	if len(p.nextVisible(1, filter)) > 0 {
		return
	}
	// During that search, the filter has counted the messages that it skipped. If the count has reached the scan limit,
	// the task does not wait for the messages on disk.
	if p.spilledVisible() > 0 && !filter.ScanLimitReached() {
		return // more messages will be reloaded from disk
	}
	if p.anyTenantAtLimit() {
		return // its messages can move once it has fewer in flight
	}

	// Skipped messages normally make the task fail. The exception is a task that moves only the messages from certain
	// queues, because it skips the others on purpose. But even that task fails if it has reached the scan limit.
	switch {
	case t.selectsByOrigin() && !filter.ScanLimitReached():
		p.endTask(TaskCompleted, "")
	case filter != nil && filter.skipped > 0:
		p.endTask(TaskFailed, t.skipFailure())
	default:
		p.endTask(TaskCompleted, "")
	}
}

// taskFilter returns a filter that skips the messages that task t cannot move. A nil filter accepts all messages.
func (p *partition) taskFilter(t *TaskState) *ReceiveFilter {
	if p.old.taskFailsWithoutOrigin {
		return nil
	}
	return &ReceiveFilter{task: t}
}

// nextVisible returns up to limit visible messages that the filter accepts, in the order in which a receive would
// deliver them.
func (p *partition) nextVisible(limit int, filter *ReceiveFilter) []message {
	if p.settings.FIFO {
		return p.takeFIFO(limit, filter)
	}
	return p.takeStandard(limit, filter)
}

// refillCredit refills the task's token bucket, and returns how many moves may start now. The bucket holds at most one
// second's worth of moves, but at least one move. So a task catches up after a moment in which the leader was busy, but
// not after a longer time without a leader.
func (t *TaskState) refillCredit(nowMs int64) (movesAllowed int) {
	if t.RateMilli == 0 {
		t.creditMilli = 0 // no rate limit; this only undoes the deductions of stepTask
		return OutgoingMax
	}
	t.creditMilli += (nowMs - t.stepMs) * int64(t.RateMilli) / 1000
	capacityMilli := max(int64(t.RateMilli), milliPerMove)
	t.creditMilli = min(t.creditMilli, capacityMilli)
	t.stepMs = nowMs
	return int(t.creditMilli / milliPerMove)
}

// Tasks returns the partitions in which a move task is running, in order.
func (s *State) Tasks() []PartitionID {
	var list []PartitionID
	for _, id := range slices.SortedFunc(maps.Keys(s.partitionsWithMoves), PartitionID.Compare) {
		if s.partitions[id].runningTask() != nil {
			list = append(list, id)
		}
	}
	return list
}

// TaskHasNoRate reports whether partition id runs a move task without a rate limit.
func (s *State) TaskHasNoRate(id PartitionID) bool {
	p := s.partition(id)
	return p != nil && p.runningTask() != nil && p.runningTask().RateMilli == 0
}

// ParseARN returns the queue for an ARN of the form arn:aws:sqs:region:account:name, or false for any other text.
func ParseARN(arn string) (Target, bool) {
	parts := strings.Split(arn, ":")
	if len(parts) != 6 || parts[0] != "arn" || parts[2] != "sqs" {
		return Target{}, false
	}
	target := Target{Account: parts[4], Name: parts[5]}
	if target.Account == "" || target.Name == "" {
		return Target{}, false
	}
	return target, true
}

// countTaskMove counts a message that the newest task has moved. The task may have ended, because messages can still be
// on their way when a task is cancelled.
func (p *partition) countTaskMove() {
	if len(p.tasks) > 0 {
		p.changeTask(func(t *TaskState) { t.Moved++ })
	}
}

// failTaskOnDelete ends the running task, if there is one, when the queue is deleted. Nobody could cancel the task
// afterwards, and the queue should still have its messages if it is restored.
func (p *partition) failTaskOnDelete() {
	if p.runningTask() != nil {
		p.endTask(TaskFailed, failureNoQueue)
	}
}

// failTaskOnMissingTarget ends the running task, if there is one, because its target no longer exists.
func (p *partition) failTaskOnMissingTarget() {
	if p.runningTask() != nil {
		p.endTask(TaskFailed, failureNoQueue)
	}
}
