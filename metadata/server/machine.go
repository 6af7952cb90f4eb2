package server

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// machine puts a lock around the catalog, because raft's goroutine applies commands while handlers read.
type machine struct {
	mu      sync.RWMutex // guards catalog; never held while waiting
	catalog *catalog.Catalog

	risesTo atomic.Int64 // the level to which the replica may raise the catalog; see levels.go
}

var _ replication.StateMachine = (*machine)(nil)

func newMachine() *machine { return &machine{catalog: catalog.New()} }

// Apply executes committed commands.
func (m *machine) Apply(now int64, operations [][]byte) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.catalog.Apply(now, operations)
}

// Snapshot captures the state in constant time.
func (m *machine) Snapshot() (replication.Snapshot, error) {
	m.mu.Lock() // cloning a tree changes the original's bookkeeping
	defer m.mu.Unlock()
	return m.catalog.Snapshot(), nil
}

// Restore replaces the state. Readers see the old one until the new one is complete.
func (m *machine) Restore(r io.Reader) error {
	next := m.empty()
	if err := next.Restore(r); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catalog = next
	return nil
}

// empty returns an empty catalog of the same kind.
func (m *machine) empty() *catalog.Catalog {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.catalog.NewEmpty()
}

// SetLevel sets the catalog's level.
func (m *machine) SetLevel(level int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catalog.Level = level
}

// read calls f with the catalog. f may keep records, because they are immutable.
func (m *machine) read(f func(c *catalog.Catalog)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.catalog)
}

// ReadStopped reads the catalog from the data folder of a stopped metadata host. If the folder has several replicas,
// because the loss of an earlier one was accepted, it uses the latest.
func ReadStopped(stopped *replication.Stopped) (*catalog.Catalog, replication.ReplicaProgress, error) {
	m := newMachine()
	reached, err := stopped.Read(latestReplica(stopped), m)
	return m.catalog, reached, err
}

// SalvageStopped is ReadStopped for a log with gaps. It applies the commands after a gap too. So the IDs and versions
// in the result may differ from the real ones, and changes that depend on a lost one are missing.
func SalvageStopped(stopped *replication.Stopped) (*catalog.Catalog, replication.ReplicaProgress, error) {
	m := salvagingMachine{newMachine()}
	reached, err := stopped.Read(latestReplica(stopped), m)
	return m.catalog, reached, err
}

type salvagingMachine struct{ *machine }

// Skip implements replication.Salvager. The gap may have raised the level, and later commands may need it.
func (m salvagingMachine) Skip(replication.Gap) { m.SetLevel(level.Newest) }

// latestReplica returns the number of the catalog's replica with the latest entry.
func latestReplica(stopped *replication.Stopped) uint32 {
	number, latest := uint32(groupCatalog), stopped.Latest(groupCatalog)
	for _, held := range stopped.Numbers() {
		if its := stopped.Latest(held); replicas.IsOfCatalog(held) && slices.Compare(its[:], latest[:]) > 0 {
			number, latest = held, its
		}
	}
	return number
}

// ReadStoppedShard reads a shard from the data folder of a stopped metadata host. The returned Index is 0 if the folder
// has no shard with that number. slots is the number of slots in the root.
func ReadStoppedShard(stopped *replication.Stopped, number, slots int) (*catalog.Catalog,
	replication.ReplicaProgress, error) {
	m := &machine{catalog: catalog.NewShard(number, slots)}
	reached, err := stopped.Read(replicas.GroupOfShard(number), m)
	return m.catalog, reached, err
}
