package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Receive takes messages from one of the queue's partitions. If there are none, it waits up to wait for some.
//
// Receive tries each partition in turn. If all are empty, it long-polls all of them without taking anything, until one
// has a message. Then it checks that the caller is still authorized, and tries again, beginning with that partition. So
// only one receive command is in flight at any time. If there were two, both might return messages, and those of the
// second would be in flight although no client gets them.
//
// If a partition is unreachable, the others are still tried. If they are empty and there is time left, Receive
// long-polls them, and periodically retries the unreachable one.
//
// If too many messages are in flight, a long poll treats the queue as empty, and a short poll gets ErrOverLimit. If the
// queue has messages, but receive.Keys can decrypt none of them, the error is a *MissingKeysError. These messages stay
// visible.
//
// The time that Receive spends waiting for messages is added to *waited.
func (c *Client) Receive(
	ctx context.Context, record *catalog.Queue, receive *queue.Receive, wait time.Duration, waited *time.Duration,
) (partition int, messages []queue.Message, err error) {
	start := 0
	switch {
	case len(record.Slots) == 1: // there is no choice
	case receive.AttemptID != "":
		// This may be a retry with the ReceiveRequestAttemptId of a FIFO queue, which must get the same messages.
		start = GroupPartition(record, receive.AttemptID)
		if partition, messages, err := c.replayAttempt(ctx, record, receive); err != nil || len(messages) > 0 {
			return partition, messages, err
		}
	default:
		start = nextPartition(c.receives, len(record.Slots))
	}
	began := c.clock.Now()
	longPoll := wait > 0
	for {
		hasWaited := *waited > 0
		scan, err := c.scanPartitions(ctx, record, start, receive, longPoll)
		if errors.Is(err, ErrChanged) && hasWaited {
			// ErrChanged means that record is outdated. If it were returned, the caller would start over with the full wait,
			// although a part of the wait has passed. So continue here with the new record.
			record, err = c.currentRecord(ctx, record)
			if err == nil {
				continue
			}
		}
		timeLeft := wait - node.Since(c.clock, began)
		// After a partition has failed, waiting makes sense only if others can be polled and time is left. A throttled
		// receive fails at once.
		isThrottled := errors.Is(scan.unavailable, backend.ErrThrottled)
		canWait := len(scan.empty) > 0 && timeLeft > 0 && !isThrottled
		switch {
		case err != nil || len(scan.messages) > 0:
			return scan.partition, scan.messages, err
		case len(scan.missingKeys) > 0:
			slices.Sort(scan.missingKeys)
			return 0, nil, &MissingKeysError{DataKeys: slices.Compact(scan.missingKeys)}
		case scan.unavailable != nil && !canWait:
			return 0, nil, scan.unavailable
		case scan.misrouted: // a partition is being migrated or split
			newer, err := c.awaitNewRecord(ctx, record)
			if err != nil {
				return 0, nil, err
			}
			// The caller handles the messages with the attributes of the old record. If these attributes have changed,
			// ErrChanged makes the caller start over. As above, that is done only if the receive has not waited yet.
			if !hasWaited && newer.Attributes != record.Attributes {
				return 0, nil, ErrChanged
			}
			record = newer
		case timeLeft <= 0 || c.waitCtx.Err() != nil: // the wait is over, or StopWaiting has ended all long polls
			return 0, nil, nil
		default:
			var ready int
			record, ready, err = c.waitForMessages(ctx, record, &scan, receive.Max, timeLeft, waited)
			if err != nil || c.waitCtx.Err() != nil {
				return 0, nil, err
			}
			// The next scan begins with the partition that has woken this receive. Messages in other partitions have woken other
			// receives, and are left to those. A receive with an attempt ID keeps its start, so that its retries scan in the
			// same order.
			if ready != noPartition && receive.AttemptID == "" {
				start = ready
			}
		}
	}
}

// scanResult is the result of one scan of a queue's partitions.
type scanResult struct {
	// The scan stops at the first partition that returns messages. The fields partition and messages are that partition's
	// number and its messages.
	messages  []queue.Message
	partition int

	// The remaining fields describe the partitions that were tried without success.

	// empty lists the partitions that had no message.
	empty []int
	// missingKeys are the IDs of the encryption keys that the receiver lacks for some messages.
	missingKeys []uint64
	// misrouted is true if a partition is being migrated or split, and serves no client at the moment.
	misrouted bool
	// unavailable is the error of a partition on which the receive certainly had no effect.
	unavailable error
}

// scanPartitions tries to receive from each partition in turn, beginning at start, until one returns messages.
func (c *Client) scanPartitions(
	ctx context.Context, record *catalog.Queue, start int, receive *queue.Receive, longPoll bool,
) (scan scanResult, err error) {
	command := &queue.Command{Kind: queue.KindReceive, Receive: receive}
	// A receive with an attempt ID must not skip a partition, which may hold the messages of its earlier attempt.
	maySkip := receive.AttemptID == ""
	for i := range record.Slots {
		partition := (start + i) % len(record.Slots)
		// Leave a part of the time for the remaining partitions, in case this one has no leader.
		canFallBack := maySkip && i < len(record.Slots)-1
		result, err := c.withFallbackTime(ctx, canFallBack).receiveFrom(ctx, record, partition, command, longPoll)
		switch {
		case maySkip && errors.Is(err, backend.ErrUnavailable) && ctx.Err() == nil:
			scan.unavailable = err
		case err != nil:
			return scan, err
		case result.Code == queue.Misrouted:
			scan.misrouted = true
		case len(result.Messages) > 0:
			scan.partition = partition
			scan.messages = result.Messages
			return scan, nil
		default:
			scan.empty = append(scan.empty, partition)
			scan.missingKeys = append(scan.missingKeys, result.MissingKeys...)
		}
	}
	return scan, nil
}

