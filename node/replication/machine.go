package replication

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"chasqui/node/level"
	"chasqui/node/wakeup"
)

// This file has the interface that a replicated state machine implements, the format of log entries, and the adapter
// that applies committed entries to the state machine.

// StateMachine is the state that a group keeps identical on all its replicas. Its methods are called from a single
// goroutine.
type StateMachine interface {
	// Apply executes operations in order and returns one result for each. It must be deterministic: it may depend only
	// on the state and its arguments. now is the replicated time in milliseconds since 1970, which the proposing leader
	// has set (clock.go). It never decreases.
	//
	// The bytes of the operations are never reused, so the state may retain them. Retaining one operation keeps the
	// memory of its log entry alive.
	Apply(now int64, operations [][]byte) []any
	// Snapshot captures the state. It must take constant time (copy on write), because no Apply runs meanwhile. The
	// serialized snapshot must depend only on the state: equal states must give equal bytes on every host, also after a
	// Restore.
	Snapshot() (Snapshot, error)
	// Restore replaces the entire state with the data that Snapshot.WriteTo has written. After an error the state must
	// not be used.
	Restore(r io.Reader) error
	// SetLevel sets the group's level, which is its protocol version (package level). It is called after each Restore,
	// and whenever the level is raised, which happens at the same log position on every replica. The level of a new
	// group is 1.
	SetLevel(level int)
}

// Snapshot is a captured state. Its methods run concurrently with later calls of StateMachine.Apply.
type Snapshot interface {
	// Store makes the state machine's own files durable. These files hold data that WriteTo only refers to. Store is
	// called before WriteTo, unless the snapshot is only hashed. It may omit data that later operations have removed.
	Store() error
	// WriteTo serializes the captured state.
	WriteTo(w io.Writer) (int64, error)
	// Release is called when the snapshot is no longer needed.
	Release()
}

// The data of a log entry is a batch of operations. All integers are little-endian:
//
//	+---------+----------------+---------+------------+-----------+----
//	| version | proposed at ms | count   | length 1   | bytes 1   | ...
//	| 1 byte  | 8 bytes        | 4 bytes | 4 bytes    |           |
//	+---------+----------------+---------+------------+-----------+----
//
// An entry with count 0 is a read barrier. If its time is the special value digestTime (-1), it also requests a digest:
// a hash of the state, which the replicas compare (health_digest.go).
//
// An entry that raises the level of the group (level.go) has a different format:
//
//	+---------------+---------+
//	| levelEntryTag | level   |
//	| 1 byte        | 4 bytes |
//	+---------------+---------+
const (
	entryVersion      = 1
	levelEntryTag     = 2
	entryHeaderBytes  = 1 + 8 + 4
	operationOverhead = 4 // the length field of an operation
	digestTime        = int64(-1)
)

func appendEntryHeader(b []byte, now int64, count int) []byte {
	b = append(b, entryVersion)
	b = binary.LittleEndian.AppendUint64(b, uint64(now))
	return binary.LittleEndian.AppendUint32(b, uint32(count))
}

func appendOperation(b, operation []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(operation)))
	return append(b, operation...)
}

// decodeEntry returns the time and the operations of an entry. The operations alias data.
func decodeEntry(data []byte) (now int64, operations [][]byte, err error) {
	if len(data) < entryHeaderBytes {
		return 0, nil, fmt.Errorf("log entry of %d bytes is shorter than its header", len(data))
	}
	if data[0] != entryVersion {
		return 0, nil, fmt.Errorf("log entry has version %d, this binary reads version %d", data[0], entryVersion)
	}

	now = int64(binary.LittleEndian.Uint64(data[1:]))
	count := int(binary.LittleEndian.Uint32(data[9:])) // after the version and the time
	rest := data[entryHeaderBytes:]
	if count > len(rest)/operationOverhead {
		return 0, nil, fmt.Errorf("log entry claims %d operations in %d bytes", count, len(rest))
	}

	operations = make([][]byte, count)
	for i := range operations {
		if len(rest) < operationOverhead {
			return 0, nil, fmt.Errorf("log entry ends before operation %d of %d", i, count)
		}
		n := binary.LittleEndian.Uint32(rest)
		rest = rest[operationOverhead:]
		if uint64(n) > uint64(len(rest)) {
			return 0, nil, fmt.Errorf("operation %d of %d claims %d bytes, %d are left", i, count, n, len(rest))
		}
		operations[i] = rest[:n:n]
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return 0, nil, fmt.Errorf("log entry has %d bytes after its last operation", len(rest))
	}
	return now, operations, nil
}

// digestEntry returns the data of an entry that requests a digest.
func digestEntry() []byte { return appendEntryHeader(nil, digestTime, 0) }

// levelEntry returns the data of an entry that raises the level of the group.
func levelEntry(level int) []byte {
	return binary.LittleEndian.AppendUint32([]byte{levelEntryTag}, uint32(level))
}

