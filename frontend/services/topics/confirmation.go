package topics

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// confirmationExpired reports whether the endpoint has not confirmed a subscription in time. The wait begins at a
// time of the catalog, because the frontend that wrote subscriptionUntil may have had a wrong clock.
func confirmationExpired(record *catalog.Queue, set settings, now time.Time) bool {
	sinceMs := record.CreatedMs
	if set[subscriptionUnsubscribed] != "" { // an ended subscription cannot be changed
		sinceMs = record.ModifiedMs
	}
	return set[subscriptionUntil] != "" && now.Sub(time.UnixMilli(sinceMs)) > tokenLife
}

// hasExpired is confirmationExpired for the present. The clock of this frontend may be far ahead, so the catalog must
// agree. The catalog tells its time only with a change, so the topic gets the settings that it has.
func (s *Service) hasExpired(ctx context.Context, record *catalog.Queue, set settings) (bool, error) {
	if !confirmationExpired(record, set, s.host.QueueClock().Now()) {
		return false, nil
	}
	name, _ := catalog.ParseTopicRecord(record.Name)
	topic, err := s.catalog.GetQueue(ctx, record.Account, catalog.TopicRecord(name))
	if err == nil {
		topic, err = s.catalog.SetAttributes(metadata.WithActor(ctx, nil), metadata.SetRequest{
			Account: topic.Account, Name: topic.Name, IfVersion: topic.Version, Given: []string{"Topic"},
			Attributes: catalog.Attributes{Topic: topic.Attributes.Topic},
		})
	}
	if err != nil { // nothing has changed, whatever the outcome
		return false, unavailableError("the catalog's time is unknown: " + err.Error())
	}
	return confirmationExpired(record, set, time.UnixMilli(topic.ModifiedMs)), nil
}

// awaitConfirmation lets a subscription wait for its endpoint.
func (s *Service) awaitConfirmation(set settings) {
	var secret [32]byte
	// A Host's Random never fails.
	_, _ = s.host.Random.Read(secret[:])
	set[subscriptionPending], set[subscriptionToken] = isTrue, hex.EncodeToString(secret[:])
	set[subscriptionUntil] = s.host.QueueClock().Now().Add(tokenLife).UTC().Format(time.RFC3339)
}

// token returns what confirms a subscription. It names the subscription, because nothing else in the request must.
func (one *subscription) token() string {
	return hex.EncodeToString(
		[]byte(one.arn.Account+":"+one.arn.Topic+":"+one.arn.Subscription+":"),
	) + one.settings[subscriptionToken]
}

// confirmSubscription answers ConfirmSubscription. It may be repeated.
func (s *Service) confirmSubscription(
	ctx context.Context, c *Caller, q *sns.ConfirmSubscriptionRequest,
) (protocol.Response, error) {
	if arn, err := sns.ParseTopicARN("Topic", q.TopicArn.Value); err != nil || arn.Region != s.frontend.Region {
		return nil, sns.Invalid("Topic")
	}
	arn, secret, ok := s.readSubscriptionToken(q.Token)
	if !ok {
		return nil, sns.Invalid("Token")
	}
	record, err := s.catalog.GetQueue(ctx, arn.Account, catalog.SubscriptionRecord(arn.Topic, arn.Subscription))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, sns.Invalid("Token")
	}
	if err != nil {
		return nil, err
	}
	replays := false
	err = s.changeSettings(ctx, arn, func(present settings) error {
		replays = present[subscriptionReplay] != ""
		if subtle.ConstantTimeCompare([]byte(secret), []byte(present[subscriptionToken])) == 0 {
			return sns.Invalid("Token")
		}
		if expired, err := s.hasExpired(ctx, record, present); err != nil {
			return err
		} else if expired {
			return sns.Invalid("Token")
		}
		delete(present, subscriptionPending)
		delete(present, subscriptionUnsubscribed)
		delete(present, subscriptionUntil)
		if q.AuthenticateOnUnsubscribe && c.Signed {
			present[subscriptionProven] = isTrue
		}
		return nil
	})
	if errors.Is(err, errNoSubscription) {
		err = sns.Invalid("Token")
	}
	if err == nil && replays {
		err = s.beginReplay(ctx, arn)
	}
	return &sns.SubscriptionResponse{SubscriptionArn: arn.String()}, err
}

// readSubscriptionToken returns the subscription and the secret in a token.
func (s *Service) readSubscriptionToken(token string) (arn sns.ARN, secret string, ok bool) {
	const secretDigits = 64
	if len(token) <= secretDigits {
		return arn, "", false
	}
	named, err := hex.DecodeString(token[:len(token)-secretDigits])
	parts := strings.Split(string(named), ":")
	if err != nil || len(parts) != 4 || parts[2] == "" {
		return arn, "", false
	}
	arn = sns.ARN{Region: s.frontend.Region, Account: parts[0], Topic: parts[1], Subscription: parts[2]}
	return arn, token[len(token)-secretDigits:], true
}

// secret returns what the link that ends a subscription has besides the id, if others can guess the id.
func (one *subscription) secret() string {
	if !catalog.IsGuessableID(one.arn.Subscription) {
		return ""
	}
	mac := hmac.New(sha256.New, one.record.ReceiptKey[:])
	mac.Write([]byte("Unsubscribe"))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// unsubscribeURL returns the link that ends a subscription.
func (one *subscription) unsubscribeURL(base string) string {
	link := sns.UnsubscribeURL(base, one.arn)
	if secret := one.secret(); secret != "" {
		link += "&Token=" + secret
	}
	return link
}

// sendLink sends the endpoint of a subscription a link with the secret. A link without it may be from an earlier
// message, or from a stranger who has guessed the id. Another message follows after tokenLife at the earliest.
func (s *Service) sendLink(ctx context.Context, c *Caller, one *subscription) error {
	now := s.host.QueueClock().Now()
	if last, err := time.Parse(time.RFC3339, one.settings[subscriptionAsked]); err == nil && now.Sub(last) < tokenLife {
		return nil
	}
	err := s.changeSettings(ctx, one.arn, func(present settings) error {
		present[subscriptionAsked] = now.UTC().Format(time.RFC3339)
		return nil
	})
	if err != nil {
		return err
	}
	t, err := s.bareTopic(ctx, c)
	if err != nil {
		return err
	}
	if one, err = s.subscriptionNamed(ctx, c, one.arn); err != nil {
		return err
	}
	text := "To cancel the subscription " + one.arn.String() + ", open " + one.unsubscribeURL(c.Base)
	content := &sns.Content{Message: []byte(text)}
	if t.record.FIFO {
		content.MessageGroupId, content.MessageDeduplicationId = protocol.Some("unsubscribe"), protocol.Some(c.RequestID)
	}
	message, err := content.Check(t.limits())
	if err != nil {
		return err
	}
	if failed, _ := s.sendOrEnqueue(ctx, t, one, []*published{s.newPublished(c, content, message)}); len(failed) > 0 {
		return metadata.ErrUnknownOutcome
	}
	return nil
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
	statuses, reason := s.deliver(ctx, sub.arn.OfTopic(), sub.queue(), guarantee{}, []protocol.OutgoingMessage{asked})
	if statuses[0].IsRetried() {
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
