package replication

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestAReplayDoesNotHoldItsLogInMemory(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	runVirtual(t, "all hosts restart, and one is behind", func(t *testing.T) {
		const entries, entryBytes = 100, 200 << 10
		c := newTestCluster(t, 3, withLargeBatches(testConfig()))
		leader, late := c.leader(t), c.hosts[2]
		late.stop()
		var want []string
		for i := range entries {
			want = append(want, fmt.Sprint(i, strings.Repeat("x", entryBytes)))
			_, err := leader.propose(want[i])
			require.NoError(t, err)
		}
		for _, h := range c.hosts {
			h.stop()
		}
		for _, h := range c.hosts[:2] {
			h.start()
			h.machine.held.Lock()
		}
		before := heap()
		for _, h := range c.hosts[:2] {
			eventually(t, "raft has read the log", func() bool { return h.replica.Status().AppliedIndex > entries })
		}
		grown := heap() - before
		late.start()
		eventually(t, "entries that the leader has not applied arrive", func() bool {
			return len(late.machine.list()) == entries
		})
		for _, h := range c.hosts[:2] {
			h.machine.held.Unlock()
		}
		c.requireEqualStates(t, want)
		require.Less(t, grown, int64(entries*entryBytes/2))
	})
}

func TestAStateThatHasShrunkGetsANewSnapshot(t *testing.T) {
	runVirtual(t, "alone", func(t *testing.T) {
		var bytes atomic.Int64
		bytes.Store(200 << 10)
		cfg := testConfig()
		cfg.SnapshotBytes, cfg.StateBytes = 1<<20, bytes.Load
		h := newTestCluster(t, 1, cfg).leader(t)
		_, err := h.propose(strings.Repeat("x", int(bytes.Load())))
		require.NoError(t, err)
		require.NoError(t, h.replica.Snapshot())
		_, err = h.propose("small")
		require.NoError(t, err)
		require.False(t, h.replica.stateHasShrunk())
		before := h.replica.Status().SnapshotIndex
		bytes.Store(1 << 10)
		eventually(t, "a new snapshot", func() bool { return h.replica.Status().SnapshotIndex > before })
	})
}

func TestALargeStateWaitsForALogOfItsSize(t *testing.T) {
	r := &Replica{cfg: DefaultConfig()}
	r.cfg.SnapshotEntries = 65_536
	r.measuredStateBytes.Store(1 << 20)
	require.EqualValues(t, 65_536, r.logEntriesMax(1000))
	r.measuredStateBytes.Store(400 << 20)
	require.EqualValues(t, largeStateEntries, r.logEntriesMax(22<<20))
	require.EqualValues(t, 65_536, r.logEntriesMax(400<<20))
}

func TestTheLogStaysUntilItsSnapshotIsRestored(t *testing.T) {
	runVirtual(t, "alone", func(t *testing.T) {
		h := newTestCluster(t, 1, testConfig()).leader(t)
		propose(t, h, "a", "b", "c")
		running, first := h.replica.currentRaft().raft, h.replica.walGroup.FirstIndex()
		sink, err := h.replica.snapshots.Create(raft.SnapshotVersionMax, running.LastIndex(), running.CurrentTerm(),
			running.GetConfiguration().Configuration(), 1, nil)
		require.NoError(t, err)
		state, err := h.replica.fsm.capture()
		require.NoError(t, err)
		require.NoError(t, state.Persist(struct{ raft.SnapshotSink }{sink})) // as if a leader had sent it
		require.NoError(t, sink.Close())
		require.NoError(t, h.replica.snapshots.keepNewest())
		require.NoError(t, h.replica.logs.compact(1))
		require.Equal(t, first, h.replica.walGroup.FirstIndex())
		h.stop()
		h.start()
		require.NoError(t, h.replica.logs.compact(1))
		require.Greater(t, h.replica.walGroup.FirstIndex(), first)
	})
}
