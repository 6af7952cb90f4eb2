package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
)

// Each subscription has an internal queue for messages that are not delivered yet. A message there keeps its body and
// attributes. These extra attributes hold the fields of its envelope, the JSON object of SNS that subscribers get.
// Clients cannot use these names.
const (
	attrKind      = "~Type"
	attrID        = "~MessageId"
	attrTime      = "~Timestamp"
	attrSubject   = "~Subject"
	attrStructure = "~MessageStructure"
	attrBaseURL   = "~Base"
	attrToken     = "~Token"
	attrScoped    = "~Scoped"
)

// Values of attrKind besides "", which is a notification.
const (
	kindConfirm     = "SubscriptionConfirmation"
	kindUnsubscribe = "UnsubscribeConfirmation"
)

// encode returns the message as it is stored in the log of a FIFO topic, or in the internal queue of a standard topic's
// subscription. perGroup says that the topic deduplicates within each message group.
func (m *published) encode(fifo, perGroup bool) *protocol.OutgoingMessage {
	kept := &protocol.OutgoingMessage{
		Body: m.content.Message, Attributes: slices.Clone(m.Attributes), SystemAttributes: protocol.TraceAttributes(m.trace),
	}
	add := func(name, value string) {
		if value != "" {
			kept.Attributes = append(
				kept.Attributes, protocol.MessageAttribute{Name: name, DataType: "String", Value: []byte(value)},
			)
		}
	}
	add(attrTime, m.timestamp)
	add(attrSubject, m.content.Subject.Value)
	add(attrStructure, m.content.MessageStructure.Value)
	add(attrBaseURL, m.baseURL)
	if m.scoped {
		add(attrScoped, isTrue)
	}
	if m.GroupID != "" {
		kept.GroupID = protocol.Some(m.GroupID)
	}
	if fifo {
		kept.DeduplicationID = protocol.Some(m.DeduplicationID)
		if perGroup {
			kept.DedupScope = m.GroupID
		}
	} else {
		add(attrID, m.id) // on a FIFO topic the log keeps the id instead
		kept.IDPrefix = m.storedID[:]
	}
	return kept
}

// decode is the inverse of encode. It also decodes messages that were moved back from a dead-letter queue.
func (sub *subscription) decode(received *protocol.ReceivedMessage) (m *published, err error) {
	envelope := map[string]string{}
	var attributes []protocol.MessageAttribute
	for _, a := range received.Attributes {
		if strings.HasPrefix(a.Name, "~") {
			envelope[a.Name] = string(a.Value)
		} else {
			attributes = append(attributes, a)
		}
	}

	if envelope[attrTime] == "" { // only a message from a dead-letter queue has no timestamp
		m = sub.decodeRedriven(received)
		attributes = m.Attributes
	} else {
		optional := func(name string) protocol.Optional[string] {
			return protocol.Optional[string]{Value: envelope[name], Set: envelope[name] != ""}
		}
		m = &published{
			content: &sns.Content{
				Message: received.Body, Subject: optional(attrSubject), MessageStructure: optional(attrStructure),
			},
			id:        cmp.Or(envelope[attrID], received.MessageID.String()),
			timestamp: envelope[attrTime],
			baseURL:   envelope[attrBaseURL],
			trace:     push.SystemAttribute(received, protocol.TraceAttribute),
		}
	}
	m.Message, err = m.content.Check(sns.Limits{BytesMax: queueBytesMax})
	if err != nil {
		return nil, err
	}

	m.Attributes = attributes
	m.GroupID = push.SystemAttribute(received, "MessageGroupId")
	m.DeduplicationID = push.SystemAttribute(received, "MessageDeduplicationId")
	m.sequence = push.SystemAttribute(received, "SequenceNumber")
	m.kind = envelope[attrKind]
	m.token = envelope[attrToken]
	m.scoped = envelope[attrScoped] != ""
	m.storedID = received.MessageID
	m.received = received
	return m, nil
}

// directSendTimeout is how long Publish waits for a subscriber's queue. Then the message goes to the internal queue of
// the subscription, and is delivered later.
const directSendTimeout = time.Second

