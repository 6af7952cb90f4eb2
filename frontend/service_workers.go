package frontend

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/consumers"
	"chasqui/frontend/encryption"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rates"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/meter"
)

// Services such as push and topics have background workers, which receive, delete and store messages without a client
// request. This file gives them access to the queues. A worker has no signature and no policy applies to it, so its
// calls skip authentication and authorization. After that they share the code, limits and logs of client requests.
//
// A worker passes the queue's record (its entry in the catalog) as it last read it. If that record is stale, the call
// returns extension.ErrQueueChanged, and the worker must read the record again.

// workerQueues implements extension.Queues, which documents the methods, for one worker.
type workerQueues struct {
	s *Server
	// description identifies the worker in the list of a queue's consumers.
	description string
}

func (q *workerQueues) Receive(ctx context.Context, record *catalog.Queue,
	request *protocol.ReceiveMessageRequest) ([]protocol.ReceivedMessage, error) {
	r := q.newRequest("ReceiveMessage", record.Account, record.Name)
	response, err := r.consume(ctx, func(ctx context.Context, current *catalog.Queue) (protocol.Response, error) {
		if current.ID != record.ID || current.Attributes != record.Attributes {
			return nil, extension.ErrQueueChanged
		}
		return q.s.receiveFrom(ctx, &r.requestState, current, request, q.consumerStats(current))
	})
	if err != nil {
		return nil, err
	}
	return response.(*protocol.ReceiveMessageResponse).Messages, nil
}

func (q *workerQueues) Delete(ctx context.Context, key metadata.QueueKey,
	entries []protocol.DeleteEntry) ([]protocol.FailedEntry, error) {
	r := q.newRequest("DeleteMessageBatch", key.Account, key.Name)
	r.failure = entries[0].Failure
	return q.applyBatch(ctx, r, queue.KindDelete, deleteEntries(entries))
}

func (q *workerQueues) ChangeVisibility(ctx context.Context, key metadata.QueueKey,
	entries []protocol.VisibilityEntry) ([]protocol.FailedEntry, error) {
	r := q.newRequest("ChangeMessageVisibilityBatch", key.Account, key.Name)
	r.failure = entries[0].Failure
	return q.applyBatch(ctx, r, queue.KindVisibility, visibilityEntries(entries))
}

// applyBatch executes a batch of deletes or visibility changes, and returns the entries that failed.
func (q *workerQueues) applyBatch(ctx context.Context, r *workerRequest, kind queue.Kind,
	entries []handleEntry) ([]protocol.FailedEntry, error) {
	var result *protocol.BatchResult
	_, err := r.consume(ctx, func(ctx context.Context, record *catalog.Queue) (_ protocol.Response, err error) {
		// Errors are stored in the entries. Each attempt gets a copy, so that a retry starts without them.
		batch := slices.Clone(entries)
		var noClient *caller // the audit log has nobody to name
		result, err = q.s.applyBatch(ctx, &r.requestState, record, r.action.Name, kind, batch, q.consumerStats(record),
			noClient)
		return protocol.Empty{}, err
	})
	if err != nil {
		return nil, err
	}
	return result.Failed, nil
}

// consumerStats returns a function that looks up the worker's consumer statistics for a queue.
func (q *workerQueues) consumerStats(record *catalog.Queue) func() *consumers.Consumer {
	return func() *consumers.Consumer {
		return q.s.observer.consumers.Find(consumers.ID{Queue: record.ID}, record.Slots[0], q.description)
	}
}

func (q *workerQueues) Send(ctx context.Context, record *catalog.Queue,
	messages []protocol.OutgoingMessage) (failed []protocol.FailedEntry, err error) {
	r := q.newRequest("SendMessageBatch", record.Account, record.Name)
	err = r.produce(ctx, record, func(ctx context.Context) (protocol.Response, error) {
		r.failure = messages[0].Failure
		response, err := q.s.storeBatch(ctx, &r.requestState, record, messages)
		if err != nil {
			return nil, err
		}
		failed = response.Failed
		return response, nil
	})
	return failed, err
}

func (q *workerQueues) Import(ctx context.Context, record *catalog.Queue, messages *queue.Fetch,
	recheck func(*catalog.Queue) error) error {
	r := q.newRequest("SendMessageBatch", record.Account, record.Name)
	r.reauthorize = recheck
	return r.produce(ctx, record, func(ctx context.Context) (protocol.Response, error) {
		_, err := q.s.partitionsFor(&r.requestState, record).Fetch(ctx, record, messages)
		return protocol.Empty{}, err
	})
}

