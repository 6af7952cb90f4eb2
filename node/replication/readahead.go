package replication

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"chasqui/node/wal"
)

// raft reads up to 2,048 committed entries ahead of the state machine, whatever their size. A host that replays its
// logs would hold the whole journal in memory. So raft gets such entries without their data. Only the state machine and
// the transport need the data, and they read it when the entry's turn comes.

const (
	// readAheadEntries is how many entries after the last applied one always have their data.
	readAheadEntries = 4
	// readAheadEntryBytes is the size up to which later entries have their data too.
	readAheadEntryBytes = 1 << 10
)

// raftLog is the log as raft reads it.
type raftLog struct {
	*logStore
	lastApplied *atomic.Uint64
}

func (l raftLog) GetLog(index uint64, log *raft.Log) error {
	if index > l.lastApplied.Load()+readAheadEntries {
		entry, dataBytes, ok := l.describe(index)
		if ok && raft.LogType(entry.Kind) == raft.LogCommand && dataBytes > readAheadEntryBytes {
			*log = raft.Log{Index: index, Term: entry.Term, Type: raft.LogCommand}
			return nil
		}
	}
	return l.logStore.GetLog(index, log)
}

// describe is get without a read of the disk. It returns false for an entry that GetLog would not find.
func (s *logStore) describe(index uint64) (entry wal.Entry, dataBytes int, ok bool) {
	if from := s.unknownFrom.Load(); from > 0 && index >= from {
		return wal.Entry{}, 0, false
	}
	if entry, ok := s.getPending(index); ok {
		return entry, len(entry.Data), true
	}
	return s.group.Describe(index)
}

// withData returns an entry with the data that raftLog has left out. It does not change log, which raft may keep.
func (s *logStore) withData(log *raft.Log) (*raft.Log, error) {
	if log.Type != raft.LogCommand || log.Data != nil {
		return log, nil
	}
	entry, err := s.get(log.Index)
	if err == nil && entry.Term != log.Term { // a new leader has replaced it
		err = wal.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read entry %d of term %d again: %w", log.Index, log.Term, err)
	}
	whole := *log
	whole.Data = entry.Data
	whole.Extensions = checksumExtension(entry.Checksum)
	whole.AppendedAt = fromUnixNano(entry.AppendedAt)
	return &whole, nil
}

// raftFSM is the state machine as raft calls it.
type raftFSM struct {
	*fsm
	logs *logStore
}

func (f raftFSM) Apply(log *raft.Log) any {
	if f.halted.Load() {
		return errHalted
	}
	log, err := f.logs.withData(log)
	if err != nil {
		f.halted.Store(true)
		f.fail(fmt.Errorf("%s: %w", f.name, err))
		return errHalted
	}
	return f.fsm.Apply(log)
}

func (f raftFSM) Restore(r io.ReadCloser) error {
	if err := f.fsm.Restore(r); err != nil {
		return err
	}
	restored := r.(raft.ReadCloserWrapper).WrappedReadCloser().(*snapshotReader)
	restored.store.applied.Store(restored.index)
	return nil
}

// compactionLimit returns the index up to which the log may be compacted. A leader's snapshot is on the disk before it
// is restored, and stays there if its installation fails. The state machine may still have to read entries before it.
func (r *Replica) compactionLimit() uint64 {
	return min(r.snapshots.OldestIndex(), r.snapshots.applied.Load())
}
