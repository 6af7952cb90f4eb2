package source_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
)

// TestAReceiveThatTimesOutIsRetriedWithItsAttemptID loses the response with a message on a link that drops packets
// silently. Without the attempt ID, the message would stay hidden at the source for two minutes.
func TestAReceiveThatTimesOutIsRetriedWithItsAttemptID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		old := servicetest.NewOldService(t)
		oldURL := old.Create("q.fifo", "FifoQueue", "true")
		old.OK("SendMessage", document{"QueueUrl": oldURL, "MessageBody": "first", "MessageGroupId": "g",
			"MessageDeduplicationId": "1"})
		var dropped atomic.Bool
		old.Faults = func(action string, response http.ResponseWriter, serve func() *httptest.ResponseRecorder) bool {
			if action != "ReceiveMessage" || dropped.Load() {
				return false
			}
			body := serve().Body.String()
			if strings.Contains(body, "first") {
				dropped.Store(true)
				time.Sleep(time.Minute)
				panic(http.ErrAbortHandler)
			}
			_, err := response.Write([]byte(body))
			return err == nil
		}
		here := s.Create("q.fifo", servicetest.Fed("q.fifo", "FifoQueue", "true")...)
		s.PushTo(w, old.ServeHTTP)
		time.Sleep(90 * time.Second)
		require.True(t, dropped.Load())
		require.Equal(t, []string{"first"}, frontendtest.Bodies(s.Receive(here)))
	})
}
