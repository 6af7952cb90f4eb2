package server

import (
	"context"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// This file serves the reads of queue records from the catalog, the replicated table of queues. change.go serves the
// writes. A very large installation splits its queue records over several catalogs, the shards. The main catalog is
// then called the root. The handlers succeed only on the leader of their catalog's Raft group.

// rootShard is the shard number that stands for the root. Real shards are numbered from 1.
const rootShard = 0

// catalogService serves the client requests for one catalog (the root or a shard), and drives the migrations of its
// queues.
type catalogService struct {
	*group
	server   *Server
	shard    int
	handlers map[rpc.Method]handler
	progress progressTexts // describes how far each migration has got
}

func newCatalogService(server *Server, group *group, shard int) *catalogService {
	cs := &catalogService{group: group, server: server, shard: shard}
	cs.handlers = cs.leaderHandlers()
	return cs
}

// read returns the response that f makes from the catalog after a read barrier, so f sees every write that was
// acknowledged before the call.
func (cs *catalogService) read[T any](ctx context.Context, f func(c *catalog.Catalog) *T) (*T, error) {
	if err := cs.readBarrier(ctx); err != nil {
		return nil, err
	}
	return cs.readWithoutBarrier(f)
}

// readWithoutBarrier calls f with the catalog, without a read barrier.
//
// It fails if this catalog is the root of a sharded installation, which has no queues. A host that has just started can
// route a request to the root by mistake, before it has learnt of the shards.
func (cs *catalogService) readWithoutBarrier[T any](f func(c *catalog.Catalog) *T) (response *T, err error) {
	cs.machine.read(func(c *catalog.Catalog) {
		if c.Ring() != nil { // the ring maps queues to shards
			err = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "the queues are in shards"}
			return
		}
		response = f(c)
	})
	return response, err
}

// getQueue is a linearizable read of a queue's record.
func (cs *catalogService) getQueue(ctx context.Context, key *metadata.QueueKey) (*catalog.Result, error) {
	if err := cs.readBarrier(ctx); err != nil {
		return nil, err
	}
	return cs.lookUp(key)
}

// recentQueue is like getQueue, but its result may be two seconds stale. Frontends use it to refresh their caches. With
// a read barrier, every idle consumer would cause a log entry and an fsync for each refresh.
func (cs *catalogService) recentQueue(ctx context.Context, key *metadata.QueueKey) (*catalog.Result, error) {
	if err := cs.recentReadBarrier(ctx); err != nil {
		return nil, err
	}
	return cs.lookUp(key)
}

// deletedQueue returns the last record of a deleted queue that can be restored, or a result with the code NoSuchQueue.
func (cs *catalogService) deletedQueue(ctx context.Context, key *metadata.QueueKey) (*catalog.Result, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *catalog.Result {
		if record, ok := c.DeletedQueue(key.Account, key.Name); ok {
			return &catalog.Result{Queue: record}
		}
		return &catalog.Result{Code: catalog.NoSuchQueue}
	})
}

// presentQueues returns those of the queues that exist or can be restored.
func (cs *catalogService) presentQueues(ctx context.Context, keys *metadata.QueueKeys) (*metadata.QueueKeys, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.QueueKeys {
		var present metadata.QueueKeys
		for _, key := range *keys {
			if c.IsPresent(key.Account, key.Name) {
				present = append(present, key)
			}
		}
		return &present
	})
}

// lookUp returns a queue's record from this host's catalog, or a result with the code NoSuchQueue.
func (cs *catalogService) lookUp(key *metadata.QueueKey) (*catalog.Result, error) {
	return cs.readWithoutBarrier(func(c *catalog.Catalog) *catalog.Result {
		q, ok := c.Queue(key.Account, key.Name)
		if !ok {
			return &catalog.Result{Code: catalog.NoSuchQueue}
		}
		record := *q // a copy, because the catalog's records are immutable
		// AsOf tells backend hosts at which catalog version the record was read. That matters after a partition has migrated,
		// because a record from before the migration still names the old slot. The old slot recognizes such a record by its
		// AsOf, and so does not create the partition again.
		record.AsOf = c.LastVersion()
		return &catalog.Result{Queue: &record}
	})
}

