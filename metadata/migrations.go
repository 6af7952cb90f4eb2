package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests that move and add partitions. Each partition of a queue is stored in a slot (a Raft group
// of backend hosts). A migration moves it to another slot while the queue is in use.

// QueueLocation says in which slots a queue is stored, as of one version of the catalog.
type QueueLocation struct {
	// Queue is the queue's record, which lists its slots. If the queue is deleted but can be restored, the record has
	// RestoreMs set. Queue is nil if the queue is gone for good.
	Queue *catalog.Queue
	// Migrating is true if one of the queue's partitions is being migrated.
	Migrating bool
	// AsOf is the version of the catalog at the time of the read.
	AsOf uint64
}

// LocateQueueRequest identifies a queue by its name and ID. If the name is empty, the response has only Migrating and
// AsOf, and no record.
type LocateQueueRequest struct {
	QueueKey
	ID uint64
}

// LocateQueue returns where the queue with this name and ID is stored, even if it is deleted. The read is linearizable.
// Error: ErrUnavailable.
func (c *Client) LocateQueue(ctx context.Context, account, name string, id uint64) (*QueueLocation, error) {
	request := LocateQueueRequest{QueueKey{Account: account, Name: name}, id}
	found, err := callAndDecode[QueueLocation](ctx, c, MethodLocateQueue, msgpack.Encode(&request))
	if err != nil {
		return nil, fmt.Errorf("look for queue %d: %w", id, err)
	}
	return found, nil
}

// Migrate starts to move a partition to the slot with the number toSlot. reason is shown to operators. Migrate returns
// as soon as the catalog has recorded the start, and Status shows the progress. Errors: ErrNoSuchQueue,
// ErrInvalidRequest, ErrConflict, ErrLimitReached, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Migrate(ctx context.Context, account, name string, partition, toSlot uint16, reason string) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindBeginMigration, Migration: catalog.Migration{
		Account: account, Name: name, Partition: partition, To: toSlot, Reason: reason,
	}})
}

// Grow adds a partition to a queue. On a FIFO or exactly-once queue, the new partition is split from parentPartition,
// and starts in its parent's slot. On any other queue it starts empty, in toSlot. Errors: as for Migrate, and
// ErrPreparing, which takes a second. The caller should then call Grow again.
func (c *Client) Grow(ctx context.Context, account, name string, parentPartition, toSlot uint16) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindGrowQueue, Migration: catalog.Migration{Account: account,
		Name: name, Partition: parentPartition, To: toSlot}})
}

// Fields implements msgpack.Record.
func (q *LocateQueueRequest) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Record(&q.QueueKey)
	f.Uint64(&q.ID)
}

// Fields implements msgpack.Record.
func (w *QueueLocation) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Optional(&w.Queue)
	f.Bool(&w.Migrating)
	f.Uint64(&w.AsOf)
}
