package wal

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/node"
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

// watchedDisk calls a function before each write to a file that it has created.
type watchedDisk struct {
	node.Disk
	before func(p []byte, offset int64)
}

type watchedFile struct {
	node.File
	before func(p []byte, offset int64)
}

func (d watchedDisk) Create(name string) (node.File, error) {
	file, err := d.Disk.Create(name)
	return watchedFile{file, d.before}, err
}

func (f watchedFile) WriteAt(p []byte, offset int64) (int, error) {
	f.before(p, offset)
	return f.File.WriteAt(p, offset)
}

// Otherwise an append could be accepted for the room that the copies take, and a full disk would end the host.
func TestRoomForCopiesIsNotPromisedWhileTheyAreWritten(t *testing.T) {
	var journal atomic.Pointer[Journal]
	var copies atomic.Int64
	cfg := smallConfig()
	cfg.SegmentBytes, cfg.RelocateBytes = 256<<10, 64<<10
	lone := bytes.Repeat([]byte("lone"), 12<<10)
	disk := watchedDisk{memdisk.New(), func(p []byte, offset int64) {
		if j := journal.Load(); j != nil && bytes.Contains(p, lone) {
			copies.Add(1)
			assert.LessOrEqual(t, j.reservations.available(), cfg.SegmentBytes-offset-int64(len(lone)))
		}
	}}
	j := openOn(t, disk, cfg)
	require.NoError(t, j.Group(1).Append([]Entry{{Index: 1, Term: 1, Data: lone}}))
	journal.Store(j)
	for last := uint64(1); copies.Load() == 0; last++ {
		require.NoError(t, j.Group(2).Append([]Entry{{Index: last, Term: 1, Data: make([]byte, 8<<10)}}))
		require.NoError(t, j.Group(2).CompactTo(last-1))
	}
	require.NoError(t, j.Close())
}