// sendOrEnqueue sends messages directly to a subscriber's queue if it can, and stores the rest in the internal queue of
// the subscription. It returns the messages that could not be stored either, and the error.
func (s *Service) sendOrEnqueue(
	ctx context.Context, t *topic, sub *subscription, messages []*published,
) (failed []*published, err error) {
	left := messages
	quick, cancel := context.WithTimeout(ctx, directSendTimeout)
	defer cancel()
	isQueue := sub.settings[subscriptionProtocol] == protocolSQS
	var g guarantee
	if isQueue {
		g = s.subscriberGuarantee(quick, sub)
	}
	// Some subscriptions drop their messages while their queue is missing (gone.go), instead of storing them.
	isGone := g.missing && sub.dropsIfGone != (metadata.QueueKey{})
	if isGone {
		t.audience.outdated.Store(true)
	}
	if isQueue && g.allowsDirectSend() {
		left = nil
		statuses, reason := s.sendToQueue(quick, sub, sub.queue(), g, messages)
		for i, status := range statuses {
			switch {
			case status == push.Done:
				s.count(sub, backend.Deliveries{Delivered: 1})
			case status == push.Rejected && isGone:
				s.countFailed(sub, 1, "", reason)
			default: // a rejected message too, because only the internal queue can keep it
				left = append(left, messages[i])
			}
		}
	}
	if len(left) == 0 {
		return nil, nil
	}
	return s.enqueue(ctx, s.queues, t, sub, left)
}

// enqueue stores messages in the internal queue of a subscription. It returns the same as sendOrEnqueue.
func (s *Service) enqueue(
	ctx context.Context, in extension.Appender, t *topic, sub *subscription, left []*published,
) (failed []*published, err error) {
	_, errs := t.store(ctx, in, sub.record, left)
	for i, m := range left {
		if errs[i] == nil || errors.Is(errs[i], metadata.ErrUnknownOutcome) {
			m.maybeDelivered.Store(true)
		}
		if errs[i] != nil && !errors.Is(errs[i], partitions.ErrReplaced) { // then the subscription has ended meanwhile
			failed, err = append(failed, m), errs[i]
		}
	}
	if err != nil {
		s.host.Log.Warn(
			"cannot store topic messages for a subscription", "subscription", sub.arn.String(), "error", err,
		)
	}
	return failed, err
}

// sendToQueue sends messages to the subscriber's queue or to the dead-letter queue, in as many batches as their size
// needs. It returns a status for each message. reason describes the last failure.
func (s *Service) sendToQueue(
	ctx context.Context, sub *subscription, to queue.Target, g guarantee, messages []*published,
) (statuses []push.Status, reason string) {
	statuses = make([]push.Status, 0, len(messages))
	anyRetried := false
	// entries is the batch that is not sent yet, and size has its bytes.
	var entries []protocol.OutgoingMessage
	size := 0
	flush := func() {
		if len(entries) == 0 {
			return
		}
		given, why := s.deliver(ctx, sub.arn.OfTopic(), to, g, entries)
		if g.deleted != nil && slices.Contains(given, push.Done) {
			s.noteDeleted(sub, g.deleted)
		}
		batch := messages[len(statuses):] // all earlier messages have a status
		for i, status := range given {
			if status == push.Done || status == push.InDoubt {
				batch[i].maybeDelivered.Store(true)
			}
		}
		statuses = append(statuses, given...)
		anyRetried = anyRetried || slices.ContainsFunc(given, push.Status.IsRetried)
		reason = cmp.Or(why, reason)
		entries, size = nil, 0
	}
	for _, m := range messages {
		entry, err := s.queueMessage(ctx, sub, to, m)
		if err != nil {
			s.host.Log.Warn("cannot sign a topic message", "subscription", sub.arn.String(), "error", err)
			flush()
			statuses = append(statuses, push.Failed)
			reason, anyRetried = err.Error(), true
			continue
		}
		bytes := len(entry.Body) + protocol.AttributesSize(entry.Attributes)
		if size+bytes > queueBytesMax {
			flush()
		}
		if anyRetried && strings.HasSuffix(to.Name, fifoSuffix) { // keeps the order of the group
			statuses = append(statuses, push.Failed)
			continue
		}
		entry.ID, entry.Sender = strconv.Itoa(len(entries)), senderOf(sub, to)
		entry.Failure = g.failure
		entries = append(entries, entry)
		size += bytes
	}
	flush()
	return statuses, reason
}

