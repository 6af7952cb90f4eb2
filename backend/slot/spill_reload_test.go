package slot

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node/level"
	"chasqui/node/memdisk"
)

// A long backlog goes to the disk, and a consumer gets all of it, in order. It never finds the queue empty before the
// end.
func TestABacklogGoesToTheDiskAndComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		const messages = 1000
		s.fillUp(t, messages)
		require.Greater(t, s.keeper.Store().Len(), messages/8*3/4)
		s.UpdateSize()
		require.Less(t, s.limits.Budget.Used(), int64(100_000))
		s.restoreFromItself(t)
		s.receiveAll(t, messages)
		time.Sleep(time.Minute)
		require.Zero(t, s.keeper.Store().Len(), "the space is free again")
	})
}

// What consumers are about to receive stays in memory, or they would need it from the disk.
func TestNothingSpillsThatConsumersDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 100)
		open := func() int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.state.ReceivableInMemory(partition, 0)
		}
		receive := queue.Receive{Max: 1, VisibilityMs: 60_000}
		s.do(t, queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &receive})
		time.Sleep(time.Second)
		waiting := open()
		half := func(id queue.PartitionID, nowMs int64) (queue.Keep, bool) {
			return s.backlog.keepLimits(id, nowMs, waiting/2, 1<<20), true
		}
		_, err := s.backlog.spillToLimits(t.Context(), 1, half)
		require.NoError(t, err)
		require.Equal(t, waiting, open())
		s.sendNumbers(t, 100, 500)
		require.Equal(t, waiting, open(), "what comes meanwhile goes to the disk")
		time.Sleep(consumerTimeout)
		s.FollowBudget()
		_, err = s.backlog.spillToLimits(t.Context(), 1, half)
		require.NoError(t, err)
		require.Less(t, open(), waiting)
	})
}

// A first receive that followed a spill in the Raft log could be empty, although the queue has messages.
func TestAFirstReceiveWaitsForASpillInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 20)
		s.host.Disk.(*memdisk.Disk).SetFault(func(memdisk.Op) error {
			time.Sleep(time.Millisecond)
			return nil
		})
		keepHalf := func(id queue.PartitionID, nowMs int64) (queue.Keep, bool) {
			return s.backlog.keepLimits(id, nowMs, 10, 1<<20), true
		}
		spilled := make(chan error, 1)
		go func() {
			_, err := s.backlog.spillToLimits(t.Context(), 1, keepHalf)
			spilled <- err
		}()
		synctest.Wait()
		receive := &queue.Command{Partition: partition, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}}
		require.Equal(t, MessagesOnDisk, s.PredictReceive(receive))
		ready := make(chan bool, 1)
		s.Wait(t.Context(), partition, 1, 1, func(receivable bool, _ error) { ready <- receivable })
		require.NoError(t, <-spilled)
		require.Len(t, ready, 1, "the receive continues at once, because its messages have stayed in memory")
		require.True(t, <-ready)
	})
}

// A slot that is far above its share of waiting messages loads nothing ahead, but still enough for one receive.
func TestTinySegmentsShareAReloadWhileTheSlotIsFarAboveItsShare(t *testing.T) {
	for _, c := range []struct{ segmentMessages, reloads int }{{1, 10}, {3, 3}, {8, 1}} {
		synctest.Test(t, func(t *testing.T) {
			s := startAlone(t)
			synctest.Wait()
			s.mu.Lock()
			s.limits.SegmentMessages = c.segmentMessages
			s.mu.Unlock()
			s.fillUp(t, 200)
			// These receives bypass the slot, so they take the resident messages and start no reload.
			s.mu.Lock()
			defer s.mu.Unlock()
			receive := queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
				Receive: &queue.Receive{Max: queue.BatchMax, VisibilityMs: 60_000}}
			for s.state.ReceivableInMemory(partition, 0) > 0 {
				require.NotEmpty(t, s.state.ApplyCommand(s.replica.NowMs(), &receive).Messages)
			}

			s.backlog.waiting = 2 * s.backlog.waitingShare
			require.True(t, s.backlog.isFarAboveShare())
			const withEarly = true
			require.Len(t, s.backlog.neededReloads(partition, tenantReloadsMax, withEarly), c.reloads)
		})
	}
}

