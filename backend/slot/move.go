package slot

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// This file lets a response wait until package moves has transferred messages to other queues.

const (
	// movesTimeout bounds the wait of AfterMoves, because a target may be down for a long time.
	movesTimeout = time.Second
	// movesInterval is how often AfterMoves polls.
	movesInterval = 2 * time.Millisecond
)

// AfterMoves waits in the background until the pending moves of a partition are finished, but for at most movesTimeout.
// Afterwards it calls done, which must not block. AfterMoves itself returns at once.
//
// A receive may be empty because it has turned the last messages into dead letters. AfterMoves delays the response to
// such a receive, so that the consumer finds these messages in the dead-letter queue, as in SQS.
func (s *Slot) AfterMoves(id queue.PartitionID, done func()) {
	hasMoves := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.state.HasPendingMoves(id)
	}
	if !hasMoves() {
		done()
		return
	}
	started := s.tasks.Go("wait for dead letters", func(ctx context.Context) {
		began := s.host.Clock.Now()
		for hasMoves() && node.Since(s.host.Clock, began) < movesTimeout {
			if node.Wait(ctx, s.host.Clock, movesInterval) != nil {
				break
			}
		}
		done()
	})
	if !started {
		done()
	}
}
