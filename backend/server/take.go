package server

import (
	"errors"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/rpc"
)

// This file serves the commands that may have to find their messages on disk first. The slot does that in the
// background, so the functions here do not block.

// take executes a command of KindTake, and replies.
func (s *Server) take(call *rpc.Call, target *slot.Slot, request *backend.Execute) {
	c, err := request.Decode()
	if err == nil {
		err = c.Check()
	}
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	isReplay := c.Take.States == queue.OnlyDeleted && c.Take.Action == queue.TakeMove
	if isReplay && !request.Retry && s.pausesReplays(target) { // the first attempt of a retry may have been executed
		call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: replayPaused})
		return
	}
	target.Take(call.Context(), c, func(result *queue.Result, err error) {
		switch {
		case errors.Is(err, queue.ErrUnreadable):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeConflict, Message: err.Error()})
		case err != nil:
			call.Fail(remoteError(target, err))
		case result.Code == queue.Overloaded:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "the queue is busy, or earlier messages are " +
				"still waiting for a destination that is full or unavailable; see chasqui status"})
		default:
			call.Reply(result.Encode())
		}
	})
}

// deleteSpilled completes a delete that the state machine has applied with the result first, and replies. If the delete
// can refer to no message on disk, it returns false and does not reply.
func deleteSpilled(call *rpc.Call, target *slot.Slot, request *backend.Execute, first *queue.Result) bool {
	c, err := request.Decode()
	return err == nil && target.DeleteSpilled(call.Context(), c, first, func(result *queue.Result, err error) {
		if err != nil {
			call.Fail(remoteError(target, err))
			return
		}
		call.Reply(result.Encode())
	})
}
