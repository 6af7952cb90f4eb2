package frontend

import (
	"context"
	"fmt"
	"io"

	"chasqui/frontend/bulkhead"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file bounds the requests that wait for the metadata service, which stores the catalog of queue records. Each
// call to it needs a permit from a pool (a semaphore). So if the service hangs, the waiting requests do not fill the
// frontend, and sends and receives with cached records continue.

// The number of permits in each pool.
const (
	// ownLookupsMax is for reading the records of the caller's own account.
	ownLookupsMax = 64
	// foreignLookupsMax is for reading the records of other accounts. It is small and separate because anybody can request
	// those, even without an access key.
	foreignLookupsMax = 8
	// changesMax is for changes of queues.
	changesMax = 32
	// renewalsMax is for requests that wait for the latest version of a record that is already cached
	// (resolver.renewPermits). It can be large, because requests for one record share a lookup.
	renewalsMax = 1000
)

// lookups combines the two ways to read a record: from the catalog, and through the cache. Both take their permits from
// readPermits.
type lookups struct {
	readPermits *bulkhead.Pool
	catalog     Catalog
	records     Records
}

// resolver finds the records of queues for requests, and detects stale ones (resolve.go).
type resolver struct {
	config *Config
	// own is for the queues of the caller's account, and foreign for those of other accounts.
	own, foreign lookups
	// changePermits has the permits for changes of queues, which own and foreign share.
	changePermits *bulkhead.Pool
	// renewPermits has the permits for requests that wait for the latest version of a cached record.
	renewPermits *bulkhead.Pool
}

func newResolver(host node.Host, config *Config, catalog Catalog, records Records) *resolver {
	changePermits := bulkhead.NewPool(host.Clock, changesMax)
	newLookups := func(size int) lookups {
		pool := bulkhead.NewPool(host.Clock, size)
		bounded := &boundedCatalog{Catalog: catalog, readPermits: pool, changePermits: changePermits, random: host.Random}
		return lookups{
			readPermits: pool,
			catalog:     bounded,
			records:     &boundedRecords{Records: records, readPermits: pool},
		}
	}
	return &resolver{
		config:        config,
		own:           newLookups(ownLookupsMax),
		foreign:       newLookups(foreignLookupsMax),
		changePermits: changePermits,
		renewPermits:  bulkhead.NewPool(host.Clock, renewalsMax),
	}
}

// lookupsFor returns the lookups that a request must use for a queue of the given account. A request that needs no
// authorization is treated as if it came from the queue's owner.
func (r *resolver) lookupsFor(state *requestState, account string) *lookups {
	if state.needsAuthorization() && state.account != account {
		return &r.foreign
	}
	return &r.own
}

// withPermit calls f while it holds a permit of pool. If it gets no permit in time, it returns metadata.ErrUnavailable
// without calling f.
func withPermit[T any](ctx context.Context, pool *bulkhead.Pool, f func() (T, error)) (result T, err error) {
	if err := pool.Acquire(ctx); err != nil {
		return result, fmt.Errorf("%w: %w", metadata.ErrUnavailable, err)
	}
	defer pool.Release()
	return f()
}

// boundedRecords wraps Records, so that a cache miss needs a permit.
type boundedRecords struct {
	Records
	readPermits *bulkhead.Pool
}

func (b *boundedRecords) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if record, ok := b.Cached(account, name); ok {
		return record, nil
	}
	return withPermit(ctx, b.readPermits, func() (*catalog.Queue, error) { return b.Records.Queue(ctx, account, name) })
}

// boundedCatalog wraps a Catalog, so that its reads and changes need a permit. WithdrawPurge needs none, because it
// only undoes a change that had one.
type boundedCatalog struct {
	Catalog
	readPermits, changePermits *bulkhead.Pool
	random                     io.Reader // generates receipt keys
}

// CreateQueue also generates the secret key that signs the new queue's receipt handles.
func (b *boundedCatalog) CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error) {
	_, _ = b.random.Read(request.ReceiptKey[:]) // a Host's Random never fails
	return withPermit(ctx, b.changePermits, func() (*catalog.Queue, error) { return b.Catalog.CreateQueue(ctx, request) })
}

func (b *boundedCatalog) SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error) {
	return withPermit(ctx, b.changePermits, func() (*catalog.Queue, error) {
		return b.Catalog.SetAttributes(ctx, request)
	})
}

func (b *boundedCatalog) Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error) {
	return withPermit(ctx, b.changePermits, func() (*catalog.Queue, error) { return b.Catalog.Delete(ctx, request) })
}

func (b *boundedCatalog) MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return withPermit(ctx, b.changePermits, func() (*catalog.Queue, error) {
		return b.Catalog.MarkPurged(ctx, account, name)
	})
}

func (b *boundedCatalog) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return withPermit(ctx, b.readPermits, func() (*catalog.Queue, error) { return b.Catalog.GetQueue(ctx, account, name) })
}

func (b *boundedCatalog) ListQueues(ctx context.Context, account, prefix, after string,
	limit int) (names []string, next string, err error) {
	return b.list(ctx, func() ([]string, string, error) {
		return b.Catalog.ListQueues(ctx, account, prefix, after, limit)
	})
}

func (b *boundedCatalog) ListSources(ctx context.Context, account, deadLetter, after string,
	limit int) (names []string, next string, err error) {
	return b.list(ctx, func() ([]string, string, error) {
		return b.Catalog.ListSources(ctx, account, deadLetter, after, limit)
	})
}

// list is withPermit for a read with two results.
func (b *boundedCatalog) list(ctx context.Context,
	read func() ([]string, string, error)) (names []string, next string, err error) {
	type page struct {
		names []string
		next  string
	}
	result, err := withPermit(ctx, b.readPermits, func() (page, error) {
		names, next, err := read()
		return page{names, next}, err
	})
	return result.names, result.next, err
}
