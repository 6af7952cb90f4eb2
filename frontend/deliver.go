package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rates"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/topics"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
	"chasqui/node/meter"
)

// forTopics is what package topics uses of the server.
type forTopics struct {
	*Server
	c *caller // nil if no client asks for it
}

// Latest is that of topics.Frontend. Records that are known have places of their own, because strangers can ask for any
// name.
func (f forTopics) Latest(ctx context.Context, account, name string) (*catalog.Queue, error) {
	lookups, places := f.lookupsFor(&f.c.work, account), f.publishing
	if _, subscription := catalog.ParseTopicRecord(name); subscription != "" { // lists of them would fill the cache
		return lookups.catalog.GetQueue(ctx, account, name)
	}
	if _, known := f.records.Cached(account, name); !known {
		places = lookups.waiting
	}
	return within(ctx, places, func() (*catalog.Queue, error) { return f.records.Renew(ctx, account, name) })
}

// Published is that of topics.Frontend. A standard topic stores nothing that could be counted.
func (f forTopics) Published(topic *catalog.Queue, messages int) {
	if publisher := f.consumerOf(f.c, topic); publisher != nil && messages > 0 {
		publisher.Send(messages, f.c.began)
	}
}

// Store is that of topics.Frontend.
func (f forTopics) Store(
	ctx context.Context, record *catalog.Queue, key string, messages []*protocol.OutgoingMessage,
) (sent []queue.Sent, errs []error) {
	w := &work{account: record.Account}
	if f.c != nil {
		w = &f.c.work
	}
	keyed := *record
	keyed.Attributes.KmsMasterKeyId = key
	sealer, err := f.keys.Sealer(ctx, &keyed)
	if err == nil {
		sends := make([]queue.Send, len(messages))
		for i, m := range messages {
			if f.records.Level() < feature.TopicDedup {
				m.Once = ""
			}
			sends[i] = f.sendOf(w, record, sealer, m, protocol.BodyDigest(m.Body))
		}
		sent, err = f.partitionsFor(w, record).Send(ctx, record, sends)
	}
	if errs, err = w.failedEntries(len(messages), err); err != nil {
		sent, errs = nil, slices.Repeat([]error{err}, len(messages))
	}
	for i := range errs {
		if errs[i] != nil && apiErrorOf(errs[i]) == apierror.ErrUnknownOutcome {
			errs[i] = fmt.Errorf("%w: %w", metadata.ErrUnknownOutcome, errs[i])
		}
	}
	return sent, errs
}

// Fault is that of topics.Frontend.
func (f forTopics) Fault(err error) protocol.Fault { return failureOfTopic(apiErrorOf(err)).Fault() }

// Deliver is below the rights of clients. The queue's rules and limits are those of every send.
func (f forTopics) Deliver(
	ctx context.Context, source sns.ARN, to queue.Target, messages []protocol.OutgoingMessage,
) (fates []topics.Fate, reason string) {
	var failed []protocol.FailedEntry
	record, err := f.feedable(ctx, source, to)
	if err == nil {
		if !record.FIFO && record.Attributes.Delivery != catalog.DeliverExactlyOnce {
			for i := range messages {
				messages[i].DeduplicationID = protocol.Optional[string]{}
			}
		}
		var response protocol.Response
		if response, err = f.storeFor(ctx, record, messages); err == nil {
			failed = response.(*protocol.SendMessageBatchResponse).Failed
		}
	}
	for i := range messages {
		if err != nil {
			failed = append(failed, protocol.FailedEntry{ID: messages[i].ID, Fault: apiErrorOf(err).Fault()})
		}
	}
	fates = make([]topics.Fate, len(messages))
	for i := range failed {
		at, _ := strconv.Atoi(failed[i].ID)
		fates[at], reason = f.fateOf(&failed[i].Fault), "queue "+to.Name+" answers: "+failed[i].Fault.Message
	}
	if err != nil && !slices.Contains(fates, topics.Never) { // operators need the cause, which clients do not learn
		reason = "queue " + to.Name + ": " + err.Error()
	}
	return fates, reason
}

// storeFor stores messages for the account of a queue. If the record is outdated, the error is push.ErrChanged, and the
// messages must be given again.
func (s *Server) storeFor(
	ctx context.Context, record *catalog.Queue, messages []protocol.OutgoingMessage,
) (protocol.Response, error) {
	return s.storeAs(ctx, record, func(ctx context.Context, w *work) (protocol.Response, error) {
		return s.storeBatch(ctx, w, record, messages)
	})
}

// storeAs has store do that, with the limits and bills of the account.
func (s *Server) storeAs(
	ctx context.Context, record *catalog.Queue, store func(context.Context, *work) (protocol.Response, error),
) (protocol.Response, error) {
	w := &work{account: record.Account, judgedBy: record}
	named := func() (account, name string) { return record.Account, record.Name }
	action, _ := protocol.ActionNamed("SendMessageBatch")
	return s.unasked(ctx, w, named, action, func() (protocol.Response, error) {
		return s.admit(ctx, w, named, action, func(ctx context.Context) (protocol.Response, error) {
			if !s.rates.Allow(rates.Payer{Account: record.Account}, meter.Cost(0)) {
				return nil, errThrottled
			}
			response, err := store(ctx, w)
			if err != nil {
				err = cmp.Or(s.reconsider(ctx, w, err), err)
			}
			if errors.Is(err, partitions.ErrReplaced) || errors.Is(err, partitions.ErrChanged) {
				err = push.ErrChanged
			}
			return response, err
		})
	})
}

// feedable returns the record of a queue if the queue's policy lets a topic send. Some programs set the policy after
// they have subscribed, so a refusal needs the latest record.
func (s *Server) feedable(ctx context.Context, source sns.ARN, to queue.Target) (*catalog.Queue, error) {
	record, err := s.records.Queue(ctx, to.Account, to.Name)
	if err != nil || s.identities == nil {
		return record, err
	}
	if s.letsIn(record, source) {
		return record, nil
	}
	owner, err := s.identities.Find(ctx, to.Account, "")
	if err != nil {
		return nil, err
	}
	if owner != nil && owner.Organisation != s.identities.Organisation(to.Account) { // this frontend has just started
		return nil, fmt.Errorf("%w: the organisation of the account is not known yet", metadata.ErrUnavailable)
	}
	if record, err = s.records.Renew(ctx, to.Account, to.Name); err != nil || s.letsIn(record, source) {
		return record, err
	}
	return nil, apierror.New(apierror.AccessDenied,
		"its policy does not let "+source.String()+" send (Principal "+policy.ServiceOfTopics+")")
}

func (s *Server) letsIn(record *catalog.Queue, source sns.ARN) bool {
	return policy.Decide(s.policies.of(record), nil, s.sendOfTopic(source, record)).Allowed
}
