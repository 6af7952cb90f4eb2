package partitions

import (
	"context"
	"fmt"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// This file finds the lost segments of a queue, and reads what is left of them.

// LostSegment is a segment (a part of a queue's backlog on disk) of which no host has an intact copy.
type LostSegment struct {
	Partition int
	backend.LostSegment
}

// LostSegments returns the lost segments of a queue, in order of its partitions, without their messages.
func (c *Client) LostSegments(ctx context.Context, record *catalog.Queue) ([]LostSegment, error) {
	parts := make([][]backend.LostSegment, len(record.Slots))
	err := c.fanOut(allPartitions(record), func(partition int) error {
		var err error
		if IDOf(record, partition).HasLeader() { // leaderless queues have no segments
			parts[partition], err = c.lostSegments(ctx, record, partition, backend.AllSegments)
		}
		if err != nil {
			return fmt.Errorf("look for lost messages in partition %d: %w", partition, err)
		}
		return nil
	})
	var lost []LostSegment
	for partition, segments := range parts {
		for _, segment := range segments {
			lost = append(lost, LostSegment{partition, segment})
		}
	}
	return lost, err
}

func (c *Client) lostSegments(ctx context.Context, record *catalog.Queue, partition int,
	segment uint64) ([]backend.LostSegment, error) {
	return readAndFollow(ctx, c, record, partition,
		func(slot uint16, id queue.PartitionID) ([]backend.LostSegment, error) {
			return c.backend.LostSegments(ctx, slot, id, segment)
		})
}

// Salvage returns the messages of a lost segment that can still be read. Encrypted messages stay encrypted.
func (c *Client) Salvage(ctx context.Context, record *catalog.Queue, partition int, segment uint64) ([]Peeked, error) {
	if partition < 0 || partition >= len(record.Slots) || segment == backend.AllSegments {
		return nil, fmt.Errorf("queue %s has no segment %d in partition %d", record.Name, segment, partition)
	}
	segments, err := c.lostSegments(ctx, record, partition, segment)
	if err != nil {
		return nil, err
	}
	var found []Peeked
	for i := range segments {
		for _, m := range segments[i].Found {
			found = append(found, Peeked{Partition: partition, Scanned: queue.Scanned{Peeked: m}})
		}
	}
	return found, nil
}
