package server

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/level/feature"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// Below feature.SplitsOnDisk, nothing leaves memory while a split waits for the disk, and receives wait too.
func TestProducersDoNotOutrunTheReloadsOfASplit(t *testing.T) {
	const backlog, producers, sendsMax, bodyBytes = 128, 16, 8, 256 << 10
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
		w := &shortage{world: newUnplacedWorld(t, host, "backend-1", map[string]string{}, 4<<20, 0)}
		w.server.level.Store(feature.SplitsOnDisk - 1)
		require.NoError(t, w.server.Ensure([]Placement{{Slot: slot0, Replicas: []replicas.Placed{{Name: "backend-1"}},
			Members: []replication.Member{{ID: "backend-1", Address: w.address}}}}))
		id := queue.PartitionID{Queue: 1}
		settings := w.create(id.Queue, queue.Settings{FIFO: true})
		layout := queue.Layout{Partitions: 2, SplitFrom: []uint16{0}}
		const group = "1"
		require.Zero(t, layout.Of(group), "the group stays in its partition")
		require.Equal(t, backlog, w.fill(id.Queue, backlog, bodyBytes, queue.Send{Group: group}))
		time.Sleep(5 * time.Second)

		settings.Version, settings.Partitions, settings.SplitFrom = 2, layout.Partitions, layout.SplitFrom
		w.do(queue.Command{Kind: queue.KindConfigure, Partition: id, Settings: &settings}, 0)
		slot := w.server.slots[slot0]
		require.True(t, slot.SendMustWait(id))
		var running sync.WaitGroup
		for producer := range producers {
			running.Go(func() {
				for sent := 0; sent < sendsMax; {
					send := queue.Send{Group: group, DedupID: fmt.Sprint(producer, "-", sent), Body: make([]byte, bodyBytes)}
					result, err := w.try(queue.Command{Kind: queue.KindSend, Partition: id, SettingsVersion: 2,
						Sends: []queue.Send{send}}, 0)
					if !assert.NoError(t, err) {
						return
					}
					if result.Code == queue.Misrouted {
						time.Sleep(50 * time.Millisecond)
						continue
					}
					assert.Equal(t, queue.OK, result.Code)
					assert.False(t, slot.SendMustWait(id), "a send was accepted before the split")
					sent++
				}
			})
		}
		running.Wait()
		stats, _, err := slot.Stats(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, backlog+producers*sendsMax, stats.Visible)
	})
}
