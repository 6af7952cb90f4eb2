package push_test

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/services/servicetest"
)

func TestABacklogIsReceivedAndDeletedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 500
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/")
		s.SendCopies(url, "hello", messages)
		var requests atomic.Int64
		s.PushTo(w, func(http.ResponseWriter, *http.Request) {
			time.Sleep(time.Duration(1+requests.Add(1)%10) * 100 * time.Microsecond) // so they end one by one
		})
		time.Sleep(5 * time.Second)

		require.True(t, s.IsEmpty(url))
		require.EqualValues(t, messages, requests.Load())
		commands := map[queue.Kind]int{}
		w.Mu.Lock()
		defer w.Mu.Unlock()
		for _, c := range w.Commands {
			commands[c.Kind]++
		}
		const batchesMax = messages/10 + 10 // the concurrency begins at 1
		assert.LessOrEqual(t, commands[queue.KindReceive], batchesMax, "receives")
		assert.LessOrEqual(t, commands[queue.KindDelete], batchesMax, "deletes")
		assert.LessOrEqual(t, w.Waits.Load(), int64(10), "long polls")
	})
}

func TestBatchesDoNotWaitForASlowRequestOrAfterABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		url := s.Create("q", "ChasquiPushUrl", "http://shop/")
		s.PushTo(w, func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			assert.NoError(t, err)
			if string(body) == "slow" {
				<-r.Context().Done()
			}
		})
		s.SendCopies(url, "raises the concurrency", 20)
		time.Sleep(5 * time.Second)
		s.SendCopies(url, "slow", 1)

		for backlog := 1; backlog <= 30; backlog++ { // some end with a whole batch
			s.SetAttribute(url, "ChasquiPaused", "true")
			s.SendCopies(url, "fast", backlog)
			s.SetAttribute(url, "ChasquiPaused", "false")
			time.Sleep(100 * time.Millisecond)
			left := s.OK("GetQueueAttributes", document{"QueueUrl": url, "AttributeNames": []string{"All"}})["Attributes"]
			require.Subset(t, left, document{"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesNotVisible": "1"})
		}
	})
}
