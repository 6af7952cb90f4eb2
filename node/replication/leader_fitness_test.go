package replication

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

// faultyCluster has default timings, links that lose packets, and disks that can be slow.
type faultyCluster struct {
	*testCluster
	delays map[*testHost]*atomic.Int64
}

func newFaultyCluster(t *testing.T, size int) *faultyCluster {
	cfg := withLargeBatches(defaultTimings())
	c := &faultyCluster{testCluster: layTestCluster(t, size, cfg), delays: map[*testHost]*atomic.Int64{}}
	for _, h := range c.hosts {
		delay := new(atomic.Int64)
		c.delays[h] = delay
		h.disk.(*memdisk.Disk).SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpSync {
				time.Sleep(time.Duration(delay.Load()))
			}
			return nil
		})
		h.start()
	}
	require.Equal(t, c.hosts[0], c.leader(t))
	time.Sleep(5 * time.Second)
	return c
}

// lose drops packets on the connections that the hosts from have dialed to the host to.
func (c *faultyCluster) lose(what nodetest.Loss, to int, from ...int) {
	for _, i := range from {
		c.hosts[i].network.Lose(c.hosts[to].address.Load().(string), what)
	}
}

// loseNothing ends all losses of packets.
func (c *faultyCluster) loseNothing() {
	for to := range c.hosts {
		for from := range c.hosts {
			c.lose(nodetest.NoLoss, to, from)
		}
	}
}

func (c *faultyCluster) slow(delay time.Duration, hosts ...int) {
	for _, i := range hosts {
		c.delays[c.hosts[i]].Store(int64(delay))
	}
}

// work lets clients ask every host for a while, as frontends that look for the leader.
func (c *faultyCluster) work(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		for _, h := range c.hosts {
			if h.running && h.replica.LeaderHint().Address == "" {
				h.replica.Submit(Operation{Data: []byte("work"), Done: func(any, error) {}})
			}
		}
	}
}

// aWhile returns for how long a test watches that nothing changes.
func aWhile() time.Duration {
	if testing.Short() {
		return 20 * time.Second
	}
	return time.Minute
}

// problems returns the texts of all problems of links and disks.
func (c *faultyCluster) problems() string {
	var texts []string
	for _, h := range c.hosts {
		for _, p := range h.node.host.Problems.Problems() {
			if p.Code == health.LinkBroken || p.Code == health.SyncSlow {
				texts = append(texts, h.id+": "+p.Text)
			}
		}
	}
	return strings.Join(texts, "\n")
}

// host-0 leads at first.
func TestTheFittestHostLeadsAndKeepsLeading(t *testing.T) {
	const either = "host-1 host-2"
	for name, test := range map[string]struct {
		size           int
		fault          func(c *faultyCluster)
		leaders, names string
	}{
		"closed port": {3, func(c *faultyCluster) { c.lose(nodetest.AllPackets, 0, 1, 2) }, either,
			`host-0 runs, but host-1 cannot call it at 127.0.0.1:\d+: timed out`},
		"new connections": {3, func(c *faultyCluster) { c.lose(nodetest.NewConnections, 0, 1, 2) }, either,
			"host-0 runs, but host-2 .*: new connections fail"},
		"large packets": {3, func(c *faultyCluster) { c.lose(nodetest.LargePackets, 0, 1, 2) }, either,
			"host-0 runs, but host-1 .*: large packets are lost"},
		"one link": {3, func(c *faultyCluster) {
			c.lose(nodetest.AllPackets, 0, 1)
			c.lose(nodetest.AllPackets, 1, 0)
		}, "host-2",
			"(?s)host-1 runs, but host-0 .*host-0 runs, but host-1"},
		"inwards":  {3, func(c *faultyCluster) { c.lose(nodetest.AllPackets, 0, 2) }, "host-1", "host-0 runs, but host-2"},
		"outwards": {3, func(c *faultyCluster) { c.lose(nodetest.AllPackets, 2, 0) }, "host-1", "host-2 runs, but host-0"},
		"two links of five": {5, func(c *faultyCluster) {
			c.lose(nodetest.AllPackets, 0, 1)
			c.lose(nodetest.AllPackets, 2, 4)
		}, "host-3",
			"host-2 runs, but host-4"},
		"slow disk": {3, func(c *faultyCluster) { c.slow(400*time.Millisecond, 0) }, either,
			"^host-0: a write to this disk takes 400ms"},
		"very slow disk": {3, func(c *faultyCluster) { c.slow(2500*time.Millisecond, 0) }, either, "^host-0: .*2.5s"},
		"slow disk with the best links": {5, func(c *faultyCluster) {
			c.slow(400*time.Millisecond, 0)
			c.lose(nodetest.AllPackets, 4, 1, 2, 3)
		}, "host-1 host-2 host-3", "host-0: a write"},
	} {
		runVirtual(t, name, func(t *testing.T) {
			shortRunsOnly(t, name, "one link", "slow disk")
			c := newFaultyCluster(t, test.size)
			test.fault(c)
			c.work(7 * time.Second) // clients need the rest of 10 s to find the leader
			id, ok := c.hosts[1].replica.Leader()
			require.True(t, ok)
			require.Contains(t, test.leaders, id)
			leader := c.leader(t)
			term := leader.replica.Status().Term
			for range aWhile() / (10 * time.Second) {
				require.ErrorIs(t, leader.replica.HandOver(t.Context(), c.hosts[0].name()), ErrChanged)
				c.work(10 * time.Second)
			}
			require.Equal(t, term, c.leader(t).replica.Status().Term)
			require.Regexp(t, test.names, c.problems())

			c.loseNothing()
			c.slow(0, 0)
			time.Sleep(time.Minute) // without clients
			require.Empty(t, c.problems())
			require.NoError(t, c.leader(t).replica.HandOver(t.Context(), c.hosts[0].name()))
		})
	}
}

