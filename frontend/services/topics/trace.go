package topics

import (
	"context"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// This file describes topics for the search that follows a message (package msgtrace).

// TopicNamed returns the record that the ARN of a topic stands for, or its name in an account. The result is zero if
// the text is neither.
func (*Service) TopicNamed(account, text string) queue.Target {
	if arn, err := sns.ParseTopicARN("Topic", text); err == nil {
		account, text = arn.Account, arn.Topic
	}
	if !sns.IsTopicName(text) {
		return queue.Target{}
	}
	return queue.Target{Account: account, Name: catalog.TopicRecord(text)}
}

// SubscriptionNamed returns the record that the ARN of a subscription stands for. It is zero for any other text.
func (s *Service) SubscriptionNamed(text string) queue.Target {
	arn, err := sns.ParseSubscriptionARN(text)
	name := catalog.SubscriptionRecord(arn.Topic, arn.Subscription)
	if err != nil || !s.frontend.Rules.IsAccount(arn.Account) || !sns.IsTopicName(arn.Topic) ||
		len(name) > catalog.NameBytesMax {
		return queue.Target{}
	}
	return queue.Target{Account: arn.Account, Name: name}
}

// Describe returns the archive and the subscriptions of the topic with this record.
func (s *Service) Describe(ctx context.Context, record *catalog.Queue) (*msgtrace.Topic, error) {
	t, err := s.topicAt(ctx, record)
	if err != nil {
		return nil, err
	}
	described := new(msgtrace.Topic)
	if t.settings[topicArchive] != "" {
		described.ArchiveStart = t.archiveStart(s.host.QueueClock().Now())
		// A subscriber of the archive can only be a queue.
		described.ViewArchived = (&subscription{record: record, settings: settings{subscriptionProtocol: protocolSQS}}).view
	}
	for _, sub := range t.subscriptions {
		if sub.isPending() {
			continue
		}
		traced := msgtrace.Subscription{
			Record: sub.record, Subscriber: sub.shortName(), Queue: sub.queue(), DeadLetter: DeadLetterQueue(sub.record),
			ARN: sub.arn.String(), View: sub.view,
		}
		if sub.settings[subscriptionProtocol] != protocolSQS {
			traced.URL, err = s.plainEndpoint(ctx, sub)
			if err != nil {
				return nil, err
			}
		}
		described.Subscriptions = append(described.Subscriptions, traced)
	}
	return described, nil
}

// view implements msgtrace.Subscription.View. A subscription of a FIFO topic filters on delivery, so its internal queue
// also has messages that the subscriber must not see. Neither may anyone see the token of a confirmation.
func (sub *subscription) view(stored *peek.Message) bool {
	received := &protocol.ReceivedMessage{Body: []byte(stored.Body), MessageID: stored.Address.ID}
	var shown []peek.Attribute
	for _, a := range stored.Attributes {
		received.Attributes = append(received.Attributes,
			protocol.MessageAttribute{Name: a.Name, DataType: a.DataType, Value: append([]byte(a.Value), a.Binary...)})
		if !strings.HasPrefix(a.Name, "~") {
			shown = append(shown, a)
		}
	}
	m, err := sub.decode(received)
	if err != nil || m.kind != "" { // the pusher reports a message that cannot be decoded
		return false
	}
	stored.Body, stored.Attributes = string(m.Text(sub.settings[subscriptionProtocol])), shown
	hasFailed := !stored.Deleted.IsZero() || stored.Replayed // it has passed the filter before
	return !sub.record.FIFO || m.redriven || hasFailed || sub.matches(m)
}
