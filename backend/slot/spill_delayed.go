package slot

import (
	"context"
	"fmt"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
)

// The leader of a slot reloads delayed messages (backend/queue/spill_delayed.go) shortly before they are due.

// Messages spill if they are due in spillsAfter times the time by which they are reloaded ahead, or later.
const spillsAfter = 10

// spillsFromMs returns the due time from which messages spill. A segment is due from the start of its second on, so an
// earlier message would be reloaded at once, and spill again.
func spillsFromMs(nowMs int64, ahead time.Duration) int64 {
	return nowMs + max(spillsAfter*ahead, ahead+time.Second).Milliseconds()
}

// shortAhead is Backlog.Ahead for partitions that have spilled short delays. A segment of these is not due before
// reloadDelayed has looked again.
func (b *Backlog) shortAhead() time.Duration { return b.Ahead / 30 }

// reloadDelayed reloads segments of delayed messages in time, until ctx ends.
func (s *Slot) reloadDelayed(ctx context.Context) {
	for pause := s.limits.Ahead / 4; node.WaitAligned(ctx, s.host.Clock, pause) == nil; {
		due, soon := s.dueSegments()
		for ; len(due) > 0 && s.replica.IsLeader() && ctx.Err() == nil; due, soon = s.dueSegments() {
			if err := s.proposeReloads(ctx, due); err != nil && ctx.Err() == nil {
				s.host.Log.Warn("delayed messages could not be opened; trying again", "slot", s.number, "error", err)
				break
			}
			s.paceIfDiskIsFull(ctx)
		}
		if pause = s.limits.Ahead / 4; soon {
			pause = min(pause, max(s.limits.shortAhead()/8, 100*time.Millisecond))
		}
	}
}

// dueSegments returns the segments that must be reloaded now, and whether others will be due soon, or wait for room.
// While a segment of a partition comes from another host, the partition's others wait. While memory is short, messages
// are reloaded when they are due: then they can spill again as others do.
func (s *Slot) dueSegments() (due []queue.PendingReload, soon bool) {
	nowMs := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()
	due, firstMs := s.state.DueSegments(func(id queue.PartitionID, short bool) int64 {
		switch _, fetched := s.backlog.unreadable[id]; {
		case fetched:
			return 0
		case !s.limits.Budget.Plan().Roomy(id.Queue, s.limits.SegmentMessages):
			soon = true
			return nowMs
		case short:
			return nowMs + s.limits.shortAhead().Milliseconds()
		}
		return nowMs + s.limits.Ahead.Milliseconds()
	}, s.mayReload, reloadsMax)
	// Each partition gets a segment, so that none waits for the burst of another.
	n := len(s.withinStep(due))
	for n < len(due) && due[n].Partition.Compare(due[n-1].Partition) > 0 {
		n++
	}
	return due[:n], soon || firstMs <= nowMs+s.limits.Ahead.Milliseconds()/2
}

// DeleteSpilled executes a delete again that has named messages in segments, once these are reloaded. The answer has
// the first one's codes for all other messages. DeleteSpilled returns false if there are no such segments.
func (s *Slot) DeleteSpilled(command []byte, first *queue.Result, done func(result *queue.Result, err error)) bool {
	c, err := queue.DecodeCommand(command)
	if err != nil {
		return false
	}
	s.mu.Lock()
	segments := s.state.SegmentsToDelete(&c)
	s.mu.Unlock()
	if len(segments) == 0 {
		return false
	}
	c.Session, c.Seq, c.LowWater = 0, 0, 0 // or it would get its first answer
	return s.tasks.Go(fmt.Sprintf("slot %d deletes stored messages", s.number), func(ctx context.Context) {
		if err := s.proposeReloads(ctx, segments); err != nil {
			done(nil, err)
			return
		}
		answer, err := s.replica.Propose(ctx, c.Encode())
		if err != nil {
			done(nil, err)
			return
		}
		result := answer.(*queue.Result)
		result.HeldMs += first.HeldMs
		for i := range result.Codes {
			if first.Codes[i] != queue.HandleExpired {
				result.Codes[i] = first.Codes[i]
			}
		}
		done(result, nil)
	})
}
