package slot

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node/health"
)

// The host's budget (package budget) gives each queue a share of the memory. The shares change with the load of all
// slots, so a slot may have to spill messages to disk, or may resume reloading them, although it gets no commands. This
// file connects a slot to the budget. It also tells operators when a limit blocks the delivery of messages.

// consumerTimeout is for how long after a receive a partition counts as having consumers.
const consumerTimeout = time.Minute

// FollowBudget wakes the tasks that spill and reload messages if the current shares call for it, and updates the
// warnings about blocked deliveries. It reports whether some reloads are waiting for memory. The host must call it
// about once per second.
func (s *Slot) FollowBudget() (reloadsWait bool) { return s.backlog.followBudget() }

func (b *backlog) followBudget() (reloadsWait bool) {
	isLeader := b.replica.IsLeader()
	now := b.host.Clock.Now()
	nowMs := b.replica.NowMs()
	b.mu.Lock()
	defer b.mu.Unlock()

	// Forget the partitions whose consumers have left. The budget lets these partitions keep less in memory.
	consumersHaveLeft := false
	for id, at := range b.lastReceiveAt {
		if now.Sub(at) >= consumerTimeout {
			delete(b.lastReceiveAt, id)
			b.state.Reconsider(id)
			consumersHaveLeft = true
		}
	}
	if consumersHaveLeft && len(b.lastReceiveAt) == 0 { // a Go map never shrinks
		b.lastReceiveAt = map[queue.PartitionID]time.Time{}
	}
	b.reportWaiting()

	// On a host far above its memory limit, partitions take turns to reload. A turn ends when consumers have freed as much
	// memory as was reloaded.
	b.turns.EndDrained(b.state.ResidentMemory)
	// Queues may have to spill if this host uses much of its memory (Crowded), or if a peer is out of memory.
	mayHaveToSpill := b.limits.Budget.Load().Crowded() || b.limits.Budget.Plan().PeerIsFull()
	if mayHaveToSpill || consumersHaveLeft {
		b.spillWake.Notify()
	}

	// Wake the reload task for the partitions that need a reload, because their shares may have grown.
	for _, id := range slices.SortedFunc(maps.Keys(b.needReload), queue.PartitionID.Compare) {
		reloadsWait = reloadsWait || !b.mayReload(id)
		b.reloadWake.Notify()
	}

	var lockedGroups, inFlightLimit string
	if isLeader {
		lockedGroups = b.checkLockedWindows()
		inFlightLimit = b.describeInFlightLimit(nowMs)
	}
	b.reportBlocked("message groups", lockedGroups)
	b.reportBlocked("messages in flight", inFlightLimit)
	return reloadsWait
}

// reportBlocked tells operators why deliveries are blocked. If text is "", it clears the warning about that topic.
func (b *backlog) reportBlocked(topic, text string) {
	subject := fmt.Sprint(topic, " in slot ", b.number)
	if text == "" {
		b.host.Problems.Clear(health.DeliveryWaits, subject)
	} else {
		b.host.Problems.Note(health.DeliveryWaits, subject, text)
	}
}

// checkLockedWindows examines the FIFO partitions whose window is locked. The window is the set of messages in memory.
// It is locked if each of its message groups is blocked or failing, while more messages, perhaps of other groups, are
// on disk.
//
// If the budget lets such a partition reload more messages, in search of an unlocked group (MaySearch),
// checkLockedWindows requests that. Otherwise the partition is stuck. The result describes the first stuck partition
// for operators, or is "". The caller holds mu.
func (b *backlog) checkLockedWindows() (text string) {
	stuckBefore := b.stuck
	b.stuck = map[queue.PartitionID]bool{}
	for _, id := range b.state.LockedWindows() {
		if _, hasConsumers := b.lastReceiveAt[id]; !hasConsumers {
			continue
		}
		lockedMessages, atSizeLimit := b.state.LockedWindow(id)
		if !atSizeLimit && b.limits.Budget.Plan().MaySearch(b.budgetView(id)) {
			b.needReload[id] = struct{}{}
			b.reloadWake.Notify()
			continue
		}

		settings, _ := b.state.Settings(id)
		reason := "no more message headers fit in the queue's share of --max-memory"
		if atSizeLimit {
			reason = "a FIFO queue does not look further ahead"
		}
		b.stuck[id] = true
		if !stuckBefore[id] {
			b.host.Log.Warn("message groups wait behind locked groups", "account", settings.Account, "queue", settings.Name,
				"reason", reason, "headerBytes", b.state.WindowMemory(id), "residentBytes", b.state.ResidentMemory(id))
		}
		if text == "" {
			text = fmt.Sprintf("the first %d messages of %s/%s are in groups that are locked or failing, "+
				"and any other groups are blocked behind them: %s", lockedMessages, settings.Account, settings.Name, reason)
		}
	}
	return text
}

// describeInFlightLimit describes the first partition that has reached its limit of messages in flight, or returns "".
// The caller holds mu.
func (b *backlog) describeInFlightLimit(nowMs int64) string {
	for _, id := range b.state.PartitionsWithResident(queue.InFlightMax) {
		if b.state.AtInFlightLimit(id, nowMs) {
			settings, _ := b.state.Settings(id)
			return fmt.Sprintf("%s/%s has reached the limit of %d messages in flight in a partition, and delivers no more "+
				"until consumers delete some or visibility timeouts expire", settings.Account, settings.Name, queue.InFlightMax)
		}
	}
	return ""
}

// budgetView returns the current state of a partition in the form that the budget needs. The caller holds mu.
func (b *backlog) budgetView(id queue.PartitionID) budget.Partition {
	_, hasConsumers := b.lastReceiveAt[id]
	lockedMessages, atSizeLimit := b.state.LockedWindow(id)
	// A window at its size limit counts as not locked, because more memory would not let it grow.
	return budget.Partition{
		ID:              id,
		Resident:        b.state.ResidentMemory(id),
		Window:          b.state.WindowMemory(id),
		SegmentMessages: b.limits.SegmentMessages,
		HasConsumers:    hasConsumers,
		Locked:          lockedMessages > 0 && !atSizeLimit,
		Backlogged:      b.state.HasMessagesToReload(id),
	}
}

// mayReload reports whether the budget lets a partition reload another batch of messages. The caller holds mu.
func (b *backlog) mayReload(id queue.PartitionID) bool {
	return b.turns.MayReload(b.limits.Budget.Plan(), b.budgetView(id))
}

// NeedsFetch is for a queue that imports messages from a source, which is a queue in another system. It returns true if
// two conditions hold: the partition's consumers are blocked until more is fetched from the source, and the budget
// allows that fetch.
func (s *Slot) NeedsFetch(id queue.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.NeedsFetch(id) && s.backlog.turns.MayFetch(s.limits.Budget.Plan(), s.backlog.budgetView(id))
}
