package slot

import (
	"context"
	"errors"
	"fmt"
	"math"

	"chasqui/backend/queue"
)

// The background tasks poll for work that has become due. A test that advances the time (node.TimeOffset) must not have
// to wait for their next turn, so this file does the same work on request. Its methods must be called on the leader.

// CatchUp returns when all commands that were accepted so far have their timestamps, and all that is due by now has
// taken effect. Only the moves to other queues may still be in progress.
func (s *Slot) CatchUp(ctx context.Context) error {
	s.reservations.ReleaseAll() // a reservation must not outlast its lease, which is measured in real time
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return err
	}
	if err := s.RunDue(ctx); err != nil {
		return err
	}
	if err := s.expire(ctx); err != nil {
		return fmt.Errorf("remove expired messages: %w", err)
	}
	s.moves.Wake()
	s.waits.notify()
	return nil
}

// RunDue returns when the schedules that are due have sent their messages, and the delayed messages that are soon due
// are in memory.
func (s *Slot) RunDue(ctx context.Context) error {
	if !s.advanceSchedules(ctx) {
		return errors.New("a schedule could not be advanced")
	}
	for due := s.backlog.dueSegments(); len(due) > 0; due = s.backlog.dueSegments() {
		if err := errors.Join(s.backlog.proposeReloads(ctx, due), ctx.Err()); err != nil {
			return fmt.Errorf("reload delayed messages: %w", err)
		}
	}
	return nil
}

// NextScheduleMs returns the earliest time at which a schedule is due, or untilMs if none is due before.
func (s *Slot) NextScheduleMs(untilMs int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	nextMs := untilMs
	for _, due := range s.state.DueSchedules(untilMs) {
		nextMs = min(nextMs, due.AfterMs)
	}
	return nextMs
}

// reloadLeadMs is how long before their due time NextReloadMs has delayed messages reloaded.
const reloadLeadMs = 1000

// NextReloadMs returns the earliest future time at which delayed messages must be reloaded from disk, or untilMs if
// there is none before. After a late reload, their delay would end late, and so would their retention.
func (s *Slot) NextReloadMs(untilMs int64) int64 {
	nowMs := s.replica.NowMs()
	dueBy := func(queue.PartitionID, bool) int64 { return untilMs }
	always := func(queue.PartitionID) bool { return true }
	s.mu.Lock()
	defer s.mu.Unlock()
	nextMs := untilMs
	latest := queue.DueTimes{LongMs: untilMs, ShortMs: untilMs}
	for _, due := range s.state.DueSegments(latest, dueBy, always, math.MaxInt) {
		if reloadMs := due.Segment.OldestMs - reloadLeadMs; reloadMs > nowMs {
			nextMs = min(nextMs, reloadMs)
		}
	}
	return nextMs
}
