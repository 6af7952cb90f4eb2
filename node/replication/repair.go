package replication

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/replicas"
	"chasqui/node/wal"
)

// A host whose journal is damaged must not start, because it has forgotten entries that it acknowledged and votes that
// it gave. If most hosts of a group have such journals, they cannot learn from each other either (rejoin.go). But each
// entry may be whole on one of them. A repair then makes a new data folder for one host, from its damaged one and those
// of others.
//
// For each group it does what an election does, while the hosts stand still. In the folders of a majority of the
// voters, the end of the log must be known for certain. Whatever was committed is in one of them, so it is in the log
// that ends last (section 5.4 of the raft paper). The host gets that log, without a gap. It begins in a term that no
// member can have reached, with a vote for itself, so votes that it has forgotten do no harm. It is an ordinary member
// again.
//
// That a majority is asked, and not only as many voters as a majority must have one in common with, is for a change of
// members that none of the folders has any more. The majorities before and after it have a voter in common.
//
// Groups for which this fails are left out. The new folder counts as one that replaces a lost one, so the host rejoins
// them. A repair in place could cost the last copy, if it made a mistake.

// repairedJump is by how much the term of a repaired replica is greater, at least, than all terms that are known. A
// forgotten vote may have been for a host that had itself begun in a much higher term.
const repairedJump = 10 * termJump

// SourceFolder is the data folder of a host that does not run.
type SourceFolder struct {
	*Stopped
	HostID string
	// Forgot says that the host is known to lack entries that it acknowledged.
	Forgot bool

	whole *bool // the result of starts, which reads all snapshots
}

// starts reports whether the host could start on this folder. One replica without a usable snapshot stops all others.
func (s *SourceFolder) starts() bool {
	if s.whole == nil {
		s.whole = new(s.Damage == nil && !slices.ContainsFunc(s.Numbers(), s.lacksSnapshot))
	}
	return *s.whole
}

// lacksSnapshot reports whether a replica needs a snapshot that is damaged or missing.
func (s *SourceFolder) lacksSnapshot(number uint32) bool {
	replica, err := s.remnant(number)
	if err != nil {
		return !errors.Is(err, ErrRemoved)
	}
	log := s.journal.Group(number)
	readable, _, err := s.readableSnapshot(number)
	emptied := wasEmptied(log.LastIndex(), replica.state, replicas.IsAdded(number)) && !replica.rejoins
	if readable.index == 0 && (replica.snapshot > 0 || emptied) {
		return true
	}
	return err != nil || !continues(readable.index, replica.snapshot, log.FirstIndex(), log.LastIndex())
}

// Repair says from what a data folder is made anew.
type Repair struct {
	Damaged SourceFolder
	Others  []SourceFolder
	// AcceptLoss restores groups also if later entries may have been acknowledged that no folder has.
	AcceptLoss bool
	// RestoreNonRaftLog restores a log that is not raft's. logs are all copies, the host's own first. It calls add with
	// the new entries.
	RestoreNonRaftLog func(logs []*wal.Group, add func(kind uint8, data []byte) error) error
	// RepairFiles, if not nil, completes the files that a state machine keeps in the new folder of a replica. It is
	// called with the folder of each other copy.
	RepairFiles func(host node.Host, dir string, other node.Host, otherDir string) error

	numbers []uint32 // of all replicas and logs that the host had; Plan sets it
}

// Repaired says what becomes of a replica.
type Repaired struct {
	Number uint32
	// Last is the last entry that the replica has.
	Last uint64
	// Left says why the replica is left out, nil if it is not. With AcceptLoss it is no ErrPossibleLoss.
	Left error
	// Stuck says that the host could not rejoin a replica that is left out. At most half of its group could start on
	// the folders that they have.
	Stuck bool
	// Unseen are other hosts of the group of a replica that is left out, whose folders are not among those of the
	// repair.
	Unseen []string

	restored *restored
}

// ErrPossibleLoss means that entries may have been acknowledged that none of the folders has.
var ErrPossibleLoss = errors.New("later entries may have been acknowledged")

// Plan finds out what becomes of each replica, and changes nothing.
func (r *Repair) Plan() (all []Repaired) {
	r.numbers = r.findNumbers()
	for _, number := range r.numbers {
		if number >= replicas.FirstNonRaftLog || r.Damaged.journal.Group(number).HardState().Term == removedTerm {
			continue
		}
		planned := Repaired{Number: number, restored: &restored{}}
		own, err := r.Damaged.remnant(number)
		if err != nil {
			planned.Left, planned.Stuck = err, true
		} else {
			copies := r.copiesOf(own)
			if planned.restored, planned.Left = r.plan(copies); planned.Left != nil {
				planned.Stuck, planned.Unseen = prospects(copies)
			}
		}
		planned.Last = planned.restored.log.LastIndex()
		all = append(all, planned)
	}
	return all
}

// prospects returns what a group can expect without a repair of its first copy (Repaired.Stuck and Unseen). A host
// whose folder is not here counts as one that works.
func prospects(copies []*remnant) (stuck bool, unseen []string) {
	members := Configuration{}
	for _, one := range copies {
		if one.members.Index >= members.Index {
			members = one.members
		}
	}
	work := 0
	for _, voter := range members.Voters {
		i := slices.IndexFunc(copies, func(one *remnant) bool { return one.name == voter })
		if i < 0 {
			unseen = append(unseen, voter.HostID())
		}
		if i < 0 || i > 0 && copies[i].knows && copies[i].host.starts() {
			work++
		}
	}
	return work <= len(members.Voters)/2, unseen
}

