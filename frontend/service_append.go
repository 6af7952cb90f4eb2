package frontend

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file stores the messages that a service has made itself, such as those of a topic. They skip the validation of a
// send, admission control and the rate limit of the account.

// overdraft is an extension.Appender that ignores a queue's rate limit, and may exceed its storage limits by a little.
// A topic uses it when one subscription is full, but other subscribers already have the message.
type overdraft struct{ s *Server }

func (o overdraft) Append(ctx context.Context, record *catalog.Queue, kmsKey string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, []error) {
	return o.s.appendTo(ctx, &requestState{account: record.Account, mayOverdraw: true}, record, kmsKey, messages)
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
			s.observer.watchDuplicates(record, &sent[i])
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