// unreachableRetryInterval is how long a receive long-polls the other partitions before it retries an unreachable one.
const unreachableRetryInterval = time.Second

// waitForMessages blocks until another scan may find messages. scan is the result of the last scan, and maxMessages is
// the number of messages that the receive wants.
//
// It returns the newest record of the queue, and has authorized the caller against that record. ready is the partition
// that has ended the wait, or noPartition.
func (c *Client) waitForMessages(
	ctx context.Context, record *catalog.Queue, scan *scanResult, maxMessages int, timeLeft time.Duration,
	waited *time.Duration,
) (_ *catalog.Queue, ready int, err error) {
	// The partitions may know newer settings than this record. A wait with older settings would end at once, every
	// time.
	record, err = c.currentRecord(ctx, record)
	if err != nil {
		return nil, noPartition, err
	}
	polled := allPartitions(record)
	if scan.unavailable != nil { // poll only the partitions that have responded
		polled = scan.empty
		timeLeft = min(timeLeft, unreachableRetryInterval)
	}
	began := c.clock.Now()
	ready, err = c.waitForAny(ctx, record, polled, maxMessages, timeLeft)
	*waited += node.Since(c.clock, began)
	err = cmp.Or(err, ctx.Err())
	if err != nil { // the context ends if the client is gone
		return nil, noPartition, err
	}
	record, err = c.currentRecord(ctx, record)
	return record, ready, err
}

// replayAttempt returns the messages of an earlier receive with the same attempt ID, or none if there was no such
// receive. Unreachable partitions are skipped.
func (c *Client) replayAttempt(
	ctx context.Context, record *catalog.Queue, receive *queue.Receive,
) (partition int, messages []queue.Message, err error) {
	replay := *receive
	replay.Max = 0 // a partition then returns the messages of the earlier attempt, and takes no new ones
	command := &queue.Command{Kind: queue.KindReceive, Receive: &replay}
	for partition := range record.Slots {
		const canFallBack = true // leave time for the other partitions
		const longPoll = true    // too many messages in flight are no error here
		result, err := c.withFallbackTime(ctx, canFallBack).receiveFrom(ctx, record, partition, command, longPoll)
		switch {
		case canTryNext(ctx, err): // skip this partition
		case err != nil:
			return 0, nil, err
		case len(result.MissingKeys) > 0:
			return 0, nil, &MissingKeysError{DataKeys: result.MissingKeys}
		case len(result.Messages) > 0:
			return partition, result.Messages, nil
		}
	}
	return 0, nil, nil
}

// receiveFrom receives from one partition. A long poll gets an empty result instead of ErrOverLimit. If the partition
// is being migrated or split, a receive with an attempt ID waits for it, because an earlier attempt may have taken
// messages there. Other receives get queue.Misrouted, because other partitions may have messages.
func (c *Client) receiveFrom(
	ctx context.Context, record *catalog.Queue, partition int, command *queue.Command, longPoll bool,
) (*queue.Result, error) {
	execute := c.do
	if command.Receive.AttemptID != "" {
		execute = c.doAndFollow
	}
	result, err := execute(ctx, record, partition, command)
	if err == nil && len(result.MissingKeys) > 0 && c.OnMissingKeys != nil {
		c.OnMissingKeys(record, result.MissingKeys)
	}
	switch {
	case err != nil:
		return &queue.Result{}, err
	case result.Code == queue.MovesPaused: // a backup briefly blocks receives from the internal queues of topics
		return &queue.Result{}, nil
	case result.Code == queue.OverLimit && longPoll:
		return &queue.Result{}, nil
	case result.Code == queue.OverLimit:
		return &queue.Result{}, ErrOverLimit
	case result.Code != queue.OK && result.Code != queue.Misrouted:
		return &queue.Result{}, fmt.Errorf("partition %d returned %v for a receive", partition, result.Code)
	}
	return result, nil
}

// Await returns when a receive may find messages, or when wait is over. It takes no message.
func (c *Client) Await(ctx context.Context, record *catalog.Queue, wait time.Duration) error {
	_, err := c.waitForAny(ctx, record, allPartitions(record), 1, wait)
	return err
}

const noPartition = -1

// waitForAny long-polls the partitions concurrently. It returns the first partition that is ready, or noPartition when
// the time is up.
func (c *Client) waitForAny(
	ctx context.Context, record *catalog.Queue, partitions []int, maxMessages int, timeLeft time.Duration,
) (ready int, err error) {
	var first sync.Once
	ready = noPartition
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.waitCtx, cancel)()
	err = c.fanOut(partitions, func(partition int) error {
		id := IDOf(record, partition)
		isReady, err := c.backendOf(record).Wait(ctx, record.Slots[partition], id, record.Version, maxMessages, timeLeft)
		if isReady {
			first.Do(func() { ready = partition })
		}
		if isReady || err != nil {
			cancel() // one partition is enough, so the waits at the others end
		}
		if err != nil {
			return fmt.Errorf("wait at partition %v: %w", id, err)
		}
		return nil
	})
	return ready, err
}
