package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"

	"github.com/stretchr/testify/require"
)

func TestManagerRegistersAndAssignsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Slots = 4; cfg.Replicas = 2 })
		answer := c.beat(backendHost(0))
		require.Equal(t, metadata.RegistrationPending, answer.Registration)
		require.Empty(t, answer.Topology.Slots)
		synctest.Wait() // the heartbeat has woken the manager
		c.beat(backendHost(1))
		synctest.Wait()
		require.Equal(t, []string{"backend-0", "backend-1"}, hostIDs(c.servers[0].ownCellTopology()))
		require.Empty(t, c.servers[0].ownCellTopology().Slots, "two of three hosts are not enough")
		require.Equal(t, metadata.RegistrationAccepted, c.servers[0].mustBeat(t, backendHost(0)).Registration)

		c.beat(backendHost(2))
		synctest.Wait()
		topology := c.servers[0].ownCellTopology()
		require.Len(t, topology.Slots, 4)
		require.Equal(t, []replicas.Member{{ID: "backend-2", Address: "backend-2:1"},
			{ID: "backend-0", Address: "backend-0:1"}}, topology.Slots[2].Members)

		// A fourth host is registered, but the assignment does not change.
		c.beat(backendHost(3))
		synctest.Wait()
		later := c.servers[0].ownCellTopology()
		require.Len(t, later.Hosts, 4)
		require.Equal(t, topology.Slots, later.Slots)
		require.Greater(t, later.Version, topology.Version)
	})
}

func TestAHostMayChangeItsAddressButNotItsFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		moved := backendHost(1)
		moved.Address = "elsewhere:1"
		c.beat(moved)
		synctest.Wait()
		require.Equal(t, "elsewhere:1", c.servers[0].ownCellTopology().Hosts[1].Address)
		require.Equal(t, "elsewhere:1", c.servers[0].ownCellTopology().Slots[0].Members[1].Address)

		impostor := backendHost(1)
		impostor.Incarnation = 999
		answer := c.beat(impostor)
		require.Equal(t, metadata.RegistrationRefused, answer.Registration)
		require.Contains(t, answer.Message,
			"host backend-1 is registered with data directory 0000000000000065 and came back with 00000000000003e7")
		synctest.Wait()
		require.Equal(t, "elsewhere:1", c.servers[0].ownCellTopology().Hosts[1].Address)

		// Its heartbeats do not count for the real host either, and operators see both.
		time.Sleep(2 * DeadAfter)
		c.beat(impostor)
		require.False(t, c.servers[0].ownCellTopology().Hosts[1].Alive)
		backends := c.servers[0].status().Backends
		require.Len(t, backends, 4)
		require.Equal(t, metadata.RegistrationAccepted, backends[1].Registration)
		require.Equal(t, metadata.RegistrationRefused, backends[2].Registration)
		require.Equal(t, answer.Message, backends[2].Message)
	})
}

// Metadata hosts that know of a replacement accept the new folder and refuse the old one. At those that do not know
// of it yet, the new folder is pending.
func TestAFolderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		lost, next := backendHost(1), backendHost(1)
		next.Incarnation, next.RejoinMs, next.Address = 999, 5000, "elsewhere:1"
		require.Equal(t, metadata.RegistrationAccepted, c.beat(lost).Registration)
		require.Equal(t, metadata.RegistrationPending, c.beat(next).Registration)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.beat(next).Registration)
		require.Equal(t, "elsewhere:1", c.servers[0].ownCellTopology().Hosts[1].Address)
		require.Equal(t, metadata.RegistrationRefused, c.beat(lost).Registration)
		earlier := next
		earlier.Incarnation, earlier.RejoinMs = 998, 4000
		require.Equal(t, metadata.RegistrationRefused, c.beat(earlier).Registration)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.beat(next).Registration)
	})
}

// Without keys nothing but its data folder tells a removed host from the one that has its name now.
func TestARemovedHostDoesNotReplaceItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		removed, next := backendHost(3), backendHost(3)
		removed.RejoinMs = 5000 // it had lost its disk once
		next.Incarnation = 999
		c.beat(removed)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.beat(removed).Registration)
		require.NoError(t, c.client().SetHostState(t.Context(), removed.ID, catalog.Removed))
		require.Equal(t, metadata.RegistrationRefused, c.beat(removed).Registration)
		require.NotContains(t, c.seen(), "host-refused "+removed.ID, "it was removed as planned")
		require.Len(t, c.servers[0].status().Backends, 3)
		for range 2 {
			c.beat(next)
			synctest.Wait()
			require.Equal(t, metadata.RegistrationAccepted, c.beat(next).Registration)
			require.Equal(t, metadata.RegistrationRefused, c.beat(removed).Registration)
			synctest.Wait()
		}
		version := c.servers[0].ownCellTopology().Version
		c.beat(next)
		synctest.Wait()
		require.Equal(t, version, c.servers[0].ownCellTopology().Version, "it is not registered again and again")

		lost := next
		lost.Incarnation, lost.RejoinMs = 1000, time.Now().UnixMilli()+1
		c.beat(lost)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.beat(lost).Registration, "it can still lose its disk")
	})
}

