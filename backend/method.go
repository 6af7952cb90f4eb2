package backend

import (
	"context"
	"fmt"
	"math"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Method describes an RPC method of a backend host that is safe to retry. Its type parameters are the types of the
// request and of the response, which are msgpack records. The client (callMethod) and the server ([Handle]) use the
// same description, so they cannot disagree about these types.
//
// In the functions of this file, Q and A are the two types, and PQ and PA are pointers to them, which the compiler
// infers.
type Method[Request, Response any] struct {
	Number rpc.Method
	// timeout bounds one attempt of a Client.
	timeout time.Duration
}

// EmptyResponse is the response of a method that returns only an error.
type EmptyResponse struct{}

// Fields does nothing.
func (*EmptyResponse) Fields(*msgpack.Fields) {}

// callMethod calls a slot, and retries until a host responds. The response is never nil, even with an error.
func callMethod[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	ctx context.Context, r reader, m Method[Q, A], slot uint16, request PQ,
) (*A, error) {
	body, err := r.call(ctx, slot, m.Number, msgpack.Encode(request), m.timeout)
	return decodeResponse[A, PA](r.client.rpc, m.Number, body, err)
}

// callMethodAt makes a single call to the host at address. The response is never nil, even with an error.
func callMethodAt[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	ctx context.Context, client *rpc.Client, address string, m Method[Q, A], request PQ,
) (*A, error) {
	body, err := client.Call(ctx, address, m.Number, msgpack.Encode(request))
	return decodeResponse[A, PA](client, m.Number, body, err)
}

// decodeResponse decodes the body of a response. err is the error of the call, which is passed through.
//
// client is the RPC client of the call. It is needed only if decoding fails: rpc.Unreadable then asks it whether the
// server is newer, which would explain the failure.
func decodeResponse[A any, PA msgpack.RecordOf[A]](
	client *rpc.Client, method rpc.Method, body []byte, err error,
) (*A, error) {
	response := new(A)
	if err != nil {
		return response, err
	}
	if err := msgpack.Decode(body, PA(response)); err != nil {
		return new(A), fmt.Errorf("decoding a response to method %d: %w", method, rpc.Unreadable(client, err))
	}
	return response, nil
}

// Handle registers a function that serves the method m. A response may be large, so it is encoded only when the
// connection has buffer space for it.
func Handle[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	server *rpc.Server, m Method[Q, A], serve func(call *rpc.Call, request *Q) (*A, error),
) {
	server.Handle(m.Number, func(call *rpc.Call) {
		request := new(Q)
		if err := msgpack.Decode(call.Body(), PQ(request)); err != nil {
			call.Fail(&rpc.RemoteError{
				Code: rpc.CodeBadRequest, Message: fmt.Sprintf("decoding a request of method %d: %v", m.Number, err),
			})
			return
		}
		found, err := serve(call, request)
		if err != nil {
			call.Fail(err)
			return
		}
		// EncodeFor leaves out the fields that a caller of an older level does not know.
		call.ReplyWhenRoom(func(*msgpack.Writer) []byte { return msgpack.EncodeFor(call.CallerLevel(), PA(found)) })
	})
}

func slotField(f *msgpack.Fields, slot *uint16) { f.Number(slot, math.MaxUint16) }

func partitionFields(f *msgpack.Fields, id *queue.PartitionID) {
	f.Uint64(&id.Queue)
	f.Number(&id.Partition, math.MaxUint16)
}
