package slot

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/moves"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

var partition = queue.PartitionID{Queue: 1}

// startAlone starts a slot whose raft group has one host. It needs no network.
func startAlone(t *testing.T) *Slot { return startWith(t, nil) }

func startWith(t *testing.T, target moves.Mover) *Slot {
	t.Helper()
	return startLimited(t, target, 0)
}

// startLimited starts a slot with a limit of memory, 0 for none.
func startLimited(t *testing.T, target moves.Mover, memory int64) *Slot {
	t.Helper()
	host := nodetest.RealHost(t)
	host.Disk = memdisk.New()
	journal, err := wal.Open(host, "journal", wal.DefaultConfig())
	require.NoError(t, err)
	groups := replication.NewGroups(host, rpc.NewServer(host, rpc.DefaultConfig()),
		rpc.NewClient(host, rpc.DefaultConfig()), journal, "snapshots", nil)
	config := replication.DefaultConfig()
	config.GroupID, config.Name, config.HostID, config.Members = 1, "slot-0", "backend-1",
		[]replication.Member{{ID: "backend-1"}}
	config.InitialLevel = func() int { return level.Newest }
	limits := Backlog{ResidentMax: 40, SegmentMessages: 8, Ahead: time.Minute, FileBytes: 1 << 20,
		Budget: budget.New(memory)}
	s, err := Start(host, groups, 0, config, target, nil, limits)
	require.NoError(t, err)
	t.Cleanup(func() {
		s.Close()
		groups.Close()
		require.NoError(t, journal.Close())
		host.Tasks.Stop()
	})
	for s.replica.ReadBarrier(t.Context()) != nil {
		require.NoError(t, node.Wait(t.Context(), host.Clock, 10*time.Millisecond))
	}
	return s
}

// do executes a command as the host's server does.
func (s *Slot) do(t *testing.T, command queue.Command) *queue.Result {
	t.Helper()
	return s.doAt(t, partition, command)
}

func (s *Slot) doAt(t *testing.T, id queue.PartitionID, command queue.Command) *queue.Result {
	t.Helper()
	command.Partition = id
	outcomes := make(outcomes, 1)
	s.replica.Submit(replication.Operation{Data: command.Encode(), Done: outcomes.done})
	result, err := s.ReadBodies(t.Context(), outcomes.await(t))
	require.NoError(t, err)
	return result
}

// outcomes passes the result or the error of an operation to the test's goroutine. An assertion that failed in the
// callback would end the replica's goroutine instead, and the test would wait forever.
type outcomes chan outcome

type outcome struct {
	result any
	err    error
}

func (o outcomes) done(result any, err error) { o <- outcome{result, err} }

func (o outcomes) await(t *testing.T) *queue.Result {
	t.Helper()
	outcome := <-o
	require.NoError(t, outcome.err)
	return outcome.result.(*queue.Result)
}

// TestMessagesOfAnIdleQueueExpire has a queue that gets no more commands. The leader must remove its expired
// messages.
func TestMessagesOfAnIdleQueueExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Code)
		s.UpdateSize()
		empty := s.limits.Budget.Used()
		sends := []queue.Send{{Body: make([]byte, 1000)}}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: sends}).Code)
		time.Sleep(50 * time.Second)
		s.UpdateSize()
		require.Greater(t, s.limits.Budget.Used(), empty+1000)
		time.Sleep(time.Minute)
		s.UpdateSize()
		require.Equal(t, empty, s.limits.Budget.Used())
	})
}

// TestASlotComesBackFromItsSnapshot restores a snapshot. The slot must have the messages of then, and no later ones.
func TestASlotComesBackFromItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
			RetentionMs: 60_000}})
		send := queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("kept")}}}
		s.do(t, send)
		snapshot, err := (*machine)(s).Snapshot()
		require.NoError(t, err)
		var file bytes.Buffer
		_, err = snapshot.WriteTo(&file)
		require.NoError(t, err)
		snapshot.Release()
		s.do(t, send)
		require.NoError(t, (*machine)(s).Restore(&file))
		stats, ok, err := s.Stats(t.Context(), partition)
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, 1, stats.Visible)
		require.Error(t, (*machine)(s).Restore(bytes.NewReader([]byte("damaged"))))
	})
}

// TestAReusedNumberHarmsNobody has a faulty client that gives the number of a command to others. They get the answer to
// the first command, which has more entries than they have.
func TestAReusedNumberHarmsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
			RetentionMs: 60_000}})
		handle := queue.Handle{Seq: 1, Receive: 1}
		for _, command := range []queue.Command{
			{Kind: queue.KindDelete, Deletes: slices.Repeat([]queue.Handle{handle}, 10)},
			{Kind: queue.KindDelete, Deletes: []queue.Handle{handle}},
			{Kind: queue.KindVisibility, Changes: []queue.VisibilityChange{{Handle: handle}}},
			{Kind: queue.KindSend, Sends: []queue.Send{{}}},
			{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}},
		} {
			command.Session, command.Seq, command.SettingsVersion = 1, 1, 1
			require.Equal(t, make([]queue.Code, 10), s.do(t, command).Codes)
		}
	})
}

// endless is a context that does not end. It counts the functions that wait for its end.
type endless struct {
	context.Context
	end     chan struct{}
	waiting atomic.Int64
}

func (e *endless) Done() <-chan struct{} { return e.end }

func (e *endless) AfterFunc(func()) (stop func() bool) {
	e.waiting.Add(1)
	return func() bool {
		e.waiting.Add(-1)
		return true
	}
}

