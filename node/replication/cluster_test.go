package replication

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// patience bounds the wait for something that must happen soon. Only a test that fails waits for so long.
const patience = time.Minute

// runVirtual is t.Run in virtual time. Every test that starts a replica runs in virtual time, on a network and disks in
// memory. If such a test hangs, a goroutine waits for a sync.Mutex whose holder waits for time to pass: see fifoLock.
func runVirtual(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// shortRunsOnly skips a case of a table with -short, unless it is among the kept cases.
func shortRunsOnly(t *testing.T, name string, kept ...string) {
	t.Helper()
	if testing.Short() && !slices.Contains(kept, name) {
		t.Skip("each case simulates minutes of a cluster, so -short runs a sample")
	}
}

// hostOn returns a host that has a disk, and a network to itself.
func hostOn(t *testing.T, disk node.Disk) node.Host {
	host := nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
	host.Disk = disk
	return host
}

// emptyHost is hostOn with an empty disk.
func emptyHost(t *testing.T) node.Host { return hostOn(t, memdisk.New()) }

// logMachine is a state machine that keeps every operation in order; the result is its position.
type logMachine struct {
	mu         sync.Mutex
	operations []string
	lastNow    int64
	level      int
	levels     []int // the level at which each operation was applied since the start
	unrestored error // of every Restore; it leaves nothing of the state
	restored   int   // times
	// restores takes this long for each MiB.
	restores time.Duration
	fault    string   // an operation that it cannot apply
	held     fifoLock // Apply waits while a test holds it
}

func (m *logMachine) Apply(now int64, operations [][]byte) []any {
	m.held.RLock()
	defer m.held.RUnlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if now < m.lastNow {
		panic(fmt.Sprintf("time ran back from %d to %d", m.lastNow, now))
	}
	m.lastNow = now
	results := make([]any, len(operations))
	for i, o := range operations {
		if m.fault != "" && m.fault == string(o) {
			panic("index out of range")
		}
		m.operations = append(m.operations, string(o))
		m.levels = append(m.levels, m.level)
		results[i] = len(m.operations)
	}
	return results
}

func (m *logMachine) Snapshot() (Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return logSnapshot(m.operations[:len(m.operations):len(m.operations)]), nil
}

func (m *logMachine) Restore(r io.Reader) error {
	var all []byte
	for part, err := make([]byte, 1<<20), error(nil); err == nil; {
		var n int
		if n, err = io.ReadFull(r, part); err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return err
		}
		all = append(all, part[:n]...)
		if m.restores > 0 {
			time.Sleep(m.restores)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restored++
	m.operations = nil
	if m.unrestored != nil {
		return m.unrestored
	}
	for len(all) > 0 {
		n := binary.LittleEndian.Uint32(all)
		m.operations = append(m.operations, string(all[4:4+n]))
		all = all[4+n:]
	}
	return nil
}

func (m *logMachine) SetLevel(level int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.level = level
}

func (m *logMachine) list() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]string(nil), m.operations...)
}

type logSnapshot []string

