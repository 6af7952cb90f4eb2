package server

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// Hundreds of receives may complete at once, each with up to 10 MiB on the disk. So a reply needs a turn from its read
// until it is in the connection's buffer. Small replies have their own turns, and never wait for large ones.
const (
	smallReadBytes               = 256 << 10
	smallReadsMax, largeReadsMax = 64, 4
	// replyWaitMax is how long a frontend that does not read its connection may hold a turn.
	replyWaitMax = time.Second
)

// reads has a value for each reply that has a turn.
type reads struct{ small, large chan struct{} }

func newReads() reads {
	return reads{make(chan struct{}, smallReadsMax), make(chan struct{}, largeReadsMax)}
}

// replyWithBodies replies to a receive once it has read so many bytes of evicted bodies. If that fails, the outcome is
// unknown to the client, which repeats the receive and gets the same messages.
func (s *Server) replyWithBodies(call *rpc.Call, target *slot.Slot, result *queue.Result, bytes int) {
	fail := func(err error) { call.Fail(&rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: err.Error()}) }
	turns := s.reads.small
	if bytes > smallReadBytes {
		turns = s.reads.large
	}
	if !s.tasks.Go("read stored messages", func(ctx context.Context) {
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
		case <-call.Context().Done():
			fail(call.Context().Err())
			return
		}
		whole, err := target.ReadBodies(call.Context(), result)
		if err != nil {
			fail(err)
			return
		}
		encoded := make(chan struct{}, 1)
		call.ReplyWhenRoom(func() []byte {
			encoded <- struct{}{}
			return whole.Encode()
		})
		if len(encoded) > 0 {
			return
		}
		timer := s.host.Clock.NewTimer(replyWaitMax)
		defer timer.Stop()
		select {
		case <-encoded:
		case <-timer.C():
		case <-ctx.Done():
		}
	}) {
		fail(replication.ErrClosed)
	}
}
