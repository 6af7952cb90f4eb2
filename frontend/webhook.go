package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/seal"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/topics"
	"chasqui/frontend/services/webhook"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Services that can only send a POST send messages to an address for webhooks. Until they have shown that they know its
// secret, they are strangers, with the limits of anonymous callers. From then on it is the way of every SendMessage or
// Publish, for the account of the queue or topic.

// webhookPrefix begins the names of attributes about webhooks, which queues and topics have.
const webhookPrefix = ourPrefix + "Webhook"

// webhookKey stands where an access key would, for people who look at the senders of a queue.
const webhookKey = "webhook"

// errWebhookRefused does not say whether there is such a queue. What it wraps makes it count as a wrong signature.
var errWebhookRefused = errors.Join(
	apierror.New(apierror.AccessDenied, "There is no such address for webhooks, or its secret or signature is wrong."),
	&auth.Error{Kind: auth.WrongSignature},
)

var errWebhookMethod = apierror.New(apierror.WrongMethod, "Only a POST is stored.")

var errWebhookChanged = errors.New("the queue takes webhooks in another way now")

// posted is a webhook whose sender has shown that he knows the secret in a version of the record.
type posted struct {
	*webhook.Post
	record *catalog.Queue
}

// servePost answers a request to an address for webhooks.
func (s *Server) servePost(w http.ResponseWriter, r *http.Request, to webhook.Address) {
	probe := isProbe(r)
	r.URL, r.RequestURI = &url.URL{Path: "/"}, "/" // the path has the secret, which must not get into a log
	header := w.Header()
	if probe {
		return
	}
	if r.Method != http.MethodPost {
		header.Set("Allow", http.MethodPost)
	}
	id := protocol.RandomID(s.host.Random)
	c := s.callerOf(r)
	c.requestID, c.request = id.String(), queue.RequestID(id)
	header["x-amzn-RequestId"] = []string{c.requestID}
	header["Content-Type"] = []string{"application/json"}
	action, answer, err := s.post(&c, r, to)
	status := http.StatusOK
	var known *apierror.Error
	if err != nil {
		known = failureOf(action, err)
		s.refuse(r, &c, action, known, apierror.Explain(err, known.Message))
		fault := failureOfWebhook(known).Fault()
		status = fault.Status
		writeErrorHeaders(header, protocol.JSON{}, &fault)
		answer = protocol.JSON{}.AppendFault(nil, &fault, c.requestID)
	}
	connectionOf(r).countAnswer(len(answer))
	s.done(r.Context(), &c, action, known, err, len(answer))
	header["Content-Length"] = []string{strconv.Itoa(len(answer))}
	w.WriteHeader(status)
	s.write(w, answer)
}

// isProbe reports whether a request only asks if there is a server, as many services do before they use an address. A
// request with a body, or with an event in its address, is no probe: its sender would take 200 to mean that the event
// is stored.
func isProbe(r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead || r.URL.Query().Has(webhook.PayloadField) {
		return false
	}
	if r.ContentLength >= 0 {
		return r.ContentLength == 0
	}
	_, err := io.ReadFull(r.Body, make([]byte, 1)) // a chunked body may be empty
	return err == io.EOF
}

// post sends what was posted, and returns the answer when it is stored. It turns a panic into an error.
func (s *Server) post(c *caller, r *http.Request, to webhook.Address) (action *protocol.Action, answer []byte,
	err error) {
	defer recoverInto(&err)
	action, _ = protocol.ActionNamed("SendMessage")
	if !s.admission.admits(action.Priority) {
		return action, nil, errOverloaded
	}
	p := &webhook.Post{Address: to, Header: r.Header, At: s.host.Clock.Now(),
		Body: sync.OnceValues(func() ([]byte, error) { return s.readBody(r) })}
	if isTarget(to) && !p.NameMayBeSecret() {
		c.owner, c.changes = to.Account, to.Name
	}
	if r.Method != http.MethodPost {
		return action, nil, errWebhookMethod
	}
	record, err := s.admitPost(r.Context(), c, p)
	if err != nil {
		return action, nil, err
	}
	body, err := p.Body()
	if err != nil {
		return action, nil, err
	}
	if !connectionOf(r).accept() {
		return action, nil, errOverloaded
	}
	c.bytes, c.began, c.claimed = len(body), s.host.Clock.Now(), webhookKey
	if answer := webhook.Challenge(record.Attributes.WebhookFormat, body); answer != nil {
		return action, answer, nil
	}
	for {
		attempt := *c
		attempt.posted = &posted{p, record}
		action, answer, err = s.sendPosted(r.Context(), &attempt, body)
		if errors.Is(err, errWebhookChanged) {
			if record, err = s.admitPost(r.Context(), c, p); err == nil {
				continue
			}
		}
		*c = attempt
		return action, answer, err
	}
}

