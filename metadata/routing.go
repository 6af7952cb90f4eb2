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

// This file sends each request to the leader that can serve it. A very large catalog is split into shards, each of
// which is a Raft group that stores some of the queue records. The root group stores everything else, including the
// ring (catalog.Ring), which maps queue names to shards. There are three modes:
//
//  1. No shards: the leader of the root serves all requests.
//  2. Shards with client-side routing: the client gets the ring with the topology, and calls Route.
//  3. Shards with forwarding: the client gets an empty ring, without the buckets into which queue names are hashed. The
//     client sends a request to any metadata host, which calls Route and forwards the request.

// Route returns the shard whose leader serves a request, or 0 for the root. body is the encoded request, and ring is
// nil if there are no shards.
//
// allShards is true if the request asks for a list that spans all shards. Any metadata host can serve such a request,
// by querying each shard and calling Merge.
func Route(ring *catalog.Ring, method rpc.Method, body []byte) (shard int, allShards bool, err error) {
	if ring == nil {
		return 0, false, nil
	}
	switch method {
	case MethodListQueues, MethodListSources, MethodListDeleted, MethodListPushed, MethodPresentQueues:
		return 0, true, nil
	case MethodChange, MethodAdminister:
		command, err := catalog.DecodeCommand(body)
		if err != nil {
			return 0, false, err
		}
		if account, name, ok := command.Queue(); ok { // a command that is not about a queue goes to the root
			shard = ring.Route(account, name)
		}
	case MethodSubscriptions:
		var request SubscriptionsRequest
		err = msgpack.Decode(body, &request)
		shard = ring.Route(request.After.Account, request.After.Name)
	case MethodGetQueue, MethodRecentQueue, MethodDeletedQueue:
		var key QueueKey
		err = msgpack.Decode(body, &key)
		shard = ring.Route(key.Account, key.Name)
	case MethodLocateQueue: // routed by the queue's ID, because backend hosts do not always know its name
		var request LocateQueueRequest
		err = msgpack.Decode(body, &request)
		shard = catalog.ShardOf(request.ID) // the high bits of the ID
	case MethodRecords:
		var request RecordsRequest
		err = msgpack.Decode(body, &request)
		shard = request.Shard
	case MethodEvents:
		var request EventsRequest
		err = msgpack.Decode(body, &request)
		shard = request.Shard
	}
	if err != nil {
		return 0, false, err
	}
	if shard > len(ring.Shards) {
		return 0, false, fmt.Errorf("there is no shard %d, the last is %d", shard, len(ring.Shards))
	}
	return shard, false, nil
}

// Merge combines the responses of all shards to a list request into one response, which is sorted and has at most the
// requested length. request, responses and the result are encoded messages of the method.
func Merge(method rpc.Method, request []byte, responses [][]byte) ([]byte, error) {
	switch method {
	case MethodListPushed:
		return mergePushed(responses)
	case MethodPresentQueues:
		return mergePresent(responses)
	case MethodListDeleted:
		limit, err := listLimit(method, request)
		if err != nil {
			return nil, err
		}
		return mergeDeleted(responses, limit)
	case MethodListQueues, MethodListSources:
		limit, err := listLimit(method, request)
		if err != nil {
			return nil, err
		}
		return mergeNames(responses, limit)
	}
	return nil, fmt.Errorf("responses to method %d cannot be merged", method)
}

func mergePushed(responses [][]byte) ([]byte, error) {
	pages, err := decodeAll[PushedResponse](responses)
	if err != nil {
		return nil, err
	}
	var all PushedResponse
	for _, page := range pages {
		all.Queues = append(all.Queues, page.Queues...)
		all.More = all.More || page.More
	}
	slices.SortFunc(all.Queues, func(a, b QueueKey) int {
		return cmp.Or(strings.Compare(a.Account, b.Account), strings.Compare(a.Name, b.Name))
	})
	if len(all.Queues) > PushedMax {
		all.Queues = all.Queues[:PushedMax]
		all.More = true
	}
	return msgpack.Encode(&all), nil
}

