package frontend

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/frontend/frontendtest"
	"chasqui/metadata"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// Requests that name no queue share one problem, which must not say that all requests fail while others work.
func TestFailuresWithoutAQueueAreNotAllFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := w.withServices(t)
		topic := c.Topic("CreateTopic", "Name", "events").Get(t, "TopicArn")
		url := c.Create("q")
		frontendtest.Repeat(3*time.Second, func() {
			c.observer.failures.Count(metadata.Sends, func() (string, string) { return "", "" },
				causeOf(metadata.ErrUnavailable))
			c.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
			c.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "b"})
		})
		require.Equal(t, map[string]string{"": "Some sends fail: the metadata hosts are not responding."},
			w.Shown(health.SendsFail))

		w.Mu.Lock()
		w.Unreachable = true
		w.Mu.Unlock()
		frontendtest.Repeat(3*time.Second, func() { c.AskTopic("Publish", "TopicArn", topic, "Message", "m") })
		require.Contains(t, w.Shown(health.SendsFail)[testAccount+"/events"], "All sends fail")
	})
}

func TestTheCauseOfAFailure(t *testing.T) {
	full := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "the disk of b is full, so sends are refused"}
	for failure, want := range map[error]string{
		full:                   full.Message,
		backend.ErrUnavailable: "the backend hosts are not responding",
		errors.New("a fault"):  "an internal error (see the frontends' server logs)",
	} {
		require.Equal(t, want, causeOf(failure))
	}
}