// A metadata host that lags does not know yet that a folder was replaced. It must not accept a process with the old
// folder, which would serve and vote until another metadata host refuses it.
func TestAMetadataHostThatLagsAcceptsNoNewProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		lost, next := backendHost(1), backendHost(1)
		next.Incarnation, next.RejoinMs = 999, 5000
		c.set(func() { c.leader = 2 })
		require.NoError(t, c.servers[2].replica.ReadBarrier(t.Context()))
		require.Equal(t, metadata.RegistrationAccepted, c.servers[2].mustBeat(t, lost).Registration, "it leads, and knows")
		c.set(func() { c.leader = 0 })
		require.Equal(t, metadata.RegistrationPending, c.servers[2].mustBeat(t, lost).Registration, "it may not know")
		c.servers[0].mustBeat(t, next)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.servers[0].mustBeat(t, next).Registration)
		require.Equal(t, metadata.RegistrationPending, c.servers[2].mustBeat(t, lost).Registration)
		require.Equal(t, metadata.RegistrationRefused, c.servers[0].mustBeat(t, lost).Registration)

		// A process that was accepted before needs no barrier with every heartbeat.
		info := heartbeatOf(lost)
		info.Accepted = true
		body, err := c.Call(t.Context(), metaAddress(2), metadata.MethodHeartbeat, msgpack.Encode(&info))
		require.NoError(t, err)
		var answer metadata.HeartbeatResponse
		require.NoError(t, msgpack.Decode(body, &answer))
		require.Equal(t, metadata.RegistrationAccepted, answer.Registration)
	})
}

func TestSlotLeaderIsThatOfTheHighestTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		says := func(host int, term uint64, leader string) {
			c.beat(backendHost(host), replicas.Status{Group: 3, Term: term, Leader: leader})
		}
		leaderOf := func() string { return c.servers[0].ownCellTopology().Slots[3].Leader }
		require.Empty(t, leaderOf())
		says(0, 5, "backend-0")
		require.Equal(t, "backend-0", leaderOf())
		says(1, 6, "backend-2") // a follower knows of an election before the old leader does
		says(0, 5, "backend-0")
		says(2, 4, "backend-1") // does not know of either election
		require.Equal(t, "backend-2", leaderOf())
		says(1, 7, "") // a candidate knows no leader
		require.Equal(t, "backend-0", leaderOf(), "of those that are claimed")
		address, ok := c.servers[0].ownCellTopology().Slots[3].LeaderAddress()
		require.True(t, ok)
		require.Equal(t, "backend-0:1", address)
		// If heartbeats stop, hosts count as dead, and their last heartbeats no longer count.
		require.True(t, c.servers[0].ownCellTopology().Hosts[0].Alive)
		time.Sleep(DeadAfter)
		require.False(t, c.servers[0].ownCellTopology().Hosts[0].Alive)
		require.EqualValues(t, DeadAfter.Milliseconds(), c.servers[0].ownCellTopology().Hosts[0].AgeMs)
		require.Empty(t, leaderOf())
	})
}

func TestStatusFromAllHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.set(func() { c.leader = 1 })
		c.ready()
		client := c.client()
		_, err := client.CreateQueue(t.Context(), createOf("q"))
		require.NoError(t, err)
		c.beat(backendHost(0), replicas.Status{Group: 0, Role: "leader", Term: 4, Leader: "backend-0", LastIndex: 10,
			Followers: []replicas.FollowerStatus{{ID: "backend-1", Match: 7, Lag: 3, AgeMs: 5}}})
		c.beat(backendHost(1), replicas.Status{Group: 0, Role: "follower", Term: 4, Leader: "backend-0", LastIndex: 7})
		c.set(func() { c.down[metaAddress(2)] = true })
		status, err := client.Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, "meta-1", status.AnsweredBy)
		require.Equal(t, 1, status.Queues)
		require.Equal(t, []string{"follower", "leader", ""}, []string{status.Members[0].Group.Role,
			status.Members[1].Group.Role, status.Members[2].Group.Role})
		require.True(t, status.Members[1].Reachable)
		require.False(t, status.Members[2].Reachable)
		require.Contains(t, status.Members[2].Error, "connection refused")
		require.Equal(t, 7, status.Backends[0].PID)
		require.True(t, status.Backends[0].Alive)
		slot := status.Slots[0]
		require.Equal(t, "backend-0", slot.Leader)
		require.Equal(t, 1, slot.Partitions)
		require.EqualValues(t, 3, slot.Replicas[1].Lag)
		require.True(t, slot.Replicas[1].Reported)
		require.EqualValues(t, 7, slot.Replicas[1].Group.LastIndex)

		c.set(func() { c.down[metaAddress(0)], c.down[metaAddress(1)] = true, true })
		_, err = client.Status(t.Context())
		require.ErrorIs(t, err, metadata.ErrUnavailable)
	})
}

