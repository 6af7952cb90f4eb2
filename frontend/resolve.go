package frontend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/encryption"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// queueOf returns the record of the queue whose messages a request is about: the one for which authorize has decided.
// It may come from the cache. If the queue has been changed or replaced since, the partitions refuse the command, and
// perform repeats the request.
func (s *Server) queueOf(ctx context.Context, c *caller) (*catalog.Queue, error) {
	if c.authorizedQueue != nil {
		return c.authorizedQueue, nil
	}
	record, err := s.cachedQueue(ctx, c)
	if err != nil || c.action == "" {
		return record, err
	}
	return record, s.authorizeRequest(c, record) // the queue was missing when authorize looked
}

// partitionsFor returns what reaches the partitions of a queue for a request.
func (s *Server) partitionsFor(w *requestState, record *catalog.Queue) *partitions.Client {
	caller := partitions.Caller{Call: backend.Call{Request: w.binaryID, PerSecond: s.partitionRate(record),
		LongPoll: w.longPoll}, Timing: &w.timing, Authorize: w.reauthorize}
	if w.action != "" {
		caller.Payer = s.payerOf(w)
	}
	if w.overdraws {
		caller.Admission, caller.PerSecond = backend.Overdraw, 0
	}
	return s.partitions.For(caller, s.lookupsFor(w, record.Account).records)
}

// cachedQueue is queueOf for those who decide about the request themselves.
func (s *Server) cachedQueue(ctx context.Context, c *caller) (*catalog.Queue, error) {
	account, name, err := c.parseQueueURL(c.url)
	if err != nil {
		return nil, err
	}
	record, err := s.cachedRecord(ctx, &c.requestState, account, name)
	if err == nil && c.pinnedQueue != nil && c.pinnedQueue.ID != record.ID {
		return nil, fmt.Errorf("queue %s has been replaced: %w", name, metadata.ErrNoSuchQueue)
	}
	return record, err
}

// cachedRecord returns the record of a queue, which may come from the cache, and notes that it judges the work.
func (s *Server) cachedRecord(ctx context.Context, w *requestState, account, name string) (*catalog.Queue, error) {
	record, err := s.lookupsFor(w, account).records.Queue(ctx, account, name)
	if err != nil {
		return nil, fmt.Errorf("look up queue %s: %w", name, err)
	}
	if !w.recordRefreshed {
		w.unconfirmedRecord = record
	}
	return record, nil
}

// checkStaleRecord returns nil if a refusal is final. The cached record by which a request was judged may be outdated:
// another frontend may have allowed larger messages a moment ago, or given the client the right. Then the error is
// partitions.ErrChanged, and perform repeats the request. If the metadata service does not answer, the error says so.
//
// Requests for one queue share the question, and those that ask it at a time are limited like other requests that need
// the metadata service. So refused clients cannot flood it.
func (s *Server) checkStaleRecord(ctx context.Context, w *requestState, refusal error) error {
	var rule *apierror.Error // errors of partitions have other types, and partitions refuse outdated records themselves
	var key *encryption.KMSError
	refused := errors.As(refusal, &rule) && rule.Kind.Sender || errors.As(refusal, &key)
	if refused && w.refreshErr != nil {
		return w.refreshErr
	}
	record := w.unconfirmedRecord
	if record == nil || !refused {
		return nil
	}
	w.unconfirmedRecord, w.recordRefreshed = nil, true
	newer, err := withPermit(ctx, s.lookupsFor(w, record.Account).waiting, func() (*catalog.Queue, error) {
		return s.records.Renew(ctx, record.Account, record.Name)
	})
	switch {
	case err != nil:
		w.refreshErr = fmt.Errorf("look up queue %s again: %w", record.Name, err)
		return w.refreshErr
	case newer.ID != record.ID || newer.Version != record.Version:
		return partitions.ErrChanged
	}
	return nil
}

// sendTarget is like queueOf, for sends, which a consumer group refuses. With Config.CreateQueues it creates a missing
// queue in the caller's own account. That is off by default, because a mistyped name would then create a queue without
// readers.
func (s *Server) sendTarget(ctx context.Context, c *caller) (*catalog.Queue, error) {
	record, err := s.queueOf(ctx, c)
	if err == nil && record.IsGroup() {
		return nil, errSendToConsumerGroup
	}
	if !s.config.CreateQueues || !errors.Is(err, metadata.ErrNoSuchQueue) {
		return record, err
	}
	account, name, resolveErr := c.parseQueueURL(c.url)
	if resolveErr != nil || account != c.account {
		return nil, err
	}
	if err := s.keys.Prepare(ctx, account); err != nil {
		return nil, err
	}
	request := metadata.CreateRequest{Account: account, Name: name}
	if strings.HasSuffix(name, fifoSuffix) {
		request.Given, request.Attributes.FifoQueue = []string{"FifoQueue"}, true
	}
	ctx = metadata.WithActor(ctx, c.actor("CreateQueue"))
	if record, err = s.catalog.CreateQueue(ctx, request); err != nil {
		return nil, err
	}
	s.records.Store(record)
	return record, nil
}