// A woken consumer needs some time to receive. A second one that was woken for the same message would find nothing.
func TestANewLongPollWakesNoSecondOneForTheSameMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000}
		s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings})
		poll := func() { s.Wait(t.Context(), partition, 1, 1, func(bool, error) {}) }
		poll()
		poll()
		s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("a")}}})
		synctest.Wait()
		require.Equal(t, 1, s.Waiting())
		poll()
		require.Equal(t, 2, s.Waiting())
		time.Sleep(recheckInterval * 3 / 2)
		require.Equal(t, 1, s.Waiting(), "the first consumer has not received the message, so the next one is woken")
	})
}

// A long poll that began before the split does not wait at the new partition, and would miss its messages.
func TestASplitWakesTheLongPollsOfTheParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := queue.Settings{Name: "q.fifo", Version: 1, RetentionMs: 60_000, FIFO: true, Partitions: 1}
		configure := queue.Command{Kind: queue.KindConfigure, Settings: &settings}
		require.Equal(t, queue.OK, s.do(t, configure).Code)
		s.Wait(t.Context(), partition, 1, 1, func(bool, error) {})
		require.Equal(t, 1, s.Waiting())
		settings.Version, settings.Partitions, settings.SplitFrom = 2, 2, []uint16{0}
		require.Equal(t, queue.OK, s.doAt(t, queue.PartitionID{Queue: 1, Partition: 1}, configure).Code)
		synctest.Wait()
		require.Zero(t, s.Waiting())
	})
}

func TestARestoredMessageOfALogWakesTheLongPollOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, group := startAlone(t), queue.PartitionID{Queue: 2}
		settings := queue.Settings{Name: "log", Version: 1, RetentionMs: 60_000,
			Log: queue.LogSettings{Queue: partition.Queue, RetentionMs: 60_000}}
		configure := queue.Command{Kind: queue.KindConfigure, Settings: &settings}
		require.Equal(t, queue.OK, s.do(t, configure).Code)
		settings.Name, settings.Log.RetentionMs = "group", 0
		require.Equal(t, queue.OK, s.doAt(t, group, configure).Code)
		s.Wait(t.Context(), group, 1, 1, func(bool, error) {})
		require.Equal(t, 1, s.Waiting())
		restore := queue.Command{Kind: queue.KindTransfer, SettingsVersion: 1, Transfer: &queue.Transfer{
			Origin:   queue.LogOrigin(1, 0),
			Messages: []queue.Moved{{Send: queue.Send{Body: []byte("a")}, Number: 1, SentMs: s.replica.NowMs()}},
		}}
		require.Equal(t, queue.OK, s.do(t, restore).Code)
		synctest.Wait()
		require.Zero(t, s.Waiting())
	})
}

// The context of a call ends after its answer. If a woken long poll still waited for that, each would take the lock of
// the slot once more.
func TestAWokenLongPollDoesNotWaitForTheEndOfItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000}
		s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings})
		ctx := &endless{Context: context.Background(), end: make(chan struct{})}
		woken := make(chan bool, 1)
		s.Wait(ctx, partition, 1, 1, func(receivable bool, err error) { woken <- receivable && err == nil })
		require.EqualValues(t, 1, ctx.waiting.Load())
		s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("a")}}})
		require.True(t, <-woken)
		require.Zero(t, ctx.waiting.Load())
	})
}

func TestOnlyAnAttemptThatMayBeARepeatGoesThroughTheLogOfAnEmptyQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.do(t, queue.Command{Kind: queue.KindConfigure,
			Settings: &queue.Settings{Name: "q.fifo", Version: 9, FIFO: true, RetentionMs: 3600_000}})
		s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 9, Sends: []queue.Send{{Group: "g", DedupID: "d"}}})
		attempt := func(id string) *queue.Command {
			return &queue.Command{Kind: queue.KindReceive, Partition: partition, SettingsVersion: 9,
				Receive: &queue.Receive{Max: 1, VisibilityMs: 60_000, AttemptID: id}}
		}
		require.Len(t, s.do(t, *attempt("first")).Messages, 1)
		require.Equal(t, MaybeMessages, s.PredictReceive(attempt("first")))
		require.Equal(t, NoMessage, s.PredictReceive(attempt("second")))
	})
}

func TestANewLeaderTakesAnyAttemptForARepeatUntilItHasAppliedEarlierEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		slots, stop := startOn(t, []*memdisk.Disk{disk})
		slots[leaderOf(t, slots)].do(t, queue.Command{Kind: queue.KindConfigure,
			Settings: &queue.Settings{Name: "q.fifo", Version: 9, FIFO: true, RetentionMs: 3600_000}})
		slots[0].cutLog(t)
		stop[0]()
		var started atomic.Pointer[Slot]
		var held atomic.Bool
		held.Store(true)
		defer held.Store(false)
		disk.SetFault(func(op memdisk.Op) error {
			for op.Kind == memdisk.OpSync && held.Load() {
				if time.Sleep(50 * time.Millisecond); started.Load() == nil || !started.Load().replica.IsLeader() {
					break
				}
			}
			return nil
		})
		slots, _ = startOn(t, []*memdisk.Disk{disk})
		s, receive := slots[0], &queue.Command{Kind: queue.KindReceive, Partition: partition, SettingsVersion: 9,
			Receive: &queue.Receive{Max: 1, VisibilityMs: 60_000, AttemptID: "a"}}
		started.Store(s)
		require.Eventually(t, s.replica.IsLeader, time.Minute, time.Millisecond)
		require.Equal(t, MaybeMessages, s.PredictReceive(receive))
		held.Store(false)
		s.do(t, queue.Command{Kind: queue.KindExpire}) // an entry of its own term
		require.Eventually(t, func() bool { return s.PredictReceive(receive) == NoMessage }, time.Minute, time.Millisecond)
	})
}
