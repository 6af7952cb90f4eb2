package slot

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/memdisk"
)

var receiveEight = queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
	Receive: &queue.Receive{Max: 8}}

func (s *Slot) evictEight(t *testing.T) {
	require.Len(t, s.do(t, queue.Command{Kind: queue.KindEvict, Evict: &queue.Evict{MaxMessages: 8}}).EvictedSeqs, 8)
}

func TestADamagedBodyComesFromAnotherHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		at := leaderOf(t, slots)
		slots[at].fillUp(t, 8)
		slots[at].evictEight(t)
		segment := storedSegments(t, slots, slots[at])[0]
		rotSegment(t, slots[at], disks[at], &segment, segment.Size/3)
		slots[at].receiveAll(t, 8)
	})
}

func TestConsumersWaitForABodyThatNoHostCanRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 8)
		s.evictEight(t)
		synctest.Wait()
		segment := slices.Collect(s.stateSegments().All())[0]
		flip := func() { rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &segment, segment.Size/3) }
		flip()
		require.Len(t, s.do(t, receiveEight).Messages, 7)
		require.Equal(t, NoMessage, s.PredictReceive(&receiveEight), "further receives would make a dead letter")
		require.Contains(t, s.host.Problems.Problems()[0].Text, "will block consumers that reach them")
		lost, err := s.keeper.SalvageLost(t.Context(), partition, segment.ID.Number)
		require.NoError(t, err)
		require.Len(t, lost[0].Found, 7)
		s.Wait(t.Context(), partition, 1, 1, func(bool, error) {})
		require.Equal(t, 1, s.Waiting())
		flip()
		time.Sleep(2 * sweepInterval)
		require.Zero(t, s.Waiting())
		s.receiveAll(t, 8)
	})
}