// How many requests can wait for the metadata service at a time, by what they wait for. So a service that does not
// answer leaves the rest of the frontend to requests that do not need it.
const (
	// ownLookupsMax is for records of the caller's own queues, and foreignLookupsMax for those of other accounts. Anybody
	// can ask for foreign queues, also without an access key.
	ownLookupsMax     = 64
	foreignLookupsMax = 8
	// changesMax is for changes of queues.
	changesMax = 32
	// refreshesMax is for the latest versions of cached records. Requests for one record share the question.
	refreshesMax = 1000
)

// lookups finds queues, for requests that wait for the metadata service in the same permits.
type lookups struct {
	waiting *bulkhead.Pool
	catalog Catalog
	records Records
}

// initLookups gives requests their permits. Changes of queues have the same for all clients.
func (s *Server) initLookups(host node.Host, catalog Catalog, records Records) {
	s.changing, s.renewing = bulkhead.NewPool(host.Clock, changesMax), bulkhead.NewPool(host.Clock, refreshesMax)
	with := func(places int) lookups {
		waiting := bulkhead.NewPool(host.Clock, places)
		return lookups{waiting, &boundedCatalog{catalog, waiting, s.changing, host.Random}, &boundedRecords{records, waiting}}
	}
	s.lookups, s.foreign = with(ownLookupsMax), with(foreignLookupsMax)
}

// lookupsFor returns what finds a queue of an account for a request.
func (s *Server) lookupsFor(w *requestState, account string) *lookups {
	if w.action != "" && w.account != account {
		return &s.foreign
	}
	return &s.lookups
}

// withPermit calls f with a permit of a pool. If there is none, the error is metadata.ErrUnavailable, and nothing was
// done.
func withPermit[T any](ctx context.Context, pool *bulkhead.Pool, f func() (T, error)) (result T, err error) {
	if err := pool.Acquire(ctx); err != nil {
		return result, fmt.Errorf("%w: %w", metadata.ErrUnavailable, err)
	}
	defer pool.Release()
	return f()
}

// boundedRecords is a Records whose misses need a permit.
type boundedRecords struct {
	Records
	waiting *bulkhead.Pool
}

func (b *boundedRecords) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if record, ok := b.Cached(account, name); ok {
		return record, nil
	}
	return withPermit(ctx, b.waiting, func() (*catalog.Queue, error) { return b.Records.Queue(ctx, account, name) })
}

// boundedCatalog is a Catalog whose requests need a permit. WithdrawPurge needs none, because it ends a change that had
// one.
type boundedCatalog struct {
	Catalog
	waiting, changing *bulkhead.Pool
	random            io.Reader
}

func (b *boundedCatalog) CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error) {
	_, _ = b.random.Read(request.ReceiptKey[:]) // a Host's Random never fails
	return withPermit(ctx, b.changing, func() (*catalog.Queue, error) { return b.Catalog.CreateQueue(ctx, request) })
}

func (b *boundedCatalog) SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error) {
	return withPermit(ctx, b.changing, func() (*catalog.Queue, error) { return b.Catalog.SetAttributes(ctx, request) })
}

func (b *boundedCatalog) Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error) {
	return withPermit(ctx, b.changing, func() (*catalog.Queue, error) { return b.Catalog.Delete(ctx, request) })
}

func (b *boundedCatalog) MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return withPermit(ctx, b.changing, func() (*catalog.Queue, error) { return b.Catalog.MarkPurged(ctx, account, name) })
}

func (b *boundedCatalog) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return withPermit(ctx, b.waiting, func() (*catalog.Queue, error) { return b.Catalog.GetQueue(ctx, account, name) })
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

func (b *boundedCatalog) list(ctx context.Context, ask func() ([]string, string, error)) (names []string,
	next string, err error) {
	names, err = withPermit(ctx, b.waiting, func() ([]string, error) {
		names, next, err = ask()
		return names, err
	})
	return names, next, err
}
