package slot

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

// busyQueue is a queue of 30 messages in a slot with one host.
type busyQueue struct {
	*Slot
	t       *testing.T
	version uint64
}

const (
	busyMessages = 30
	// busyReceives is how many receives within leaseTime make a partition busy.
	busyReceives = 16
	leaseTime    = queue.ReservationMs * time.Millisecond
)

// startBusy returns a queue whose leader has a reservation, and has delivered busyReceives messages.
func startBusy(t *testing.T) *busyQueue {
	q := &busyQueue{Slot: startAlone(t), t: t}
	q.configure(queue.Flow{})
	for range busyMessages {
		q.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("m")}}})
	}
	for range busyReceives {
		messages, isEarly := q.receive(1)
		require.Len(t, messages, 1)
		require.False(t, isEarly)
	}
	return q
}

func (q *busyQueue) configure(flow queue.Flow) {
	q.version++
	settings := &queue.Settings{Name: "q", Version: q.version, RetentionMs: 600_000, Flow: flow}
	require.Nil(q.t, q.do(q.t, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Forfeit)
}

// receive reports whether the result came without waiting for a Raft entry.
func (q *busyQueue) receive(limit int) (messages []queue.Message, isEarly bool) {
	c := &queue.Command{Partition: partition, SettingsVersion: q.version, Kind: queue.KindReceive,
		Receive: &queue.Receive{Max: limit, VisibilityMs: 30_000}}
	outcomes := make(outcomes, 1)
	q.reservations.Receive(c, replication.Operation{Data: c.Encode(), MayOvertake: true, Done: outcomes.done})
	isEarly = len(outcomes) > 0
	result := outcomes.await(q.t)
	require.Nil(q.t, result.Forfeit)
	return result.Messages, isEarly
}

func (q *busyQueue) isReserved() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.state.ReservedPartitions()) > 0
}

// requireRestUntouched receives the remaining messages. Each must be on its first attempt.
func (q *busyQueue) requireRestUntouched(remaining int) {
	for remaining > 0 {
		messages, _ := q.receive(queue.BatchMax)
		require.NotEmpty(q.t, messages)
		for _, m := range messages {
			require.EqualValues(q.t, 1, m.Receive)
		}
		remaining -= len(messages)
	}
	require.Zero(q.t, remaining)
}

func TestABusyQueueRespondsWithoutWaitingForARaftEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		messages, isEarly := q.receive(3)
		require.True(t, isEarly)
		require.Len(t, messages, 3)

		stats, _, err := q.Stats(t.Context(), partition)
		require.NoError(t, err)
		require.Equal(t, busyReceives+3, stats.InFlight, "reserved messages count as visible")
		deleted := q.do(t, queue.Command{Kind: queue.KindDelete, SettingsVersion: 1,
			Deletes: []queue.Handle{messages[0].Handle()}})
		require.Equal(t, []queue.Code{queue.OK}, deleted.Codes)
		require.True(t, q.isReserved())
		q.requireRestUntouched(busyMessages - busyReceives - 3)
	})
}

func TestAReleasedReservationCostsNoAttempt(t *testing.T) {
	for name, end := range map[string]func(q *busyQueue){
		"idle consumers": func(*busyQueue) { time.Sleep(2 * leaseTime) },
		"new settings":   func(q *busyQueue) { q.configure(queue.Flow{}) },
		"a handover": func(q *busyQueue) {
			require.ErrorIs(q.t, q.replica.HandOver(q.t.Context(), ""), replication.ErrChanged, "it has no successor")
		},
		"a pause": func(q *busyQueue) {
			q.configure(queue.Flow{Paused: true})
			messages, _ := q.receive(1)
			require.Empty(q.t, messages)
			q.configure(queue.Flow{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startBusy(t)
				end(q)
				require.False(t, q.isReserved())
				q.requireRestUntouched(busyMessages - busyReceives)
			})
		})
	}
}

func TestAnAbandonedReservationIsForfeitedWithoutAReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		time.Sleep(2 * leaseTime)
		predecessor := queue.NewCursor(1)
		q.mu.Lock()
		reserve := q.state.Renew(partition, &predecessor, busyMessages, 30_000)
		q.mu.Unlock()
		q.do(t, queue.Command{Kind: queue.KindReserve, Reserve: reserve})
		require.True(t, q.isReserved())
		time.Sleep(leaseTime)
		synctest.Wait()
		q.mu.Lock()
		defer q.mu.Unlock()
		require.Empty(t, q.state.ReservedPartitions())
		require.Zero(t, q.state.ReceivableInMemory(partition, q.replica.NowMs()))
	})
}

func TestAPurgeEndsAReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		require.Nil(t, q.do(t, queue.Command{Kind: queue.KindPurge, SettingsVersion: 1}).Forfeit)
		messages, _ := q.receive(1)
		require.Empty(t, messages)
	})
}

func TestAnOperatorDeletesAReservedMessageWithoutAForfeit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		handle := queue.Handle{Seq: busyReceives + 1, Receive: queue.AnyReceipt}
		deleted := q.do(t, queue.Command{Kind: queue.KindDelete, SettingsVersion: 1, Deletes: []queue.Handle{handle}})
		require.Equal(t, []queue.Code{queue.OK}, deleted.Codes)
		q.requireRestUntouched(busyMessages - busyReceives - 1)
	})
}

func TestASlowQueueIsNotReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		time.Sleep(2 * leaseTime)
		for range busyMessages - busyReceives {
			time.Sleep(leaseTime / 4)
			q.receive(1)
			require.False(t, q.isReserved())
		}
	})
}

func TestASlotWhoseCommitsOutlastALeaseStopsReserving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		disk := q.host.Disk.(*memdisk.Disk)
		disk.SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpSync {
				time.Sleep(2 * leaseTime)
			}
			return nil
		})
		q.receive(queue.BatchMax) // uses half of the reservation, which is then renewed
		time.Sleep(time.Second)
		disk.SetFault(nil)
		for range 2 * busyReceives {
			q.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{}}})
			q.receive(1)
			require.False(t, q.isReserved())
		}
	})
}

func TestAHandoverWaitsForAReleaseThatAnotherCommandHasProposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startBusy(t)
		q.host.Disk.(*memdisk.Disk).SetFault(func(memdisk.Op) error {
			time.Sleep(time.Millisecond)
			return nil
		})
		require.True(t, q.reservations.ReleaseAll())
		require.ErrorIs(t, q.replica.HandOver(t.Context(), ""), replication.ErrChanged, "it has no successor")
		require.False(t, q.isReserved())
	})
}
