package peek

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"chasqui/node/rpc"
)

// A scan or a take reaches a frontend in one of two ways. Anyone with an access key can call the actions
// protocol.ScanAction and protocol.TakeAction of the SQS API. An operator needs no access key, and calls the RPC
// methods of this file. Both ways carry the same JSON documents.

// The RPC methods of a frontend for operators. An operator's take cannot Move.
const (
	MethodScan rpc.Method = 117
	MethodTake rpc.Method = 118
)

// The same methods with their request and response types.
var (
	ScanRPC = OperatorMethod[Scan, Page]{Number: MethodScan}
	TakeRPC = OperatorMethod[Take, Taken]{Number: MethodTake}
)

// caller is the part of an RPC client that this package uses.
type caller interface {
	Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error)
}

// OperatorMethod is an RPC method with the types of its request (Q) and its response (A).
type OperatorMethod[Q, A any] struct{ Number rpc.Method }

// OperatorCall is a request of an operator about one queue.
type OperatorCall[Q any] struct {
	Account string `json:"account"`
	Queue   string `json:"queue"`
	// Operator is the user and the machine, for the audit trail.
	Operator string `json:"operator,omitempty"`
	Request  *Q     `json:"request"`
}

// Serve registers the frontend's function for the method. The function's error wraps ErrNoQueue if the queue does not
// exist, and is a Refusal if the request is invalid. After any error, nothing has been changed.
func (m OperatorMethod[Q, A]) Serve(server *rpc.Server,
	serve func(ctx context.Context, by rpc.Peer, call *OperatorCall[Q]) (*A, error)) {
	server.Handle(m.Number, func(call *rpc.Call) {
		request := &OperatorCall[Q]{Request: new(Q)}
		if err := json.Unmarshal(call.Body(), request); err != nil || request.Request == nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: fmt.Sprint("malformed request: ", err)})
			return
		}
		var body []byte
		response, err := serve(call.Context(), call.Peer(), request)
		if err == nil {
			body, err = json.Marshal(response)
		}
		switch {
		case err == nil:
			call.Reply(body)
		case errors.Is(err, ErrNoQueue):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeNotFound, Message: err.Error()})
		case errors.As(err, new(Refusal)):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
		default:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
		}
	})
}

// Call calls the method at the frontend with the given address. The error is ErrNoQueue or a Refusal as for Serve, or
// wraps that of the RPC.
func (m OperatorMethod[Q, A]) Call(ctx context.Context, client caller, address string,
	call *OperatorCall[Q]) (*A, error) {
	body, err := json.Marshal(call)
	if err != nil {
		return nil, err
	}
	body, err = client.Call(ctx, address, m.Number, body)
	remote, isRemote := errors.AsType[*rpc.RemoteError](err)
	switch {
	case isRemote && remote.Code == rpc.CodeNotFound:
		return nil, ErrNoQueue
	case isRemote && remote.Code == rpc.CodeBadRequest:
		return nil, Refusal(remote.Message)
	case err != nil:
		return nil, fmt.Errorf("frontend %s: %w", address, err)
	}
	response := new(A)
	if err := json.Unmarshal(body, response); err != nil {
		return nil, fmt.Errorf("response of frontend %s: %w", address, err)
	}
	return response, nil
}
