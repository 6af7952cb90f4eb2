package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file serves scans, takes and traces as actions of the SQS API. They have no permissions of their own: the caller
// needs those of the SQS actions that would show or remove the same messages.

// authorizeScan lets those see the messages who may receive them.
func (s *Service) authorizeScan(ctx context.Context, c *extension.ActionCaller, req *protocol.InspectRequest) error {
	return s.authorizeAs(ctx, c, req, "ReceiveMessage")
}

// authorizeTake authorizes a take on its queue. The take itself authorizes each destination.
func (s *Service) authorizeTake(ctx context.Context, c *extension.ActionCaller, req *protocol.InspectRequest) error {
	return s.authorizeAs(ctx, c, req, "ReceiveMessage", "DeleteMessage")
}

// authorizeTrace leaves the permissions to the search, which checks them for each place that it visits. Only a request
// that cannot begin a search is checked here, like a scan.
func (s *Service) authorizeTrace(ctx context.Context, c *extension.ActionCaller, req *protocol.InspectRequest) error {
	if _, err := decodeDocument[msgtrace.Request](req); err != nil {
		return s.authorizeScan(ctx, c, req)
	}
	return nil
}

// authorizeAs authorizes actions against the current record of the request's queue. A cached record would not do,
// because the partitions do not check the version of a scan's record.
func (s *Service) authorizeAs(ctx context.Context, c *extension.ActionCaller, req *protocol.InspectRequest,
	actions ...string) error {
	if subscription, ok := s.subscriptionNamedBy(c, req); ok {
		return s.authorizeFailed(ctx, c, subscription)
	}
	return c.PermitAs(ctx, actions...)
}

// scanMessages handles protocol.ScanAction.
func (s *Service) scanMessages(ctx context.Context, c *extension.ActionCaller,
	req *protocol.InspectRequest) (protocol.Response, error) {
	record, err := s.inspectedQueue(ctx, c, req)
	if err != nil {
		return nil, err
	}
	request, err := decodeDocument[peek.Scan](req)
	if err != nil {
		return nil, err
	}
	if catalog.BelongsToTopic(record.Name) {
		return respond(s.scanFailed(ctx, record, request))
	}
	return respond(s.scanForOperator(ctx, record, request))
}

// takeMessages handles protocol.TakeAction.
func (s *Service) takeMessages(ctx context.Context, c *extension.ActionCaller,
	req *protocol.InspectRequest) (protocol.Response, error) {
	record, err := s.inspectedQueue(ctx, c, req)
	if err != nil {
		return nil, err
	}
	request, err := decodeDocument[peek.Take](req)
	if err != nil {
		return nil, err
	}
	if catalog.BelongsToTopic(record.Name) && !replaysInPlace(request) {
		return respond(nil, errOnlyFailed)
	}
	c.SetFailure(failureOfTake(request, c.NameFor(record)))
	t := &taker{
		Service: s, caller: c, actor: metadata.ActorOf(ctx), client: c.Partitions(record), record: record, request: request,
	}
	return respond(t.run(ctx))
}

// traceMessage handles protocol.TraceAction.
func (s *Service) traceMessage(ctx context.Context, c *extension.ActionCaller,
	req *protocol.InspectRequest) (protocol.Response, error) {
	request, err := decodeDocument[msgtrace.Request](req)
	if err != nil {
		return nil, err
	}
	start := queue.Target{Account: c.Account}
	if account, name, err := c.ParseQueueURL(req.QueueURL); err == nil {
		start = queue.Target{Account: account, Name: name}
	} else if request.Topic == "" { // the name of a topic can be too long for a queue
		return nil, err
	}

	search := s.newSearch(c, c.Account, start, request)
	page, err := search.Run(ctx)
	refusal, isRefusal := errors.AsType[peek.Refusal](err)
	isForeign := needsAuthorization(c) && cmp.Or(search.Topic.Account, start.Account) != c.Account
	switch {
	case isRefusal:
		return nil, notDone(string(refusal))
	case errors.Is(err, msgtrace.ErrDenied), isForeign && errors.Is(err, metadata.ErrNoSuchQueue):
		// Another account must not learn which topics exist.
		return nil, apierror.New(apierror.AccessDenied, "User: "+c.Principal.String()+
			" is not authorized to perform: sqs:receivemessage on any queue of this search")
	case err == nil && c.Operator != "":
		s.logTrace(c.Operator, search, page)
	}
	return respond(page, err)
}

// needsAuthorization reports whether policies apply to a caller. c is nil for the RPC of an operator.
func needsAuthorization(c *extension.ActionCaller) bool { return c != nil && c.Action != "" }

// inspectedQueue returns the current record of the queue or the subscription that a scan or a take names.
func (s *Service) inspectedQueue(ctx context.Context, c *extension.ActionCaller,
	req *protocol.InspectRequest) (*catalog.Queue, error) {
	if subscription, ok := s.subscriptionNamedBy(c, req); ok {
		return c.Lookup(ctx, subscription.Account, subscription.Name)
	}
	return c.CurrentQueue(ctx)
}

// decodeDocument decodes the JSON document of a request.
func decodeDocument[D any](req *protocol.InspectRequest) (*D, error) {
	document := new(D)
	decoder := json.NewDecoder(strings.NewReader(req.Request))
	decoder.DisallowUnknownFields() // a condition that is ignored would select too much
	if err := decoder.Decode(document); err != nil {
		reason := apierror.Shorten(err.Error())
		return nil, apierror.New(apierror.InvalidParameter, "Value for parameter Request is invalid: "+reason+".")
	}
	return document, nil
}

// respond converts the result of a request, or its error, for the SQS API.
func respond(result any, err error) (protocol.Response, error) {
	if refusal, ok := errors.AsType[peek.Refusal](err); ok {
		return nil, notDone(apierror.Shorten(string(refusal)))
	}
	if err != nil {
		return nil, err
	}
	document, err := json.Marshal(result)
	return &protocol.InspectResponse{Result: document}, err
}

func notDone(reason string) error {
	return apierror.New(apierror.InvalidParameter, "Not done: "+reason+".")
}
