package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// doAndFollow executes a command on one partition of a queue, and retries with a newer record if the partition has
// moved.
func (c *Client) doAndFollow(
	ctx context.Context, record *catalog.Queue, partition int, command *queue.Command,
) (*queue.Result, error) {
	if partition >= len(record.Slots) { // a handle may come from a partition that was added since
		var err error
		if record, err = c.awaitNewRecord(ctx, record); err != nil {
			return nil, err
		}
		if partition >= len(record.Slots) {
			return nil, fmt.Errorf("queue %s has no partition %d", record.Name, partition)
		}
	}
	for {
		result, err := c.do(ctx, record, partition, command)
		if err != nil || result.Code != queue.Misrouted {
			return result, err
		}
		newer, err := c.awaitNewRecord(ctx, record)
		if err := cmp.Or(err, checkUnchanged(command, record, newer)); err != nil {
			return nil, err
		}
		record = newer
	}
}

// readAndFollow calls read with the slot of a partition. A slot finds nothing in a partition that has left it, so an
// empty result is read again from the new slot.
func readAndFollow[T any](ctx context.Context, c *Client, record *catalog.Queue, partition int,
	read func(slot uint16, id queue.PartitionID) ([]T, error)) ([]T, error) {
	for id := IDOf(record, partition); ; {
		found, err := read(record.Slots[partition], id)
		if err != nil || len(found) > 0 || !id.HasLeader() {
			return found, err
		}
		stats, err := c.backend.Stats(ctx, record.Slots[partition], id)
		if err != nil || !mayHaveLeft(&stats, record) {
			return nil, err
		}
		if record, err = c.awaitNewRecord(ctx, record); err != nil {
			return nil, err
		}
	}
}

// mayHaveLeft reports whether a record is too old to tell that a partition is in the slot that gave these counts.
func mayHaveLeft(stats *queue.Stats, record *catalog.Queue) bool {
	return stats.Floor > max(record.AsOf, record.Version)
}

// currentRecord returns the latest known record of a queue, and authorizes the caller against it.
func (c *Client) currentRecord(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	newer, err := c.records.Queue(ctx, record.Account, record.Name)
	return c.permitted(record, newer, err)
}

// permitted returns newer if it describes the same queue as record, and authorizes the caller against it.
func (c *Client) permitted(record, newer *catalog.Queue, err error) (*catalog.Queue, error) {
	if newer, err = sameQueue(record, newer, err); err == nil && c.caller.Authorize != nil {
		err = c.caller.Authorize(newer)
	}
	return newer, err
}

// sameQueue returns newer, or ErrReplaced if the queue was deleted or replaced. err is the error of looking it up.
func sameQueue(record, newer *catalog.Queue, err error) (*catalog.Queue, error) {
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		// It was there when the request began, and other partitions may have done their part.
		return nil, ErrReplaced
	case err != nil:
		return nil, fmt.Errorf("look up queue %s again: %w", record.Name, err)
	case newer.ID != record.ID:
		return nil, ErrReplaced
	}
	return newer, nil
}

const (
	// misroutedPause is the interval at which a misrouted command reloads its record. All commands of a process wake at
	// the same instants, so they share one lookup.
	misroutedPause = 20 * time.Millisecond
	// misroutedChecks is the number of lookups after which the partition is retried although the record is unchanged.
	misroutedChecks = 12
)

// awaitNewRecord waits a short time for a newer record, after a partition has moved or while it is moving. It may
// return an unchanged record.
func (c *Client) awaitNewRecord(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	newer := record
	for looks := 0; looks < misroutedChecks && newer.Version == record.Version && newer.AsOf <= record.AsOf; looks++ {
		if err := node.WaitAligned(ctx, c.clock, misroutedPause); err != nil {
			return nil, fmt.Errorf("%w: a partition of queue %s migrates: %w", backend.ErrUnavailable, record.Name, err)
		}
		found, err := c.records.Renew(ctx, record.Account, record.Name)
		if newer, err = c.permitted(record, found, err); err != nil {
			return nil, err
		}
	}
	return newer, nil
}