// decodeLevel returns the level in an entry from levelEntry. ok is false for all other entries.
func decodeLevel(data []byte) (level int, ok bool) {
	if len(data) != 1+4 || data[0] != levelEntryTag { // the tag and the level
		return 0, false
	}
	return int(binary.LittleEndian.Uint32(data[1:])), true
}

// fsm adapts a StateMachine to raft.FSM. Its Snapshot and Restore methods are in snapshot_machine.go.
type fsm struct {
	name    string
	machine StateMachine
	// lastTimeMs is the latest timestamp of all applied entries. A new leader whose clock is behind cannot lower it.
	lastTimeMs int64
	// lastApplied is the index of the last entry that was applied since the last Restore, or 0. A snapshot that is
	// taken now ends at this index. Raft's applied index can be higher, because it also counts the no-op entries of new
	// leaders.
	lastApplied atomic.Uint64
	// history has the latest terms of the applied commands (rejoin_history.go). publishedHistory is a copy for other
	// goroutines, from the last capture or Restore.
	history          termHistory
	publishedHistory atomic.Pointer[termHistory]
	// observeTime is called with lastTimeMs whenever an entry or a snapshot is applied.
	observeTime func(ms int64)
	// takeDigest is called after an entry that requests a digest has been applied.
	takeDigest func(index uint64, capture func() (fsmSnapshot, error))
	// audit, if not nil, is called with each applied entry and its results (Config.Audit).
	audit func(index uint64, nowMs int64, operations [][]byte, results []any)

	// level is the group's level. Only applied entries and restored snapshots change it.
	level atomic.Int64
	// supports is the range of levels that this binary supports.
	supports level.Range
	// persistLevel records a level in the data directory, before the level takes effect.
	persistLevel func(level int) error

	// fail terminates the host.
	fail func(err error)
	// restoreErr is the error of the last Restore. It is kept here because hashicorp/raft only logs it.
	restoreErr error
	// halted is set once the state machine has panicked (halt.go), or an entry could not be read for it.
	halted atomic.Bool
	// halt is called once after such a panic, with the entry's index and the panic value.
	halt func(index uint64, cause any)
	// isInstalling reports whether a leader's snapshot is being installed.
	isInstalling func() bool

	// logGrown is signalled each time that growthStep bytes of entries have been applied. It may be nil.
	logGrown   wakeup.Signal
	growthStep int64
	growth     int64 // bytes applied since the last signal
}

// Apply applies one committed entry, and returns the results of its operations. It panics if the entry cannot be
// decoded, because this replica must not continue with a state that differs from that of the others.
func (f *fsm) Apply(log *raft.Log) any {
	defer f.lastApplied.Store(log.Index)
	if f.groupLevel() >= historiesLevel { // so that all replicas begin their histories with the same command
		f.history = f.history.add(log)
	}
	f.countGrowth(len(log.Data))
	if newLevel, ok := decodeLevel(log.Data); ok {
		// prepareLevel persists the level, and terminates the host if this binary does not support the level.
		if newLevel > f.groupLevel() && f.prepareLevel(newLevel) == nil {
			f.setLevel(newLevel)
		}
		return nil
	}

	now, operations, err := decodeEntry(log.Data)
	if err != nil {
		panic(fmt.Sprintf("%s: committed entry %d of term %d: %v", f.name, log.Index, log.Term, err))
	}
	f.lastTimeMs = max(f.lastTimeMs, now)
	f.observeTime(f.lastTimeMs)
	results, err := f.applyOperations(log.Index, operations) // calls StateMachine.Apply, and turns a panic into err
	if err != nil {
		return err
	}
	if len(results) != len(operations) {
		panic(fmt.Sprintf("%s: entry %d has %d operations and got %d results", f.name, log.Index, len(operations),
			len(results)))
	}

	if f.audit != nil && len(operations) > 0 {
		f.audit(log.Index, f.lastTimeMs, operations, results)
	}
	requestsDigest := now == digestTime && len(operations) == 0
	if requestsDigest {
		f.takeDigest(log.Index, f.capture)
	}
	return results
}

// countGrowth counts applied bytes, and wakes the housekeeping task early so that it can take a snapshot. Under heavy
// load, the log can grow by hundreds of megabytes between two regular checks, and a restart would have to replay them
// all.
func (f *fsm) countGrowth(bytes int) {
	f.growth += int64(bytes)
	if f.growth < f.growthStep {
		return
	}
	f.growth = 0
	f.logGrown.Notify()
}

// StoreConfiguration implements raft.ConfigurationStore. It stores nothing, because Raft keeps the configuration
// itself.
//
// hashicorp/raft counts a configuration entry as applied only if the FSM implements this method. It also refuses a
// snapshot that ends before the latest configuration entry. So without this method, no snapshot could be taken after a
// membership change until the next operation.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) { f.lastApplied.Store(index) }

var _ raft.ConfigurationStore = (*fsm)(nil)
