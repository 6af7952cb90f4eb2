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

// A host whose journal (write-ahead log) is damaged must not start, because it has lost entries that it acknowledged
// and votes that it granted. It normally rejoins its groups with an empty disk (rejoin.go). That is impossible if most
// hosts of a group have damaged journals. But each entry may still be intact on one of them. A repair then builds a new
// data directory for one host, from its damaged directory and the directories of other hosts. This file plans the
// repair, and repair_write.go carries it out.
//
// For each group, the repair does offline what an election does. For a quorum of the voters, the directories must show
// for certain where their logs ended. Any two quorums overlap, so every committed entry was in one of these logs. It
// therefore belongs to the most up-to-date log (section 5.4 of the Raft paper). The repaired replica gets that log,
// without a gap. It starts in a term that no member can have reached, with a vote for itself, so its forgotten votes do
// no harm. It is then an ordinary member again.
//
// It may seem enough to know the logs of a smaller set of voters that intersects every quorum, such as two of four. But
// all directories may have lost a membership change, so that the repair sees only the old configuration. With a fifth
// voter, three others could have committed an entry without these two. It takes a full quorum of the old configuration
// to intersect every quorum of the new one.
//
// A replica that cannot be restored this way is left out. The new directory is marked as the replacement of a lost
// disk, so the host rejoins the groups of such replicas. The repair never writes to the old directories, because a
// mistake could destroy the last copy.
//
// In this file, the copies of a group are its replicas in all the given directories. Each is a storedReplica, which
// says how much of the replica's log is readable, and whether its end is known (repair_source.go). copies[0] is always
// the damaged host's own replica.

// repairTermJump is the minimum by which the term of a repaired replica exceeds all known terms. The replica must start
// above every term in which it may have voted. It may have voted for a host that had skipped up to 2*termJump terms, as
// a host does that starts without hearing from all members (rejoin_stale.go). So repairTermJump is much larger than
// that.
const repairTermJump = 10 * termJump

// Repair builds a new data directory for a host whose journal is damaged. Set the exported fields, and then call Plan
// and Write.
type Repair struct {
	// Damaged is the old data directory of the host that is repaired.
	Damaged SourceDir
	// Others are the data directories of other hosts, or copies of them.
	Others []SourceDir
	// AcceptLoss restores a replica even if entries may have been acknowledged that no directory has.
	AcceptLoss bool
	// RestoreNonRaftLog merges the copies of a non-Raft log (Groups.NonRaftLog). logs has all copies, starting with the
	// damaged host's own. The function must call add for each entry of the new log.
	RestoreNonRaftLog func(logs []*wal.Group, add func(kind uint8, data []byte) error) error
	// RepairFiles, if not nil, completes the state machine's own files in dir, the new directory of a replica on host.
	// It is called once for each other copy of the group, whose files are in otherDir on other.
	RepairFiles func(host node.Host, dir string, other node.Host, otherDir string) error

	numbers []uint32 // the numbers of all replicas and non-Raft logs that the host had; set by Plan
}

// Repaired is the planned outcome for one replica.
type Repaired struct {
	// Number identifies the replica on its host.
	Number uint32
	// Last is the index of the last entry that the restored replica gets.
	Last uint64
	// SkipReason is the reason why the replica is left out, or nil if it is restored. With AcceptLoss, it is never
	// ErrPossibleLoss.
	SkipReason error
	// Stuck is true if the replica is left out and could not rejoin its group either, because no quorum of the group
	// could start on the existing directories.
	Stuck bool
	// Unseen is set if the replica is left out. It has the hosts of the group's voters whose directories were not given
	// to the repair.
	Unseen []string

	plan *replicaPlan
}

// ErrPossibleLoss means that entries may have been acknowledged that none of the directories has.
var ErrPossibleLoss = errors.New("later entries may have been acknowledged")

// Plan determines the outcome for each Raft replica of the damaged host. It writes nothing.
func (r *Repair) Plan() (all []Repaired) {
	r.numbers = r.findNumbers()
	for _, number := range r.numbers {
		if number >= replicas.FirstNonRaftLog || isTombstone(r.Damaged.journal.Group(number).HardState()) {
			continue // not a Raft log, or a deleted replica
		}

		planned := Repaired{Number: number, plan: &replicaPlan{}}
		own, err := r.Damaged.readReplica(number)
		if err != nil {
			planned.SkipReason = err
			planned.Stuck = true
		} else {
			copies := r.copiesOf(own)
			planned.plan, planned.SkipReason = r.planReplica(copies)
			if planned.SkipReason != nil {
				planned.Stuck, planned.Unseen = outlookWithoutRepair(copies)
			}
		}
		planned.Last = planned.plan.log.LastIndex()
		all = append(all, planned)
	}
	return all
}

