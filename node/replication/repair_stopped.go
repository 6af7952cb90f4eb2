package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/replicas"
	"chasqui/node/wal"
)

// This file reads the replicas in the data directory of a host that is not running. The tools for export and repair use
// it to recover as much of a group as is left. A host keeps the logs of all its replicas in one journal (write-ahead
// log), where a number identifies each replica.

// Stopped gives access to the replicas of a stopped host. It replicates nothing, and modifies no replica.
type Stopped struct {
	// Damage describes the damage of the journal, or is nil. If it is not nil, the last entries of any replica may be
	// missing.
	Damage error

	host    node.Host
	journal *wal.Journal
	dir     string // has one subdirectory of snapshots for each replica
}

// OpenStopped opens the replicas whose journal is in journalDir and whose snapshots are under snapshotsDir. It returns
// node.ErrLocked if the host is running. A damaged journal is not an error, but sets Stopped.Damage. The caller must
// close the result.
func OpenStopped(host node.Host, journalDir, snapshotsDir string) (*Stopped, error) {
	journal, damage, err := wal.OpenStopped(host, journalDir)
	if err != nil {
		return nil, err
	}
	s := &Stopped{Damage: damage, host: host, journal: journal, dir: snapshotsDir}
	if len(journal.Groups()) > 0 {
		return s, nil
	}

	// The journal is empty, unreadable or missing.
	switch {
	case len(s.numbersWithSnapshots()) > 0:
		noEntries := fmt.Errorf("%s has no readable entry, so only the snapshots are left", journalDir)
		s.Damage = errors.Join(damage, noEntries)
	case errors.Is(damage, fs.ErrNotExist): // without a journal and without snapshots, there is nothing to read
		return nil, errors.Join(fmt.Errorf("open journal %s: %w", journalDir, damage), journal.Close())
	}
	return s, nil
}

// Close closes the journal, and releases its lock.
func (s *Stopped) Close() error { return s.journal.Close() }