// queueMessage converts a published message to the message that a queue receives: raw, or in an envelope.
func (s *Service) queueMessage(
	ctx context.Context, sub *subscription, to queue.Target, m *published,
) (protocol.OutgoingMessage, error) {
	fifo, isDeadLetter := strings.HasSuffix(to.Name, fifoSuffix), to != sub.queue()
	// The ID begins with a prefix derived from the original's, so that backups recognize the forwarded message.
	idPrefix := queue.ForwardedIDPrefix(sub.record.Name, m.storedID)
	entry := protocol.OutgoingMessage{
		IDPrefix:        idPrefix[:],
		DeduplicationID: protocol.Some(m.deduplicationID(fifo, isDeadLetter)),
		DedupScope:      m.dedupScope(sub, fifo, isDeadLetter),
	}
	switch {
	case fifo: // perhaps the dead-letter queue of a standard topic, whose messages need no group
		entry.GroupID = protocol.Some(cmp.Or(m.GroupID, m.id))
	case m.GroupID != "" && m.sequence == "": // a standard queue gets no group from a FIFO topic
		entry.GroupID = protocol.Some(m.GroupID)
	}
	entry.SystemAttributes = protocol.TraceAttributes(m.trace)
	if sub.isRaw() {
		// A topic must not create a schedule (a recurring message), and the queue would reject the message permanently.
		entry.Body, entry.Attributes = m.Text(protocolSQS), protocol.WithoutSchedule(m.Attributes)
		valid := protocol.ValidText(entry.Body) && protocol.CheckAttributes(entry.Attributes) == nil
		if valid || !isDeadLetter {
			return entry, nil
		}
		entry.Attributes = nil // no queue takes it like this, so the dead-letter queue gets the envelope
	}
	envelope, err := s.envelope(ctx, sub, m)
	entry.Body = envelope.JSON()
	return entry, err
}

// deduplicationID returns the ID by which a queue recognises a retry of the message.
func (m *published) deduplicationID(toFIFO, isDeadLetter bool) string {
	switch {
	case toFIFO: // perhaps the dead-letter queue of a standard topic, which gives no IDs
		return cmp.Or(m.DeduplicationID, m.id)
	case m.redriven && isDeadLetter: // the dead-letter queue may remember m.id from the last failure
		return m.storedID.String()
	}
	return m.id
}

// dedupScope returns what tells the message from others that have the same deduplication ID.
func (m *published) dedupScope(sub *subscription, toFIFO, isDeadLetter bool) string {
	switch {
	case m.copySeq != 0: // each replay makes a new copy
		return sub.arn.Subscription + m.storedID.String() + strconv.FormatUint(m.copySeq, 10)
	case m.scoped && (toFIFO || isDeadLetter):
		// Sequence numbers recur in other topics, and subscriptions that share a dead-letter queue each need their copy.
		return sub.arn.Subscription + m.storedID.String()
	case toFIFO && m.redriven: // a returned message has a new sequence number, which may equal its old one by chance
		return m.storedID.String()
	case toFIFO:
		return m.sequence
	}
	return ""
}

// envelope returns the JSON object that a subscriber gets. All subscriptions of queues have the same signature.
func (s *Service) envelope(ctx context.Context, sub *subscription, m *published) (sns.Envelope, error) {
	m.once.Do(func() {
		m.signed = m.Notification(sub.settings[subscriptionProtocol])
		delete(m.signed.MessageAttributes, protocol.ScheduleAttribute) // a message that was stored has lost it too
		m.signed.MessageId, m.signed.TopicArn, m.signed.Timestamp = m.id, sub.arn.OfTopic().String(), m.timestamp
		m.signed.SequenceNumber = m.sequence
		if m.sequence == "" {
			m.err = s.sign(ctx, sub, &m.signed, m.baseURL)
		}
	})
	envelope := m.signed
	envelope.UnsubscribeURL = sub.unsubscribeURL(m.baseURL)
	if !m.replayedAt.IsZero() {
		envelope.Replayed = isTrue
	}
	return envelope, m.err
}