// outlookWithoutRepair computes Repaired.Stuck and Repaired.Unseen for copies[0], which is left out. It assumes that a
// host whose directory was not given is healthy.
func outlookWithoutRepair(copies []*storedReplica) (stuck bool, unseen []string) {
	members := latestMembers(copies)
	healthy := 0
	for _, voter := range members.Voters {
		i := slices.IndexFunc(copies, func(replica *storedReplica) bool { return replica.name == voter })
		switch {
		case i < 0: // the voter's directory was not given
			unseen = append(unseen, voter.HostID())
			healthy++
		case i == 0: // the damaged host
		case copies[i].knowsEnd && copies[i].source.canStart(): // the voter has lost nothing
			healthy++
		}
	}
	hasHealthyQuorum := healthy > len(members.Voters)/2
	return !hasHealthyQuorum, unseen
}

// latestMembers returns the latest configuration in any copy.
func latestMembers(copies []*storedReplica) (members Configuration) {
	for _, replica := range copies {
		if replica.members.Index >= members.Index {
			members = replica.members
		}
	}
	return members
}

// OthersInNeed returns the IDs of the hosts in Others that need a repair of their own, instead of rejoining. Such a
// host is damaged too, and votes in a group that would be left without a quorum, and that the repaired host is not in.
func (r *Repair) OthersInNeed() (hostIDs []string) {
	for i := range r.Others {
		if r.Others[i].canStart() {
			continue
		}
		rest := slices.Concat([]SourceDir{r.Damaged}, r.Others[:i], r.Others[i+1:])
		theirs := Repair{Damaged: r.Others[i], Others: rest}
		isStuck := func(number uint32) bool { return theirs.isStuckDespiteRepairOf(r.Damaged.HostID, number) }
		if slices.ContainsFunc(r.Others[i].Numbers(), isStuck) {
			hostIDs = append(hostIDs, r.Others[i].HostID)
		}
	}
	return hostIDs
}

// isStuckDespiteRepairOf reports whether the damaged host's replica with this number could not rejoin its group, and
// the repair of another host would not change that.
func (r *Repair) isStuckDespiteRepairOf(hostID string, number uint32) bool {
	own, err := r.Damaged.readReplica(number)
	if err != nil {
		return !errors.Is(err, ErrRemoved)
	}
	copies := r.copiesOf(own)
	members := latestMembers(copies) // the damaged host may have lost its own configuration
	isOnHost := func(voter MemberName) bool { return voter.HostID() == hostID }
	if !members.Votes(own.name) || slices.ContainsFunc(members.Voters, isOnHost) {
		return false
	}
	stuck, _ := outlookWithoutRepair(copies)
	return stuck
}

