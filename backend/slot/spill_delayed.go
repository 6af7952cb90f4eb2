package slot

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// Delayed messages that are due far in the future are spilled into segments (batches on disk) of their own; see
// backend/queue/spill_delayed.go. No consumer asks for them, so the leader reloads them on a timer, some time before
// they are due. This lead time is Backlog.Ahead. Messages with ordinary SQS delays of up to 15 minutes ("short" delays)
// can be spilled too, and have a shorter lead time.

// A message is spilled only if its remaining delay is at least spillLeadFactor times the lead time of its reload.
const spillLeadFactor = 10

// earliestSpillDueMs returns the earliest due time at which a message is worth spilling, given the lead time of its
// reload.
//
// That time is at least a second beyond the lead time, because the due time of a segment is rounded down to a second.
// An earlier message would be reloaded at once, and then be spilled again.
func earliestSpillDueMs(nowMs int64, leadTime time.Duration) int64 {
	return nowMs + max(spillLeadFactor*leadTime, leadTime+time.Second).Milliseconds()
}

// shortLeadTime is the lead time for partitions that have spilled messages with short delays.
func (b *Backlog) shortLeadTime() time.Duration { return b.Ahead / 30 }

// reloadDelayed reloads segments of delayed messages before they are due, until ctx ends.
//
// It polls several times within the short lead time, even if no segment is due soon. Segments that are already due can
// appear at any time: after a restart, with a snapshot, or with a migration. A poll visits only the partitions that
// have such segments.
func (b *backlog) reloadDelayed(ctx context.Context) {
	pause := min(b.limits.Ahead/4, max(b.limits.shortLeadTime()/4, 100*time.Millisecond))
	for node.WaitAligned(ctx, b.host.Clock, pause) == nil {
		for b.replica.IsLeader() && ctx.Err() == nil {
			due := b.dueSegments()
			if len(due) == 0 {
				break
			}
			if err := b.proposeReloads(ctx, due); err != nil {
				b.backOff(ctx, "delayed messages could not be reloaded; trying again", "error", err)
				break
			}
			b.paceIfDiskIsFull(ctx)
		}
	}
}

// dueSegments returns the segments that must be reloaded now.
func (b *backlog) dueSegments() []queue.PendingReload {
	nowMs := b.replica.NowMs()
	b.mu.Lock()
	defer b.mu.Unlock()

	latest := queue.DueTimes{
		LongMs:  nowMs + b.limits.Ahead.Milliseconds(),
		ShortMs: nowMs + b.limits.shortLeadTime().Milliseconds(),
	}
	// reloadUntilMs returns the due time up to which a partition's messages should be in memory.
	reloadUntilMs := func(id queue.PartitionID, shortDelays bool) int64 {
		_, waitsForPeer := b.fetching[id]
		switch {
		case waitsForPeer:
			// This host is copying a missing segment of the partition from a peer. Reload nothing else until it has arrived.
			return 0 // no message is due by this time
		case !b.limits.Budget.Plan().HasSpareMemory(id.Queue, b.limits.SegmentMessages):
			// Memory is short, so messages are reloaded only when they are due. They can then be spilled again, like any
			// visible message.
			return nowMs
		case shortDelays:
			return latest.ShortMs
		}
		return latest.LongMs
	}
	due := b.state.DueSegments(latest, reloadUntilMs, b.mayReload, reloadsMax)

	// The list is ordered in passes. The first pass has the first segment of each partition, the second pass has the
	// second segment of each, and so on. Within a pass, the partition IDs rise.
	//
	// Keep only as many segments as fit into the budget's step.
	n := len(b.withinBudgetStep(due))
	// Also keep the rest of the last pass, so that no partition waits for another one's burst.
	for n < len(due) && due[n].Partition.Compare(due[n-1].Partition) > 0 {
		n++
	}
	return due[:n]
}
