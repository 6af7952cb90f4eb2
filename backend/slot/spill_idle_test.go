package slot

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
)

// startWithSmallQueues starts a slot with the default limits. Its queues have the IDs from 100 on, and five messages of
// 8 KiB each, which is less than the budget lets any single partition keep. shape gives the messages further fields.
func startWithSmallQueues(t *testing.T, queues int, fifo bool, shape func(*queue.Send)) (*Slot, []queue.PartitionID) {
	s := startAlone(t)
	synctest.Wait()
	s.mu.Lock()
	s.limits.ResidentMax, s.limits.SegmentMessages = 100_000, queue.SegmentMessagesMax
	s.mu.Unlock()
	var ids []queue.PartitionID
	for i := range queues {
		id := queue.PartitionID{Queue: uint64(100 + i)}
		ids = append(ids, id)
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: queue.RetentionMsMax, FIFO: fifo}
		s.doAt(t, id, queue.Command{Kind: queue.KindConfigure, Settings: settings})
		sends := make([]queue.Send, 5)
		for n := range sends {
			sends[n] = numberedSend(uint64(n), fifo, shape)
		}
		require.Equal(t, queue.OK, s.doAt(t, id, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: sends}).Code)
	}
	s.idleFor(3)
	return s, ids
}

func numberedSend(number uint64, fifo bool, shape func(*queue.Send)) queue.Send {
	send := queue.Send{Body: binary.BigEndian.AppendUint64(make([]byte, 8<<10), number)}
	if fifo {
		send.DedupID = fmt.Sprint(number)
	}
	shape(&send)
	return send
}

// idleFor does the periodic work of the host for so many seconds.
func (s *Slot) idleFor(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		s.UpdateSize()
		s.limits.Budget.Refresh()
		s.FollowBudget()
		s.Load()
	}
	synctest.Wait()
}

func (s *Slot) residentMemoryOf(ids ...queue.PartitionID) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		bytes += s.state.ResidentMemory(id)
	}
	return bytes
}

// receiveOne receives a message as a backend does, and returns its number.
func (s *Slot) receiveOne(t *testing.T, id queue.PartitionID) (number uint64, handle queue.Handle) {
	receive := queue.Command{Partition: id, Kind: queue.KindReceive, SettingsVersion: 1,
		Receive: &queue.Receive{Max: 1, VisibilityMs: 3600_000}}
	if s.PredictReceive(&receive) == MessagesOnDisk {
		ready := make(chan bool, 1)
		s.Wait(t.Context(), id, 1, 1, func(receivable bool, _ error) { ready <- receivable })
		require.True(t, <-ready)
	}
	messages := s.doAt(t, id, receive).Messages
	require.Len(t, messages, 1)
	return binary.BigEndian.Uint64(messages[0].Body[8<<10:]), messages[0].Handle()
}

// backlogShapes has a case for each list of segments.
var backlogShapes = map[string]struct {
	fifo  bool
	shape func(*queue.Send)
}{
	"standard": {shape: func(*queue.Send) {}},
	"tenants":  {shape: func(s *queue.Send) { s.Group = "g" }},
	"FIFO":     {fifo: true, shape: func(s *queue.Send) { s.Group = "g" }},
	"delayed":  {shape: func(s *queue.Send) { s.DelayMs = 120_000 }},
}

func TestManySmallBacklogsStayWithinTheBudget(t *testing.T) {
	for name, c := range backlogShapes {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "standard" {
				t.Skip("each backlog has 24 MB, and the next test spills small queues of every shape")
			}
			synctest.Test(t, func(t *testing.T) {
				s, ids := startWithSmallQueues(t, 600, c.fifo, c.shape)
				require.LessOrEqual(t, s.residentMemoryOf(ids...), int64(budget.WaitingBytes))
				require.Zero(t, s.residentMemoryOf(ids[0]), "the queue that is idle longest goes first")
				require.NotZero(t, s.residentMemoryOf(ids[len(ids)-1]))

				s.idleFor(120)
				for want := range uint64(2) {
					for _, id := range ids {
						number, handle := s.receiveOne(t, id)
						require.Equal(t, want, number)
						s.doAt(t, id, queue.Command{Kind: queue.KindDelete, SettingsVersion: 1, Deletes: []queue.Handle{handle}})
					}
					s.idleFor(3)
					require.LessOrEqual(t, s.residentMemoryOf(ids...), int64(budget.WaitingBytes))
				}
			})
		})
	}
}

// fillOtherSlots makes it seem that 63 other slots have used up the host's memory for waiting messages.
func (s *Slot) fillOtherSlots() (share int64) {
	for range 63 {
		other := s.limits.Budget.NewSource()
		other.Report(budget.WaitingBytes, nil)
		other.ReportWaiting(budget.WaitingBytes)
	}
	return budget.WaitingBytes / 64
}