// sendPosted sends a webhook for the account of its queue or topic.
func (s *Server) sendPosted(ctx context.Context, c *caller, body []byte) (action *protocol.Action, answer []byte,
	err error) {
	record, message := c.posted.record, s.messageOf(c, body)
	c.account, c.principal = record.Account, auth.Owner(record.Account)
	topic, _ := catalog.ParseTopicRecord(record.Name)
	if topic == "" {
		action, _ = protocol.ActionNamed("SendMessage")
		request := &protocol.SendMessageRequest{QueueURL: "/" + record.Account + "/" + record.Name, Message: message}
		response, err := s.perform(ctx, c, action, request)
		if err != nil {
			return action, nil, err
		}
		return action, protocol.JSON{}.AppendResponse(nil, action, response, c.requestID), nil
	}
	c.service = policy.SNS
	action, _ = sns.ActionNamed("Publish")
	response, err := s.perform(ctx, c, action, sns.Publish(s.Topics.ARN(record), &message))
	if err != nil {
		return action, nil, err
	}
	answer, err = json.Marshal(response)
	return action, answer, err
}

// isTarget reports whether an address can be that of a queue or a topic.
func isTarget(to webhook.Address) bool {
	topic, subscription := catalog.ParseTopicRecord(to.Name)
	return isAccount(to.Account) && validQueueName(cmp.Or(topic, to.Name)) && subscription == ""
}

// admitPost returns the record of the queue or topic to which a webhook is addressed, if its sender knows the secret.
// Before it refuses, it asks for the latest record.
func (s *Server) admitPost(ctx context.Context, c *caller, p *webhook.Post) (*catalog.Queue, error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.RequestTimeout)
	defer cancel()
	if !isTarget(p.Address) {
		return nil, apierror.Explain(errWebhookRefused, "the address is not "+webhook.Path+"ACCOUNT/NAME")
	}
	stranger := &work{action: "SendMessage"}
	for {
		record, err := s.lookupsFor(stranger, p.Account).records.Queue(ctx, p.Account, p.Name)
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			return nil, apierror.Explain(errWebhookRefused, "there is no such queue or topic")
		}
		if err != nil {
			return nil, fmt.Errorf("look up queue %s: %w", p.Name, err)
		}
		c.owner, c.changes = p.Account, p.Name
		if !stranger.renewed {
			stranger.judgedBy = record
		}
		if err = s.checkSecret(ctx, p, record); err == nil {
			return record, nil
		}
		if unsure := s.reconsider(ctx, stranger, err); !errors.Is(unsure, partitions.ErrChanged) {
			return nil, cmp.Or(unsure, err)
		}
	}
}

// checkSecret returns an error unless the sender of a webhook knows a secret of the queue or topic.
func (s *Server) checkSecret(ctx context.Context, p *webhook.Post, record *catalog.Queue) error {
	secrets, err := s.webhookSecrets(ctx, record)
	if err != nil {
		return err
	}
	reason, err := p.Check(record.Attributes.WebhookFormat, secrets)
	if reason == "" {
		return err
	}
	return apierror.Explain(errWebhookRefused, reason)
}

// webhookSecrets returns the secrets of a queue or topic, the latest first.
func (s *Server) webhookSecrets(ctx context.Context, record *catalog.Queue) ([]string, error) {
	text, err := s.keys.OpenSetting(ctx, record, "WebhookSecret")
	if err != nil {
		return nil, fmt.Errorf("the secret of the queue cannot be decrypted: %w", err)
	}
	return strings.Fields(text), nil
}

