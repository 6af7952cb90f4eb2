package replication

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/replicas"
	"chasqui/node/wal"
)

func TestALevelEndsWithMoreRoomThanItBegan(t *testing.T) {
	const need = 100
	for _, c := range []struct {
		before SpaceState
		free   int64
		after  SpaceState
	}{
		{SpaceFine, 200, SpaceFine}, {SpaceFine, 199, SpaceLow}, {SpaceFine, 99, SpaceFull},
		{SpaceLow, 249, SpaceLow}, {SpaceLow, 250, SpaceFine}, {SpaceLow, 100, SpaceLow}, {SpaceLow, 99, SpaceFull},
		{SpaceFull, 124, SpaceFull}, {SpaceFull, 125, SpaceLow}, {SpaceFull, 250, SpaceFine},
	} {
		require.Equal(t, c.after, spaceStateOf(c.before, c.free, need), "%+v", c)
	}
}

// In TestFullDisksOfAMajorityKeepAGroupFromGrowing host a leads. A member that does not answer has no level.
func TestFullDisksOfAMajorityKeepAGroupFromGrowing(t *testing.T) {
	for _, c := range []struct {
		name       string
		members    int
		levels     map[string]SpaceState
		full       string // "" if the group may grow
		othersRoom bool
	}{
		{"all have room", 3, map[string]SpaceState{"a": SpaceFine, "b": SpaceFine, "c": SpaceFine}, "", true},
		{"all are low", 3, map[string]SpaceState{"a": SpaceLow, "b": SpaceLow, "c": SpaceLow}, "", false},
		{"the leader is full", 3, map[string]SpaceState{"a": SpaceFull, "b": SpaceFine, "c": SpaceFine}, "a", true},
		{"one follower is full, alone", 3, map[string]SpaceState{"a": SpaceFine, "b": SpaceFull, "c": SpaceFine}, "", true},
		{"one follower is full, and others soon", 3, map[string]SpaceState{"a": SpaceLow, "b": SpaceFull, "c": SpaceFine},
			"b", false},
		{"both followers are full", 3, map[string]SpaceState{"a": SpaceFine, "b": SpaceFull, "c": SpaceFull}, "b", false},
		{"one is full and one away", 3, map[string]SpaceState{"a": SpaceFine, "b": SpaceFull}, "b", false},
		{"one is away", 3, map[string]SpaceState{"a": SpaceFine, "b": SpaceLow}, "", false},
		{"two of five are full", 5, map[string]SpaceState{"a": SpaceFine, "b": SpaceFull, "c": SpaceFull, "d": SpaceFine,
			"e": SpaceFine}, "", true},
		{"a single host", 1, map[string]SpaceState{"a": SpaceFull}, "a", false},
	} {
		full := checkVoterDisks(c.levels, "a", c.members)
		if c.full == "" {
			require.Nil(t, full, c.name)
		} else {
			require.Equal(t, &FullError{Host: c.full}, full, c.name)
		}
		require.Equal(t, c.othersRoom, majorityHasSpace(c.levels, c.members), c.name)
	}
}

// TestALeaderWithAFullDiskLetsAnotherLead fills one disk of three.
func TestALeaderWithAFullDiskLetsAnotherLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layTestCluster(t, 3, testConfig())
		disks := map[*testHost]*memdisk.Disk{}
		for _, h := range c.hosts {
			disks[h] = memdisk.New()
			h.disk = disks[h]
			h.start()
		}
		leader := c.leader(t)
		propose(t, leader, "before")
		disks[leader].SetCapacity(disks[leader].Used())
		eventually(t, "another host leads, and may grow", func() bool {
			next := c.leader(t)
			return next != leader && next.replica.CheckDiskSpace() == nil
		})
		propose(t, c.leader(t), "after")
		c.requireEqualStates(t, []string{"before", "after"})
	})
}

