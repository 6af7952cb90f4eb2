package bulkhead

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

type busySlot struct {
	partitions.Backend
	release chan struct{}
}

func (b *busySlot) Do(ctx context.Context, _ backend.Call, _ uint16, c *queue.Command) (*queue.Result, error) {
	if c.Kind == queue.KindSend {
		<-b.release
	}
	return &queue.Result{}, nil
}

type noLeaders struct{}

func (noLeaders) SlotLeader(uint16) (string, bool) { return "", false }

func TestSendsKeepDeletesOut(t *testing.T) {
	next := &busySlot{release: make(chan struct{})}
	s := NewSlots(nodetest.RealHost(t), next, noLeaders{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	defer close(next.release)
	for range 2 * slotPermitsMax {
		go s.Do(ctx, backend.Call{}, 0, &queue.Command{Kind: queue.KindSend})
	}
	time.Sleep(50 * time.Millisecond)
	_, err := s.Do(ctx, backend.Call{}, 0, &queue.Command{Kind: queue.KindDelete})
	require.NoError(t, err)
}

func TestASlotWithoutRoomForSendsTakesDeletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := &busySlot{release: make(chan struct{})}
		s := NewSlots(nodetest.RealHost(t), next, noLeaders{})
		s.SetCapacityFunc(func() int { return 10 })
		for range 10 {
			go s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindSend})
		}
		synctest.Wait()
		_, err := s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindSend})
		require.ErrorIs(t, err, ErrFull)
		_, err = s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindDelete})
		require.NoError(t, err)
		close(next.release)
	})
}

// TestASlotThatAnswersServesACrowd has more sends than a slot gets that does not answer.
func TestASlotThatAnswersServesACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := &busySlot{release: make(chan struct{})}
		s := NewSlots(nodetest.RealHost(t), next, noLeaders{})
		s.SetCapacityFunc(func() int { return 10 })
		_, err := s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindReceive})
		require.NoError(t, err)
		for range 20 {
			go func() {
				_, err := s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindSend})
				require.NoError(t, err)
			}()
		}
		synctest.Wait()
		_, err = s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindSend})
		require.ErrorIs(t, err, ErrFull)
		time.Sleep(responsiveWindow)
		_, err = s.Do(t.Context(), backend.Call{}, 0, &queue.Command{Kind: queue.KindDelete})
		require.ErrorIs(t, err, ErrFull, "a slot that no longer answers leaves the frontend to the others")
		close(next.release)
	})
}
