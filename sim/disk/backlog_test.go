package disk

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/nodetest"
	"chasqui/sim/world"
)

// No disk has the rotten runs any more, and together they have them.
func TestRunsRotOnEachDiskAtOtherBytes(t *testing.T) {
	rng := world.Stream(1, "test")
	var runs []queue.Segment
	for i := range 5 {
		records := bytes.Repeat([]byte(fmt.Sprint("message ", i)), 20)
		id := queue.SegmentID{Number: uint64(i) + 1}
		runs = append(runs, queue.Segment{ID: id, Size: len(records), Sum: xxhash.Sum64(records), Records: records})
	}
	var disks []*Disk
	var shelves []*segmentstore.Store
	for range 3 {
		d := New(rng, DefaultConfig())
		host := nodetest.RealHost(t)
		host.Disk = d.stored
		s, err := segmentstore.Open(host, "runs", 1000)
		require.NoError(t, err)
		require.NoError(t, s.Put(runs))
		disks, shelves = append(disks, d), append(shelves, s)
	}
	require.Equal(t, make([][]Damage, 2), RotRuns(rng, disks[:2], 2), "the loss of one disk would lose messages")
	damages := RotRuns(rng, disks, 2)
	for i := range disks {
		require.Len(t, damages[i], 2)
		require.Equal(t, damages[i], disks[i].Damages())
	}
	for i := range runs {
		var copies [][]byte
		for _, s := range shelves {
			_, err := s.Get(&runs[i])
			require.Equal(t, i >= 3, err != nil, "the latest two rot")
			left, _ := s.ReadDamaged(&runs[i])
			copies = append(copies, left)
		}
		records, ok := segmentstore.Combine(&runs[i], copies)
		require.True(t, ok)
		require.Equal(t, runs[i].Records, records)
	}
	for _, damaged := range RotRuns(rng, disks, 9) {
		require.Len(t, damaged, 3, "no run rots twice")
	}
}
