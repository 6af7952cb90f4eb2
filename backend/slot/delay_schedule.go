package slot

import (
	"context"
	"strings"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/timetable"
	"chasqui/node"
)

// A schedule is a message that recurs according to a rule, such as a cron expression in a time zone
// (backend/queue/delay_schedule.go). The state machine does not evaluate these rules. Instead, the leader computes the
// next time of each schedule, and proposes it as a command, so that all replicas agree on it.

// schedulesInterval is how often a slot with schedules checks whether one is due. The times of a schedule are at least
// a second apart.
const schedulesInterval = 200 * time.Millisecond

// runSchedules advances due schedules whenever this host leads the slot, until ctx ends. It sleeps while the slot has
// no schedules.
func (s *Slot) runSchedules(ctx context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		scheduled := s.state.HasSchedules()
		s.mu.Unlock()
		if !scheduled {
			s.schedulesWake.Wait(ctx)
			continue
		}
		pause := schedulesInterval
		if s.replica.IsLeader() && !s.advanceSchedules(ctx) {
			pause = failedInterval
		}
		_ = node.Wait(ctx, s.host.Clock, pause) // it fails only if ctx has ended
	}
}

// advanceSchedules proposes the next time of each schedule that is due. A schedule may have missed several of its
// times, because the slot had no leader. The schedule then sends only one message for all of them. The result is false
// if a schedule could not be advanced, and must be retried.
func (s *Slot) advanceSchedules(ctx context.Context) (allAdvanced bool) {
	now := s.replica.NowMs()
	s.mu.Lock()
	due := s.state.DueSchedules(now)
	s.mu.Unlock()
	allAdvanced = true
	for _, d := range due { // d.AfterMs is the time that has become due
		// d.Rule consists of the schedule's name, a newline, the time zone, a space, and the expression.
		name, rule, _ := strings.Cut(d.Rule, "\n")
		zone, expression, _ := strings.Cut(rule, " ")
		next, err := timetable.Next(expression, zone, time.UnixMilli(d.AfterMs))
		if err == nil && next.UnixMilli() <= now { // skip the times that were missed
			next, err = timetable.Next(expression, zone, time.UnixMilli(now))
		}
		if err == nil {
			step := queue.Command{Partition: d.Partition, Kind: queue.KindSchedule, AdvanceSchedule: &queue.AdvanceSchedule{
				Seq: d.Seq, AfterMs: d.AfterMs, NextMs: next.UnixMilli(),
			}}
			_, err = s.replica.Propose(ctx, step.Encode())
		}
		if err != nil {
			s.warn(ctx, "a schedule could not be advanced; trying again later",
				"partition", d.Partition.String(), "schedule", name, "error", err)
			allAdvanced = false
		}
	}
	return allAdvanced
}
