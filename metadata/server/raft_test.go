package server_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"

	"github.com/stretchr/testify/require"
)

// member is one metadata host with a disk, raft and RPC.
type member struct {
	host     node.Host
	config   server.Config
	listener net.Listener
	rpc      *rpc.Server
	client   *rpc.Client
	journal  *wal.Journal
	replicas *replication.Groups
	server   *server.Server
}

// startMembers must be called in a bubble of synctest: in real time, a busy machine would cause elections.
func startMembers(t *testing.T, network *nodetest.MemoryNetwork, count int,
	change func(*server.Config)) (members []*member, addresses []string) {
	t.Helper()
	cfg := server.DefaultConfig()
	change(&cfg)
	for i := range count {
		m := &member{host: nodetest.MemoryHost(t, fmt.Sprintf("meta-%d", i), network)}
		var err error
		m.listener, err = m.host.Network.Listen("127.0.0.1:0")
		require.NoError(t, err)
		members = append(members, m)
		addresses = append(addresses, m.listener.Addr().String())
		cfg.Members = append(cfg.Members, replicas.Member{ID: m.host.Name, Address: addresses[i]})
	}
	cfg.Replication.HeartbeatTimeout = 200 * time.Millisecond
	for i, m := range members {
		cfg.HostID, cfg.Replication.Preferred = m.host.Name, i == 0
		m.config = cfg
		m.start(t)
		t.Cleanup(func() { m.stop(t) })
	}
	return members, addresses
}

func (m *member) start(t *testing.T) {
	t.Helper()
	journal := wal.DefaultConfig()
	journal.SegmentBytes, journal.FrameBytes, journal.RelocateBytes, journal.WatermarkBytes = 4<<20, 1<<20, 1<<20, 1<<20
	var err error
	m.journal, err = wal.Open(m.host, "journal", journal)
	require.NoError(t, err)
	m.rpc, m.client = rpc.NewServer(m.host, rpc.DefaultConfig()), rpc.NewClient(m.host, rpc.DefaultConfig())
	m.replicas = replication.NewGroups(m.host, m.rpc, m.client, m.journal, "snapshots", nil)
	m.server, err = server.New(m.host, m.rpc, m.client, m.replicas, m.config)
	require.NoError(t, err)
	m.host.Tasks.Go("serve", func(context.Context) {
		if err := m.rpc.Serve(m.listener); err != nil && !errors.Is(err, rpc.ErrClosed) {
			t.Errorf("serve: %v", err)
		}
	})
}

func (m *member) stop(t *testing.T) {
	t.Helper()
	if m.server == nil {
		return
	}
	m.server.Close()
	m.replicas.Close()
	m.rpc.Close()
	m.client.Close()
	require.NoError(t, m.journal.Close())
	m.server = nil
}

// TestOverRaft runs three metadata hosts with RPC and journals. Backends register, a queue is created, and the leader
// stops. No acknowledged change may be lost.
func TestOverRaft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := new(nodetest.MemoryNetwork)
		members, addresses := startMembers(t, network, 3, func(*server.Config) {})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		host := nodetest.MemoryHost(t, "outside", network)
		caller := rpc.NewClient(host, rpc.DefaultConfig())
		defer caller.Close()
		beatAll(t, host, caller, addresses)
		client := metadata.NewClient(host, caller, metadata.At(addresses...))
		created, err := client.CreateQueue(ctx, metadata.CreateRequest{Account: "111122223333", Name: "q"})
		require.NoError(t, err)
		sources, _, err := client.ListSources(ctx, "111122223333", "dead", "", 1)
		require.NoError(t, err, "every method has a handler")
		require.Empty(t, sources)
		require.Equal(t, []uint16{0}, created.Slots)

		status, err := client.Status(ctx)
		require.NoError(t, err)
		require.Equal(t, 1, status.Queues)
		require.Len(t, status.Slots, 8)
		leader := -1
		for i, m := range status.Members {
			require.True(t, m.Reachable, m.Error)
			if m.Group.Role == "leader" {
				leader = i
			}
		}
		require.NotEqual(t, -1, leader)
		members[leader].stop(t)

		got, err := client.GetQueue(ctx, "111122223333", "q")
		require.NoError(t, err)
		require.GreaterOrEqual(t, got.AsOf, created.Version)
		got.AsOf = 0
		require.Equal(t, created, got)
		changed, err := client.SetAttributes(ctx, metadata.SetRequest{Account: "111122223333", Name: "q",
			Given: []string{"DelaySeconds"}, Attributes: catalog.Attributes{DelaySeconds: 7}})
		require.NoError(t, err)
		require.Greater(t, changed.Version, created.Version)

		cache, err := metadata.NewCache(host, client, metadata.DefaultCacheConfig())
		require.NoError(t, err)
		defer cache.Close()
		require.NoError(t, cache.Refresh(ctx))
		require.Len(t, cache.Slots(), 8)
		require.Equal(t, []string{"backend-1:1", "backend-2:1", "backend-0:1"}, cache.SlotMembers(1))
		cached, err := cache.Queue(ctx, "111122223333", "q")
		require.NoError(t, err)
		require.Equal(t, changed.Attributes, cached.Attributes)
	})
}
