package slot

import "chasqui/backend/queue"

// keeperView is the segmentkeeper.Slot of a Slot. That interface documents the methods, and says which need mu.
type keeperView Slot

func (v *keeperView) HasCaptures() bool { return !v.captures.IsEmpty() }

func (v *keeperView) CapturedSegments() (segments queue.SegmentLists) {
	for captured := range v.captures.All() {
		segments = append(segments, captured.state.Segments()...)
	}
	return segments
}

func (v *keeperView) SizeChanged() { v.sizeStale = true }

func (v *keeperView) RecordsWritten(bytes int64) {
	v.sizeStale = true
	v.unmeasuredBytes += bytes
	if v.unmeasuredBytes >= v.limits.Budget.Step() {
		(*Slot)(v).computeSize()
	}
}

// BeginSweep tells the budget of a sweep, unless a backup keeps obsolete segments on disk.
func (v *keeperView) BeginSweep() (swept func()) {
	v.mu.Lock()
	v.captures.Expire(v.host.Clock.Now())
	hasCaptures := v.HasCaptures()
	v.mu.Unlock()
	if hasCaptures {
		return func() {}
	}
	return v.budgetSource.BeginSweep()
}

func (v *keeperView) RepackBodiesSoon() { v.backlog.repackWake.Notify() }
