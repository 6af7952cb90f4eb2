package frontend

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/sts"
	"chasqui/frontend/services/topics"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// Package topics answers the actions of SNS. This file says who may carry them out, and words errors for SNS.

// topicOperation returns what the server does for an action of SNS.
func topicOperation(name string) operation {
	authorize, special := topicRights[name]
	if !special {
		authorize = (*Server).authorizeOnTopic
	}
	described := func(s *Server, ctx context.Context, c *caller, request protocol.Request) error {
		s.describeOnTopic(c, request)
		return authorize(s, ctx, c, request)
	}
	return operation{described, func(s *Server, ctx context.Context, c *caller,
		request protocol.Request) (protocol.Response, error) {
		if q, ok := request.(*sns.SetTopicAttributesRequest); ok && strings.HasPrefix(q.AttributeName, webhookPrefix) {
			return s.setTopicWebhook(ctx, c, q)
		}
		return s.Topics.Act(ctx, c.ofTopics, name, request)
	}}
}

// describeOnTopic adds the parameters of a request to the values that conditions can test.
func (s *Server) describeOnTopic(c *caller, request protocol.Request) {
	switch q := request.(type) {
	case *sns.CreateTopicRequest:
		c.describeTags(q.Tags)
	case *sns.TagResourceRequest:
		c.describeTags(q.Tags)
	case *sns.UntagResourceRequest:
		c.conditions = map[string][]string{"aws:tagkeys": q.TagKeys}
	case *sns.SubscribeRequest:
		endpoints := []string{q.Endpoint.Value}
		if to, ok := queue.ParseARN(q.Endpoint.Value); ok { // other spellings of the ARN must not get past a Deny
			endpoints = []string{s.queueARN(to.Account, to.Name), q.Endpoint.Value}
		}
		c.conditions = map[string][]string{policy.KeyProtocol: {q.Protocol}, policy.KeyEndpoint: endpoints}
	}
}

// topicCaller returns a caller as package topics knows him.
func (s *Server) topicCaller(c *caller, request protocol.Request) (_ *topics.Caller, err error) {
	t := &topics.Caller{
		Frontend: forTopics{s, c}, Account: c.account, ARN: c.principal.ARN(), Known: c.principal.Account() != "",
		Signed: c.claimed != "", DoubtsLinks: s.doubtsLinks(), Base: c.base, Trace: c.trace, RequestID: c.requestID,
	}
	if q, ok := request.(interface{ ARN() (sns.ARN, error) }); ok {
		t.Of, err = q.ARN()
	}
	return t, err
}

// topicRights has the actions that are not about one topic, or that need more than the right to it.
var topicRights = map[string]func(s *Server, ctx context.Context, c *caller, request protocol.Request) error{
	"CreateTopic":         (*Server).authorizeNewTopic,
	"ListTopics":          (*Server).authorizeOnAccount,
	"ListSubscriptions":   (*Server).authorizeOnAccount,
	"ConfirmSubscription": authorizeByToken,
	"Unsubscribe":         (*Server).authorizeUnsubscribe,
}

// authorizeOnTopic returns an error if the caller may not carry out an action on the topic that the request names, or
// whose subscription it names. A missing topic is left to the action.
func (s *Server) authorizeOnTopic(ctx context.Context, c *caller, _ protocol.Request) error {
	of := c.ofTopics.Of
	if sns.CheckTopicName(of.Topic, strings.HasSuffix(of.Topic, fifoSuffix)) == nil { // for the audit trail
		c.owner, c.changes = of.Account, catalog.TopicRecord(of.Topic)
	}
	record, err := c.ofTopics.Latest(ctx, of.Account, catalog.TopicRecord(of.Topic))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return s.permit(c, &catalog.Queue{Account: of.Account, Name: catalog.TopicRecord(of.Topic)})
	}
	if err != nil {
		return err
	}
	c.ofTopics.Topic = record
	return s.permit(c, record)
}

func (s *Server) authorizeNewTopic(_ context.Context, c *caller, request protocol.Request) error {
	return s.permitNew(c, c.action, catalog.TopicRecord(request.(*sns.CreateTopicRequest).Name))
}

func (s *Server) authorizeOnAccount(_ context.Context, c *caller, _ protocol.Request) error {
	return s.permitNew(c, c.action, "")
}

// authorizeByToken lets everybody confirm a subscription, or begin a session, who has the token for it.
func authorizeByToken(*Server, context.Context, *caller, protocol.Request) error { return nil }

// authorizeUnsubscribe lets the owners of a topic and of a subscription end it. Without a signature everybody may who
// has its ARN, unless it was confirmed with a signature.
func (s *Server) authorizeUnsubscribe(ctx context.Context, c *caller, request protocol.Request) error {
	of := c.ofTopics.Of
	owner, proven, err := s.Topics.OwnerOf(ctx, c.ofTopics)
	switch {
	case err != nil:
		return err
	case c.principal.Account() == "" && !proven:
		return nil
	case c.account != of.Account && c.account == owner:
		return s.permitNew(c, c.action, catalog.TopicRecord(of.Topic)) // what the account lets its user do
	}
	return s.authorizeOnTopic(ctx, c, request)
}

// failureOfTopic returns the error that a client of SNS gets, where both services have the same error with other names.
func failureOfTopic(known *apierror.Error) *apierror.Error {
	code, ok := map[*apierror.Kind]string{
		apierror.AccessDenied: sns.AuthorizationError, apierror.Throttled: sns.Throttled,
		apierror.QueueDoesNotExist: sns.NotFound,
		apierror.InvalidParameter:  sns.InvalidParameter, apierror.MissingParameter: sns.InvalidParameter,
		apierror.InvalidAttributeValue: sns.InvalidParameter, apierror.OverLimit: sns.TopicLimitExceeded,
		apierror.InternalFailure: sns.InternalError, apierror.KeyNotFound: sns.KMSNotFound,
		apierror.KeyAccessDenied: sns.KMSAccessDenied, apierror.KeyDisabled: sns.KMSDisabled,
		apierror.KeyInvalidState: sns.KMSInvalidState, apierror.KeyInvalidUsage: sns.KMSInvalidState,
	}[known.Kind]
	if !ok {
		return known
	}
	return (&sns.Error{Code: code, Message: known.Message}).APIError()
}

// namespaces are those of the answers of services that share the port with SQS.
var namespaces = map[string]string{policy.SNS: sns.Namespace, sts.Service: sts.Namespace}

// serviceOf returns policy.SNS or sts.Service for a request to a service that shares the port with SQS. The signature
// says it. The links in messages have no signature, and name an action of SNS. Tokens are exchanged without a signature
// too, and their requests have the version of STS.
func serviceOf(r *http.Request, form *protocol.Form) string {
	scope := r.Header.Get("Authorization") + form.Text("X-Amz-Credential")
	switch action := form.Text("Action"); {
	case strings.Contains(scope, "/sqs/aws4_request"):
		return ""
	case strings.Contains(scope, "/sts/aws4_request"), form.Text("Version") == sts.Version:
		return sts.Service
	case strings.Contains(scope, "/sns/aws4_request"), form.Text("Version") == sns.Version,
		action == "ConfirmSubscription", action == "Unsubscribe":
		return policy.SNS
	}
	return ""
}

// doubtsLinks reports whether a link without the secret only makes the service send the endpoint a whole one.
func (s *Server) doubtsLinks() bool {
	return s.identities != nil && s.records.Level() >= feature.RandomSubscriptionIDs
}
