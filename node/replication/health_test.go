package replication

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
)

// problem returns the text of a host's problem with the group of the tests, "" if there is none.
func (h *testHost) problem(code health.Code) string {
	for _, p := range h.node.host.Problems.Problems() {
		if p.Code == code && p.Subject == "test" {
			return p.Text
		}
	}
	return ""
}

func TestTheLeaderReportsAMissingReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		away, other := c.others(leader)
		away.stop()
		eventually(t, "the leader reports it", func() bool { return leader.problem(health.ReplicaMissing) != "" })
		require.Equal(t, "2 of 3 replicas work: "+away.id+" does not answer the leader",
			leader.problem(health.ReplicaMissing))
		eventually(t, "the follower does not", func() bool { return other.problem(health.ReplicaMissing) == "" })
		away.start()
		eventually(t, "it is back", func() bool { return c.leader(t).problem(health.ReplicaMissing) == "" })
	})
}

// A host goes on after a replica has moved away from it, and then has no problems with that replica.
func TestAClosedReplicaHasNoProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.CheckInterval = time.Hour // no check ends the problems
		h := newTestCluster(t, 1, cfg).hosts[0]
		problems := h.node.host.Problems
		h.replica.setRecoveryState(stateCatchingUp)
		h.replica.reportSnapshot(io.ErrShortWrite)
		problems.Set(health.ReplicaMissing, cfg.Name, "as watchFollowers does")
		require.Len(t, problems.Problems(), 3)
		h.replica.Close()
		require.Empty(t, problems.Problems())
	})
}

func TestSilentAndStuckFollowersAreFound(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, now   FollowerStatus
		silent, stuck bool
	}{
		{name: "up to date", before: FollowerStatus{Match: 7}, now: FollowerStatus{Match: 7}},
		{name: "busy", before: FollowerStatus{Match: 7, Lag: 5}, now: FollowerStatus{Match: 12, Lag: 9}},
		{name: "takes nothing", before: FollowerStatus{Match: 7, Lag: 5}, now: FollowerStatus{Match: 7, Lag: 5}, stuck: true},
		{name: "far behind and nearer", before: FollowerStatus{Match: 7, Lag: 2 * lagMax},
			now: FollowerStatus{Match: 9, Lag: 2*lagMax - 1}},
		{name: "far behind and no nearer", before: FollowerStatus{Match: 7, Lag: 2 * lagMax},
			now: FollowerStatus{Match: 9, Lag: 2 * lagMax}, stuck: true},
		{name: "silent", before: FollowerStatus{Match: 7}, now: FollowerStatus{Match: 7, Lag: 2,
			AgeMs: silentAfter.Milliseconds()}, silent: true},
	} {
		silent, stuck := findUnhealthyFollowers([]FollowerStatus{c.before}, []FollowerStatus{c.now})
		require.Equal(t, c.silent, len(silent) == 1, c.name)
		require.Equal(t, c.stuck, len(stuck) == 1, c.name)
		_, stuck = findUnhealthyFollowers(nil, []FollowerStatus{c.now})
		require.Empty(t, stuck, "nothing to compare with")
	}
}

// TestASnapshotThatFailsIsReported takes the room for snapshots away, and gives it back.
func TestASnapshotThatFailsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		cfg := testConfig()
		cfg.SnapshotEntries = 1
		c := layTestCluster(t, 1, cfg)
		host := c.hosts[0]
		host.disk = disk
		host.start()
		c.leader(t)
		eventually(t, "the first snapshot", func() bool { return host.replica.Status().SnapshotIndex > 0 })
		disk.SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpWrite && strings.HasSuffix(op.Name, temporarySuffix) {
				return node.ErrDiskFull
			}
			return nil
		})
		propose(t, host, "a", "b")
		eventually(t, "the host reports it", func() bool { return host.problem(health.SnapshotFails) != "" })
		require.True(t, strings.HasPrefix(host.problem(health.SnapshotFails), "the state cannot be written to the disk: "),
			host.problem(health.SnapshotFails))
		require.ErrorIs(t, host.replica.Snapshot(), node.ErrDiskFull)
		disk.SetFault(nil)
		eventually(t, "the next snapshot", func() bool { return host.problem(health.SnapshotFails) == "" })
	})
}
