package wal

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// A slow disk must not get more work while its own writes measure it.
func TestOnlyAnIdleJournalSyncsForAMeasurement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.SegmentBytes = 4 << 20
		j, err := Open(nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork)), "journal", cfg)
		require.NoError(t, err)
		defer func() { require.NoError(t, j.Close()) }()
		require.NoError(t, j.Group(1).SetHardState(HardState{Term: 1}))
		synctest.Wait()
		before := j.Stats().Syncs
		for syncs := range uint64(3) {
			j.Measure()
			synctest.Wait()
			require.Equal(t, syncs, j.Stats().Syncs-before)
		}
	})
}