// permitPosted returns an error if the secret of a webhook has been taken away since it came, and errWebhookChanged if
// its message was made by old settings.
func (s *Server) permitPosted(c *caller, record *catalog.Queue) error {
	if c.posted == nil || record.ID == c.posted.record.ID && record.Version == c.posted.record.Version {
		return nil
	}
	if err := s.checkSecret(c.from.Context(), c.posted.Post, record); err != nil {
		return err
	}
	of, was := &record.Attributes, &c.posted.record.Attributes
	if of.WebhookFormat != was.WebhookFormat || of.WebhookHeaders != was.WebhookHeaders {
		return errWebhookChanged
	}
	return nil
}

// messageOf returns the message that a webhook becomes. A repeated delivery must have the same deduplication ID. If
// the sender does not name its deliveries, only the owner knows whether equal bodies are one delivery, and says so with
// ContentBasedDeduplication.
func (s *Server) messageOf(c *caller, body []byte) protocol.OutgoingMessage {
	record := c.posted.record
	of := &record.Attributes
	message := webhook.Message(of, c.posted.Header, body, s.config.Region)
	if record.FIFO {
		message.GroupID = protocol.Some(webhook.Group)
	}
	if record.FIFO || of.Delivery == catalog.DeliverExactlyOnce {
		id := webhook.Delivery(of, c.posted.Header, body)
		if id == "" && !of.ContentBasedDeduplication && !topics.Deduplicates(record) {
			id = c.requestID
		}
		message.DeduplicationID = protocol.Optional[string]{Value: id, Set: id != ""}
	}
	return message
}

// parseWebhookSecret checks a secret. prepareWebhook seals it before it is stored.
func parseWebhookSecret(a *catalog.Attributes, text string) error {
	secrets, err := webhook.ParseSecrets(text)
	if err != nil {
		return apierror.InvalidAttribute(webhookPrefix+"Secret",
			"Give 16 to 128 letters, digits and signs. To replace a secret, give the new one, a space and "+
				webhook.Latest+", which stands for the latest one, and later "+webhook.Latest+" alone.")
	}
	a.WebhookSecret = strings.Join(secrets, " ")
	return nil
}

// setTopicWebhook sets such an attribute of a topic, whose record has it as that of a queue does.
func (s *Server) setTopicWebhook(ctx context.Context, c *caller, q *sns.SetTopicAttributesRequest) (protocol.Response,
	error) {
	record, err := c.ofTopics.Latest(ctx, c.ofTopics.Of.Account, catalog.TopicRecord(c.ofTopics.Of.Topic))
	if err != nil {
		return nil, err
	}
	if c.action != "" { // who lets others publish must have the right to it
		if err := s.decide(c, "Publish", record); err != nil {
			return nil, err
		}
	}
	patch, err := parseChanges([]protocol.Pair{{Name: q.AttributeName, Value: q.AttributeValue.Value}}, record.FIFO)
	if err != nil {
		return nil, err
	}
	if err := s.preparePush(ctx, record.Account, record.Name, &patch); err != nil {
		return nil, err
	}
	record, err = s.catalog.SetAttributes(ctx, metadata.SetRequest{Account: record.Account, Name: record.Name,
		Attributes: patch.Values, Given: patch.Given})
	if err != nil {
		return nil, renamed(err)
	}
	s.records.Store(record)
	return protocol.Empty{}, nil
}

// latestSecret puts the latest secret of a queue in the place that a new text leaves for it.
func (s *Server) latestSecret(ctx context.Context, account, name, text string) (string, error) {
	secrets := strings.Fields(text)
	for i := range secrets {
		if secrets[i] != webhook.Latest {
			continue
		}
		record, err := s.catalog.GetQueue(ctx, account, name)
		if err != nil {
			return "", err
		}
		present, err := s.webhookSecrets(ctx, record)
		switch lost := errors.Is(err, seal.ErrNotOpened); {
		case lost && len(secrets) == 1:
			return "", apierror.InvalidAttribute(webhookPrefix+"Secret",
				"The latest secret was lost with a keyring: give a new one.")
		case err != nil && !lost:
			return "", err
		}
		if len(present) == 0 { // then the new one is the first
			return strings.Join(append(secrets[:i], secrets[i+1:]...), " "), nil
		}
		if i > 0 && secrets[0] == present[0] { // a repeat of the request must not end the secret that it has kept
			return strings.Join(present, " "), nil
		}
		secrets[i] = present[0]
	}
	return strings.Join(secrets, " "), nil
}