func mergeDeleted(responses [][]byte, limit int) ([]byte, error) {
	pages, err := decodeAll[DeletedResponse](responses)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(pages...)
	slices.SortFunc(all, func(a, b DeletedQueue) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), a.Deleted.Compare(b.Deleted), cmp.Compare(a.ID, b.ID))
	})
	all = all[:min(limit, len(all))]
	return msgpack.Encode(&all), nil
}

func mergeNames(responses [][]byte, limit int) ([]byte, error) {
	pages, err := decodeAll[ListResponse](responses)
	if err != nil {
		return nil, err
	}
	var all ListResponse
	for _, page := range pages {
		all.Names = append(all.Names, page.Names...)
		all.More = all.More || page.More
	}
	slices.Sort(all.Names)
	if len(all.Names) > limit {
		all.Names = all.Names[:limit]
		all.More = true
	}
	return msgpack.Encode(&all), nil
}

// decodeAll decodes the response of each shard as a T.
func decodeAll[T any, P msgpack.RecordOf[T]](responses [][]byte) ([]T, error) {
	pages := make([]T, len(responses))
	for i, response := range responses {
		if err := msgpack.Decode(response, P(&pages[i])); err != nil {
			return nil, fmt.Errorf("read the response of a shard: %w", err)
		}
	}
	return pages, nil
}

// listLimit returns the page size of an encoded list request.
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
	f.Number(&r.Shard, catalog.ShardsMax)
	f.Number(&r.Method, math.MaxUint16)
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

// SetRing sets the ring by which the client routes requests. A nil ring is ignored. Fetching a topology also sets the
// ring.
func (c *Client) SetRing(ring *catalog.Ring) {
	known := c.routes.Load()
	if ring == nil || (known != nil && known.ring.Equal(ring)) {
		return
	}
	next := &routes{ring: ring, groups: make([]*leader.Group, len(ring.Shards)+1)}
	for i, members := range ring.Shards {
		var addresses []string
		for _, m := range members {
			addresses = append(addresses, m.Address)
		}
		// Metadata hosts may know one another under addresses that clients cannot reach. Any host of the shard could be its
		// leader, so the client calls the shard directly only if it is configured with all these addresses. Otherwise a
		// metadata host forwards its requests.
		isUnknown := func(address string) bool { return !slices.Contains(c.hosts(), address) }
		if !slices.ContainsFunc(addresses, isUnknown) {
			next.groups[i+1] = c.newGroup(roundRobin(At(addresses...), 0)) // shards are numbered from 1
		}
	}
	c.routes.Store(next)
}

// callLeader sends a request to the responsible leader, and retries until it gets a response or ctx ends. The request
// may arrive more than once, so it must be a read or have a request ID.
func (c *Client) callLeader(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	write := isWrite(method)
	known := c.routes.Load()
	if known == nil { // mode 1: no shards
		return c.callGroup(ctx, c.rootLeader, method, body, write)
	}
	if len(known.ring.Buckets) == 0 { // mode 3: the metadata hosts forward requests
		return c.callGroup(ctx, c.anyHost, method, body, write)
	}

	// Mode 2: the client chooses the shard.
	shard, allShards, err := Route(known.ring, method, body)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	shardIsUnreachable := shard > 0 && known.groups[shard] == nil
	switch {
	case allShards || shardIsUnreachable: // any metadata host merges the lists, or forwards the request
		return c.callGroup(ctx, c.anyHost, method, body, write)
	case shard == 0:
		return c.callGroup(ctx, c.rootLeader, method, body, write)
	}
	routed := msgpack.Encode(&Routed{Shard: shard, Method: method, Body: body})
	return c.callGroup(ctx, known.groups[shard], MethodRouted, routed, write)
}

// Forward sends a request to the leader of its shard, on behalf of a client of this metadata host. Errors:
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Forward(ctx context.Context, r *Routed) ([]byte, error) {
	group := c.rootLeader
	if r.Shard > 0 {
		known := c.routes.Load()
		if known == nil || r.Shard >= len(known.groups) || known.groups[r.Shard] == nil {
			return nil, fmt.Errorf("%w: this host does not know the hosts of shard %d", ErrUnavailable, r.Shard)
		}
		group = known.groups[r.Shard]
	}
	return c.callGroup(ctx, group, MethodRouted, msgpack.Encode(r), isWrite(r.Method))
}
