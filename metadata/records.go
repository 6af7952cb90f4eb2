package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// RecordsMax is the largest number of records in one RecordsResponse.
const RecordsMax = 100

// RecordsRequest names the queue after which a list begins, and the shard whose queues are wanted. That is 0 if there
// are no shards.
type RecordsRequest struct {
	After QueueKey
	Shard int
}

// Records returns the records of the queues of all accounts in a shard, in order and from the queue after the one of a
// key on, and whether there are more. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Records(ctx context.Context, shard int,
	after QueueKey) (queues []*catalog.Queue, more bool, err error) {
	answer, err := callAndDecode[RecordsResponse](
		ctx, c, MethodRecords, msgpack.Encode(&RecordsRequest{After: after, Shard: shard}),
	)
	if err != nil {
		return nil, false, fmt.Errorf("list the queues of all accounts: %w", err)
	}
	return answer.Queues, answer.More, nil
}

// Subscriptions returns the records of all subscriptions of a topic, in order. Error: ErrUnavailable.
func (c *Client) Subscriptions(ctx context.Context, account, topic string) ([]*catalog.Queue, error) {
	return c.SubscriptionsTo(ctx, account, topic, "")
}

// SubscriptionsTo is Subscriptions without the subscriptions that deliver to other endpoints.
func (c *Client) SubscriptionsTo(ctx context.Context,
	account, topic, endpoint string) (all []*catalog.Queue, err error) {
	request := SubscriptionsRequest{QueueKey{Account: account, Name: catalog.SubscriptionRecord(topic, "")}, endpoint}
	for {
		answer, err := callAndDecode[RecordsResponse](ctx, c, MethodSubscriptions, msgpack.Encode(&request))
		if err != nil {
			return nil, fmt.Errorf("list the subscriptions of topic %s: %w", topic, err)
		}
		all = append(all, answer.Queues...)
		if !answer.More || len(answer.Queues) == 0 {
			return all, nil
		}
		request.After.Name = all[len(all)-1].Name
	}
}

// SubscriptionsRequest has the arguments of catalog.Catalog.Subscriptions. Endpoint needs feature.EndpointLookups.
type SubscriptionsRequest struct {
	After    QueueKey
	Endpoint string
}

// endpointBytesMax is more than the catalog stores of an endpoint.
const endpointBytesMax = 32 << 10

// Fields implements msgpack.Record.
func (q *SubscriptionsRequest) Fields(f *msgpack.Fields) {
	later := f.Begin(2, q.Endpoint != "")
	f.String(&q.After.Account, catalog.AccountBytesMax)
	f.String(&q.After.Name, catalog.NameBytesMax)
	if later > 0 {
		f.Cut(&q.Endpoint, endpointBytesMax)
	}
}

// Fields implements msgpack.Record.
func (q *RecordsRequest) Fields(f *msgpack.Fields) {
	later := f.Begin(2, q.Shard != 0)
	f.String(&q.After.Account, catalog.AccountBytesMax)
	f.String(&q.After.Name, catalog.NameBytesMax)
	if later > 0 {
		msgpack.Number(f, &q.Shard, catalog.ShardsMax)
	}
}

// RecordsResponse holds records of queues, and whether there are more.
type RecordsResponse struct {
	Queues []*catalog.Queue
	More   bool
}

// Fields implements msgpack.Record.
func (a *RecordsResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Pointers(f, &a.Queues, RecordsMax)
	f.Bool(&a.More)
}

// PushedMax is the largest number of queues in one PushedResponse.
const PushedMax = 1000

// ListPushed returns the queues of all accounts whose messages are pushed, or fetched from a source. They are as the
// leader knew them some seconds ago at the earliest. Error: ErrUnavailable.
func (c *Client) ListPushed(ctx context.Context) ([]QueueKey, error) {
	var all []QueueKey
	var after QueueKey
	for {
		answer, err := callAndDecode[PushedResponse](ctx, c, MethodListPushed, msgpack.Encode(&after))
		if err != nil {
			return nil, fmt.Errorf("list the queues that push: %w", err)
		}
		all = append(all, answer.Queues...)
		if !answer.More || len(answer.Queues) == 0 {
			return all, nil
		}
		after = all[len(all)-1]
	}
}

// PushedResponse holds queues in order, and whether there are more.
type PushedResponse struct {
	Queues []QueueKey
	More   bool
}

// Fields implements msgpack.Record.
func (p *PushedResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Records(f, &p.Queues, PushedMax)
	f.Bool(&p.More)
}
