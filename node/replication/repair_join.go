package replication

import (
	"fmt"
	"slices"

	"chasqui/node/wal"
)

// Several replicas of a group may each have a damaged log, with different entries missing. This file merges such copies
// into one log. The difficulty is that a copy may also hold entries of a deposed leader, which must stay out.
//
// The merged log ends with the last entry of the most up-to-date copy, and is filled backwards from there. A copy's
// entry is accepted only in three cases, which follow from figure 3 of the Raft paper:
//
//   - The copy has a later entry in common with the merged log: the same index and the same term. All earlier entries
//     are then the same too (log matching).
//   - The next known entry of the merged log has the same term. One leader created both entries, and never removed the
//     earlier one (leader append-only).
//   - Another copy, which has a later entry in common with the merged log, has a damaged record at this index, and the
//     record's header shows that it held the same entry.

// logWithGaps is a log that may lack entries anywhere.
type logWithGaps interface {
	LastIndex() uint64
	Get(index uint64) (wal.Entry, error)
}

// storedLog is one copy of a log, such as a wal.Group in a damaged write-ahead log.
type storedLog interface {
	logWithGaps
	MatchesDamaged(entry wal.Entry) bool
}

// joinedLog is the merged log. It may still have gaps.
type joinedLog struct {
	snapshotIndex uint64      // the index of the snapshot that the log follows
	sources       []storedLog // for each entry after the snapshot, the copy that has it, or nil if none certainly has it
}

// position returns the position in sources of the entry at index.
func (j joinedLog) position(index uint64) uint64 { return index - j.snapshotIndex - 1 }

// joinLogs merges the entries of copies that follow a snapshot, up to the last entry of the copy that Raft would elect.
// snapshot is the last entry that the snapshot covers.
func joinLogs(copies []storedLog, snapshot logEnd) joinedLog {
	joined := joinedLog{snapshotIndex: snapshot.index}
	newest, last := mostUpToDate(copies, snapshot.index)
	// A log whose last term is older than the snapshot belongs to a deposed leader, and does not continue the snapshot.
	if last.index == 0 || last.term < snapshot.term {
		return joined
	}
	joined.sources = make([]storedLog, last.index-joined.snapshotIndex)

	matches := make([]bool, len(copies)) // the copy agrees with the merged log at a later index
	matches[newest] = true               // the merged log ends with this copy's last entry
	terms := make([]uint64, len(copies)) // the term of each copy's entry at the current index; 0 if it is unreadable
	nextTerm := last.term                // the term of the next known entry of the merged log
	for index := last.index; index > joined.snapshotIndex; index-- {
		// Choose the copy that supplies the entry at this index. If two acceptable copies differ, the higher term wins. A
		// later leader has replaced the entry of the lower term, and that copy has lost the replacement.
		var chosenTerm uint64
		for i, log := range copies {
			entry, err := log.Get(index)
			if err != nil {
				terms[i] = 0
				continue
			}
			terms[i] = entry.Term
			// These are the three cases at the top of this file.
			acceptable := matches[i] || terms[i] == nextTerm || isDamagedInMatchingCopy(entry, copies, matches)
			if acceptable && terms[i] > chosenTerm {
				joined.sources[joined.position(index)] = log
				chosenTerm = terms[i]
			}
		}
		if chosenTerm == 0 {
			continue // a gap
		}

		// Update matches for the earlier indexes. A copy with an entry at this index matches if that entry has the chosen
		// term. A copy without a readable entry keeps its previous value.
		nextTerm = chosenTerm
		for i := range copies {
			if terms[i] > 0 {
				matches[i] = terms[i] == chosenTerm
			}
		}
	}
	return joined
}

// isDamagedInMatchingCopy reports whether one of the copies for which matches is true has a damaged record of entry.
func isDamagedInMatchingCopy(entry wal.Entry, copies []storedLog, matches []bool) bool {
	for i, log := range copies {
		if matches[i] && log.MatchesDamaged(entry) {
			return true
		}
	}
	return false
}

// checkTermChanges returns ErrPossibleLoss if the merged log, which must have no gap, may hold an entry of a deposed
// leader. Log matching holds only for complete logs. If a copy has lost both the truncation of such entries and their
// replacements, it still has the old entries, followed by those of the new leader. So wherever the term changes, one
// copy must prove that the two entries were adjacent.
func (j joinedLog) checkTermChanges(copies []*storedReplica) error {
	var previous wal.Entry
	for index := j.snapshotIndex + 1; index <= j.LastIndex(); index++ {
		entry, err := j.Get(index)
		if err != nil {
			return err
		}
		provesAdjacent := func(replica *storedReplica) bool { return replica.log.ProvesAdjacent(previous, entry) }
		termChanges := previous.Term != 0 && previous.Term != entry.Term
		if termChanges && !slices.ContainsFunc(copies, provesAdjacent) {
			return fmt.Errorf("%w: a lost part of the journal may have replaced entry %d", ErrPossibleLoss, index-1)
		}
		previous = entry
	}
	return nil
}

// mostUpToDate returns the position in copies of the log whose last readable entry is the most up-to-date, and that
// entry. It considers only entries with an index above after. If there are none, last is zero.
func mostUpToDate(copies []storedLog, after uint64) (position int, last logEnd) {
	for i, log := range copies {
		for index := log.LastIndex(); index > after; index-- {
			entry, err := log.Get(index)
			if err != nil {
				continue
			}
			end := logEnd{term: entry.Term, index: entry.Index}
			if last.before(end) {
				position = i
				last = end
			}
			break
		}
	}
	return position, last
}

// Get returns the entry at index, or wal.ErrNotFound if the index is outside the log or in a gap.
func (j joinedLog) Get(index uint64) (wal.Entry, error) {
	if index <= j.snapshotIndex || index > j.LastIndex() || j.sources[j.position(index)] == nil {
		return wal.Entry{}, wal.ErrNotFound
	}
	return j.sources[j.position(index)].Get(index)
}

// firstGap returns the index of the first entry that no copy supplies.
func (j joinedLog) firstGap() (index uint64, found bool) {
	position := slices.Index(j.sources, nil)
	if position < 0 {
		return 0, false
	}
	return j.snapshotIndex + 1 + uint64(position), true
}

// truncateFrom removes the entries from index on.
func (j *joinedLog) truncateFrom(index uint64) { j.sources = j.sources[:j.position(index)] }

// LastIndex returns the index of the last entry.
func (j joinedLog) LastIndex() uint64 { return j.snapshotIndex + uint64(len(j.sources)) }
