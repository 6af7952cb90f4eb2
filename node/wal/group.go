package wal

import (
	"fmt"
	"slices"
)

// Entry is one entry of a group's log.
type Entry struct {
	// Index is the entry's place in the log, from 1 upwards without gaps.
	Index uint64
	// Term is the raft term in which the entry was made.
	Term uint64
	// Kind is the caller's: the journal stores it and does not look at it.
	Kind uint8
	// AppendedAt is when the leader made the entry, in unix nanoseconds. The journal does not look at it.
	AppendedAt int64
	// Data is the payload. The journal owns it after an append, and shares it with every reader, so it must not be
	// modified.
	Data []byte
	// Checksum is the CRC-32C of Data, or 0 if it is not known. The journal computes the CRCs on disk from it, which
	// saves reading Data again. The journal does not check it. If Data was damaged after the checksum was computed, the
	// entry cannot be read back, so the damage is found. Checksum is not stored: an entry read from disk has none.
	Checksum uint32
}

// HardState is what a raft replica must store, beside its log, before it answers a message.
type HardState struct {
	// Term is the current term.
	Term uint64
	// VoteTerm is the term of the last vote given.
	VoteTerm uint64
	// VotedFor identifies the candidate that got that vote. It has at most 256 bytes.
	VotedFor []byte
	// Committed is the index of the last entry that is known to be committed. Later ones may be committed too.
	Committed uint64
}

// Group is one raft group's log and hard state inside the journal. All methods may be called concurrently; concurrent
// writes to one group take effect in some order, and each sees the one before it.
type Group struct {
	journal *Journal
	id      uint32
}

// ID returns the group's number.
func (g *Group) ID() uint32 { return g.id }

// Get returns an entry. Its Data must not be modified. ErrNotFound means that the group does not hold it. A
// *CorruptionError means that the group holds it, but the disk returned something else. That terminates the host, as
// any error of the disk does.
func (g *Group) Get(index uint64) (Entry, error) { return g.journal.get(g.id, index) }

// Describe returns the Index, Term and Kind of an entry, and the size of its data, without reading the disk. ok is
// false if the group does not hold the entry.
func (g *Group) Describe(index uint64) (entry Entry, dataBytes int, ok bool) {
	g.view(func(s *groupState) {
		if at, found := s.find(index); found && at.segment != 0 {
			entry, dataBytes, ok = Entry{Index: index, Term: at.term, Kind: at.kind}, int(at.length), true
		}
	})
	return entry, dataBytes, ok
}

// FirstIndex returns the index of the first entry, 0 when the group is empty.
func (g *Group) FirstIndex() uint64 {
	var first uint64
	g.view(func(s *groupState) { first = s.first })
	return first
}

// LastIndex returns the index of the last durable entry, 0 when the group is empty.
func (g *Group) LastIndex() uint64 {
	var last uint64
	g.view(func(s *groupState) { last = s.last() })
	return last
}

// TruncateAfter removes every entry above index, and returns when that is durable.
func (g *Group) TruncateAfter(index uint64) error {
	return g.journal.submit(&request{kind: kindTruncateAfter, group: g.id, index: index})
}

// CompactTo removes every entry up to and including index. The removal becomes durable with the next frame or after
// Config.IdleDelay; a crash before that brings the entries back.
func (g *Group) CompactTo(index uint64) error {
	return g.journal.submit(&request{kind: kindCompactTo, group: g.id, index: index})
}

// Reset removes every entry, and returns when that is durable. The next Append may start at any index. The hard state
// stays.
func (g *Group) Reset() error {
	return g.journal.submit(&request{kind: kindReset, group: g.id})
}

// HardState returns the last durable hard state; the zero value if there is none.
func (g *Group) HardState() HardState {
	var state HardState
	g.view(func(s *groupState) {
		state = s.state
		state.VotedFor = slices.Clone(s.state.VotedFor)
	})
	return state
}

// SetHardState replaces the hard state, and returns when that is durable.
func (g *Group) SetHardState(state HardState) error {
	if size := len(state.VotedFor); size > votedForBytesMax {
		return fmt.Errorf("hard state of group %d: %w: voted for has %d bytes, limit %d", g.id, ErrTooLarge, size,
			votedForBytesMax)
	}
	state.VotedFor = slices.Clone(state.VotedFor)
	return g.journal.submit(&request{kind: kindHardState, group: g.id, state: state})
}

// BytesFrom returns the data bytes of the entries from index upwards.
func (g *Group) BytesFrom(index uint64) int64 {
	var bytes int64
	g.view(func(s *groupState) { bytes = s.bytesFrom(index) })
	return bytes
}

// SealedBytes returns the data bytes of the entries outside the segment that is written to. Once these entries are
// removed, whole segments can be freed.
func (g *Group) SealedBytes() int64 {
	var bytes int64
	g.view(func(s *groupState) {
		current := g.journal.segments[len(g.journal.segments)-1].id
		for i := range s.positions {
			if s.positions[i].segment != current {
				bytes += int64(s.positions[i].length)
			}
		}
	})
	return bytes
}

// view calls f with the group's state if there is one, under the journal's lock.
func (g *Group) view(f func(*groupState)) {
	g.journal.mu.RLock()
	defer g.journal.mu.RUnlock()
	if s := g.journal.index.groups[g.id]; s != nil {
		f(s)
	}
}

// PinningIndex returns the group's last entry that keeps a segment from being freed, or 0. The group should compact its
// log up to this entry. Only two kinds of segments count: evacuated ones (lost.go), and the oldest one if the journal
// has more than Config.MaxSegments segments or the disk has no room for another.
func (g *Group) PinningIndex() (index uint64) {
	g.view(func(s *groupState) {
		j := g.journal
		oldest, through := j.segments[0].id, j.lostThrough.Load()
		if len(j.segments) > j.cfg.MaxSegments || j.diskFull.Load() {
			through = max(through, oldest)
		}
		if through < oldest {
			return
		}
		for i := range s.positions {
			if s.positions[i].segment <= through {
				index = s.first + uint64(i)
			}
		}
	})
	return index
}
