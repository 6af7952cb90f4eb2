package frontend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// pusherName stands for the pusher where an operator's name would.
const pusherName = "push"

var _ push.API = (*Server)(nil)

// Await returns when a receive from a queue is worth trying, or when the time is over.
func (s *Server) Await(ctx context.Context, record *catalog.Queue, wait time.Duration) error {
	return s.partitions.Await(ctx, record, wait)
}

// Receive takes messages of a queue that are to be pushed as its record says.
func (s *Server) Receive(
	ctx context.Context, record *catalog.Queue, request *protocol.ReceiveMessageRequest,
) (*protocol.ReceiveMessageResponse, error) {
	response, err := s.act(ctx, &caller{work: work{account: record.Account}, only: record}, "ReceiveMessage", request)
	if err != nil {
		return nil, err
	}
	return response.(*protocol.ReceiveMessageResponse), nil
}

// Act carries out an action on messages for an account whose queues are pushed.
func (s *Server) Act(ctx context.Context, account, name string, request protocol.Request) (protocol.Response, error) {
	return s.act(ctx, &caller{work: work{account: account}}, name, request)
}

// act is the way of a client's request, with the same limits and bills. The owner of the queue had the right to receive
// when he set the address.
func (s *Server) act(ctx context.Context, c *caller, name string, request protocol.Request) (protocol.Response, error) {
	c.operator = pusherName
	action, _ := protocol.ActionNamed(name)
	return s.unasked(ctx, &c.work, c.queueNamed, action, func() (protocol.Response, error) {
		return s.perform(ctx, c, action, request)
	})
}

// unasked does what no client asks for, and logs it like a request. It turns a panic into an error.
func (s *Server) unasked(ctx context.Context, w *work, named queueNamer, action *protocol.Action,
	do func() (protocol.Response, error)) (response protocol.Response, err error) {
	id := protocol.RandomID(s.host.Random)
	w.requestID, w.request, w.began = id.String(), queue.RequestID(id), s.host.Clock.Now()
	defer func() {
		var known *apierror.Error
		if err != nil && !errors.Is(err, push.ErrChanged) { // then it is tried again at once
			known = failureOf(action, err)
		}
		s.logRequest(ctx, w, named, action, known, err, node.Since(s.host.Clock, w.began))
	}()
	defer recoverInto(&err)
	return do()
}

// doneBy has what a queue does by itself if it has attributes with these prefixes.
var doneBy = []struct{ prefix, action string }{
	{ourPrefix + "Push", "ReceiveMessage"}, {ourPrefix + "Push", "DeleteMessage"}, {ourPrefix + "Source", "SendMessage"},
	{webhookPrefix, "SendMessage"},
}

// permitPush returns an error unless the caller may do himself what the queue does with new attributes: receive and
// delete messages to push them, and send those of a source or of a webhook.
func (s *Server) permitPush(c *caller, record *catalog.Queue, attributes []protocol.Pair) error {
	for _, done := range doneBy {
		if !slices.ContainsFunc(attributes, func(p protocol.Pair) bool { return strings.HasPrefix(p.Name, done.prefix) }) {
			continue
		}
		if err := s.decide(c, done.action, record); err != nil {
			return err
		}
	}
	return nil
}

// preparePush refuses an address if no frontend would connect to it, and seals the secrets of a queue.
func (s *Server) preparePush(ctx context.Context, account, name string, patch *catalog.Patch) error {
	for _, address := range []struct{ attribute, url string }{
		{pushURLAttribute, patch.Values.PushUrl}, {sourceURLAttribute, patch.Values.SourceUrl},
	} {
		if address.url != "" && !s.config.Push {
			return apierror.InvalidAttribute(address.attribute,
				"Push is switched off here. The operator allows it with --push-allow.")
		}
	}
	values := &patch.Values
	var err error
	if values.WebhookSecret, err = s.latestSecret(ctx, account, name, values.WebhookSecret); err != nil {
		return err
	}
	for _, f := range catalog.Settings() {
		secret := f.Secret(values)
		if secret == nil || *secret == "" {
			continue
		}
		sealed, err := s.keys.SealQueueSecret(ctx, account, name, *secret)
		if err != nil {
			return err
		}
		*secret = sealed
	}
	return nil
}

// PushSecrets returns what signs the requests of a queue; none if it has no secret.
func (s *Server) PushSecrets(ctx context.Context, record *catalog.Queue) (push.Secrets, error) {
	if record.Attributes.PushSecret == "" {
		return nil, nil
	}
	text, err := s.keys.OpenSetting(ctx, record, "PushSecret")
	if err != nil {
		return nil, fmt.Errorf("the secret of the queue cannot be decrypted: %w", err)
	}
	return push.ParseSecrets(text)
}
