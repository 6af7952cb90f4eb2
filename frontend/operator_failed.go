package frontend

import (
	"context"
	"errors"

	"chasqui/backend/queue"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// The internal queue of a subscription keeps its failed deliveries as deleted messages. A scan or a take reaches them
// if it has the subscription's ARN in place of a queue's URL. It can only list them and replay them to the
// subscription, because the other messages there may not be meant for the subscriber, or hold a confirmation's token.

const errOnlyFailed peek.Refusal = "the failed deliveries of a subscription can only be listed, and replayed to it"

// subscriptionNamedBy returns the internal queue of the subscription that a request names, or false if it names none.
func (s *Server) subscriptionNamedBy(c *caller) (target queue.Target, ok bool) {
	if s.services.topics == nil {
		return queue.Target{}, false
	}
	target = s.services.topics.SubscriptionNamed(c.queueURLParam)
	if c.singleAccount {
		target.Account = c.account
	}
	return target, target.Name != ""
}

// inspectedQueue returns the current record of the queue or the subscription that a scan or a take names.
func (s *Server) inspectedQueue(ctx context.Context, c *caller) (*catalog.Queue, error) {
	if target, ok := s.subscriptionNamedBy(c); ok {
		return s.lookupsFor(&c.requestState, target.Account).catalog.GetQueue(ctx, target.Account, target.Name)
	}
	return s.currentQueue(ctx, c)
}

// authorizeFailed returns an error unless the caller may manage a subscription. Another account must not learn whether
// the topic exists.
func (s *Server) authorizeFailed(ctx context.Context, c *caller, subscription queue.Target) error {
	name, _ := catalog.ParseTopicRecord(subscription.Name)
	call := &serviceCall{s: s, c: c}
	topic, err := call.Lookup(ctx, subscription.Account, catalog.TopicRecord(name))
	described := new(msgtrace.Topic)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		topic = &catalog.Queue{Account: subscription.Account, Name: catalog.TopicRecord(name)}
	case err != nil:
		return err
	default:
		described, err = s.services.topics.Describe(ctx, topic)
		if err != nil {
			return err
		}
	}
	var subscriber msgtrace.Endpoint // a missing subscription has no failed deliveries
	for _, sub := range described.Subscriptions {
		if sub.Record.Name == subscription.Name {
			subscriber = sub.Endpoint()
		}
	}
	return msgtrace.AuthorizeManager(&traceCluster{server: s, caller: c, state: &c.requestState}, topic, subscriber)
}

// scanFailed is scanForOperator for a subscription. Its only moving messages are failed deliveries that are replayed.
func (s *Server) scanFailed(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	if request.State != peek.Deleted && request.State != peek.Moving {
		return nil, errOnlyFailed
	}
	if record.Attributes.KeepDeleted == 0 { // no delivery has failed yet
		now := s.host.QueueClock().Now().UTC()
		return &peek.Page{Messages: []peek.Message{}, Now: now, Progress: peek.Progress{Done: true}}, nil
	}
	return s.scanForOperator(ctx, record, request)
}

// replaysInPlace reports whether a take returns deleted messages to their own queue.
func replaysInPlace(request *peek.Take) bool {
	return request.Action == peek.Move && request.State == peek.Deleted && request.To == ""
}
