package slot

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// The state machine has no timers: it removes messages whose retention has ended when it executes the next command for
// their partition. An idle partition would keep them in memory forever, so the leader proposes a command for it.

// expiryInterval is how often the leader looks for partitions with expired messages that no command has removed.
const expiryInterval = 30 * time.Second

// runExpiry proposes a KindExpire for each partition with expired messages, once per expiryInterval, until ctx ends.
// It also runs when a gap has opened (expiry_gap.go).
func (s *Slot) runExpiry(ctx context.Context) {
	started := s.host.Clock.Now()
	timer := s.host.Clock.NewTimer(expiryInterval)
	defer timer.Stop()
	for ; ; timer.Reset(expiryInterval) {
		select {
		case <-timer.C():
		case <-s.expiryWake:
		case <-ctx.Done():
			return
		}
		if !s.replica.IsLeader() {
			continue
		}
		s.tendGaps(ctx, node.Since(s.host.Clock, started))
		for _, id := range s.partitionsToExpire(s.replica.NowMs()) {
			command := queue.Command{Partition: id, Kind: queue.KindExpire}
			if _, err := s.replica.Propose(ctx, command.Encode()); err != nil && ctx.Err() == nil {
				s.host.Log.Warn("expired messages could not be removed; trying again later", "slot", s.number, "partition",
					id.String(), "error", err)
				break
			}
		}
	}
}

// partitionsToExpire returns the partitions in which a KindExpire would free memory at the replicated time now.
func (s *Slot) partitionsToExpire(now int64) []queue.PartitionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var due []queue.PartitionID
	for _, id := range s.state.Partitions() {
		if at, ok := s.state.NextExpiry(id); ok && at <= now {
			due = append(due, id)
		}
	}
	return due
}
