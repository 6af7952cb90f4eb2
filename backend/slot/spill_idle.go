package slot

import (
	"context"
	"time"

	"chasqui/backend/queue"
)

// The budget lets each partition keep a little in memory (spill.go), which adds up if a host has thousands of queues.
// So each slot also has a share of the host's memory for waiting messages. Above it, the leader moves the partitions
// that have been idle longest to disk (backend/queue/spill_idle.go).

const (
	// A partition is idle if it has had no command for idleAfter. So a steady flow never goes to disk for other queues.
	idleAfter = time.Second
	// If clients visit many queues quickly, a slot can reach hurryFactor times its share within idleAfter. A partition
	// then counts as idle after idleAfterInHurry, in which a consumer can still receive what was reloaded for it.
	hurryFactor      = 2
	idleAfterInHurry = 100 * time.Millisecond
	// A slot above its share frees another 1/headroomParts of it, so that many partitions share a Raft entry and an fsync.
	headroomParts = 8
	// idleFreedBytesMin is the least that a segment of an idle partition must free. It is the header of one message.
	idleFreedBytesMin = 512
)

// reportWaiting tells the budget how much memory the slot's waiting messages take, and updates the slot's share. The
// caller holds mu.
func (s *Slot) reportWaiting() {
	b := &s.backlog
	b.waiting = s.state.WaitingMemory()
	b.waitingShare = s.budgetSource.ReportWaiting(b.waiting)
}

// isFarAboveShare reports whether waiting messages enter memory faster than idle partitions leave it.
func (b *backlog) isFarAboveShare() bool { return b.waiting > hurryFactor*b.waitingShare }

// spillIdle proposes one round of spills and evictions for idle partitions, if the slot is above its share. It wakes
// its own task for the next round.
func (s *Slot) spillIdle(ctx context.Context) error {
	if !s.replica.IsLeader() || s.replica.CheckDiskSpace() != nil || s.HasWriteBacklog() {
		return nil
	}
	commands := s.planIdleSpills(s.replica.NowMs())
	if len(commands) == 0 {
		return nil
	}
	_, err := s.proposeAll(ctx, commands)
	s.mu.Lock()
	s.backlog.goingToDisk = nil
	s.mu.Unlock()
	signal(s.backlog.spillWake)
	return err
}

// planIdleSpills returns the commands of the next round, and notes their partitions in goingToDisk.
func (s *Slot) planIdleSpills(nowMs int64) []queue.Command {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reportWaiting()
	b := &s.backlog
	if b.waiting <= b.waitingShare {
		return nil
	}
	idleTime := idleAfter
	if b.isFarAboveShare() {
		idleTime = idleAfterInHurry
	}
	excess := b.waiting - b.waitingShare + b.waitingShare/headroomParts
	now := s.host.Clock.Now()
	idleSinceMs := nowMs - idleTime.Milliseconds()
	commands := s.state.PlanIdleSpills(excess, idleSinceMs, func(id queue.PartitionID) (queue.Keep, bool) {
		receiveIsOnItsWay := now.Sub(b.lastReceiveAt[id]) < idleAfterInHurry // see PredictReceive
		return s.idleLimits(id, nowMs), !receiveIsOnItsWay
	})
	b.goingToDisk = map[queue.PartitionID]bool{}
	for i := range commands {
		if commands[i].Kind == queue.KindSpill {
			b.goingToDisk[commands[i].Partition] = true
		}
	}
	return commands
}

// idleLimits returns the limits of an idle partition, which keeps as little as it can. The caller holds mu.
func (s *Slot) idleLimits(id queue.PartitionID, nowMs int64) queue.Keep {
	keep := s.keepLimits(id, nowMs, 0, 0)
	keep.FreedBytesMin = idleFreedBytesMin
	// A partition can be idle although consumers wait: it is paused or at a limit, or its message groups are locked. They
	// would reload its messages at once, and a FIFO queue would repeat its search for an unlocked group.
	hasLongPolls := s.waits.partitions[id] != nil
	keep.KeepsHeaders = hasLongPolls || (keep.HasConsumers && s.state.IsSearching(id))
	keep.HasConsumers = false
	return keep
}
