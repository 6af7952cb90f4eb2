package segmentstore

import (
	"iter"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/memdisk"
)

func inherited(segment queue.Segment, partition uint16) queue.Segment {
	segment.ID.Partition.Partition = partition
	return segment
}

func sweepAllBut(t *testing.T, s *Store, needed ...queue.Segment) {
	require.NoError(t, s.Sweep(func() (iter.Seq[queue.Segment], error) { return slices.Values(needed), nil }))
}

func TestAnInheritedSegmentStaysUntilNoPartitionNeedsIt(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	parent := segmentOf(1, 8000)
	child := inherited(parent, 63)
	require.NoError(t, s.Put([]queue.Segment{parent}))
	sweepAllBut(t, s, child)

	s = open(t, disk.CrashLosingEverythingUnsynced())
	require.True(t, s.Has(&child))
	require.Equal(t, parent.ID, s.StoredID(&child))
	records, err := s.Get(&child)
	require.NoError(t, err)
	require.Equal(t, parent.Records, records)

	otherBytes := inherited(segmentOf(1, 800), 1)
	otherQueue := child
	otherQueue.ID.Partition.Queue++
	require.False(t, s.Has(&otherBytes) || s.Has(&otherQueue))
	sweepAllBut(t, s, otherBytes, otherQueue)
	require.Zero(t, s.Len())
}

func TestEqualSegmentsAreWrittenOnce(t *testing.T) {
	s := open(t, memdisk.New())
	require.NoError(t, s.Put([]queue.Segment{segmentOf(1, 8000)}))
	require.NoError(t, s.Put([]queue.Segment{inherited(segmentOf(1, 8000), 1)}))
	require.Equal(t, 1, s.Len())
}

func TestARepairOfASharedSegmentServesBothPartitions(t *testing.T) {
	disk := memdisk.New()
	s := open(t, disk)
	parent := segmentOf(1, 8000)
	child := inherited(parent, 1)
	require.NoError(t, s.Put([]queue.Segment{parent}))
	require.NoError(t, disk.Corrupt(path.Join(dir, fileName(1)), s.locations[parent.ID].offset, []byte("rot")))
	_, err := s.Get(&child)
	require.ErrorIs(t, err, ErrMissing)
	require.False(t, s.Has(&parent))
	damaged, _ := s.ReadDamaged(&child)
	require.Equal(t, parent.Records[3:], damaged[3:])

	require.NoError(t, s.Put([]queue.Segment{child}))
	records, err := s.Get(&parent)
	require.NoError(t, err)
	require.Equal(t, parent.Records, records)
}

// The slot does not write a segment that is Complete. A sweep that has listed its segments earlier must keep it.
func TestASweepKeepsWhatIsFoundCompleteMeanwhile(t *testing.T) {
	s := open(t, memdisk.New())
	child := inherited(segmentOf(1, 8000), 1)
	require.NoError(t, s.Put([]queue.Segment{segmentOf(1, 8000)}))
	require.NoError(t, s.Sweep(func() (iter.Seq[queue.Segment], error) {
		require.True(t, s.Complete(child))
		return slices.Values([]queue.Segment{}), nil
	}))
	require.True(t, s.Has(&child))
}
