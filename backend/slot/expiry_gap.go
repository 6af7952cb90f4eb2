package slot

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/health"
)

// This file is the leader's part in postponing expiry after the replicated time has jumped ahead. The state machine
// keeps such a jump as a gap in the age of earlier messages; see expiry_gap.go in package queue.

// gapTolerance is by how much a gap may be too long. Shortening it costs a log entry, and the right length keeps
// shrinking while the replicated time is ahead of the clock.
const gapTolerance = time.Minute

// gapCommand returns the command that opens a gap. It implements replication.Config.OnTimeJump.
func (s *Slot) gapCommand(jumpMs int64) []byte {
	command := queue.Command{Kind: queue.KindOpenGap, Gap: &queue.Gap{LengthMs: jumpMs}}
	return command.Encode()
}

// tendGaps reports a gap that keeps messages from expiring, and shortens the gaps whose grace period is over. It
// shortens none while the slot's uptime is less than such a period, because a machine whose hardware clock is wrong has
// the wrong time after each boot, until its time service corrects it.
func (s *Slot) tendGaps(ctx context.Context, uptime time.Duration) {
	ahead, ok := s.replica.AheadOfClocks()
	if !ok {
		return
	}
	longest := ahead
	if ahead > 0 {
		longest += gapTolerance
	}
	now := s.replica.NowMs()
	s.mu.Lock()
	untilMs, postponed := s.state.PostponedUntil(now)
	tooLong := s.state.HasGapLongerThan(longest.Milliseconds(), now)
	s.mu.Unlock()

	if postponed && ahead == 0 { // otherwise the clock has been corrected, and the messages stay
		until := time.UnixMilli(untilMs).UTC().Format(time.RFC3339)
		s.host.Problems.NoteFor(expiryInterval+expiryInterval/2, health.ExpiryPostponed, "",
			"the clock has jumped ahead, or the server was down. Messages whose retention ended meanwhile are kept until "+
				until)
	}
	if !tooLong || uptime.Milliseconds() < queue.GapGraceMs {
		return
	}
	command := queue.Command{Kind: queue.KindShortenGap, Gap: &queue.Gap{LengthMs: ahead.Milliseconds()}}
	if _, err := s.replica.Propose(ctx, command.Encode()); err != nil {
		s.warn(ctx, "postponed expiry could not be resumed; trying again later", "error", err)
	}
}
