package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/rpc"
)

func TestOperationsReachAllHostsInOneOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		const callers, each = 16, 50
		var wg sync.WaitGroup
		for caller := range callers {
			wg.Go(func() {
				for i := range each {
					if _, err := leader.propose(fmt.Sprintf("%d-%d", caller, i)); err != nil {
						t.Errorf("propose: %v", err)
					}
				}
			})
		}
		wg.Wait()
		want := leader.machine.list()
		require.Len(t, want, callers*each)
		c.requireEqualStates(t, want)
		status := leader.replica.Status()
		require.Equal(t, "leader", status.Role)
		require.Len(t, status.Followers, 2)
		require.Less(t, status.LastIndex, uint64(callers*each), "concurrent operations share log entries")
	})
}

func TestPreferredHostLeadsAfterAColdStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		require.Equal(t, "host-0", c.leader(t).id)
	})
}

func TestAFollowerRefusesAndNamesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		for _, h := range c.hosts {
			if h == leader {
				continue
			}
			_, err := h.propose("x")
			require.ErrorIs(t, err, ErrNotLeader)
			eventually(t, "follower knows the leader", func() bool {
				id, ok := h.replica.Leader()
				return ok && id == leader.id
			})
		}
		require.Empty(t, leader.machine.list())
	})
}

func TestAcknowledgedOperationsSurviveTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		var acknowledged []string
		for round := range 3 {
			leader := c.leader(t)
			for i := range 20 {
				operation := fmt.Sprintf("%d-%d", round, i)
				_, err := leader.propose(operation)
				require.NoError(t, err)
				acknowledged = append(acknowledged, operation)
			}
			leader.stop()
			c.leader(t)
			leader.start()
		}
		c.requireEqualStates(t, acknowledged)
	})
}

func TestAllHostsRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		var want []string
		for i := range 30 {
			want = append(want, fmt.Sprint(i))
			_, err := leader.propose(want[i])
			require.NoError(t, err)
		}
		for _, h := range c.hosts {
			h.stop()
		}
		for _, h := range c.hosts {
			h.start()
		}
		c.leader(t)
		c.requireEqualStates(t, want)
	})
}

// A restart applies the log after the newest snapshot, so that log must stay short under any load.
func TestAFastGrowingLogGetsASnapshotBetweenChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.SnapshotBytes, cfg.TrailingBytes, cfg.CheckInterval = 64<<10, 8<<10, time.Hour
		leader := newTestCluster(t, 3, cfg).leader(t)
		for i := range 100 {
			_, err := leader.propose(fmt.Sprintf("%01000d", i))
			require.NoError(t, err)
		}
		eventually(t, "a snapshot", func() bool { return leader.replica.Status().SnapshotIndex > 0 })
	})
}

func TestAReturningFollowerGetsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.SnapshotBytes, cfg.TrailingBytes = 64<<10, 8<<10
		c := newTestCluster(t, 3, cfg)
		leader := c.leader(t)
		var follower *testHost
		for _, h := range c.hosts {
			if h != leader {
				follower = h
			}
		}
		follower.stop()
		var want []string
		for i := range 200 {
			want = append(want, fmt.Sprintf("%d %01000d", i, i))
			_, err := leader.propose(want[i])
			require.NoError(t, err)
		}
		eventually(t, "leader has compacted its log", func() bool { return leader.replica.walGroup.FirstIndex() > 10 })
		follower.start()
		c.requireEqualStates(t, want)
		require.Positive(t, follower.replica.Status().SnapshotIndex, "the follower was sent a snapshot")
	})
}

// A replica that could not restore its leader's snapshot has lost its state. It must not go on with what is left,
// because raft would give it further entries, and its vote to itself.
func TestAReplicaThatCannotRestoreASnapshotEndsItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.SnapshotBytes, cfg.TrailingBytes = 64<<10, 8<<10
		c := newTestCluster(t, 3, cfg)
		leader := c.leader(t)
		follower, _ := c.others(leader)
		follower.stop()
		var want []string
		for i := range 200 {
			want = append(want, fmt.Sprintf("%d %01000d", i, i))
		}
		propose(t, leader, want...)
		eventually(t, "leader has compacted its log", func() bool { return leader.replica.walGroup.FirstIndex() > 10 })
		ended := make(chan error, 1)
		follower.damage, follower.fail = errors.New("no memory"), func(err error) {
			select {
			case ended <- err:
			default: // only the first one counts
			}
		}
		follower.start()
		select {
		case err := <-ended:
			require.ErrorIs(t, err, follower.damage)
		case <-time.After(patience):
			require.Fail(t, "the host goes on")
		}
		follower.stop()
		follower.damage, follower.fail = nil, nil
		follower.start()
		c.requireEqualStates(t, want)
	})
}

