package push

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node/nodetest"
)

// halfAway deletes one message of a batch at a time. It refuses the handle "old".
type halfAway struct {
	extension.Queues
	asked []int
}

func (h *halfAway) Delete(_ context.Context, _ metadata.QueueKey,
	entries []protocol.DeleteEntry) (failed []protocol.FailedEntry, err error) {
	h.asked = append(h.asked, len(entries))
	for _, entry := range entries[1:] {
		fault := apierror.ErrNotDone.Fault()
		if entry.ReceiptHandle == "old" {
			fault = apierror.New(apierror.ReceiptHandleInvalid, "").Fault()
		}
		failed = append(failed, protocol.FailedEntry{ID: entry.ID, Fault: fault})
	}
	return failed, nil
}

func TestMessagesThatCouldNotBeDeletedAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, queues := nodetest.RealHost(t), new(halfAway)
		q := &queue{Pusher: &Pusher{host: host, queues: queues}, key: metadata.QueueKey{Account: "1", Name: "q"}}
		q.delete(t.Context(), []string{"a", "b", "old", "c"}, "", time.Now().Add(time.Minute))
		require.Equal(t, []int{4, 2, 1}, queues.asked)
	})
}
