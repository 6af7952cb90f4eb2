package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// This file has the two ways to a scan (operator_scan.go) and a take (operator_take.go): the actions of the SQS API,
// for anyone with an access key, and the RPC methods of operators.

// authorizeScan authorizes protocol.ScanAction. Whoever may receive the messages may see them.
func (s *Server) authorizeScan(ctx context.Context, c *caller, _ protocol.Request) error {
	return s.authorizeInspection(ctx, c, "ReceiveMessage")
}

// authorizeTake authorizes protocol.TakeAction on its queue. The take itself authorizes each destination.
func (s *Server) authorizeTake(ctx context.Context, c *caller, _ protocol.Request) error {
	return s.authorizeInspection(ctx, c, "ReceiveMessage", "DeleteMessage")
}

// authorizeInspection authorizes actions against the current record of the request's queue. A cached record would not
// do, because the partitions do not check the version of a scan's record.
func (s *Server) authorizeInspection(ctx context.Context, c *caller, actions ...string) error {
	if subscription, ok := s.subscriptionNamedBy(c); ok {
		return s.authorizeFailed(ctx, c, subscription)
	}
	record, err := s.currentQueue(ctx, c)
	if err != nil {
		return err
	}
	for _, action := range actions {
		c.actionToAuthorize = action
		if err := s.authorizeRequest(c, record); err != nil {
			return err
		}
	}
	c.authorizedQueue = record
	return nil
}

// scanMessages handles protocol.ScanAction.
func (s *Server) scanMessages(ctx context.Context, c *caller, req *protocol.InspectRequest) (protocol.Response, error) {
	return serveInspection(ctx, s, c, req, func(record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
		if catalog.BelongsToTopic(record.Name) {
			return s.scanFailed(ctx, record, request)
		}
		return s.scanForOperator(ctx, record, request)
	})
}

// takeMessages handles protocol.TakeAction.
func (s *Server) takeMessages(ctx context.Context, c *caller, req *protocol.InspectRequest) (protocol.Response, error) {
	return serveInspection(ctx, s, c, req, func(record *catalog.Queue, request *peek.Take) (*peek.Taken, error) {
		if catalog.BelongsToTopic(record.Name) && !replaysInPlace(request) {
			return nil, errOnlyFailed
		}
		c.failure = failureOfTake(request, c.nameFor(record))
		t := &taker{
			server: s, caller: c, actor: c.actor(protocol.TakeAction), client: s.partitionsFor(&c.requestState, record),
			record: record, request: request,
		}
		return t.run(ctx)
	})
}

// serveInspection decodes the document of a request, calls serve with it, and encodes the result.
func serveInspection[Q, A any](ctx context.Context, s *Server, c *caller, req *protocol.InspectRequest,
	serve func(*catalog.Queue, *Q) (*A, error)) (_ protocol.Response, err error) {
	record := c.authorizedQueue
	if record == nil {
		record, err = s.inspectedQueue(ctx, c)
		if err != nil {
			return nil, err
		}
	}
	request := new(Q)
	decoder := json.NewDecoder(strings.NewReader(req.Request))
	decoder.DisallowUnknownFields() // a condition that is ignored would select too much
	if err := decoder.Decode(request); err != nil {
		return nil, invalidParameterText("Value for parameter Request is invalid: " + apierror.Shorten(err.Error()) + ".")
	}

	result, err := serve(record, request)
	if refusal, ok := errors.AsType[peek.Refusal](err); ok {
		return nil, invalidParameterText("Not done: " + apierror.Shorten(string(refusal)) + ".")
	}
	if err != nil {
		return nil, err
	}
	document, err := json.Marshal(result)
	return &protocol.InspectResponse{Result: document}, err
}

func (s *Server) scanForOperator(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	found, err := s.Scan(ctx, record, request)
	if err != nil {
		return nil, err
	}
	page := &peek.Page{
		Messages: make([]peek.Message, len(found.Messages)), Now: s.host.QueueClock().Now().UTC(), Progress: found.Progress,
	}
	for i := range found.Messages {
		page.Messages[i] = OperatorView(&found.Messages[i])
	}
	return page, nil
}

// ServeScan serves peek.ScanRPC. peer is the sender, who is logged as having seen the messages.
func (s *Server) ServeScan(ctx context.Context, peer rpc.Peer, call *peek.OperatorCall[peek.Scan]) (*peek.Page, error) {
	record, err := s.queueForOperator(ctx, call.Account, call.Queue)
	if err != nil {
		return nil, err
	}
	page, err := s.scanForOperator(ctx, record, call.Request)
	if err == nil && len(page.Messages) > 0 {
		s.host.Log.Info("an operator viewed messages", "operator", peer.ID, "account", call.Account, "queue", call.Queue,
			"messages", len(page.Messages))
	}
	return page, err
}

// ServeTake serves peek.TakeRPC.
func (s *Server) ServeTake(ctx context.Context, peer rpc.Peer,
	call *peek.OperatorCall[peek.Take]) (*peek.Taken, error) {
	if call.Request.Action == peek.Move {
		return nil, peek.Refusal("messages can be moved only through the SQS API")
	}
	if err := s.records.ConfirmLevel(ctx); err != nil {
		return nil, err
	}
	record, err := s.queueForOperator(ctx, call.Account, call.Queue)
	if err != nil {
		return nil, err
	}
	actor := &catalog.Actor{Operator: cmp.Or(call.Operator, peer.ID), Host: peer.ID}
	name := "operator " + actor.Operator
	client := s.partitions.For(partitions.Caller{
		Actor: &requestState{worker: name, failure: failureOfTake(call.Request, name)},
	}, s.records)
	t := &taker{server: s, actor: actor, client: client, record: record, request: call.Request}
	return t.run(ctx)
}

// queueForOperator returns the current record of a queue, which may have got a partition or a dead-letter queue a
// moment ago. While the catalog is unavailable, it returns the cached record.
func (s *Server) queueForOperator(ctx context.Context, account, name string) (*catalog.Queue, error) {
	record, err := s.records.Renew(ctx, account, name)
	if err != nil && !errors.Is(err, metadata.ErrNoSuchQueue) {
		record, err = s.records.Queue(ctx, account, name)
	}
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, fmt.Errorf("%s: %w", name, peek.ErrNoQueue)
	}
	if err != nil {
		return nil, fmt.Errorf("look up queue %s: %w", name, err)
	}
	return record, nil
}
