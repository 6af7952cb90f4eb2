package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the paginated lists that tools and background services need: the records of all queues, the
// subscriptions of an SNS topic (which are stored as queue records), and the queues that exchange messages with
// external servers.

// RecordsMax is the largest number of records in one RecordsResponse.
const RecordsMax = 100

// RecordsRequest asks for one page of the records in a shard, starting after the queue After. A shard is a part of a
// very large catalog. Shard is 0 if the catalog is not sharded.
type RecordsRequest struct {
	After QueueKey
	Shard int
}

// Records returns one page of the queue records of all accounts in a shard, sorted by account and name. shard is 0 if
// the catalog is not sharded. after is the last queue of the previous page, or zero for the first page. more reports
// whether there is another page. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Records(ctx context.Context, shard int,
	after QueueKey) (queues []*catalog.Queue, more bool, err error) {
	request := RecordsRequest{After: after, Shard: shard}
	response, err := callAndDecode[RecordsResponse](ctx, c, MethodRecords, msgpack.Encode(&request))
	if err != nil {
		return nil, false, fmt.Errorf("list the queues of all accounts: %w", err)
	}
	return response.Queues, response.More, nil
}

// Subscriptions returns the records of all subscriptions of a topic, sorted by name. Error: ErrUnavailable.
func (c *Client) Subscriptions(ctx context.Context, account, topic string) ([]*catalog.Queue, error) {
	return c.SubscriptionsTo(ctx, account, topic, "")
}

// SubscriptionsTo is like Subscriptions, but omits the subscriptions that have a different endpoint (the URL to which
// they deliver). Subscriptions without an endpoint are included. If the parameter endpoint is "", it omits none.
func (c *Client) SubscriptionsTo(ctx context.Context,
	account, topic, endpoint string) (all []*catalog.Queue, err error) {
	prefix := catalog.SubscriptionRecord(topic, "") // sorts before the names of all subscriptions of the topic
	request := SubscriptionsRequest{After: QueueKey{Account: account, Name: prefix}, Endpoint: endpoint}
	for {
		response, err := callAndDecode[RecordsResponse](ctx, c, MethodSubscriptions, msgpack.Encode(&request))
		if err != nil {
			return nil, fmt.Errorf("list the subscriptions of topic %s: %w", topic, err)
		}
		all = append(all, response.Queues...)
		if !response.More || len(response.Queues) == 0 {
			return all, nil
		}
		request.After.Name = all[len(all)-1].Name
	}
}

// SubscriptionsRequest asks for one page of subscriptions. The name in After selects both the topic and the page; see
// catalog.Catalog.Subscriptions.
type SubscriptionsRequest struct {
	After    QueueKey
	Endpoint string
}

// endpointBytesMax is the length to which a request truncates its endpoint. That is longer than any endpoint that the
// catalog stores, so a truncated endpoint matches none.
const endpointBytesMax = 32 << 10

// Fields implements msgpack.Record.
func (q *SubscriptionsRequest) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, q.Endpoint != "")
	f.String(&q.After.Account, catalog.AccountBytesMax)
	f.String(&q.After.Name, catalog.NameBytesMax)
	if optional > 0 {
		f.Cut(&q.Endpoint, endpointBytesMax)
	}
}

// Fields implements msgpack.Record.
func (q *RecordsRequest) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, q.Shard != 0)
	f.String(&q.After.Account, catalog.AccountBytesMax)
	f.String(&q.After.Name, catalog.NameBytesMax)
	if optional > 0 {
		f.Number(&q.Shard, catalog.ShardsMax)
	}
}

// RecordsResponse holds one page of queue records. More is true if there is another page.
type RecordsResponse struct {
	Queues []*catalog.Queue
	More   bool
}

// Fields implements msgpack.Record.
func (a *RecordsResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Pointers(&a.Queues, RecordsMax)
	f.Bool(&a.More)
}

// PushedMax is the largest number of queues in one PushedResponse.
const PushedMax = 1000

// ListPushed returns the queues of all accounts that push their messages to a URL, or fetch messages from an external
// queue. The read is not linearizable: it may miss the changes of the last few seconds. Error: ErrUnavailable.
func (c *Client) ListPushed(ctx context.Context) ([]QueueKey, error) {
	var all []QueueKey
	var after QueueKey
	for {
		response, err := callAndDecode[PushedResponse](ctx, c, MethodListPushed, msgpack.Encode(&after))
		if err != nil {
			return nil, fmt.Errorf("list the queues that push: %w", err)
		}
		all = append(all, response.Queues...)
		if !response.More || len(response.Queues) == 0 {
			return all, nil
		}
		after = all[len(all)-1]
	}
}

// PushedResponse holds one page of queues, sorted by account and name. More is true if there is another page.
type PushedResponse struct {
	Queues []QueueKey
	More   bool
}

// Fields implements msgpack.Record.
func (p *PushedResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Records(&p.Queues, PushedMax)
	f.Bool(&p.More)
}
