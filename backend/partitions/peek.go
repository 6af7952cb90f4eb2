package partitions

import (
	"context"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// Peek is the older form of Scan.
func (c *Client) Peek(ctx context.Context, record *catalog.Queue, after map[int]uint64, limit int) ([]Peeked, error) {
	heads := make([][]queue.Peeked, len(record.Slots))
	err := c.fanOut(allPartitions(record), func(partition int) (err error) {
		heads[partition], err = c.peek(ctx, record, partition, after[partition], limit)
		return err
	})
	var found []Peeked
	for err == nil && len(found) < limit {
		oldest := -1
		for i := range heads {
			if len(heads[i]) > 0 && (oldest < 0 || heads[i][0].SentMs < heads[oldest][0].SentMs) {
				oldest = i
			}
		}
		if oldest < 0 {
			break
		}
		found = append(found, Peeked{Partition: oldest, Scanned: queue.Scanned{Peeked: heads[oldest][0]}})
		heads[oldest] = heads[oldest][1:]
	}
	return found, err
}

func (c *Client) peek(ctx context.Context, record *catalog.Queue, partition int, after uint64,
	limit int) ([]queue.Peeked, error) {
	request := &backend.PeekRequest{Partition: IDOf(record, partition), After: after, MaxCount: limit}
	response, err := request.Serve(func(query *queue.ScanQuery) (*queue.ScanPage, error) {
		return c.scanPartition(ctx, record, partition, query.After, *query)
	})
	if err != nil {
		return nil, err
	}
	return response.Found, nil
}

// PeekOne is the older form of a Scan for one sequence number.
func (c *Client) PeekOne(ctx context.Context, record *catalog.Queue, partition int,
	seq uint64) (message Peeked, ok bool, err error) {
	if partition < 0 || partition >= len(record.Slots) || seq == 0 {
		return Peeked{}, false, nil
	}
	found, err := c.First(ctx, record, PartitionCursor(record, partition), queue.ScanQuery{Limit: 1, Seqs: []uint64{seq}})
	if err != nil || len(found) == 0 {
		return Peeked{}, false, err
	}
	return found[0], true, nil
}
