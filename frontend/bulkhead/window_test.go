package bulkhead

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// narrowLink carries one call at a time, of 1 MiB in 20 ms.
type narrowLink struct {
	fakeSlots
	turn chan struct{}
}

var mebibyte = make([]byte, 1<<20)

func (l *narrowLink) Do(context.Context, backend.Call, uint16, *queue.Command) (*queue.Result, error) {
	l.turn <- struct{}{}
	time.Sleep(20 * time.Millisecond)
	<-l.turn
	return &queue.Result{Messages: []queue.Message{{Body: mebibyte}}}, nil
}

func TestLargeCallsOfAQueueDoNotHoldUpAnotherQueue(t *testing.T) {
	for _, kind := range []queue.Kind{queue.KindSend, queue.KindReceive} {
		synctest.Test(t, func(t *testing.T) {
			link := &narrowLink{turn: make(chan struct{}, 1)}
			s := NewSlots(nodetest.RealHost(t), link, link)
			do := func(id uint64) error {
				_, err := s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: kind,
					Partition: queue.PartitionID{Queue: id}, Sends: []queue.Send{{Body: mebibyte}}})
				return err
			}
			var flood sync.WaitGroup
			for range 300 {
				flood.Go(func() {
					if err := do(1); err != nil {
						require.ErrorIs(t, err, backend.ErrUnavailable)
					}
				})
			}
			time.Sleep(time.Second)
			began := time.Now()
			require.NoError(t, do(2))
			require.Less(t, time.Since(began), 200*time.Millisecond)
			flood.Wait()
			for id := range uint64(3 * idleEstimatesMax) {
				require.NoError(t, do(id))
			}
			for _, w := range []*window{s.limitsOf(0).sends, s.limitsOf(0).receives} {
				require.Zero(t, w.semaphore.root.heldBytes)
				require.LessOrEqual(t, len(w.estimates), idleEstimatesMax)
			}
		})
	}
}

func TestAWindowCountsCompressedMessagesAsExpanded(t *testing.T) {
	w := newWindow(nodetest.RealHost(t).Clock)
	id := queue.PartitionID{Queue: 1}
	call, err := w.enter(t.Context(), id, predictSize)
	require.NoError(t, err)
	call.leave(&queue.Result{Messages: []queue.Message{{Body: []byte("small"), ExpandedBytes: 1 << 20}}})
	require.Equal(t, 1<<20, w.estimates[id].bytes)
}

func unnamed() (_, _, _ string) { return }

func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turnstile, began := NewTurnstile(nodetest.RealHost(t).Clock), time.Now()
		first, end := context.WithTimeout(t.Context(), time.Millisecond)
		defer end()
		require.NoError(t, turnstile.Pass(first, turnstile.semaphore.capacity, unnamed))
		require.NoError(t, turnstile.Pass(t.Context(), smallCallBytes, unnamed))
		require.Zero(t, time.Since(began), "a small request does not wait")
		require.NoError(t, turnstile.Pass(t.Context(), turnstile.semaphore.capacity, unnamed))
		require.Equal(t, time.Millisecond, time.Since(began))
		for range 10 {
			require.NoError(t, turnstile.Pass(t.Context(), turnstile.semaphore.capacity, unnamed))
		}
		require.Less(t, time.Since(began), turnMax+10*turnMin, "requests that hang lose their turns")
	})
}

func TestOtherSendersAndQueuesDoNotWaitBehindAFlood(t *testing.T) {
	const work = 10 * time.Millisecond
	for _, c := range []struct {
		address, key, queue string
		floodKeys           int
		turns               time.Duration
	}{{"quiet", "0", "flood", 1, 2}, {"quiet", "0", "flood", 100, 2}, {"noisy", "other", "flood", 1, 3},
		{"noisy", "0", "small", 1, 3}} {
		synctest.Test(t, func(t *testing.T) {
			turnstile := NewTurnstile(nodetest.RealHost(t).Clock)
			request := func(address, key, queue string) error {
				ctx, end := context.WithCancel(t.Context())
				defer end()
				defer time.Sleep(work)
				return turnstile.Pass(ctx, turnBytes, func() (_, _, _ string) { return address, key, queue })
			}
			clients := 100 * cores
			flood := make(chan error, clients)
			for i := range clients {
				go func() {
					key := fmt.Sprint(i % c.floodKeys)
					flood <- errors.Join(request("noisy", key, "flood"), request("noisy", key, "flood"))
				}()
			}
			time.Sleep(50*work + work/2) // between two turns
			began := time.Now()
			require.NoError(t, request(c.address, c.key, c.queue))
			require.LessOrEqual(t, time.Since(began), c.turns*work, c)
			for range clients {
				require.NoError(t, <-flood)
			}
			synctest.Wait()
			require.Empty(t, turnstile.semaphore.root.children)
		})
	}
}

func TestLargeCallsStopWaitingForASilentSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWindow(nodetest.RealHost(t).Clock), time.Now()
		_, err := w.enter(t.Context(), queue.PartitionID{}, slotBytes)
		require.NoError(t, err)
		for range 3 {
			_, err = w.enter(t.Context(), queue.PartitionID{}, slotBytes)
			require.ErrorIs(t, err, ErrFull)
		}
		require.Equal(t, slotAcquireTimeout, time.Since(began))
	})
}

func TestAddressesKeepTheirOrderAfterAClientHangsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turnstile, passed := NewTurnstile(nodetest.RealHost(t).Clock), make(chan string)
		impatient, hangUp := context.WithCancel(t.Context())
		for i, ctx := range []context.Context{t.Context(), t.Context(), impatient, t.Context()} {
			names := func() (_, _, _ string) { return fmt.Sprint(i), "", "" }
			go func() {
				if turnstile.Pass(ctx, turnstile.semaphore.capacity, names) == nil {
					passed <- fmt.Sprint(i)
				}
			}()
			synctest.Wait()
		}
		hangUp()
		require.Equal(t, "013", <-passed+<-passed+<-passed)
	})
}
