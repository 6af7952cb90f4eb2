package slot

import (
	"context"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// The state machine has no timers: it removes messages whose retention has ended when it executes the next command for
// their partition. An idle partition would keep them in memory forever, so the leader proposes a command for it.

// expiryInterval is how often the leader looks for partitions with expired messages that no command has removed.
const expiryInterval = 30 * time.Second

// expiriesPerRound is how many partitions share a Raft entry, and so an fsync. Other commands wait while it is applied.
const expiriesPerRound = 64

// runExpiry proposes a KindExpire for each partition with expired messages, once per expiryInterval, until ctx ends.
// It also runs when a gap has opened (expiry_gap.go).
func (s *Slot) runExpiry(ctx context.Context) {
	for {
		node.WaitFor(ctx, s.host.Clock, s.expiryWake, expiryInterval)
		if ctx.Err() != nil {
			return
		}
		if !s.replica.IsLeader() {
			continue
		}
		if err := s.expire(ctx); err != nil {
			s.warn(ctx, "expired messages could not be removed; trying again later", "error", err)
		}
	}
}

// expire does one round of runExpiry.
func (s *Slot) expire(ctx context.Context) error {
	s.tendGaps(ctx, node.Since(s.host.QueueClock(), s.startedAt))
	for ids := range slices.Chunk(s.partitionsToExpire(s.replica.NowMs()), expiriesPerRound) {
		commands := make([]queue.Command, len(ids))
		for i, id := range ids {
			commands[i] = queue.Command{Partition: id, Kind: queue.KindExpire}
		}
		if _, err := s.proposeAll(ctx, commands); err != nil || !s.replica.IsLeader() {
			return err
		}
	}
	return nil
}

// partitionsToExpire returns the partitions in which a KindExpire would free memory at the replicated time now.
func (s *Slot) partitionsToExpire(now int64) []queue.PartitionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.DueExpiries(now)
}
