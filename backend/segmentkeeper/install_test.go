package segmentkeeper

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/memdisk"
)

// leaveBehind returns the disks of a stopped slot with a backlog. The follower behind has missed what meanwhile does,
// and needs a snapshot. The third host is lost.
func leaveBehind(t *testing.T, meanwhile func(leader *testSlot)) (disks []*memdisk.Disk, leader, behind int) {
	disks = []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
	slots, stop := startOn(t, disks, noTrailingLog)
	leader = leaderOf(t, slots)
	behind = (leader + 1) % 3
	fill(t, slots, slots[leader], 400)
	require.NoError(t, slots[behind].replica.Snapshot())
	stop[behind]()
	meanwhile(slots[leader])
	slots[leader].cutLog(t)
	for _, end := range stop {
		end()
	}
	disks[(leader+2)%3] = nil
	return disks, leader, behind
}

func TestAnInstallReadsNoSegmentThatTheReplicaHasStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks, _, behind := leaveBehind(t, func(*testSlot) {})
		var reads atomic.Int64
		disks[behind].SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpRead && segmentstore.IsFile(op.Name) {
				reads.Add(1)
			}
			return nil
		})
		slots, _ := startOn(t, disks, noTrailingLog)
		require.Eventually(t, slots[behind].replica.Ready, time.Minute, time.Millisecond)
		require.Less(t, int(reads.Load()), slots[behind].store.Len()/2)
	})
}

func TestPrefetchedSegmentsStayUntilTheReplicaHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, _ := startOn(t, disks)
		h := slots[0] // no time has passed, so the slot has no leader yet
		h.prefetch.mu.Lock()
		h.prefetch.wanted, h.prefetch.offeredIndex, h.prefetch.touchedAt = make([]queue.Segment, 1), 1000, time.Now()
		h.prefetch.mu.Unlock()
		h.MarkInstalled()
		require.NotEmpty(t, h.prefetchedToKeep())
		require.Eventually(t, h.replica.Ready, time.Minute, time.Millisecond)
		require.Empty(t, h.prefetchedToKeep())
	})
}

func TestAReplicaThatIsBehindFreesOnlyWhatAWholeLeaderHasDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks, at, behind := leaveBehind(t, func(leader *testSlot) {
			leader.consume(t, 25)
			leader.spill(t, 104)
		})
		disks[behind].SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpCreate && segmentstore.IsFile(op.Name) {
				return node.ErrDiskFull
			}
			return nil
		})
		slots, _ := startOn(t, disks, noTrailingLog)
		leader, follower := slots[at], slots[behind]
		require.Eventually(t, func() bool { return follower.otherLeader() != "" }, time.Minute, time.Millisecond)
		held := slices.DeleteFunc(slices.Collect(follower.stateSegments().All()), func(segment queue.Segment) bool {
			return !follower.store.Has(&segment)
		})
		named := slices.Collect(leader.stateSegments().All())

		_, isBehind := follower.freeMarked(follower.replica.Applied(), held, []byte{1})
		require.False(t, isBehind, "a state that is no newer proves nothing")

		last := named[len(named)-1]
		records, err := leader.store.Get(&last)
		require.NoError(t, err)
		leader.store.Forget(&last)
		_, err = follower.freeDropped(t.Context(), leader.replica.Name())
		require.ErrorContains(t, err, "is incomplete")
		last.Records = records
		require.NoError(t, leader.store.Put([]queue.Segment{last}))

		freed, err := follower.freeDropped(t.Context(), leader.replica.Name())
		require.NoError(t, err)
		require.Positive(t, freed)
		require.Less(t, freed, sizeOf(held))
		for _, segment := range held {
			needed := slices.ContainsFunc(named, func(n queue.Segment) bool { return n.ID == segment.ID })
			require.Equal(t, needed, follower.store.Has(&segment))
		}
		disks[behind].SetFault(nil)
		require.Eventually(t, follower.replica.Ready, time.Minute, time.Millisecond)
		require.Empty(t, follower.missingSegments())
	})
}
