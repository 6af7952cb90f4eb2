package wal

import (
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

// TestSegmentsAreNotFilledInAFlood appends entries for many segments, without a pause or with hours between
// them. Only in a flood are segments allocated without being filled with zeros, and a power cut does them no harm.
func TestSegmentsAreNotFilledInAFlood(t *testing.T) {
	for _, c := range []struct {
		fast  bool
		bytes uint64
	}{{true, 20 << 10}, {false, 20 << 10}, {false, 60 << 10}} {
		flood := c.fast || c.bytes > floodFrameBytes
		disk := memdisk.New()
		host, _ := failingHost(t, disk)
		if !c.fast {
			host.Clock = &nodetest.HastyClock{Clock: host.Clock}
		}
		cfg := smallConfig()
		cfg.SegmentBytes = 256 << 10
		j, err := Open(host, testDir, cfg)
		require.NoError(t, err)
		var mu sync.Mutex
		allocated, filled := 0, 0
		disk.SetFault(func(op memdisk.Op) error {
			mu.Lock()
			defer mu.Unlock()
			switch {
			case op.Kind == memdisk.OpTruncate:
				allocated++
			case op.Kind == memdisk.OpWrite && op.Len == 256<<10 && strings.HasPrefix(op.Name, testDir):
				filled++
			}
			return nil
		})
		entries := 3600 << 10 / c.bytes
		for index := uint64(1); index <= entries; index++ {
			require.NoError(t, j.Group(1).Append([]Entry{{Index: index, Data: make([]byte, c.bytes)}}))
		}
		mu.Lock()
		if flood {
			require.Greater(t, allocated, 5)
			require.Less(t, filled, 4, "segments filled before the flood was recognised")
		} else {
			require.Zero(t, allocated)
			require.Greater(t, filled, 10)
		}
		mu.Unlock()
		disk.SetFault(nil)
		after := openOn(t, disk.CrashLosingEverythingUnsynced(), cfg)
		require.Equal(t, entries, after.Group(1).LastIndex())
		require.NoError(t, j.Close())
	}
}
