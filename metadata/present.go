package metadata

import (
	"context"
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// This file asks the catalog about many names in one request. Topics use it to find the subscribers whose queues are
// gone for good.

// QueueKeysMax is the largest number of keys in a QueueKeys.
const QueueKeysMax = 10_000

// QueueKeys is a list of queues.
type QueueKeys []QueueKey

// Fields implements msgpack.Record.
func (k *QueueKeys) Fields(f *msgpack.Fields) { f.Records((*[]QueueKey)(k), QueueKeysMax) }

// PresentQueues returns those of the given queues that exist or can be restored, in any order. The read is
// linearizable. Error: ErrUnavailable.
func (c *Client) PresentQueues(ctx context.Context, keys []QueueKey) (present []QueueKey, err error) {
	for page := range slices.Chunk(QueueKeys(keys), QueueKeysMax) {
		response, err := callAndDecode[QueueKeys](ctx, c, MethodPresentQueues, msgpack.Encode(&page))
		if err != nil {
			return nil, fmt.Errorf("look up %d queues: %w", len(keys), err)
		}
		present = append(present, *response...)
	}
	return present, nil
}

// mergePresent joins the responses of all shards. Each name belongs to one shard, so the result is no longer than the
// request.
func mergePresent(responses [][]byte) ([]byte, error) {
	pages, err := decodeAll[QueueKeys](responses)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(pages...)
	return msgpack.Encode(&all), nil
}
