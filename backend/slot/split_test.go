package slot

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

// The queue of these tests has groupedMessages messages in 8 groups, of which a split hands 4 to splitChild.
const groupedMessages = 400

var splitChild = queue.PartitionID{Queue: partition.Queue, Partition: 1}

// configureGrouped returns the queue's first settings (version 1), or those that split it (version 2).
func configureGrouped(version uint16) queue.Command {
	settings := &queue.Settings{Name: "q.fifo", Version: uint64(version), RetentionMs: 3600_000, FIFO: true,
		Partitions: version, SplitFrom: make([]uint16, version-1)}
	return queue.Command{Partition: partition, Kind: queue.KindConfigure, Settings: settings}
}

// fillGrouped sends the messages, and waits until most of them are on disk.
func (s *Slot) fillGrouped(t *testing.T) {
	s.do(t, configureGrouped(1))
	for i := range groupedMessages {
		send := queue.Send{Group: fmt.Sprint(i % 8), DedupID: fmt.Sprint(i), Body: fmt.Appendf(nil, "%-1000d", i)}
		s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{send}})
		if i == groupedMessages/2 {
			time.Sleep(50 * time.Millisecond)
			s.keeper.Store().Close() // begins a new file
		}
	}
	require.Eventually(t, func() bool {
		spilled := 0
		for segment := range s.stateSegments().All() {
			if segment.Records == nil && !segment.IsBodySegment() {
				spilled += segment.Messages
			}
		}
		return spilled >= groupedMessages-s.limits.ResidentMax-s.limits.SegmentMessages
	}, time.Minute, 10*time.Millisecond)
}

// awaitSplit asks for the new partition, as a frontend does, until it exists.
func (s *Slot) awaitSplit(t *testing.T) {
	exists := func() bool { return s.doAt(t, splitChild, configureGrouped(2)).Code == queue.OK }
	require.Eventually(t, exists, time.Minute, 10*time.Millisecond)
}

// drainHalf consumes one half of the split queue, and checks the order of its groups.
func (s *Slot) drainHalf(t *testing.T, id queue.PartitionID) {
	received := map[string]int{}
	receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 2,
		Receive: &queue.Receive{Max: 10, VisibilityMs: 60_000}}
	left := groupedMessages / 2
	require.Eventually(t, func() bool {
		for _, m := range s.doAt(t, id, receive).Messages {
			want := received[m.Group]*8 + int(m.Group[0]-'0')
			require.Equal(t, fmt.Sprint(want), strings.TrimSpace(string(m.Body)))
			received[m.Group]++
			left--
			s.doAt(t, id, queue.Command{Kind: queue.KindDelete, SettingsVersion: 2, Deletes: []queue.Handle{m.Handle()}})
		}
		return left == 0
	}, time.Minute, time.Millisecond)
}

func (s *Slot) prepareSplit(t *testing.T) backend.SplitProgress {
	s.migrator = locator{where: backend.Location{Configure: new(configureGrouped(1))}}
	progress, err := s.PrepareSplit(t.Context(), partition, "", "q.fifo")
	require.NoError(t, err)
	return progress
}

func TestTheHalvesOfASplitShareTheirSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillGrouped(t)
		require.Zero(t, s.prepareSplit(t))
		stored := s.keeper.Store().Len()
		s.awaitSplit(t)
		time.Sleep(time.Second)
		require.LessOrEqual(t, s.keeper.Store().Len(), stored+2, "only the halves of the active segment")

		s.drainHalf(t, partition)
		s.sweep()
		s.drainHalf(t, splitChild)
		s.sweep()
		require.Less(t, s.keeper.Store().Len(), stored/4, "only the bodies of recent receives")
	})
}

func TestAnUnreadableSegmentBlocksThePreparationButNoClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillGrouped(t)
		segments := slices.DeleteFunc(slices.Collect(s.stateSegments().All()),
			func(segment queue.Segment) bool { return segment.IsBodySegment() })
		lost := segments[len(segments)/2]
		s.keeper.Store().Forget(&lost)
		require.Contains(t, s.prepareSplit(t).Blocker, "damaged or missing")
		receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}}
		require.Equal(t, queue.OK, s.do(t, receive).Code)

		s.do(t, queue.Command{Kind: queue.KindGiveUp, GiveUp: &queue.GiveUp{Segment: lost.ID.Number, Sum: lost.Sum}})
		require.Zero(t, s.prepareSplit(t))
	})
}

func TestLostMessagesAreCountedInInheritedSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillGrouped(t)
		s.awaitSplit(t)
		s.do(t, queue.Command{Kind: queue.KindPurge, SettingsVersion: 2})
		time.Sleep(time.Second)
		inherited := slices.DeleteFunc(slices.Collect(s.stateSegments().All()), func(segment queue.Segment) bool {
			return segment.IsBodySegment() || s.keeper.Store().StoredID(&segment) == segment.ID
		})
		first, last := inherited[0], inherited[len(inherited)-1]
		for _, stored := range []queue.Segment{first, last} {
			stored.ID.Partition = partition
			rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &stored, stored.Size/2)
		}

		_, err := s.keeper.Read(t.Context(), &first)
		s.keeper.ReportLost(&first, err)
		for range 5 {
			time.Sleep(sweepInterval)
			loss := s.reportedLoss()
			require.True(t, loss.Incomplete || loss.Messages == first.Messages+last.Messages, loss.Text())
		}
		require.False(t, s.reportedLoss().Incomplete)
	})
}

// A follower misses a split, which was not prepared, and a purge of the parent. Its segments now belong to the child.
func TestAReplicaThatHasMissedASplitKeepsTheInheritedSegments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		atNewest := func(c *replication.Config) { c.Level = func() int { return level.Newest } }
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, stop := startOn(t, disks, noTrailingLog, atNewest)
		at := leaderOf(t, slots)
		behind := (at + 1) % 3
		slots[at].fillGrouped(t)
		storedSegments(t, slots, slots[at])
		require.NoError(t, slots[behind].replica.Snapshot())
		stop[behind]()
		slots[at].awaitSplit(t)
		slots[at].do(t, queue.Command{Kind: queue.KindPurge, SettingsVersion: 2})
		slots[at].cutLog(t)
		slots[at].sweep()
		for _, end := range stop {
			end()
		}

		disks[(at+2)%3] = nil
		disks[behind].SetFault(func(op memdisk.Op) error { // so that it cannot install the snapshot yet
			if op.Kind == memdisk.OpCreate && segmentstore.IsFile(op.Name) {
				return node.ErrDiskFull
			}
			return nil
		})
		slots, _ = startOn(t, disks, noTrailingLog, atNewest)
		leader, follower := slots[at], slots[behind]
		follows := func() bool { return follower.replica.LeaderName() == leader.replica.Name() }
		require.Eventually(t, follows, time.Minute, time.Millisecond)
		held := follower.keeper.Store().Len()
		disks[behind].SetCapacity(disks[behind].Used() + 1<<20) // so that it frees what the leader has dropped
		time.Sleep(3 * sweepInterval)
		require.Greater(t, follower.keeper.Store().Len(), held*3/4)

		disks[behind].SetFault(nil)
		disks[behind].SetCapacity(1 << 40)
		require.Eventually(t, follower.replica.Ready, time.Minute, time.Millisecond)
		follower.sweep()
		require.Empty(t, follower.missingSegments())
		require.Less(t, follower.keeper.Store().Len(), held*3/2, "it has not copied them again")
		leader.drainHalf(t, splitChild)
	})
}
