package server

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

const (
	patience = time.Minute
	slot0    = uint16(0)
	// stateBytesMax is far more than any test uses, except for the one that fills the memory.
	stateBytesMax = 4 << 20
)

// world is one backend host with one slot, and a client that knows its address.
type world struct {
	t       *testing.T
	host    node.Host
	server  *Server
	address string
	rpc     *rpc.Client
	client  *backend.Client
	records *fixedRecords
}

// oneHost is the backend.Topology of a cluster with one host.
type oneHost struct{ address string }

func (h oneHost) SlotLeader(uint16) (string, bool) { return h.address, true }
func (h oneHost) SlotMembers(uint16) []string      { return []string{h.address} }
func (h oneHost) Refresh(context.Context) error    { return nil }

// newWorld starts a world in real time, on real TCP, with a disk in memory.
func newWorld(t *testing.T) *world {
	t.Helper()
	host := nodetest.RealHost(t)
	host.Disk = memdisk.New()
	electSoon := func(c *Config) { c.Replication.HeartbeatTimeout = 50 * time.Millisecond }
	return newWorldOn(t, host, 4<<20, stateBytesMax, electSoon)
}

func newWorldOn(t *testing.T, host node.Host, segmentBytes, stateBytes int64, adjust ...func(*Config)) *world {
	t.Helper()
	w := newUnplacedWorld(t, host, "backend-1", map[string]string{}, segmentBytes, stateBytes, adjust...)
	require.NoError(t,
		w.server.Ensure([]Placement{{Slot: slot0, Members: []replication.Member{{ID: "backend-1", Address: w.address}},
			Replicas: []replicas.Placed{{Name: "backend-1"}}}}))
	return w
}