func TestTinySegmentsShareAReloadHoweverSmallTheStepIs(t *testing.T) {
	const memoryLimit = 32 << 10
	s := &backlog{core: &core{limits: Backlog{Budget: budget.New(memoryLimit)}}}
	require.Less(t, s.limits.Budget.Step(), int64(queue.HeaderBytes))
	tiny := queue.PendingReload{Segment: queue.Segment{Messages: 1}}
	require.Len(t, s.withinBudgetStep(slices.Repeat([]queue.PendingReload{tiny}, 64)), queue.BatchMax)
	full := queue.PendingReload{Segment: queue.Segment{Messages: queue.SegmentMessagesMax}}
	require.Len(t, s.withinBudgetStep([]queue.PendingReload{full, full}), 1)
}

// fillUp makes a queue with so many messages, of which most go to the disk.
func (s *Slot) fillUp(t *testing.T, messages uint64) {
	s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
		RetentionMs: 3600_000}})
	s.sendNumbers(t, 0, messages)
}

// sendNumbers sends messages that end with a number, from the first one up to the last, which is left out.
func (s *Slot) sendNumbers(t *testing.T, first, last uint64) {
	for i := first; i < last; i++ {
		s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
			Sends: []queue.Send{{Body: binary.BigEndian.AppendUint64(make([]byte, 300), i)}}})
		time.Sleep(time.Millisecond)
	}
	time.Sleep(time.Second)
}

// receiveAll receives and deletes so many messages, in order.
func (s *Slot) receiveAll(t *testing.T, messages uint64) {
	for next := uint64(0); next < messages; {
		receive := queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
			Receive: &queue.Receive{Max: 10, VisibilityMs: 60_000}}
		switch s.PredictReceive(&receive) {
		case NoMessage:
			t.Fatal("the queue seems empty after", next)
		case MessagesOnDisk:
			ready := make(chan bool, 1) // the answer may come at once
			s.Wait(t.Context(), partition, 1, 10, func(receivable bool, err error) { ready <- receivable })
			require.True(t, <-ready)
		}
		result := s.do(t, receive)
		require.NotEmpty(t, result.Messages)
		for i := range result.Messages {
			m := &result.Messages[i]
			require.Equal(t, next, binary.BigEndian.Uint64(m.Body[300:]))
			next++
			s.do(t, queue.Command{Kind: queue.KindDelete, SettingsVersion: 1, Deletes: []queue.Handle{m.Handle()}})
		}
	}
}

// A search through a long backlog must not use up the room that is kept for snapshots.
func TestABacklogOpensSlowlyWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		const messages = 500
		s.fillUp(t, messages)
		runs := s.keeper.Store().Len()
		require.Greater(t, runs, 30)
		disk := s.host.Disk.(*memdisk.Disk)
		disk.SetCapacity(disk.Used() + 1)
		time.Sleep(time.Second)
		require.Error(t, s.replica.CheckDiskSpace())
		start := time.Now()
		s.receiveAll(t, messages)
		require.GreaterOrEqual(t, time.Since(start), time.Duration(runs-5)*diskFullInterval)
	})
}

func TestRefusedProposalsAreNotRepeatedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots, _ := startThree(t)
		follower := slots[slices.IndexFunc(slots, func(s *Slot) bool { return !s.replica.IsLeader() })]
		start, purge := time.Now(), queue.Command{Partition: partition, Kind: queue.KindPurge}
		_, err := follower.proposeAll(t.Context(), []queue.Command{purge, purge})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(start), notLeaderPause)
	})
}

// restoreFromItself restores the present state, as a restart does.
func (s *Slot) restoreFromItself(t *testing.T) {
	captured, err := (*machine)(s).Snapshot()
	require.NoError(t, err)
	require.NoError(t, captured.Store())
	var file bytes.Buffer
	_, err = captured.WriteTo(&file)
	require.NoError(t, err)
	require.Less(t, file.Len(), 50_000, "the snapshot only names what is on the disk")
	require.NoError(t, (*machine)(s).Restore(&file))
	(*machine)(s).SetLevel(level.Newest)
}
