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
func (s *Slot) FollowBudget() (reloadsWait bool) {
	isLeader := s.replica.IsLeader()
	now := s.host.Clock.Now()
	nowMs := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()

	// Forget the partitions whose consumers have left. The budget lets these partitions keep less in memory.
	b := &s.backlog
	consumersHaveLeft := false
	for id, at := range b.lastReceiveAt {
		if now.Sub(at) >= consumerTimeout {
			delete(b.lastReceiveAt, id)
			s.state.Reconsider(id)
			consumersHaveLeft = true
		}
	}
	if consumersHaveLeft && len(b.lastReceiveAt) == 0 { // a Go map never shrinks
		b.lastReceiveAt = map[queue.PartitionID]time.Time{}
	}
	s.reportWaiting()

	// On a host far above its memory limit, partitions take turns to reload. A turn ends when consumers have freed as much
	// memory as was reloaded.
	b.turns.EndDrained(s.state.ResidentMemory)
	// Queues may have to spill if this host uses much of its memory (Crowded), or if a peer is out of memory.
	mayHaveToSpill := s.limits.Budget.Load().Crowded() || s.limits.Budget.Plan().PeerIsFull()
	if mayHaveToSpill || consumersHaveLeft {
		signal(b.spillWake)
	}

	// Wake the reload task for the partitions that need a reload, because their shares may have grown.
	for _, id := range slices.SortedFunc(maps.Keys(b.needReload), queue.PartitionID.Compare) {
		reloadsWait = reloadsWait || !s.mayReload(id)
		signal(b.reloadWake)
	}

	var lockedGroups, inFlightLimit string
	if isLeader {
		lockedGroups = s.checkLockedWindows()
		inFlightLimit = s.describeInFlightLimit(nowMs)
	}
	s.reportBlocked("message groups", lockedGroups)
	s.reportBlocked("messages in flight", inFlightLimit)
	return reloadsWait
}

// reportBlocked tells operators why deliveries are blocked. If text is "", it clears the warning about that topic.
func (s *Slot) reportBlocked(topic, text string) {
	subject := fmt.Sprint(topic, " in slot ", s.number)
	if text == "" {
		s.host.Problems.Clear(health.DeliveryWaits, subject)
	} else {
		s.host.Problems.Note(health.DeliveryWaits, subject, text)
	}
}

// checkLockedWindows examines the FIFO partitions whose window is locked. The window is the set of messages in memory.
// It is locked if each of its message groups is blocked or failing, while more messages, perhaps of other groups, are
// on disk.
//
// If the budget lets such a partition reload more messages, in search of an unlocked group (MaySearch),
// checkLockedWindows requests that. Otherwise the partition is stuck. The result describes the first stuck partition
// for operators, or is "". The caller holds mu.
func (s *Slot) checkLockedWindows() (text string) {
	stuckBefore := s.backlog.stuck
	s.backlog.stuck = map[queue.PartitionID]bool{}
	for _, id := range s.state.LockedWindows() {
		if _, hasConsumers := s.backlog.lastReceiveAt[id]; !hasConsumers {
			continue
		}
		lockedMessages, atSizeLimit := s.state.LockedWindow(id)
		if !atSizeLimit && s.limits.Budget.Plan().MaySearch(s.budgetView(id)) {
			s.backlog.needReload[id] = struct{}{}
			signal(s.backlog.reloadWake)
			continue
		}

		settings, _ := s.state.Settings(id)
		reason := "no more message headers fit in the queue's share of --max-memory"
		if atSizeLimit {
			reason = "a FIFO queue does not look further ahead"
		}
		s.backlog.stuck[id] = true
		if !stuckBefore[id] {
			s.host.Log.Warn("message groups wait behind locked groups", "account", settings.Account, "queue", settings.Name,
				"reason", reason, "headerBytes", s.state.WindowMemory(id), "residentBytes", s.state.ResidentMemory(id))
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
func (s *Slot) describeInFlightLimit(nowMs int64) string {
	for _, id := range s.state.PartitionsWithResident(queue.InFlightMax) {
		if s.state.AtInFlightLimit(id, nowMs) {
			settings, _ := s.state.Settings(id)
			return fmt.Sprintf("%s/%s has reached the limit of %d messages in flight in a partition, and delivers no more "+
				"until consumers delete some or visibility timeouts expire", settings.Account, settings.Name, queue.InFlightMax)
		}
	}
	return ""
}

// budgetView returns the current state of a partition in the form that the budget needs. The caller holds mu.
func (s *Slot) budgetView(id queue.PartitionID) budget.Partition {
	_, hasConsumers := s.backlog.lastReceiveAt[id]
	lockedMessages, atSizeLimit := s.state.LockedWindow(id)
	// A window at its size limit counts as not locked, because more memory would not let it grow.
	return budget.Partition{
		ID:              id,
		Resident:        s.state.ResidentMemory(id),
		Window:          s.state.WindowMemory(id),
		SegmentMessages: s.limits.SegmentMessages,
		HasConsumers:    hasConsumers,
		Locked:          lockedMessages > 0 && !atSizeLimit,
		Backlogged:      s.state.HasMessagesToReload(id),
	}
}

// mayReload reports whether the budget lets a partition reload another batch of messages. The caller holds mu.
func (s *Slot) mayReload(id queue.PartitionID) bool {
	return s.backlog.turns.MayReload(s.limits.Budget.Plan(), s.budgetView(id))
}

// NeedsFetch is for a queue that imports messages from a source, which is a queue in another system. It returns true if
// two conditions hold: the partition's consumers are blocked until more is fetched from the source, and the budget
// allows that fetch.
func (s *Slot) NeedsFetch(id queue.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.NeedsFetch(id) && s.backlog.turns.MayFetch(s.limits.Budget.Plan(), s.budgetView(id))
}
