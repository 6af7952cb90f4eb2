package replication

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

// A follower comes back with the disk that it had some acknowledged operations ago. Its vote could elect a host that
// lacks them too, so it must not go on.
func TestAFollowerWithAnOldDiskEndsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		follower := c.hosts[(indexOf(c, leader)+1)%3]
		_, err := leader.propose("kept")
		require.NoError(t, err)
		eventually(t, "the follower has it", func() bool { return len(follower.machine.list()) == 1 })
		old := follower.disk.(*memdisk.Disk).CrashKeepingEverything()
		for range 3 {
			_, err := leader.propose("forgotten")
			require.NoError(t, err)
		}
		eventually(t, "the follower has them", func() bool { return len(follower.machine.list()) == 4 })

		follower.stop()
		ended := make(chan error, 100)
		follower.disk, follower.fail = old, func(err error) { ended <- err }
		follower.start()
		select {
		case err := <-ended:
			require.ErrorContains(t, err, "has acknowledged entry")
		case <-time.After(patience):
			t.Fatal("the follower goes on")
		}
		reason, err := old.Contents("retired")
		require.NoError(t, err)
		require.Contains(t, string(reason), "has acknowledged entry")
	})
}

// A follower ends a snapshot while raft replaces the uncommitted end of its log. Between the removal of that end and
// the append, the compaction reaches the last entry. That is no leader who lacks committed entries.
func TestACompactionUpToTheLastEntryEndsNoHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		follower, _ := c.others(leader)
		propose(t, leader, "before")
		c.requireEqualStates(t, []string{"before"})
		require.NoError(t, follower.replica.Snapshot())
		logs := follower.replica.logs
		first, err := logs.FirstIndex()
		require.NoError(t, err)
		require.Equal(t, logs.lastIndex(), follower.replica.snapshots.NewestIndex())
		require.NoError(t, logs.DeleteRange(first, logs.lastIndex()))
		propose(t, leader, "after")
		c.requireEqualStates(t, []string{"before", "after"})
	})
}

func indexOf(c *testCluster, host *testHost) int {
	for i, h := range c.hosts {
		if h == host {
			return i
		}
	}
	return -1
}

// A follower holds a stale entry that the present leader has not replaced yet. An append that covers only entries
// before it must not commit it, whatever the leader has committed meanwhile (raft paper, figure 2, AppendEntries rule
// 5).
func TestAStaleEntryIsNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Supports.Oldest = 1 // the level of this group is never raised
		c := layTestCluster(t, 3, cfg)
		h := c.hosts[0]
		h.start()
		send := func(from string, request *raft.AppendEntriesRequest) raft.AppendEntriesResponse {
			t.Helper()
			request.RPCHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from), Addr: []byte(from)}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			body, err := h.client.Call(ctx, h.address.Load().(string), MethodAppend,
				joinParts(encodeAppendRequest(c.cfg.GroupID, request, 0)))
			require.NoError(t, err)
			body, _, err = splitClock(body)
			require.NoError(t, err)
			var response raft.AppendEntriesResponse
			_, err = decodeAppendResponse(body, &response)
			require.NoError(t, err)
			require.True(t, response.Success)
			return response
		}
		stale := &raft.Log{Index: 2, Term: 1000, Type: raft.LogCommand, Data: appendOperation(appendEntryHeader(nil, 1, 1),
			[]byte("stale"))}
		send("host-1", &raft.AppendEntriesRequest{Term: 1000, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{stale}})
		send("host-2", &raft.AppendEntriesRequest{Term: 1001, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2})
		require.EqualValues(t, 1, h.replica.Status().CommitIndex)

		next := &raft.Log{Index: 2, Term: 1001, Type: raft.LogCommand, Data: appendOperation(appendEntryHeader(nil, 1, 1),
			[]byte("next"))}
		send("host-2", &raft.AppendEntriesRequest{Term: 1001, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2,
			Entries: []*raft.Log{next}})
		eventually(t, "the leader's entry is applied", func() bool { return len(h.machine.list()) == 1 })
		require.Equal(t, []string{"next"}, h.machine.list())
	})
}

// A snapshot arrives while a delayed append waits for raft. The append commits entries beyond the snapshot.
func TestASnapshotThatAnAppendOvertakesIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Supports.Oldest = 1 // the level of this group is never raised
		h := layTestCluster(t, 3, cfg).hosts[1]
		h.start()
		h.number = h.replica.cfg.number()
		beginSnapshot(t, h, 1, 2) // raft is busy until the next transfer begins
		delayed := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 3,
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("host-0")}}
		for i := range uint64(2) {
			delayed.Entries = append(delayed.Entries, &raft.Log{Index: 2 + i, Term: 1, Type: raft.LogNoop})
		}
		appended := make(chan error, 1)
		go func() {
			_, err := h.replica.currentRaft().transport.deliver(t.Context(), raft.RPC{Command: delayed})
			appended <- err
		}()
		synctest.Wait()
		require.Zero(t, h.replica.Status().CommitIndex)

		snapshot := &raft.InstallSnapshotRequest{Term: 1, LastLogIndex: 2, LastLogTerm: 1, Size: 100}
		_, err := tryChunk(t, h, 2, chunkFirst, snapshot, []byte{1})
		require.NoError(t, <-appended)
		require.ErrorContains(t, err, "a snapshot up to entry 2 is too old: 3 are committed here")
	})
}