func TestALeaderStaysIfNoOtherHostIsFitter(t *testing.T) {
	for name, fault := range map[string]func(t *testing.T, c *faultyCluster){
		"all disks are slow":       func(_ *testing.T, c *faultyCluster) { c.slow(400*time.Millisecond, 0, 1, 2) },
		"most disks are slow":      func(_ *testing.T, c *faultyCluster) { c.slow(400*time.Millisecond, 0, 1) },
		"a link between followers": func(_ *testing.T, c *faultyCluster) { c.lose(nodetest.AllPackets, 1, 2) },
		"a follower's port":        func(_ *testing.T, c *faultyCluster) { c.lose(nodetest.AllPackets, 1, 0, 2) },
		"a follower's firewall":    func(_ *testing.T, c *faultyCluster) { c.lose(nodetest.NewConnections, 1, 0, 2) },
		"all disks stutter":        func(_ *testing.T, c *faultyCluster) { c.stutter(time.Second, 4*time.Second, 0, 1, 2) },
		"one slow sync, then no work": func(t *testing.T, c *faultyCluster) {
			c.slow(time.Second, 0)
			propose(t, c.hosts[0], "slow")
			c.slow(0, 0)
			time.Sleep(time.Minute)
			require.Empty(t, c.problems())
		},
		"a follower restarts": func(t *testing.T, c *faultyCluster) {
			for pause := time.Second; pause < 15*time.Second; pause += 1300 * time.Millisecond {
				c.hosts[1].stop()
				c.work(pause)
				require.Empty(t, c.problems(), "a host that is down has no broken link")
				c.hosts[1].start()
				c.work(pause)
			}
		},
	} {
		runVirtual(t, name, func(t *testing.T) {
			shortRunsOnly(t, name, "most disks are slow", "a link between followers")
			c := newFaultyCluster(t, 3)
			term := c.hosts[0].replica.Status().Term
			fault(t, c)
			c.work(aWhile())
			require.True(t, c.hosts[0].replica.IsLeader())
			require.Equal(t, term, c.hosts[0].replica.Status().Term)
		})
	}
}

func TestAHostWhoseFaultComesAndGoesGetsNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3)
		for _, outage := range []time.Duration{8 * time.Second, time.Second} {
			c.lose(nodetest.AllPackets, 1, 2)
			c.work(outage)
			c.loseNothing()
			c.work(20 * time.Second)
			require.ErrorIs(t, c.hosts[0].replica.HandOver(t.Context(), c.hosts[1].name()), ErrChanged)
		}
	})
}

// Otherwise it would give the leadership back at once, to a host that does not know why.
func TestALearnerRanksNoVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader, learner := c.leader(t), c.add(t)
		c.change(t, "add a learner", func(leader *Replica, ctx context.Context) error {
			return leader.AddLearner(ctx, learner.name(), 0)
		})
		time.Sleep(2 * fitterRounds * probeInterval)
		require.Zero(t, learner.replica.ranking.rankOf(leader.name()))
		require.NoError(t, leader.replica.Promote(t.Context(), learner.name(), 0))
		time.Sleep(2 * fitterRounds * probeInterval)
		require.Equal(t, 3, learner.replica.ranking.rankOf(leader.name()).reliableLinks)
	})
}

// Earlier versions answer a probe with their process id alone.
func TestAHostWithoutAReportIsNeitherFitterNorWeaker(t *testing.T) {
	require.Nil(t, decodeProbeResponse(make([]byte, 8)))
	for _, own := range []fitness{{reliableLinks: 2}, {commitLatency: never}} {
		var g ranking
		for range 2 * fitterRounds {
			require.False(t, g.update(own, []MemberName{"old"}, nil))
		}
		require.False(t, g.rankOf("old").isUnfit())
	}
}

// A new segment of the journal needs several syncs, and so does a vote.
func TestAGroupWhoseDisksAreAllSlowKeepsALeader(t *testing.T) {
	for _, delay := range []time.Duration{200 * time.Millisecond, 450 * time.Millisecond} {
		runVirtual(t, delay.String(), func(t *testing.T) {
			c := newFaultyCluster(t, 3)
			term := c.hosts[0].replica.Status().Term
			c.slow(delay, 0, 1, 2)
			for range 30 {
				propose(t, c.hosts[0], strings.Repeat("x", 512<<10))
			}
			require.Equal(t, term, c.leader(t).replica.Status().Term)
			follower := c.hosts[1].replica
			follower.endLongTimeouts() // as trackPeerLogEnd does in each round
			require.Greater(t, follower.currentRaft().raft.ReloadableConfig().ElectionTimeout, 4*delay)
			c.hosts[0].stop()
			eventually(t, "a leader", func() bool { return c.hosts[1].replica.IsLeader() || c.hosts[2].replica.IsLeader() })
		})
	}
}

