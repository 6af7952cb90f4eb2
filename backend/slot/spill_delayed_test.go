package slot

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/level"
	"chasqui/node/memdisk"
)

// startWithReminders starts a slot that stores messages with long delays. They are due one after the other.
func startWithReminders(t *testing.T, messages int, apart time.Duration) *Slot {
	t.Helper()
	s := startAlone(t)
	s.remind(t, messages, apart, apart)
	return s
}

// remind sends messages with long delays. The first is due after a time, and each other so long after the one before
// it.
func (s *Slot) remind(t *testing.T, messages int, first, apart time.Duration) {
	t.Helper()
	(*machine)(s).SetLevel(level.Newest)
	synctest.Wait() // a spill that ends among the sends may leave up to ResidentMax messages
	settings := queue.Settings{
		Name: "q", Version: 1, RetentionMs: first.Milliseconds(), Flow: queue.Flow{MaxDelayMs: queue.LongDelayMsMax},
	}
	require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &settings}).Code)
	for n := range messages {
		delay := first + time.Duration(n)*apart
		send := queue.Send{
			MessageID: [16]byte{byte(n), byte(n >> 8)}, Body: make([]byte, 1000), DelayMs: delay.Milliseconds(),
		}
		command := queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{send}}
		require.Equal(t, queue.OK, s.do(t, command).Code)
	}
	time.Sleep(time.Second)
}

// TestMessagesWithLongDelaysWaitOnTheDisk sends many, deletes two as people do who have looked at them, and receives
// each other when it is due.
func TestMessagesWithLongDelaysWaitOnTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 150
		apart := 4 * time.Minute
		if testing.Short() {
			apart = 20 * time.Second
		}
		s := startWithReminders(t, messages, apart)
		began := time.Now()
		synctest.Wait() // what the slot does each second
		s.UpdateSize()
		require.Less(t, s.limits.Budget.Used(), int64(messages*1000/4))
		stats, _, err := s.Stats(t.Context(), partition)
		require.NoError(t, err)
		require.Equal(t, messages, stats.Delayed)

		var found []queue.Scanned
		query := &queue.ScanQuery{Limit: 7}
		for done := false; !done; {
			page, err := s.Scan(t.Context(), partition, query)
			require.NoError(t, err)
			found = append(found, page.Messages...)
			query.After = page.Next
			done = page.Done
		}
		require.Len(t, found, messages)
		at := func(n int) int {
			id := [16]byte{byte(n), byte(n >> 8)}
			return slices.IndexFunc(found, func(m queue.Scanned) bool { return m.MessageID == id })
		}
		gone := []int{5, 100} // one is in memory
		stored := found[at(gone[1])]
		remove := queue.Command{
			Partition: partition, SettingsVersion: 1, Kind: queue.KindDelete,
			Deletes: []queue.Handle{found[at(gone[0])].ToDelete, stored.ToDelete},
		}
		first := s.do(t, remove)
		require.Equal(t, []queue.Code{queue.OK, queue.HandleExpired}, first.Codes)
		deleted := make(chan *queue.Result, 1)
		require.True(t, s.DeleteSpilled(t.Context(), &remove, first, func(result *queue.Result, err error) {
			require.NoError(t, err)
			deleted <- result
		}))
		require.Equal(t, []queue.Code{queue.OK, queue.OK}, (<-deleted).Codes)

		for n := range messages {
			time.Sleep(time.Until(began.Add(time.Duration(n+1)*apart + time.Second)))
			receive := queue.Receive{Max: queue.BatchMax, VisibilityMs: time.Hour.Milliseconds()}
			got := s.do(t, queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &receive}).Messages
			if slices.Contains(gone, n) {
				require.Empty(t, got)
				continue
			}
			require.Len(t, got, 1, "message %d", n)
			require.Equal(t, [16]byte{byte(n), byte(n >> 8)}, got[0].MessageID)
		}
	})
}

// A segment that no host can read waits for an operator, and the others open in time.
func TestADamagedSegmentOfRemindersHoldsUpNoOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("it simulates seven hours of a slot")
	}
	synctest.Test(t, func(t *testing.T) {
		const messages, apart = 100, 4 * time.Minute
		s := startWithReminders(t, messages, apart)
		var damaged queue.Segment
		for run := range s.stateSegments().All() {
			damaged = run
			break
		}
		require.NotZero(t, damaged.Messages)
		rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &damaged, damaged.Size/2)
		received := 0
		for range messages + 1 {
			time.Sleep(apart)
			receive := queue.Receive{Max: queue.BatchMax, VisibilityMs: (12 * time.Hour).Milliseconds()}
			received += len(
				s.do(t, queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &receive}).Messages,
			)
		}
		require.Equal(t, messages-damaged.Messages, received)
		problems := s.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text, "messages, due from 2000-01-01T")
		require.NotContains(t, problems[0].Text, "consumers")
		lost, _, err := s.keeper.ListLost(t.Context(), partition, 0)
		require.NoError(t, err)
		require.Len(t, lost, 1)
		require.Equal(t, damaged.ID.Number, lost[0].Segment)
	})
}