// newUnplacedWorld starts a host without slots, and adds it to addresses.
func newUnplacedWorld(t *testing.T, host node.Host, id string, addresses map[string]string,
	segmentBytes, stateBytes int64, adjust ...func(*Config)) *world {
	t.Helper()
	cfg := wal.DefaultConfig()
	cfg.SegmentBytes, cfg.WriteDeadline = segmentBytes, patience
	journal, err := wal.Open(host, "journal", cfg)
	require.NoError(t, err)
	rpcServer, rpcClient := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	addresses[id] = address
	resolve := func(id string) (string, bool) { return cmp.Or(addresses[id], address), true }
	groups := replication.NewGroups(host, rpcServer, rpcClient, journal, "snapshots", resolve)
	limits := DefaultConfig()
	limits.MaxStateBytes = stateBytes
	limits.Backlog.FileBytes = segmentBytes // as in cmd/chasqui
	limits.Replication.HostID = id
	for _, change := range adjust {
		change(&limits)
	}
	server := New(host, rpcServer, groups, limits)
	server.ObserveLevel(level.Newest)
	host.Tasks.Go("serve", func(context.Context) {
		if err := rpcServer.Serve(listener); err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(func() {
		server.Close()
		groups.Close()
		rpcClient.Close()
		rpcServer.Close()
		require.NoError(t, journal.Close())
	})
	client := backend.NewClient(host, rpcClient, oneHost{address})
	w := &world{t: t, host: host, server: server, address: address, rpc: rpcClient, client: client,
		records: newFixedRecords()}
	server.SetMovers(partitions.NewClient(host, w.records, client), nil)
	return w
}

// fixedRecords is a partitions.Records that tests set. Its cache keeps a record until it is invalidated.
type fixedRecords struct {
	mu     sync.Mutex // guards the fields below
	known  map[string]*catalog.Queue
	cached map[string]*catalog.Queue
	// lost is the name of a queue of which the metadata service does not know where it is. Each search for it says so, and
	// waits until it may go on.
	lost     string
	searches chan struct{}
}

func newFixedRecords() *fixedRecords {
	return &fixedRecords{known: map[string]*catalog.Queue{}, cached: map[string]*catalog.Queue{}}
}

func (f *fixedRecords) Queue(ctx context.Context, _, name string) (*catalog.Queue, error) {
	if f.lost != "" && name == f.lost {
		select {
		case f.searches <- struct{}{}:
		case <-ctx.Done():
		}
		return nil, metadata.ErrUnavailable
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cached[name] == nil {
		f.cached[name] = f.known[name]
	}
	if f.cached[name] == nil {
		return nil, metadata.ErrNoSuchQueue
	}
	return f.cached[name], nil
}

func (f *fixedRecords) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return f.Queue(ctx, account, name)
}

func (f *fixedRecords) Invalidate(_, name string, olderThan uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if q := f.cached[name]; q != nil && q.Version < olderThan {
		delete(f.cached, name)
	}
}

// set changes the record of a queue, but not the cached one.
func (f *fixedRecords) set(name string, q *catalog.Queue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.known[name] = q
}

// do executes a command that must be answered. A receive that finds nothing waits up to wait for a message.
func (w *world) do(command queue.Command, wait time.Duration) *queue.Result {
	w.t.Helper()
	result, err := w.try(command, wait)
	require.NoError(w.t, err)
	return result
}

func (w *world) try(command queue.Command, wait time.Duration) (*queue.Result, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	var client backend.Partitions = w.client
	if !command.Partition.HasLeader() {
		client = w.client.Leaderless()
	}
	for until := time.Now().Add(wait); ; {
		result, err := client.Do(ctx, backend.Call{}, slot0, &command)
		left := time.Until(until)
		if err != nil || left <= 0 || result.Code != queue.OK || len(result.Messages) > 0 {
			return result, err
		}
		found, err := client.Wait(ctx, slot0, command.Partition, command.SettingsVersion, command.Receive.Max, left)
		if err != nil || !found {
			return result, err
		}
	}
}

var partition = queue.PartitionID{Queue: 1}

// configure gives the partition its settings.
func (w *world) configure(version uint64, fifo bool) {
	w.t.Helper()
	result := w.do(queue.Command{Kind: queue.KindConfigure, Partition: partition, Settings: &queue.Settings{
		Account: "1", Name: "q", Partitions: 1, Version: version, FIFO: fifo, RetentionMs: 345_600_000,
	}}, 0)
	require.Equal(w.t, queue.OK, result.Code)
}

// configureWithSource creates a FIFO queue with a source. Messages that wait for the source stay in memory.
func (w *world) configureWithSource() {
	w.t.Helper()
	result := w.do(queue.Command{Kind: queue.KindConfigure, Partition: partition, Settings: &queue.Settings{
		Account: "1", Name: "q", Partitions: 1, Version: 1, FIFO: true, HasSource: true, RetentionMs: 345_600_000,
	}}, 0)
	require.Equal(w.t, queue.OK, result.Code)
}

func (w *world) send(sends ...queue.Send) {
	w.t.Helper()
	result := w.do(queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1, Sends: sends}, 0)
	require.Equal(w.t, queue.OK, result.Code)
}

func receive(max int, visibility time.Duration) queue.Command {
	return queue.Command{Kind: queue.KindReceive, Partition: partition, SettingsVersion: 1,
		Receive: &queue.Receive{Max: max, VisibilityMs: visibility.Milliseconds()}}
}

// poll starts a long poll, and returns when it waits at the leader. The channel gets the result.
func (w *world) poll() <-chan *queue.Result {
	w.t.Helper()
	before := w.server.slots[slot0].Waiting()
	results := make(chan *queue.Result, 1)
	go func() {
		result, err := w.try(receive(1, time.Minute), patience/2)
		if err != nil {
			w.t.Errorf("long poll: %v", err)
		}
		results <- result
	}()
	require.Eventually(w.t, func() bool { return w.server.slots[slot0].Waiting() > before }, patience, time.Millisecond)
	return results
}
