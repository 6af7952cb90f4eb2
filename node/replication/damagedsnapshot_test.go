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
			cfg := testConfig()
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