// oldCopyCluster commits "kept" on all hosts and then "acknowledged" on two of them while the third is away, stops all,
// and puts back the disk that the follower of the two had before.
func oldCopyCluster(t *testing.T) (leader, old, away *testHost) {
	t.Helper()
	cfg := testConfig()
	cfg.VerifyAtStart = true
	c := newTestCluster(t, 3, cfg)
	leader = c.leader(t)
	old, away = c.others(leader)
	propose(t, leader, "kept")
	c.requireEqualStates(t, []string{"kept"})
	away.stop()
	before := old.disk.(*memdisk.Disk).CrashKeepingEverything()
	propose(t, leader, "acknowledged")
	index := leader.replica.Status().CommitIndex
	eventually(t, "the leader has noted that it is committed", func() bool {
		return leader.replica.walGroup.HardState().Committed >= index
	})
	leader.stop()
	old.stop()
	old.disk = before
	return leader, old, away
}

// oldCopyClusterWithoutLeader returns an oldCopyCluster whose hosts all run Raft again, and have no leader yet.
//
// The scheduler decides whether a host queries another one before that listens. It then starts a round later, by when
// the former leader can be elected and bring the third host up to date. Such a cluster is replaced.
func oldCopyClusterWithoutLeader(t *testing.T) (leader, old, away *testHost) {
	t.Helper()
	const attemptsMax = 10
	for range attemptsMax {
		leader, old, away = oldCopyCluster(t)
		leader.start()
		old.start()
		away.start()
		eventually(t, "all have started", func() bool {
			return leader.replica.currentRaft() != nil && old.replica.currentRaft() != nil &&
				away.replica.currentRaft() != nil
		})
		if !leader.replica.IsLeader() {
			return leader, old, away
		}
	}
	t.Fatal("the former leader was always elected before all hosts had started")
	return nil, nil, nil
}

// Two hosts lack an acknowledged operation, one of them because its data folder is an old copy. They are a majority,
// and must not elect one another if the third was there to be asked.
func TestAnOldCopyElectsNoHostThatLacksTheSameEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, old, away := oldCopyClusterWithoutLeader(t)
		leader.network.Partition()
		deadline := time.Now().Add(campaigns)
		for time.Now().Before(deadline) {
			require.False(t, old.replica.IsLeader() || away.replica.IsLeader(), "they lack what was acknowledged")
			time.Sleep(time.Millisecond)
		}
		leader.network.Heal()
		leader.cluster.requireEqualStates(t, []string{"kept", "acknowledged"})
	})
}

// A replica notices a quorum only in its next round of queries. The bound on the wait for a leader has no room for that
// delay, so it counts towards the timeout of the vote restriction.
func TestTheVoteRestrictionCountsFromTheReturnOfAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, old, away := oldCopyCluster(t)
		old.start()
		time.Sleep(10*rejoinPause + rejoinPause/5) // a round has just failed
		returned := time.Now()
		leader.start()
		away.start()
		eventually(t, "the replica has started", func() bool { return old.replica.currentRaft() != nil })
		latest := returned.Add(peerLogEndTimeout)
		require.WithinRange(t, *old.replica.peerLogEndUntil.Load(), latest.Add(-rejoinPause), latest)
	})
}

// If the third host was not there to be asked, the two go on without the operation. When the third returns, it must not
// drop the operation silently.
func TestCommittedEntriesAreNotDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, old, away := oldCopyCluster(t)
		old.start()
		away.start()
		eventually(t, "the two elect one of them", func() bool { return old.replica.IsLeader() || away.replica.IsLeader() })
		ended := make(chan error, 100)
		leader.fail = func(err error) { ended <- err }
		leader.start()
		select {
		case err := <-ended:
			require.ErrorContains(t, err, "lacks committed entries")
		case <-time.After(patience):
			t.Fatal("the host goes on")
		}
		reason, err := leader.disk.(*memdisk.Disk).Contents("retired")
		require.NoError(t, err)
		require.Contains(t, string(reason), "lacks committed entries")
		require.Empty(t, leader.machine.list(), "it applies nothing of the others' log")
	})
}

// Two hosts with empty disks must not form a group anew while the third, which may have everything, is away.
func TestAGroupIsFoundedByAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.VerifyAtStart, cfg.BootstrapNeedsAll = true, true
		c := layTestCluster(t, 3, cfg)
		c.hosts[1].start()
		c.hosts[2].start()
		for _, h := range c.hosts[1:] {
			eventually(t, "it says that it waits", func() bool {
				return len(named(t, &h.lines, "this replica is waiting for other members before it participates")) > 0
			})
			require.Nil(t, h.replica.currentRaft(), "it has not taken part")
		}
		c.hosts[0].start()
		propose(t, c.leader(t), "a")

		c.hosts[0].stop()
		c.hosts[1].stop()
		c.hosts[1].start()
		propose(t, c.leader(t), "b") // later, a majority is enough
	})
}

// A second process on a copy of a folder does not take part while the first one runs.
func TestASecondProcessOnACopyEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.VerifyAtStart = true
		c := newTestCluster(t, 3, cfg)
		propose(t, c.leader(t), "a")
		original := c.hosts[1]
		ended := make(chan error, 100)
		twin := &testHost{t: t, id: original.id, disk: original.disk.(*memdisk.Disk).CrashKeepingEverything(), cluster: c,
			fail: func(err error) {
				ended <- err
			}}
		twin.start()
		select {
		case err := <-ended:
			require.ErrorIs(t, err, ErrDuplicateProcess)
		case <-time.After(patience):
			t.Fatal("both run")
		}
		require.Nil(t, twin.replica.currentRaft(), "it has not taken part")
		propose(t, c.leader(t), "b")
	})
}
