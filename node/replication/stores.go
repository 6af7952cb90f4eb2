package replication

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/wal"
)

// logStore lets raft keep its log in a group of the journal. Its methods may be called concurrently: raft compacts the
// log while it appends to it.
//
// raft replicates an entry only after StoreLogs has returned. So the store hands entries to the journal and does not
// wait, unless the group has a single voter. The disks of the leader and its followers then work at the same time
// (gate.go says why nothing is lost). Until entries are durable, readers get them from this store.
type logStore struct {
	group *wal.Group
	// oldestSnapshot returns the index of the oldest snapshot kept, 0 without one. Entries behind it are not needed
	// even if every newer snapshot turns out unreadable (hashicorp/raft #85: without them the host could not start).
	oldestSnapshot func() uint64
	// members learns of the configurations in the log.
	members *members
	// initialScanDone is set when raft has read the whole log behind its snapshot, as it does when it starts. From then
	// on, an entry that is read may have been cut off meanwhile, and only those that are stored teach members.
	initialScanDone atomic.Bool
	// checkTruncate returns an error if the entries from an index on must not be removed. all says that these are all
	// entries. If keep is nil, all may be removed.
	checkTruncate func(from uint64, all bool) error

	// writeMu is held while the log is changed, so that the log does not grow between DeleteRange's look at it and the
	// removal.
	writeMu fifoLock
	// the disk was full while several entries were stored. Some may be in the log, and raft does not know of them. Guarded
	// by changing.
	partialAppend bool

	mu      sync.RWMutex    // guards pending
	pending []pendingAppend // oldest first; each follows the one before, and the first what is durable
}

// pendingAppend are entries that the journal has taken and that may not be durable yet.
type pendingAppend struct {
	entries []wal.Entry
	write   *wal.Pending
}

func (u *pendingAppend) first() uint64 { return u.entries[0].Index }
func (u *pendingAppend) last() uint64  { return u.entries[len(u.entries)-1].Index }

var (
	_ raft.LogStore          = (*logStore)(nil)
	_ raft.MonotonicLogStore = (*logStore)(nil)
)

func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.RLock() // entries that become durable meanwhile stay in pending, so one of the two has them
	defer s.mu.RUnlock()
	if first := s.group.FirstIndex(); first > 0 || len(s.pending) == 0 {
		return first, nil
	}
	return s.pending[0].first(), nil
}

func (s *logStore) LastIndex() (uint64, error) { return s.lastIndex(), nil }

// lastIndex returns the index of the last entry, durable or not; 0 when there is none.
func (s *logStore) lastIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if n := len(s.pending); n > 0 {
		return s.pending[n-1].last()
	}
	return s.group.LastIndex()
}

// IsMonotonic makes raft empty the log when a snapshot is installed, instead of leaving a gap or, worse, an entry at
// the snapshot's index that conflicts with it (hashicorp/raft #697).
func (s *logStore) IsMonotonic() bool { return true }

func (s *logStore) GetLog(index uint64, log *raft.Log) error {
	entry, err := s.get(index)
	if errors.Is(err, wal.ErrNotFound) {
		return raft.ErrLogNotFound
	}
	if err != nil {
		return err
	}
	if !s.initialScanDone.Load() {
		if c, ok := configurationIn(index, raft.LogType(entry.Kind), entry.Data); ok {
			s.members.record(c)
		}
	}
	log.Index, log.Term, log.Type = entry.Index, entry.Term, raft.LogType(entry.Kind)
	log.Data, log.Extensions = entry.Data, checksumExtension(entry.Checksum)
	log.AppendedAt = fromUnixNano(entry.AppendedAt)
	return nil
}

// get returns an entry, durable or not. Errors are those of wal.Group.Get.
func (s *logStore) get(index uint64) (wal.Entry, error) {
	if entry, ok := s.getPending(index); ok {
		return entry, nil
	}
	return s.group.Get(index)
}

func (s *logStore) getPending(index uint64) (wal.Entry, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := range s.pending {
		if u := &s.pending[i]; index >= u.first() && index <= u.last() {
			return u.entries[index-u.first()], true
		}
	}
	return wal.Entry{}, false
}