func TestMessagesThatTrickleInDoNotKeepASegmentEach(t *testing.T) {
	queues := 60
	if testing.Short() {
		queues = 15 // which still take twice the slot's share of memory
	}
	for name, c := range backlogShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const messages = 40
				s, ids := startWithSmallQueues(t, queues, c.fifo, c.shape)
				s.fillOtherSlots()
				for n := uint64(5); n < messages; n++ {
					for _, id := range ids {
						send := numberedSend(n, c.fifo, c.shape)
						s.doAt(t, id, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{send}})
					}
					s.idleFor(2)
				}
				require.Less(t, len(slices.Collect(s.stateSegments().All())), len(ids)*messages/3)

				s.idleFor(120)
				s.mu.Lock()
				onDisk := uint64(messages - s.state.ResidentMessages(ids[0]))
				s.mu.Unlock()
				var want, got []uint64
				for n := range uint64(messages) {
					number, handle := s.receiveOne(t, ids[0])
					want, got = append(want, n), append(got, number)
					s.doAt(t, ids[0], queue.Command{Kind: queue.KindDelete, SettingsVersion: 1, Deletes: []queue.Handle{handle}})
				}
				switch name {
				case "delayed": // a message that is in memory when it is due may overtake those on disk
					slices.Sort(got)
				case "tenants":
					// A slot spills only until it is within its share, so the newest messages may have stayed in memory. A
					// tenant's messages have no guaranteed order, and these may overtake those on disk. No others do.
					fromMemory := slices.DeleteFunc(slices.Clone(got), func(n uint64) bool { return n < onDisk })
					fromDisk := slices.DeleteFunc(got, func(n uint64) bool { return n >= onDisk })
					got = append(fromDisk, fromMemory...)
				}
				require.Equal(t, want, got)
			})
		})
	}
}

func TestHeadersThatConsumersHaveReloadedGoToDiskAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ids := startWithSmallQueues(t, 300, false, func(*queue.Send) {})
		share := s.fillOtherSlots()
		s.idleFor(3)
		for want := range uint64(2) {
			for _, id := range ids {
				number, _ := s.receiveOne(t, id)
				require.Equal(t, want, number)
			}
			s.idleFor(3)
			inFlight := int64(want+1) * int64(len(ids)) * queue.HeaderBytes
			require.LessOrEqual(t, s.residentMemoryOf(ids...)-inFlight, share+share/8) // a header also has a reference
		}
	})
}

// A long poll on a locked group makes the leader reload the messages that follow.
func TestALongPollDoesNotMakeSpillsAndReloadsAlternate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ids := startWithSmallQueues(t, 200, true, func(s *queue.Send) { s.Group = "g" })
		s.fillOtherSlots()
		for _, id := range ids {
			s.receiveOne(t, id)
			s.Wait(t.Context(), id, 1, 1, func(bool, error) {})
		}
		s.idleFor(5)
		before := s.replica.Applied()
		s.idleFor(20)
		require.Equal(t, before, s.replica.Applied())
	})
}

// Listing partitions or segments allocates memory, so the allocated bytes count the work of the periodic tasks.
func TestIdleQueuesCauseNoWork(t *testing.T) {
	allocatedBeside := func(queues int) (bytes uint64) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := startWithSmallQueues(t, queues, false, func(s *queue.Send) { s.Body = []byte("few files") })
			s.fillOtherSlots()
			s.idleFor(120)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s.idleFor(120)
			runtime.ReadMemStats(&after)
			bytes = after.TotalAlloc - before.TotalAlloc
		})
		return bytes
	}
	few, many := allocatedBeside(500), allocatedBeside(1300) // the segments of both fit into one file
	require.Less(t, many, few+few/10)
}

// Many applications take an empty response for the end of the queue.
func TestAReceiveDoesNotFollowTheSpillOfAnIdleQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ids := startWithSmallQueues(t, 10, false, func(*queue.Send) {})
		s.fillOtherSlots()
		receive := func(id queue.PartitionID) ReceivePrediction {
			return s.PredictReceive(&queue.Command{Partition: id, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}})
		}
		require.Equal(t, MaybeMessages, receive(ids[0]))
		round, _ := s.backlog.planIdleSpills(s.replica.NowMs())
		require.Equal(t, ids[1], round.Commands[0].Partition, "a receive is on its way to the first queue")
		require.Equal(t, MessagesOnDisk, receive(ids[1]))
		woken := false
		s.Wait(t.Context(), ids[1], 1, 1, func(bool, error) { woken = true })
		require.False(t, woken)
	})
}

// A migration spills its partition in another goroutine, while idle queues go to disk.
func TestAnIdleSpillLeavesOtherSpillsMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startWithSmallQueues(t, 10, false, func(*queue.Send) {})
		s.fillOtherSlots()
		migrating := queue.PartitionID{Queue: 999}
		s.mu.Lock()
		s.backlog.goingToDisk[migrating] = true
		waiting := s.state.WaitingMemory()
		s.mu.Unlock()

		require.NoError(t, s.backlog.spillIdle(t.Context()))
		synctest.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		require.Less(t, s.state.WaitingMemory(), waiting)
		require.Equal(t, map[queue.PartitionID]bool{migrating: true}, s.backlog.goingToDisk)
	})
}
