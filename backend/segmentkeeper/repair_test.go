package segmentkeeper

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
)

func TestACopyWithoutItsFilesSaysSoUntilOneRepairHasMadeItWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, stop := startOn(t, disks)
		at := leaderOf(t, slots)
		fill(t, slots, slots[at], 1000)
		slots[at].cutLog(t)
		for _, end := range stop {
			end()
		}
		for _, file := range slots[at].filesOf(t, ".runs") {
			require.NoError(t, disks[at].Remove(file))
		}
		var held atomic.Bool
		held.Store(true)
		disks[at].SetFault(func(op memdisk.Op) error {
			for op.Kind == memdisk.OpWrite && segmentstore.IsFile(op.Name) && held.Load() && t.Context().Err() == nil {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		slots, _ = startOn(t, disks)
		hurt := slots[at]
		saysSo := func() bool { return hurt.host.Problems.Has(health.CopyIncomplete, "slot-0") }
		require.Eventually(t, saysSo, time.Minute, time.Millisecond)
		require.True(t, hurt.AwaitsRepair())
		require.Greater(t, len(hurt.missingSegments()), 100)
		held.Store(false)
		require.Eventually(t, hurt.repaired.Load, time.Minute, time.Millisecond)
		require.Empty(t, hurt.missingSegments())
		require.False(t, saysSo())
	})
}

func TestAShortDiskKeepsAFileWithoutATableUnlessPeersGiveItsSegments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, hosts := range []int{1, 3} {
			disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}[:hosts]
			slots, stop := startOn(t, disks)
			at := leaderOf(t, slots)
			fill(t, slots, slots[at], 200)
			slots[at].cutLog(t)
			for _, end := range stop {
				end()
			}
			file := slots[at].filesOf(t, ".runs")[0]
			require.NoError(t, disks[at].Corrupt(file, 0, slices.Repeat([]byte{1}, 1<<16)))
			disks[at].SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpWrite && segmentstore.IsFile(op.Name) {
					return node.ErrDiskFull
				}
				return nil
			})
			slots, _ = startOn(t, disks)
			hurt := slots[at]
			require.Eventually(t, hurt.repaired.Load, time.Minute, time.Millisecond)
			hurt.budget.SetHeadroom(0, 0)
			hurt.repackFile()
			require.Equal(t, hosts == 1, slices.Contains(hurt.filesOf(t, ".runs"), file), "%d hosts", hosts)
		}
	})
}
