package topics

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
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

// Target needs no destination if only one subscription has this dead-letter queue.
func (s moveTargets) Target(ctx context.Context, c *extension.Caller, deadLetter *catalog.Queue,
	destination string) (*catalog.Queue, error) {
	found, err := s.returnable(ctx, deadLetter)
	if err != nil {
		return nil, err
	}
	arn, notSubscription := sns.ParseSubscriptionARN(destination)
	var target *catalog.Queue
	switch {
	case len(found) == 0:
		return nil, extension.ErrNoDeadLetterQueue
	case destination == "" && len(found) > 1:
		return nil, apierror.New(apierror.InvalidParameter, "The messages come from several subscriptions. Name one as "+
			"DestinationArn, such as "+s.ARN(found[0]).String()+".")
	case destination == "":
		target = found[0]
	case notSubscription != nil:
		return nil, nil
	default:
		i := slices.IndexFunc(found, func(one *catalog.Queue) bool { return s.ARN(one) == arn })
		if i < 0 {
			return nil, apierror.MissingResource("DestinationArn")
		}
		target = found[i]
	}
	if target.FIFO != deadLetter.FIFO {
		return nil, apierror.New(apierror.InvalidParameter, "Source queue and destination queue must be of the same type.")
	}
	if c.Action == "" {
		return target, nil
	}
	topic, err := s.records.Queue(ctx, target.Account, catalog.TopicRecord(s.ARN(target).Topic))
	if err != nil {
		return nil, err
	}
	return target, c.Authorize(s.api, "Publish", topic)
}

// returnable returns the records of the subscriptions that have a queue as their dead-letter queue.
func (s *Service) returnable(ctx context.Context, deadLetter *catalog.Queue) (found []*catalog.Queue, err error) {
	found, err = s.buriedIn(ctx, deadLetter)
	if len(found) > 0 && s.records.Level() < feature.SubscriptionRedrive {
		return nil, &protocol.AttributeError{Reason: "Messages cannot return to a subscription yet: " +
			(&metadata.LevelError{Level: feature.SubscriptionRedrive}).Error() + "."}
	}
	return found, err
}

func (s *Service) buriedIn(ctx context.Context, deadLetter *catalog.Queue) (found []*catalog.Queue, err error) {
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
					found = append(found, record)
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
	sentMs := wholeNumber(systemAttribute(received, "SentTimestamp"))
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
