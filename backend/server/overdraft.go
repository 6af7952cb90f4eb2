package server

import (
	"errors"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/rpc"
)

// A topic must deliver a message to all its subscribed queues or to none. But when a frontend finds out that one queue
// is full, other queues may already have the message. So the frontend stores the message in the full queue anyway. For
// that it uses the overdraft, a small allowance beyond the limits. Afterwards the frontend rejects further publishes
// until the queue has space again (frontend/services/topics/full.go). This file serves the two RPCs for that.

// overdraw serves MethodOverdraw: it executes a send even if the queue is full, while the overdraft lasts.
func (s *Server) overdraw(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	now := s.host.Clock.Now()
	// A retry skips the checks. It may have been executed already, and its client must then get that result.
	if request.Retry {
		s.replicate(call, target, request, now)
		return
	}
	if err := s.noSpaceError(target, request); err != nil {
		// An ordinary send would be rejected. Accept this one if the host has space, and the overdraft covers its size.
		hostHasSpace := s.checkCapacity(target, request, budget.Overdraw) == ""
		if !hostHasSpace || !s.overdraft.Take(id, int64(len(request.Command)), now) {
			call.Fail(err)
			return
		}
	}
	s.replicate(call, target, request, now)
}

// checkSpace serves MethodCheckSpace: it reports whether a send would be accepted, and stores nothing. If so, the queue
// is no longer full, and its overdraft is repaid.
func (s *Server) checkSpace(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	if err := s.noSpaceError(target, request); err != nil {
		call.Fail(err)
		return
	}
	s.overdraft.Repay(id)
	call.Reply((&queue.Result{}).Encode())
}

// noSpaceError returns the error with which Server.execute would reject an ordinary send for lack of space, or nil.
func (s *Server) noSpaceError(target *slot.Slot, request *backend.Execute) error {
	if err := s.capError(target, request, budget.Send); err != nil {
		return err
	}
	if reason := s.overloadReason(target, request, budget.Send); reason != "" {
		return &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason}
	}
	return nil
}

// sendOnLeader returns an RPC handler for sends. The handler decodes the request, and checks that it is a send and that
// this host leads its slot. Then it calls handle.
func (s *Server) sendOnLeader(handle func(*rpc.Call, *slot.Slot, *backend.Execute, queue.PartitionID)) func(*rpc.Call) {
	return func(call *rpc.Call) {
		request, c, err := decodeSend(call.Body())
		if err != nil {
			call.Fail(badRequest(err))
			return
		}
		target, err := s.ledSlot(request.Slot)
		if err != nil {
			call.Fail(err)
			return
		}
		handle(call, target, request, c.Partition)
	}
}

// decodeSend decodes a request and its command, which must be a send to a queue with a leader.
func decodeSend(body []byte) (*backend.Execute, *queue.Command, error) {
	request, err := backend.DecodeExecute(body)
	if err != nil {
		return nil, nil, err
	}
	c, err := request.Decode()
	if err != nil {
		return nil, nil, err
	}
	isSend := request.Kind == queue.KindSend && c.Kind == queue.KindSend
	if !isSend || request.Leaderless {
		return nil, nil, errors.New("the command is not a send to a queue with a leader")
	}
	return &request, c, nil
}
