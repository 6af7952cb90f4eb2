package server

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

// TestAFullDiskIsEmptiedByConsumers fills the disk with messages several times. Only sends are refused, and each
// refusal is certain and says that the disk is full. When consumers delete messages, their room on the disk becomes
// free.
func TestAFullDiskIsEmptiedByConsumers(t *testing.T) {
	synctest.Test(t, fillAndEmpty)
}

func fillAndEmpty(t *testing.T) {
	disk := memdisk.New()
	disk.SetCapacity(40 << 20)
	host := nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
	host.Disk = disk
	w := newWorldOn(t, host, 1<<20, 0)
	w.configure(1, false)
	body := bytes.Repeat([]byte("x"), 100<<10)
	send := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		command := queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
			Sends: []queue.Send{{Body: body}}}
		_, err := w.client.Do(ctx, backend.Call{}, slot0, &command)
		return err
	}
	for range 3 {
		stored := 0
		store := func() error {
			err := send()
			if err == nil {
				stored++
				return nil
			}
			require.ErrorIs(t, err, backend.ErrUnavailable, "certainly not done")
			require.ErrorContains(t, err, "the disk of backend-1 is full")
			return err
		}
		// Files of the round before may still take room for a moment.
		require.Eventually(t, func() bool { _ = store(); return stored >= 60 }, patience, time.Millisecond,
			"the room comes back")
		for store() == nil {
		}
		for stored > 0 {
			result := w.do(receive(10, time.Minute), 0)
			require.NotEmpty(t, result.Messages)
			var handles []queue.Handle
			for _, m := range result.Messages {
				handles = append(handles, m.Handle())
			}
			w.do(queue.Command{Kind: queue.KindDelete, Partition: partition, SettingsVersion: 1, Deletes: handles}, 0)
			stored -= len(result.Messages)
		}
	}
}
