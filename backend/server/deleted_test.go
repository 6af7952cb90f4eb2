package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// deletedVersion is the version of the settings with which deleteQueue deletes a queue.
const deletedVersion = 2

// deleteQueue creates a queue, and deletes it so that it can be restored.
func (w *shortage) deleteQueue(id uint64) {
	settings := w.create(id, queue.Settings{})
	settings.Version = deletedVersion
	result := w.do(queue.Command{Kind: queue.KindDrop, Partition: queue.PartitionID{Queue: id},
		SoftDelete: &queue.SoftDelete{Settings: settings, KeepMs: time.Hour.Milliseconds()}}, 0)
	require.Equal(w.t, queue.OK, result.Code)
}

// publishToDeleted sends a message to a deleted queue, as a topic does.
func (w *shortage) publishToDeleted(id uint64, size int) queue.Code {
	send := queue.Command{Kind: queue.KindSend, Partition: queue.PartitionID{Queue: id},
		SettingsVersion: deletedVersion, Sends: []queue.Send{{Body: make([]byte, size)}}}
	result, err := w.client.Do(w.t.Context(), backend.Call{Admission: backend.ToDeleted}, slot0, &send)
	require.NoError(w.t, err)
	return result.Code
}

func TestADeletedQueueAcceptsMessagesUpToItsLimit(t *testing.T) {
	inCluster(t, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		const size = 10_000
		w := hosts[0]
		w.server.deletedBytesMax = 3 * size
		w.deleteQueue(1)
		w.deleteQueue(2)
		for range 3 {
			require.Equal(t, queue.OK, w.publishToDeleted(1, size))
		}
		require.Equal(t, queue.QueueDropped, w.publishToDeleted(1, size))
		require.Equal(t, queue.OK, w.publishToDeleted(2, size), "each queue has its own limit")
	})
}

func TestADeletedQueueGetsNoMemoryThatAnyReplicaNeeds(t *testing.T) {
	inCluster(t, []int64{shortMemory, shortMemory, shortMemory}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.deleteQueue(1)
		for _, short := range hosts {
			otherSlots := short.server.budget.NewSource()
			otherSlots.Report(shortMemory*9/10, nil)
			time.Sleep(2 * shortageInterval)
			require.Equal(t, queue.QueueDropped, w.publishToDeleted(1, 10))
			require.Equal(t, 1, w.fill(101, 1, 10, queue.Send{}), "a live queue still accepts messages")

			otherSlots.Close()
			time.Sleep(shortageKeep + 2*shortageInterval)
			require.Equal(t, queue.OK, w.publishToDeleted(1, 10))
		}
	})
}
