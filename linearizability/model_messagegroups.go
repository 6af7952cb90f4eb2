package linearizability

import (
	"cmp"
	"slices"
)

// This file decides which messages share a window: those whose operations can affect each other. Any subset would be
// safe too, because a valid history stays valid without some of its messages. But it could hide a violation.

// relatedTracks divides the messages of q into sets that can be checked independently. In a FIFO queue, each set is
// sorted by sequence number, and messages whose position is not certain are in no set.
func (q *trackedQueue) relatedTracks() [][]*track {
	if !q.fifo {
		return groupTracksBy(q.tracks, (*track).dedupKey)
	}
	positioned := slices.DeleteFunc(slices.Clone(q.tracks), func(t *track) bool {
		return t.group == "" || t.sequence == ""
	})
	var sets [][]*track
	for _, group := range groupTracksBy(positioned, func(t *track) string { return t.group }) {
		for _, incarnation := range q.splitByIncarnation(group) {
			slices.SortStableFunc(incarnation, func(a, b *track) int { return compareNumbers(a.sequence, b.sequence) })
			sets = append(sets, splitWhenIdle(incarnation)...)
		}
	}
	return sets
}

// groupTracksBy returns the tracks grouped by a key, in order of first appearance. A track with the key "" stays alone.
func groupTracksBy(tracks []*track, keyOf func(*track) string) [][]*track {
	var groups [][]*track
	index := map[string]int{}
	for _, t := range tracks {
		key := keyOf(t)
		i, known := index[key]
		if !known || key == "" {
			i = len(groups)
			index[key] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], t)
	}
	return groups
}

// splitByIncarnation divides a FIFO group where its sequence numbers start again, because the queue was deleted and
// created again.
//
// The times of the deletions cannot tell where that is, because a DeleteQueue without a response may take effect at any
// later time, or never. So the numbers must show it. A message that may or may not be the first of a new queue is left
// out.
func (q *trackedQueue) splitByIncarnation(group []*track) [][]*track {
	var deletions spans
	for _, op := range q.clears {
		if op.Kind == DeleteQueue {
			deletions.add(op.effectSpan())
		}
	}
	if len(deletions.byFrom) == 0 {
		return [][]*track{group}
	}
	deletions.seal()
	// mayRestart reports whether b, whose number is not higher than a's, may have been stored after a deletion removed a.
	mayRestart := func(a, b *track) bool {
		deletedBetween := a.presentAt <= b.storedBy && deletions.overlaps(a.presentAt, b.storedBy)
		return deletedBetween && compareNumbers(b.sequence, a.sequence) <= 0
	}

	slices.SortStableFunc(group, func(a, b *track) int { return cmp.Compare(a.storedBy, b.storedBy) })
	var incarnations [][]*track
	var current []*track
	for _, t := range group {
		restarts := func(earlier *track) bool { return earlier.storedBy < t.storedFrom && mayRestart(earlier, t) }
		isAmbiguous := func(other *track) bool { return mayRestart(other, t) || mayRestart(t, other) }
		switch {
		case slices.ContainsFunc(current, restarts):
			incarnations = append(incarnations, current)
			current = []*track{t}
		case !slices.ContainsFunc(current, isAmbiguous):
			current = append(current, t)
		}
	}
	return append(incarnations, current)
}

// splitWhenIdle divides a FIFO group, sorted by sequence number, wherever that cannot hide a violation. Everything
// about the earlier messages must be over before any later one starts, including any reuse of their deduplication IDs.
func splitWhenIdle(group []*track) [][]*track {
	// startOfRest[i] is when the first of the messages from i on starts. busyUntil[i] is when message i is over.
	startOfRest := make([]int64, len(group))
	busyUntil := make([]int64, len(group))
	earliestStart := forever
	busyUntilByKey := map[string]int64{}
	for i, t := range slices.Backward(group) {
		period := t.activePeriod()
		earliestStart = min(earliestStart, period.from)
		startOfRest[i] = earliestStart
		busyUntil[i] = period.to
		if key := t.dedupKey(); key != "" {
			busyUntil[i] = max(period.to, busyUntilByKey[key])
			busyUntilByKey[key] = busyUntil[i]
		}
	}

	var parts [][]*track
	first := 0
	var latest int64
	for i := range group {
		if i > first && latest < startOfRest[i] {
			parts = append(parts, group[first:i])
			first = i
		}
		latest = max(latest, busyUntil[i])
	}
	return append(parts, group[first:])
}

// cutIntoPieces divides related messages into pieces of pieceMessages, without regard to their operations. Each piece
// repeats the last quarter of the previous one, so that neighbours meet in some piece.
func cutIntoPieces(tracks []*track) [][]*track {
	var pieces [][]*track
	for len(tracks) > pieceMessages {
		pieces = append(pieces, tracks[:pieceMessages])
		tracks = tracks[pieceMessages-pieceMessages/4:]
	}
	return append(pieces, tracks)
}
