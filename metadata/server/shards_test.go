package server_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"

	"github.com/stretchr/testify/require"
)

const shop = "111122223333"

// TestQueuesInShards runs metadata hosts whose queues are in shards, in both organisations that have some.
func TestQueuesInShards(t *testing.T) {
	t.Parallel()
	for _, organisation := range []struct {
		name   string
		passOn bool
	}{{"clients know the ring", false}, {"hosts pass requests on", true}} {
		t.Run(organisation.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { useShards(t, organisation.passOn) })
		})
	}
}

func useShards(t *testing.T, passOn bool) {
	network := new(nodetest.MemoryNetwork)
	members, addresses := startMembers(t, network, 3, func(cfg *server.Config) {
		cfg.Shards, cfg.PassOn = 4, passOn
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	host := nodetest.MemoryHost(t, "outside", network)
	caller := rpc.NewClient(host, rpc.DefaultConfig())
	defer caller.Close()
	beatAll(t, host, caller, addresses)

	client := metadata.NewClient(host, caller, metadata.At(addresses...))
	others := []*metadata.Client{metadata.NewClient(host, caller, metadata.At(addresses...)), client}
	if passOn {
		others[0] = metadata.NewClient(host, caller, metadata.At(addresses[1:2]...)) // it knows one host only
	}
	var names []string
	ids := map[uint64]bool{}
	for i := range 40 {
		names = append(names, fmt.Sprintf("queue-%02d", i))
		created, err := others[i%2].CreateQueue(ctx, metadata.CreateRequest{Account: shop, Name: names[i]})
		require.NoError(t, err)
		require.False(t, ids[created.ID], "queue ids are unique over all shards")
		ids[created.ID] = true
		if i == 20 { // from now on this client knows the ring
			_, err := client.Topology(ctx)
			require.NoError(t, err)
		}
	}
	shards := map[int]bool{}
	for id := range ids {
		shards[catalog.ShardOf(id)] = true
	}
	require.Len(t, shards, 4, "each shard has queues")
	_, err := others[0].CreateQueue(ctx, metadata.CreateRequest{Account: shop, Name: names[0],
		Given: []string{"DelaySeconds"}, Attributes: catalog.Attributes{DelaySeconds: 9}})
	require.ErrorIs(t, err, metadata.ErrQueueExists, "a name has one shard, whoever asks")

	for _, c := range others {
		var listed []string
		for after := ""; ; {
			page, next, err := c.ListQueues(ctx, shop, "queue-", after, 7)
			require.NoError(t, err)
			require.LessOrEqual(t, len(page), 7)
			if listed = append(listed, page...); next == "" {
				break
			}
			after = next
		}
		require.Equal(t, names, listed, "pages have all queues in order")
	}
	require.NoError(t, client.SetIdentity(ctx, &catalog.Identity{IdentityID: catalog.IdentityID{Account: shop}}, 0))
	require.ErrorIs(t, client.DeleteIdentity(ctx, catalog.IdentityID{Account: shop}), metadata.ErrInUse,
		"an account with queues stays")
	_, err = client.CreateQueue(ctx, metadata.CreateRequest{Account: shop, Name: "log", Given: []string{"Retention"},
		Attributes: catalog.Attributes{Retention: catalog.RetainLog}})
	require.ErrorIs(t, err, metadata.ErrInvalidAttribute, "logs need one place for all queues")

	deleted, err := client.Delete(ctx, metadata.DeleteRequest{Account: shop, Name: names[3]})
	require.NoError(t, err)
	found, err := others[0].RestorableQueues(ctx, shop, "queue-")
	require.NoError(t, err)
	require.Len(t, found, 1)
	asked := []metadata.QueueKey{{Account: shop, Name: "never-created"}}
	for _, name := range names {
		asked = append(asked, metadata.QueueKey{Account: shop, Name: name})
	}
	for _, c := range others {
		present, err := c.PresentQueues(ctx, asked)
		require.NoError(t, err)
		require.ElementsMatch(t, asked[1:], present, "the queues of all shards, and the one that can be restored")
	}
	where, err := others[0].LocateQueue(ctx, "", "", deleted.ID)
	require.NoError(t, err)
	require.Nil(t, where.Queue, "without its name a record cannot be found")
	require.GreaterOrEqual(t, where.AsOf, deleted.Version, "the shard of the id answers")
	_, err = others[0].RestoreQueue(ctx, shop, names[3], 0)
	require.NoError(t, err)

	created := 0
	for after, more := metadata.EventCursor(nil), true; more; {
		events, next, err := others[0].Events(ctx, shop, after)
		require.NoError(t, err)
		for _, e := range events {
			if e.Name == "CreateQueue" {
				created++
			}
		}
		after, more = next, len(events) > 0
	}
	require.Equal(t, len(names), created, "the audit trail has the changes of all shards")

	members[0].stop(t)
	left, _, err := others[0].ListQueues(ctx, shop, "", "", 1000)
	require.NoError(t, err)
	require.Equal(t, names, left, "nothing is left out while shards elect leaders")
	for i, name := range names {
		got, err := others[i%2].GetQueue(ctx, shop, name)
		require.NoError(t, err)
		require.Equal(t, name, got.Name)
	}
	var status *metadata.Status
	require.Eventually(t, func() bool { // leaders report once a second
		status, err = client.Status(ctx)
		return err == nil && status.Queues == len(names)
	}, time.Minute, 50*time.Millisecond)
	require.Empty(t, status.Disagreement())
	partitions := 0
	for _, slot := range status.Slots {
		partitions += slot.Partitions
	}
	require.Equal(t, len(names), partitions)
	require.True(t, slices.ContainsFunc(status.Members, func(m metadata.MemberStatus) bool {
		return len(m.Shards) == 4
	}))

	press := catalog.IdentityID{Account: "777788889999"}
	require.NoError(t, client.SetIdentity(ctx, &catalog.Identity{IdentityID: press}, 0))
	_, err = client.CreateQueue(ctx, metadata.CreateRequest{Account: press.Account, Name: catalog.TopicRecord("news"),
		Given: []string{"Topic"}, Attributes: catalog.Attributes{Topic: "{}"}})
	require.NoError(t, err)
	require.ErrorContains(t, client.DeleteIdentity(ctx, press), "still has topic news")
}

// TestShardsDoNotWaitForTheRoot restarts one metadata host while the others are down, so that no host tells it where
// the shards are.
func TestShardsDoNotWaitForTheRoot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := new(nodetest.MemoryNetwork)
		members, addresses := startMembers(t, network, 3, func(cfg *server.Config) { cfg.Shards = 4 })
		host := nodetest.MemoryHost(t, "outside", network)
		caller := rpc.NewClient(host, rpc.DefaultConfig())
		defer caller.Close()
		beatAll(t, host, caller, addresses)
		running := func() int { return len(members[0].replicas.Replicas()) }
		require.Eventually(t, func() bool { return running() == 5 }, time.Minute, 10*time.Millisecond)
		for _, m := range members {
			m.stop(t)
		}

		restart := func() {
			var err error
			members[0].listener, err = members[0].host.Network.Listen(addresses[0])
			require.NoError(t, err)
			members[0].start(t)
		}
		restart()
		require.Eventually(t, func() bool { return running() == 5 && members[0].server.ShardsStarted() }, time.Minute,
			10*time.Millisecond)
		members[0].stop(t)

		file, err := members[0].host.Disk.Open("shards")
		require.NoError(t, err)
		_, err = file.WriteAt([]byte("rot"), 40)
		require.NoError(t, errors.Join(err, file.Close()))
		restart()
		require.Never(t, func() bool { return running() > 1 }, 300*time.Millisecond, 20*time.Millisecond,
			"a damaged file is not believed")
	})
}

