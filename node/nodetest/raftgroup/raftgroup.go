// Package raftgroup runs the hosts of one Raft group in memory, for the tests of a slot and its parts.
package raftgroup

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// Starter starts a host's replica, and returns it with the function that ends it.
type Starter[R any] func(node.Host, *replication.Groups, replication.Config) (replica *R, end func())

// Start starts the hosts of a group on their disks. The functions stop one host each. A host without a disk is down.
// It must be called in a bubble of synctest: in real time, a busy machine would cause elections.
func Start[R any](t *testing.T, disks []*memdisk.Disk, start Starter[R],
	adjust ...func(*replication.Config)) (replicas []*R, stop []func()) {
	t.Helper()
	const journalSegmentBytes = 1 << 20
	network := new(nodetest.MemoryNetwork)
	addresses := map[string]string{}
	config := replication.DefaultConfig()
	config.GroupID, config.Name, config.InitialLevel = 1, "slot-0", func() int { return level.Newest }
	config.BatchBytesMax = journalSegmentBytes / 4
	var begin []func()
	for i := range disks {
		id := fmt.Sprintf("backend-%d", i)
		config.Members = append(config.Members, replication.Member{ID: id})
		host := nodetest.MemoryHost(t, id, network)
		host.Disk = disks[i]
		listener, err := host.Network.Listen("127.0.0.1:0")
		require.NoError(t, err)
		addresses[id] = listener.Addr().String()
		begin = append(begin, func() {
			if disks[i] == nil {
				require.NoError(t, listener.Close())
				replicas, stop = append(replicas, nil), append(stop, nil)
				return
			}
			limits := wal.DefaultConfig()
			limits.SegmentBytes = journalSegmentBytes
			journal, err := wal.Open(host, "journal", limits)
			require.NoError(t, err)
			server, client := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
			groups := replication.NewGroups(host, server, client, journal, "snapshots", func(id string) (string, bool) {
				return addresses[id], true
			})
			host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) })
			config := config
			config.HostID, config.Preferred = id, i == 0
			for _, change := range adjust {
				change(&config)
			}
			replica, end := start(host, groups, config)
			replicas = append(replicas, replica)
			stop = append(stop, sync.OnceFunc(func() {
				end()
				groups.Close()
				client.Close()
				server.Close()
				require.NoError(t, journal.Close())
				host.Tasks.Stop()
			}))
			t.Cleanup(stop[i])
		})
	}
	for _, startHost := range begin {
		startHost()
	}
	return replicas, stop
}
