package partitions

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// migrated is a Backend whose partition has left slot 0, and has a message in its new slot.
type migrated struct{ Backend }

func (migrated) Do(_ context.Context, _ backend.Call, slot uint16, _ *queue.Command) (*queue.Result, error) {
	if slot == 0 {
		return &queue.Result{Code: queue.Misrouted}, nil
	}
	return &queue.Result{Messages: make([]queue.Message, 1)}, nil
}

func (migrated) Stats(context.Context, uint16, queue.PartitionID) (queue.Stats, error) {
	return queue.Stats{Floor: 2}, nil
}

func (migrated) Scan(_ context.Context, slot uint16, _ queue.PartitionID, _ *queue.ScanQuery) (*queue.ScanPage, error) {
	return &queue.ScanPage{Messages: make([]queue.Scanned, slot), Absent: slot == 0, Done: true}, nil
}

func (migrated) Groups(_ context.Context, slot uint16, _ queue.PartitionID, _ int) ([]queue.GroupStats, int64, error) {
	return make([]queue.GroupStats, slot), 0, nil
}

func (migrated) LostSegments(_ context.Context, slot uint16, _ queue.PartitionID,
	_ uint64) ([]backend.LostSegment, error) {
	return make([]backend.LostSegment, slot), nil
}

func TestReadsFollowAPartition(t *testing.T) {
	old, newer := deadQueue(2, 1, 1), deadQueue(2, 2, 1)
	newer.Slots[0] = 1
	c := NewClient(nodetest.RealHost(t), fixedRecords{"dead": newer}, migrated{})
	messages, err := c.First(t.Context(), old, Cursor{}, queue.ScanQuery{Limit: 10})
	require.NoError(t, err)
	require.Len(t, messages, 1)
	groups, _, err := c.Groups(t.Context(), old, 10)
	require.NoError(t, err)
	require.Len(t, groups, 1)
	lost, err := c.LostSegments(t.Context(), old)
	require.NoError(t, err)
	require.Len(t, lost, 1)
}

// Otherwise a frontend could push messages to an old URL, or drop those of a subscription that was confirmed meanwhile.
func TestAReceiveThatFollowsAPartitionNoticesNewAttributes(t *testing.T) {
	for _, attempt := range []string{"", "attempt"} {
		old, newer := deadQueue(2, 1, 1), deadQueue(2, 2, 1)
		newer.Slots[0] = 1
		c := NewClient(nodetest.RealHost(t), fixedRecords{"dead": newer}, migrated{})
		receive := &queue.Receive{Max: 1, AttemptID: attempt}
		_, messages, err := c.Receive(t.Context(), old, receive, 0, new(time.Duration))
		require.NoError(t, err)
		require.Len(t, messages, 1)

		newer.Attributes.PushUrl = "http://elsewhere"
		_, _, err = c.Receive(t.Context(), old, receive, 0, new(time.Duration))
		require.ErrorIs(t, err, ErrChanged)
	}
}
