package segmentkeeper

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEntriesWaitForTheDiskFarAboveTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startAlone(t)
		apply := func() time.Duration {
			start := time.Now()
			s.AwaitDisk()
			return time.Since(start)
		}
		s.storingBytes.Store(2 * storeBatchBytes)
		require.Zero(t, apply(), "the host has room")
		s.budget.NewSource().Report(100<<30, nil)
		require.Equal(t, storeWaitMax, apply())
		require.Zero(t, apply(), "the disk stores nothing")
		s.storeStalled.Store(false)
		time.AfterFunc(5*time.Second-storePoll/2, func() { s.storingBytes.Store(0) })
		require.Equal(t, 5*time.Second, apply(), "the disk is slow")
	})
}

func TestAFullDiskRefusesOnlyNewSegmentsAndStopsNoEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk := startAlone(t)
		fill(t, []*testSlot{s}, s, 496)
		disk.SetCapacity(disk.Used() + 1)
		time.Sleep(time.Second)
		require.NoError(t, s.put(slices.Collect(s.stateSegments().All())[:2]), "a replay closes them again")
		require.False(t, s.storeStalled.Load())
		s.spill(t, 16)
		synctest.Wait()
		require.True(t, s.storeStalled.Load())
	})
}
