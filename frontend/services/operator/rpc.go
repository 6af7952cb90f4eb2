package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// This file serves the RPC methods of operators. Only operators may call them, so no policy applies. peer is the
// sender, who is logged as having seen the messages.

// Serve registers the RPC methods.
func (s *Service) Serve(server *rpc.Server) {
	peek.ScanRPC.Serve(server, s.serveScan)
	peek.TakeRPC.Serve(server, s.serveTake)
	msgtrace.RPC.Serve(server, s.serveTrace)
	peek.ServeSalvage(server, s.serveSalvage)
}

func (s *Service) serveScan(ctx context.Context, peer rpc.Peer,
	call *peek.OperatorCall[peek.Scan]) (*peek.Page, error) {
	record, err := s.queueForOperator(ctx, call.Account, call.Queue)
	if err != nil {
		return nil, err
	}
	page, err := s.scanForOperator(ctx, record, call.Request)
	if err == nil && len(page.Messages) > 0 {
		s.logView(peer.ID, call.Account, call.Queue, len(page.Messages))
	}
	return page, err
}

func (s *Service) logView(operator, account, queue string, messages int) {
	s.frontend.Host.Log.Info("an operator viewed messages",
		"operator", operator, "account", account, "queue", queue, "messages", messages)
}

func (s *Service) serveTake(ctx context.Context, peer rpc.Peer,
	call *peek.OperatorCall[peek.Take]) (*peek.Taken, error) {
	if call.Request.Action == peek.Move {
		return nil, peek.Refusal("messages can be moved only through the SQS API")
	}
	if err := s.frontend.Records.ConfirmLevel(ctx); err != nil {
		return nil, err
	}
	record, err := s.queueForOperator(ctx, call.Account, call.Queue)
	if err != nil {
		return nil, err
	}
	actor := &catalog.Actor{Operator: cmp.Or(call.Operator, peer.ID), Host: peer.ID}
	name := "operator " + actor.Operator
	inTrails := fixedActor{Name: name, Failure: failureOfTake(call.Request, name)}
	client := s.frontend.Partitions.For(partitions.Caller{Actor: inTrails}, s.frontend.Records)
	t := &taker{Service: s, actor: actor, client: client, record: record, request: call.Request}
	return t.run(ctx)
}

// fixedActor is a partitions.Actor that has the same name in the trails of all queues.
type fixedActor queue.Actor

func (a fixedActor) ActorFor(*catalog.Queue) queue.Actor { return queue.Actor(a).Truncated() }
func (a fixedActor) ReportsFailure() bool                { return a.Failure != "" }

func (s *Service) serveTrace(ctx context.Context, peer rpc.Peer,
	call *peek.OperatorCall[msgtrace.Request]) (*msgtrace.Page, error) {
	start := queue.Target{Account: call.Account}
	if s.frontend.Rules.IsQueueName(call.Queue) {
		start.Name = call.Queue
	}
	search := s.newSearch(nil, call.Account, start, call.Request)
	page, err := search.Run(ctx)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, peek.ErrNoQueue
	}
	if err == nil {
		s.logTrace(peer.ID, search, page)
	}
	return page, err
}

// serveSalvage returns the messages that can still be read from a segment that is damaged on all hosts. A message that
// does not decrypt is probably damaged itself, and is shown as locked.
func (s *Service) serveSalvage(ctx context.Context, peer rpc.Peer, request *peek.Salvage) ([]peek.Message, error) {
	record, err := s.queueForOperator(ctx, request.Account, request.Queue)
	if err != nil {
		return nil, err
	}
	found, err := s.frontend.Partitions.Salvage(ctx, record, request.Partition, request.Segment)
	if err != nil {
		return nil, err
	}
	decrypter, err := s.decrypterFor(ctx, record, found)
	if err != nil {
		return nil, err
	}
	messages := make([]peek.Message, len(found))
	for i := range found {
		stored := found[i].Peeked // the embedded queue.Peeked
		messages[i] = DecryptStored(stored, decrypter)
		messages[i].Partition = request.Partition
	}
	s.frontend.Host.Log.Info("an operator is saving the readable parts of damaged messages",
		"operator", peer.ID, "account", request.Account, "queue", request.Queue, "messages", len(messages))
	return messages, nil
}

// queueForOperator returns the current record of a queue, which may have got a partition or a dead-letter queue a
// moment ago. While the catalog is unavailable, it returns the cached record. The error wraps peek.ErrNoQueue if the
// queue does not exist.
func (s *Service) queueForOperator(ctx context.Context, account, name string) (*catalog.Queue, error) {
	record, err := s.frontend.Records.Renew(ctx, account, name)
	if err != nil && !errors.Is(err, metadata.ErrNoSuchQueue) {
		record, err = s.frontend.Records.Queue(ctx, account, name)
	}
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, fmt.Errorf("%s: %w", name, peek.ErrNoQueue)
	}
	if err != nil {
		return nil, fmt.Errorf("look up queue %s: %w", name, err)
	}
	return record, nil
}