// An operator reads first what clients get.
func TestAFullDiskIsReportedByWhatItDoes(t *testing.T) {
	s := spaceMonitor{groups: &Groups{host: emptyHost(t)}}
	for level, begins := range map[SpaceState]string{SpaceLow: "3 MiB are free", SpaceFull: "sends are refused: 3 MiB"} {
		s.report(SpaceFine, Space{State: level}, "3 MiB are free")
		found := s.groups.host.Problems.Problems()
		require.Len(t, found, 1)
		require.Contains(t, found[0].Text, begins)
	}
}

// TestHostsStartAndElectWithoutRoom fills all disks to the last byte, and restarts all hosts again and again.
func TestHostsStartAndElectWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, withLargeBatches(testConfig()))
		want := []string{strings.Repeat("x", 1<<20)}
		propose(t, c.leader(t), want...)
		c.requireEqualStates(t, want) // so all have noted the level of the group
		for _, h := range c.hosts {
			disk := h.disk.(*memdisk.Disk)
			disk.SetCapacity(disk.Used())
		}
		for round := range 5 {
			for _, h := range c.hosts {
				h.stop()
			}
			for _, h := range c.hosts {
				h.start()
			}
			var leader *testHost
			eventually(t, "the leader knows that there is no room", func() bool {
				leader = c.leader(t)
				return leader.replica.CheckDiskSpace() != nil
			})
			require.Equal(t, SpaceFull, leader.node.Space().State)
			require.True(t, slices.ContainsFunc(leader.node.host.Problems.Problems(), func(p health.Problem) bool {
				return p.Code == health.DiskFull
			}))
			want = append(want, fmt.Sprint("small ", round))
			propose(t, leader, want[len(want)-1])
		}
		c.requireEqualStates(t, want)
	})
}

// TestASnapshotIsNotRepeatedForAGainThatNeverComes has a state that is much larger than it says.
func TestASnapshotIsNotRepeatedForAGainThatNeverComes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := singleConfig()
		cfg.TrailingBytes = 0
		cfg.StateBytes = func() int64 { return 0 }
		replica, stop := startAlone(t, memdisk.New(), wal.DefaultConfig().SegmentBytes, cfg, &logMachine{})
		defer stop()
		for !replica.snapshotFreesSpace() {
			_, err := replica.Propose(t.Context(), make([]byte, 1<<20))
			require.NoError(t, err)
		}
		require.NoError(t, replica.Snapshot())
		require.False(t, replica.snapshotFreesSpace())
	})
}

// shrinkingMachine says that its state is gone as soon as a snapshot has captured it.
type shrinkingMachine struct {
	logMachine
	bytes atomic.Int64
}

func (m *shrinkingMachine) Snapshot() (Snapshot, error) {
	defer m.bytes.Store(0)
	return m.logMachine.Snapshot()
}

// Consumers empty a queue while its snapshot is written. The next snapshot is small, and gives the room back.
func TestWhatIsDeletedDuringASnapshotIsAGain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine, cfg := &shrinkingMachine{}, singleConfig()
		cfg.StateBytes = machine.bytes.Load
		replica, stop := startAlone(t, memdisk.New(), wal.DefaultConfig().SegmentBytes, cfg, machine)
		defer stop()
		for range 2 * gainMin >> 20 {
			_, err := replica.Propose(t.Context(), make([]byte, 1<<20))
			require.NoError(t, err)
			machine.bytes.Add(1 << 20)
		}
		require.NoError(t, replica.Snapshot())
		require.True(t, replica.snapshotFreesSpace())
	})
}

// forgetfulMachine keeps the last operations alone, at least one, so its state stays small whatever the log holds.
type forgetfulMachine struct {
	logMachine
	keeps int
}

func (m *forgetfulMachine) Apply(now int64, operations [][]byte) []any {
	results := m.logMachine.Apply(now, operations)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.operations = m.operations[max(0, len(m.operations)-max(1, m.keeps)):]
	return results
}

