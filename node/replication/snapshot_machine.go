package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// This file connects the state machine's snapshots to Raft. Besides the state, a snapshot must preserve the group's
// replicated time (clock.go) and its level, which is its protocol version (level.go). They form the head of the
// snapshot's contents:
//
//	negated level(8), omitted if the level is 1 | time in ms(8) | history (rejoin_history.go) | the state machine's data
//
// The time is never negative, so the sign of the first number shows whether the level is present.

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct {
	snapshot Snapshot
	timeMs   int64
	level    int
	history  termHistory
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.capture()
	if err != nil {
		return nil, err
	}
	return s, nil
}

// capture captures the state, the replicated time and the level.
func (f *fsm) capture() (fsmSnapshot, error) {
	if f.halted.Load() {
		return fsmSnapshot{}, errHalted
	}
	s, err := f.machine.Snapshot()
	return fsmSnapshot{snapshot: s, timeMs: f.lastTimeMs, level: f.groupLevel(), history: f.publishHistory()}, err
}

// publishHistory returns a copy of the history, which snapshotHistory returns from now on.
func (f *fsm) publishHistory() termHistory {
	history := slices.Clone(f.history)
	f.publishedHistory.Store(&history)
	return history
}

// snapshotHistory returns the history as of the last capture or Restore. It may be called concurrently.
func (f *fsm) snapshotHistory() termHistory {
	if history := f.publishedHistory.Load(); history != nil {
		return *history
	}
	return nil
}

// Restore implements raft.FSM. If it fails at startup, Raft tries an older snapshot. If it fails while a leader's
// snapshot is being installed, Raft would apply further entries to the partly restored state, and could even lead with
// it. In that case the host terminates, so that it restarts from its disk.
func (f *fsm) Restore(r io.ReadCloser) error {
	f.restoreErr = f.restore(r)
	if f.restoreErr != nil && f.isInstalling() {
		f.fail(fmt.Errorf("install a snapshot: %w", f.restoreErr))
	}
	return f.restoreErr
}

func (f *fsm) restore(r io.Reader) error {
	groupLevel, timeMs, err := readHead(r)
	if err != nil {
		return fmt.Errorf("read the time of the snapshot: %w", err)
	}
	// Record the level in the data directory, and check that this binary supports it.
	if err := f.prepareLevel(groupLevel); err != nil {
		return err
	}
	history, err := readHistory(r, groupLevel)
	if err != nil {
		return fmt.Errorf("read the history of the snapshot: %w", err)
	}
	if err := f.machine.Restore(r); err != nil {
		return fmt.Errorf("restore %s: %w", f.name, err)
	}
	f.history = history
	f.publishHistory()
	f.lastApplied.Store(0) // 0 means that no entry has been applied since the last restore
	f.lastTimeMs = timeMs
	f.observeTime(f.lastTimeMs)
	f.setLevel(groupLevel)
	return nil
}

// Persist writes the snapshot to sink. Raft then closes the sink, or cancels it after an error.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.snapshot.Store() // makes the state machine's own files durable
	fileSink, isFile := sink.(*snapshotSink)
	if isFile {
		// Record that the state machine has applied all entries up to the snapshot's index. The log is never compacted beyond
		// this value (compactionLimit).
		fileSink.store.appliedIndex.Store(fileSink.index)
	}
	if isFile && errors.Is(err, node.ErrDiskFull) {
		// On a full disk, the snapshot's file has taken over the reserved space (disk_reserve.go). Release the unused
		// part, so that the state machine can store its own files.
		err = fileSink.file.Truncate(fileSink.offset)
		if err == nil {
			err = s.snapshot.Store()
		}
	}
	if err != nil {
		return err
	}

	if _, err := sink.Write(s.head()); err != nil {
		return err
	}
	if err := s.history.write(sink, s.level); err != nil {
		return err
	}
	_, err = s.snapshot.WriteTo(sink)
	return err
}

// Release implements raft.FSMSnapshot.
func (s fsmSnapshot) Release() { s.snapshot.Release() }

// head encodes the level and the time.
func (s fsmSnapshot) head() []byte {
	var head []byte
	if s.level > 1 {
		head = binary.LittleEndian.AppendUint64(head, uint64(-int64(s.level)))
	}
	return binary.LittleEndian.AppendUint64(head, uint64(s.timeMs))
}

// readHead decodes the level and the time at the beginning of a snapshot's contents.
func readHead(r io.Reader) (level int, timeMs int64, err error) {
	level = 1
	var buf [8]byte
	for {
		if _, err := io.ReadFull(r, buf[:]); err != nil {
			return 0, 0, err
		}
		number := int64(binary.LittleEndian.Uint64(buf[:]))
		followsLevel := level > 1
		if number >= 0 || followsLevel { // the number is the time
			return level, number, nil
		}
		level = int(-number) // the next iteration reads the time
	}
}
