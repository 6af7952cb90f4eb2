package frontend

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chasqui/backend/partitions"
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

// workerQueues implements extension.Queues for one worker.
type workerQueues struct {
	s *Server
	// description identifies the worker in the list of a queue's consumers.
	description string
}

// Receive receives messages, provided that the queue still has the ID and the attributes of record.
func (q *workerQueues) Receive(ctx context.Context, record *catalog.Queue,
	request *protocol.ReceiveMessageRequest) ([]protocol.ReceivedMessage, error) {
	response, err := q.consume(ctx, queueKeyOf(record), "ReceiveMessage",
		func(ctx context.Context, state *requestState, current *catalog.Queue) (protocol.Response, error) {
			if current.ID != record.ID || current.Attributes != record.Attributes {
				return nil, extension.ErrQueueChanged
			}
			return q.s.receiveFrom(ctx, state, current, request, q.consumerStats(current))
		})
	if err != nil {
		return nil, err
	}
	return response.(*protocol.ReceiveMessageResponse).Messages, nil
}

// Delete deletes received messages, and returns the entries that failed.
func (q *workerQueues) Delete(ctx context.Context, key metadata.QueueKey,
	entries []protocol.DeleteEntry) ([]protocol.FailedEntry, error) {
	return q.apply(ctx, key, "DeleteMessageBatch", queue.KindDelete, deleteEntries(entries), entries[0].Failure)
}

// ChangeVisibility sets the visibility timeouts of received messages, and returns the entries that failed.
func (q *workerQueues) ChangeVisibility(ctx context.Context, key metadata.QueueKey,
	entries []protocol.VisibilityEntry) ([]protocol.FailedEntry, error) {
	return q.apply(ctx, key, "ChangeMessageVisibilityBatch", queue.KindVisibility, visibilityEntries(entries),
		entries[0].Failure)
}

// apply executes a batch of deletes or visibility changes. failure is why their delivery has failed, or "".
func (q *workerQueues) apply(ctx context.Context, key metadata.QueueKey, action string, kind queue.Kind,
	entries []handleEntry, failure string) ([]protocol.FailedEntry, error) {
	var result *protocol.BatchResult
	_, err := q.consume(ctx, key, action,
		func(ctx context.Context, state *requestState, record *catalog.Queue) (_ protocol.Response, err error) {
			// applyBatch stores errors in the entries. It gets a copy, so that a retry starts without them.
			batch := slices.Clone(entries)
			state.failure = failure
			var noClient *caller // the audit log has nobody to name
			result, err = q.s.applyBatch(ctx, state, record, action, kind, batch, q.consumerStats(record), noClient)
			return protocol.Empty{}, err
		})
	if err != nil {
		return nil, err
	}
	return result.Failed, nil
}

// Send validates and stores messages as SendMessageBatch does, and returns the entries that failed.
func (q *workerQueues) Send(ctx context.Context, record *catalog.Queue,
	messages []protocol.OutgoingMessage) ([]protocol.FailedEntry, error) {
	response, err := q.produce(ctx, record, func(ctx context.Context, state *requestState) (protocol.Response, error) {
		state.failure = messages[0].Failure
		stored, err := q.s.storeBatch(ctx, state, record, messages)
		if err != nil {
			return nil, err
		}
		return stored, nil
	})
	if err != nil {
		return nil, err
	}
	return response.(*protocol.SendMessageBatchResponse).Failed, nil
}

// Import stores messages from another SQS service, with their original IDs and times. recheck may be nil. Otherwise it
// is called if the queue turns out to have a newer record, and its error ends the import.
func (q *workerQueues) Import(ctx context.Context, record *catalog.Queue, messages *queue.Fetch,
	recheck func(*catalog.Queue) error) error {
	_, err := q.produce(ctx, record, func(ctx context.Context, state *requestState) (protocol.Response, error) {
		state.reauthorize = recheck
		_, err := q.s.partitionsFor(state, record).Fetch(ctx, record, messages)
		return protocol.Empty{}, err
	})
	return err
}

// Encode converts a message to the form that a partition stores.
func (q *workerQueues) Encode(record *catalog.Queue, encrypter *encryption.Encrypter, sender string,
	m *protocol.OutgoingMessage) queue.Send {
	return q.s.encodeMessage(&requestState{senderID: sender}, record, encrypter, m, protocol.BodyDigest(m.Body))
}

// Append stores messages without validating them. See appendTo.
func (q *workerQueues) Append(ctx context.Context, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, []error) {
	return q.s.appendTo(ctx, &requestState{account: record.Account}, record, kmsKey, messages)
}

// Overdraft returns an Appender that ignores a queue's rate limit, and may exceed its storage limits by a little. A
// topic uses it when one subscription is full, but other subscribers already have the message.
func (q *workerQueues) Overdraft() extension.Appender { return overdraft{q.s} }

// overdraft is the extension.Appender that Overdraft returns.
type overdraft struct{ s *Server }

func (o overdraft) Append(ctx context.Context, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, []error) {
	return o.s.appendTo(ctx, &requestState{account: record.Account, mayOverdraw: true}, record, kmsKey, messages)
}

func queueKeyOf(record *catalog.Queue) metadata.QueueKey {
	return metadata.QueueKey{Account: record.Account, Name: record.Name}
}