// A compaction holds the log while it waits for the disk. raft then waits for the log, and takes no heartbeat.
func TestFollowersWhoseRaftWaitsForTheDiskKeepTheirLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3)
		term := c.hosts[0].replica.Status().Term
		for _, h := range c.hosts[1:] {
			h.replica.logs.writeMu.Lock()
			time.AfterFunc(2*time.Second, h.replica.logs.writeMu.Unlock)
		}
		c.work(5 * time.Second)
		require.Equal(t, term, c.leader(t).replica.Status().Term)
	})
}

// The links to host-2 fail in turn, so each of the other hosts has the better links for a while.
func TestLeadersDoNotFollowTheOutagesOfALossyHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3)
		outages := func(n int) uint64 {
			for i := range 2 * n {
				c.lose(nodetest.AllPackets, 2, i%2)
				c.work(5 * time.Second)
				c.loseNothing()
				c.work(3 * time.Second)
			}
			return c.leader(t).replica.Status().Term
		}
		term := outages(lossyOutages)
		require.Equal(t, term, outages(5))
		require.ErrorIs(t, c.leader(t).replica.HandOver(t.Context(), c.hosts[2].name()), ErrChanged)
		require.Regexp(t, "host-2 runs, but host-0 .*: calls fail repeatedly", c.problems())
		time.Sleep(time.Minute)
		require.Empty(t, c.problems())
	})
}

// Both links of a host are lossy. Then its link to the leader stays broken, and its other link works.
func TestALossyLinkThatWorksIsBetterThanABrokenLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3)
		for range lossyOutages {
			c.lose(nodetest.AllPackets, 2, 0, 1)
			c.work(3 * time.Second)
			c.loseNothing()
			c.work(4 * time.Second)
		}
		require.Same(t, c.hosts[0], c.leader(t))
		require.Equal(t, 1, c.hosts[0].replica.ranking.rankOf(c.hosts[1].name()).lossyLinks)
		c.lose(nodetest.AllPackets, 2, 0)
		c.work(9 * time.Second)
		require.True(t, c.hosts[1].replica.IsLeader())
		require.ErrorIs(t, c.hosts[1].replica.HandOver(t.Context(), c.hosts[0].name()), ErrChanged)
	})
}

// stutter lets disks stand still for a part of each period, until the returned function is called.
func (c *faultyCluster) stutter(stall, period time.Duration, hosts ...int) (heal func()) {
	var healed atomic.Bool
	for _, i := range hosts {
		began := time.Now().Add(-time.Duration(i) * time.Second)
		c.hosts[i].disk.(*memdisk.Disk).SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpSync && !healed.Load() {
				time.Sleep(stall - time.Since(began)%period)
			}
			return nil
		})
	}
	return func() { healed.Store(true) }
}

func TestAHostWhoseDiskStuttersGivesUpTheLeadership(t *testing.T) {
	for _, times := range [][2]time.Duration{{2, 4}, {1, 3}, {2, 15}} {
		stall, period := times[0]*time.Second, times[1]*time.Second
		runVirtual(t, period.String(), func(t *testing.T) {
			shortRunsOnly(t, period.String(), "4s")
			c := newFaultyCluster(t, 3)
			heal := c.stutter(stall, period, 0)
			c.work(2*period + 6*time.Second)
			require.NotEqual(t, "host-0", c.leader(t).id)
			c.work(aWhile())
			require.ErrorIs(t, c.leader(t).replica.HandOver(t.Context(), c.hosts[0].name()), ErrChanged)
			require.Contains(t, c.problems(), "host-0: ")
			heal()
			c.work(time.Minute)
			require.NoError(t, c.leader(t).replica.HandOver(t.Context(), c.hosts[0].name()))
		})
	}
}

type fewInodes struct {
	node.Disk
	free *atomic.Int64
}

func (d fewInodes) FreeInodes() (int64, bool) { return d.free.Load(), true }

func TestADiskWithoutInodesIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, free := DefaultConfig(), new(atomic.Int64)
		cfg.GroupID, cfg.Name = 7, "test"
		c := layTestCluster(t, 1, cfg)
		c.hosts[0].disk = fewInodes{c.hosts[0].disk, free}
		c.hosts[0].start()
		h := c.leader(t)
		time.Sleep(time.Second)
		require.Error(t, h.replica.CheckDiskSpace())
		require.Contains(t, h.node.host.Problems.Problems()[0].Text, "0 inodes are free")
		free.Store(1000)
		time.Sleep(time.Second)
		require.NoError(t, h.replica.CheckDiskSpace())
	})
}
