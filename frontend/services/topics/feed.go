package topics

import (
	"cmp"
	"context"
	"errors"
	"net/http"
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
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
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
	m = &published{
		content: &sns.Content{Message: received.Body},
		id:      received.MessageID.String(),
		trace:   systemAttribute(received, protocol.TraceAttribute),
	}
	kept := map[string]string{}
	var attributes []protocol.MessageAttribute
	for _, a := range received.Attributes {
		if strings.HasPrefix(a.Name, "~") {
			kept[a.Name] = string(a.Value)
		} else {
			attributes = append(attributes, a)
		}
	}
	optional := func(value string) protocol.Optional[string] {
		return protocol.Optional[string]{Value: value, Set: value != ""}
	}
	m.content.Subject, m.content.MessageStructure = optional(kept[attrSubject]), optional(kept[attrStructure])
	m.id, m.timestamp, m.baseURL = cmp.Or(kept[attrID], m.id), kept[attrTime], kept[attrBaseURL]
	if m.timestamp == "" {
		m = sub.decodeRedriven(received)
		attributes = m.Attributes
	}
	if m.Message, err = m.content.Check(sns.Limits{BytesMax: queueBytesMax}); err != nil {
		return nil, err
	}
	m.Attributes, m.storedID = attributes, received.MessageID
	m.GroupID = systemAttribute(received, "MessageGroupId")
	m.DeduplicationID = systemAttribute(received, "MessageDeduplicationId")
	m.sequence = systemAttribute(received, "SequenceNumber")
	m.kind, m.token = kept[attrKind], kept[attrToken]
	m.scoped, m.received = kept[attrScoped] != "", received
	return m, nil
}

