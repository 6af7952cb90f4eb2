package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// QueueLocation is the catalog's placement of a queue at one version.
type QueueLocation struct {
	// Queue is the queue's record. If the queue is deleted and can be restored, the record has RestoreMs. It is nil if the
	// queue never comes back.
	Queue *catalog.Queue
	// Migrates is true if one of the queue's partitions migrates.
	Migrates bool
	// AsOf is the version of the catalog.
	AsOf uint64
}

// LocateQueueRequest names a queue by its id. Without its names the answer has no record.
type LocateQueueRequest struct {
	QueueKey
	ID uint64
}

// LocateQueue returns where a queue is, also if it is deleted. The read is linearizable. Error: ErrUnavailable.
func (c *Client) LocateQueue(ctx context.Context, account, name string, id uint64) (*QueueLocation, error) {
	request := LocateQueueRequest{QueueKey{Account: account, Name: name}, id}
	found, err := callAndDecode[QueueLocation](ctx, c, MethodLocateQueue, msgpack.Encode(&request))
	if err != nil {
		return nil, fmt.Errorf("look for queue %d: %w", id, err)
	}
	return found, nil
}

// Migrate starts the migration of a partition to another slot. It returns when the catalog has recorded the start, and
// Status shows the progress. Errors: ErrNoSuchQueue, ErrInvalidRequest, ErrConflict, ErrLimitReached, ErrUnavailable,
// ErrUnknownOutcome.
func (c *Client) Migrate(ctx context.Context, account, name string, partition, to uint16, reason string) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindBeginMigration, Migration: catalog.Migration{
		Account: account, Name: name, Partition: partition, To: to, Reason: reason,
	}})
}

// Grow gives a queue another partition. It is split from a given one, or is in a given slot if the queue is a plain
// standard one. Errors: as for Migrate.
func (c *Client) Grow(ctx context.Context, account, name string, partition, slot uint16) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindGrowQueue, Migration: catalog.Migration{Account: account,
		Name: name, Partition: partition, To: slot}})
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
	msgpack.Optional(f, &w.Queue)
	f.Bool(&w.Migrates)
	f.Uint64(&w.AsOf)
}
