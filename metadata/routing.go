package metadata

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// The metadata service has three modes. In the first, every metadata host stores all queues, and the leader serves all
// requests. In the other two, queues are sharded (catalog.Ring), and Route returns the shard of a request. In the
// second mode topologies contain the ring, and the Client calls Route. In the third mode the metadata host that
// receives the request calls Route and forwards the request.

// Route returns the shard whose leader serves a request, or 0 for the root group. all is true if any metadata host
// serves the request by querying all shards.
func Route(ring *catalog.Ring, method rpc.Method, body []byte) (shard int, all bool, err error) {
	if ring == nil {
		return 0, false, nil
	}
	switch method {
	case MethodListQueues, MethodListSources, MethodListDeleted, MethodListPushed:
		return 0, true, nil
	case MethodChange, MethodAdminister:
		command, err := catalog.DecodeCommand(body)
		if err != nil {
			return 0, false, err
		}
		if account, name, ok := command.Queue(); ok {
			shard = ring.Route(account, name)
		}
	case MethodSubscriptions:
		var request SubscriptionsRequest
		if err := msgpack.Decode(body, &request); err != nil {
			return 0, false, err
		}
		shard = ring.Route(request.After.Account, request.After.Name)
	case MethodGetQueue, MethodRecentQueue:
		var key QueueKey
		if err := msgpack.Decode(body, &key); err != nil {
			return 0, false, err
		}
		shard = ring.Route(key.Account, key.Name)
	case MethodLocateQueue: // backend hosts do not always know the name
		var request LocateQueueRequest
		if err := msgpack.Decode(body, &request); err != nil {
			return 0, false, err
		}
		shard = catalog.ShardOf(request.ID)
	case MethodRecords:
		var request RecordsRequest
		if err := msgpack.Decode(body, &request); err != nil {
			return 0, false, err
		}
		shard = request.Shard
	case MethodEvents:
		var request EventsRequest
		if err := msgpack.Decode(body, &request); err != nil {
			return 0, false, err
		}
		shard = request.Shard
	}
	if shard > len(ring.Shards) {
		return 0, false, fmt.Errorf("there is no shard %d, the last is %d", shard, len(ring.Shards))
	}
	return shard, false, nil
}

// Merge combines the responses of all shards to a list request.
func Merge(method rpc.Method, request []byte, answers [][]byte) ([]byte, error) {
	switch method {
	case MethodListPushed:
		return merge(answers, PushedMax, func(all, a *PushedResponse) {
			all.Queues, all.More = append(all.Queues, a.Queues...), all.More || a.More
		}, func(all *PushedResponse, limit int) {
			slices.SortFunc(all.Queues, func(a, b QueueKey) int {
				return cmp.Or(strings.Compare(a.Account, b.Account), strings.Compare(a.Name, b.Name))
			})
			all.More, all.Queues = all.More || len(all.Queues) > limit, all.Queues[:min(limit, len(all.Queues))]
		})
	case MethodListDeleted:
		limit, err := listLimit(method, request)
		if err != nil {
			return nil, err
		}
		return merge(answers, limit, func(all, a *DeletedResponse) { *all = append(*all, *a...) },
			func(all *DeletedResponse, limit int) {
				slices.SortFunc(*all, func(a, b DeletedQueue) int {
					return cmp.Or(strings.Compare(a.Name, b.Name), a.Deleted.Compare(b.Deleted), cmp.Compare(a.ID, b.ID))
				})
				*all = (*all)[:min(limit, len(*all))]
			})
	case MethodListQueues, MethodListSources:
		limit, err := listLimit(method, request)
		if err != nil {
			return nil, err
		}
		return merge(answers, limit, func(all, a *ListResponse) {
			all.Names, all.More = append(all.Names, a.Names...), all.More || a.More
		}, func(all *ListResponse, limit int) {
			slices.Sort(all.Names)
			all.More, all.Names = all.More || len(all.Names) > limit, all.Names[:min(limit, len(all.Names))]
		})
	}
	return nil, fmt.Errorf("answers to method %d cannot be merged", method)
}

