package linearizability

// This part of the audit's reference model covers jumps of a single machine's clock. Such a jump does not count toward
// the retention of earlier messages, until the leader shortens it after an hour.

// naiveGapGraceMs is how long a gap keeps its full length.
const naiveGapGraceMs = 60 * 60 * 1000

// naiveKeepMsMax limits how much longer one jump lets a slot keep a deleted queue.
const naiveKeepMsMax = 31 * 24 * 60 * 60 * 1000

// naiveGap is a jump of a slot's time that ended at endMs. The zero value is no jump.
type naiveGap struct{ endMs, lengthMs int64 }

// ageMs returns how much of the time from startMs to nowMs counts toward a retention.
func (g naiveGap) ageMs(startMs, nowMs int64) int64 {
	skippedMs := min(g.lengthMs, max(0, g.endMs-startMs))
	return nowMs - startMs - skippedMs
}

// changeGaps executes "open-gap" and "shorten-gap", which apply to the slot and to each of its partitions.
func (s *naiveSlot) changeGaps(c *appliedCommand) error {
	gaps := []*naiveGap{&s.gap}
	for _, p := range s.partitions {
		gaps = append(gaps, &p.gap)
		if c.kind == "open-gap" && p.isSoftDeleted() {
			p.dropAtMs += min(c.gapMs, naiveKeepMsMax)
		}
	}
	for _, migrant := range s.migrants {
		for _, p := range migrant.partitions {
			gaps = append(gaps, &p.gap)
		}
	}
	for _, g := range gaps {
		switch {
		case c.kind == "open-gap":
			g.endMs = s.nowMs
			g.lengthMs += c.gapMs
		case g.endMs+naiveGapGraceMs <= s.nowMs:
			g.lengthMs = min(g.lengthMs, c.gapMs)
		}
	}
	return want(c.code, "ok")
}
