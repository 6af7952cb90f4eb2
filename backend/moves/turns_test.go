package moves

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

func nextMoves(partitions int, targetOf func(int) string) (pending []queue.NextMove) {
	for i := range partitions {
		pending = append(pending,
			queue.NextMove{Partition: queue.PartitionID{Queue: uint64(i)}, Target: queue.Target{Name: targetOf(i)}})
	}
	return pending
}

// beginAll begins the batches that may begin.
func (all turns) beginAll(pending []queue.NextMove, now time.Time) []queue.PartitionID {
	chosen := all.choose(pending, now)
	for _, id := range chosen {
		all.begin(id)
	}
	return chosen
}

var healthyMove = queue.NextMove{Partition: queue.PartitionID{Queue: 1 << 20}, Target: queue.Target{Name: "healthy"}}

func TestTheSourcesOfOneTargetTakeTurnsAndLeaveCapacity(t *testing.T) {
	all, now := turns{}, time.Unix(1, 0)
	pending := nextMoves(2*batchesMax, func(int) string { return "shared" })
	first := all.beginAll(pending, now)
	require.Len(t, first, batchesPerTargetMax)
	require.Equal(t, []queue.PartitionID{healthyMove.Partition}, all.choose(append(pending, healthyMove), now))

	now = now.Add(time.Millisecond)
	all.succeed(first[0], now)
	require.Equal(t, []queue.PartitionID{pending[batchesPerTargetMax].Partition}, all.beginAll(pending, now))
}

func TestRetriesLeaveCapacity(t *testing.T) {
	all, now := turns{}, time.Unix(1, 0)
	pending := nextMoves(2*batchesMax, func(i int) string { return fmt.Sprint("down-", i) })
	for range 2 {
		chosen := all.beginAll(pending, now)
		require.Len(t, chosen, batchesMax)
		for _, id := range chosen {
			all.fail(id, now, "it is down")
		}
	}
	require.Empty(t, all.beginAll(pending, now), "all are backing off")
	require.Equal(t, "it is down", all.waitReason(pending))

	now = now.Add(failedInterval)
	require.Len(t, all.beginAll(pending, now), retriesMax)
	require.Equal(t, []queue.PartitionID{healthyMove.Partition}, all.choose(append(pending, healthyMove), now))

	all.choose(nil, now)
	require.Len(t, all, retriesMax, "only the running batches are remembered")
}
