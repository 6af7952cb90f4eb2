package partitions

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// A program that polls two queues in turn takes every other number for each of them.
func TestRequestsAreSpreadWhateverElseIsAsked(t *testing.T) {
	const requests = 1000
	for _, partitions := range []int{2, 3, 4, 7, 16} {
		for step := 1; step <= 8; step++ {
			var counter atomic.Uint64
			got := make([]int, partitions)
			for range requests {
				got[nextPartition(&counter, partitions)]++
				counter.Add(uint64(step - 1))
			}
			for _, n := range got {
				require.InDelta(t, requests/partitions, n, 20, "%d partitions, every %d. request: %v", partitions, step, got)
			}
		}
	}
}
