package topics

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// API returns the API of SNS, as the frontend knows it.
func (s *Service) API() *extension.API { return s.api }

// Extension returns what topics add to a frontend.
func (s *Service) Extension() extension.Service {
	return extension.Service{API: s.api, Route: s.routeCertificate, MoveTargets: moveTargets{s}}
}

func (s *Service) newAPI() *extension.API {
	return &extension.API{
		Name: policy.SNS, Version: sns.Version, Namespace: sns.Namespace, EventSource: metadata.TopicEventSource,
		LinkActions: []string{"ConfirmSubscription", "Unsubscribe"}, AllowsCrossOrigin: s.allowsCrossOrigin,
		ForVisitors: true,
		ActionNamed: sns.ActionNamed, Decode: sns.Decode, Begin: s.begin, TranslateError: translate,
		IsSafeToLog: func(action, code string) bool {
			return action == "Publish" && (code == sns.NotFound || code == sns.InvalidParameter)
		},
		ResourceName: func(record *catalog.Queue) string { return s.ARN(record).Topic },
		ResourceARN:  func(record *catalog.Queue) string { return s.ARN(record).OfTopic().String() },
	}
}

// Caller is who asks for an action.
type Caller struct {
	*extension.Caller
	// Of names the topic or the subscription that the request is about. It is zero if there is none. Topic is the latest
	// record of the topic if that has just been looked up.
	Of    sns.ARN
	Topic *catalog.Queue
	// ARN names the caller's user. It is "" if the caller is not known.
	ARN string
	// Known says that a signature was verified, and Signed that there is an access key, perhaps an unverified one.
	Known, Signed bool
	// DoubtsLinks says that a link without a secret only makes the service send the endpoint a whole one.
	DoubtsLinks bool

	// catalogVersion is the version of the catalog at which presentTopic has read the topic's record.
	catalogVersion uint64
}

// Latest returns a record with all changes that were answered before the call. Error: metadata.ErrNoSuchQueue.
func (c *Caller) Latest(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if _, subscription := catalog.ParseTopicRecord(name); subscription != "" { // lists of them would fill the cache
		return c.Lookup(ctx, account, name)
	}
	return c.Renew(ctx, account, name)
}

// operation implements extension.Operation for one request of SNS.
type operation struct {
	service *Service
	caller  Caller
	action  string
	request protocol.Request
}

func (s *Service) begin(c *extension.Caller, action string, request protocol.Request) (_ extension.Operation,
	err error) {
	op := &operation{service: s, action: action, request: request, caller: Caller{
		Caller: c, ARN: c.Principal.ARN(), Known: c.Principal.Account() != "", Signed: c.ClaimedKey != "",
		DoubtsLinks: s.doubtsLinks(),
	}}
	if q, ok := request.(interface{ ARN() (sns.ARN, error) }); ok {
		op.caller.Of, err = q.ARN()
		if c.SingleAccount && op.caller.Of.Account != "" {
			op.caller.Of.Account = c.Account
		}
	}
	return op, err
}

func (op *operation) Authorize(ctx context.Context) error {
	s, c := op.service, &op.caller
	s.setConditions(c, op.request)
	switch op.action {
	case "CreateTopic":
		return s.authorizeInOwnAccount(c, catalog.TopicRecord(op.request.(*sns.CreateTopicRequest).Name))
	case "ListTopics", "ListSubscriptions":
		return s.authorizeInOwnAccount(c, "")
	case "ConfirmSubscription":
		return nil // everybody may who has the token
	case "Unsubscribe":
		return s.authorizeUnsubscribe(ctx, c)
	}
	return authorizeOnTopic(ctx, c)
}

func (op *operation) Do(ctx context.Context) (protocol.Response, error) {
	if q, ok := op.request.(*sns.SetTopicAttributesRequest); ok &&
		(strings.HasPrefix(q.AttributeName, webhookPrefix) || q.AttributeName == severalAttribute) {
		return op.service.setWebhookAttribute(ctx, &op.caller, q)
	}
	return actions[op.action](op.service, ctx, &op.caller, op.request)
}

func (op *operation) Target() (account, name string) {
	if of := op.caller.Of; sns.IsTopicName(of.Topic) {
		return of.Account, of.Topic
	}
	return "", ""
}

func (op *operation) Usage() (account, record string, requests uint64) {
	topic, bytes := op.caller.Of.Topic, 0
	switch q := op.request.(type) {
	case *sns.CreateTopicRequest:
		topic = q.Name
	case *sns.PublishRequest:
		bytes = q.Size()
	case *sns.PublishBatchRequest:
		for i := range q.PublishBatchRequestEntries {
			bytes += q.PublishBatchRequestEntries[i].Size()
		}
	}
	if topic != "" {
		record = catalog.TopicRecord(topic)
	}
	return cmp.Or(op.caller.Of.Account, op.caller.Account), record, queue.BilledRequests(uint64(bytes))
}

// setConditions adds the parameters of a request to the values that conditions of policies can test.
func (s *Service) setConditions(c *Caller, request protocol.Request) {
	switch q := request.(type) {
	case *sns.CreateTopicRequest:
		c.SetTagConditions(q.Tags)
	case *sns.TagResourceRequest:
		c.SetTagConditions(q.Tags)
	case *sns.UntagResourceRequest:
		c.SetConditions(map[string][]string{"aws:tagkeys": q.TagKeys})
	case *sns.SubscribeRequest:
		endpoints := []string{q.Endpoint.Value}
		if to, ok := queue.ParseARN(q.Endpoint.Value); ok { // other spellings of the ARN must not get past a Deny
			endpoints = []string{s.frontend.Rules.QueueARN(to.Account, to.Name), q.Endpoint.Value}
		}
		c.SetConditions(policy.SubscribeConditions(q.Protocol, endpoints...))
	}
}

