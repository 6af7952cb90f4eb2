package operator_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/operator"
	"chasqui/frontend/services/servicetest"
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
			w := servicetest.NewWorld(t)
			s := start(t, w)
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
	w, log := servicetest.NewWorld(t), new(nodetest.LogQueue)
	w.Host.LogQueue = log
	log.Stalled.Store(true)
	s := start(t, w)
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "bad"})
	request := &peek.Take{Action: peek.Delete, Addresses: []peek.Address{s.scanAll(t, url, peek.Scan{})[0].Address}}
	_, root, _, _ := w.WithSigners(t)
	require.Contains(t, root.MayNot(protocol.TakeAction, inspection(t, url, request)), apierror.ErrNoAudit.Message,
		"the trail takes no removals with access keys")

	call := &peek.OperatorCall[peek.Take]{Account: testAccount, Queue: "q", Request: request}
	taken, err := operator.ServeTake(s.Installed.Operator, t.Context(), rpc.Peer{ID: "ann"}, call)
	require.NoError(t, err)
	require.Equal(t, peek.Done, taken.Outcomes[0].Status, "the message was still there")
}

func TestAVisitorsDeleteOfAWaitingMessageIsAudited(t *testing.T) {
	w, log := servicetest.NewWorld(t), new(nodetest.Output)
	w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
	s := start(t, w)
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
	visitor := &frontend.Visitor{Operator: "alice@host", Account: testAccount}
	status, answer := s.Visit(httptest.NewRequest(http.MethodPost, "/", nil), visitor, protocol.TakeAction, body)
	require.Equal(t, http.StatusOK, status, "%s", answer)
	var response struct{ Result string }
	var taken peek.Taken
	require.NoError(t, json.Unmarshal(answer, &response))
	require.NoError(t, json.Unmarshal([]byte(response.Result), &taken))
	return taken.Outcomes[0].Status
}