// TestSnapshotsForRoomFreeSegments has a small disk and a small state. To free a segment takes one snapshot.
func TestSnapshotsForRoomFreeSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment, segments = 16 << 20, 6
		disk := memdisk.New()
		cfg := singleConfig()
		cfg.CheckInterval = time.Hour // this test looks instead
		replica, stop := startAlone(t, disk, segment, cfg, &forgetfulMachine{})
		defer stop()
		disk.SetCapacity(disk.Used() + 2*spaceSegments*segment) // little, and enough for more segments
		require.NoError(t, replica.groups.space.measure())
		require.True(t, replica.lowOnSpace())
		taken := 0
		for range segments * segment >> 20 {
			_, err := replica.Propose(t.Context(), make([]byte, 1<<20))
			require.NoError(t, err)
			replica.freeDiskSpace()
			if replica.snapshotDue() {
				taken++
				require.NoError(t, replica.Snapshot())
			}
		}
		require.InDelta(t, segments, taken, 1)
		require.LessOrEqual(t, replica.groups.journal.Stats().Segments, 2)
	})
}

// TestSmallSnapshotsGoIntoTheReserve writes many times what the journal holds, while other programs have taken the rest
// of the disk. The snapshots after which segments are freed go into the reserve.
func TestSmallSnapshotsGoIntoTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		replica, stop := startAlone(t, disk, smallSegment, singleConfig(), &forgetfulMachine{})
		defer stop()
		eventually(t, "the reserve", func() bool { _, err := disk.Contents("snapshots/" + reserveName); return err == nil })
		disk.SetCapacity(disk.Used())
		for i := range 20 * smallSegment / bulk {
			eventually(t, "a place in the log", func() bool {
				_, err := replica.Propose(t.Context(), fmt.Appendf(nil, "%d %s", i, strings.Repeat("x", bulk)))
				return err == nil
			})
		}
	})
}

// A snapshot on a full disk frees the reserve's room for its other files. A measurement at that moment must leave it.
func TestTheReserveLeavesASnapshotItsRoom(t *testing.T) {
	disk := memdisk.New()
	reserve := newReserve(disk, ".")
	_, err := reserve.resize(0)
	require.NoError(t, err)
	disk.SetCapacity(disk.Used())

	file, err := reserve.create("snapshot")
	require.NoError(t, err)
	require.NoError(t, file.Truncate(0))
	_, err = reserve.resize(0)
	require.NoError(t, err)
	_, err = file.WriteAt(make([]byte, reserveBytes/2), 0)
	require.NoError(t, err)

	require.NoError(t, reserve.reclaim())
	require.EqualValues(t, reserveBytes/2, reserve.size())
	disk.SetCapacity(4 * reserveBytes)
	size, err := reserve.resize(0)
	require.NoError(t, err)
	require.EqualValues(t, reserveBytes, size)
}

// TestAFullDiskIsNoEnd has a new host, whose segments are still growing, and another program that takes each byte that
// the host gives up. The host writes many times what its journal holds, with snapshots larger than the least reserve,
// and starts again and again.
func TestAFullDiskIsNoEnd(t *testing.T) {
	if testing.Short() {
		t.Skip("it copies gigabytes of journal and snapshots")
	}
	synctest.Test(t, func(t *testing.T) {
		const segment, operation, state = 16 << 20, 256 << 10, 40
		disk := memdisk.New()
		start := func() (replica *Replica, stop func()) {
			cfg := singleConfig()
			cfg.StateBytes = func() int64 { return state * operation }
			return startAlone(t, disk, segment, cfg, &forgetfulMachine{keeps: state})
		}
		replica, stop := start()
		eventually(t, "the reserve", func() bool {
			file, err := disk.Contents("snapshots/" + reserveName)
			return err == nil && len(file) > 2*state*operation
		})
		capacity := disk.Used()
		for range 4 {
			for range 3 * segment / operation {
				// A snapshot's room passes to the reserve in two calls, which take no time. No host can keep another
				// program from the room between them.
				synctest.Wait()
				capacity = min(capacity, disk.Used()+200_000)
				disk.SetCapacity(capacity)
				eventually(t, "a place in the log", func() bool {
					_, err := replica.Propose(t.Context(), make([]byte, operation))
					return err == nil
				})
			}
			stop()
			disk = disk.CrashLosingEverythingUnsynced()
			replica, stop = start()
		}
		stop()
	})
}

