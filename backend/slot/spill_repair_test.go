package slot

import (
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

func noTrailingLog(c *replication.Config) { c.TrailingBytes = 0 }

// filesOf returns the paths of a replica's files with a suffix.
func (s *Slot) filesOf(t *testing.T, suffix string) (files []string) {
	folder := s.replicas.Dir(&replication.Config{GroupID: 1})
	names, err := s.host.Disk.List(folder)
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			files = append(files, path.Join(folder, name))
		}
	}
	return files
}

// cutLog takes two snapshots, after which the log has nothing earlier.
func (s *Slot) cutLog(t *testing.T) {
	for range 2 {
		s.do(t, queue.Command{Kind: queue.KindExpire})
		require.NoError(t, s.replica.Snapshot())
	}
}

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
			hurt.limits.Budget.SetHeadroom(0, 0)
			hurt.repackFile()
			require.Equal(t, hosts == 1, slices.Contains(hurt.filesOf(t, ".runs"), file), "%d hosts", hosts)
		}
	})
}

// leaveBehind returns the disks of a stopped slot with a backlog. The follower behind has missed what meanwhile does,
// and needs a snapshot. The third host is lost.
func leaveBehind(t *testing.T, meanwhile func(leader *Slot)) (disks []*memdisk.Disk, leader, behind int) {
	disks = []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
	slots, stop := startOn(t, disks, noTrailingLog)
	leader = leaderOf(t, slots)
	behind = (leader + 1) % 3
	fill(t, slots, slots[leader], 400)
	require.Eventually(t, func() bool { // the spills may be far behind the sends
		s := slots[behind]
		spilled := 0
		for segment := range s.stateSegments().All() {
			spilled += segment.Messages
		}
		return spilled >= 400-s.limits.ResidentMax-s.limits.SegmentMessages
	}, time.Minute, 10*time.Millisecond)
	storedSegments(t, slots, slots[behind])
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
		disks, _, behind := leaveBehind(t, func(*Slot) {})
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
		r := startSearch(t, 1)
		for i := range r.hosts {
			r.stop(i)
		}
		r.start(0)
		h := r.hosts[0]
		h.prefetch.mu.Lock()
		h.prefetch.wanted, h.prefetch.offeredIndex, h.prefetch.touchedAt = make([]queue.Segment, 1), 1000, time.Now()
		h.prefetch.mu.Unlock()
		h.markInstalled()
		require.NotEmpty(t, h.prefetchedToKeep())
		r.start(1)
		r.awaitWhole(0)
		require.Empty(t, h.prefetchedToKeep())
	})
}

func TestAReplicaThatIsBehindFreesOnlyWhatAWholeLeaderHasDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks, at, behind := leaveBehind(t, func(leader *Slot) {
			receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 1,
				Receive: &queue.Receive{Max: 10, VisibilityMs: 60_000}}
			for got := 0; got < 200; {
				for _, m := range leader.do(t, receive).Messages {
					leader.do(t, queue.Command{Kind: queue.KindDelete, SettingsVersion: 1,
						Deletes: []queue.Handle{m.Handle()}})
					got++
				}
			}
			leader.sendNumbers(t, 400, 500)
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
