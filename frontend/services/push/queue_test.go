package push

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node/nodetest"
)

// halfAway is an API that deletes one message of a batch at a time. It refuses the handle "old".
type halfAway struct {
	API
	asked []int
}

func (h *halfAway) Act(_ context.Context, _, _ string, request protocol.Request) (protocol.Response, error) {
	entries, response := request.(*protocol.DeleteMessageBatchRequest).Entries, new(protocol.DeleteMessageBatchResponse)
	h.asked = append(h.asked, len(entries))
	for i := range entries {
		if i > 0 {
			fault := protocol.Fault{Sender: entries[i].ReceiptHandle == "old"}
			response.Failed = append(response.Failed, protocol.FailedEntry{ID: entries[i].ID, Fault: fault})
		}
	}
	return response, nil
}

func (*halfAway) IsFinal(fault *protocol.Fault) bool { return fault.Sender }

func TestMessagesThatCouldNotBeDeletedAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, api := nodetest.RealHost(t), new(halfAway)
		q := &queue{Pusher: &Pusher{host: host, api: api}, key: metadata.QueueKey{Account: "1", Name: "q"}}
		var messages []protocol.ReceivedMessage
		for _, handle := range []string{"a", "b", "old", "c"} {
			messages = append(messages, protocol.ReceivedMessage{ReceiptHandle: handle})
		}
		q.delete(t.Context(), messages, time.Now().Add(time.Minute))
		require.Equal(t, []int{4, 2, 1}, api.asked)
	})
}