// merge decodes the responses, accumulates them with add, and calls end to sort and truncate the result.
func merge[A any, P msgpack.RecordOf[A]](
	answers [][]byte, limit int, add func(all, a P), end func(all P, limit int),
) ([]byte, error) {
	all := P(new(A))
	for _, answer := range answers {
		a := P(new(A))
		if err := msgpack.Decode(answer, a); err != nil {
			return nil, fmt.Errorf("read what a shard has answered: %w", err)
		}
		add(all, a)
	}
	end(all, limit)
	return msgpack.Encode(all), nil
}

// listLimit returns how many names a request wants.
func listLimit(method rpc.Method, request []byte) (int, error) {
	if method == MethodListSources {
		var wanted SourcesRequest
		err := msgpack.Decode(request, &wanted)
		return wanted.Limit, err
	}
	var wanted ListRequest
	err := msgpack.Decode(request, &wanted)
	return wanted.Limit, err
}

// Routed is a request for the leader of a shard. Its sender is a client that knows the ring, or a forwarding metadata
// host.
type Routed struct {
	Shard  int // 0 is the root
	Method rpc.Method
	Body   []byte
	// Peer is the authenticated identity of the original sender, and Sender is the sender's name in the audit trail.
	Peer   rpc.Peer
	Sender string
}

// Fields implements msgpack.Record.
func (r *Routed) Fields(f *msgpack.Fields) {
	f.Begin(6)
	msgpack.Number(f, &r.Shard, catalog.ShardsMax)
	msgpack.Number(f, &r.Method, math.MaxUint16)
	f.Bytes(&r.Body, routedBytesMax)
	f.String(&r.Peer.Role, messageBytesMax)
	f.String(&r.Peer.ID, catalog.HostIDBytesMax)
	f.String(&r.Sender, messageBytesMax)
}

// routedBytesMax bounds the body of a routed request. The RPC layer has bounded it before.
const routedBytesMax = 1 << 30

// routes is a Client's immutable view of the shards.
type routes struct {
	ring   *catalog.Ring
	groups []*leader.Group // by shard; nil for the root, and for shards whose hosts the client cannot reach
}

// SetRing sets the ring by which the client routes requests. Fetching a topology also sets the ring.
func (c *Client) SetRing(ring *catalog.Ring) {
	known := c.routes.Load()
	if ring == nil || known != nil && known.ring.Equal(ring) {
		return
	}
	next := &routes{ring: ring, groups: make([]*leader.Group, len(ring.Shards)+1)}
	for i, members := range ring.Shards {
		var addresses []string
		for _, m := range members {
			addresses = append(addresses, m.Address)
		}
		// Metadata hosts may know one another under addresses that clients cannot reach. The leader could be behind any of
		// them.
		if !slices.ContainsFunc(addresses, func(address string) bool { return !slices.Contains(c.hosts(), address) }) {
			next.groups[i+1] = c.newGroup(roundRobin(At(addresses...), 0))
		}
	}
	c.routes.Store(next)
}

// callLeader sends a request to the responsible leader, and retries until it gets a response or ctx ends. The request
// may arrive more than once, so it must be a read or have a request ID.
func (c *Client) callLeader(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	known := c.routes.Load()
	if known == nil {
		return c.callGroup(ctx, c.group, method, body, changes(method))
	}
	if len(known.ring.Buckets) == 0 {
		return c.callGroup(ctx, c.anyHost, method, body, changes(method))
	}
	shard, all, err := Route(known.ring, method, body)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	case all || shard > 0 && known.groups[shard] == nil:
		return c.callGroup(ctx, c.anyHost, method, body, changes(method))
	case shard == 0:
		return c.callGroup(ctx, c.group, method, body, changes(method))
	}
	return c.callGroup(ctx, known.groups[shard], MethodRouted,
		msgpack.Encode(&Routed{Shard: shard, Method: method, Body: body}),
		changes(method))
}

// Forward sends a request to the leader of its shard, on behalf of a client of this metadata host. Errors:
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Forward(ctx context.Context, r *Routed) ([]byte, error) {
	group := c.group
	if known := c.routes.Load(); r.Shard > 0 {
		if known == nil || r.Shard >= len(known.groups) || known.groups[r.Shard] == nil {
			return nil, fmt.Errorf("%w: this host does not know the hosts of shard %d", ErrUnavailable, r.Shard)
		}
		group = known.groups[r.Shard]
	}
	return c.callGroup(ctx, group, MethodRouted, msgpack.Encode(r), changes(r.Method))
}
