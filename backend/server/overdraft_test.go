package server

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// admit sends a message to queue 1.
func (w *shortage) admit(admission backend.Admission, bytes int) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	_, err := w.client.Do(ctx, backend.Call{Admission: admission}, slot0, &queue.Command{Kind: queue.KindSend,
		Partition: partition, SettingsVersion: 1, Sends: []queue.Send{{Body: make([]byte, bytes)}}})
	return err
}

func TestAFullSubscriptionLeavesRoomAndHasABoundedOverdraft(t *testing.T) {
	withCaps(t, catalog.Caps{Bytes: 100_000, QueueBytes: 5000}, func(t *testing.T, w *shortage) {
		w.do(queue.Command{Kind: queue.KindConfigure, Partition: partition, Settings: &queue.Settings{Version: 1,
			Account: "1", Name: catalog.SubscriptionRecord("t", "s"), Partitions: 1, RetentionMs: queue.RetentionMsMax}}, 0)
		w.create(2, queue.Settings{})
		require.NoError(t, w.admit(backend.CheckOnly, 5000))
		require.Equal(t, 90, w.fill(1, 200, 1000, queue.Send{}))
		require.Equal(t, 5, w.fill(2, 200, 1000, queue.Send{}), "other queues go on")
		require.True(t, backend.IsOverloaded(w.admit(backend.CheckOnly, 0)))

		const size, fit = 200_000, budget.OverdraftBytes / 200_000
		for range fit {
			require.NoError(t, w.admit(backend.Overdraw, size))
		}
		require.ErrorIs(t, w.admit(backend.Overdraw, size), backend.ErrUnavailable)
		w.do(queue.Command{Kind: queue.KindPurge, Partition: partition, SettingsVersion: 1}, 0)
		require.NoError(t, w.admit(backend.CheckOnly, 0))
		for range 3 {
			require.NoError(t, w.admit(backend.Overdraw, size), "the debt is repaid")
		}
	})
}
