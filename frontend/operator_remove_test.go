package frontend

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/apierror"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

func TestPeopleRemoveAMessageInFlightAndClientsDoNot(t *testing.T) {
	for _, c := range []struct {
		name, event string
		action      peek.Action
	}{
		{"q", "RemoveMessage", peek.Delete}, {"q.fifo", "RemoveMessage", peek.Delete},
		{"q", "DeadLetterMessage", peek.DeadLetter}, {"q.fifo", "DeadLetterMessage", peek.DeadLetter},
	} {
		t.Run(c.name+" "+string(c.action), func(t *testing.T) {
			w := newWorld(t)
			s := w.frontend(t)
			var kind []string
			if strings.HasSuffix(c.name, ".fifo") {
				kind = []string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}
			}
			dead := s.Create("dead-"+c.name, kind...)
			url := s.Create(c.name,
				append(kind, "VisibilityTimeout", "3600", "RedrivePolicy", frontendtest.RedriveTo("dead-"+c.name, 99))...)
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "bad", "MessageGroupId": "g"})
			require.Len(t, s.Receive(url), 1)
			s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "good", "MessageGroupId": "g"})
			found := s.scanAll(t, url, peek.Scan{})
			bad := found[slices.Index(bodiesOf(found), "bad")]
			request := document{"QueueUrl": url, "ReceiptHandle": bad.ReceiptHandle}
			require.Contains(t, s.Fails("DeleteMessage", request), "has expired")

			require.Equal(t, peek.Done, s.takeAsVisitor(t, url, c.action, bad))
			require.NoError(t, w.Move())
			require.Len(t, s.scanAll(t, url, peek.Scan{}), 1)
			require.Equal(t, []string{"good"}, frontendtest.Bodies(s.Receive(url)))
			require.Equal(t, c.action == peek.DeadLetter, len(s.Receive(dead)) == 1)
			require.Equal(t, peek.Gone, s.takeAsVisitor(t, url, c.action, bad))

			events, _ := w.Catalog.Events(testAccount, 0, 10)
			last := events[len(events)-1]
			require.Equal(t, []string{c.event, "alice@host", bad.ID},
				[]string{last.Name, last.Actor.Operator, last.Changed["messageId"]})
		})
	}
}

func TestARemovalNeedsTheLogOrTheTrail(t *testing.T) {
	w, log := newWorld(t), new(nodetest.LogQueue)
	w.Host.LogQueue = log
	log.Stalled.Store(true)
	s := w.frontend(t)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "bad"})
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	request := &peek.Take{Action: peek.Delete, Addresses: []peek.Address{s.scanAll(t, url, peek.Scan{})[0].Address}}
	user := &taker{server: s.Server, actor: &catalog.Actor{KeyID: "AKIAANN"}, client: s.partitions, record: record,
		request: request}
	_, err = user.run(t.Context())
	require.ErrorIs(t, err, apierror.ErrNoAudit, "the trail takes no removals with access keys")

	call := &peek.OperatorCall[peek.Take]{Account: testAccount, Queue: "q", Request: request}
	taken, err := s.ServeTake(t.Context(), rpc.Peer{ID: "ann"}, call)
	require.NoError(t, err)
	require.Equal(t, peek.Done, taken.Outcomes[0].Status, "the message was still there")
}

func TestAVisitorsDeleteOfAWaitingMessageIsAudited(t *testing.T) {
	w, log := newWorld(t), new(nodetest.Output)
	w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
	s := w.frontend(t)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "waiting"})
	m := s.scanAll(t, url, peek.Scan{})[0]
	require.Equal(t, peek.Done, s.takeAsVisitor(t, url, peek.Delete, m))
	require.Empty(t, s.Receive(url))
	require.Regexp(t, "RemoveMessage.*"+m.ID, log.String())
	events, _ := w.Catalog.Events(testAccount, 0, 10)
	require.Equal(t, m.ID, events[len(events)-1].Changed["messageId"])
}

// takeAsVisitor takes a message as the operator alice@host does in the console.
func (s *testServer) takeAsVisitor(t *testing.T, url string, action peek.Action, m peek.Message) peek.Status {
	body, err := json.Marshal(inspection(t, url, peek.Take{Action: action, Addresses: []peek.Address{m.Address}}))
	require.NoError(t, err)
	visitor := &Visitor{Operator: "alice@host", Account: testAccount}
	status, answer := s.Visit(httptest.NewRequest(http.MethodPost, "/", nil), visitor, protocol.TakeAction, body)
	require.Equal(t, http.StatusOK, status, "%s", answer)
	var response struct{ Result string }
	var taken peek.Taken
	require.NoError(t, json.Unmarshal(answer, &response))
	require.NoError(t, json.Unmarshal([]byte(response.Result), &taken))
	return taken.Outcomes[0].Status
}
