package frontend

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
)

// TestWhichRequestsAreLogged sends the same requests with every setting of the access log.
func TestWhichRequestsAreLogged(t *testing.T) {
	for setting, lines := range map[AccessLog][]string{
		LogOff:    nil,
		LogErrors: {"GetQueueUrl", "SendMessage"},
		LogSlow:   {"GetQueueUrl", "SendMessage", "PurgeQueue"},
		LogAll:    {"CreateQueue", "ReceiveMessage", "GetQueueUrl", "SendMessage", "PurgeQueue"},
	} {
		t.Run(string(setting), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				var log bytes.Buffer // all requests come from this goroutine
				w.Host.Log = slog.New(slog.NewTextHandler(&log, nil))
				s := w.frontend(t, func(c *Config) { c.AccessLog = setting })
				url := s.Create("q")
				s.OK("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20})
				s.Send("GetQueueUrl", `{"QueueName": "none"}`)
				w.Refuse = func(_ uint16, command *queue.Command) error {
					if command.Kind == queue.KindSend {
						return fmt.Errorf("%w: slot 1", backend.ErrUnavailable)
					}
					time.Sleep(2 * time.Second)
					return nil
				}
				answer := s.Send("SendMessage", `{"QueueUrl": "`+url+`", "MessageBody": "secret"}`)
				s.OK("PurgeQueue", document{"QueueUrl": url})

				var actions []string
				for line := range strings.Lines(log.String()) {
					_, rest, _ := strings.Cut(line, "action=")
					action, _, _ := strings.Cut(rest, " ")
					actions = append(actions, action)
					if action == "SendMessage" {
						require.Contains(t, line, "level=WARN msg=request request_id="+answer.Header["x-amzn-RequestId"][0])
						require.Contains(t, line, " account="+testAccount+" queue=q action=SendMessage ")
						require.Contains(t, line, `status=503 error=ServiceUnavailable cause="`)
					}
				}
				require.Equal(t, lines, actions)
				require.NotContains(t, log.String(), "secret")
			})
		})
	}
}

func TestABrokenClientCannotFillTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var log bytes.Buffer
		w.Host.Log = slog.New(slog.NewTextHandler(&log, nil))
		s := w.frontend(t)
		const minutes, perSecond = 4, 10 * linesPerSecond
		for range minutes * 60 * perSecond {
			s.Send("GetQueueUrl", `{"QueueName": "none"}`)
			time.Sleep(time.Second / perSecond)
		}
		require.InDelta(t, linesBurst+minutes*60*linesPerSecond, strings.Count(log.String(), "\n"), 2)
	})
}

// TestAChangedQueueIsNoError has a worker receive with an outdated record. It looks again at once.
func TestAChangedQueueIsNoError(t *testing.T) {
	w := newWorld(t)
	var log bytes.Buffer
	w.Host.Log = slog.New(slog.NewTextHandler(&log, nil))
	s := w.frontend(t)
	s.Create("q")
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	outdated := *record
	outdated.Attributes.DelaySeconds++
	_, err = s.ForServices().Queues("a worker").Receive(t.Context(), &outdated, &protocol.ReceiveMessageRequest{})
	require.ErrorIs(t, err, extension.ErrQueueChanged)
	require.Empty(t, log.String())
}