// consumerStats returns a function that looks up the worker's consumer statistics for a queue.
func (q *workerQueues) consumerStats(record *catalog.Queue) func() *consumers.Consumer {
	return func() *consumers.Consumer {
		return q.s.consumers.Find(consumers.ID{Queue: record.ID}, record.Slots[0], q.description)
	}
}

// consume calls execute with the cached record of a queue. If that record turns out to be stale, it calls
// execute once more with the current record.
func (q *workerQueues) consume(ctx context.Context, key metadata.QueueKey, action string,
	execute func(context.Context, *requestState, *catalog.Queue) (protocol.Response, error)) (protocol.Response, error) {
	return q.run(ctx, key, action, func(ctx context.Context, state *requestState) (protocol.Response, error) {
		attempt := func() (protocol.Response, error) {
			record, err := q.s.cachedRecord(ctx, state, key.Account, key.Name)
			if err != nil {
				return nil, err
			}
			return execute(ctx, state, record)
		}

		response, firstErr := attempt()
		if firstErr == nil {
			return response, nil
		}
		firstErr = q.s.confirmRejection(ctx, state, firstErr)
		if !isStaleRecord(firstErr) {
			return nil, firstErr
		}

		// The cache now has the current record, so the second attempt need not confirm it.
		state.markRecordRefreshed()
		response, err := attempt()
		if err != nil && errors.Is(firstErr, partitions.ErrPartial) {
			// The first attempt was partly executed, so return its error. The second attempt's error, such as "no such queue",
			// would wrongly say that nothing was done.
			return nil, firstErr
		}
		return response, err
	})
}

// produce calls execute, which stores messages in the queue that record describes. If that record turns out
// to be stale, produce returns extension.ErrQueueChanged.
func (q *workerQueues) produce(ctx context.Context, record *catalog.Queue,
	execute func(context.Context, *requestState) (protocol.Response, error)) (protocol.Response, error) {
	return q.run(ctx, queueKeyOf(record), "SendMessageBatch",
		func(ctx context.Context, state *requestState) (protocol.Response, error) {
			state.unconfirmedRecord = record // the record that checkStaleRecord compares with the catalog
			response, err := execute(ctx, state)
			if err != nil {
				err = q.s.confirmRejection(ctx, state, err)
			}
			if isStaleRecord(err) {
				err = extension.ErrQueueChanged
			}
			return response, err
		})
}

// run calls execute like a client's request: under admission control and the rate limit of the queue's
// account, and with a line in the access log. It turns a panic into an error.
func (q *workerQueues) run(ctx context.Context, key metadata.QueueKey, actionName string,
	execute func(context.Context, *requestState) (protocol.Response, error)) (_ protocol.Response, err error) {
	s := q.s
	action, _ := protocol.ActionNamed(actionName)
	id := protocol.RandomID(s.host.Random)
	state := &requestState{account: key.Account, requestID: id.String(), binaryRequestID: queue.RequestID(id),
		began: s.host.Clock.Now(), worker: q.description}
	nameQueue := func() (account, name string) { return key.Account, key.Name }

	defer func() {
		var apiErr *apierror.Error
		if err != nil && !errors.Is(err, extension.ErrQueueChanged) { // the worker retries that one at once
			apiErr = requestError(action, err)
		}
		s.logRequest(ctx, state, nameQueue, action, apiErr, err, node.Since(s.host.Clock, state.began))
	}()
	defer recoverInto(&err)

	return s.admit(ctx, state, nameQueue, action, func(ctx context.Context) (protocol.Response, error) {
		// Deletes and visibility changes are never throttled. Other calls cost as much as a request with an empty body.
		if action.Priority != protocol.PriorityDelete && !s.rates.Allow(rates.Payer{Account: key.Account}, meter.Cost(0)) {
			return nil, errThrottled
		}
		return execute(ctx, state)
	})
}

// appendTo encrypts and stores messages for a service, without the validation of a send. kmsKey names the KMS key to
// encrypt with, or is "" for the default key. errs has one entry per message, nil if it was stored. An error wraps
// metadata.ErrUnknownOutcome if the message may have been stored.
func (s *Server) appendTo(ctx context.Context, state *requestState, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) (sent []queue.Sent, errs []error) {
	sent, err := s.encryptAndSend(ctx, state, record, kmsKey, messages)
	errs, batchErr := state.splitBatchError(len(messages), err)
	if batchErr != nil { // all messages have failed
		sent = nil
		errs = slices.Repeat([]error{batchErr}, len(messages))
	}
	for i := range errs {
		if errs[i] == nil {
			s.watchDuplicates(record, &sent[i])
		} else if apiErrorOf(errs[i]) == apierror.ErrUnknownOutcome {
			errs[i] = fmt.Errorf("%w: %w", metadata.ErrUnknownOutcome, errs[i])
		}
	}
	return sent, errs
}

// encryptAndSend sends the messages of appendTo to the queue's partitions.
func (s *Server) encryptAndSend(ctx context.Context, state *requestState, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, error) {
	withKey := *record
	withKey.Attributes.KmsMasterKeyId = kmsKey
	encrypter, err := s.keys.Encrypter(ctx, &withKey)
	if err != nil {
		return nil, err
	}
	sends := make([]queue.Send, len(messages))
	for i, m := range messages {
		sends[i] = s.encodeMessage(state, record, encrypter, m, protocol.BodyDigest(m.Body))
	}
	return s.partitionsFor(state, record).Send(ctx, record, sends)
}
