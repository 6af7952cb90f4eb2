package frontend

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/node/level/feature"
)

// lastSend returns the first message of the latest send that has reached a partition.
func (w *world) lastSend() (send queue.Send) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for i := range w.Commands {
		if w.Commands[i].Kind == queue.KindSend {
			send = w.Commands[i].Sends[0]
		}
	}
	return send
}

func TestBodiesAreCompressedUnlessTheQueueHasItsOwnKey(t *testing.T) {
	body := strings.Repeat(`{"item":"ñandú"}`, 6000)
	for name, test := range map[string]struct {
		key   string
		level int64
		want  bool
	}{
		"by default":              {"", feature.Compression, true},
		"with the key of SQS":     {"alias/aws/sqs", feature.Compression, true},
		"with its own key":        {"alias/orders", feature.Compression, false},
		"until the level is high": {"", feature.Compression - 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Agreed.Store(test.level)
			s := w.frontend(t)
			var attributes []string
			if test.key != "" {
				attributes = []string{"KmsMasterKeyId", test.key}
			}
			url := s.Create("q", attributes...)
			sent := s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body})
			stored := w.lastSend()
			require.Equal(t, test.want, stored.Compressed)
			require.Equal(t, test.want, len(stored.Body) < len(body)/100)
			require.EqualValues(t, len(body), stored.SizeBytes)
			require.GreaterOrEqual(t, stored.CountedSize(), len(body))

			received := s.Receive(url)
			require.Equal(t, []string{body}, frontendtest.Bodies(received))
			require.Equal(t, sent["MD5OfMessageBody"], received[0]["MD5OfBody"])
		})
	}
}
