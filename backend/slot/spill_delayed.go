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
//
// The divisor fits the polling of reloadDelayed, which pauses for Ahead/4. A message with a short delay is spilled only
// if spillLeadFactor * shortLeadTime = Ahead/3 of its delay remains. That is longer than the pause, so a poll sees each
// new segment before it is due.
func (b *Backlog) shortLeadTime() time.Duration { return b.Ahead / 30 }

// reloadDelayed reloads segments of delayed messages before they are due, until ctx ends.
func (s *Slot) reloadDelayed(ctx context.Context) {
	normalPause := s.limits.Ahead / 4
	// When a segment is due soon, poll eight times within the short lead time, but at most every 100 ms.
	shortPause := min(normalPause, max(s.limits.shortLeadTime()/8, 100*time.Millisecond))
	pause := normalPause
	for node.WaitAligned(ctx, s.host.Clock, pause) == nil {
		due, moreSoon := s.dueSegments()
		for len(due) > 0 && s.replica.IsLeader() && ctx.Err() == nil {
			if err := s.proposeReloads(ctx, due); err != nil && ctx.Err() == nil {
				s.host.Log.Warn("delayed messages could not be reloaded; trying again", "slot", s.number, "error", err)
				break
			}
			s.paceIfDiskIsFull(ctx)
			due, moreSoon = s.dueSegments()
		}
		pause = normalPause
		if moreSoon {
			pause = shortPause
		}
	}
}

// dueSegments returns the segments that must be reloaded now. moreSoon is true if the caller should poll more often,
// because other segments will be due soon, or are held back for lack of memory.
func (s *Slot) dueSegments() (due []queue.PendingReload, moreSoon bool) {
	nowMs := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()

	latest := queue.DueTimes{
		LongMs:  nowMs + s.limits.Ahead.Milliseconds(),
		ShortMs: nowMs + s.limits.shortLeadTime().Milliseconds(),
	}
	heldBack := false // set by reloadUntilMs if a partition lacks the memory to reload ahead of time
	// reloadUntilMs returns the due time up to which a partition's messages should be in memory.
	reloadUntilMs := func(id queue.PartitionID, shortDelays bool) int64 {
		_, waitsForPeer := s.backlog.fetching[id]
		switch {
		case waitsForPeer:
			// This host is copying a missing segment of the partition from a peer. Reload nothing else until it has arrived.
			return 0 // no message is due by this time
		case !s.limits.Budget.Plan().HasSpareMemory(id.Queue, s.limits.SegmentMessages):
			// Memory is short, so messages are reloaded only when they are due. They can then be spilled again, like any
			// visible message.
			heldBack = true
			return nowMs
		case shortDelays:
			return latest.ShortMs
		}
		return latest.LongMs
	}
	due, nextShortDueMs := s.state.DueSegments(latest, reloadUntilMs, s.mayReload, reloadsMax)

	// The list is ordered in passes. The first pass has the first segment of each partition, the second pass has the
	// second segment of each, and so on. Within a pass, the partition IDs rise.
	//
	// Keep only as many segments as fit into the budget's step.
	n := len(s.withinBudgetStep(due))
	// Also keep the rest of the last pass, so that no partition waits for another one's burst.
	for n < len(due) && due[n].Partition.Compare(due[n-1].Partition) > 0 {
		n++
	}
	// If a short delay ends within two normal polls (Ahead/2), the next normal poll could be too late for it.
	shortDelayEndsSoon := nextShortDueMs <= nowMs+s.limits.Ahead.Milliseconds()/2
	return due[:n], heldBack || shortDelayEndsSoon
}
