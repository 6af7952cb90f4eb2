package segmentstore

import (
	"bytes"
	"fmt"
	"iter"
	"path"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

const dir = "snapshots/group-1"

func open(t *testing.T, disk node.Disk) *Store {
	t.Helper()
	require.NoError(t, disk.MakeDir(dir)) // as package replication does
	for _, above := range []string{"snapshots", "."} {
		require.NoError(t, disk.SyncDir(above))
	}
	host := nodetest.RealHost(t)
	host.Disk = disk
	s, err := Open(host, dir, 200_000)
	require.NoError(t, err)
	return s
}

func segmentOf(number uint64, size int) queue.Segment {
	records := bytes.Repeat([]byte(fmt.Sprintf("%08d", number)), size/8)
	return queue.Segment{ID: queue.SegmentID{Partition: queue.PartitionID{Queue: 7}, Number: number}, Size: len(records),
		Sum: xxhash.Sum64(records), Records: records}
}

// What Put has stored survives a loss of power, whatever was written after it. What a crash has torn is missing, and
// can be stored again.
func TestStoredSegmentsSurviveALossOfPower(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	var runs []queue.Segment
	for i := range uint64(60) {
		runs = append(runs, segmentOf(i+1, 8000))
	}
	require.NoError(t, s.Put(runs[:20]))
	require.NoError(t, s.Put(runs[20:]))
	crashed := disk.CrashLosingEverythingUnsynced()
	s = open(t, crashed)
	require.Equal(t, 60, s.Len())
	for i := range runs {
		records, err := s.Get(&runs[i])
		require.NoError(t, err)
		require.Equal(t, runs[i].Records, records)
	}
	names, err := crashed.List(dir)
	require.NoError(t, err)
	require.Greater(t, len(names), 2, "a full file ends")
}

func TestAFolderIsRepairedWithWhatAnotherHasWhole(t *testing.T) {
	disks := []*memdisk.Disk{memdisk.New(), memdisk.New()}
	runs := []queue.Segment{segmentOf(1, 800), segmentOf(2, 800), segmentOf(3, 800)}
	var hosts []node.Host
	for i, disk := range disks {
		s := open(t, disk)
		require.NoError(t, s.Put(runs[:2+i]))
		require.NoError(t, disk.Corrupt(path.Join(dir, fileName(1)), s.locations[runs[i].ID].offset, []byte("rot")))
		hosts = append(hosts, s.host)
	}
	before := disks[1].Files()
	require.NoError(t, Repair(hosts[0], dir, hosts[1], "snapshots/group-2"))
	require.NoError(t, Repair(hosts[0], dir, hosts[1], dir))
	require.Equal(t, before, disks[1].Files())
	s := open(t, disks[0].CrashLosingEverythingUnsynced())
	for i := range runs {
		records, err := s.Get(&runs[i])
		require.NoError(t, err)
		require.Equal(t, runs[i].Records, records)
	}
}

func TestADamagedSegmentIsMissing(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	first, second := segmentOf(1, 800), segmentOf(2, 800)
	require.NoError(t, s.Put([]queue.Segment{first, second}))
	file, err := disk.Open(path.Join(dir, fileName(1)))
	require.NoError(t, err)
	_, err = file.WriteAt([]byte{'x'}, int64(tableBytes)+100)
	require.NoError(t, err)
	s = open(t, disk)
	require.True(t, s.Has(&first))
	for range 4 {
		s.Check(0)
	}
	require.False(t, s.Has(&first))
	_, err = s.Get(&first)
	require.ErrorIs(t, err, ErrMissing)
	require.NoError(t, s.Put([]queue.Segment{first}))
	records, err := s.Get(&first)
	require.NoError(t, err)
	require.Equal(t, first.Records, records)
	other := second
	other.Sum++
	_, err = s.Get(&other)
	require.ErrorIs(t, err, ErrMissing, "another run with the same number")
	_, err = s.Get(&second)
	require.NoError(t, err)
}

// One wrong bit in the table of a file must not make the other segments of the file useless.
func TestADamagedTableLosesNothingElse(t *testing.T) {
	disk := memdisk.New()
	first, second := segmentOf(1, 800), segmentOf(2, 800)
	require.NoError(t, open(t, disk).Put([]queue.Segment{first, second}))
	file := path.Join(dir, fileName(1))
	require.NoError(t, disk.Corrupt(file, int64(len(magic)), []byte{0xff}))
	s := open(t, disk)
	require.False(t, s.Has(&first))
	require.True(t, s.Complete(second))

	require.NoError(t, disk.Corrupt(file, 0, []byte{0xff}))
	require.True(t, open(t, disk).Complete(second))
}

// Sweep frees the space of what was consumed, and moves the rest out of files with little left.
func TestSweepKeepsWhatTheStateNames(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	state := queue.NewState()
	state.SegmentsOnDisk = true
	id := queue.PartitionID{Queue: 1}
	apply := func(c queue.Command) {
		c.Partition, c.SettingsVersion = id, 1
		require.Equal(t, queue.OK, state.ApplyCommand(1000, &c).Code, "%v", c.Kind)
	}
	apply(queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
		RetentionMs: 1000_000}})
	for range 400 {
		apply(queue.Command{Kind: queue.KindSend, Sends: []queue.Send{{Body: make([]byte, 2000)}}})
	}
	for range 100 {
		apply(queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 4}})
		require.NoError(t, s.Put(state.TakeClosedSegments()))
	}
	needed := func() (segments, error) { return state.Segments().All(), nil }
	files := func() int {
		names, err := disk.List(dir)
		require.NoError(t, err)
		return len(names)
	}
	full := files()
	require.Greater(t, full, 5)
	for left := 99; left >= 0; left-- {
		first, ok := state.FirstSegment(id)
		require.True(t, ok)
		records, err := s.Get(&first)
		require.NoError(t, err)
		apply(first.ReloadCommand(records))
		if left%10 == 0 {
			require.NoError(t, s.Sweep(needed))
			require.Equal(t, left, s.Len())
			for run := range state.Segments().All() {
				require.True(t, open(t, disk.CrashLosingEverythingUnsynced()).Has(&run))
			}
		}
	}
	require.Zero(t, files())
	require.ErrorIs(t, s.Sweep(func() (segments, error) { return nil, node.ErrDiskFull }), node.ErrDiskFull)
}

