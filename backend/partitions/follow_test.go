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
