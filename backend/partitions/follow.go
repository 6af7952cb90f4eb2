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
	"chasqui/node"
)

// doAndFollow executes a command on one partition of a queue, wherever the partition is.
func (c *Client) doAndFollow(
	ctx context.Context, record *catalog.Queue, partition int, command *queue.Command,
) (*queue.Result, error) {
	if partition >= len(record.Slots) { // a handle may come from a partition that the queue has got since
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
		if record, err = c.awaitNewRecord(ctx, record); err != nil {
			return nil, err
		}
	}
}

// currentRecord returns the record of a queue as it is known now, if the caller may go on with it.
func (c *Client) currentRecord(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	newer, err := c.records.Queue(ctx, record.Account, record.Name)
	return c.permitted(record, newer, err)
}

// permitted returns a newer record of a queue if the caller may go on with it.
func (c *Client) permitted(record, newer *catalog.Queue, err error) (*catalog.Queue, error) {
	if newer, err = sameQueue(record, newer, err); err == nil && c.caller.Authorize != nil {
		err = c.caller.Authorize(newer)
	}
	return newer, err
}

// sameQueue returns a newer record unless it belongs to another queue. err is what the search for it returned.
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
	// misroutedPause is how often a command looks where its partition is. All commands of a process wait for the same
	// moments, so they share one lookup.
	misroutedPause = 20 * time.Millisecond
	// misroutedChecks is how often it looks before it tries the partition again although the catalog says nothing new.
	misroutedChecks = 12
)

// awaitNewRecord returns the record of a queue of which a partition is not where the record says, or is about to leave.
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
