package partitions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A message moves between queues when it becomes a dead letter, or when it is redriven. The two queues may be in
// different Raft groups, so a move has three steps: the origin partition marks the message and gives it a move number,
// its leader transfers the message to the target queue, and the origin then removes it. The target recognises a retry
// by the move number. This file is the second step.

// transferBytesMax bounds the bodies and attributes in one transfer. Only a first message that is larger by itself
// may exceed it.
const transferBytesMax = 1 << 20

// smallTransferBytes is the bound after the target has rejected a transfer as overloaded. A transfer of this size fits
// even into a write-ahead log that is configured with the smallest files.
const smallTransferBytes = 32 << 10

// Transfer stores a prefix of messages in their target queue. The messages are pending moves of one origin partition,
// in the order of their move numbers. The prefix has as many of them as go to the same partition and fit into one
// command. lastMove is the move number of the last message in the prefix.
//
// If undeliverable is true, nothing was stored, because the target does not exist or cannot take these messages. The
// origin must then make the messages of the prefix available again.
func (c *Client) Transfer(ctx context.Context, messages []queue.PendingMove) (lastMove uint64,
	undeliverable bool, err error) {
	target := messages[0].Target
	hasTarget := func(m *queue.PendingMove) bool { return m.Target == target }
	limit := transferBytesMax
	for range retriesMax {
		record, err := c.records.Queue(ctx, target.Account, target.Name)
		// A leaderless queue accepts transfers only while it is restored from a backup. The restore then acts as the origin,
		// with a special partition ID that FromBackup recognises. For any other origin, a leaderless queue counts as missing.
		isUnsuitable := err == nil && !record.HasLeader() && !messages[0].Partition.FromBackup()
		if errors.Is(err, metadata.ErrNoSuchQueue) || isUnsuitable {
			return lastMoveWhile(messages, hasTarget), true, nil
		}
		if err != nil {
			return 0, false, fmt.Errorf("look up queue %s: %w: %w", target.Name, backend.ErrLocationUnknown, err)
		}
		if cannotReturn(record, &messages[0]) {
			last := lastMoveWhile(messages, func(m *queue.PendingMove) bool { return hasTarget(m) && cannotReturn(record, m) })
			return last, true, nil
		}

		partition := targetPartition(record, &messages[0])
		last, size := longestPrefix(record, messages, partition, limit)
		transfer := &queue.Transfer{Origin: messages[0].Partition}
		for i := range messages {
			if messages[i].Moved.Number <= last {
				transfer.Messages = append(transfer.Messages, messages[i].Moved)
			}
		}
		canShrink := len(transfer.Messages) > 1 && min(size, limit) > smallTransferBytes
		result, err := c.do(ctx, record, partition, &queue.Command{Kind: queue.KindTransfer, Transfer: transfer})
		switch {
		case errors.Is(err, ErrReplaced): // retry, because another queue may have the name now
		case backend.IsOverloaded(err) && canShrink:
			limit = smallTransferBytes // retry with fewer messages
		case err != nil:
			return 0, false, err
		case result.Code == queue.Misrouted: // some belong to another partition by now
			if _, err := c.awaitNewRecord(ctx, record); err != nil {
				return 0, false, err
			}
		case result.Code == queue.MovesPaused:
			return 0, false, backend.ErrMovesPaused
		case result.Code != queue.OK:
			return 0, false, fmt.Errorf("transfer to queue %s: %v", target.Name, result.Code)
		default:
			return last, false, nil
		}
	}
	return 0, false, fmt.Errorf("%w: the destination queue %s is changing too often",
		backend.ErrUnavailable, target.Name)
}

// longestPrefix finds the longest prefix of messages that goes to the given partition of the first message's target,
// and has at most limit bytes. The first message always fits. size counts the bytes of the prefix, and of the next
// message if there is one.
func longestPrefix(record *catalog.Queue, messages []queue.PendingMove,
	partition, limit int) (lastMove uint64, size int) {
	first := &messages[0]
	lastMove = lastMoveWhile(messages, func(m *queue.PendingMove) bool {
		size += m.Moved.CountedSize()
		if m.Target != first.Target || cannotReturn(record, m) {
			return false
		}
		fits := size <= limit || m.Moved.Number == first.Moved.Number
		return targetPartition(record, m) == partition && fits
	})
	return lastMove, size
}

// clockSkewMax is the tolerated clock skew between a slot and the catalog.
const clockSkewMax = 2 * time.Second

// cannotReturn reports whether m is a dead letter that should go back to the queue that it came from, but cannot.
func cannotReturn(record *catalog.Queue, m *queue.PendingMove) bool {
	// ArrivedMs is when the message arrived in the dead-letter queue. It is set only if the message is going back.
	if m.ArrivedMs == 0 {
		return false
	}
	// The dead letters of a topic's FIFO subscription lose their group in a standard dead-letter queue.
	lacksGroup := record.FIFO && m.Moved.Group == ""
	return IsNewerThanDeadLetter(record, m.ArrivedMs) || lacksGroup
}

// IsNewerThanDeadLetter reports whether a queue was created after a dead letter had arrived in its dead-letter queue.
// The message then came from an earlier queue with the same name.
func IsNewerThanDeadLetter(record *catalog.Queue, arrivedMs int64) bool {
	return record.CreatedMs > arrivedMs+clockSkewMax.Milliseconds()
}

// lastMoveWhile returns the move number at the end of the longest prefix of messages for which belongs is true, or 0 if
// that prefix is empty.
func lastMoveWhile(messages []queue.PendingMove, belongs func(*queue.PendingMove) bool) uint64 {
	last := uint64(0)
	for i := range messages {
		if !belongs(&messages[i]) {
			break
		}
		last = messages[i].Moved.Number
	}
	return last
}

// targetPartition returns the partition that a message moves to. On a FIFO queue that is the partition of its group.
// Other queues use round robin. A retried transfer must go to the same partition, or its message would be stored twice.
// So the round robin covers only the initial partitions, whose number never changes.
func targetPartition(record *catalog.Queue, m *queue.PendingMove) int {
	// When a log is restored from a backup, each message must return to its old partition, because consumer groups have a
	// read position for each partition. The restore encodes that partition in the origin's ID, and ToLog extracts it.
	if partition, ok := m.Partition.ToLog(); ok {
		return int(partition)
	}
	if record.FIFO {
		return GroupPartition(record, m.Moved.Group)
	}
	if m.Moved.Schedule != "" { // all schedules (recurring messages) are in partition 0, as in Send
		return 0
	}
	// The move number drives the round robin. In a bulk move, a block of consecutive messages gets the same turn, so that
	// one transfer can carry them all.
	blockSize := uint64(1)
	switch {
	case m.Partition.FromBackup():
		blockSize = queue.BatchMax
	case m.Moved.Number&queue.MoveBlocksBit != 0: // the origin has marked this as a bulk move
		blockSize = queue.TransferMax
	}
	turn := m.Moved.Number / blockSize
	return int(turn % uint64(initialPartitions(record)))
}
