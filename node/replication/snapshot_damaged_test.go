package replication

import (
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

func TestALeaderReplacesADamagedSnapshotThatAFollowerNeeds(t *testing.T) {
	for place, offset := range map[string]int64{"header": 20, "contents": 5000} {
		runVirtual(t, place, func(t *testing.T) {
			cfg := defaultTimings()
			cfg.TrailingBytes = 0
			c := newTestCluster(t, 3, cfg)
			leader, away := c.leader(t), c.hosts[2]
			require.NotEqual(t, leader, away)
			away.stop()
			want := []string{"a", "b", strings.Repeat("x", 10_000)}
			for _, operation := range want {
				propose(t, leader, operation)
				require.NoError(t, leader.replica.Snapshot())
			}
			metas, err := leader.replica.snapshots.List()
			require.NoError(t, err)
			for _, meta := range metas {
				file := path.Join(leader.replica.snapshots.dir, meta.ID)
				require.NoError(t, leader.disk.(*memdisk.Disk).Corrupt(file, min(offset, meta.Size), []byte("rot")))
			}
			away.start()
			time.Sleep(30 * time.Second)
			require.True(t, away.replica.Ready())
			c.requireEqualStates(t, want)
		})
	}
}

func TestARunningReplicaWritesALostSnapshotAgain(t *testing.T) {
	runVirtual(t, "follower", func(t *testing.T) {
		cfg := testConfig()
		cfg.TrailingBytes = 0
		c := newTestCluster(t, 3, cfg)
		leader, hurt := c.leader(t), c.hosts[2]
		want := []string{"a", "b", "c"}
		for _, operation := range want {
			propose(t, leader, operation)
			time.Sleep(time.Second)
			require.NoError(t, hurt.replica.Snapshot())
		}
		metas, err := hurt.replica.snapshots.List()
		require.NoError(t, err)
		for _, meta := range metas {
			require.NoError(t, hurt.disk.Remove(path.Join(hurt.replica.snapshots.dir, meta.ID)))
		}
		require.NoError(t, hurt.disk.Remove(hurt.replica.snapshots.dir))
		time.Sleep((snapshotCheckRounds + 2) * cfg.CheckInterval)
		hurt.stop()
		hurt.start()
		time.Sleep(5 * time.Second)
		c.requireEqualStates(t, want)
	})
}
