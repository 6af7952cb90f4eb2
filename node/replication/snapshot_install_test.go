package replication

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// A follower restores its leader's snapshot for far longer than any call may take. It is sent the snapshot once, or
// its leader gives up, sends the snapshot again, and hears that it is restored.
func TestAFollowerTakesItsTimeForASnapshot(t *testing.T) {
	for name, restores := range map[string]time.Duration{
		"slowly": snapshotRestoreTimeout / 2, "with long breaks": 2 * snapshotRestoreTimeout,
	} {
		t.Run(name, func(t *testing.T) {
			shortRunsOnly(t, name, "slowly")
			synctest.Test(t, func(t *testing.T) {
				c, leader, follower, want := newSlowFollower(t, restores)
				time.Sleep(time.Duration(len(want)+4) * restores)
				propose(t, leader, "later")
				c.requireEqualStates(t, append(want, "later"))
				require.Equal(t, 1, follower.machine.restored)
			})
		})
	}
}

func TestALeaderStopsWhileAFollowerRestoresASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, follower, _ := newSlowFollower(t, snapshotRestoreTimeout/2)
		arrived := func() bool { return follower.replica.snapshots.highestFileIndex() > 0 }
		eventually(t, "the follower has the snapshot", arrived)
		began := time.Now()
		leader.stop()
		require.Less(t, time.Since(began), 5*snapshotPollInterval)
	})
}

// newSlowFollower returns a cluster, and what its leader has. The follower needs a snapshot, and
// restores takes long for each operation in it.
func newSlowFollower(t *testing.T, restores time.Duration) (c *testCluster, leader, follower *testHost, want []string) {
	cfg := withLargeBatches(testConfig())
	cfg.HeartbeatTimeout, cfg.CommitTimeout, cfg.CheckInterval = 2*time.Second, time.Second, time.Second
	cfg.SnapshotBytes, cfg.TrailingBytes = 64<<10, 0
	c = newTestCluster(t, 3, cfg)
	leader = c.leader(t)
	follower, _ = c.others(leader)
	follower.stop()
	for i := range 8 {
		want = append(want, fmt.Sprint(i, strings.Repeat("x", 1<<20)))
	}
	propose(t, leader, want...)
	// After a snapshot of only the first operations, the follower would need a second one.
	require.NoError(t, leader.replica.Snapshot())
	eventually(t, "the leader has compacted its log", func() bool { return leader.replica.walGroup.FirstIndex() > 5 })
	follower.restores = restores
	follower.start()
	return c, leader, follower, want
}

// The answer to a snapshot got lost. The sender hears at once that the replica has it.
func TestASnapshotThatIsRestoredIsNotInstalledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := layTestCluster(t, 1, changingConfig()).add(t)
		for i, c := range []struct {
			index, term uint64
			restored    int
		}{
			{index: 100, term: 1, restored: 1},
			{index: 100, term: 1, restored: 1},
			{index: 101, term: 1, restored: 2},
			{index: 101, term: 2, restored: 3},
		} {
			content := make([]byte, 8) // the time; there are no operations
			answer := sendChunk(t, h, uint64(i), chunkFirst|chunkLast, &raft.InstallSnapshotRequest{
				Term: 2, LastLogIndex: c.index, LastLogTerm: c.term, Size: int64(len(content)),
			}, content)
			d := decoder{b: answer}
			d.header()
			require.Equal(t, uint64(2), d.u64())
			require.Equal(t, byte(1), d.u8(), "it has the snapshot")
			require.NoError(t, d.end())
			require.Equal(t, c.restored, h.machine.restored, "%+v", c)
		}
	})
}
