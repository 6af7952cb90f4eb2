package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// inCluster runs a test with a host for each limit of memory. The first host leads.
func inCluster(t *testing.T, limits []int64, test func(t *testing.T, hosts []*shortage)) {
	inSkewedCluster(t, 0, limits, test)
}

type skewedClock struct {
	node.Clock
	ahead time.Duration
}

func (c skewedClock) Now() time.Time { return c.Clock.Now().Add(c.ahead) }

// inSkewedCluster is inCluster with a leader whose clock is ahead of the others.
func inSkewedCluster(t *testing.T, ahead time.Duration, limits []int64, test func(t *testing.T, hosts []*shortage)) {
	synctest.Test(t, func(t *testing.T) {
		var hosts []*shortage
		network, addresses, placed := new(nodetest.MemoryNetwork), map[string]string{}, Placement{Slot: slot0}
		for i, limit := range limits {
			id, w := fmt.Sprint("backend-", i+1), &shortage{disk: memdisk.New()}
			host := nodetest.MemoryHost(t, id, network)
			if host.Disk = w.disk; i > 0 {
				host.Clock = skewedClock{host.Clock, -ahead}
			}
			w.world = newUnplacedWorld(t, host, id, addresses, 4<<20, limit)
			placed.Members = append(placed.Members, replication.Member{ID: id, Address: w.address})
			placed.Replicas = append(placed.Replicas, replicas.Placed{Name: replicas.NameOf(id, 0)})
			hosts = append(hosts, w)
		}
		for _, w := range hosts {
			require.NoError(t, w.server.Ensure([]Placement{placed}))
			w.server.tasks.Go("heartbeats", func(ctx context.Context) {
				for node.Wait(ctx, w.host.Clock, time.Second/2) == nil {
					w.server.CheckMemory()
				}
			})
		}
		time.Sleep(5 * time.Second)
		for _, w := range hosts[1:] {
			if replica := w.server.slots[slot0].Replica(); replica.IsLeader() {
				require.NoError(t, replica.HandOver(t.Context(), "backend-1"))
			}
		}
		hosts[0].create(101, queue.Settings{})
		hosts[0].create(102, queue.Settings{Account: "2"})
		require.True(t, hosts[0].server.slots[slot0].Replica().IsLeader())
		test(t, hosts)
	})
}

func TestABacklogGoesToTheDiskForAFollowerWithLessMemory(t *testing.T) {
	inCluster(t, []int64{0, 1 << 30, shortMemory}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{})
		for range 16 {
			require.Equal(t, 10, w.fill(1, 10, 100<<10, queue.Send{}))
			time.Sleep(shortageInterval)
			require.Less(t, hosts[2].server.budget.Used(), int64(shortMemory))
		}
		require.Equal(t, 160, w.drain(1))
		time.Sleep(shortageKeep)
		require.Zero(t, w.server.budget.Limit())
	})
}

// sendLeaderless sends a message to a queue without a leader, which it creates if needed.
func (w *shortage) sendLeaderless(id uint64, size int) error {
	at := queue.PartitionID{Queue: id, Partition: queue.Leaderless}
	w.do(queue.Command{Kind: queue.KindConfigure, Partition: at, Settings: &queue.Settings{Account: "1",
		Name: fmt.Sprint("q", id), Partitions: 1, Version: 1, RetentionMs: queue.RetentionMsMax}}, 0)
	result, err := w.try(queue.Command{Kind: queue.KindSend, Partition: at, SettingsVersion: 1,
		Sends: []queue.Send{{Body: make([]byte, size)}}}, 0)
	if err == nil {
		require.Equal(w.t, queue.OK, result.Code)
	}
	return err
}

// requireSoon waits for a condition in virtual time. It polls several times between two reports of a shortage, so it
// sees every state that a report causes.
func requireSoon(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * shortageInterval)
	for !condition() {
		require.True(t, time.Now().Before(deadline), what)
		time.Sleep(shortageInterval / 5)
	}
}

func TestAFullPeerStopsOnlyItsLargestQueues(t *testing.T) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{})
		require.Equal(t, 1, w.fill(1, 1, 1<<20, queue.Send{}))
		require.NoError(t, w.sendLeaderless(2, 1<<20))
		otherSlots := hosts[2].server.budget.NewSource()
		otherSlots.Report(shortMemory, nil)
		accepts := func() bool { return w.fill(1, 1, 10, queue.Send{}) == 1 }
		requireSoon(t, "the peer's report stops the queue", func() bool { return !accepts() })
		requireSoon(t, "the leader spills the queue, and the peer accepts it again", accepts)
		// A leaderless queue cannot spill, so it stays rejected for as long as the peer is full.
		require.ErrorContains(t, w.sendLeaderless(2, 10), string(budget.PeerFull))
		require.NoError(t, w.sendLeaderless(3, 10))
		w.requireContained()
		otherSlots.Close()
		time.Sleep(2 * shortageInterval)
		require.NoError(t, w.sendLeaderless(2, 10))
	})
}

