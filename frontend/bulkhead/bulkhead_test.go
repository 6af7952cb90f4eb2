package bulkhead

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

func TestAPoolServesTheFirstComerFirst(t *testing.T) {
	testOrder(t, func(*Pool) {}, "first", "second is refused")
}

func TestAPoolServesTheLastComerFirstAfterAClientHungUp(t *testing.T) {
	testOrder(t, (*Pool).recordCancel, "second", "first is refused")
}

// testOrder lets two requests wait for a permit, and gives one of them a permit.
func testOrder(t *testing.T, before func(*Pool), want ...string) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(nodetest.RealHost(t).Clock, 2)
		before(p)
		ctx := context.Background()
		require.NoError(t, p.Acquire(ctx))
		require.NoError(t, p.Acquire(ctx))
		var order []string
		var mu sync.Mutex // guards order
		var wg sync.WaitGroup
		enter := func(name string) {
			wg.Go(func() {
				if err := p.Acquire(ctx); err != nil {
					require.ErrorIs(t, err, ErrFull)
					name += " is refused"
				}
				mu.Lock()
				defer mu.Unlock()
				order = append(order, name)
			})
			synctest.Wait()
		}
		enter("first")
		enter("second")
		require.ErrorIs(t, p.Acquire(ctx), ErrFull, "two wait, and no more may")
		p.Release()
		began := time.Now()
		wg.Wait()
		require.Equal(t, want, order)
		require.Equal(t, acquireTimeout, time.Since(began))
		p.Release()
		p.Release()
		require.NoError(t, p.Acquire(ctx))
		require.NoError(t, p.Acquire(ctx))
		ended, cancel := context.WithCancel(ctx)
		cancel()
		require.ErrorIs(t, p.Acquire(ended), context.Canceled)
		require.Empty(t, p.waiting)
	})
}

// fakeSlots answers for slots: those in dead answer nothing until the caller gives up.
type fakeSlots struct {
	partitions.Backend // nil: the other methods are not called

	mu     sync.Mutex // guards the fields below
	dead   map[uint16]bool
	calls  map[uint16]int
	leader string
	err    error // what living slots answer
}

func (f *fakeSlots) Do(ctx context.Context, _ backend.Call, slot uint16, _ *queue.Command) (*queue.Result, error) {
	f.mu.Lock()
	f.calls[slot]++
	dead, err := f.dead[slot], f.err
	f.mu.Unlock()
	if dead {
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", backend.ErrUnknownOutcome, ctx.Err())
	}
	return &queue.Result{}, err
}

func (f *fakeSlots) Stats(ctx context.Context, slot uint16, _ queue.PartitionID) (queue.Stats, error) {
	_, err := f.Do(ctx, backend.Call{}, slot, nil)
	return queue.Stats{}, err
}

func (f *fakeSlots) Wait(context.Context, uint16, queue.PartitionID, uint64, int, time.Duration) (bool, error) {
	return false, nil
}

func (f *fakeSlots) Leaderless() backend.Partitions { return f }

func (f *fakeSlots) SlotLeader(uint16) (string, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leader, f.leader != ""
}

func (f *fakeSlots) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func TestLeaderlessQueuesShareTheLimitsOfTheirSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeSlots{dead: map[uint16]bool{1: true}, calls: map[uint16]int{}}
		s := NewSlots(nodetest.RealHost(t), fake, fake)
		var wg sync.WaitGroup
		for range 2 * slotPermitsMax {
			for _, client := range []backend.Partitions{s, s.Leaderless()} {
				wg.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					_, err := client.Do(ctx, backend.Call{}, 1, &queue.Command{})
					assert.Error(t, err)
				})
			}
		}
		synctest.Wait()
		fake.set(func() { assert.LessOrEqual(t, fake.calls[1], slotPermitsMax) })
		wg.Wait()
	})
}

