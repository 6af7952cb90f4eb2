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

// transferBytesMax bounds the bodies and attributes in one transfer. Only a first message that is larger by itself
// may exceed it.
const transferBytesMax = 1 << 20

// smallTransferBytes is the bound after a refusal. Such a transfer fits into a journal with the smallest segments.
const smallTransferBytes = 32 << 10

// Transfer stores messages in the queue that the first of them moves to. Partitions of another queue have marked them
// for a move (backend/queue/redrive.go). Transfer takes as many messages from the front as fit in one transfer to one
// partition, and returns the number of the last one in through. If the target queue does not exist, or is not the one
// that the messages came from, returned is true, and the messages through this number must go back to their queue.
func (c *Client) Transfer(ctx context.Context, messages []queue.PendingMove) (through uint64,
	returned bool, err error) {
	target, limit := messages[0].Target, transferBytesMax
	for range retriesMax {
		record, err := c.records.Queue(ctx, target.Account, target.Name)
		// a leaderless queue with the target's name counts as a missing target
		if errors.Is(err, metadata.ErrNoSuchQueue) || err == nil && !record.HasLeader() &&
			!messages[0].Partition.FromBackup() {
			return lastOf(messages, func(m *queue.PendingMove) bool { return m.Target == target }), true, nil
		}
		if err != nil {
			return 0, false, fmt.Errorf("look up queue %s: %w: %w", target.Name, backend.ErrLocationUnknown, err)
		}
		if cannotReturn(record, &messages[0]) {
			last := lastOf(messages, func(m *queue.PendingMove) bool { return m.Target == target && cannotReturn(record, m) })
			return last, true, nil
		}
		partition := targetPartition(record, &messages[0])
		size := 0
		through := lastOf(messages, func(m *queue.PendingMove) bool {
			size += len(m.Moved.Body) + len(m.Moved.Attributes) + len(m.Moved.SystemAttributes)
			return m.Target == target && !cannotReturn(record, m) && targetPartition(record, m) == partition &&
				(m.Moved.Number == messages[0].Moved.Number || size <= limit)
		})
		transfer := &queue.Transfer{Origin: messages[0].Partition}
		for i := range messages {
			if messages[i].Moved.Number <= through {
				transfer.Messages = append(transfer.Messages, messages[i].Moved)
			}
		}
		result, err := c.do(ctx, record, partition, &queue.Command{Kind: queue.KindTransfer, Transfer: transfer})
		switch {
		case errors.Is(err, ErrReplaced): // another queue may have the name now
		case backend.IsOverloaded(err) && len(transfer.Messages) > 1 && min(size, limit) > smallTransferBytes:
			limit = smallTransferBytes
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
			return through, false, nil
		}
	}
	return 0, false, fmt.Errorf("%w: queue %s, which messages move to, changes too fast",
		backend.ErrUnavailable, target.Name)
}

// clocksApart is the tolerated clock skew between a slot and the catalog.
const clocksApart = 2 * time.Second

// cannotReturn reports whether a queue does not take a message back. A FIFO subscription needs the message group, which
// its standard dead-letter queue does not get.
func cannotReturn(record *catalog.Queue, m *queue.PendingMove) bool {
	return isYounger(record, m) || m.ArrivedMs != 0 && record.FIFO && m.Moved.Group == ""
}

// isYounger reports whether a message is going back to a queue that was created after the message left a queue of the
// same name.
func isYounger(record *catalog.Queue, m *queue.PendingMove) bool {
	return m.ArrivedMs != 0 && record.CreatedMs > m.ArrivedMs+clocksApart.Milliseconds()
}

// lastOf returns the number of the last message before the first one that does not belong, 0 if there is none.
func lastOf(messages []queue.PendingMove, belongs func(*queue.PendingMove) bool) uint64 {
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
// Other queues use round robin, but only over their initial partitions: a retried transfer must go to the same
// partition, or its message would be stored twice.
func targetPartition(record *catalog.Queue, m *queue.PendingMove) int {
	if partition, ok := m.Partition.ToLog(); ok { // its readers have their offsets there
		return int(partition)
	}
	if record.FIFO {
		return GroupPartition(record, m.Moved.Group)
	}
	if m.Moved.Schedule != "" { // as in Send
		return 0
	}
	turn := m.Moved.Number
	if m.Partition.FromBackup() { // as many messages together as a transfer can have
		turn /= queue.BatchMax
	} else if turn&queue.InBlocks != 0 {
		turn /= queue.TransferMax
	}
	return int(turn % uint64(len(record.Slots)-len(record.Grown)))
}
