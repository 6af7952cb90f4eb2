package slot

import "time"

// The slots of a host share its memory and disk. So each slot reports the sizes of its partitions to the host's budget
// (package budget), which decides when queues must spill messages to disk or reject sends. A measurement visits the
// sessions and the partitions that have changed, which is too expensive to do after each Raft entry.

// sizeInterval is the time between two calls of computeSize. The call comes earlier if the state changes by many bytes.
const sizeInterval = 100 * time.Millisecond

// computeSizeIfDue calls computeSize if its interval has passed, or if the state has changed by the budget's step (a
// number of bytes). The caller holds mu.
func (s *Slot) computeSizeIfDue() {
	// Use the host's clock, because hours of entry timestamps pass in a second while a log is replayed.
	now := s.host.Clock.Now()
	if !now.Before(s.nextSizeAt) || s.unmeasuredBytes >= s.limits.Budget.Step() {
		s.computeSize()
		s.nextSizeAt = now.Add(sizeInterval)
	}
}

// computeSize measures the state and reports it to the budget. It wakes the task that spills messages if one partition
// has too many messages in memory, or if the host's memory is crowded. The caller holds mu.
func (s *Slot) computeSize() {
	totals := s.state.Totals()
	s.sizeStale = false
	s.unmeasuredBytes = 0
	s.budgetSource.ReportChanges(totals.Memory, s.state.TakeHoldings)
	s.budgetSource.ReportUnwritten(s.keeper.UnwrittenBytes())
	s.backlog.reportWaiting()
	s.snapshotBytes.Store(totals.Encoded)
	if totals.Longest > s.limits.ResidentMax || s.limits.Budget.Load().Crowded() {
		s.backlog.spillWake.Notify()
	}
}

// snapshotSize returns an estimate of the size of a snapshot.
func (s *Slot) snapshotSize() int64 {
	s.UpdateSize()
	return s.snapshotBytes.Load()
}

// UpdateSize reports the slot's current size to the budget. The host must call it periodically. Otherwise only a Raft
// entry would start a measurement, and the last commands before an idle period would not be counted. Suppose that the
// host rejects sends for lack of memory, and consumers then empty its queues. No more commands would come, so the host
// would never notice that the memory is free.
func (s *Slot) UpdateSize() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sizeStale {
		s.computeSize()
	}
}
