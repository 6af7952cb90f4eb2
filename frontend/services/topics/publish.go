package topics

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// published is a message of a topic.
type published struct {
	content *sns.Content
	*sns.Message
	// id is the message's id, at the time when it was published, and sequence its number, if the topic is FIFO.
	id, timestamp, sequence string
	// storedID is the id that it has, or would have, in the queue of a subscription.
	storedID protocol.MessageID
	// baseURL is the scheme and host of this service for the links in the message, and trace the publisher's place in a
	// trace.
	baseURL, trace string
	// kind is what this is instead of a message (requestConfirmation), and token confirms the subscription then.
	kind, token string
	// redriven says that the message has come back from the dead-letter queue of its subscription.
	redriven bool
	// replayedAt is when the replay was requested that delivers the message, or zero. copySeq is the sequence number of
	// the subscription's copy of the message, if the subscription has had a replay. See applyReplay.
	replayedAt time.Time
	copySeq    uint64
	// scoped says that queues deduplicate the message separately for each subscription. It is false only for a message
	// that a release before level 10 has stored, whose deduplication ID must stay that of its earlier deliveries.
	scoped bool
	// received is the message in the queue of a subscription, nil while it is published.
	received *protocol.ReceivedMessage
	// passed has the results of topic.filters, nil until they are needed.
	passed map[string][]bool
	// maybeDelivered says that a subscriber may have the message, or may get it later.
	maybeDelivered atomic.Bool
	// accepted says that some subscription of a standard topic has taken the message.
	accepted bool

	once   sync.Once // makes signed
	signed sns.Envelope
	err    error
}

// wasKept reports whether the message is a failed delivery that an operator has sent again.
func (m *published) wasKept() bool { return m.received != nil && !m.received.ReturnedAt.IsZero() }

// hasReturned reports whether the message was meant for the subscriber before, so that no filter applies to it again.
func (m *published) hasReturned() bool { return m.redriven || m.wasKept() }

// publish answers Publish.
func (s *Service) publish(ctx context.Context, c *Caller, q *sns.PublishRequest) (protocol.Response, error) {
	t, err := s.presentTopic(ctx, c)
	if err != nil {
		return nil, err
	}
	message, err := q.Check(t.limits())
	if err != nil {
		return nil, err
	}
	m := s.newPublished(c, &q.Content, message)
	if err := s.checkEnvelope(c, t, m); err != nil {
		return nil, err
	}
	if errs := s.fanOut(ctx, c, t, []*published{m}); errs[0] != nil {
		return nil, errs[0]
	}
	c.CountSent(t.record, 1)
	s.watchAudience(t, m)
	return &sns.PublishResponse{MessageId: m.id, SequenceNumber: m.sequence}, nil
}

// publishBatch answers PublishBatch.
func (s *Service) publishBatch(ctx context.Context, c *Caller, q *sns.PublishBatchRequest) (protocol.Response, error) {
	t, err := s.presentTopic(ctx, c)
	if err != nil {
		return nil, err
	}
	checked, err := q.Check(t.limits())
	if err != nil {
		return nil, err
	}
	messages := make([]*published, len(checked))
	for i := range checked {
		messages[i] = s.newPublished(c, &q.PublishBatchRequestEntries[i].Content, checked[i])
		if err := s.checkEnvelope(c, t, messages[i]); err != nil {
			return nil, err
		}
	}
	errs := s.fanOut(ctx, c, t, messages)
	if err := s.batchError(messages, errs); err != nil {
		return nil, err
	}
	response := new(sns.PublishBatchResponse)
	for i, err := range errs {
		id, m := q.PublishBatchRequestEntries[i].Id, messages[i]
		if err == nil {
			s.watchAudience(t, m)
			response.Successful = append(
				response.Successful, sns.PublishedEntry{Id: id, MessageId: m.id, SequenceNumber: m.sequence},
			)
			continue
		}
		fault := translate(s.frontend.Rules.ErrorOf(err)).EntryFault()
		response.Failed = append(
			response.Failed,
			sns.FailedEntry{Id: id, Code: fault.Code, Message: fault.Message, SenderFault: fault.Sender},
		)
	}
	c.CountSent(t.record, len(response.Successful))
	return response, nil
}

// batchError returns an error for a whole batch if no entry was accepted and a retry may succeed. SDKs do not retry
// single entries.
func (s *Service) batchError(messages []*published, errs []error) (whole error) {
	for i, err := range errs {
		if err == nil || messages[i].accepted {
			return nil
		}
		switch fault := s.frontend.Rules.ErrorOf(err).Fault(); {
		case !fault.Temporary:
			return nil
		case whole == nil || fault.Outcome == protocol.OutcomeUnknown:
			whole = err
		}
	}
	return whole
}

const (
	// envelopeBytes is room for what an envelope has besides the content of the message.
	envelopeBytes = 2 << 10
	// escapedBytes is how long a byte of the content can be in JSON.
	escapedBytes = 6
)

// checkEnvelope returns an error if a message is too large for a queue that gets it in an envelope.
func (s *Service) checkEnvelope(c *Caller, t *topic, m *published) error {
	if (len(m.content.Message)+protocol.AttributesSize(m.Attributes))*escapedBytes+envelopeBytes <= queueBytesMax {
		return nil
	}
	envelope := m.Notification(protocolSQS)
	size := len(envelope.JSON()) + envelopeBytes
	if size <= queueBytesMax {
		return nil
	}
	for _, one := range t.subscriptions {
		if one.settings[subscriptionProtocol] == protocolSQS && !one.isRaw() && !one.isPending() && t.passes(one, m) {
			return sns.Invalid(fmt.Sprintf("Message too long for %s, which gets it in a JSON envelope of about %d bytes. "+
				"A queue accepts up to %d bytes. Shorten the message, or set RawMessageDelivery on the subscription.",
				s.subscriberFor(c, t, one), size, queueBytesMax))
		}
	}
	return nil
}