// TestServerRefusesWhatClientsMayNot sends commands that only the manager may propose, and invalid bytes.
func TestServerRefusesWhatClientsMayNot(t *testing.T) {
	c := newCluster(t, 1, nil)
	host := catalog.Command{Kind: catalog.KindRegisterHost, Host: backendHost(0)}
	deletion := catalog.Command{RequestID: catalog.RequestID{1}, Kind: catalog.KindDeleteQueue,
		Account: "000000000000", Name: "q"}
	deletion.Deletion.RestoreMs = 1
	forced := deletion
	forced.Deletion.Force = true
	for method, bodies := range map[rpc.Method][][]byte{
		metadata.MethodChange:     {host.Encode(), forced.Encode(), {0xc1}, nil},
		metadata.MethodAdminister: {host.Encode(), deletion.Encode(), {0xc1}, nil},
		metadata.MethodGetQueue:   {nil, {0x93}},
		metadata.MethodListQueues: {nil, {0xff}}, metadata.MethodListSources: {nil, {0xff}}, metadata.MethodListDeleted: {nil,
			{0xff}}, metadata.MethodListPushed: {nil, {0xff}},
		metadata.MethodHeartbeat:    {nil, msgpack.Encode(&metadata.HeartbeatInfo{})},
		metadata.MethodDeletedQueue: {nil, {0x93}}, metadata.MethodPresentQueues: {nil, {0x93}},
	} {
		for _, body := range bodies {
			_, err := c.servers[0].answer(t.Context(), method, body)
			var remote *rpc.RemoteError
			require.ErrorAs(t, err, &remote, "method %d", method)
			require.Equal(t, rpc.CodeBadRequest, remote.Code)
		}
	}
}

// A host that holds the key of one backend host must not take the place of another.
func TestAHeartbeatIsOfTheHostThatSendsIt(t *testing.T) {
	c := newCluster(t, 1, nil)
	info := metadata.HeartbeatInfo{Host: backendHost(0)}
	body := msgpack.Encode(&info)
	ctx := context.WithValue(t.Context(), peerKey{}, rpc.Peer{Role: "backend", ID: info.Host.ID})
	_, err := c.servers[0].answer(ctx, metadata.MethodHeartbeat, body)
	require.NoError(t, err)
	ctx = context.WithValue(t.Context(), peerKey{}, rpc.Peer{Role: "backend", ID: "another"})
	_, err = c.servers[0].answer(ctx, metadata.MethodHeartbeat, body)
	var remote *rpc.RemoteError
	require.ErrorAs(t, err, &remote)
	require.Equal(t, rpc.CodeForbidden, remote.Code)
}

// The audit trail names the owner of the key, not the identity that the caller claims.
func TestTheTrailNamesWhoHasTheKey(t *testing.T) {
	said := catalog.Actor{ARN: "arn", KeyID: "key", Address: "10.0.0.1", Operator: "alice@laptop", Host: "h"}
	operator := verifiedActor(said, rpc.Peer{Role: "operator", ID: "mallory"})
	require.Equal(t, &catalog.Actor{Operator: "mallory (alice@laptop)", Host: "h"}, operator)
	frontend := verifiedActor(said, rpc.Peer{Role: "frontend", ID: "frontend-1"})
	require.Equal(t, &catalog.Actor{ARN: "arn", KeyID: "key", Address: "10.0.0.1",
		Operator: "alice@laptop (console of frontend-1)", Host: "h"}, frontend)
}