// findNumbers returns the numbers of all replicas and logs that the host had. Its journal may have lost all of one.
func (r *Repair) findNumbers() []uint32 {
	numbers := r.Damaged.journal.Groups()
	for i := range r.Others {
		for _, number := range r.Others[i].journal.Groups() {
			if number >= replicas.FirstNonRaftLog {
				numbers = append(numbers, number)
				continue
			}
			its, err := r.Others[i].remnant(number)
			if err != nil {
				continue
			}
			for _, member := range slices.Concat(its.members.Voters, its.members.Learners) {
				if member.HostID() == r.Damaged.HostID && (member.Number() != 0 || its.name.Number() == 0) {
					numbers = append(numbers, member.NumberIn(number))
				}
			}
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// restored is what a replica gets.
type restored struct {
	from     *remnant   // whose files the replica gets
	copies   []*remnant // from is one of them
	snapshot string     // the name of its file, "" if the log begins with the first entry
	log      joinedLog
	last     logEnd
	state    wal.HardState
}

// plan finds out what a replica gets. copies begin with the host's own. The error says why the replica cannot be
// restored. The other hosts may have removed the log that the host's own snapshot needs, so their snapshots are tried
// too. If a loss is accepted, the snapshot that leads furthest counts.
func (r *Repair) plan(copies []*remnant) (to *restored, err error) {
	for _, from := range copies {
		next, failed := r.planFrom(from, copies)
		if failed == nil && !r.AcceptLoss {
			return next, nil
		}
		further := failed == nil && (err != nil || to != nil && to.last.before(next.last))
		if to == nil || further || errors.Is(failed, ErrPossibleLoss) {
			to, err = next, failed
		}
	}
	return to, err
}

// planFrom is plan with the snapshot of one of the copies.
func (r *Repair) planFrom(from *remnant, copies []*remnant) (*restored, error) {
	to, own := &restored{from: from, copies: copies}, copies[0]
	begin, members, err := from.host.readableSnapshot(from.number)
	if err != nil {
		return to, err
	}
	to.snapshot = begin.name
	last, changed, err := to.join(copies, begin.logEnd, r.AcceptLoss)
	if err != nil {
		return to, err
	}
	to.last = last
	if changed != nil {
		members = *changed
	}
	if !members.Has(own.name) {
		return to, errors.New("its group does not have it any more")
	}
	if err := r.checkNoLoss(to.log, copies, &members, last); err != nil {
		return to, err
	}
	for _, one := range copies {
		to.state.Term = max(to.state.Term, one.state.Term, one.end.term)
		to.state.Committed = min(last.index, max(to.state.Committed, one.state.Committed))
	}
	to.state.Term += repairedJump + r.Damaged.host.Random.Uint64()%termJump
	to.state.VoteTerm, to.state.VotedFor = to.state.Term, []byte(own.name)
	return to, nil
}

// copiesOf returns what the folders have of the group of a replica, that replica first.
func (r *Repair) copiesOf(own *remnant) []*remnant {
	copies := []*remnant{own}
	for i := range r.Others {
		for _, number := range r.Others[i].journal.Groups() {
			if number >= replicas.FirstNonRaftLog {
				continue
			}
			if its, err := r.Others[i].remnant(number); err == nil && its.isCopyOf(own) {
				copies = append(copies, its)
			}
		}
	}
	return copies
}

// join joins the logs behind a snapshot. It returns the last entry, and the latest configuration if it is behind the
// snapshot. It is an error if copies differ that must be equal, or if an entry is missing. With acceptLoss the log ends
// before that entry.
func (to *restored) join(
	copies []*remnant, snapshot logEnd, acceptLoss bool,
) (last logEnd, members *Configuration, err error) {
	var logs []storedLog
	for _, one := range copies {
		logs = append(logs, one.log)
	}
	to.log, last = joinLogs(logs, snapshot), snapshot
	missing := slices.Index(to.log.from, nil)
	if missing >= 0 && acceptLoss && snapshot.index+uint64(missing) > 0 {
		to.log.from = to.log.from[:missing]
	} else if missing >= 0 {
		return last, nil, fmt.Errorf("log entry %d is in none of the folders", snapshot.index+1+uint64(missing))
	}
	for index := snapshot.index + 1; index <= to.log.LastIndex(); index++ {
		entry, err := to.log.Get(index)
		if err != nil {
			return last, nil, err
		}
		for _, log := range logs {
			other, err := log.Get(index)
			if err == nil && other.Term == entry.Term && !bytes.Equal(other.Data, entry.Data) {
				return last, nil, fmt.Errorf("log entry %d differs between folders, although one leader made it: "+
					"a disk has lied, or they are of different clusters", index)
			}
		}
		last = logEnd{entry.Term, index}
		if c, ok := configurationIn(index, raft.LogType(entry.Kind), entry.Data); ok {
			members = &c
		}
	}
	return last, members, nil
}

// checkNoLoss returns an error if entries behind the last one may have been acknowledged.
func (r *Repair) checkNoLoss(log joinedLog, copies []*remnant, members *Configuration, last logEnd) error {
	committed, known := uint64(0), 0
	for _, one := range copies {
		if last.before(one.end) && !r.AcceptLoss {
			return fmt.Errorf("a snapshot reaches up to entry %d, and the log before it is gone", one.end.index)
		}
		committed = max(committed, one.state.Committed)
		if one.knows && members.Votes(one.name) && (one.end.index >= one.last || one.had(log)) {
			known++
		}
	}
	switch voters := len(members.Voters); {
	case r.AcceptLoss:
	case committed > last.index:
		return fmt.Errorf("%w: entry %d was, and the folders end with %d", ErrPossibleLoss, committed, last.index)
	case known <= voters/2:
		return fmt.Errorf("%w: the folders show where the logs of %d of %d hosts ended", ErrPossibleLoss, known, voters)
	}
	return nil
}
