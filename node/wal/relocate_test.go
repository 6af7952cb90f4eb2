package wal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

// TestRelocationLeavesTheRoomToRequests has a request that needs more than a segment, and that the writer has not taken
// from the queue yet, while an entry waits to be copied out of the oldest segment.
func TestRelocationLeavesTheRoomToRequests(t *testing.T) {
	j := openOn(t, memdisk.New(), smallConfig())
	segments := func() (oldest uint64, count int) {
		j.mu.RLock()
		defer j.mu.RUnlock()
		return j.segments[0].id, len(j.segments)
	}
	lone, busy := j.Group(1), j.Group(2)
	require.NoError(t, lone.Append([]Entry{{Index: 1, Term: 1, Data: []byte("keeps the first segment")}}))
	data := make([]byte, 8<<10)
	last := uint64(0)
	for _, count := segments(); count < 7; _, count = segments() {
		last++
		require.NoError(t, busy.Append([]Entry{{Index: last, Term: 1, Data: data}}))
	}
	const handedIn = 2 * segmentBytesMin
	j.reservations.reserve(handedIn, false)
	require.NoError(t, busy.CompactTo(last-1))
	require.NoError(t, lone.SetHardState(HardState{Term: 2}))
	oldest, _ := segments()
	require.Equal(t, uint64(1), oldest, "nothing is copied")
	j.reservations.release(handedIn, 0)
	require.NoError(t, lone.SetHardState(HardState{Term: 3}))
	require.Eventually(t, func() bool {
		oldest, _ := segments()
		return oldest > 1
	}, time.Minute, time.Millisecond)
	require.NoError(t, j.Close())
}