func (s *logStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs hands entries of raft to the journal, on leaders and followers. It does not wait for the disk, because
// their acknowledgements do (gate.go). Only if the group has a single voter before or after them are they durable on
// return.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	entries := make([]wal.Entry, len(logs))
	gated := len(s.members.latest().Voters) > 1
	var configurations []Configuration
	for i, l := range logs {
		if c, ok := configurationIn(l.Index, l.Type, l.Data); ok {
			configurations = append(configurations, c)
			gated = gated && len(c.Voters) > 1
		}
		if n := len(l.Extensions); n != 0 && n != checksumBytes {
			return fmt.Errorf("log entry %d carries an extension of %d bytes; none but a checksum of %d is expected", l.Index, n,
				checksumBytes)
		}
		entries[i] = wal.Entry{
			Index: l.Index, Term: l.Term, Kind: uint8(l.Type), AppendedAt: unixNano(l.AppendedAt),
			Data: l.Data, Checksum: checksumOf(l),
		}
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.partialAppend && entries[0].Index <= s.lastIndex() {
		first, err := s.FirstIndex()
		if err == nil {
			err = s.truncateFrom(first, entries[0].Index)
		}
		if err != nil {
			return fmt.Errorf("remove entries of which raft does not know: %w", err)
		}
	}
	err := s.append(entries, gated)
	s.partialAppend = errors.Is(err, node.ErrDiskFull) && (s.partialAppend || len(entries) > 1)
	if len(entries) == 1 && len(configurations) == 0 && errors.Is(err, node.ErrDiskFull) {
		return fmt.Errorf("%w: %w", errNotStored, err)
	}
	if err != nil {
		return err
	}
	for _, c := range configurations {
		s.members.record(c)
	}
	return nil
}

// errNotStored means that an entry is in no log: not in this one, because the journal stores one entry whole or not at
// all, and not in others, because raft stores an entry before it sends it. Of several entries the first ones may be
// stored, and of a change of the members raft remembers that it has begun (change.go).
var errNotStored = errors.New("the entry is not stored")

// append hands entries to the journal. It waits until they are durable, unless gated says that their acknowledgements
// do (gate.go).
func (s *logStore) append(entries []wal.Entry, gated bool) error {
	var pending *wal.Pending
	var err error
	if gated {
		pending, err = s.group.AppendAsync(entries)
	} else {
		err = s.group.Append(entries)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropDurableLocked() // also after an error: only the journal knows how many entries it has stored
	if err != nil {
		return err
	}
	if pending != nil {
		s.pending = append(s.pending, pendingAppend{entries, pending})
	}
	return nil
}

// dropDurableLocked forgets the pending entries that readers find in the journal by now.
func (s *logStore) dropDurableLocked() {
	n := 0
	for n < len(s.pending) && s.pending[n].write.Durable() {
		n++
	}
	s.pending = slices.Delete(s.pending, 0, n)
}

// lastPending returns the last append that may not be durable, nil if there is none. When it is durable, so is every
// entry that the store holds at the time of the call.
func (s *logStore) lastPending() *wal.Pending {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if n := len(s.pending); n > 0 {
		return s.pending[n-1].write
	}
	return nil
}

// flush waits until every entry that the store holds is durable.
func (s *logStore) flush() error {
	if newest := s.lastPending(); newest != nil {
		return newest.Wait()
	}
	return nil
}

// DeleteRange removes a prefix (compaction after a snapshot), a suffix (entries that conflict with the leader's) or
// everything (after a snapshot was installed). raft asks for nothing else.
func (s *logStore) DeleteRange(lo, hi uint64) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last := s.lastIndex()
	switch {
	case last == 0 || hi < first || lo > last:
		return nil
	case hi >= last:
		if s.checkTruncate != nil {
			if err := s.checkTruncate(lo, lo <= first); err != nil {
				return err
			}
		}
		return s.truncateFrom(first, lo)
	case lo <= first:
		return s.group.CompactTo(min(hi, s.oldestSnapshot()))
	default:
		return fmt.Errorf("delete entries %d to %d out of %d to %d: a hole in the log", lo, hi, first, last)
	}
}

// compactAll removes all entries, because a snapshot has them.
func (s *logStore) compactAll() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.drainPending(); err != nil {
		return err
	}
	return s.group.CompactTo(s.lastIndex())
}

// compact removes the entries that the oldest snapshot covers, except for the last keep entries of the log.
func (s *logStore) compact(keep uint64) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if last := s.lastIndex(); last > keep {
		return s.group.CompactTo(min(last-keep, s.oldestSnapshot()))
	}
	return nil
}

// drainPending waits until the journal has all entries, and forgets those that were pending.
func (s *logStore) drainPending() error {
	if err := s.flush(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropDurableLocked()
	return nil
}

// truncateFrom removes all entries from an index on. It first waits until all entries are durable, because then the
// journal has all of them.
func (s *logStore) truncateFrom(first, from uint64) error {
	if err := s.drainPending(); err != nil {
		return err
	}
	all := from <= first
	var err error
	if all {
		err = s.group.Reset()
	} else {
		err = s.group.TruncateAfter(from - 1)
	}
	if err == nil {
		s.members.truncateFrom(from, all)
	}
	return err
}

// unixNano and fromUnixNano keep the zero time zero, which raft uses for "not known".
func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromUnixNano(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

// configurationIn returns the configuration in a log entry. ok is false if the entry is of another type.
func configurationIn(index uint64, entry raft.LogType, data []byte) (c Configuration, ok bool) {
	if entry != raft.LogConfiguration {
		return c, false
	}
	return configurationOf(index, raft.DecodeConfiguration(data)), true
}

// latest returns the configuration that counts. Its Committed is not set. The caller must not change it.
func (m *members) latest() *Configuration { return m.newest.Load() }
