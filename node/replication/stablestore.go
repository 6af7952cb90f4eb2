package replication

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/wal"
)

// stableStore keeps raft's term and vote in the journal. raft writes a vote as two values, first the term. Both become
// durable in one record when the second is written, so no crash leaves half a vote. raft answers the candidate only
// after the second write.
type stableStore struct {
	group *wal.Group
	// fail terminates the host. If a term cannot be stored, the replica can neither follow nor vote, and raft panics.
	fail func(error)

	mu             fifoLock // held while the hard state is written; guards stagedVoteTerm
	stagedVoteTerm uint64
}

var _ raft.StableStore = (*stableStore)(nil)

// The keys raft uses; it has no others.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// errStableNotFound has the text that raft compares with.
var errStableNotFound = errors.New("not found")

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch string(key) {
	case keyCurrentTerm:
		state := s.group.HardState()
		if value > 0 && value == state.Term { // term 0 tells the journal of a new group
			return nil // raft repeats the term at every start, and a full disk has room for only a few terms
		}
		state.Term = value
		err := s.group.SetHardState(state)
		if errors.Is(err, node.ErrDiskFull) {
			s.fail(fmt.Errorf("term %d of group %d cannot be stored: make room on the disk: %w", value, s.group.ID(), err))
		}
		return err
	case keyLastVoteTerm:
		s.stagedVoteTerm = value
		return nil
	default:
		return fmt.Errorf("stable store: unknown key %q", key)
	}
}

// persistCommitIndex makes durable that the entries up to an index are committed.
func (s *stableStore) persistCommitIndex(index uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.group.HardState()
	state.Committed = index
	return s.group.SetHardState(state)
}

// enterTerm moves to a term, unless a later one has begun. It notes a vote for this host, so that the host votes for no
// other in that term. The change is durable on return. enterTerm must not be called while raft runs.
func (s *stableStore) enterTerm(term uint64, self string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.group.HardState()
	if state.Term > term || state.VoteTerm >= term {
		return nil
	}
	state.Term, state.VoteTerm, state.VotedFor = term, term, []byte(self)
	return s.group.SetHardState(state)
}

func (s *stableStore) Set(key, value []byte) error {
	if string(key) != keyLastVoteCand {
		return fmt.Errorf("stable store: unknown key %q", key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.group.HardState()
	state.VoteTerm, state.VotedFor = s.stagedVoteTerm, value
	return s.group.SetHardState(state)
}

func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	state := s.group.HardState()
	var value uint64
	switch string(key) {
	case keyCurrentTerm:
		value = state.Term
	case keyLastVoteTerm:
		value = state.VoteTerm
	default:
		return 0, fmt.Errorf("stable store: unknown key %q", key)
	}
	if value == 0 {
		return 0, errStableNotFound
	}
	return value, nil
}

func (s *stableStore) Get(key []byte) ([]byte, error) {
	if string(key) != keyLastVoteCand {
		return nil, fmt.Errorf("stable store: unknown key %q", key)
	}
	state := s.group.HardState()
	if len(state.VotedFor) == 0 {
		return nil, errStableNotFound
	}
	return state.VotedFor, nil
}
