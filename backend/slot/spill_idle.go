package slot

import (
	"context"
	"errors"
	"time"

	"chasqui/backend/queue"
)

// The budget lets each partition keep a little in memory (spill.go), which adds up if a host has thousands of queues.
// So each slot also has a share of the host's memory for waiting messages. Above it, the leader moves the partitions
// that have been idle longest to disk (backend/queue/spill_idle.go).

const (
	// A partition is idle if it has had no command for idleAfter. So a steady flow never goes to disk for other queues.
	idleAfter = time.Second
	// If clients visit many queues quickly, a slot can reach hurryPercent of its share within idleAfter. A partition
	// then counts as idle after idleAfterInHurry, in which a consumer can still receive what was reloaded for it.
	hurryPercent     = 150
	idleAfterInHurry = 100 * time.Millisecond
	// A slot above its share frees another 1/headroomParts of it, so that many partitions share a Raft entry and an fsync.
	headroomParts = 8
	// idleFreedBytesMin is the least that a segment of an idle partition must free. It is the header of one message.
	idleFreedBytesMin = 512
)

// reportWaiting tells the budget how much memory the slot's waiting messages take, and updates the slot's share. The
// caller holds mu.
func (b *backlog) reportWaiting() {
	b.waiting = b.state.WaitingMemory()
	b.waitingShare = b.budgetSource.ReportWaiting(b.waiting)
}

// isFarAboveShare reports whether waiting messages enter memory faster than idle partitions leave it.
func (b *backlog) isFarAboveShare() bool { return 100*b.waiting > hurryPercent*b.waitingShare }

// spillIdle proposes one round of spills and evictions for idle partitions, if the slot is above its share. It wakes
// its own task for the next round.
func (b *backlog) spillIdle(ctx context.Context) error {
	if !b.replica.IsLeader() || b.replica.CheckDiskSpace() != nil || b.keeper.HasWriteBacklog() {
		return nil
	}
	round, leaving := b.planIdleSpills(b.replica.NowMs())
	if len(round.Commands) == 0 && len(round.Merges) == 0 {
		return nil
	}
	var mergeErr error
	if len(round.Merges) > 0 {
		mergeErr = b.proposeReloads(ctx, round.Merges)
		round.Commands = append(round.Commands, b.planMergedSpills(round.Merges, b.replica.NowMs())...)
	}
	_, err := b.proposeAll(ctx, round.Commands)
	b.resumeReceives(leaving)
	b.spillWake.Notify()
	return errors.Join(mergeErr, err)
}

// planIdleSpills returns the next round, and the partitions that it has added to goingToDisk.
func (b *backlog) planIdleSpills(nowMs int64) (round queue.IdleRound, leaving []queue.PartitionID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reportWaiting()
	if b.waiting <= b.waitingShare {
		return round, nil
	}
	idleTime := idleAfter
	if b.isFarAboveShare() {
		idleTime = idleAfterInHurry
	}
	excess := b.waiting - b.waitingShare + b.waitingShare/headroomParts
	now := b.host.Clock.Now()
	idleSinceMs := nowMs - idleTime.Milliseconds()
	round = b.state.PlanIdleSpills(excess, idleSinceMs, func(id queue.PartitionID) (queue.Keep, bool) {
		receiveIsOnItsWay := now.Sub(b.lastReceiveAt[id]) < idleAfterInHurry // see PredictReceive
		return b.idleLimits(id, nowMs), !receiveIsOnItsWay
	})

	for i := range round.Commands {
		if round.Commands[i].Kind == queue.KindSpill {
			leaving = append(leaving, round.Commands[i].Partition)
		}
	}
	for i := range round.Merges {
		leaving = append(leaving, round.Merges[i].Partition)
	}
	for _, id := range leaving {
		b.goingToDisk[id] = true
	}
	return round, leaving
}

// planMergedSpills returns the commands that complete the merges, whose reloads have been applied.
func (b *backlog) planMergedSpills(merges []queue.PendingReload, nowMs int64) (commands []queue.Command) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range merges {
		id := merges[i].Partition
		if i == 0 || id != merges[i-1].Partition { // the reloads of a partition are adjacent
			commands = append(commands, b.state.PlanSpillsOf(id, b.idleLimits(id, nowMs))...)
		}
	}
	return commands
}

// idleLimits returns the limits of an idle partition, which keeps as little as it can. The caller holds mu.
func (b *backlog) idleLimits(id queue.PartitionID, nowMs int64) queue.Keep {
	keep := b.keepLimits(id, nowMs, 0, 0)
	keep.FreedBytesMin = idleFreedBytesMin
	// A partition can be idle although consumers wait: it is paused or at a limit, or its message groups are locked. They
	// would reload its messages at once, and a FIFO queue would repeat its search for an unlocked group.
	keep.KeepsHeaders = b.longPolls.hasLongPolls(id) || (keep.HasConsumers && b.state.IsSearching(id))
	keep.HasConsumers = false
	return keep
}