func TestAMigrationNeedsRoomOnEachHost(t *testing.T) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		offer := func(part queue.Import) error {
			part.Migration = 1
			_, err := hosts[0].try(queue.Command{Kind: queue.KindImport, Partition: queue.PartitionID{Queue: 1},
				Import: &part}, 0)
			return err
		}
		for _, short := range hosts {
			otherSlots := short.server.budget.NewSource()
			otherSlots.Report(shortMemory*3/4, nil)
			time.Sleep(2 * shortageInterval)
			require.ErrorContains(t, offer(queue.Import{Memory: shortMemory / 8}), string(budget.NoMemory))
			require.NoError(t, offer(queue.Import{Memory: shortMemory / 16}))
			otherSlots.Report(shortMemory*9/10, nil)
			time.Sleep(2 * shortageInterval)
			require.NoError(t, offer(queue.Import{Memory: 32 << 10}))
			otherSlots.Report(shortMemory+1, nil)
			time.Sleep(2 * shortageInterval)
			require.ErrorContains(t, offer(queue.Import{}), string(budget.NoMemory))
			require.NoError(t, offer(queue.Import{Parts: 2}), "a frozen partition does not wait")
			otherSlots.Close()
			time.Sleep(2 * shortageInterval)
			require.NoError(t, offer(queue.Import{Memory: shortMemory / 2}))
		}
	})
}

func TestOnlyTheLargestLeaderlessQueueIsRefused(t *testing.T) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		w, accepted := hosts[0], 0
		for ; accepted < 50 && w.sendLeaderless(1, 256<<10) == nil; accepted++ {
			time.Sleep(shortageInterval)
		}
		require.InDelta(t, 28, accepted, 3)
		for _, other := range hosts {
			require.True(t, backend.IsOverloaded(other.sendLeaderless(1, 256<<10)))
			require.NoError(t, other.sendLeaderless(2, 1000))
		}
		w.requireContained()
	})
}

func TestLowDisksOfAMajorityStopOnlyTheLargestQueue(t *testing.T) {
	inCluster(t, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{})
		for _, h := range hosts {
			h.server.budget.NewSource().Report(0, []queue.Holding{{Queue: 1, Stored: budget.DiskBytesMin}})
		}
		for i, follower := range hosts[1:] {
			follower.disk.SetCapacity(follower.disk.Used() + follower.server.replicas.Space().Needed*3/2)
			time.Sleep(3 * time.Second)
			require.Equal(t, replication.SpaceLow, follower.server.replicas.Space().State)
			require.Equal(t, 1-i, w.fill(1, 1, 10, queue.Send{}), "%d disks are low", i+1)
			w.requireContained()
		}
	})
}

func TestABurstIsRefusedBeforeItFillsTheMemory(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		var ends []func()
		for range 100 {
			if arrival, ok := w.server.budget.Arrive(1<<20, func() uint64 { return 1 }); ok {
				ends = append(ends, arrival.Done)
			}
		}
		require.Len(t, ends, 20)
		require.Zero(t, w.fill(1, 1, 1<<20, queue.Send{}))
		for range 15 { // each send gives its room back
			require.Equal(t, 1, w.fill(101, 1, 1<<20, queue.Send{}))
			w.drain(101)
		}
		for _, end := range ends {
			end()
		}
		require.Equal(t, 1, w.fill(1, 1, 1<<20, queue.Send{}))
	})
}

func TestARedriveWithoutARateDoesNotPause(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		const messages, partitions = 3000, 4
		w := hosts[0]
		w.records.set("dead", deadQueue(2, 1, partitions))
		w.create(1, queue.Settings{})
		require.Equal(t, messages, w.fill(1, messages, 4<<10, queue.Send{}))
		before := w.server.Status()[0].LastIndex
		_, err := w.at(1, queue.Command{Kind: queue.KindMoveTask, MoveTask: &queue.MoveTask{Operation: queue.TaskStart,
			ID: queue.TaskID{1}, Target: queue.Target{Account: "1", Name: "dead"}}}, 0)
		require.NoError(t, err)
		time.Sleep(time.Second)
		moved := 0
		for i := range uint16(partitions) {
			stats, _, err := w.server.slots[slot0].Stats(t.Context(), queue.PartitionID{Queue: 2, Partition: i})
			require.NoError(t, err)
			require.Positive(t, stats.Visible)
			moved += stats.Visible
		}
		require.Equal(t, messages, moved)
		require.Less(t, w.server.Status()[0].LastIndex-before, uint64(messages/4))
	})
}

func TestConcurrentMigrationsDoNotGetTheSameRoom(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		offer := func(id uint64, memory int64) error {
			_, err := hosts[0].try(queue.Command{Kind: queue.KindImport, Partition: queue.PartitionID{Queue: id},
				Import: &queue.Import{Migration: id, Memory: memory}}, 0)
			return err
		}
		require.NoError(t, offer(1, shortMemory/2))
		require.NoError(t, offer(1, shortMemory/2), "a migration asks in each round")
		require.NoError(t, offer(2, shortMemory/4))
		require.ErrorContains(t, offer(3, shortMemory/2), string(budget.NoMemory))
		require.NoError(t, offer(4, 32<<10))
		time.Sleep(budget.ReservationTime)
		require.NoError(t, offer(3, shortMemory/2))
	})
}

func TestAFollowerReservesNoRoom(t *testing.T) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		hosts[0].create(1, queue.Settings{})
		offer := queue.Command{Kind: queue.KindImport, Partition: queue.PartitionID{Queue: 2},
			Import: &queue.Import{Migration: 1, Memory: shortMemory / 2}}
		for _, h := range hosts {
			slot := h.server.slots[slot0]
			require.Empty(t, h.server.overloadReason(slot, &backend.Execute{Kind: offer.Kind, Command: offer.Encode()},
				budget.Copy))
			second := h.server.budget.Reserve(partition, budget.Size{Memory: shortMemory / 2}, nil, nil, time.Now())
			require.Equal(t, slot.Replica().IsLeader(), second != "")
		}
	})
}
