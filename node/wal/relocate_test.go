package wal

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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

// Otherwise an append could be accepted for the room that the copies take, and a full disk would end the host.
func TestRoomForCopiesIsNotPromisedWhileTheyAreWritten(t *testing.T) {
	const loneBytes = 48 << 10
	disk, cfg := memdisk.New(), smallConfig()
	cfg.SegmentBytes, cfg.RelocateBytes = 256<<10, 64<<10
	j := openOn(t, disk, cfg)
	require.NoError(t, j.Group(1).Append([]Entry{{Index: 1, Term: 1, Data: make([]byte, loneBytes)}}))
	var copied atomic.Bool
	disk.SetFault(func(op memdisk.Op) error {
		// Only the frame with the copy has about that length.
		if op.Kind == memdisk.OpWrite && op.Len >= loneBytes && op.Len < loneBytes+16<<10 {
			assert.LessOrEqual(t, j.reservations.available(), cfg.SegmentBytes-op.Offset-loneBytes)
			copied.Store(true)
		}
		return nil
	})
	for last := uint64(1); !copied.Load(); last++ {
		require.Less(t, last, uint64(10_000), "the lone entry is never copied")
		require.NoError(t, j.Group(2).Append([]Entry{{Index: last, Term: 1, Data: make([]byte, 8<<10)}}))
		require.NoError(t, j.Group(2).CompactTo(last-1))
	}
	require.NoError(t, j.Close())
}
