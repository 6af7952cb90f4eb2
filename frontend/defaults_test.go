package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
)

// last returns the latest command of a kind, and how many there have been.
func (w *world) last(kind queue.Kind) (last queue.Command, count int) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for i := range w.Commands {
		if w.Commands[i].Kind == kind {
			last, count = w.Commands[i], count+1
		}
	}
	return last, count
}

// A frontend that has the queue in its cache must not go on with the delay and the visibility timeout of before, not
// even in a long poll.
func TestNewDefaultsHoldAtOnceForEveryFrontend(t *testing.T) {
	w := newWorld(t)
	one, other := w.frontend(t), w.frontend(t)
	url := one.Create("q", "VisibilityTimeout", "30", "ChasquiPartitions", "2")
	other.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
	require.Len(t, other.Receive(url), 1)
	one.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "900",
		"DelaySeconds": "50"}})
	other.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
	send, _ := w.last(queue.KindSend)
	require.EqualValues(t, 50_000, send.Sends[0].DelayMs)
	require.Empty(t, other.Receive(url))
	receive, count := w.last(queue.KindReceive)
	require.EqualValues(t, 900_000, receive.Receive.VisibilityMs)

	found := make(chan []document, 1)
	go func() { found <- other.Receive(url, "WaitTimeSeconds", 20) }()
	require.Eventually(t, func() bool {
		_, now := w.last(queue.KindReceive)
		return now == count+2
	}, time.Minute, time.Millisecond, "it has looked into both partitions")
	one.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"VisibilityTimeout": "600"}})
	one.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "c", "DelaySeconds": 0})
	require.Equal(t, []string{"c"}, frontendtest.Bodies(<-found))
	receive, _ = w.last(queue.KindReceive)
	require.EqualValues(t, 600_000, receive.Receive.VisibilityMs)
}