// locateQueue finds a queue by its ID, even if it is deleted, and says whether one of its partitions is migrating.
func (cs *catalogService) locateQueue(ctx context.Context,
	request *metadata.LocateQueueRequest) (*metadata.QueueLocation, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.QueueLocation {
		return &metadata.QueueLocation{
			Queue:     c.QueueByID(request.Account, request.Name, request.ID),
			Migrating: c.Migration(request.ID) != nil,
			AsOf:      c.LastVersion(),
		}
	})
}

// listQueues returns a page of the names of an account's queues.
func (cs *catalogService) listQueues(ctx context.Context,
	request *metadata.ListRequest) (*metadata.ListResponse, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.ListResponse {
		return newListResponse(c.List(request.Account, request.Prefix, request.After, request.Limit))
	})
}

// listDeadLetterSources returns a page of the names of the queues that have a given dead-letter queue.
func (cs *catalogService) listDeadLetterSources(ctx context.Context,
	request *metadata.SourcesRequest) (*metadata.ListResponse, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.ListResponse {
		return newListResponse(c.ListSources(request.Account, request.DeadLetter, request.After, request.Limit))
	})
}

// newListResponse returns a response with the names of the queues. more says whether there is another page.
func newListResponse(queues []*catalog.Queue, more bool) *metadata.ListResponse {
	response := &metadata.ListResponse{More: more}
	for _, q := range queues {
		response.Names = append(response.Names, q.Name)
	}
	return response
}

// listPushed returns a page of the queues that give frontends background work: pushing their messages to an HTTP
// endpoint, or fetching messages from an external queue. Each frontend polls this list up to twice per second, so the
// read skips the read barrier, and may be two seconds stale.
func (cs *catalogService) listPushed(ctx context.Context, after *metadata.QueueKey) (*metadata.PushedResponse, error) {
	if err := cs.recentReadBarrier(ctx); err != nil {
		return nil, err
	}
	var response metadata.PushedResponse
	cs.machine.read(func(c *catalog.Catalog) {
		var queues []*catalog.Queue
		queues, response.More = c.ListPushed(after.Account, after.Name, metadata.PushedMax)
		for _, q := range queues {
			response.Queues = append(response.Queues, metadata.QueueKey{Account: q.Account, Name: q.Name})
		}
	})
	return &response, nil
}

// listDeleted returns an account's deleted queues that can still be restored.
func (cs *catalogService) listDeleted(ctx context.Context,
	request *metadata.ListRequest) (*metadata.DeletedResponse, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.DeletedResponse {
		var response metadata.DeletedResponse
		for _, tombstone := range c.Restorable(request.Account, request.Prefix, request.Limit) {
			response = append(response, metadata.DeletedQueue{
				ID:      tombstone.Queue.ID,
				Name:    tombstone.Queue.Name,
				Deleted: time.UnixMilli(tombstone.DeletedMs),
				Until:   time.UnixMilli(tombstone.RestorableUntilMs()),
			})
		}
		return &response
	})
}

// records returns a page of the complete records of all queues, of all accounts.
func (cs *catalogService) records(ctx context.Context,
	request *metadata.RecordsRequest) (*metadata.RecordsResponse, error) {
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.RecordsResponse {
		queues, more := c.ListAll(request.After.Account, request.After.Name, metadata.RecordsMax)
		return &metadata.RecordsResponse{Queues: queues, More: more}
	})
}

// subscriptionsPerPage bounds the subscriptions in one response. Each can have a large filter policy.
const subscriptionsPerPage = 20

// subscriptions returns a page of the subscriptions of an SNS topic. The catalog stores them as queue records.
func (cs *catalogService) subscriptions(ctx context.Context,
	request *metadata.SubscriptionsRequest) (*metadata.RecordsResponse, error) {
	// The page begins after the record after.Name. That name includes the topic's name, so it also selects the topic.
	after := &request.After
	return cs.read(ctx, func(c *catalog.Catalog) *metadata.RecordsResponse {
		queues, more := c.Subscriptions(after.Account, after.Name, request.Endpoint, subscriptionsPerPage)
		return &metadata.RecordsResponse{Queues: queues, More: more}
	})
}

// backups returns the state of backups and restores, in an encoding that the caller's release can decode. The root
// keeps this state even if the queues are in shards.
func (cs *catalogService) backups(ctx context.Context, _ []byte) ([]byte, error) {
	if err := cs.readBarrier(ctx); err != nil {
		return nil, err
	}
	var backups catalog.Backups
	cs.machine.read(func(c *catalog.Catalog) { backups = c.Backups() })
	return msgpack.EncodeFor(callerLevel(ctx), &backups), nil
}
