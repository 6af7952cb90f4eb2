package push_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/health"
)

func TestPushesBackOffWhileTheDeadLetterQueueIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		s := w.WithServices(t, servicetest.AllowPush)
		dead := s.Create("dead")
		url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1), "ChasquiPushUrl", "http://shop/orders")
		s.OK("DeleteQueue", document{"QueueUrl": dead})
		var requests atomic.Int32
		status := servicetest.Answering(http.StatusBadRequest)
		s.PushTo(w, func(response http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			response.WriteHeader(int(status.Load()))
		})
		s.SendCopies(url, "m", 1)

		time.Sleep(2 * time.Minute)
		require.Greater(t, requests.Load(), int32(3))
		require.Less(t, requests.Load(), int32(10))
		require.Len(t, w.Shown(health.DeadLetterQueueMissing), 1)
		status.Store(http.StatusOK)
		time.Sleep(10 * time.Minute)
		require.True(t, s.IsEmpty(url))
	})
}