func TestLivenessIsBounded(t *testing.T) {
	l := newLiveness(DeadAfter)
	start := time.Unix(0, 0)
	for i := range processesMax + 10 {
		require.True(t, l.recordHeartbeat(metadata.HeartbeatInfo{Host: catalog.Host{ID: fmt.Sprint(i), Incarnation: 1}},
			start.Add(time.Duration(i))))
	}
	require.Len(t, l.all(), processesMax)
	_, ok := l.of(&catalog.Process{HostID: "9", Incarnation: 1})
	require.False(t, ok, "the oldest went first")
	_, ok = l.of(&catalog.Process{HostID: "10", Incarnation: 1})
	require.True(t, ok)
}

func TestConfigValidate(t *testing.T) {
	good := DefaultConfig()
	good.HostID, good.Members = "a", []replicas.Member{{ID: "a"}}
	require.NoError(t, good.Validate())
	for name, spoil := range map[string]func(*Config){
		"HostID": func(c *Config) { c.HostID = "" }, "Members": func(c *Config) { c.Members = nil },
		"ReplaceAfter": func(c *Config) { c.ReplaceAfter = time.Second }, "SettleTime": func(c *Config) { c.SettleTime = -1 },
		"Slots": func(c *Config) { c.Slots = 65 }, "Replicas": func(c *Config) { c.Replicas = 0 },
		"ExpectBackends": func(c *Config) { c.ExpectBackends = 0 }, "DeleteCooldown": func(c *Config) {
			c.DeleteCooldown = time.Hour
		},
		"PurgeCooldown": func(c *Config) { c.PurgeCooldown = -1 }, "RestoreWindow": func(c *Config) {
			c.RestoreWindow = 31 * 24 * time.Hour
		}, "DeadAfter": func(c *Config) {
			c.DeadAfter = 0
		},
	} {
		bad := good
		spoil(&bad)
		require.ErrorContains(t, bad.Validate(), "setting "+name+" ")
	}
}

func TestRegistrar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		topologies := make(chan metadata.Topology, 100)
		var latest atomic.Uint64
		var registrars []*metadata.Registrar
		ends := make(chan error, 3)
		ctx, cancel := context.WithCancel(t.Context())
		for i := range 3 {
			r := metadata.NewRegistrar(c.host, c, metadata.At(metaAddress(0), metaAddress(1), metaAddress(2)),
				func() metadata.HeartbeatInfo { return heartbeatOf(backendHost(i)) },
				func(topology metadata.Topology) {
					if i == 0 {
						topologies <- topology
					}
				}, func(t *metadata.Topology) { latest.Store(t.Latest) })
			registrars = append(registrars, r)
			c.host.Tasks.Go("registrar", func(context.Context) { ends <- r.Run(ctx) })
		}
		require.Len(t, (<-topologies).Slots, 8)
		require.True(t, registrars[0].Accepted())
		time.Sleep(10 * metadata.HeartbeatInterval)
		for len(topologies) > 0 {
			require.Len(t, (<-topologies).Hosts, 3)
		}
		time.Sleep(10 * metadata.HeartbeatInterval)
		require.Empty(t, topologies, "nothing has changed")
		record, err := c.client().CreateQueue(t.Context(), createOf("q"))
		require.NoError(t, err)
		time.Sleep(10 * metadata.HeartbeatInterval)
		require.Empty(t, topologies, "a queue changes no topology")
		require.GreaterOrEqual(t, latest.Load(), record.Version,
			"backend hosts refuse settings that are much newer than what they have heard of")
		require.True(t, c.servers[2].liveness.alive(c.servers[2].liveness.all()[0], c.host.Clock.Now()),
			"followers hear heartbeats too")
		cancel()
		for range 3 {
			require.NoError(t, <-ends)
		}
	})
}

func TestRegistrarEndsWhenRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		impostor := backendHost(0)
		impostor.Incarnation = 999
		r := metadata.NewRegistrar(c.host, c, metadata.At(metaAddress(0), "unreachable:1"),
			func() metadata.HeartbeatInfo { return heartbeatOf(impostor) }, func(metadata.Topology) {
				t.Error("a refused host must not start slots")
			}, func(*metadata.Topology) {})
		err := r.Run(t.Context())
		require.ErrorIs(t, err, metadata.ErrRefused)
		require.ErrorContains(t, err, "start the host on an empty one with --rejoin")
		require.False(t, r.Accepted())
	})
}

// TestStoppingTheHostEndsTheRegistrar checks that Run returns when the process's tasks are stopped, even if its
// context has not ended.
func TestStoppingTheHostEndsTheRegistrar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		host.Tasks = node.NewTasks(context.Background())
		r := metadata.NewRegistrar(host, &cluster{down: map[string]bool{}}, metadata.At("unreachable:1"),
			func() metadata.HeartbeatInfo {
				return metadata.HeartbeatInfo{Host: backendHost(0)}
			}, func(metadata.Topology) {}, func(*metadata.Topology) {})
		end := make(chan error)
		go func() { end <- r.Run(context.Background()) }()
		synctest.Wait()
		host.Tasks.Stop()
		require.NoError(t, <-end)
	})
}

