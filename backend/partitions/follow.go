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

// A partition can migrate to another slot, or be split, while a request is on its way. The old slot then rejects the
// command as queue.Misrouted. This file waits until the catalog has a newer record of the queue, and retries with it.

// doAndFollow executes a command on one partition of a queue, and retries with a newer record if the partition has
// migrated or was split.
func (c *Client) doAndFollow(
	ctx context.Context, record *catalog.Queue, partition int, command *queue.Command,
) (*queue.Result, error) {
	if partition >= len(record.Slots) { // a receipt handle may name a partition that is newer than the record
		var err error
		record, err = c.awaitNewRecord(ctx, record)
		if err != nil {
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
		if err != nil {
			return nil, err
		}
		if err := checkUnchanged(command, record, newer); err != nil {
			return nil, err
		}
		record = newer
	}
}

// readAndFollow calls read with the slot of a partition. A slot does not reject a read of a partition that has migrated
// away, but returns nothing. So after an empty result, readAndFollow checks whether the partition may have left, and if
// so reads again with a newer record.
func readAndFollow[T any](ctx context.Context, c *Client, record *catalog.Queue, partition int,
	read func(slot uint16, id queue.PartitionID) ([]T, error)) ([]T, error) {
	id := IDOf(record, partition)
	for {
		found, err := read(record.Slots[partition], id)
		if err != nil || len(found) > 0 || !id.HasLeader() { // a leaderless queue never migrates
			return found, err
		}
		stats, err := c.backendOf(record).Stats(ctx, record.Slots[partition], id)
		if err != nil || !mayHaveMigrated(&stats, record) {
			return nil, err
		}
		record, err = c.awaitNewRecord(ctx, record)
		if err != nil {
			return nil, err
		}
	}
}

// mayHaveMigrated reports whether a partition may have migrated away from the slot that has returned stats.
//
// A slot can lack a partition for two reasons: the partition has migrated away, or it has never been used. Such a slot
// sets stats.Floor to a version of the catalog. A record older than that version may name the wrong slot. With any
// other record, the slot is right, and the partition has never been used.
func mayHaveMigrated(stats *queue.Stats, record *catalog.Queue) bool {
	// The record is known to have been current at two catalog versions. Version is that of its last change. AsOf, which
	// may be unset, is the version at which it was read from the catalog.
	recordCurrentAt := max(record.AsOf, record.Version)
	return stats.Floor > recordCurrentAt
}

// currentRecord returns the latest known record of a queue, and authorizes the caller against it.
func (c *Client) currentRecord(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	newer, err := c.records.Queue(ctx, record.Account, record.Name)
	return c.checkAuthorized(record, newer, err)
}

// checkAuthorized is like checkSameQueue, but also checks that the newer record still authorizes the caller.
func (c *Client) checkAuthorized(record, newer *catalog.Queue, err error) (*catalog.Queue, error) {
	newer, err = checkSameQueue(record, newer, err)
	if err == nil && c.caller.Authorize != nil {
		err = c.caller.Authorize(newer)
	}
	return newer, err
}

// checkSameQueue checks a second lookup of the queue that record describes. newer and err are the results of that
// lookup. It returns newer, or ErrReplaced if the queue was deleted or replaced.
func checkSameQueue(record, newer *catalog.Queue, err error) (*catalog.Queue, error) {
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		// The queue existed when the request began, so other partitions may have executed their part of it.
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
	// misroutedChecks limits the lookups of one wait. After that many, the command is retried with the unchanged record.
	misroutedChecks = 12
)

// awaitNewRecord waits a short time for a newer record, during or after the migration or split of a partition. It may
// return an unchanged record.
func (c *Client) awaitNewRecord(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	newer := record
	for range misroutedChecks {
		// Stop if the record has changed, or if it was read from a later version of the catalog.
		if newer.Version != record.Version || newer.AsOf > record.AsOf {
			break
		}
		if err := node.WaitAligned(ctx, c.clock, misroutedPause); err != nil {
			return nil, fmt.Errorf("%w: a partition of queue %s is migrating: %w", backend.ErrUnavailable, record.Name, err)
		}
		found, err := c.records.Renew(ctx, record.Account, record.Name)
		newer, err = c.checkAuthorized(record, found, err)
		if err != nil {
			return nil, err
		}
	}
	return newer, nil
}
