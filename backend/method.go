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

// Method is an RPC method of a backend host that changes nothing, or that may be repeated. Its request and its response
// are records, and both ends take their bytes from there.
type Method[Question, Answer any] struct {
	Number rpc.Method
	// timeout bounds one attempt of a Client.
	timeout time.Duration
}

// EmptyResponse is the response of a method that returns only an error.
type EmptyResponse struct{}

// Fields does nothing.
func (*EmptyResponse) Fields(*msgpack.Fields) {}

// callMethod calls a host that serves a partition, and retries until one responds. The zero id stands for the slot's
// leader. The response is never nil.
func callMethod[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	ctx context.Context, c *Client, m Method[Q, A], slot uint16, id queue.PartitionID, question PQ,
) (*A, error) {
	body, err := c.call(ctx, slot, id, m.Number, msgpack.Encode(question), m.timeout)
	return decodeResponse[A, PA](c.rpc, m.Number, body, err)
}

// callMethodAt asks one host.
func callMethodAt[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	ctx context.Context, client *rpc.Client, address string, m Method[Q, A], question PQ,
) (*A, error) {
	body, err := client.Call(ctx, address, m.Number, msgpack.Encode(question))
	return decodeResponse[A, PA](client, m.Number, body, err)
}

// decodeResponse decodes a response. err is the call's error.
func decodeResponse[A any, PA msgpack.RecordOf[A]](client any, method rpc.Method, body []byte, err error) (*A, error) {
	answer := new(A)
	if err != nil {
		return answer, err
	}
	if err := msgpack.Decode(body, PA(answer)); err != nil {
		return new(A), fmt.Errorf("decoding an answer to method %d: %w", method, rpc.Unreadable(client, err))
	}
	return answer, nil
}

// Handle has a server answer a method. An answer may be large: it is encoded when the connection has room for it.
func Handle[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	server *rpc.Server, m Method[Q, A], answer func(call *rpc.Call, question *Q) (*A, error),
) {
	server.Handle(m.Number, func(call *rpc.Call) {
		question := new(Q)
		if err := msgpack.Decode(call.Body(), PQ(question)); err != nil {
			call.Fail(&rpc.RemoteError{
				Code: rpc.CodeBadRequest, Message: fmt.Sprintf("decoding a question of method %d: %v", m.Number, err),
			})
			return
		}
		found, err := answer(call, question)
		if err != nil {
			call.Fail(err)
			return
		}
		call.ReplyWhenRoom(func() []byte { return msgpack.EncodeFor(call.CallerLevel(), PA(found)) })
	})
}

func slotField(f *msgpack.Fields, slot *uint16) { msgpack.Number(f, slot, math.MaxUint16) }

func partitionFields(f *msgpack.Fields, id *queue.PartitionID) {
	f.Uint64(&id.Queue)
	msgpack.Number(f, &id.Partition, math.MaxUint16)
}
