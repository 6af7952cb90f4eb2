package peek

import (
	"context"
	"encoding/json"
	"errors"

	"chasqui/node/rpc"
)

// MethodRemove is the RPC method of a frontend that removes a message. It carries a Removal in JSON.
const MethodRemove rpc.Method = 116

// Removal names a message that an operator deletes, or moves to the dead-letter queue.
type Removal struct {
	Account    string `json:"account"`
	Queue      string `json:"queue"`
	ID         string `json:"id"`
	DeadLetter bool   `json:"dead_letter,omitempty"`
	// Operator is the user and the machine, for the audit trail.
	Operator string `json:"operator"`
}

// ErrNoMessage means that the message of a Removal, or its queue, was not found.
var ErrNoMessage = errors.New("no such message")

// Refusal says why a message was not removed.
type Refusal string

// Error returns the reason.
func (r Refusal) Error() string { return string(r) }

// ServeRemovals makes a frontend's RPC server remove messages.
func ServeRemovals(server *rpc.Server, remove func(ctx context.Context, by rpc.Peer, request *Removal) error) {
	server.Handle(MethodRemove, func(call *rpc.Call) {
		var request Removal
		if err := json.Unmarshal(call.Body(), &request); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		switch err := remove(call.Context(), call.Peer(), &request); {
		case err == nil:
			call.Reply(nil)
		case errors.Is(err, ErrNoMessage):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeNotFound, Message: err.Error()})
		case errors.As(err, new(Refusal)):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
		default:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: err.Error()})
		}
	})
}

// Remove has the frontend at address remove a message. The errors are those of the call.
func Remove(ctx context.Context, client caller, address string, request *Removal) error {
	body, err := json.Marshal(request)
	if err == nil {
		_, err = client.Call(ctx, address, MethodRemove, body)
	}
	return err
}
