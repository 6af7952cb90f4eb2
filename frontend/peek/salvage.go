package peek

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"chasqui/node/rpc"
)

// MethodSalvage is the RPC method of a frontend that decrypts what is left of a damaged segment. It carries a Salvage,
// and answers with messages, both in JSON.
const MethodSalvage rpc.Method = 111

// Salvage asks for the readable messages of a segment of which no host has an intact copy. They all come in one
// response.
type Salvage struct {
	Account   string `json:"account"`
	Queue     string `json:"queue"`
	Partition int    `json:"partition,omitempty"`
	Segment   uint64 `json:"run"`
}

// ServeSalvage registers the frontend's function for MethodSalvage. Its errors are told to the caller.
func ServeSalvage(server *rpc.Server,
	salvage func(ctx context.Context, by rpc.Peer, request *Salvage) ([]Message, error)) {
	server.Handle(MethodSalvage, func(call *rpc.Call) {
		var request Salvage
		if err := json.Unmarshal(call.Body(), &request); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		if request.Segment == 0 {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest,
				Message: "this chasqui command is older than the frontend: use the one from the frontend's release"})
			return
		}
		var answer []byte
		found, err := salvage(call.Context(), call.Peer(), &request)
		if err == nil {
			answer, err = json.Marshal(found)
		}
		switch {
		case errors.Is(err, ErrNoQueue):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeNotFound, Message: err.Error()})
		case err != nil:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
		default:
			call.Reply(answer)
		}
	})
}

// Ask sends the request to the frontend at address. The error is ErrNoQueue if there is no such queue.
func (s *Salvage) Ask(ctx context.Context, client caller, address string) ([]Message, error) {
	body, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	answer, err := client.Call(ctx, address, MethodSalvage, body)
	if remote, isRemote := errors.AsType[*rpc.RemoteError](err); isRemote && remote.Code == rpc.CodeNotFound {
		return nil, ErrNoQueue
	}
	if err != nil {
		return nil, fmt.Errorf("get messages from frontend %s: %w", address, err)
	}
	var found []Message
	if err := json.Unmarshal(answer, &found); err != nil {
		return nil, fmt.Errorf("messages from frontend %s: %w", address, err)
	}
	return found, nil
}
