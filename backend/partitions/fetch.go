package partitions

import (
	"context"
	"fmt"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// Fetch stores messages of the queue's source, each once, although the source may return them again. It can be repeated
// after any error. stored says for each of fetch.Asked whether the queue has stored this message.
//
// All go to the first partition, which remembers their IDs.
func (c *Client) Fetch(ctx context.Context, record *catalog.Queue, fetch *queue.Fetch) (stored []bool, err error) {
	result, err := c.doAndFollow(ctx, record, 0, &queue.Command{Kind: queue.KindFetch, Fetch: fetch})
	switch {
	case err != nil:
		return nil, err
	case result.Code == queue.Overloaded:
		return nil, fmt.Errorf("%w: the queue remembers as many fetched messages as it can, and their source deletes none",
			backend.ErrUnavailable)
	case result.Code != queue.OK || len(result.Sent) != len(fetch.Messages)+len(fetch.Asked):
		return nil, fmt.Errorf("fetch of %d messages: %v, %d answers", len(fetch.Messages), result.Code, len(result.Sent))
	}
	for _, sent := range result.Sent[len(fetch.Messages):] {
		stored = append(stored, sent.Duplicate)
	}
	return stored, nil
}
