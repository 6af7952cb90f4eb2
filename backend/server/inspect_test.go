package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// TestLookingChangesNothing asks a host for everything that it shows of its queues.
func TestLookingChangesNothing(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	for n := range 3 {
		w.do(queue.Command{Kind: queue.KindSend, Partition: partition, SettingsVersion: 1,
			Sends: []queue.Send{{Body: fmt.Append(nil, n)}}}, 0)
	}
	w.do(queue.Command{Kind: queue.KindReceive, Partition: partition, SettingsVersion: 1, Receive: &queue.Receive{Max: 1,
		VisibilityMs: 30_000}}, 0)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := partitions.NewClient(w.host, w.records, w.client)
	for range 100 {
		found, err := c.First(ctx, &catalog.Queue{ID: partition.Queue, Slots: []uint16{slot0}}, partitions.Cursor{},
			queue.ScanQuery{Limit: 10})
		require.NoError(t, err)
		require.Len(t, found, 3)
		require.Equal(t, "0", string(found[0].Body))
		require.Equal(t, []queue.MessageState{queue.StateInFlight, queue.StateVisible, queue.StateVisible},
			[]queue.MessageState{found[0].State, found[1].State, found[2].State})
		require.Equal(t, []uint32{1, 0, 0}, []uint32{found[0].Receive, found[1].Receive, found[2].Receive})
	}
	groups, _, err := c.Groups(ctx, &catalog.Queue{ID: partition.Queue, Slots: []uint16{slot0}}, queue.GroupsMax)
	require.NoError(t, err)
	require.Empty(t, groups, "the messages have no group")
	found, err := c.AllQueues(ctx, []uint16{0}, partitions.Selection{})
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, []any{"q", 2, 1, uint64(3), uint64(1)}, []any{found[0].Name, found[0].Visible, found[0].InFlight,
		found[0].Sent, found[0].Received})
}
