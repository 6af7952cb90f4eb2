package queue

import "chasqui/node/msgpack"

// A slot with a single replica has only one clock, and cannot tell a clock that is ahead from a long downtime. So when
// the replicated time jumps ahead, the jump does not count toward the retention of earlier messages at first. It is a
// gap in their age:
//
//	   sent                gap.endMs       now
//	----+--------+ - - - - - - +------------+--->  replicated time
//	    |  age   |  lengthMs   |    age     |
//
// The leader opens the gap with KindOpenGap, in the first entry after the jump. Messages that are sent afterwards
// expire as usual. After GapGraceMs the leader shortens the gap with KindShortenGap, to how far the replicated time is
// then ahead of the clock. If the clock still confirms the jump, that closes the gap. If the clock has been corrected,
// the gap stays, and the earlier messages expire when they would have without the jump.

// GapGraceMs is how long a jump of the replicated time postpones expiry, even if the clock is not corrected.
const GapGraceMs = hourMs

// Gap is the payload of KindOpenGap and KindShortenGap.
type Gap struct {
	// LengthMs is the length of the jump, or the length to which gaps are shortened.
	LengthMs int64
}

// gapMsMax keeps sums of times from overflowing. It is about 35,000 years.
const gapMsMax = 1 << 50

func (g *Gap) check() error { return checkRange("gap", g.LengthMs, 0, gapMsMax) }

// Fields implements msgpack.Record.
func (g *Gap) Fields(f *msgpack.Fields) {
	f.Begin(1)
	f.Int64(&g.LengthMs)
}

// timeGap is a stretch of replicated time that does not count toward retention. The zero value is no gap.
type timeGap struct{ endMs, lengthMs int64 }

// horizonMs returns the latest start of a retention that has ended at nowMs.
func (g timeGap) horizonMs(retentionMs, nowMs int64) int64 {
	horizonMs := nowMs - retentionMs
	if horizonMs < g.endMs {
		return horizonMs - g.lengthMs
	}
	return horizonMs
}

// expiryMs returns when a retention that began at startMs ends. It is the inverse of horizonMs.
func (g timeGap) expiryMs(retentionMs, startMs int64) int64 {
	if startMs < g.endMs {
		return min(startMs+g.lengthMs, g.endMs) + retentionMs
	}
	return startMs + retentionMs
}

// shortened returns the gap with a length of at most lengthMs, if its grace period is over at nowMs.
func (g timeGap) shortened(lengthMs, nowMs int64) timeGap {
	switch {
	case nowMs < g.endMs+GapGraceMs:
		return g
	case lengthMs == 0:
		return timeGap{}
	}
	return timeGap{endMs: g.endMs, lengthMs: min(g.lengthMs, lengthMs)}
}

// write adds the gap to a snapshot, as a record of the given kind, unless there is no gap.
func (g timeGap) write(out *chunkWriter, kind uint64) {
	if g != (timeGap{}) {
		out.encode(kind, 2, func(w *msgpack.Writer) {
			w.Int64(g.endMs)
			w.Int64(g.lengthMs)
		})
	}
}

func readGap(r *msgpack.Reader) timeGap { return timeGap{endMs: r.Int64(), lengthMs: r.Int64()} }

// gaps iterates over the gap of the slot and those of its partitions. Each partition has its own, which follows it when
// it migrates. A new partition gets that of the slot, because it may receive dead letters from before the jump.
func (s *State) gaps(yield func(*timeGap) bool) {
	if !yield(&s.gap) {
		return
	}
	for _, p := range s.partitions {
		if !yield(&p.gap) {
			return
		}
	}
	for _, migrating := range s.migrants {
		for _, p := range migrating.partitions {
			if !yield(&p.gap) {
				return
			}
		}
	}
}

// openGap handles KindOpenGap. A gap that is still open merges with the new one, so the messages that were sent between
// the two jumps are kept longer than necessary. The jump does not count toward the restore windows of deleted queues
// either, whether or not the clock confirms it.
func (s *State) openGap(c *Command) *Result {
	s.markAllChanged()
	for g := range s.gaps {
		*g = timeGap{endMs: s.nowMs, lengthMs: min(g.lengthMs+c.Gap.LengthMs, gapMsMax)}
	}
	for _, p := range s.partitions {
		if p.softDeleted() {
			p.dropAtMs += min(c.Gap.LengthMs, KeepMsMax)
		}
	}
	return &Result{}
}

// shortenGap handles KindShortenGap.
func (s *State) shortenGap(c *Command) *Result {
	s.markAllChanged()
	for g := range s.gaps {
		*g = g.shortened(c.Gap.LengthMs, s.nowMs)
	}
	return &Result{}
}

// HasGapLongerThan reports whether a gap whose grace period is over at nowMs is longer than lengthMs.
func (s *State) HasGapLongerThan(lengthMs, nowMs int64) bool {
	if s.gap == (timeGap{}) && len(s.migrants) == 0 && s.firstKey(withGap) == notListed {
		return false
	}
	for g := range s.gaps {
		if g.shortened(lengthMs, nowMs) != *g {
			return true
		}
	}
	return false
}

// PostponedUntil returns the end of the current grace period. ok is false if there is none, or if no message would have
// expired by nowMs without the gap.
func (s *State) PostponedUntil(nowMs int64) (untilMs int64, ok bool) {
	untilMs = s.gap.endMs + GapGraceMs
	if s.gap.lengthMs == 0 || untilMs <= nowMs {
		return 0, false
	}
	for _, p := range s.partitions {
		if !p.softDeleted() && p.nextExpiryMs(timeGap{}) <= nowMs && nowMs < p.nextExpiryMs(p.gap) {
			return untilMs, true
		}
	}
	return 0, false
}