// TestAShardIsNotFoundedAnew empties the disks of three of five metadata hosts, on which a shard was. They are started
// as if for the first time.
func TestAShardIsNotFoundedAnew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := new(nodetest.MemoryNetwork)
		members, addresses := startMembers(t, network, 5, func(cfg *server.Config) { cfg.Shards = 1 })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		host := nodetest.MemoryHost(t, "outside", network)
		caller := rpc.NewClient(host, rpc.DefaultConfig())
		defer caller.Close()
		beatAll(t, host, caller, addresses)
		client := metadata.NewClient(host, caller, metadata.At(addresses...))
		_, err := client.CreateQueue(ctx, metadata.CreateRequest{Account: shop, Name: "orders"})
		require.NoError(t, err)
		topology, err := client.Topology(ctx)
		require.NoError(t, err)
		var emptied []*member
		said := new(nodetest.Output)
		for i, m := range members {
			isHere := func(of replicas.Member) bool { return of.ID == m.host.Name }
			if slices.ContainsFunc(topology.Ring.Shards[0], isHere) {
				m.stop(t)
				m.host = nodetest.MemoryHost(t, m.host.Name, network)
				t.Cleanup(func() { m.stop(t) }) // before the new host's own cleanup
				m.host.Log = slog.New(slog.NewTextHandler(said, nil))
				m.listener, err = m.host.Network.Listen(addresses[i])
				require.NoError(t, err)
				emptied = append(emptied, m)
			}
		}
		require.Len(t, emptied, 3)
		// A leader among the others must step down first. It knows what these hosts have acknowledged, and would
		// end them.
		time.Sleep(10 * members[0].config.Replication.HeartbeatTimeout)
		for _, m := range emptied {
			m.start(t)
		}
		require.Eventually(t, func() bool {
			return strings.Count(said.String(), "all members have lost the data of this group") == len(emptied)
		}, time.Minute, 10*time.Millisecond, "they do not found the shard anew")
		require.NoError(t, client.SetIdentity(ctx, &catalog.Identity{IdentityID: catalog.IdentityID{Account: shop}}, 0),
			"the root has lost nothing")
	})
}

// beatAll sends the heartbeats of three backend hosts until the test ends.
func beatAll(t *testing.T, host node.Host, caller metadata.Caller, addresses []string) {
	t.Helper()
	for i := range 3 {
		info := metadata.HeartbeatInfo{Host: catalog.Host{ID: fmt.Sprintf("backend-%d", i), Incarnation: 1,
			Address: fmt.Sprintf("backend-%d:1", i)}}
		info.Vitals.Level = level.Newest
		r := metadata.NewRegistrar(host, caller, metadata.At(addresses...), func() metadata.HeartbeatInfo { return info },
			func(metadata.Topology) {}, func(*metadata.Topology) {})
		host.Tasks.Go("registrar", func(ctx context.Context) {
			if err := r.Run(ctx); err != nil {
				t.Errorf("registrar: %v", err)
			}
		})
	}
}
