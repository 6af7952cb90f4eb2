package partitions

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// This file has the requests that name messages by their receipt handles: deletes and changes of visibility. A handle
// contains the partition that has delivered the message, so a batch is divided by partition.

// Handle identifies one receive of one message of a queue.
type Handle struct {
	Partition int
	queue.Handle
}

// DeleteTiming sums up, over deleted messages, how long consumers have held them since the receive, and how many of the
// deletes came after the visibility timeout.
type DeleteTiming struct {
	HeldMs int64
	queue.Lateness
}

// Delete removes messages. It returns a code for each handle: queue.OK, or queue.HandleExpired if the handle is
// outdated. If it could reach only some of the messages, the error is a *PartialError.
func (c *Client) Delete(ctx context.Context, record *catalog.Queue, handles []Handle) ([]queue.Code, error) {
	return c.executeByPartition(ctx, record, len(handles), func(i int) int { return handles[i].Partition },
		func(command *queue.Command, i int) {
			command.Kind = queue.KindDelete
			command.Deletes = append(command.Deletes, handles[i].Handle)
		})
}

// DeleteFailed is Delete for messages whose delivery has failed, and which the internal queue of a subscription must
// keep. It deletes nothing if the record is too old to say that the queue keeps them.
func (c *Client) DeleteFailed(ctx context.Context, record *catalog.Queue, handles []Handle) ([]queue.Code, error) {
	if record.Attributes.KeepDeleted == 0 {
		c.records.Invalidate(record.Account, record.Name, record.Version+1)
		return make([]queue.Code, len(handles)), ErrChanged
	}
	return c.executeByPartition(ctx, record, len(handles), func(i int) int { return handles[i].Partition },
		func(command *queue.Command, i int) {
			command.Kind = queue.KindDelete
			command.Failed = true
			command.Deletes = append(command.Deletes, handles[i].Handle)
		})
}

// VisibilityChange sets the visibility timeout of a message of a queue.
type VisibilityChange struct {
	Handle
	// VisibilityMs is the new timeout, counted from now, from 0 to queue.VisibilityMsMax. 0 makes the message visible
	// at once.
	VisibilityMs int64
	// Failed is true if the processing of the message has failed. If it has reached its maximum receive count, it then
	// moves to the dead-letter queue immediately.
	Failed bool
}

// ChangeVisibility sets the visibility timeouts of messages. It returns a code for each change: queue.OK,
// queue.HandleExpired, queue.NotInFlight or queue.VisibilityTooLong. It returns the same errors as Delete.
func (c *Client) ChangeVisibility(ctx context.Context, record *catalog.Queue,
	changes []VisibilityChange) ([]queue.Code, error) {
	return c.executeByPartition(ctx, record, len(changes), func(i int) int { return changes[i].Partition },
		func(command *queue.Command, i int) {
			command.Kind = queue.KindVisibility
			command.Changes = append(command.Changes, queue.VisibilityChange{Handle: changes[i].Handle.Handle,
				VisibilityMs: changes[i].VisibilityMs, Failed: changes[i].Failed})
		})
}

// executeByPartition executes one command on each partition that holds some of the n messages, and returns a code for
// each message. partitionOf returns the partition of message i, and add adds message i to that partition's command.
func (c *Client) executeByPartition(ctx context.Context, record *catalog.Queue, n int, partitionOf func(i int) int,
	add func(*queue.Command, int)) ([]queue.Code, error) {
	targets := make([]int, n)
	for i := range targets {
		targets[i] = partitionOf(i)
	}
	codes := make([]queue.Code, n)
	errs := make([]error, n)
	var mu sync.Mutex // guards the caller's Timing
	c.fanOutMessages(targets, errs, func(partition int) error {
		var command queue.Command
		for i, target := range targets {
			if target == partition {
				add(&command, i)
			}
		}
		result, err := c.doAndFollow(ctx, record, partition, &command)
		if err != nil {
			return err
		}
		if result.Code == queue.MovesPaused { // a backup briefly blocks deletes in the internal queues of topics
			return fmt.Errorf("%w: %w", backend.ErrUnavailable, backend.ErrMovesPaused)
		}
		if timing := c.caller.Timing; timing != nil {
			mu.Lock()
			timing.HeldMs += result.HeldMs
			timing.Add(result.Lateness)
			mu.Unlock()
		}
		return scatter(codes, targets, partition, result.Codes) // copies each code to the position of its message
	})

	// A split may have moved some of the messages to other partitions since they were received.
	for i := range codes {
		if codes[i] == queue.Misrouted {
			addOne := func(command *queue.Command) { add(command, i) }
			const countUsage = true
			codes[i], errs[i] = c.followSplit(ctx, record, targets[i], countUsage, addOne)
		}
	}
	return codes, joinMessageErrors(errs)
}

// followSplit executes a command on a message that a split has moved out of oldPartition. The function add adds the
// message to a command. followSplit tries each partition that was split from the old one. At most one of these has the
// message. The others respond as if the message were deleted.
//
// The request must appear only once in the queue's usage counters. If countUsage is true, the first partition that is
// tried counts it. Otherwise no partition does.
func (c *Client) followSplit(ctx context.Context, record *catalog.Queue, oldPartition int, countUsage bool,
	add func(*queue.Command)) (queue.Code, error) {
	newer, err := c.records.Renew(ctx, record.Account, record.Name)
	if err != nil {
		// Renew has failed to fetch the queue's latest record, so use the cached one. That record is at least as new as the
		// split, so it names the new partitions too.
		newer, err = c.records.Queue(ctx, record.Account, record.Name)
	}
	record, err = c.checkAuthorized(record, newer, err)
	if err != nil {
		return 0, err
	}
	var command queue.Command
	add(&command)
	notFound := queue.OK // the code of a partition that does not have the message
	if command.Kind != queue.KindDelete {
		notFound = queue.NotInFlight
	}
	var firstErr error
	// record.Grown has the parent of each partition that a split has added.
	for i, parent := range record.Grown {
		if int(parent) != oldPartition {
			continue
		}
		partition := initialPartitions(record) + i
		command.Uncounted = !countUsage
		var code queue.Code
		result, err := c.doAndFollow(ctx, record, partition, &command)
		if err == nil {
			code = result.Codes[0]
		}
		if code == queue.Misrouted { // that partition was split again
			code, err = c.followSplit(ctx, record, partition, countUsage, add)
		}
		countUsage = false
		switch {
		case err != nil:
			firstErr = cmp.Or(firstErr, err)
		case code != notFound:
			return code, nil
		}
	}
	return notFound, WrapPartial(firstErr)
}
