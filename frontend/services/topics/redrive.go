package topics

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// Messages in the dead-letter queue of a subscription can go to the subscriber again. A move task takes them to the
// queue of the subscription, where the pusher finds them as the dead-letter queue had them.

// moveTargets implements extension.MoveTargets. The targets are subscriptions.
type moveTargets struct{ *Service }

func (moveTargets) IsTarget(arn string) bool {
	_, err := sns.ParseSubscriptionARN(arn)
	return err == nil
}

func (s moveTargets) TargetARN(target queue.Target) string {
	if arn := s.ARN(&catalog.Queue{Account: target.Account, Name: target.Name}); arn.Subscription != "" {
		return arn.String()
	}
	return ""
}

// Route gives messages of unknown origin to the subscription that is the destination, or else to the only user of the
// dead-letter queue. A destination also gets the dead letters of its topic's former subscriptions: its server may have
// a new address. It never gets those of another topic, of a queue, or of a subscription that can take them back.
func (s moveTargets) Route(ctx context.Context, c *extension.Caller, deadLetter *catalog.Queue, destination string,
	shared bool) (*extension.MoveRoute, error) {
	found, err := s.deadLettersInto(ctx, deadLetter)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	route, target := new(extension.MoveRoute), -1
	switch arn, notSubscription := sns.ParseSubscriptionARN(destination); {
	case destination == "" && len(found) == 1 && !shared:
		target = 0
	case destination == "":
	case notSubscription != nil:
		return route, nil
	default:
		if target = slices.IndexFunc(found, func(one *subscription) bool { return one.arn == arn }); target < 0 {
			return nil, apierror.MissingResource("DestinationArn")
		}
		route.Returns.Prefix = catalog.SubscriptionRecord(arn.Topic, "")
	}
	var refusal error
	for i, one := range found {
		if i == target || destination == "" {
			if refusal, err = s.refusalOfReturn(ctx, c, one, deadLetter); err != nil {
				return nil, err
			}
		}
		switch {
		case i == target && refusal != nil:
			return nil, refusal
		case i == target:
			route.Target = one.internalQueue()
		case refusal != nil || destination != "" && strings.HasPrefix(one.record.Name, route.Returns.Prefix):
			route.Returns.Excluded = append(route.Returns.Excluded,
				queue.Exclusion{Origin: one.internalQueue(), ThroughSeq: queue.AllMessages})
		}
	}
	switch barred := len(route.Returns.Excluded); {
	case barred == len(found) && !shared:
		return nil, refusal
	case barred > queue.ExcludedMax:
		return nil, apierror.New(apierror.InvalidParameter, "Too many subscriptions share this dead-letter queue.")
	}
	slices.SortFunc(route.Returns.Excluded, queue.CompareExclusions)
	return route, nil
}

// refusalOfReturn returns why the caller cannot move dead letters to a subscription, or nil.
func (s moveTargets) refusalOfReturn(ctx context.Context, c *extension.Caller, one *subscription,
	deadLetter *catalog.Queue) (refusal, err error) {
	switch {
	case one.record.FIFO != deadLetter.FIFO:
		return apierror.New(apierror.InvalidParameter, "Source queue and destination queue must be of the same type."), nil
	case one.isPending(): // it would drop them
		return apierror.New(apierror.InvalidParameter, "The subscription is not confirmed."), nil
	case c.Action == "":
		return nil, nil
	}
	topic, err := s.records.Queue(ctx, one.record.Account, catalog.TopicRecord(one.arn.Topic))
	if err != nil {
		return nil, err
	}
	return c.Authorize(s.api, "Publish", topic), nil
}

func (s moveTargets) Origins(ctx context.Context,
	deadLetter *catalog.Queue) (map[queue.Target]extension.Origin, error) {
	found, err := s.deadLettersInto(ctx, deadLetter)
	origins := map[queue.Target]extension.Origin{}
	for _, one := range found {
		name := "subscriber " + one.shortName() + " of topic " + one.arn.Topic
		origins[one.internalQueue()] = extension.Origin{Name: name, Queue: one.queue()}
	}
	return origins, err
}

