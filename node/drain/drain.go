// Package drain lets an operator take a frontend or a balancer out of service before its process is stopped, so that
// clients notice little. The host continues to serve its existing connections, but asks not to get new ones. This lasts
// until the operator cancels the drain, or until the process exits.
package drain

import (
	"context"
	"fmt"
	"math"

	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Method is the RPC method. Its request says whether the host is to drain, and its answer is a State.
const Method rpc.Method = 120

// keptMax and textBytesMax bound State.Kept.
const (
	keptMax      = 64
	textBytesMax = 256
)

// State is what would suffer if the host were stopped now.
type State struct {
	// Connections is the number of clients' connections.
	Connections int
	// Kept has the virtual IPs that the host still holds, because no other host can take them.
	Kept []string
}

// Fields implements msgpack.Record.
func (s *State) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Number(&s.Connections, math.MaxInt32)
	f.Strings(&s.Kept, keptMax, textBytesMax)
}

// request says whether the host is to drain.
type request bool

// Fields implements msgpack.Record.
func (q *request) Fields(f *msgpack.Fields) { f.Bool((*bool)(q)) }

// Serve makes server answer such requests with what drain returns. drain may be called concurrently and must not block.
func Serve(server *rpc.Server, drain func(draining bool) State) {
	server.Handle(Method, func(call *rpc.Call) {
		var draining request
		if err := msgpack.Decode(call.Body(), &draining); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		state := drain(bool(draining))
		call.Reply(msgpack.Encode(&state))
	})
}

// Caller makes RPCs.
type Caller interface {
	Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error)
}

// Ask makes the host at address drain, or takes it back. It may be repeated.
func Ask(ctx context.Context, caller Caller, address string, draining bool) (*State, error) {
	body, err := caller.Call(ctx, address, Method, msgpack.Encode((*request)(&draining)))
	if err != nil {
		return nil, err
	}
	state := new(State)
	if err := msgpack.Decode(body, state); err != nil {
		return nil, fmt.Errorf("response of %s: %w", address, err)
	}
	return state, nil
}
