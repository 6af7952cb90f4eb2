package server

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wakeup"
)

// In a long backlog, the bodies of messages are evicted to disk. The result of a receive then has only references to
// them, and the leader reads the bodies before it replies.
//
// Hundreds of receives may complete at once, each with up to 10 MiB on disk. To bound the memory, a reply holds a
// permit from the start of its read until it is in the connection's send buffer. Small replies have their own permits,
// so they never wait for large ones.
const (
	smallReadBytes = 256 << 10
	smallReadsMax  = 64
	largeReadsMax  = 4
	// replyWaitMax is how long a reply keeps its permit while the frontend does not read from its connection.
	replyWaitMax = time.Second
)

// readPermits has one semaphore for small replies, and one for large replies.
type readPermits struct{ small, large chan struct{} }

func newReadPermits() readPermits {
	return readPermits{make(chan struct{}, smallReadsMax), make(chan struct{}, largeReadsMax)}
}

// replyWithBodies reads the evicted bodies of result in the background, and then replies. bytes is their total size. If
// the read fails, the client gets an unknown outcome. It then retries the receive, and gets the same messages.
func (s *Server) replyWithBodies(call *rpc.Call, target *slot.Slot, result *queue.Result, bytes int) {
	fail := func(err error) { call.Fail(&rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: err.Error()}) }
	permits := s.readPermits.small
	if bytes > smallReadBytes {
		permits = s.readPermits.large
	}
	started := s.tasks.Go("read stored messages", func(ctx context.Context) {
		select {
		case permits <- struct{}{}:
			defer func() { <-permits }()
		case <-call.Context().Done():
			fail(call.Context().Err())
			return
		}
		complete, err := target.ReadBodies(call.Context(), result)
		if err != nil {
			fail(err)
			return
		}

		// ReplyWhenRoom encodes the reply now if the send buffer has space, and otherwise later. Keep the permit until the
		// reply is encoded, but wait for at most replyWaitMax.
		encoded := wakeup.New()
		call.ReplyWhenRoom(func(scratch *msgpack.Writer) []byte {
			encoded.Notify()
			return complete.EncodeIn(scratch)
		})
		if len(encoded) > 0 { // the usual case, which needs no timer
			return
		}
		node.WaitFor(ctx, s.host.Clock, encoded, replyWaitMax)
	})
	if !started {
		fail(replication.ErrClosed)
	}
}