// raft sends a follower a fixed number of entries at once, however large they are. They must still fit into a frame.
func TestAReturningFollowerGetsLargeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, withLargeBatches(testConfig()))
		leader := c.leader(t)
		follower, _ := c.others(leader)
		follower.stop()
		frames := 2
		if testing.Short() {
			frames = 1
		}
		var want []string
		for bytes := 0; bytes <= frames*rpc.DefaultConfig().MaxFrameBytes; bytes += c.cfg.BatchBytesMax {
			want = append(want, fmt.Sprint(len(want), strings.Repeat("x", c.cfg.BatchBytesMax)))
			_, err := leader.propose(want[len(want)-1])
			require.NoError(t, err)
		}
		follower.start()
		c.requireEqualStates(t, want)
		require.Zero(t, follower.replica.Status().SnapshotIndex, "the follower was sent the log")
	})
}

// A deposed leader holds more log than the snapshot it is sent (hashicorp/raft #697).
func TestASnapshotReplacesALongerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.TrailingBytes = 0
		c := newTestCluster(t, 3, cfg)
		old := c.leader(t)
		_, err := old.propose("first")
		require.NoError(t, err)
		c.requireEqualStates(t, []string{"first"})

		old.network.Partition()
		deposed := old.replica.currentRaft().raft
		// The entries go directly to raft and not through the batcher, so that many are on its disk before it notices that
		// it is alone.
		for i := range 40 {
			deposed.ApplyLog(raft.Log{Data: appendOperation(appendEntryHeader(nil, 1, 1), []byte(fmt.Sprint("lost ", i)))},
				time.Second)
		}
		eventually(t, "the lost entries are stored", func() bool { return old.replica.walGroup.LastIndex() >= 30 })
		eventually(t, "the old leader steps down", func() bool { return !old.replica.IsLeader() })
		var fresh *testHost
		eventually(t, "another leader", func() bool {
			for _, h := range c.hosts {
				if h != old && h.replica.IsLeader() {
					fresh = h
					return true
				}
			}
			return false
		})
		want := []string{"first"}
		for i := range 4 {
			want = append(want, fmt.Sprint("kept ", i))
			_, err := fresh.propose(want[i+1])
			require.NoError(t, err)
		}
		// Twice, because the log is kept back to the older of two snapshots.
		require.NoError(t, fresh.replica.Snapshot())
		_, err = fresh.propose("kept 4")
		require.NoError(t, err)
		want = append(want, "kept 4")
		require.NoError(t, fresh.replica.Snapshot())
		require.Less(t, fresh.replica.walGroup.LastIndex(), old.replica.walGroup.LastIndex())

		old.network.Heal()
		c.requireEqualStates(t, want)
		_, err = c.leader(t).propose("after")
		require.NoError(t, err)
		c.requireEqualStates(t, append(want, "after"))
	})
}

func TestASingleHostIsAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, testConfig())
		_, err := c.leader(t).propose("alone")
		require.NoError(t, err)
		c.hosts[0].stop()
		c.hosts[0].start()
		c.leader(t)
		c.requireEqualStates(t, []string{"alone"})
	})
}

func TestSubmitRefusesWithoutRoomOrTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.PendingBytesMax = cfg.BatchBytesMax
		c := newTestCluster(t, 1, cfg)
		leader := c.leader(t)
		answer := make(chan error, 1)
		done := func(_ any, err error) { answer <- err }
		leader.replica.Submit(Operation{Data: make([]byte, cfg.PendingBytesMax+1), Done: done})
		require.ErrorIs(t, <-answer, ErrOverloaded)
		leader.replica.Submit(Operation{Data: []byte("late"), Deadline: time.Now().Add(-time.Second), Done: done})
		require.ErrorIs(t, <-answer, ErrExpired)
		leader.replica.Close()
		leader.replica.Submit(Operation{Data: []byte("closed"), Done: done})
		require.ErrorIs(t, <-answer, ErrClosed)
		require.Empty(t, leader.machine.list())
	})
}

func TestAnOperationThatTheJournalCannotHoldDoesNotDeposeTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newTestCluster(t, 1, testConfig()).leader(t).replica
		half := leader.groups.journal.SegmentBytes() / 2
		_, err := leader.Propose(t.Context(), make([]byte, half))
		require.ErrorIs(t, err, ErrOverloaded)
		require.ErrorContains(t, err, "--segment-bytes")
		_, err = leader.Propose(t.Context(), make([]byte, half-entrySlackBytes))
		require.NoError(t, err)
	})
}

