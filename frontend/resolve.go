package frontend

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file finds the record of a request's queue: its entry in the catalog, with its attributes, its policy and the
// location of its partitions.
//
// Sends, receives and deletes use a cached record, which may be stale. Two checks make that safe. First, every command
// carries the record's version, and a partition rejects the command if it knows a newer version. Second, before the
// frontend itself rejects a request, checkStaleRecord compares the record with the catalog. If either check finds the
// record stale, retryIfStale retries the request with the current record.
//
// A read from the catalog needs a permit, which bounds the concurrent reads. lookupsFor returns the catalog and the
// cache in wrappers that take it. Requests for another account's queues have a separate pool of permits. The wrappers
// do not cover Records.Renew, whose callers take the permit themselves.

// queueOf returns the possibly cached record of the request's queue. If the request needs authorization, it is the
// record against which the request was authorized.
func (s *Server) queueOf(ctx context.Context, c *caller) (*catalog.Queue, error) {
	if c.authorizedQueue != nil {
		return c.authorizedQueue, nil
	}
	record, err := s.resolver.cachedQueue(ctx, c)
	if err != nil || !c.needsAuthorization() {
		return record, err
	}
	// The request needs authorization, but has no authorizedQueue. So the queue did not exist when the request was
	// authorized, and only its name was checked. The queue has been created since, so its policy must be checked too.
	return record, s.access.authorizeRequest(c, record)
}

// partitionsFor returns a client for the partitions of a queue. Its commands carry the request's ID and payer, and the
// queue's rate limit.
func (s *Server) partitionsFor(state *requestState, record *catalog.Queue) *partitions.Client {
	caller := partitions.Caller{
		Call:      backend.Call{Request: state.binaryRequestID, PerSecond: s.partitionRate(record), LongPoll: state.longPoll},
		Timing:    &state.deleteTiming,
		Authorize: state.reauthorize,
		Actor:     state,
	}
	if state.needsAuthorization() { // a request that needs no authorization is billed to the queue's owner
		caller.Payer = payerOf(state)
	}
	if state.mayOverdraw { // a service's send that may exceed the queue's limits
		caller.Admission = backend.Overdraw
		caller.PerSecond = 0
	}
	if record.RestoreMs > 0 { // a topic's send to a deleted queue
		caller.Admission = backend.ToDeleted
	}
	return s.partitions.For(caller, s.resolver.lookupsFor(state, record.Account).records)
}

// currentQueue reads the record of the request's queue from the catalog, bypassing the cache.
func (r *resolver) currentQueue(ctx context.Context, c *caller) (*catalog.Queue, error) {
	account, name, err := c.parseQueueURL(c.queueURLParam)
	if err != nil {
		return nil, err
	}
	return r.lookupsFor(&c.requestState, account).catalog.GetQueue(ctx, account, name)
}

// cachedQueue returns the possibly cached record of the request's queue, without authorizing the request.
func (r *resolver) cachedQueue(ctx context.Context, c *caller) (*catalog.Queue, error) {
	account, name, err := c.parseQueueURL(c.queueURLParam)
	if err != nil {
		return nil, err
	}
	record, err := r.cachedRecord(ctx, &c.requestState, account, name)
	// A long poll that has already waited is pinned to its queue, and must not switch to a new one of the same name.
	if err == nil && c.pinnedQueue != nil && c.pinnedQueue.ID != record.ID {
		return nil, fmt.Errorf("queue %s has been replaced: %w", name, metadata.ErrNoSuchQueue)
	}
	return record, err
}

// cachedRecord returns the possibly cached record of a queue, and remembers it for checkStaleRecord.
func (r *resolver) cachedRecord(ctx context.Context, state *requestState,
	account, name string) (*catalog.Queue, error) {
	record, err := r.lookupsFor(state, account).records.Queue(ctx, account, name)
	if err != nil {
		return nil, fmt.Errorf("look up queue %s: %w", name, err)
	}
	if !state.recordRefreshed { // a request confirms its record at most once
		state.unconfirmedRecord = record
	}
	return record, nil
}