// The journal borrows from the reserve on a full disk. If it took all, no snapshot would ever free a segment.
func TestTheJournalLeavesRoomForASnapshotThatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const operation, state = 256 << 10, 40
		disk, cfg := memdisk.New(), singleConfig()
		cfg.CheckInterval = time.Hour // this test takes the snapshot
		cfg.StateBytes = func() int64 { return state * operation }
		replica, stop := startAlone(t, disk, 16<<20, cfg, &forgetfulMachine{keeps: state})
		defer stop()
		for range state {
			_, err := replica.Propose(t.Context(), make([]byte, operation))
			require.NoError(t, err)
		}
		require.NoError(t, replica.groups.space.measure())
		reserved := replica.groups.reserve.size()
		disk.SetCapacity(disk.Used())
		log := replica.groups.journal.Group(replicas.FirstNonRaftLog)
		var err error
		for err == nil {
			err = log.Append([]wal.Entry{{Index: log.LastIndex() + 1, Data: make([]byte, operation)}})
		}
		require.ErrorIs(t, err, node.ErrDiskFull)
		require.Less(t, replica.groups.reserve.size(), reserved, "the journal gets what the snapshot does not need")
		require.NoError(t, replica.Snapshot())
	})
}

// TestAHostStartsWithAFullJournal has a journal in which not even a term has room, as earlier versions left it on a
// full disk.
func TestAHostStartsWithAFullJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		host := hostOn(t, disk)
		cfg := wal.DefaultConfig()
		cfg.SegmentBytes = 16 << 20
		start := func() (stop func()) {
			_, stop = startAlone(t, disk, cfg.SegmentBytes, singleConfig(), &forgetfulMachine{})
			return stop
		}
		stop := start()
		eventually(t, "the file that gives room on a full disk", func() bool {
			_, err := disk.Contents("snapshots/reserve")
			return err == nil
		})
		stop()
		journal, err := wal.Open(host, "journal", cfg)
		require.NoError(t, err)
		disk.SetCapacity(disk.Used())
		log := journal.Group(replicas.FirstNonRaftLog)
		for size := 1 << 20; size > 0; size /= 2 {
			for err = nil; err == nil; {
				err = log.Append([]wal.Entry{{Index: log.LastIndex() + 1, Data: make([]byte, size)}})
			}
		}
		for err = nil; err == nil; {
			err = log.SetHardState(wal.HardState{Term: log.HardState().Term + 1})
		}
		require.ErrorIs(t, err, node.ErrDiskFull)
		require.NoError(t, journal.Close())
		start()()
	})
}

func TestOtherSnapshotsNeedRoomToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layTestCluster(t, 1, testConfig())
		h := c.hosts[0]
		h.start()
		require.NoError(t, h.node.space.measure())
		require.Equal(t, SpaceFine, h.node.Space().State)
		h.node.SetNonRaftSnapshotSize(func() int64 { return h.node.Space().Free })
		require.NoError(t, h.node.space.measure())
		require.Equal(t, SpaceFull, h.node.Space().State)
	})
}

func TestRoomEndsBeforeTheDiskIsFull(t *testing.T) {
	for _, c := range []struct{ free, recyclable, room int64 }{
		{1000, 0, 800}, {1000, 500, 1300}, {1000, -50, 800}, {180, 0, 0}, {180, 500, 40}, {100, 500, 0},
	} {
		require.Equal(t, c.room, headroom(c.free, 100, c.recyclable), c)
	}
}
