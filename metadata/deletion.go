package metadata

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests that delete and restore queues. A deleted queue can be restored with its messages for some
// time, the restore window. These requests change only the catalog. The caller then informs the backend hosts that
// store the queue's partitions.

// DeleteRequest describes a deletion.
type DeleteRequest struct {
	// RequestID identifies the request in all its attempts. If it is zero, the client chooses one.
	RequestID     catalog.RequestID
	Account, Name string
	// Force deletes the queue even if it has DeletionProtection.
	Force bool
	// Final means that the deletion cannot be undone.
	Final bool
}

// Delete deletes a queue and returns its last record. The record has the version of the deletion, and the length of the
// restore window. The caller must then pass the record to the backend hosts, with partitions.Client.Drop. Errors:
// ErrNoSuchQueue, ErrProtected, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Delete(ctx context.Context, request DeleteRequest) (*catalog.Queue, error) {
	command := catalog.Command{
		RequestID: request.RequestID, Kind: catalog.KindDeleteQueue, Account: request.Account, Name: request.Name,
	}
	command.Deletion.Force = request.Force
	if !request.Final {
		command.Deletion.RestoreMs = catalog.RestoreMax.Milliseconds() // the service shortens this to its own limit
	}
	return c.changeQueue(ctx, "delete", &command)
}

// RestoreQueue restores a deleted queue and returns its record. If several queues had this name, it restores the one
// with queueID, or the one deleted last if queueID is 0. The caller must then pass the record to the backend hosts,
// with partitions.Client.Configure. Errors: ErrNotRestorable, ErrNameTaken, ErrLimitReached, ErrInvalidRequest,
// ErrUnavailable, ErrUnknownOutcome.
func (c *Client) RestoreQueue(ctx context.Context, account, name string, queueID uint64) (*catalog.Queue, error) {
	return c.changeQueue(ctx, "restore", &catalog.Command{
		Kind: catalog.KindRestoreQueue, Account: account, Name: name, Deletion: catalog.Deletion{QueueID: queueID},
	})
}

// DeletedQueue is a queue that can be restored.
type DeletedQueue struct {
	ID   uint64
	Name string
	// Deleted is when the queue was deleted, and Until is when its restore window ends, by the metadata service's clock.
	Deleted, Until time.Time
}

// RestorableQueues returns up to ListLimitMax deleted queues of an account that can still be restored, and whose names
// begin with prefix. They are sorted by name. The read is linearizable. Error: ErrUnavailable.
func (c *Client) RestorableQueues(ctx context.Context, account, prefix string) ([]DeletedQueue, error) {
	request := ListRequest{Account: account, Prefix: prefix, Limit: ListLimitMax}
	response, err := callAndDecode[DeletedResponse](ctx, c, MethodListDeleted, msgpack.Encode(&request))
	if err != nil {
		return nil, fmt.Errorf("list deleted queues of %s: %w", account, err)
	}
	return *response, nil
}

// DeletedQueue returns the last record of the most recently deleted queue of a name, while it can be restored and no
// other queue has the name. Errors: ErrNoSuchQueue, ErrUnavailable.
func (c *Client) DeletedQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	q, err := c.callForQueue(ctx, MethodDeletedQueue, msgpack.Encode(&QueueKey{Account: account, Name: name}))
	if err != nil {
		return nil, fmt.Errorf("get deleted queue %s/%s: %w", account, name, err)
	}
	return q, nil
}

// DeletedResponse holds deleted queues, sorted by name.
type DeletedResponse []DeletedQueue

// Fields encodes or decodes the list.
func (l *DeletedResponse) Fields(f *msgpack.Fields) {
	f.List(l, ListLimitMax, func(f *msgpack.Fields, q *DeletedQueue) {
		f.Begin(4)
		f.Uint64(&q.ID)
		f.String(&q.Name, catalog.NameBytesMax)
		f.Time(&q.Deleted)
		f.Time(&q.Until)
	})
}