// TestADeadSlotDelaysOnlyItsOwnCalls has thousands of calls to a dead slot, and some to another.
func TestADeadSlotDelaysOnlyItsOwnCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeSlots{dead: map[uint16]bool{1: true}, calls: map[uint16]int{}, leader: "a"}
		s := NewSlots(nodetest.RealHost(t), fake, fake)
		var wg sync.WaitGroup
		for range 4 * slotPermitsMax {
			wg.Go(func() {
				_, err := s.Do(context.Background(), backend.Call{}, 1, &queue.Command{})
				require.Error(t, err)
			})
		}
		synctest.Wait()
		began := time.Now()
		for range 100 {
			_, err := s.Do(context.Background(), backend.Call{}, 2, &queue.Command{})
			require.NoError(t, err)
		}
		require.Zero(t, time.Since(began))
		wg.Wait()
		require.Equal(t, slotPermitsMax, fake.calls[1], "the others are refused before they are sent")

		began = time.Now()
		_, err := s.Do(context.Background(), backend.Call{}, 1, &queue.Command{})
		require.ErrorIs(t, err, backend.ErrUnavailable, "the breaker is open")
		require.NotErrorIs(t, err, backend.ErrUnknownOutcome)
		require.Zero(t, time.Since(began))

		fake.set(func() { fake.dead[1] = false })
		time.Sleep(2 * breakerOpenTime)
		_, err = s.Stats(context.Background(), 1, queue.PartitionID{})
		require.NoError(t, err, "the call that looks whether the slot is back")
		_, err = s.Do(context.Background(), backend.Call{}, 1, &queue.Command{})
		require.NoError(t, err)
	})
}

func TestABreakerForgetsAtANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeSlots{dead: map[uint16]bool{1: true}, calls: map[uint16]int{}, leader: "a"}
		s := NewSlots(nodetest.RealHost(t), fake, fake)
		var wg sync.WaitGroup
		for range breakerCalls {
			wg.Go(func() { _, _ = s.Do(context.Background(), backend.Call{}, 1, &queue.Command{}) })
		}
		wg.Wait()
		_, err := s.Do(context.Background(), backend.Call{}, 1, &queue.Command{})
		require.ErrorIs(t, err, backend.ErrUnavailable)
		fake.set(func() { fake.leader, fake.dead[1] = "b", false })
		_, err = s.Do(context.Background(), backend.Call{}, 1, &queue.Command{})
		require.NoError(t, err)
	})
}

func TestRefusalsAndClientsThatLeaveDoNotOpenABreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeSlots{dead: map[uint16]bool{}, calls: map[uint16]int{},
			err: fmt.Errorf("%w: no room", backend.ErrUnavailable)}
		s := NewSlots(nodetest.RealHost(t), fake, fake)
		for i := range 10 * breakerCalls {
			if i == 5*breakerCalls {
				fake.set(func() { fake.dead[1] = true })
			}
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(slowResponse/100, cancel)
			_, err := s.Do(ctx, backend.Call{}, 1, &queue.Command{})
			require.True(t, errors.Is(err, fake.err) || errors.Is(err, context.Canceled), "call %d: %v", i, err)
			cancel()
		}
	})
}

func TestRequestsWithLittleTimeLeftDoNotOpenABreaker(t *testing.T) {
	for left, opens := range map[time.Duration]bool{0: false, slowResponse / 100: false, slowResponse: true} {
		synctest.Test(t, func(t *testing.T) {
			fake := &fakeSlots{dead: map[uint16]bool{1: true}, calls: map[uint16]int{}}
			s := NewSlots(nodetest.RealHost(t), fake, fake)
			ctx, cancel := context.WithTimeout(t.Context(), left)
			defer cancel()
			var wg sync.WaitGroup
			for range breakerCalls {
				wg.Go(func() { _, _ = s.Do(ctx, backend.Call{}, 1, &queue.Command{}) })
			}
			wg.Wait()
			fake.set(func() { fake.dead[1] = false })
			_, err := s.Do(t.Context(), backend.Call{}, 1, &queue.Command{})
			require.Equal(t, opens, errors.Is(err, backend.ErrUnavailable), "with %v left: %v", left, err)
		})
	}
}
