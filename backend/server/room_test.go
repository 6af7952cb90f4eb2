package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node/health"
)

// leave lets other programs fill the disk until so many bytes are free.
func (w *shortage) leave(bytes int64) {
	w.disk.SetCapacity(w.disk.Used() + bytes)
	time.Sleep(4 * shortageInterval)
}

func TestLargeDisksAreDividedIntoShares(t *testing.T) {
	inCluster(t, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{})
		w.create(2, queue.Settings{})
		for i, free := range []int64{1000 << 30, 50 << 30, 50 << 30} {
			hosts[i].server.budget.NewSource().Report(0,
				[]queue.Holding{{Queue: 1, Stored: 500 << 30}, {Queue: 2, Stored: 20 << 30}})
			hosts[i].leave(free)
		}
		require.Regexp(t, `Largest queues: 1/q1 \(\d+ MiB, its share is full\), 1/q2 \(\d+ MiB\)`,
			hosts[1].problem(health.DiskLow))
		require.Zero(t, w.fill(1, 1, 10, queue.Send{}))
		require.Equal(t, 1, w.fill(2, 1, 10, queue.Send{}))
		hosts[1].leave(100 << 30)
		require.Equal(t, 1, w.fill(1, 1, 10, queue.Send{}), "a majority has room")
		require.Empty(t, hosts[1].problem(health.DiskLow))

		for i, h := range hosts[1:] {
			h.server.mu.Lock()
			h.server.unlistedSince[99] = time.Now().Add(-deleteSoonAfter)
			h.server.mu.Unlock()
			require.Len(t, h.server.dueForDeletion(), i, "only the short host deletes a removed replica early")
		}
	})
}

func TestAMigrationNeedsRoomOnEachDisk(t *testing.T) {
	inCluster(t, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		offer := func(id uint64, bytes int64) error {
			_, err := hosts[0].try(queue.Command{Kind: queue.KindImport, Partition: queue.PartitionID{Queue: id},
				Import: &queue.Import{Migration: id, Disk: bytes}}, 0)
			return err
		}
		require.NoError(t, offer(1, 0))
		for _, h := range hosts {
			h.leave(1000 << 30)
		}
		for _, short := range hosts {
			short.leave(45 << 30)
			require.ErrorContains(t, offer(1, 55<<30), string(budget.NoDisk))
			require.NoError(t, offer(1, 30<<30))
			require.ErrorContains(t, offer(2, 30<<30), string(budget.NoDisk), "the room is reserved")
			short.leave(1000 << 30)
		}
	})
}

func TestFIFOFindsAGroupAlthoughOtherQueuesFillTheMemory(t *testing.T) {
	for _, percent := range []int64{60, 88, 99, 200} {
		t.Run(fmt.Sprint(percent, "%"), func(t *testing.T) { findAGroupBeside(t, shortMemory/100*percent) })
	}
}

// findAGroupBeside searches a FIFO queue while the deduplication IDs of another queue take so many bytes.
func findAGroupBeside(t *testing.T, ids int64) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{FIFO: true})
		require.Equal(t, 2500, w.flood(1, 2500, queue.Send{Group: "locked"}))
		require.Equal(t, 1, w.fill(1, 1, 10, queue.Send{Group: "free"}))
		w.server.budget.NewSource().Report(ids, []queue.Holding{{Queue: 2, Account: "1", Memory: ids}})
		w.server.CheckMemory()
		time.Sleep(time.Second)
		require.Len(t, w.hold(1, time.Hour), queue.BatchMax+1)
		before := w.server.Status()[0].LastIndex
		for range 5 {
			require.Empty(t, w.take(1, time.Hour))
		}
		require.LessOrEqual(t, w.server.Status()[0].LastIndex-before, uint64(5), "the window stays")
		require.Equal(t, 3, w.fill(101, 3, 1000, queue.Send{}))
	})
}

func TestWaitingMessagesTakeLittleMemoryHoweverMuchIsFree(t *testing.T) {
	for _, limit := range []int64{8 << 30, 0} {
		withMemory(t, limit, func(t *testing.T, w *shortage) {
			usedMiB := func() int64 {
				time.Sleep(5 * time.Second)
				w.server.CheckMemory()
				return w.server.budget.Used() >> 20
			}
			w.create(1, queue.Settings{})
			w.create(2, queue.Settings{})
			require.Equal(t, 16, w.fill(2, 16, 64<<10, queue.Send{}))
			require.Equal(t, 128, w.fill(1, 128, 64<<10, queue.Send{}))
			require.EqualValues(t, 9, usedMiB(), "a short burst needs no disk")

			require.Equal(t, 512, w.fill(1, 512, 64<<10, queue.Send{}), "no send is rejected")
			require.LessOrEqual(t, usedMiB(), int64(budget.WaitingBytes>>20))
			small := w.server.budget.Largest(budget.InMemory, 2)[1]
			require.Equal(t, []int64{2, 1}, []int64{int64(small.Queue), small.Memory >> 20}, "the small queue stays in memory")
			require.Equal(t, 640, w.drain(1))
			require.Equal(t, 16, w.drain(2))
		})
	}
}