// authorizeOnTopic returns an error if the caller may not execute an action on the topic that the request names, or
// whose subscription it names. A missing topic is left to the action.
func authorizeOnTopic(ctx context.Context, c *Caller) error {
	account, name := c.Of.Account, catalog.TopicRecord(c.Of.Topic)
	if sns.CheckTopicName(c.Of.Topic, strings.HasSuffix(c.Of.Topic, fifoSuffix)) == nil { // for the audit trail
		c.SetResource(account, name)
	}
	record, err := c.Latest(ctx, account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return c.Permit(&catalog.Queue{Account: account, Name: name})
	}
	if err != nil {
		return err
	}
	c.Topic = record
	return c.Permit(record)
}

// authorizeInOwnAccount returns an error unless the caller's account lets the caller execute the action on a record
// that may not exist, or with "" on the account itself.
func (s *Service) authorizeInOwnAccount(c *Caller, name string) error {
	return c.Authorize(s.api, c.Action, &catalog.Queue{Account: c.Account, Name: name})
}

// authorizeUnsubscribe lets the owners of a topic and of a subscription end it. Without a signature everybody may who
// has its ARN, unless it was confirmed with a signature.
func (s *Service) authorizeUnsubscribe(ctx context.Context, c *Caller) error {
	owner, proven, err := s.ownerOf(ctx, c)
	switch {
	case err != nil:
		return err
	case !c.Known && !proven:
		return nil
	case c.Account != c.Of.Account && c.Account == owner:
		return s.authorizeInOwnAccount(c, catalog.TopicRecord(c.Of.Topic))
	}
	return authorizeOnTopic(ctx, c)
}

// webhookPrefix begins the names of attributes about webhooks, which queues and topics have.
const webhookPrefix = "ChasquiWebhook"

// setWebhookAttribute sets one or several such attributes of a topic, whose record has them as that of a queue does.
func (s *Service) setWebhookAttribute(ctx context.Context, c *Caller,
	q *sns.SetTopicAttributesRequest) (protocol.Response, error) {
	record, err := c.Latest(ctx, c.Of.Account, catalog.TopicRecord(c.Of.Topic))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, errNoTopic
	}
	if err != nil {
		return nil, err
	}
	if c.Action != "" { // who lets others publish must have the right to it
		if err := c.Authorize(s.api, "Publish", record); err != nil {
			return nil, err
		}
	}
	given, err := givenAttributes(q.AttributeName, q.AttributeValue.Value)
	if err != nil {
		return nil, err
	}
	attributes := given.pairs()
	for _, a := range attributes {
		if !strings.HasPrefix(a.Name, webhookPrefix) {
			return nil, sns.Invalid(severalAttribute + ": for a topic, only webhook attributes can be set this way")
		}
	}
	if err := s.frontend.Rules.SetAttributes(ctx, record, attributes, c.Precondition); err != nil {
		return nil, err
	}
	return protocol.Empty{}, nil
}

// codes has the errors that SQS and SNS have with different names.
var codes = map[*apierror.Kind]string{
	apierror.AccessDenied:          sns.AuthorizationError,
	apierror.Throttled:             sns.Throttling,
	apierror.QueueDoesNotExist:     sns.NotFound,
	apierror.InvalidParameter:      sns.InvalidParameter,
	apierror.MissingParameter:      sns.InvalidParameter,
	apierror.InvalidAttributeValue: sns.InvalidParameter,
	apierror.OverLimit:             sns.TopicLimitExceeded,
	apierror.InternalFailure:       sns.InternalError,
	apierror.KeyNotFound:           sns.KMSNotFound,
	apierror.KeyAccessDenied:       sns.KMSAccessDenied,
	apierror.KeyDisabled:           sns.KMSDisabled,
	apierror.KeyInvalidState:       sns.KMSInvalidState,
	apierror.KeyInvalidUsage:       sns.KMSInvalidState,
}

// translate returns an error as a client of SNS gets it.
func translate(known *apierror.Error) *apierror.Error {
	code, ok := codes[known.Kind]
	if !ok {
		return known
	}
	return (&sns.Error{Code: code, Message: known.Message, Reason: known.Reason}).APIError()
}

// allowsCrossOrigin reports whether a request opens a link of a topic's message: mail and chat are web pages too. Such
// a link has a secret, which other pages do not know, or does no harm.
func (s *Service) allowsCrossOrigin(r *http.Request) bool {
	form, err := protocol.ParseForm([]byte(r.URL.RawQuery))
	if err != nil || r.Method != http.MethodGet {
		return false
	}
	switch form.Text("Action") {
	case "ConfirmSubscription":
		return true
	case "Unsubscribe":
		arn, err := sns.ParseSubscriptionARN(form.Text("SubscriptionArn"))
		return err == nil && (!catalog.IsGuessableID(arn.Subscription) || form.Text("Token") != "" || s.doubtsLinks())
	}
	return false
}

// doubtsLinks reports whether a link without the secret only makes the service send the endpoint a whole one.
func (s *Service) doubtsLinks() bool {
	return s.frontend.Policies.Accounts() != nil
}
