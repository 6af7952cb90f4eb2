package budget

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/backend/queue"
)

func TestTheTreeFindsTheFairShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tree *sizeTree
		sizes := make([]int64, rapid.IntRange(1, 40).Draw(t, "holders"))
		for range 100 {
			i, size := rapid.IntRange(0, len(sizes)-1).Draw(t, "holder"), 100*rapid.Int64Range(0, 30).Draw(t, "size")
			tree, sizes[i] = tree.replace(sizes[i], size), size
			held := slices.DeleteFunc(slices.Clone(sizes), func(size int64) bool { return size == 0 })
			pool := rapid.Int64Range(0, 100_000).Draw(t, "pool")
			require.InDelta(t, FairShare(held, pool), tree.fairShare(pool), 1)
		}
	})
}

func (t *sizeTree) depth() int {
	if t == nil {
		return 0
	}
	return 1 + max(t.smaller.depth(), t.larger.depth())
}

func TestTheTreeStaysShallow(t *testing.T) {
	for _, step := range []int64{1, 512, 1 << 20} {
		var tree *sizeTree
		for i := range int64(100_000) {
			tree = tree.replace(0, (i+1)*step)
		}
		require.Less(t, tree.depth(), 60)
	}
}

// After any changes, the table must give the same shares as one that is built from the final holdings.
func TestTheTableForgetsItsHistory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		changed, latest := newTable(), map[queue.PartitionID]*queue.Holding{}
		for range 60 {
			id := queue.PartitionID{
				Queue: rapid.Uint64Range(1, 8).Draw(t, "queue"), Partition: rapid.Uint16Range(0, 1).Draw(t, "partition"),
			}
			var after *queue.Holding
			if size := rapid.Int64Range(0, 9).Draw(t, "size") * 1000; size > 0 {
				after = &queue.Holding{Queue: id.Queue, Account: fmt.Sprint(id.Queue % 3), Memory: size, Stored: 2 * size,
					Window: size / 2, Locked: size == 3000}
			}
			changed.replace(latest[id], after)
			latest[id] = after
		}
		built := newTable()
		for _, holding := range latest {
			built.replace(nil, holding)
		}
		for r := range resourceCount {
			require.Equal(t, built.largest(r, 3), changed.largest(r, 3))
			for id := range uint64(9) {
				require.Equal(t, built.divide(r, 20_000).share(id), changed.divide(r, 20_000).share(id))
			}
		}
		for _, holding := range latest {
			changed.replace(holding, nil)
		}
		require.Equal(t, newTable(), changed)
	})
}

// Each allocation of a plan stands for its work: dividing a pool anew would have to collect the sizes.
func TestAPlanCostsTheSameBesideManyQueues(t *testing.T) {
	allocations := func(queues int) float64 {
		h := New(1024 * mib)
		holdings := make([]queue.Holding, queues)
		for i := range holdings {
			holdings[i] = queue.Holding{Queue: uint64(i + 1), Account: fmt.Sprint(i % 7), Memory: int64(3000 + i)}
		}
		h.NewSource().Report(400*mib, holdings)
		return testing.AllocsPerRun(3, func() {
			h.Refresh()
			h.Plan().Keep(Partition{ID: queue.PartitionID{Queue: 1}})
			h.Plan().Report(3)
		})
	}
	require.Equal(t, allocations(2), allocations(10_000))
}

func TestSlotsShareTheMemoryForWaitingMessages(t *testing.T) {
	h := New(0)
	small, large := h.NewSource(), h.NewSource()
	require.EqualValues(t, Unlimited, small.ReportWaiting(mib))
	require.EqualValues(t, Unlimited, large.ReportWaiting(WaitingBytes-mib))
	require.EqualValues(t, WaitingBytes-mib, large.ReportWaiting(WaitingBytes))
	require.EqualValues(t, WaitingBytes/2, small.ReportWaiting(WaitingBytes))
	large.Close()
	require.EqualValues(t, Unlimited, small.ReportWaiting(WaitingBytes))
}