func systemAttribute(m *protocol.ReceivedMessage, name string) string {
	i := slices.IndexFunc(m.SystemAttributes, func(p protocol.Pair) bool { return p.Name == name })
	if i < 0 {
		return ""
	}
	return m.SystemAttributes[i].Value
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
	var p promise
	if isQueue {
		p = s.subscriberPromise(quick, sub)
	}
	isGone := p.missing && sub.dropsIfGone != (metadata.QueueKey{})
	if isGone {
		t.audience.outdated.Store(true)
	}
	if isQueue && p.allowsDirectSend() {
		left = nil
		outcomes, reason := s.sendToQueue(quick, sub, sub.queue(), p, messages)
		for i, outcome := range outcomes {
			switch {
			case outcome == outcomeDelivered:
				s.count(sub, backend.Deliveries{Delivered: 1})
			case outcome == outcomeRejected && isGone:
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

// sendToQueue sends messages to the subscriber's queue or to the dead-letter queue. reason describes the last failure.
func (s *Service) sendToQueue(
	ctx context.Context, sub *subscription, to queue.Target, p promise, messages []*published,
) (outcomes []deliveryOutcome, reason string) {
	outcomes = make([]deliveryOutcome, len(messages))
	var entries []protocol.OutgoingMessage
	size := 0
	flush := func(through int) {
		given, why := s.deliver(ctx, sub.arn.OfTopic(), to, p, entries)
		if p.deleted != nil && slices.Contains(given, outcomeDelivered) {
			s.noteDeleted(sub, p.deleted)
		}
		for i, outcome := range given {
			index := through - len(entries) + i
			outcomes[index] = outcome
			if outcome == outcomeDelivered || outcome == outcomeUnknown {
				messages[index].maybeDelivered.Store(true)
			}
		}
		reason = cmp.Or(why, reason)
		entries, size = nil, 0
	}
	fifo := strings.HasSuffix(to.Name, fifoSuffix)
	for i, m := range messages {
		entry, err := s.queueMessage(ctx, sub, to, m)
		if err != nil {
			s.host.Log.Warn("cannot sign a topic message", "subscription", sub.arn.String(), "error", err)
			if len(entries) > 0 {
				flush(i)
			}
			outcomes[i], reason = outcomeFailed, err.Error()
			continue
		}
		bytes := len(entry.Body) + protocol.AttributesSize(entry.Attributes)
		if len(entries) > 0 && size+bytes > queueBytesMax {
			flush(i)
		}
		size += bytes
		if fifo && slices.ContainsFunc(outcomes[:i], deliveryOutcome.retryable) { // keeps the order of the group
			outcomes[i] = outcomeFailed
			continue
		}
		entry.ID, entry.Sender = strconv.Itoa(len(entries)), senderOf(sub, to)
		entry.Failure = p.failure
		entries = append(entries, entry)
	}
	if len(entries) > 0 {
		flush(len(messages))
	}
	return outcomes, reason
}

// queueMessage converts a published message to the message that a queue receives: raw, or in an envelope.
func (s *Service) queueMessage(
	ctx context.Context, sub *subscription, to queue.Target, m *published,
) (protocol.OutgoingMessage, error) {
	// The ID begins with a prefix derived from the original's, so that backups recognize the forwarded message.
	idPrefix := queue.ForwardedIDPrefix(sub.record.Name, m.storedID)
	entry := protocol.OutgoingMessage{DeduplicationID: protocol.Some(m.id), IDPrefix: idPrefix[:]}
	fifo := strings.HasSuffix(to.Name, fifoSuffix)
	if m.GroupID != "" && m.sequence == "" { // a standard queue gets no group from a FIFO topic
		entry.GroupID = protocol.Some(m.GroupID)
	}
	if m.redriven && to != sub.queue() { // the dead-letter queue may remember m.id from the last failure
		entry.DeduplicationID = protocol.Some(m.storedID.String())
	}
	if fifo { // perhaps the dead-letter queue of a standard topic, which gives no IDs
		entry.GroupID = protocol.Some(cmp.Or(m.GroupID, m.id))
		entry.DeduplicationID, entry.DedupScope = protocol.Some(cmp.Or(m.DeduplicationID, m.id)), m.sequence
	}
	if fifo && m.redriven { // a returned message has a new sequence number, which may equal its old one by chance
		entry.DedupScope = m.storedID.String()
	}
	// Sequence numbers recur in other topics, and subscriptions that share a dead-letter queue each need their copy.
	if m.scoped && (fifo || to != sub.queue()) {
		entry.DedupScope = sub.arn.Subscription + m.storedID.String()
	}
	if m.copySeq != 0 {
		entry.DedupScope = sub.arn.Subscription + m.storedID.String() + strconv.FormatUint(m.copySeq, 10)
	}
	entry.SystemAttributes = protocol.TraceAttributes(m.trace)
	if sub.isRaw() {
		// A topic must not create a schedule (a recurring message), and the queue would reject the message permanently.
		entry.Body, entry.Attributes = m.Text(protocolSQS), protocol.WithoutSchedule(m.Attributes)
		valid := protocol.ValidText(entry.Body) && protocol.CheckAttributes(entry.Attributes) == nil
		if valid || sub.queue() == to {
			return entry, nil
		}
		entry.Attributes = nil // no queue takes it like this, so the dead-letter queue gets the envelope
	}
	envelope, err := s.envelope(ctx, sub, m)
	entry.Body = envelope.JSON()
	return entry, err
}

// envelope returns the JSON object that a subscriber gets. All subscriptions of queues have the same signature.
func (s *Service) envelope(ctx context.Context, sub *subscription, m *published) (sns.Envelope, error) {
	m.once.Do(func() {
		m.signed = m.Notification(sub.settings[subscriptionProtocol])
		delete(m.signed.MessageAttributes, protocol.ScheduleAttribute) // a message that was stored has lost it too
		m.signed.MessageId, m.signed.TopicArn, m.signed.Timestamp = m.id, sub.arn.OfTopic().String(), m.timestamp
		if m.signed.SequenceNumber = m.sequence; m.sequence == "" {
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

// requestConfirmation sends an endpoint what it needs to confirm a subscription, or to subscribe again.
func (s *Service) requestConfirmation(ctx context.Context, sub *subscription) error {
	kind := kindConfirm
	if sub.settings[subscriptionUnsubscribed] != "" {
		kind = kindUnsubscribe
	}
	if sub.record.FIFO { // its messages come from the log of the topic, and its endpoint is a queue
		m := &published{
			id: protocol.RandomID(s.host.Random).String(), timestamp: sns.FormatTimestamp(s.host.Clock.Now()),
			baseURL: sub.settings[subscriptionBaseURL], kind: kind, token: sub.token(),
		}
		return s.sendConfirmation(ctx, sub, m)
	}
	m := &protocol.OutgoingMessage{Body: []byte(kind), Attributes: []protocol.MessageAttribute{
		{Name: attrKind, DataType: "String", Value: []byte(kind)},
		{Name: attrTime, DataType: "String", Value: []byte(sns.FormatTimestamp(s.host.Clock.Now()))},
		{Name: attrBaseURL, DataType: "String", Value: []byte(sub.settings[subscriptionBaseURL])},
		{Name: attrToken, DataType: "String", Value: []byte(sub.token())},
	}}
	record, err := s.records.Queue(ctx, sub.record.Account, sub.record.Name) // it may just have been changed
	if err != nil {
		return err
	}
	_, errs := s.queues.Append(ctx, record, "", []*protocol.OutgoingMessage{m})
	return errs[0]
}

// sendConfirmation sends a queue of another account what it needs to confirm a subscription. After an error it must be
// repeated.
func (s *Service) sendConfirmation(ctx context.Context, sub *subscription, m *published) error {
	envelope, err := s.confirmationEnvelope(ctx, sub, m)
	if err != nil {
		return err
	}
	asked := protocol.OutgoingMessage{ID: "0", Body: envelope.JSON(), DeduplicationID: protocol.Some(m.id)}
	if strings.HasSuffix(sub.queue().Name, fifoSuffix) {
		asked.GroupID = protocol.Some(m.id)
	}
	outcomes, reason := s.deliver(ctx, sub.arn.OfTopic(), sub.queue(), promise{}, []protocol.OutgoingMessage{asked})
	if outcomes[0].retryable() {
		return unavailableError(reason)
	}
	return nil
}

// unavailableError is a metadata.ErrUnavailable with the text of the underlying cause.
type unavailableError string

func (u unavailableError) Error() string { return string(u) }
func (unavailableError) Unwrap() error   { return metadata.ErrUnavailable }

// confirmationEnvelope returns the signed envelope for a request that requestConfirmation has enqueued.
func (s *Service) confirmationEnvelope(ctx context.Context, sub *subscription, m *published) (sns.Envelope, error) {
	envelope := sns.SubscriptionConfirmation(m.baseURL, sub.arn.OfTopic(), m.token)
	if m.kind == kindUnsubscribe {
		envelope = sns.UnsubscribeConfirmation(m.baseURL, sub.arn, m.token)
	}
	envelope.MessageId, envelope.Timestamp = m.id, m.timestamp
	return envelope, s.sign(ctx, sub, &envelope, m.baseURL)
}

// Deliver implements push.Topics. It delivers messages from the internal queue of a subscription, and returns for each
// whether to delete or to retry it. post sends one HTTP request and returns the response status.
func (s *Service) Deliver(
	ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, post push.Post,
) ([]push.Disposition, error) {
	sub, err := s.subscriptionOf(record)
	if err != nil {
		return nil, err
	}
	if len(messages) > 0 && confirmationExpired(record, sub.settings, s.queueTime(&messages[0])) {
		return nil, s.deleteRecord(ctx, record.Account, record.Name)
	}
	outcomes := make([]push.Disposition, len(messages))
	var batch []*published
	var indexes []int
	unreadable := map[string]push.Disposition{} // by the message groups that wait behind such a message
	for i := range messages {
		m, err := sub.decode(&messages[i])
		wanted := false
		if err == nil {
			wanted, err = s.applyReplay(sub, m)
		}
		group := systemAttribute(&messages[i], "MessageGroupId")
		switch before, waits := unreadable[group]; {
		case waits && record.FIFO:
			outcomes[i] = before
		case err != nil:
			outcomes[i] = s.retryLater(&messages[i], err)
			unreadable[group] = outcomes[i]
		case m.wasKept() && sub.isPending():
			outcomes[i] = s.keepFailed(ctx, sub, "the subscription is not confirmed")
		case m.kind == "" && sub.isPending():
		case !wanted, m.kind == "" && record.FIFO && !m.hasReturned() && !sub.matches(m): // FIFO topics filter on delivery
			s.count(sub, backend.Deliveries{Filtered: 1})
		case m.kind == "" && sub.settings[subscriptionProtocol] == protocolSQS:
			batch, indexes = append(batch, m), append(indexes, i)
		default:
			outcomes[i] = s.post(ctx, sub, m, &messages[i], post)
		}
	}
	for i, fate := range s.feedQueue(ctx, sub, batch) {
		outcomes[indexes[i]] = fate
	}
	return outcomes, nil
}

// retryLater returns the result for a message that waits because chasqui or a key service failed. The wait is capped at
// a quarter of the message's age or a second, whichever is longer, so that a short failure causes a short delay.
func (s *Service) retryLater(m *protocol.ReceivedMessage, cause error) push.Disposition {
	return push.Disposition{RetryAfter: min(push.Backoff(m, s.host.Random), max(time.Second, s.ageOf(m)/4)), Cause: cause}
}

// expiryMarginSeconds is how long before the end of its retention a message goes to the dead-letter queue.
const expiryMarginSeconds = 60 * 60

// deadLetter sends a message to the dead-letter queue of a subscription. If none takes it, the subscription keeps it
// (failed.go). reason says why delivery failed.
func (s *Service) deadLetter(ctx context.Context, sub *subscription, m *published, reason string) push.Disposition {
	return s.deadLetters(ctx, sub, []*published{m}, reason)[0]
}

// deadLetters is deadLetter for several messages.
func (s *Service) deadLetters(
	ctx context.Context, sub *subscription, messages []*published, reason string,
) []push.Disposition {
	if err := s.noteReplayFailed(ctx, sub, messages); err != nil {
		return sameFate(messages, push.Disposition{RetryAfter: deadLetterRetry, Cause: err})
	}
	fates := make([]push.Disposition, len(messages))
	target := sub.deadLetterQueue()
	if target.Name == "" {
		for i := range fates {
			fates[i] = s.keepFailed(ctx, sub, reason)
		}
		return fates
	}
	includeDeleted := !s.keepsFailed() // a deleted queue keeps them only while it can be restored
	p := s.promiseOf(ctx, target, includeDeleted)
	p.failure = withoutQuote(reason)
	if p.atMostOnce {
		// Such a dead letter is deleted before it is sent, and can then no longer be kept.
		refusal := s.refusalOfPolicy(ctx, sub, target)
		for i, m := range messages {
			if refusal != "" {
				fates[i] = s.keepFailed(ctx, sub, reason+"; dead-letter "+refusal)
				continue
			}
			fates[i].DeadLetter = &onceLetter{Service: s, sub: sub, m: m, to: target, promise: p, reason: reason,
				expires: s.host.Clock.Now().Add(retentionSeconds * time.Second)}
		}
		return fates
	}
	outcomes, refusal := s.sendIfKnown(ctx, sub, target, p, messages)
	for i, outcome := range outcomes {
		switch {
		case outcome == outcomeRejected:
			fates[i] = s.keepFailed(ctx, sub, reason+"; dead-letter "+refusal)
		case outcome.retryable():
			fates[i] = push.Disposition{RetryAfter: deadLetterRetry, Cause: errors.New("dead-letter " + refusal)}
			fates[i].Throttled = outcome == outcomeThrottled
		default:
			s.countFailed(sub, 1, target.Name, reason)
		}
	}
	return fates
}

// unconfirmedReportTime is how long operators see that a server has rejected the confirmation request. The pending
// subscription stays for two days, and cannot be deleted.
const unconfirmedReportTime = time.Hour

// deadLetterRetry is the retry delay after a dead-letter queue was unavailable.
const deadLetterRetry = 10 * time.Second

// deliveryPolicyOf returns the effective delivery policy of a subscription. It uses the cached topic if possible,
// because a failed lookup would use up a delivery attempt.
func (s *Service) deliveryPolicyOf(ctx context.Context, sub *subscription) (*sns.DeliveryPolicy, error) {
	set, err := s.cachedSettings(ctx, sub)
	if err != nil {
		return nil, err
	}
	return sub.deliveryPolicy(&topic{settings: set})
}

// DeliveryRate returns how many messages a second the delivery policy of a subscription lets an HTTP server get, 0 for
// any number.
func (s *Service) DeliveryRate(ctx context.Context, record *catalog.Queue) (int, error) {
	if !catalog.IsHTTPSubscription(record.Name) {
		return 0, nil
	}
	sub, err := s.subscriptionOf(record)
	if err != nil {
		return 0, err
	}
	delivery, err := s.deliveryPolicyOf(ctx, sub)
	if err != nil || delivery.ThrottlePolicy == nil {
		return 0, err
	}
	return delivery.ThrottlePolicy.MaxReceivesPerSecond, nil
}

// post sends a message to an HTTP server, or a confirmation to any endpoint.
func (s *Service) post(
	ctx context.Context, sub *subscription, m *published, received *protocol.ReceivedMessage, send push.Post,
) push.Disposition {
	if sub.settings[subscriptionProtocol] == protocolSQS {
		if err := s.sendConfirmation(ctx, sub, m); err != nil {
			return s.retryLater(received, err)
		}
		return push.Disposition{}
	}
	unsent := func(cause error) push.Disposition {
		if m.kind == "" && s.expiresSoon(received) {
			return s.deadLetter(ctx, sub, m, cause.Error())
		}
		outcome := s.retryLater(received, cause)
		outcome.NotAnAttempt = true // no request was sent, so the retry policy does not count it
		return outcome
	}
	delivery, err := s.deliveryPolicyOf(ctx, sub)
	if err != nil {
		return unsent(err)
	}
	var envelope sns.Envelope
	switch {
	case m.kind != "":
		envelope, err = s.confirmationEnvelope(ctx, sub, m)
	case sub.isRaw(): // only the headers need the envelope, so it has no content and no signature
		envelope.Type = "Notification"
	default:
		envelope, err = s.envelope(ctx, sub, m)
	}
	if err != nil {
		return unsent(err)
	}
	header := http.Header{
		"User-Agent": {"Amazon Simple Notification Service Agent"}, "Content-Type": {"text/plain; charset=UTF-8"},
		"Accept-Encoding": {"gzip,deflate"}, "Connection": {"Keep-Alive"},
		"X-Amz-Sns-Message-Type": {envelope.Type}, "X-Amz-Sns-Message-Id": {m.id},
		"X-Amz-Sns-Topic-Arn": {sub.arn.OfTopic().String()},
	}
	authorization, err := s.authorization(ctx, sub)
	if err != nil {
		return unsent(err)
	}
	if authorization != "" {
		header.Set("Authorization", authorization)
	}
	body := envelope.JSON()
	if m.kind != kindConfirm {
		header.Set("X-Amz-Sns-Subscription-Arn", sub.arn.String())
	}
	if m.kind == "" {
		header.Set("Content-Type", delivery.RequestPolicy.HeaderContentType)
		if sub.isRaw() {
			header.Set("X-Amz-Sns-Rawdelivery", isTrue)
			body = m.Text(sub.settings[subscriptionProtocol])
		}
	}
	status, err := send(ctx, header, body)
	if err == nil && status >= 200 && status < 300 {
		if m.kind == "" {
			s.count(sub, backend.Deliveries{Delivered: 1})
		}
		return push.Disposition{}
	}
	reason := redactEndpoint(sub.settings[subscriptionEndpoint]) + " responded with " + strconv.Itoa(status)
	if err != nil {
		reason = redactEndpoint(sub.settings[subscriptionEndpoint]) + " cannot be reached: " + rpc.Reason(err)
	}
	what := "message " + m.id
	if m.kind != "" {
		what = "the confirmation request"
	}
	// An ApplicationError blames the subscriber's server. A frontend fault is a shutdown, a lack of resources, or an
	// address to which the operator forbids connections.
	cause := &push.ApplicationError{Reason: what + " was not delivered: " + reason}
	refused := status >= 300 && status < 500 && status != http.StatusTooManyRequests
	wait, again := delivery.HealthyRetryPolicy.Wait(push.ReceiveCount(received))
	switch {
	case m.kind == "" && push.IsFrontendFault(err):
		return unsent(err)
	case m.kind == kindConfirm && push.IsFrontendFault(err): // until the address is allowed, or the subscription ends
		return s.retryLater(received, errors.New(cause.Reason))
	case again && !refused && !s.Overdue(received):
		return push.Disposition{RetryAfter: max(wait, time.Millisecond), Cause: cause}
	case m.kind == kindConfirm && sub.isPending():
		cause.Reason += ". Subscribe again to resend the request"
		return push.Disposition{Cause: cause, ReportFor: unconfirmedReportTime}
	case m.kind != "":
		return push.Disposition{}
	}
	return s.failOrRetry(ctx, sub, m, reason)
}
