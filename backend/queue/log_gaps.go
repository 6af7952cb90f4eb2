package queue

import "slices"

// An operator can give up a segment of a message log that is damaged on all hosts (spill_giveup.go). The offsets of the
// later messages stay the same, so the log then has a gap. Readers skip it, and count its messages as missed.
//
//	offset  0        512      1024     1536
//	        [seg 1]  (gap)    [seg 3]  [active segment]

// giveUp removes the closed segment that c names, and returns the number of its messages. It returns 0 if the log has
// no such segment.
func (l *messageLog) giveUp(c *GiveUp) int {
	lost, ok := l.segments.byNumber(c.Segment)
	if !ok || lost.sum != c.Sum {
		return 0
	}
	l.segments.subtractFromTotals(&lost)
	l.segments.closed.Delete(lost)
	l.recent = slices.DeleteFunc(slices.Clone(l.recent), func(seg segment) bool { return seg.number == lost.number })
	l.addGap(LogRange{From: lost.position, To: lost.position + int64(lost.messages)})
	l.forgetGapsBeforeStart()
	return lost.messages
}

// addGap adds a gap, and joins it with its neighbours. It copies l.gaps, which a snapshot may share.
func (l *messageLog) addGap(added LogRange) {
	var before, after []LogRange
	for _, gap := range l.gaps {
		switch {
		case gap.To < added.From:
			before = append(before, gap)
		case gap.From > added.To:
			after = append(after, gap)
		default:
			added = LogRange{From: min(gap.From, added.From), To: max(gap.To, added.To)}
		}
	}
	l.gaps = slices.Concat(before, []LogRange{added}, after)
}

// forgetGapsBeforeStart must be called after the log's first segment was removed.
func (l *messageLog) forgetGapsBeforeStart() {
	for len(l.gaps) > 0 && l.gaps[0].To <= l.start() {
		l.gaps = l.gaps[1:]
	}
}

// skipGap returns offset, or the end of the gap that contains it.
func (l *messageLog) skipGap(offset int64) int64 {
	for _, gap := range l.gaps {
		if gap.From <= offset && offset < gap.To {
			return gap.To
		}
	}
	return offset
}

// offsetBefore returns the highest offset below the given one that is not in a gap.
func (l *messageLog) offsetBefore(offset int64) int64 {
	for _, gap := range l.gaps {
		if gap.From < offset && offset <= gap.To {
			return gap.From - 1
		}
	}
	return offset - 1
}

// messagesBetween returns how many messages the log has from one offset up to, but not including, another.
func (l *messageLog) messagesBetween(from, to int64) int64 {
	messages := to - from
	for _, gap := range l.gaps {
		messages -= max(0, min(to, gap.To)-max(from, gap.From))
	}
	return messages
}
