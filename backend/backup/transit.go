package backup

import (
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// A message that is moving to another queue is saved with its source, but belongs at the end of its target. It is in
// transit. The two queues may be in different files, or in one file in either order:
//
//	slot-0   dead.fifo     1700-1799 (in transit to orders.fifo), 1800-
//	slot-1   orders.fifo   0-1699
//
// So the order of a message group needs two passes over the files, and the second pass has the messages in transit.
// A restore (lane.go) and an export (messages.go) both work in this way.

// destination returns the queue to which a message belongs, and whether it comes after the messages that were saved
// with that queue. The queue is nil if a move had already arrived, because the backup then has the message twice.
func (b *Backup) destination(saved *queue.PendingMove) (to *catalog.Queue, inTransit bool) {
	from := b.byID[saved.Partition.Queue]
	if saved.Moved.Number == 0 { // it was not moving
		return from, false
	}
	if saved.Moved.Number <= b.arrived[saved.Partition] {
		return nil, false
	}
	target := b.byName[saved.Target]
	if target != nil && target.HasLeader() && (!target.FIFO || saved.Moved.Group != "") {
		return target, true
	}
	// The move would have been cancelled, so the message keeps its position in its source. A replayed message has no
	// position there, and is appended as if it had been replayed to its own queue.
	return from, saved.Moved.IsReplay(saved.Partition, queue.PartitionID{})
}

// needsSecondPass reports whether a queue keeps an order, and has messages in transit to it.
func (b *Backup) needsSecondPass(q *catalog.Queue) bool { return q.FIFO && b.transitTargets[q.ID] }
