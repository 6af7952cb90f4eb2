package frontend

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/redrivewatch"
	"chasqui/node/health"
)

func TestAMessageIsDeliveredWhileItsDeadLetterQueueIsMissing(t *testing.T) {
	policy := func(dead string) []string { return []string{"RedrivePolicy", frontendtest.RedriveTo(dead, 1)} }
	// Each kind creates a queue with one message, and returns the name and the attributes of its dead-letter queue.
	kinds := map[string]func(s *testServer) (url, dead string, attributes []string){
		"standard": func(s *testServer) (string, string, []string) {
			s.Create("dead")
			url := s.Create("q", policy("dead")...)
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
			return url, "dead", nil
		},
		"FIFO": func(s *testServer) (string, string, []string) {
			fifo := []string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}
			s.Create("dead.fifo", fifo...)
			url := s.Create("q.fifo", append(policy("dead.fifo"), fifo...)...)
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m", "MessageGroupId": "g"})
			return url, "dead.fifo", fifo
		},
		"consumer group": func(s *testServer) (string, string, []string) {
			s.Create("dead")
			log := s.Create("log", "ChasquiRetention", "log")
			url := s.Create("q", append(policy("dead"), "ChasquiLog", "log")...)
			s.OK("SendMessage", document{"QueueUrl": log, "MessageBody": "m"})
			return url, "dead", nil
		},
	}
	for name, create := range kinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s := w.frontend(t)
				url, dead, attributes := create(s)
				deadURL := s.Create(dead, attributes...)
				s.OK("DeleteQueue", document{"QueueUrl": deadURL})
				for range 4 {
					require.Len(t, s.Receive(url, "VisibilityTimeout", 0), 1)
				}
				time.Sleep(10 * time.Minute)
				require.Len(t, w.Shown(health.DeadLetterQueueMissing), 1, "the notice needs no further receive")

				s.Create(dead, attributes...)
				require.Empty(t, s.Receive(url))
				require.Equal(t, []string{"m"}, frontendtest.Bodies(s.Receive(deadURL)))
				time.Sleep(2 * redrivewatch.NoticeInterval)
				require.Empty(t, w.Shown(health.DeadLetterQueueMissing))
			})
		})
	}
}

func TestALeaderlessDeadLetterQueueCountsAsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.frontend(t)
		dead := s.Create("dead")
		url := s.Create("q", "RedrivePolicy", frontendtest.RedriveTo("dead", 1))
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
		s.OK("DeleteQueue", document{"QueueUrl": dead})
		time.Sleep(2 * time.Minute) // longer than the cooldown of the name
		s.Create("dead", "ChasquiReplication", "leaderless")
		for range 3 {
			require.Len(t, s.Receive(url, "VisibilityTimeout", 0), 1)
		}

		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"RedrivePolicy": ""}})
		require.Len(t, w.Shown(health.DeadLetterQueueMissing), 1)
		time.Sleep(2 * redrivewatch.NoticeInterval)
		require.Empty(t, w.Shown(health.DeadLetterQueueMissing))
	})
}