// A full disk refuses a segment and loses none. The segment fits once there is room.
func TestAFullDiskKeepsWhatItHas(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	first, second := segmentOf(1, 80_000), segmentOf(2, 80_000)
	require.NoError(t, s.Put([]queue.Segment{first}))
	disk.SetCapacity(disk.Used() + 1000)
	require.ErrorIs(t, s.Put([]queue.Segment{second}), node.ErrDiskFull)
	disk.SetCapacity(1 << 30)
	require.NoError(t, s.Put([]queue.Segment{second}))
	s = open(t, disk.CrashLosingEverythingUnsynced())
	for _, run := range []queue.Segment{first, second} {
		records, err := s.Get(&run)
		require.NoError(t, err)
		require.Equal(t, run.Records, records)
	}
}

// countingDisk counts the files that are open, and how often one was opened.
type countingDisk struct {
	node.Disk
	opened, open int
}

type countedFile struct {
	node.File
	disk *countingDisk
}

func (d *countingDisk) Open(name string) (node.File, error) {
	file, err := d.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	d.opened++
	d.open++
	return countedFile{file, d}, nil
}

func (f countedFile) Close() error {
	f.disk.open--
	return f.File.Close()
}

func TestReadsOfBodiesShareAnOpenFileUntilTheNextSweep(t *testing.T) {
	disk := &countingDisk{Disk: memdisk.New()}
	s, segment := open(t, disk), segmentOf(1, 1000)
	require.NoError(t, s.Put([]queue.Segment{segment}))
	before := disk.opened
	for offset := range uint32(100) {
		part, err := s.ReadPart(segment.ID, offset, 10)
		require.NoError(t, err)
		require.Equal(t, segment.Records[offset:offset+10], part)
	}
	require.Equal(t, 1, disk.opened-before)
	require.NoError(t, s.Sweep(func() (iter.Seq[queue.Segment], error) {
		return slices.Values([]queue.Segment{segment}), nil
	}))
	require.Zero(t, disk.open, "an open file would hide its deletion, and keep its disk space")
}
