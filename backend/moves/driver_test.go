package moves

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// replayingLeader is a new leader that has yet to apply the end of a move, and so sees that move as pending.
type replayingLeader struct {
	State
	Replica
	pending []queue.PendingMove
}

func (l *replayingLeader) IsLeader() bool             { return true }
func (l *replayingLeader) MovesPaused() bool          { return false }
func (l *replayingLeader) Tasks() []queue.PartitionID { return nil }

func (l *replayingLeader) ReadBarrier(context.Context) error {
	l.pending = nil
	return nil
}

func (l *replayingLeader) PendingMovesOf(queue.PartitionID) []queue.PendingMove { return l.pending }

func (l *replayingLeader) NextMoves() (next []queue.NextMove) {
	for _, move := range l.pending {
		next = append(next, queue.NextMove{Partition: move.Partition, Target: move.Target})
	}
	return next
}

// unavailable is a Mover that counts its calls, all of which fail.
type unavailable struct{ calls atomic.Int32 }

func (u *unavailable) Transfer(context.Context, []queue.PendingMove) (uint64, bool, error) {
	u.calls.Add(1)
	return 0, false, backend.ErrUnavailable
}

func TestAFinishedMoveIsNotTransferredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		defer host.Tasks.Stop()
		leader := &replayingLeader{pending: make([]queue.PendingMove, 1)}
		target := new(unavailable)
		driver := New(Config{
			Host: host, Tasks: host.Tasks, Mu: new(sync.Mutex), State: leader,
			ReadBodies: func(context.Context, []queue.Evictable) error { return nil },
		})
		driver.Start(leader, target)
		driver.Wake()
		synctest.Wait()
		require.Empty(t, leader.pending, "the driver has waited for the replay")
		require.Zero(t, target.calls.Load())
	})
}