// More messages are due at one time than fit into memory. They come from the disk as consumers take them.
func TestManyRemindersAtOnceDoNotFillTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, most = 5000, 1_000_000
		delay := time.Hour + 5*time.Second
		if testing.Short() {
			delay = 20*time.Minute + 5*time.Second
		}
		s := startLimited(t, nil, most)
		s.remind(t, messages, delay, 0)
		measure := func() {
			synctest.Wait() // the slot looks at the same instant, and must not look twice between two measures
			s.UpdateSize()
			s.limits.Budget.Refresh()
			s.FollowBudget()
			require.Less(t, s.limits.Budget.Used(), int64(3*most))
		}
		for range delay / time.Second { // as a host does
			time.Sleep(time.Second)
			measure()
		}
		received, due := map[[16]byte]bool{}, time.Now()
		for tries := 0; len(received) < messages; tries++ {
			require.Less(t, tries, 10*messages)
			receive := queue.Command{
				Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
				Receive: &queue.Receive{Max: queue.BatchMax, VisibilityMs: time.Hour.Milliseconds()},
			}
			if s.PredictReceive(&receive) == MessagesOnDisk {
				time.Sleep(time.Millisecond)
				continue
			}
			remove := queue.Command{Partition: partition, Kind: queue.KindDelete, SettingsVersion: 1}
			for _, m := range s.do(t, receive).Messages {
				require.False(t, received[m.MessageID])
				received[m.MessageID] = true
				remove.Deletes = append(remove.Deletes, queue.Handle{Seq: m.Seq, Receive: m.Receive})
			}
			if remove.Deletes == nil {
				time.Sleep(time.Second)
				continue
			}
			s.do(t, remove)
			measure()
		}
		require.Less(t, time.Since(due), 10*time.Second)
	})
}

func TestADelayedMessageThatSpillsIsNotReloadedAtOnce(t *testing.T) {
	for _, ahead := range []time.Duration{time.Millisecond, 100 * time.Millisecond, time.Second, time.Minute} {
		s := &backlog{core: &core{limits: Backlog{Ahead: ahead}}}
		for nowMs := range int64(1000) {
			// queue.State.DueSegments compares seconds.
			keep := s.keepLimits(queue.PartitionID{}, nowMs, 0, 0)
			require.Greater(t, keep.LongFromMs/1000, (nowMs+ahead.Milliseconds())/1000)
			require.Greater(t, keep.ShortFromMs/1000, (nowMs+s.limits.shortLeadTime().Milliseconds())/1000)
		}
	}
}

// A restart, a snapshot or a migration can bring segments that are about to be due. Here a spill does.
func TestASegmentThatAppearsShortlyBeforeItIsDueIsReloadedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := queue.Settings{Name: "q", Version: 1, RetentionMs: time.Hour.Milliseconds()}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &settings}).Code)
		for range 10 {
			send := queue.Send{Body: []byte("x"), DelayMs: 1000}
			s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{send}})
			spill := &queue.Spill{MaxMessages: 1, DueMs: 1, ShortDelays: true}
			require.Len(t, s.do(t, queue.Command{Kind: queue.KindSpill, Spill: spill}).SpilledSeqs, 1)
			time.Sleep(1100 * time.Millisecond)
			receive := queue.Receive{Max: 1, VisibilityMs: time.Minute.Milliseconds()}
			require.Len(t, s.do(t, queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &receive}).Messages, 1)
		}
	})
}

func TestOperatorsAreWarnedOfDamageThatAScanFinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWithReminders(t, 100, time.Hour)
		damaged := slices.Collect(s.stateSegments().All())[0]
		rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &damaged, damaged.Size/2)
		require.Nil(t, s.reportedLoss())
		page, err := s.Scan(t.Context(), partition, &queue.ScanQuery{Limit: queue.ScanMax})
		require.NoError(t, err)
		require.True(t, page.Incomplete)
		require.NotNil(t, s.reportedLoss())
		require.Equal(t, damaged.Messages, s.reportedLoss().Messages)
	})
}
