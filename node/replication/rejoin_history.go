package replication

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"chasqui/node/level"
)

// A leader that has lost committed entries is normally detected when it asks a follower to truncate them
// (rejoin_guard.go). But a busy leader soon compacts its log, and sends a snapshot that reaches beyond the follower's
// log. Raft has no entry to compare then, and would replace the only copy of the lost entries.
//
// So a snapshot says which commands (entries for the state machine) it contains of each of the latest terms. The
// follower looks there for its own last committed command, before Raft reads the snapshot. The history follows the head
// of the snapshot (snapshot_machine.go), from historiesLevel on. All integers are little-endian:
//
//	count(4) | count times: term(8) | first index(8) | last index(8) | hash of the first command(8)

// historiesLevel is the first level whose snapshots have a history.
const historiesLevel = 13

// historyTermsMax is how many terms a history keeps. A loss before them is not detected.
const historyTermsMax = 128

// termSpan describes the applied commands of one term. Its fields are exported for package binary.
type termSpan struct {
	Term, First, Last uint64
	// Hash tells apart two terms with the same number. Hosts that have lost a term's election can hold it again.
	Hash uint64
}

// termHistory has the latest terms with commands, the oldest first. The oldest may lack its first commands.
type termHistory []termSpan

// add records an applied command. It modifies h.
func (h termHistory) add(command *raft.Log) termHistory {
	if len(h) > 0 && h[len(h)-1].Term == command.Term {
		h[len(h)-1].Last = command.Index
		return h
	}
	if len(h) == historyTermsMax {
		h = slices.Delete(h, 0, 1)
	}
	return append(h, termSpan{command.Term, command.Index, command.Index, xxhash.Sum64(command.Data)})
}

func (h termHistory) find(term uint64) (span termSpan, found bool) {
	at := slices.IndexFunc(h, func(s termSpan) bool { return s.Term == term })
	if at < 0 {
		return termSpan{}, false
	}
	return h[at], true
}

// reachesBackTo reports whether the history would have a command, if that had been applied.
func (h termHistory) reachesBackTo(command logEnd) bool {
	return len(h) > 0 && !command.before(logEnd{term: h[0].Term, index: h[0].First})
}

func (h termHistory) write(w io.Writer, groupLevel int) error {
	if groupLevel < historiesLevel {
		return nil
	}
	if err := binary.Write(w, binary.LittleEndian, uint32(len(h))); err != nil {
		return err
	}
	return binary.Write(w, binary.LittleEndian, []termSpan(h))
}

func readHistory(r io.Reader, groupLevel int) (termHistory, error) {
	if groupLevel < historiesLevel {
		return nil, nil
	}
	var count uint32
	if err := binary.Read(r, binary.LittleEndian, &count); err != nil {
		return nil, err
	}
	if count > historyTermsMax {
		return nil, fmt.Errorf("%d terms, and at most %d are expected", count, historyTermsMax)
	}
	spans := make([]termSpan, count)
	return spans, binary.Read(r, binary.LittleEndian, spans)
}

// peekHistory returns the history at the beginning of a leader's snapshot, and a reader of the complete snapshot. The
// history is empty if it cannot be read. The installation then fails for the same reason, and reports it.
func peekHistory(snapshot io.Reader) (history termHistory, complete io.Reader) {
	var consumed bytes.Buffer
	start := io.TeeReader(snapshot, &consumed)
	complete = io.MultiReader(&consumed, snapshot)
	groupLevel, _, err := readHead(start)
	if err != nil || groupLevel > level.Newest {
		return nil, complete
	}
	history, err = readHistory(start, groupLevel)
	if err != nil {
		return nil, complete
	}
	return history, complete
}

// checkHistory terminates the host if a leader's snapshot lacks a command that this replica knows to be committed. The
// snapshot must reach the replica's commit index, and the log must not change meanwhile.
func (r *Replica) checkHistory(leaders termHistory) error {
	own, found := r.lastCommittedCommand()
	if !found || !leaders.reachesBackTo(own) {
		return nil
	}
	span, found := leaders.find(own.term)
	switch {
	case !found || own.index < span.First || !r.hasBeginningOf(span):
		return r.failOnLostEntries(own.index, own.index)
	case own.index > span.Last:
		return r.failOnLostEntries(span.Last+1, own.index)
	}
	return nil
}

// lastCommittedCommand returns the last command that this replica knows to be committed, if it can find one.
func (r *Replica) lastCommittedCommand() (command logEnd, found bool) {
	// Entries up to the index of a leader's snapshot may be uncommitted ones, which that snapshot replaces.
	covered := r.snapshots.highestFileIndex()
	for index := r.knownCommitIndex(); index > covered; index-- {
		entry, err := r.logs.get(index)
		if err != nil {
			break // a replica with an unreadable log needs the leader's snapshot
		}
		if raft.LogType(entry.Kind) == raft.LogCommand {
			return logEnd{term: entry.Term, index: index}, true
		}
	}
	history := r.fsm.snapshotHistory()
	if len(history) == 0 {
		return logEnd{}, false
	}
	last := history[len(history)-1]
	return logEnd{term: last.Term, index: last.Last}, true
}

// hasBeginningOf returns false if this replica's term began with another command than the leader's term of the same
// number. The index span.First must be committed here.
func (r *Replica) hasBeginningOf(span termSpan) bool {
	if own, found := r.fsm.snapshotHistory().find(span.Term); found {
		return own.First == span.First && own.Hash == span.Hash
	}
	entry, err := r.logs.get(span.First)
	return err != nil || (entry.Term == span.Term && xxhash.Sum64(entry.Data) == span.Hash)
}
