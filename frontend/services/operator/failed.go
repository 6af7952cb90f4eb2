package operator

import (
	"context"
	"errors"

	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// The internal queue of a subscription keeps its failed deliveries as deleted messages. A scan or a take reaches them
// if it has the subscription's ARN in place of a queue's URL. It can only list them and replay them to the
// subscription, because the other messages there may not be meant for the subscriber, or hold a confirmation's token.

const errOnlyFailed peek.Refusal = "the failed deliveries of a subscription can only be listed, and replayed to it"

// subscriptionNamedBy returns the internal queue of the subscription that a request names, or false if it names none.
func (s *Service) subscriptionNamedBy(c *extension.ActionCaller, req *protocol.InspectRequest) (queue.Target, bool) {
	target := s.config.Topics.SubscriptionNamed(req.QueueURL)
	if c.SingleAccount {
		target.Account = c.Account
	}
	return target, target.Name != ""
}

// authorizeFailed returns an error unless the caller may manage a subscription. Another account must not learn whether
// the topic exists.
func (s *Service) authorizeFailed(ctx context.Context, c *extension.ActionCaller, subscription queue.Target) error {
	name, _ := catalog.ParseTopicRecord(subscription.Name)
	topic, err := c.Lookup(ctx, subscription.Account, catalog.TopicRecord(name))
	described := new(msgtrace.Topic)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		topic = &catalog.Queue{Account: subscription.Account, Name: catalog.TopicRecord(name)}
	case err != nil:
		return err
	default:
		described, err = s.config.Topics.Describe(ctx, topic)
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
	return msgtrace.AuthorizeManager(&traceCluster{Service: s, caller: c}, topic, subscriber)
}

// scanFailed is scanForOperator for a subscription. Its only moving messages are failed deliveries that are replayed.
func (s *Service) scanFailed(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	if request.State != peek.Deleted && request.State != peek.Moving {
		return nil, errOnlyFailed
	}
	if record.Attributes.KeepDeleted == 0 { // no delivery has failed yet
		now := s.frontend.Host.QueueClock().Now().UTC()
		return &peek.Page{Messages: []peek.Message{}, Now: now, Progress: peek.Progress{Done: true}}, nil
	}
	return s.scanForOperator(ctx, record, request)
}

// replaysInPlace reports whether a take returns deleted messages to their own queue.
func replaysInPlace(request *peek.Take) bool {
	return request.Action == peek.Move && request.State == peek.Deleted && request.To == ""
}