// Numbers returns the sorted numbers of all Raft replicas in the data directory.
func (s *Stopped) Numbers() (numbers []uint32) {
	if len(s.journal.Groups()) == 0 {
		return s.numbersWithSnapshots()
	}
	for _, number := range s.journal.Groups() {
		// The journal still lists a deleted replica, but the replica has neither entries nor a directory.
		_, err := s.host.Disk.List(s.Dir(number))
		removed := s.journal.Group(number).LastIndex() == 0 && errors.Is(err, fs.ErrNotExist)
		if number < replicas.FirstNonRaftLog && !removed {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// numbersWithSnapshots returns the sorted numbers of the replicas that have a snapshot directory.
func (s *Stopped) numbersWithSnapshots() (numbers []uint32) {
	names, _ := s.host.Disk.List(s.dir) // a missing directory means that there are no snapshots
	for _, name := range names {
		number, err := strconv.ParseUint(strings.TrimPrefix(name, "group-"), 10, 32)
		if err == nil {
			numbers = append(numbers, uint32(number))
		}
	}
	slices.Sort(numbers)
	return numbers
}

// NonRaftLogs returns the non-empty logs of data that is replicated without Raft (Groups.NonRaftLog), by number.
func (s *Stopped) NonRaftLogs() map[uint32]*wal.Group {
	logs := map[uint32]*wal.Group{}
	for _, number := range s.journal.Groups() {
		if number >= replicas.FirstNonRaftLog && s.journal.Group(number).LastIndex() > 0 {
			logs[number] = s.journal.Group(number)
		}
	}
	return logs
}

// Dir returns the directory with a replica's snapshots and its state machine's files, like Groups.Dir.
func (s *Stopped) Dir(number uint32) string { return snapshotDir(s.dir, number) }

// Latest returns the term and the index of a replica's last entry, in this order, or zeros if that is unknown. Among
// several copies of a group, the copy with the highest term, and then the highest index, has the most acknowledged
// entries. Raft elects leaders by the same rule.
func (s *Stopped) Latest(number uint32) (latest [2]uint64) {
	group := s.journal.Group(number)
	if entry, err := group.Get(group.LastIndex()); err == nil {
		return [2]uint64{entry.Term, entry.Index}
	}
	if metas, err := s.snapshots(number).List(); err == nil && len(metas) > 0 {
		return [2]uint64{metas[0].Term, metas[0].Index}
	}
	return latest
}

// snapshots returns a store for reading the snapshots of a replica.
func (s *Stopped) snapshots(number uint32) *snapshotStore {
	return &snapshotStore{
		host:    s.host,
		dir:     s.Dir(number),
		limiter: &rateLimiter{clock: s.host.Clock},
		closed:  make(chan struct{}),
	}
}

// Copy identifies one replica of a group, in the data directory of a stopped host.
type Copy struct {
	*Stopped
	Number uint32
}

// ReplicaProgress says how far Stopped.Read could read a replica without a gap.
type ReplicaProgress struct {
	// Index is the index of the last entry that was read, or 0 if the data directory has no state of the replica.
	Index uint64
	// Term is the term of that entry.
	Term uint64
	// NowMs is the replicated time at that entry, in milliseconds since 1970.
	NowMs int64
	// Last is the index of the last entry that the replica is known to have had. If it is greater than Index, entries
	// after Index are damaged or missing.
	Last uint64
}

// Before reports whether p is less up-to-date than other, and may therefore lack acknowledged entries that other has.
func (p ReplicaProgress) Before(other ReplicaProgress) bool {
	return logEnd{term: p.Term, index: p.Index}.before(logEnd{term: other.Term, index: other.Index})
}

// Read loads the state of the replica with this number into machine. It restores the newest readable snapshot, and
// applies the log after it. It also applies the last entries even if the host did not know them to be committed,
// because they may have been acknowledged. others are further copies of the same group, from which Read takes entries
// that this replica has lost.
//
// Read stops at the first gap in the log. Only if machine is a Salvager does it also apply the entries after gaps. In
// both cases, reached describes the position before the first gap.
func (s *Stopped) Read(number uint32, machine StateMachine, others ...Copy) (reached ReplicaProgress, err error) {
	snapshots := s.snapshots(number)
	ownLog := s.journal.Group(number)
	metas, err := snapshots.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return reached, err
	}
	reader := newReplicaReader(number, machine)
	reader.restoreNewest(snapshots, metas)

	last := max(ownLog.LastIndex(), snapshots.highestFileIndex())
	useOwnLog := true
	if len(others) > 0 {
		logs := []storedLog{ownLog}
		for _, other := range others {
			logs = append(logs, other.journal.Group(other.Number))
		}
		merged := joinLogs(logs, reader.applied)
		last = max(last, merged.LastIndex())
		// The merged log omits entries that are not certain to belong to it. The replica's own log may have such entries,
		// and they may have been acknowledged. So at a gap, continue with that log.
		gapErr := reader.applyUntilGap(merged)
		useOwnLog = gapErr != nil
	}
	if useOwnLog {
		if err := reader.applyUntilGap(ownLog); err != nil {
			reader.readErrors = errors.Join(reader.readErrors, err)
		}
	}

	reached = ReplicaProgress{
		Index: reader.applied.index,
		Term:  reader.applied.term,
		NowMs: reader.fsm.lastTimeMs,
		Last:  max(reader.applied.index, last),
	}
	if reader.fatalErr != nil {
		return reached, reader.fatalErr
	}

	if salvager, ok := machine.(Salvager); ok {
		s.salvage(number, reader.fsm, salvager, reached, others) // applies the entries after the gap
		return reached, reader.fatalErr
	}
	if reached.Index == 0 && reached.Last > 0 { // the replica had entries, but not even the first one could be read
		return reached, fmt.Errorf("%w: the beginning of replica %d is in no snapshot that can be read",
			errors.Join(node.ErrDamaged, reader.readErrors), number)
	}
	return reached, nil
}

// replicaReader loads snapshots and entries into a state machine, without side effects on the host.
type replicaReader struct {
	fsm        *fsm
	applied    logEnd // the last entry that the state machine has
	readErrors error  // why snapshots or entries could not be read
	fatalErr   error  // set where a running replica would halt or terminate its host
}

func newReplicaReader(number uint32, machine StateMachine) *replicaReader {
	r := &replicaReader{}
	r.fsm = &fsm{
		name:         fmt.Sprintf("replica %d", number),
		machine:      machine,
		supports:     level.Supported(),
		observeTime:  func(int64) {},
		takeDigest:   func(uint64, func() (fsmSnapshot, error)) {},
		persistLevel: func(int) error { return nil },
		isInstalling: func() bool { return false },
		fail:         func(err error) { r.fatalErr = err },
		halt: func(index uint64, cause any) {
			r.fatalErr = fmt.Errorf("entry %d cannot be applied: %v", index, cause)
		},
	}
	r.fsm.level.Store(1) // until a snapshot or an entry raises the level
	return r
}

// restoreNewest restores the newest snapshot in metas that can be read, if there is one.
func (r *replicaReader) restoreNewest(snapshots *snapshotStore, metas []*raft.SnapshotMeta) {
	for _, meta := range metas {
		_, content, err := snapshots.Open(meta.ID)
		if err == nil {
			err = errors.Join(r.fsm.Restore(content), content.Close())
		}
		if err == nil {
			r.applied = logEnd{term: meta.Term, index: meta.Index}
			return
		}
		r.readErrors = errors.Join(r.readErrors, err)
	}
}

// applyUntilGap applies the entries of log that follow r.applied. It stops at the end of the log, after a fatal error,
// or at an entry that cannot be read. In the last case it returns the error of that read.
func (r *replicaReader) applyUntilGap(log logWithGaps) error {
	for r.applied.index < log.LastIndex() && r.fatalErr == nil {
		entry, err := log.Get(r.applied.index + 1)
		if err != nil {
			return err
		}
		if raft.LogType(entry.Kind) == raft.LogCommand {
			r.fsm.Apply(&raft.Log{Index: entry.Index, Term: entry.Term, Data: entry.Data})
		}
		r.applied = logEnd{term: entry.Term, index: entry.Index}
	}
	return nil
}