// checkStaleRecord finds out whether a rejection was caused by a stale record. For example, another frontend may have
// raised the queue's size limit or granted a permission a moment ago. It returns:
//
//   - nil if the rejection is final,
//   - partitions.ErrChanged if the record was stale, so that the request must be retried, or
//   - the lookup's error if the queue is gone or the metadata service is unavailable.
//
// Rejected clients cannot flood the metadata service: a request refreshes its record at most once, concurrent requests
// for one queue share a lookup, and the lookups need permits.
func (r *resolver) checkStaleRecord(ctx context.Context, state *requestState, rejection error) error {
	// Only two kinds of rejections by the frontend itself can come from a stale record: client errors, and errors of the
	// queue's KMS key. A partition's error is neither of these. It needs no check here, because the partition has already
	// checked the record's version.
	var apiErr *apierror.Error
	var kmsErr *encryption.KMSError
	isClientError := errors.As(rejection, &apiErr) && apiErr.Kind.Sender
	dependsOnRecord := isClientError || errors.As(rejection, &kmsErr)
	if dependsOnRecord && state.refreshErr != nil { // the refresh has already failed, for an earlier entry of the batch
		return state.refreshErr
	}
	record := state.unconfirmedRecord
	if record == nil || !dependsOnRecord {
		return nil
	}

	state.markRecordRefreshed()
	newer, err := withPermit(ctx, r.lookupsFor(state, record.Account).readPermits, func() (*catalog.Queue, error) {
		return r.own.records.Renew(ctx, record.Account, record.Name)
	})
	switch {
	case err != nil:
		state.refreshErr = fmt.Errorf("look up queue %s again: %w", record.Name, err)
		return state.refreshErr
	case newer.ID != record.ID || newer.Version != record.Version:
		return partitions.ErrChanged
	}
	return nil
}

// confirmRejection returns rejection if it is final, and otherwise the error of checkStaleRecord.
func (r *resolver) confirmRejection(ctx context.Context, state *requestState, rejection error) error {
	if err := r.checkStaleRecord(ctx, state, rejection); err != nil {
		return err
	}
	return rejection
}

// preferLookupError looks up the request's queue. If that fails, for example because the queue does not exist, it
// returns the lookup's error, which takes precedence as in SQS. Otherwise it returns validationErr.
func (r *resolver) preferLookupError(ctx context.Context, c *caller, validationErr error) error {
	if _, err := r.currentQueue(ctx, c); err != nil {
		return err
	}
	return validationErr
}

// retryIfStale handles a request that has failed with firstErr. If the queue was changed or deleted after this frontend
// cached its record, it calls retry, which finds the current record in the cache. That helps even after a deletion,
// because the queue may have been restored, or a new queue may have its name. (A receive that has already waited never
// switches to a new queue: see caller.pinnedQueue.) Other failures are not retried.
func (r *resolver) retryIfStale(ctx context.Context, state *requestState, firstErr error,
	retry func() (protocol.Response, error)) (protocol.Response, error) {
	firstErr = r.confirmRejection(ctx, state, firstErr)
	if !isStaleRecord(firstErr) {
		return nil, firstErr
	}

	state.markRecordRefreshed()
	response, err := retry()
	if err != nil && errors.Is(firstErr, partitions.ErrPartial) {
		// The first attempt was partly executed. The retry's error, such as "no such queue", would tell the client that
		// nothing was done.
		return nil, firstErr
	}
	return response, err
}

// isStaleRecord reports whether a request has failed because it used an outdated record of its queue.
func isStaleRecord(err error) bool {
	return errors.Is(err, partitions.ErrReplaced) || errors.Is(err, partitions.ErrChanged)
}

// sendTarget is queueOf for sends. It rejects a consumer group, which is a queue that only reads from a log queue. With
// Config.CreateQueues it creates a missing queue in the caller's own account. That is off by default, because a
// mistyped name would create a queue that nobody reads.
func (s *Server) sendTarget(ctx context.Context, c *caller) (*catalog.Queue, error) {
	record, err := s.queueOf(ctx, c)
	if err == nil && record.IsGroup() {
		return nil, errSendToConsumerGroup
	}
	if !s.config.CreateQueues || !errors.Is(err, metadata.ErrNoSuchQueue) {
		return record, err
	}

	account, name, resolveErr := c.parseQueueURL(c.queueURLParam)
	if resolveErr != nil || account != c.account {
		return nil, err
	}
	return s.createForSend(ctx, c, account, name)
}

// createForSend creates a queue with default settings.
func (s *Server) createForSend(ctx context.Context, c *caller, account, name string) (*catalog.Queue, error) {
	if err := s.keys.Prepare(ctx, account); err != nil { // with encryption, the account first needs a data key
		return nil, err
	}
	request := metadata.CreateRequest{Account: account, Name: name}
	if strings.HasSuffix(name, fifoSuffix) {
		request.Given = []string{"FifoQueue"}
		request.Attributes.FifoQueue = true
	}
	ctx = metadata.WithActor(ctx, c.actor("CreateQueue"))
	record, err := s.catalog.CreateQueue(ctx, request)
	if err != nil {
		return nil, err
	}
	s.records.Store(record)
	return record, nil
}