func (q *workerQueues) Encode(record *catalog.Queue, encrypter *encryption.Encrypter, sender string,
	m *protocol.OutgoingMessage) queue.Send {
	return q.s.encodeMessage(&requestState{senderID: sender}, record, encrypter, m, protocol.BodyDigest(m.Body))
}

func (q *workerQueues) Append(ctx context.Context, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, []error) {
	return q.s.appendTo(ctx, &requestState{account: record.Account}, record, kmsKey, messages)
}

func (q *workerQueues) Overdraft() extension.Appender { return overdraft{q.s} }

// workerRequest is a call of a worker that counts as a request of the queue's account.
type workerRequest struct {
	requestState
	s         *Server
	action    *protocol.Action
	queueName string
}

func (q *workerQueues) newRequest(actionName, account, queueName string) *workerRequest {
	action, _ := protocol.ActionNamed(actionName)
	id := protocol.RandomID(q.s.host.Random)
	return &workerRequest{
		s: q.s, action: action, account: account, queueName: queueName, worker: q.description,
		requestID: id.String(), binaryRequestID: queue.RequestID(id), began: q.s.host.Clock.Now(),
	}
}

// namedQueue is the queueNamer of the request.
func (r *workerRequest) namedQueue() (account, name string) { return r.account, r.queueName }

// consume runs a request that works with the cached record of its queue. If that record turns out to be stale, it calls
// execute once more with the current one.
func (r *workerRequest) consume(ctx context.Context,
	execute func(context.Context, *catalog.Queue) (protocol.Response, error)) (protocol.Response, error) {
	return r.run(ctx, func(ctx context.Context) (protocol.Response, error) {
		attempt := func() (protocol.Response, error) {
			record, err := r.s.resolver.cachedRecord(ctx, &r.requestState, r.account, r.queueName)
			if err != nil {
				return nil, err
			}
			return execute(ctx, record)
		}
		response, err := attempt()
		if err != nil {
			return r.s.resolver.retryIfStale(ctx, &r.requestState, err, attempt)
		}
		return response, nil
	})
}

// produce runs a request that stores messages by the worker's record of the queue. If that record turns out to be
// stale, it returns extension.ErrQueueChanged.
func (r *workerRequest) produce(ctx context.Context, record *catalog.Queue,
	execute func(context.Context) (protocol.Response, error)) error {
	r.unconfirmedRecord = record // the record that confirmRejection compares with the catalog
	_, err := r.run(ctx, func(ctx context.Context) (protocol.Response, error) {
		response, err := execute(ctx)
		if err != nil {
			err = r.s.resolver.confirmRejection(ctx, &r.requestState, err)
		}
		if isStaleRecord(err) {
			err = extension.ErrQueueChanged
		}
		return response, err
	})
	return err
}

// run calls execute like a client's request: under admission control and the rate limit of the account, and with a line
// in the access log. It turns a panic into an error.
func (r *workerRequest) run(ctx context.Context,
	execute func(context.Context) (protocol.Response, error)) (_ protocol.Response, err error) {
	defer func() { r.log(ctx, err) }()
	defer recoverInto(&err)
	return r.s.admit(ctx, &r.requestState, r.namedQueue, r.action, func(ctx context.Context) (protocol.Response, error) {
		if r.isThrottled() {
			return nil, errThrottled
		}
		return execute(ctx)
	})
}

// isThrottled counts the request against the rate limit of its account, like one with an empty body. Deletes and
// visibility changes are never throttled.
func (r *workerRequest) isThrottled() bool {
	if r.action.Priority == protocol.PriorityDelete {
		return false
	}
	return !r.s.rates.Allow(rates.Payer{Account: r.account}, meter.Cost(0))
}

// log writes the request to the access log. A stale record is no failure, because the worker retries at once.
func (r *workerRequest) log(ctx context.Context, err error) {
	var apiErr *apierror.Error
	if err != nil && !errors.Is(err, extension.ErrQueueChanged) {
		apiErr = requestError(r.action, err)
	}
	took := node.Since(r.s.host.Clock, r.began)
	r.s.observer.logRequest(ctx, &r.requestState, r.namedQueue, r.action, apiErr, err, took)
}
