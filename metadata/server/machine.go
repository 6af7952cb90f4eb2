package server

import (
	"io"
	"sync"
	"sync/atomic"

	"chasqui/metadata/catalog"
	"chasqui/node/replication"
)

// machine is the Raft state machine of a metadata host. It wraps the catalog (the table of queues, hosts and slots) in
// a lock, because Raft's goroutine applies commands while RPC handlers read.
type machine struct {
	mu      sync.RWMutex // guards catalog; never held while waiting
	catalog *catalog.Catalog

	// targetLevel is the level (protocol version) to which the replica may raise the catalog, or 0 if it must not rise.
	// levels.go sets it, and the replica polls it while it is the leader.
	targetLevel atomic.Int64
}

var _ replication.StateMachine = (*machine)(nil)

// newMachine returns the state machine of an empty catalog. It has the first level, because a Raft log may begin with
// commands of the first release, which wrote no level entry.
func newMachine(empty *catalog.Catalog) *machine {
	empty.SetLevel(catalog.FirstLevel)
	return &machine{catalog: empty}
}

// Apply executes committed commands, and returns a *catalog.Result for each. now is the time that the leader wrote into
// the log entry, in ms since 1970.
func (m *machine) Apply(now int64, operations [][]byte) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.catalog.Apply(now, operations)
}

// Snapshot captures the state in constant time.
func (m *machine) Snapshot() (replication.Snapshot, error) {
	m.mu.Lock() // a write lock, because a copy-on-write clone of a B-tree also modifies the original
	defer m.mu.Unlock()
	return m.catalog.Snapshot(), nil
}

// Restore replaces the state with a snapshot. Readers see the old state until the new one is complete.
func (m *machine) Restore(r io.Reader) error {
	restored := m.newEmptyCatalog()
	if err := restored.Restore(r); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catalog = restored
	return nil
}

// newEmptyCatalog returns an empty catalog of the same kind as the current one: the main catalog, or the same shard.
func (m *machine) newEmptyCatalog() *catalog.Catalog {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.catalog.NewEmpty()
}

// SetLevel sets the catalog's level.
func (m *machine) SetLevel(level int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catalog.SetLevel(level)
}

// timeJumpCommand implements replication.Config.OnTimeJump.
func (m *machine) timeJumpCommand(jumpMs int64) []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	command := catalog.TimeJump(jumpMs)
	if command == nil || m.catalog.Level() < command.Level() {
		return nil
	}
	return command.Encode()
}

// read calls f with the catalog, under the read lock. f must not block. It may keep the records that it gets from the
// catalog, because they are immutable.
func (m *machine) read(f func(c *catalog.Catalog)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.catalog)
}
