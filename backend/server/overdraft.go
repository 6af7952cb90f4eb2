package server

import (
	"errors"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// A frontend learns that a subscription is full when other subscribers already have the message. It stores this message
// on overdraft, and refuses further publishes until the subscription has room (frontend/services/topics/full.go).

// overdraw handles MethodOverdraw.
func (s *Server) overdraw(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	now := s.host.Clock.Now()
	if !request.Retry {
		if err := s.lackOfRoom(target, request); err != nil && (s.checkCapacity(target, request, budget.Overdraw) != "" ||
			!s.overdraft.Take(id, int64(len(request.Command)), now)) {
			call.Fail(err)
			return
		}
	}
	s.replicate(call, target, request, now)
}

// checkRoom handles MethodCheckRoom.
func (s *Server) checkRoom(call *rpc.Call, target *slot.Slot, request *backend.Execute, id queue.PartitionID) {
	if err := s.lackOfRoom(target, request); err != nil {
		call.Fail(err)
		return
	}
	s.overdraft.Repay(id)
	call.Reply((&queue.Result{}).Encode())
}

// lackOfRoom returns the error with which execute would refuse a send, or nil.
func (s *Server) lackOfRoom(target *slot.Slot, request *backend.Execute) error {
	if err := s.capError(target, request, budget.Send); err != nil {
		return err
	}
	if reason := s.overloadReason(target, request, budget.Send); reason != "" {
		return &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason}
	}
	return nil
}

// forLedSend returns a handler that accepts only sends to slots which this host leads.
func (s *Server) forLedSend(handle func(*rpc.Call, *slot.Slot, *backend.Execute, queue.PartitionID)) func(*rpc.Call) {
	return func(call *rpc.Call) {
		var c *queue.Command
		request, err := backend.DecodeExecute(call.Body())
		if err == nil {
			c, err = request.Decode()
		}
		if err == nil && (c.Kind != queue.KindSend || request.Kind != c.Kind || request.Leaderless) {
			err = errors.New("the command is no send to a queue with a leader")
		}
		if err != nil {
			call.Fail(badRequest(err))
			return
		}
		switch target, err := s.slot(request.Slot); {
		case err != nil:
			call.Fail(err)
		case !target.Replica().IsLeader():
			call.Fail(remoteError(target, replication.ErrNotLeader))
		default:
			handle(call, target, &request, c.Partition)
		}
	}
}