func hostIDs(t *metadata.Topology) (ids []string) {
	for _, h := range t.Hosts {
		ids = append(ids, h.ID)
	}
	return ids
}

// mustBeat sends a heartbeat to one server.
func (s *Server) mustBeat(t *testing.T, h catalog.Host) *metadata.HeartbeatResponse {
	t.Helper()
	info := heartbeatOf(h)
	body, err := s.answer(t.Context(), metadata.MethodHeartbeat, msgpack.Encode(&info))
	require.NoError(t, err)
	answer := new(metadata.HeartbeatResponse)
	require.NoError(t, msgpack.Decode(body, answer))
	return answer
}

// If a backend host's data folder is an old copy, or has lost the end of its journal, the host has forgotten entries
// that it acknowledged. It must not vote.
func TestAHostThatHasLostEntriesIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		host := metadata.HeartbeatInfo{Host: backendHost(1), Boot: 1, DurableFrame: 100}
		require.Equal(t, metadata.RegistrationPending, c.send(host).Registration)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.send(host).Registration)
		time.Sleep(2 * positionUpdateInterval)
		host.DurableFrame = 200
		c.send(host)
		time.Sleep(2 * positionUpdateInterval)

		again := host
		again.Boot, again.DurableFrame = 2, 199
		answer := c.send(again)
		require.Equal(t, metadata.RegistrationOutdated, answer.Registration)
		require.Contains(t, answer.Message, "its journal ends with frame 199, and frame 200 was durable")
		again.DurableFrame = 200
		require.Equal(t, metadata.RegistrationPending, c.send(again).Registration)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.send(again).Registration)
		host.Accepted = true
		require.Equal(t, metadata.RegistrationOutdated, c.send(host).Registration,
			"a process that was replaced does not come back")

		// If an operator accepts the loss, the folder counts as another one.
		accepted := again
		accepted.Host.Incarnation, accepted.Host.RejoinMs, accepted.Boot, accepted.DurableFrame = 999, 5000, 3, 10
		require.Equal(t, metadata.RegistrationPending, c.send(accepted).Registration)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.send(accepted).Registration)
	})
}

func TestASecondProcessOnACopyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		original, twin := metadata.HeartbeatInfo{Host: backendHost(1), Boot: 10},
			metadata.HeartbeatInfo{Host: backendHost(1), Boot: 11}
		twin.Host.Address = "elsewhere:1"
		c.send(original)
		synctest.Wait()
		for range 5 {
			require.Equal(t, metadata.RegistrationAccepted, c.send(original).Registration)
			require.NotEqual(t, metadata.RegistrationAccepted, c.send(twin).Registration)
			time.Sleep(metadata.HeartbeatInterval)
		}
		answer := c.send(twin)
		require.Equal(t, metadata.RegistrationRefused, answer.Registration)
		require.Contains(t, answer.Message,
			"host backend-1 is running at backend-1:1 with this data directory or a copy of it")
		require.Equal(t, "backend-1:1", c.servers[0].ownCellTopology().Hosts[1].Address)

		// Once the original is gone, the host may come back at another address.
		time.Sleep(2 * DeadAfter)
		c.send(twin)
		synctest.Wait()
		require.Equal(t, metadata.RegistrationAccepted, c.send(twin).Registration)
		require.Equal(t, "elsewhere:1", c.servers[0].ownCellTopology().Hosts[1].Address)
	})
}

// The metadata hosts have lost their data, or belong to another cluster. New queues would get the ids of old ones, and
// their messages.
func TestANewCatalogTakesNoHostThatHasServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		host := metadata.HeartbeatInfo{Host: backendHost(9), Boot: 2 << bootRandomBits, DurableFrame: 100}
		answer := c.send(host)
		require.Equal(t, metadata.RegistrationRefused, answer.Registration)
		require.Contains(t, answer.Message, "a catalog that these metadata hosts do not have")
		host.Boot, host.Accepted = 1<<bootRandomBits, true
		require.Equal(t, metadata.RegistrationRefused, c.send(host).Registration, "it was accepted by others")

		host.Accepted = false
		require.Equal(t, metadata.RegistrationPending, c.send(host).Registration, "the first process may have to wait")
		host.Boot, host.DurableFrame = 2<<bootRandomBits, unusedLogPosition
		require.NotEqual(t, metadata.RegistrationRefused, c.send(host).Registration, "it has stored nothing")
	})
}
