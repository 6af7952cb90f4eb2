package replication

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"chasqui/node/level"
)

// StateMachine is what a group keeps identical on all its hosts. Its methods are called from a single goroutine.
type StateMachine interface {
	// Apply executes operations in order and returns one result for each. It must depend only on the state, now and the
	// operations. now is the replicated time in milliseconds since 1970, set by the proposing leader (clock.go); it never
	// decreases. The operations' bytes are never reused, so the state may retain them. They alias their log entry, which
	// contains little else.
	Apply(now int64, operations [][]byte) []any
	// Snapshot captures the state in constant time (copy on write): no Apply runs meanwhile. What it writes must depend
	// on nothing but the state: equal states give equal bytes, on every host and after a Restore too.
	Snapshot() (Snapshot, error)
	// Restore replaces the whole state by what Snapshot.WriteTo wrote. After an error the state must not be used.
	Restore(r io.Reader) error
	// SetLevel sets the group's level, its protocol version (package level). It is called when the level rises, which
	// happens at the same log position on every host, and after each Restore. The level of a new group is 1.
	SetLevel(level int)
}

// Snapshot is a captured state. Its methods run concurrently with later Applies. Release is called when the snapshot is
// not needed any more.
type Snapshot interface {
	// Store makes durable the data that the state machine keeps in its own files, and that WriteTo only refers to. It is
	// called before WriteTo, unless the snapshot is only hashed. Data that later Applies have removed may be missing.
	Store() error
	WriteTo(w io.Writer) (int64, error)
	Release()
}

// The data of a log entry, all integers little-endian:
//
//	+---------+----------------+---------+------------+-----------+----
//	| version | proposed at ms | count   | length 1   | bytes 1   | ...
//	| 1 byte  | 8 bytes        | 4 bytes | 4 bytes    |           |
//	+---------+----------------+---------+------------+-----------+----
//
// An entry with count 0 is a read barrier. If its time is digestTime, it requests a digest: a hash of the state, which
// replicas compare (digest.go). Older versions treat it as a barrier with an old timestamp. They can be in the same
// group, and compute no digest.
//
// An entry that raises the level of the group (level.go) is shorter:
//
//	+---------------+---------+
//	| levelEntryTag | level   |
//	| 1 byte        | 4 bytes |
//	+---------------+---------+
const (
	entryVersion      = 1
	levelEntryTag     = 2
	entryHeaderBytes  = 1 + 8 + 4
	operationOverhead = 4
	digestTime        = int64(-1)
)

// digestEntry returns the data of an entry that requests a digest.
func digestEntry() []byte { return appendEntryHeader(nil, digestTime, 0) }

func appendEntryHeader(b []byte, now int64, count int) []byte {
	b = append(b, entryVersion)
	b = binary.LittleEndian.AppendUint64(b, uint64(now))
	return binary.LittleEndian.AppendUint32(b, uint32(count))
}

func appendOperation(b, operation []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(operation)))
	return append(b, operation...)
}

// decodeEntry returns the entry's time and its operations, which alias data.
func decodeEntry(data []byte) (now int64, operations [][]byte, err error) {
	if len(data) < entryHeaderBytes {
		return 0, nil, fmt.Errorf("log entry of %d bytes is shorter than its header", len(data))
	}
	if data[0] != entryVersion {
		return 0, nil, fmt.Errorf("log entry has version %d, this program reads version %d", data[0], entryVersion)
	}
	now = int64(binary.LittleEndian.Uint64(data[1:]))
	count := int(binary.LittleEndian.Uint32(data[9:]))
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

// fsm adapts a StateMachine to raft.FSM.
type fsm struct {
	name       string
	machine    StateMachine
	lastTimeMs int64 // the latest time applied; a new leader whose clock is behind must not turn time back
	// lastApplied is the index of the last entry that was applied since the last Restore, or 0. A snapshot ends there.
	// raft's applied index differs, because it also counts the no-op entries of new leaders.
	lastApplied atomic.Uint64
	// observeTime is called with lastTimeMs whenever an entry or a snapshot was applied.
	observeTime func(ms int64)
	// takeDigest is called for an entry that requests a digest, after it was applied.
	takeDigest func(index uint64, capture func() (fsmSnapshot, error))
	// audit, if not nil, is called with each applied entry and its results (Config.Audit).
	audit func(index uint64, nowMs int64, operations [][]byte, results []any)
	// level is the group's level, which only applied entries and snapshots change. supports is the range of levels that
	// this binary supports.
	level    atomic.Int64
	supports level.Range
	// persistLevel records a level in the data folder before the level takes effect. fail terminates this host.
	persistLevel func(level int) error
	fail         func(err error)
	// restoreErr is the error of the last Restore, which raft only logs.
	restoreErr error
	// halted is set once the state machine has panicked (halt.go). halt is called once, with the entry's index and the
	// panic value.
	halted atomic.Bool
	halt   func(index uint64, cause any)
	// isInstalling reports whether a leader's snapshot is being installed.
	isInstalling func() bool
	// logGrown gets a value each time that growthStep bytes were applied. It has capacity 1, or is nil.
	logGrown           chan struct{}
	growth, growthStep int64
}

// countGrowth wakes the housekeeping early under a heavy load. A log can grow by hundreds of megabytes between two of
// its checks, all of which a restart would read and apply.
func (f *fsm) countGrowth(bytes int) {
	f.growth += int64(bytes)
	if f.growth < f.growthStep {
		return
	}
	f.growth = 0
	select {
	case f.logGrown <- struct{}{}:
	default:
	}
}

// Apply applies one committed entry. It panics if the entry cannot be decoded, because this host must not continue with
// a state that differs from the others'.
func (f *fsm) Apply(log *raft.Log) any {
	defer f.lastApplied.Store(log.Index)
	f.countGrowth(len(log.Data))
	if to, ok := decodeLevel(log.Data); ok {
		if to > f.groupLevel() && f.prepareLevel(to) == nil { // checks support for it, and persists it
			f.setLevel(to)
		}
		return nil
	}
	now, operations, err := decodeEntry(log.Data)
	if err != nil {
		panic(fmt.Sprintf("%s: committed entry %d of term %d: %v", f.name, log.Index, log.Term, err))
	}
	f.lastTimeMs = max(f.lastTimeMs, now)
	f.observeTime(f.lastTimeMs)
	results, err := f.applyOperations(log.Index, operations)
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
	if now == digestTime && len(operations) == 0 {
		f.takeDigest(log.Index, f.capture)
	}
	return results
}

// levelEntry returns the data of an entry that raises the level of the group.
func levelEntry(level int) []byte {
	return binary.LittleEndian.AppendUint32([]byte{levelEntryTag}, uint32(level))
}

// decodeLevel decodes what levelEntry encoded. ok is false for other entries.
func decodeLevel(data []byte) (level int, ok bool) {
	if len(data) != 1+4 || data[0] != levelEntryTag {
		return 0, false
	}
	return int(binary.LittleEndian.Uint32(data[1:])), true
}

// StoreConfiguration implements raft.ConfigurationStore. raft stores the configuration itself, but takes no snapshot
// that ends before it. Without this method a snapshot would have to wait for a later operation.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) { f.lastApplied.Store(index) }

var _ raft.ConfigurationStore = (*fsm)(nil)