// shortName names the subscriber's queue. It names an HTTP server by its host alone, because a path may be a secret.
func (one *subscription) shortName() string {
	if at, err := url.Parse(one.settings[subscriptionEndpoint]); err == nil && at.Host != "" {
		return at.Host
	}
	return one.queue().Name
}

// internalQueue returns the queue in which messages wait for the subscriber.
func (one *subscription) internalQueue() queue.Target {
	return queue.Target{Account: one.record.Account, Name: one.record.Name}
}

// senderOf returns the sender ID of the messages that a subscription sends to a queue, "" for the usual one.
func senderOf(one *subscription, to queue.Target) string {
	if to == one.queue() {
		return ""
	}
	return queue.SubscriptionSender(one.internalQueue())
}

// deadLettersInto returns the subscriptions that have a queue as their dead-letter queue.
func (s *Service) deadLettersInto(ctx context.Context, deadLetter *catalog.Queue) (found []*subscription, err error) {
	topic := ""
	for after := ""; ; {
		names, next, err := s.catalog.ListQueues(
			ctx, deadLetter.Account, catalog.SubscriptionRecord("", ""), after, listedTopicsMax,
		)
		if err != nil {
			return nil, err
		}
		for _, name := range names { // those of a topic are together
			of, _ := catalog.ParseTopicRecord(name)
			if of == topic {
				continue
			}
			topic = of
			records, err := s.subscriptions.Subscriptions(ctx, deadLetter.Account, topic)
			if err != nil {
				return nil, err
			}
			for _, record := range records {
				one, err := s.subscriptionOf(record)
				if err != nil {
					return nil, err
				}
				target, err := deadLetterOf(one.settings[subscriptionDeadLetter])
				if err == nil && target == (queue.Target{Account: deadLetter.Account, Name: deadLetter.Name}) {
					found = append(found, one)
				}
			}
		}
		if after = next; after == "" {
			return found, nil
		}
	}
}

// decodeRedriven returns a message that has come back from the dead-letter queue, where it was raw or in an envelope.
func (one *subscription) decodeRedriven(received *protocol.ReceivedMessage) *published {
	m := &published{
		content: &sns.Content{Message: received.Body}, Message: &sns.Message{Attributes: received.Attributes},
		id: received.MessageID.String(), baseURL: one.settings[subscriptionBaseURL], redriven: true,
	}
	sentMs := wholeNumber(push.SystemAttribute(received, "SentTimestamp"))
	m.timestamp = sns.FormatTimestamp(time.UnixMilli(int64(sentMs)))
	var envelope sns.Envelope
	if json.Unmarshal(received.Body, &envelope) != nil || envelope.Type != "Notification" ||
		envelope.TopicArn != one.arn.OfTopic().String() {
		return m
	}
	content := &sns.Content{Message: []byte(envelope.Message)}
	if envelope.Subject != "" {
		content.Subject = protocol.Some(envelope.Subject)
	}
	if _, err := content.Check(sns.Limits{BytesMax: queueBytesMax}); err != nil { // it only looks like an envelope
		return m
	}
	m.id, m.timestamp, m.content = envelope.MessageId, envelope.Timestamp, content
	for name, shown := range envelope.MessageAttributes {
		value := []byte(shown.Value)
		if strings.HasPrefix(shown.Type, "Binary") {
			value, _ = base64.StdEncoding.DecodeString(shown.Value) // Notification has encoded it
		}
		m.Attributes = append(m.Attributes, protocol.MessageAttribute{Name: name, DataType: shown.Type, Value: value})
	}
	slices.SortFunc(m.Attributes, func(a, b protocol.MessageAttribute) int { return strings.Compare(a.Name, b.Name) })
	return m
}