func TestMeaningOfRaftErrors(t *testing.T) {
	for _, c := range []struct {
		raft error
		want error
	}{
		{raft.ErrNotLeader, ErrNotLeader},
		{raft.ErrLeadershipTransferInProgress, ErrNotLeader},
		{raft.ErrEnqueueTimeout, ErrOverloaded},
		{raft.ErrLeadershipLost, ErrUnknownOutcome},
		{raft.ErrAbortedByRestore, ErrUnknownOutcome},
		{raft.ErrRaftShutdown, ErrUnknownOutcome},
		{errNotStored, ErrNotLeader},
		{errors.New("a failed StoreLogs"), ErrUnknownOutcome},
	} {
		err := proposeError(c.raft)
		require.ErrorIs(t, err, c.want)
		for _, other := range []error{ErrNotLeader, ErrOverloaded, ErrUnknownOutcome} {
			if other != c.want {
				require.NotErrorIs(t, err, other)
			}
		}
	}
}

func TestACutLeaderAnswersUnknownAndNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		leader.network.Partition()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, err := leader.replica.Propose(ctx, []byte("nobody hears"))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		require.ErrorIs(t, leader.replica.ReadBarrier(ctx), ErrNotLeader, "a deposed leader serves no reads")
	})
}

// Heartbeats must take raft's main loop (hashicorp/raft #695), and leadership must not be transferred (#696).
func TestTransportAvoidsTheTraps(t *testing.T) {
	cfg := testConfig()
	cfg.HostID, cfg.Members = "a", []Member{{ID: "a"}}
	tr := newTransport(nil, &cfg, nil)
	tr.SetHeartbeatHandler(func(raft.RPC) { t.Error("a heartbeat took the fast path") })
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		message := <-tr.Consumer()
		message.Respond(&raft.AppendEntriesResponse{}, nil)
	}()
	_, err := tr.deliver(context.Background(), raft.RPC{Command: &raft.AppendEntriesRequest{Term: 1}})
	require.NoError(t, err)
	<-answered
	require.Error(t, tr.TimeoutNow("b", "b", nil, nil))
	var _ raft.WithPreVote = tr
	r := &Replica{groups: &Groups{host: emptyHost(t)}, cfg: cfg}
	require.Nil(t, r.raftConfig().NotifyCh, "raft's main loop blocks on it")
}

// raft sets no deadline on an append, and a stuck one would end replication to that peer.
func TestAnAppendToASilentPeerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := emptyHost(t)
		silent, err := host.Network.Listen("127.0.0.1:0") // takes connections and says nothing
		require.NoError(t, err)
		defer silent.Close()
		client := rpc.NewClient(host, rpc.DefaultConfig())
		defer client.Close()
		cfg := testConfig()
		cfg.HostID, cfg.Members = "a", []Member{{ID: "a"}, {ID: "b", Address: silent.Addr().String()}}
		cfg.HeartbeatTimeout, cfg.AppendTimeout = 20*time.Millisecond, 40*time.Millisecond
		tr := newTransport(&Groups{host: host, client: client, clocks: newMemberClocks(host.Clock)}, &cfg,
			&logStore{members: newMembers(cfg.Members)})
		for _, request := range []*raft.AppendEntriesRequest{{}, {Entries: []*raft.Log{{Index: 1, Data: []byte("a")}}}} {
			ended := make(chan error, 1)
			go func() { ended <- tr.AppendEntries("b", "b", request, &raft.AppendEntriesResponse{}) }()
			select {
			case err := <-ended:
				require.Error(t, err)
			case <-time.After(patience):
				t.Fatal("the append is stuck")
			}
		}
	})
}

// TestClientsLearnWhatMayHaveHappened holds the three outcomes apart on the way to another host.
func TestClientsLearnWhatMayHaveHappened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			err  error
			want rpc.Code // 0: the one for uncertain outcomes
		}{
			{ErrNotLeader, rpc.CodeNotLeader},
			{ErrOverloaded, rpc.CodeOverloaded},
			{ErrExpired, rpc.CodeExpired},
			{ErrClosed, rpc.CodeUnavailable},
			{fmt.Errorf("%w: %w", ErrUnknownOutcome, context.DeadlineExceeded), 0},
			{errors.New("anything else"), 0},
		} {
			for _, uncertain := range []rpc.Code{rpc.CodeUnknownOutcome, rpc.CodeUnavailable} {
				want := test.want
				want = cmp.Or(want, uncertain)
				require.Equal(t, want, RemoteError(test.err, uncertain, rpc.Hint{}).Code, "%v", test.err)
			}
		}
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		require.Empty(t, leader.replica.LeaderHint(), "a host that has just lost the leadership must not name itself")
		for _, h := range c.hosts {
			if h != leader {
				eventually(t, "a follower knows the leader", func() bool {
					return h.replica.LeaderHint() == rpc.Hint{HostID: leader.id, Address: leader.address.Load().(string)}
				})
			}
		}
	})
}
