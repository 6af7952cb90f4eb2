package frontend

import (
	"encoding/xml"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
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
		key  string
		want bool
	}{
		"by default":          {"", true},
		"with the key of SQS": {"alias/aws/sqs", true},
		"with its own key":    {"alias/orders", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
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

func TestABodyThatIsStoredAsJSONArrivesUnchangedInEveryProtocol(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	const escaped = `{\"caf\u00e9\":\"some text between the escapes\"}\n`
	body := strings.Repeat(`{"café":"some text between the escapes"}`+"\n", 1000)
	send := `{"QueueUrl":"` + url + `","MessageBody":"` + strings.Repeat(escaped, 1000) + `"}`
	for range 3 {
		require.Equal(t, http.StatusOK, s.Send("SendMessage", send).Status)
	}

	require.Equal(t, []string{body}, frontendtest.Bodies(s.Receive(url, "MaxNumberOfMessages", 1)))
	inJSON := s.Send("ReceiveMessage", `{"QueueUrl":"`+url+`"}`)
	require.Contains(t, string(inJSON.Body), escaped, "the frontend does not escape the body again")

	form := strings.NewReader("Action=ReceiveMessage&QueueUrl=" + url)
	inXML := s.Ask(http.MethodPost, "/", form, "Content-Type", "application/x-www-form-urlencoded")
	var response struct {
		Body string `xml:"ReceiveMessageResult>Message>Body"`
	}
	require.NoError(t, xml.Unmarshal(inXML.Body, &response))
	require.Equal(t, body, response.Body)
}

// When memory is short, receives from such a queue are rejected.
func TestABodyThatIsStoredAsJSONCountsAsALargeResponse(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q")
	const line = `{"key":"some text between the escapes"}` + "\n"
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": strings.Repeat(line, 2*smallResponseBytes/len(line))})
	require.Len(t, s.Receive(url), 1)

	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	require.True(t, s.largeResponses.isMarked(record.ID, w.Host.Clock.Now()))
}