func (s *Service) newPublished(c *Caller, content *sns.Content, message *sns.Message) *published {
	id := protocol.RandomID(s.host.Random)
	return &published{
		content: content, Message: message, id: id.String(), storedID: id,
		timestamp: sns.FormatTimestamp(s.host.Clock.Now()), baseURL: c.Base, trace: c.Trace,
		scoped: true,
	}
}

// fanOutMax bounds how many subscriptions of a topic get a message at the same time.
const fanOutMax = 64

// fanOut gives messages to all subscriptions of a topic, and returns an error for each that not all of them certainly
// get. It returns when each message is stored in each queue, or will be given to its subscriber later. If other
// subscribers may have a message, the error says that the outcome is unknown.
//
// A FIFO topic is a log, which its subscriptions read in the same order.
func (s *Service) fanOut(ctx context.Context, c *Caller, t *topic, messages []*published) []error {
	if t.record.Restoring { // it may lack subscriptions
		return slices.Repeat([]error{partitions.ErrRestoring}, len(messages))
	}
	if t.record.FIFO {
		return s.appendToLog(ctx, c, t, messages)
	}
	errs := make([]error, len(messages))
	if err := s.checkKey(ctx, t.arn.Account, t.settings[topicKey]); err != nil { // else some would get their messages
		return slices.Repeat([]error{err}, len(messages))
	}
	audience := s.audienceOf(ctx, t, c.catalogVersion)
	if err := s.checkRoom(ctx, c, t, audience.live, messages); err != nil {
		return slices.Repeat([]error{err}, len(messages))
	}
	var feeds []*feed
	for _, one := range audience.live {
		if chosen := s.filterMessages(t, one, messages); len(chosen) > 0 {
			feeds = append(feeds, &feed{sub: one, chosen: chosen, failed: chosen, err: metadata.ErrUnavailable})
		}
	}
	s.eachFeed(feeds, func(f *feed) { f.failed, f.err = s.sendOrEnqueue(ctx, t, f.sub, f.chosen) })
	if err := s.settle(ctx, c, t, messages, feeds); err != nil {
		return slices.Repeat([]error{err}, len(messages))
	}
	s.dropForGone(t, audience, messages)
	for i, m := range messages {
		for _, f := range feeds {
			if slices.Contains(f.failed, m) {
				errs[i] = f.err
			} else if slices.Contains(f.chosen, m) {
				m.accepted = m.maybeDelivered.Load() // unless the subscriber has rejected it for good
			}
		}
		if errs[i] != nil && m.maybeDelivered.Load() {
			errs[i] = metadata.ErrUnknownOutcome
		}
	}
	return errs
}

// feed is the part of a publish that concerns one subscription.
type feed struct {
	sub *subscription
	// chosen are the messages that it wants. failed are the ones that it does not have yet, and err says why.
	chosen, failed []*published
	err            error
}

// eachFeed calls do with the feeds concurrently, and waits. It leaves feeds out if this frontend stops.
func (s *Service) eachFeed(feeds []*feed, do func(*feed)) {
	if len(feeds) == 0 {
		return
	}
	places, last := make(chan struct{}, fanOutMax), len(feeds)-1
	var running sync.WaitGroup
	defer running.Wait()
	for _, f := range feeds[:last] {
		places <- struct{}{}
		running.Add(1)
		if !s.host.Tasks.Go("feed subscription", func(context.Context) { // the request's context ends with the server
			defer running.Done()
			defer func() { <-places }()
			do(f)
		}) {
			running.Done()
			return
		}
	}
	do(feeds[last]) // the last one needs no task
}

// filterMessages returns the messages that a subscription wants, and counts the others.
func (s *Service) filterMessages(t *topic, one *subscription, messages []*published) (chosen []*published) {
	if one.isPending() {
		return nil
	}
	for _, m := range messages {
		if t.passes(one, m) {
			chosen = append(chosen, m)
		}
	}
	s.count(one, backend.Deliveries{Filtered: uint64(len(messages) - len(chosen))})
	return chosen
}

// appendToLog puts messages into the log of a FIFO topic. A repeated message gets the id and the number of the first.
func (s *Service) appendToLog(ctx context.Context, c *Caller, t *topic, messages []*published) []error {
	sent, errs := t.store(ctx, c, t.record, messages)
	s.nameSlowest(ctx, c, t, errs)
	for i := range sent {
		messages[i].id = protocol.MessageID(sent[i].MessageID).String()
		messages[i].sequence = protocol.SequenceText(t.record.SequenceNumber(sent[i].Seq))
	}
	return errs
}

// store puts messages into the queue of a topic or of one of its subscriptions, from which the pusher takes them.
func (t *topic) store(
	ctx context.Context, in extension.Appender, record *catalog.Queue, messages []*published,
) ([]queue.Sent, []error) {
	stored := make([]*protocol.OutgoingMessage, len(messages))
	for i, m := range messages {
		stored[i] = m.encode(record.FIFO, t.settings[topicScope] == scopeGroup)
	}
	return in.Append(ctx, record, t.settings[topicKey], stored)
}

// checkKey returns an error if nothing can be encrypted with a key of a KMS.
func (s *Service) checkKey(ctx context.Context, account, key string) error {
	_, err := s.frontend.Keys().Encrypter(ctx,
		&catalog.Queue{Account: account, Attributes: catalog.Attributes{KmsMasterKeyId: key}})
	return err
}
