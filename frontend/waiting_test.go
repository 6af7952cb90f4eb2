package frontend

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/push"
)

// requireNotice requires the same notice at each moment of some minutes, while the pauses between attempts grow.
func requireNotice(t *testing.T, w *world, parts ...string) {
	t.Helper()
	time.Sleep(10 * time.Second)
	repeat(3*time.Minute, func() {
		notices := noticesOf(t, w)
		for _, part := range parts {
			require.Contains(t, notices, part)
		}
	})
}

// requireQuiet requires that no notice is left when the longest pause between attempts is over.
func requireQuiet(t *testing.T, w *world) {
	t.Helper()
	time.Sleep(16 * time.Minute)
	require.Empty(t, noticesOf(t, w))
}

func TestAPushThatFailsHasANotice(t *testing.T) {
	for name, c := range map[string]struct {
		format string
		fail   func(w *world, response http.ResponseWriter, id string)
		want   string
	}{
		"an error": {"body", func(_ *world, response http.ResponseWriter, _ string) { response.WriteHeader(500) },
			"does not take message ID: status 500"},
		"silence": {"body", func(w *world, _ http.ResponseWriter, _ string) { pause(w, time.Minute) },
			"does not take message ID: no answer within"},
		"a function": {"lambda", func(_ *world, response http.ResponseWriter, id string) {
			_, _ = io.WriteString(response, `{"batchItemFailures":[{"itemIdentifier":"`+id+`"}]}`)
		}, "reports that message ID has failed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s := w.withServices(t, allowPush)
				url := s.create("q", pushURLAttribute, "http://shop/private", "ChasquiPushFormat", c.format)
				id := s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})["MessageId"].(string)
				var works atomic.Bool
				s.pushTo(w, func(response http.ResponseWriter, _ *http.Request) {
					if works.Load() {
						_, _ = io.WriteString(response, "null")
					} else {
						c.fail(w, response, id)
					}
				})
				time.Sleep(30 * time.Second)
				requireNotice(t, w, "delivery-fails "+testAccount+"/q: http://shop "+strings.Replace(c.want, "ID", id, 1))
				s.ok("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"DelaySeconds": "1"}})
				requireNotice(t, w, "delivery-fails")
				works.Store(true)
				requireQuiet(t, w)
			})
		})
	}
}

func TestTheNoticeOfAPushLastsThroughTheRetryDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.withServices(t, allowPush)
		url := s.create("q", pushURLAttribute, "http://shop/", "ChasquiRetryDelay", "60")
		s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		s.pushTo(w, func(response http.ResponseWriter, _ *http.Request) { response.WriteHeader(500) })
		requireNotice(t, w, "delivery-fails "+testAccount+"/q")
	})
}

func TestAForwardThatFailsHasANotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := newWorld(t), newOldService(t)
		s := w.withServices(t, allowPush)
		here := s.create("q", forwarded("later")...)
		id := s.ok("SendMessage", document{"QueueUrl": here, "MessageBody": strings.Repeat("a", 2000)})["MessageId"]
		s.pushTo(w, old.ServeHTTP)
		requireNotice(t, w, "delivery-waits "+testAccount+"/q", "the queue at ChasquiPushUrl does not exist")
		there := old.create("later", "MaximumMessageSize", "1024")
		time.Sleep(5 * time.Minute)
		requireNotice(t, w, "refuses message "+id.(string), "(InvalidParameterValue)")
		old.ok("SetQueueAttributes", document{"QueueUrl": there, "Attributes": document{"MaximumMessageSize": "4096"}})
		requireQuiet(t, w)
	})
}

func TestASubscriberThatFailsHasANoticeBeforeAMessageIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := newTopic(t, "orders")
		status := answering(http.StatusInternalServerError)
		c.subscribeServer(w, topic, status, withAttributes("DeliveryPolicy",
			`{"healthyRetryPolicy":{"numRetries":10,"minDelayTarget":60,"maxDelayTarget":60}}`)...)
		c.topic("Publish", "TopicArn", topic, "Message", "m")
		requireNotice(t, w, "delivery-fails "+topic+":", "is not delivered: http://shop/orders answers 500")
		status.Store(http.StatusOK)
		time.Sleep(80 * time.Second)
		require.Empty(t, noticesOf(t, w))
	})
}

func TestASubscriberThatCannotConfirmHasANotice(t *testing.T) {
	for want, allowed := range map[string]string{"--push-allow": "192.168.0.0/16", "answers 404": "10.0.0.0/8"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := newTopic(t, "orders")
			targets, err := push.ParseTargets([]string{allowed})
			require.NoError(t, err)
			c.pushWithin(w, targets, http.NotFound)
			c.topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders")
			time.Sleep(50 * time.Minute)
			requireNotice(t, w, topic+":", "the request to confirm is not delivered", want)
			c.topic("DeleteTopic", "TopicArn", topic)
			time.Sleep(time.Minute)
			require.Empty(t, noticesOf(t, w))
		})
	}
}