// findNumbers returns the sorted numbers of all replicas and non-Raft logs that the damaged host had. Its journal may
// have lost every trace of a replica, so findNumbers also searches the configurations in the other directories.
func (r *Repair) findNumbers() []uint32 {
	numbers := r.Damaged.journal.Groups()
	for i := range r.Others {
		for _, number := range r.Others[i].journal.Groups() {
			if number >= replicas.FirstNonRaftLog {
				numbers = append(numbers, number)
				continue
			}
			if other, err := r.Others[i].readReplica(number); err == nil {
				numbers = append(numbers, other.memberNumbersOn(r.Damaged.HostID)...)
			}
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// memberNumbersOn returns the replica numbers of those members in r's configuration that are on the given host, as far
// as r knows them.
func (r *storedReplica) memberNumbersOn(hostID string) (numbers []uint32) {
	for _, member := range slices.Concat(r.members.Voters, r.members.Learners) {
		if member.HostID() != hostID {
			continue
		}
		switch {
		case member.Number() != 0: // a replica that was added later has its number in its name
			numbers = append(numbers, member.Number())
		case r.name.Number() == 0: // both are initial replicas, so both use the ID of the group as their number
			numbers = append(numbers, r.number)
		}
	}
	return numbers
}

// copiesOf returns own, followed by the replicas of the same group in the other directories.
func (r *Repair) copiesOf(own *storedReplica) []*storedReplica {
	copies := []*storedReplica{own}
	for i := range r.Others {
		for _, number := range r.Others[i].journal.Groups() {
			if number >= replicas.FirstNonRaftLog {
				continue
			}
			if other, err := r.Others[i].readReplica(number); err == nil && other.isCopyOf(own) {
				copies = append(copies, other)
			}
		}
	}
	return copies
}

// replicaPlan describes the data that a restored replica gets.
type replicaPlan struct {
	from     *storedReplica   // the copy that supplies the snapshot and the state machine's files
	copies   []*storedReplica // all copies, including from
	snapshot string           // the name of the snapshot's file; "" if the log begins with entry 1
	log      joinedLog        // the entries after the snapshot
	last     logEnd
	state    wal.HardState // the term, the vote and the commit index
}

// planReplica plans the restoration of copies[0], the damaged host's own replica. If the replica cannot be restored,
// the error says why, and the plan describes a failed attempt.
//
// The other hosts may have compacted the entries that follow the host's own snapshot, so the snapshot of each copy is
// tried in turn. Normally the first success wins. With AcceptLoss, the attempt that reaches furthest wins.
func (r *Repair) planReplica(copies []*storedReplica) (best *replicaPlan, bestErr error) {
	for _, from := range copies {
		plan, err := r.planFrom(from, copies)
		if err == nil && !r.AcceptLoss {
			return plan, nil
		}

		var better bool
		switch {
		case best == nil:
			better = true
		case err == nil:
			better = bestErr != nil || best.last.before(plan.last)
		default:
			better = errors.Is(err, ErrPossibleLoss) // the most useful error, because AcceptLoss overcomes it
		}
		if better {
			best = plan
			bestErr = err
		}
	}
	return best, bestErr
}

// planFrom is one attempt of planReplica. from is the copy whose snapshot the attempt uses.
func (r *Repair) planFrom(from *storedReplica, copies []*storedReplica) (*replicaPlan, error) {
	plan := &replicaPlan{from: from, copies: copies}
	own := copies[0]
	base, members, err := from.source.readableSnapshot(from.number)
	if err != nil {
		return plan, err
	}
	plan.snapshot = base.name
	last, membersInLog, err := plan.join(copies, base.logEnd, r.AcceptLoss)
	if err != nil {
		return plan, err
	}
	plan.last = last
	if membersInLog != nil {
		members = *membersInLog
	}

	if !members.Has(own.name) {
		return plan, errors.New("it was removed from its group")
	}
	if err := r.checkNoLoss(plan.log, copies, &members, last); err != nil {
		return plan, err
	}

	var term, committed uint64
	for _, replica := range copies {
		term = max(term, replica.state.Term, replica.readableEnd.term)
		committed = max(committed, replica.state.Committed)
	}
	// The random part makes it unlikely that two repaired hosts start in the same term.
	term += repairTermJump + r.Damaged.host.Random.Uint64()%termJump
	plan.state = wal.HardState{
		Term:      term,
		VoteTerm:  term,
		VotedFor:  []byte(own.name),
		Committed: min(committed, last.index),
	}
	return plan, nil
}

// join merges the logs of copies after snapshot into p.log (repair_join.go). It returns the last entry, and the latest
// configuration in the merged log, or nil if that log has none.
//
// It returns an error if two copies have different data for the same index and term, or if an entry is missing in all
// copies. With acceptLoss, a missing entry is no error unless it is entry 1. The log then ends before that entry.
func (p *replicaPlan) join(copies []*storedReplica, snapshot logEnd,
	acceptLoss bool) (last logEnd, members *Configuration, err error) {
	var logs []storedLog
	for _, replica := range copies {
		logs = append(logs, replica.log)
	}
	p.log = joinLogs(logs, snapshot)
	last = snapshot

	if missingIndex, found := p.log.firstGap(); found {
		// Without entry 1, no state at all would be left.
		if !acceptLoss || missingIndex == 1 {
			return last, nil, fmt.Errorf("log entry %d is in none of the directories", missingIndex)
		}
		p.log.truncateFrom(missingIndex)
	}

	for index := snapshot.index + 1; index <= p.log.LastIndex(); index++ {
		entry, err := p.log.Get(index)
		if err != nil {
			return last, nil, err
		}
		for _, log := range logs {
			other, err := log.Get(index)
			if err == nil && other.Term == entry.Term && !bytes.Equal(other.Data, entry.Data) {
				return last, nil, fmt.Errorf("log entry %d differs between directories, although one leader wrote it: "+
					"a disk has returned wrong data, or the directories are from different clusters", index)
			}
		}
		last = logEnd{term: entry.Term, index: index}
		if c, ok := configurationIn(index, raft.LogType(entry.Kind), entry.Data); ok {
			members = &c
		}
	}
	return last, members, nil
}

// checkNoLoss returns an error if entries that are not in the merged log, which ends at last, may have been
// acknowledged. With AcceptLoss it always returns nil.
func (r *Repair) checkNoLoss(log joinedLog, copies []*storedReplica, members *Configuration, last logEnd) error {
	var committed uint64
	knownEnds := 0 // the number of voters that have certainly acknowledged nothing beyond the merged log
	for _, replica := range copies {
		// The merged log ends with the most up-to-date readable entry, so only a copy's snapshot can reach further.
		if last.before(replica.readableEnd) && !r.AcceptLoss {
			return fmt.Errorf("a snapshot reaches up to entry %d, and the log before it is missing",
				replica.readableEnd.index)
		}
		committed = max(committed, replica.state.Committed)
		if !replica.knowsEnd || !members.Votes(replica.name) {
			continue
		}
		// A damaged last entry does no harm if its checksum shows that the merged log has the same entry.
		lastIsReadable := replica.readableEnd.index >= replica.lastIndex
		if lastIsReadable || replica.damagedEndMatches(log) {
			knownEnds++
		}
	}

	if r.AcceptLoss {
		return nil
	}
	if committed > last.index {
		return fmt.Errorf("%w: entry %d was committed, but the directories end at entry %d",
			ErrPossibleLoss, committed, last.index)
	}
	if voters := len(members.Voters); knownEnds <= voters/2 {
		return fmt.Errorf("%w: the directories show where the logs of %d of %d hosts ended", ErrPossibleLoss,
			knownEnds, voters)
	}
	return log.checkTermChanges(copies)
}
