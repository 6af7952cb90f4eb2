package server

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
)

// withBacklog runs a test with three hosts, on whose disks queue 1 has 80 messages.
func withBacklog(t *testing.T, test func(t *testing.T, hosts []*shortage)) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		hosts[0].create(1, queue.Settings{})
		hosts[0].fillSlowly(80)
		test(t, hosts)
	})
}

func (w *shortage) fillSlowly(messages int) {
	for range messages / 10 {
		require.Equal(w.t, 10, w.fill(1, 10, 100<<10, queue.Send{}))
		time.Sleep(shortageInterval)
	}
}

// breakSegments calls fault in each operation of a kind on the files of messages.
func (w *shortage) breakSegments(kind memdisk.OpKind, fault func() error) {
	w.disk.SetFault(func(op memdisk.Op) error {
		if op.Kind == kind && segmentstore.IsFile(op.Name) {
			return fault()
		}
		return nil
	})
}

func TestAFollowerThatCannotStoreStopsNoSends(t *testing.T) {
	withBacklog(t, func(t *testing.T, hosts []*shortage) {
		full := hosts[2]
		full.breakSegments(memdisk.OpWrite, func() error { return node.ErrDiskFull })
		hosts[0].fillSlowly(200)
		require.Greater(t, full.server.budget.Used(), int64(shortMemory))
		require.Empty(t, full.problem(health.MemoryFull))

		otherSlots := full.server.budget.NewSource()
		otherSlots.ReportUnwritten(256 << 20)
		before := full.server.budget.Used()
		hosts[0].fillSlowly(50)
		require.Equal(t, before, full.server.budget.Used(), "it falls behind")
		otherSlots.Report(300<<20, nil)
		hosts[0].fillSlowly(50) // although the follower now names the queue

		otherSlots.Close()
		full.disk.SetFault(nil)
		time.Sleep(30 * time.Second)
		require.Zero(t, full.server.budget.Unwritten())
		require.NoError(t, hosts[0].server.slots[slot0].Replica().HandOver(t.Context(), "backend-3"))
		require.Equal(t, 380, full.drain(1))
	})
}

func TestOtherCopiesServeWhileTheLeaderCannotRead(t *testing.T) {
	for name, fault := range map[string]func(t *testing.T) error{
		"hang": func(t *testing.T) error { <-t.Context().Done(); return nil },
		"fail": func(*testing.T) error { return syscall.EIO },
	} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, func(t *testing.T, hosts []*shortage) {
				w := hosts[0]
				w.breakSegments(memdisk.OpRead, func() error { return fault(t) })
				for range 8 {
					got := w.take(1, time.Hour)
					require.NotEmpty(t, got)
					w.delete(1, got)
					time.Sleep(time.Second)
				}
				require.Contains(t, w.problem(health.ReadsFail), "cannot read stored messages")
				require.Empty(t, w.problem(health.MessagesMissing))
				require.False(t, w.server.slots[slot0].Replica().IsLeader())
			})
		})
	}
}

func TestSlowReadsOnAllHostsMoveNothingAndLoseNothing(t *testing.T) {
	withBacklog(t, func(t *testing.T, hosts []*shortage) {
		for _, w := range hosts {
			w.breakSegments(memdisk.OpRead, func() error { time.Sleep(600 * time.Millisecond); return nil })
		}
		w, got := hosts[0], 0
		for range 200 {
			result, err := w.at(1, receive(1, time.Hour), time.Second)
			require.NoError(t, err)
			got += len(result.Messages)
			require.Empty(t, w.problem(health.MessagesMissing))
			require.True(t, w.server.slots[slot0].Replica().IsLeader())
		}
		require.Equal(t, 80, got)
	})
}
