package partitions

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// lives is an installation in which each queue has one partition, and remembers one message.
type lives map[string][]history.Event

var queueNumbers = []string{"", "orders", "dead", "other"}

func (l lives) GetQueue(_ context.Context, _, name string) (*catalog.Queue, error) {
	if l[name] == nil {
		return nil, metadata.ErrNoSuchQueue
	}
	q := &catalog.Queue{Account: "000000000000", Name: name, Slots: []uint16{0}}
	for i := range queueNumbers {
		if queueNumbers[i] == name {
			q.ID = uint64(i)
		}
	}
	if name == "orders" {
		q.Attributes.RedrivePolicy = `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":1}`
	}
	return q, nil
}

func (l lives) ListSources(_ context.Context, _, deadLetter, _ string, _ int) ([]string, string, error) {
	if deadLetter == "dead" {
		return []string{"deleted", "orders"}, "", nil
	}
	return nil, "", nil
}

func (l lives) History(_ context.Context, _ uint16, id queue.PartitionID, _ [16]byte) ([]history.Event, error) {
	return l[queueNumbers[id.Queue]], nil
}

// A message dies, is sent back and dies again. Its life is the same whichever queue is asked.
func TestLifeGoesOnInOtherQueues(t *testing.T) {
	l := lives{
		"orders": {
			{AtMs: 1, Kind: history.Sent},
			{AtMs: 2, Kind: history.DeadLettered},
			{AtMs: 5, Kind: history.Arrived},
			{AtMs: 6, Kind: history.DeadLettered},
		},
		"dead":  {{AtMs: 3, Kind: history.Arrived}, {AtMs: 4, Kind: history.Moved}, {AtMs: 7, Kind: history.Arrived}},
		"other": {},
	}
	for _, name := range []string{"orders", "dead"} {
		life, _, err := Timeline(t.Context(), l, l, "1", name, [16]byte{1})
		require.NoError(t, err)
		var told []string
		for i := range life {
			told = append(told, life[i].Queue+": "+life[i].Text)
		}
		require.Equal(t, []string{
			"orders: sent", "orders: received too often: on its way to the dead-letter queue dead",
			"dead: came from another queue", "dead: on its way to another queue", "orders: came from another queue",
			"orders: received too often: on its way to the dead-letter queue dead", "dead: came from another queue",
		}, told)
	}
	life, _, err := Timeline(t.Context(), l, l, "1", "other", [16]byte{1})
	require.NoError(t, err)
	require.Empty(t, life)
	_, _, err = Timeline(t.Context(), l, l, "1", "none", [16]byte{1})
	require.ErrorIs(t, err, metadata.ErrNoSuchQueue)

	orders, err := l.GetQueue(t.Context(), "1", "orders")
	require.NoError(t, err)
	for since, want := range map[int64]MessageOutcomes{0: {Dead: 2, DeadMs: 2}, 5: {Dead: 2, DeadMs: 6}, 7: {}} {
		fate, err := OutcomesSince(t.Context(), l, orders, make([][16]byte, 2), since)
		require.NoError(t, err)
		require.Equal(t, want, fate)
	}
	l["orders"] = []history.Event{{AtMs: 8, Kind: history.Received}, {AtMs: 9, Kind: history.Deleted}}
	fate, err := OutcomesSince(t.Context(), l, orders, make([][16]byte, 1), 7)
	require.NoError(t, err)
	require.Equal(t, MessageOutcomes{Deleted: 1}, fate)
}