func (s logSnapshot) WriteTo(w io.Writer) (int64, error) {
	var total int64
	for _, o := range s {
		n, err := w.Write(append(binary.LittleEndian.AppendUint32(nil, uint32(len(o))), o...))
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func (s logSnapshot) Release() {}

func (s logSnapshot) Store() error { return nil }

// latency is how long bytes take from one host to another. Without it every operation would end in the instant in which
// it began, and no fault would meet an operation on its way.
const latency = 100 * time.Microsecond

// testHost is one host of a test cluster; it can be stopped and started again on its disk.
type testHost struct {
	t       *testing.T
	id      string
	disk    node.Disk
	cluster *testCluster
	address atomic.Value // string
	network *nodetest.FaultyNetwork
	lines   nodetest.Output

	guard  rpc.Guard   // of its server; nil for none
	rejoin bool        // start with Config.Rejoin
	newest int         // the newest level that its program supports; 0 means that of this program
	number uint32      // Config.Replica; the host then waits to be added
	fail   func(error) // instead of ending the test
	damage error       // of its machine, which can restore no snapshot
	// restores and fault are passed to its machine.
	restores time.Duration
	fault    string
	// clockAhead is the error of its wall clock.
	clockAhead time.Duration
	preferred  bool // start with Config.Preferred, which host-0 always has

	running bool
	tasks   *node.Tasks
	server  *rpc.Server
	client  *rpc.Client
	journal *wal.Journal
	node    *Groups
	replica *Replica
	machine *logMachine
}

type skewedClock struct {
	node.Clock
	ahead time.Duration
}

func (c skewedClock) Now() time.Time { return c.Clock.Now().Add(c.ahead) }

// skewedContext has its deadline in the time of a skewedClock.
type skewedContext struct {
	context.Context
	ahead time.Duration
}

func (c skewedContext) Deadline() (time.Time, bool) {
	deadline, ok := c.Context.Deadline()
	return deadline.Add(c.ahead), ok
}

// withTimeout returns the context of a caller on this host. As in a real process, its deadline comes from the clock
// with which the replica compares it.
func (h *testHost) withTimeout(timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	return skewedContext{Context: ctx, ahead: h.clockAhead}, cancel
}

type testCluster struct {
	cfg     Config
	network nodetest.MemoryNetwork
	far     atomic.Bool // a round trip takes farTrip

	mu    sync.Mutex // guards hosts while some run
	hosts []*testHost
	made  int // how many there ever were
}

// all returns the hosts of the moment.
func (c *testCluster) all() []*testHost {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.hosts)
}

// defaultTimings is for tests that let much virtual time pass, in which each heartbeat and check costs CPU time.
func defaultTimings() Config {
	cfg := DefaultConfig()
	cfg.GroupID, cfg.Name = 7, "test"
	cfg.BatchBytesMax = 128 << 10
	return cfg
}

// withLargeBatches lets a cluster take operations of 1 MiB. Its journals then have segments of 4 MiB, and not 512 KiB.
func withLargeBatches(cfg Config) Config {
	cfg.BatchBytesMax = DefaultConfig().BatchBytesMax
	return cfg
}

func testConfig() Config {
	cfg := defaultTimings()
	cfg.HeartbeatTimeout = 150 * time.Millisecond
	cfg.CommitTimeout = 50 * time.Millisecond
	cfg.CheckInterval = 20 * time.Millisecond
	return cfg
}

func newTestCluster(t *testing.T, size int, cfg Config) *testCluster {
	c := layTestCluster(t, size, cfg)
	for _, h := range c.hosts {
		h.start()
	}
	return c
}

// layTestCluster is newTestCluster whose hosts are not started.
func layTestCluster(t *testing.T, size int, cfg Config) *testCluster {
	c := &testCluster{cfg: cfg, made: size}
	for i := range size {
		h := &testHost{t: t, id: fmt.Sprintf("host-%d", i), disk: memdisk.New(), cluster: c}
		h.address.Store("")
		c.hosts = append(c.hosts, h)
		c.cfg.Members = append(c.cfg.Members, Member{ID: h.id})
	}
	return c
}

func (h *testHost) start() {
	h.t.Helper()
	host := nodetest.MemoryHost(h.t, h.id, &h.cluster.network)
	host.Disk = h.disk
	host.Clock = skewedClock{Clock: host.Clock, ahead: h.clockAhead}
	if h.fail != nil {
		host.Fail = h.fail
	}
	h.network = &nodetest.FaultyNetwork{Network: host.Network, ReceiveDelay: func(string) time.Duration {
		if h.cluster.far.Load() {
			return farTrip / 2
		}
		return latency
	}}
	host.Network = h.network
	if h.fault != "" { // its panic must not fail the test
		host.Log = slog.New(slog.DiscardHandler)
	}
	host.Log = slog.New(slog.NewMultiHandler(host.Log.Handler(), slog.NewJSONHandler(&h.lines, nil)))
	h.tasks = host.Tasks
	journalConfig := wal.DefaultConfig()
	// As small as the batches permit, because each start fills or reads whole segments.
	journalConfig.SegmentBytes, journalConfig.WriteDeadline = 4*int64(h.cluster.cfg.BatchBytesMax), patience
	var err error
	h.journal, err = wal.Open(host, "journal", journalConfig)
	require.NoError(h.t, err)
	h.server, h.client = rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
	if h.guard != nil {
		h.server.Protect(h.guard)
	}
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(h.t, err)
	h.address.Store(listener.Addr().String())
	h.node = NewGroups(host, h.server, h.client, h.journal, "snapshots", func(id string) (string, bool) {
		for _, other := range h.cluster.all() {
			if other.id == id {
				address := other.address.Load().(string)
				return address, address != ""
			}
		}
		return "", false
	})
	host.Tasks.Go("serve", func(context.Context) {
		if err := h.server.Serve(listener); err != nil {
			h.t.Errorf("serve: %v", err)
		}
	})
	h.machine = &logMachine{unrestored: h.damage, restores: h.restores, fault: h.fault}
	cfg := h.cluster.cfg
	cfg.HostID = h.id
	cfg.Preferred = h.id == "host-0" || h.preferred
	cfg.Rejoin = h.rejoin
	if h.newest > 0 {
		cfg.Supports = level.Range{Oldest: max(1, h.newest-1), Newest: h.newest}
	}
	if h.number != 0 {
		cfg.Replica, cfg.Empty, cfg.Members, cfg.Preferred = h.number, true, nil, false
	}
	h.replica, err = h.node.Start(cfg, h.machine)
	require.NoError(h.t, err)
	h.running = true
	h.t.Cleanup(h.stop) // before the host's own cleanup, which ends all its tasks
}

func (h *testHost) stop() {
	if !h.running {
		return
	}
	h.running = false
	h.node.Close()
	h.client.Close()
	h.server.Close()
	require.NoError(h.t, h.journal.Close())
	h.tasks.Stop()
}

// eventually lets virtual time pass until a condition holds. It looks only when all other goroutines wait, so what it
// sees does not depend on which of them the machine runs first.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		synctest.Wait()
		return condition()
	}, patience, 2*time.Millisecond, what)
}

func (c *testCluster) leader(t *testing.T) *testHost {
	t.Helper()
	var leader *testHost
	eventually(t, "a leader that can commit", func() bool {
		for _, h := range c.hosts {
			if h.running && h.replica.IsLeader() {
				ctx, cancel := h.withTimeout(time.Second)
				err := h.replica.ReadBarrier(ctx)
				cancel()
				if err == nil {
					leader = h
					return true
				}
			}
		}
		return false
	})
	return leader
}

func (h *testHost) propose(operation string) (int, error) {
	ctx, cancel := h.withTimeout(patience)
	defer cancel()
	result, err := h.replica.Propose(ctx, []byte(operation))
	if err != nil {
		return 0, err
	}
	return result.(int), nil
}

func (c *testCluster) requireEqualStates(t *testing.T, want []string) {
	t.Helper()
	for _, h := range c.hosts {
		if !h.running {
			continue
		}
		eventually(t, h.id+" has all operations", func() bool { return len(h.machine.list()) == len(want) })
		require.Equal(t, want, h.machine.list(), h.id)
	}
}

// newNodeWithoutNetwork returns a node that reaches no other host.
func newNodeWithoutNetwork(host node.Host, journal *wal.Journal) *Groups {
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
	return NewGroups(host, server, client, journal, "snapshots", nil)
}
