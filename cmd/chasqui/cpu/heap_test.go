package cpu

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGarbageGetsAFixedAmountUntilTheHeapIsLarge(t *testing.T) {
	for liveMiB, percent := range map[int64]int{0: 400, 4: 400, 16: 200, 32: 100, 64: 50, 4096: 33} {
		require.Equal(t, percent, garbagePercent(liveMiB<<20, 1), liveMiB)
	}
}

func TestGarbageGetsWhatManyQueuesLeaveOfTheirMemory(t *testing.T) {
	const queues = 100 << 10 // with 900 MiB
	for liveMiB, percent := range map[int64]int{400: 133, 600: 55, 900: 33} {
		require.Equal(t, percent, garbagePercent(liveMiB<<20, queues), liveMiB)
	}
}

func TestGarbageYieldsWhileManyQueuesExceedTheirMemory(t *testing.T) {
	const queues = 5 << 10 // with 45 MiB
	for liveMiB, percent := range map[int64]int{64: 50, 80: 36, 90: 24, 4096: 33} {
		require.Equal(t, percent, garbagePercent(liveMiB<<20, queues), liveMiB)
	}
}

func TestOnlyAQuietProcessReturnsItsMemory(t *testing.T) {
	var r releaser
	var allocated, live int64
	releases := func(ticks int, mibPerTick int64) (n int) {
		for range ticks {
			allocated += mibPerTick << 20
			if r.isDue(allocated, live) {
				n++
			}
		}
		return n
	}
	require.Zero(t, releases(100, 10), "a moderate load would pay with page faults")
	require.Equal(t, 1, releases(1, 2), "as soon as the load has ended")
	require.Zero(t, releases(100, 0))
	require.Equal(t, 25, releases(100, 2), "an idle host of a cluster")
	live = 400 << 20
	require.Equal(t, 2, releases(100, 2), "an idle host with many queues")
	require.Zero(t, releases(1, 200)+releases(6, 0), "a pause between two bursts")
	require.Equal(t, 1, releases(1, 0))
	require.Zero(t, releases(100, 5), "a steady load just above quietBytes")
	require.Zero(t, releases(1, 200))
	require.Equal(t, 1, releases(3, 0)+releases(1, 6)+releases(3, 0), "a periodic task does not keep a large heap")
}
