package slot

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/segmentkeeper"
	"chasqui/node"
	"chasqui/node/replication"
)

// core is what the parts of a Slot share: the replicated state, its lock, and the means to propose commands. A part has
// a core instead of the Slot, so it can reach only those other parts that it names in its own fields.
type core struct {
	host     node.Host
	number   uint16
	tasks    *node.Tasks
	limits   Backlog
	migrator Migrator
	replica  *replication.Replica
	keeper   *segmentkeeper.Keeper

	mu    sync.Mutex // guards state, and the fields of the parts that say so; never held while waiting
	state *queue.State
}

const (
	// failedInterval is the pause after a background task has failed.
	failedInterval = time.Second
	// diskFullInterval is the pause between two reloads while a disk is full. Each reload is written to the Raft log. So
	// reloading a long backlog at full speed would use up the space that is reserved for snapshots.
	diskFullInterval = 50 * time.Millisecond
	// notLeaderPause follows a proposal that was rejected with ErrNotLeader. A leader that distrusts its clock rejects
	// proposals at once, but still counts as the leader. Without the pause its tasks would spin.
	notLeaderPause = 50 * time.Millisecond
)

// proposeAll submits all commands at once, so that they can share Raft entries, and waits until they are applied. It
// returns how many messages they have spilled, reloaded or evicted, and the first error. It is not an error if another
// host leads the slot, or if a partition has left the slot or was deleted.
func (c *core) proposeAll(ctx context.Context, commands []queue.Command) (messages int, firstErr error) {
	type outcome struct {
		command *queue.Command
		result  any
		err     error
	}
	outcomes := make(chan outcome, len(commands))
	for i := range commands {
		c.replica.Submit(replication.Operation{Data: commands[i].Encode(), Done: func(result any, err error) {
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
				paused = node.Wait(ctx, c.host.Clock, notLeaderPause) == nil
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
func (c *core) paceIfDiskIsFull(ctx context.Context) {
	if c.replica.CheckDiskSpace() != nil {
		_ = node.Wait(ctx, c.host.Clock, diskFullInterval) // it fails only if ctx has ended
	}
}

// warn logs the failure of a background task. It logs nothing if ctx has ended, which is then the likely cause.
func (c *core) warn(ctx context.Context, message string, details ...any) {
	if ctx.Err() == nil {
		c.host.Log.Warn(message, append([]any{"slot", c.number}, details...)...)
	}
}

// backOff is like warn, and then waits for failedInterval.
func (c *core) backOff(ctx context.Context, message string, details ...any) {
	if ctx.Err() == nil {
		c.warn(ctx, message, details...)
		_ = node.Wait(ctx, c.host.Clock, failedInterval) // it fails only if ctx has ended
	}
}
