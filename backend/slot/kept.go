package slot

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/queue"
)

// A queue may keep its deleted messages (backend/queue/kept.go). When a host runs short of space, the leader of each of
// its slots erases the oldest of them (backend/server/kept.go).

// KeptUse describes the slot's kept messages.
func (s *Slot) KeptUse() queue.KeptUse {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.KeptUse()
}

// OldestKept returns as many of the oldest segments of kept messages as free the given space.
func (s *Slot) OldestKept(needed queue.KeptSize) []queue.KeptSegment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.OldestKept(needed)
}

// EraseKept erases the kept messages up to a cut in the background. If there were any, it then calls erased with one of
// their partitions. It does nothing while an earlier call is still at work, so the caller must repeat it.
func (s *Slot) EraseKept(cut queue.KeptCut, erased func(example queue.PartitionID)) {
	if s.erasingKept.Swap(true) {
		return
	}
	s.tasks.Go(fmt.Sprintf("slot %d erases kept messages", s.number), func(ctx context.Context) {
		defer s.erasingKept.Store(false)
		s.mu.Lock()
		commands := s.state.PlanErasures(cut)
		s.mu.Unlock()
		for round := range slices.Chunk(commands, expiriesPerRound) {
			if _, err := s.proposeAll(ctx, round); err != nil {
				s.warn(ctx, "kept messages could not be erased; trying again", "error", err)
				return
			}
			erased(round[0].Partition)
		}
	})
}
