package frontend

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

func TestPeopleRemoveAMessageInFlightAndClientsDoNot(t *testing.T) {
	for _, c := range []struct{ name, action, event string }{
		{name: "q", action: "DeleteMessage", event: "RemoveMessage"},
		{name: "q.fifo", action: "DeleteMessage", event: "RemoveMessage"},
		{name: "q", action: deadLetterAction, event: deadLetterAction},
		{name: "q.fifo", action: deadLetterAction, event: deadLetterAction},
	} {
		t.Run(c.name+" "+c.action, func(t *testing.T) {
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
			look := &peek.Request{Account: testAccount, Queue: c.name, Most: 5}
			found, err := s.ServePeek(t.Context(), rpc.Peer{}, look)
			require.NoError(t, err)
			request := document{"QueueUrl": url, "ReceiptHandle": found[0].ReceiptHandle}
			require.Contains(t, s.Fails("DeleteMessage", request), "has expired")

			body, err := json.Marshal(request)
			require.NoError(t, err)
			visit := func() (int, []byte) {
				return s.Visit(httptest.NewRequest(http.MethodPost, "/", nil),
					&Visitor{Operator: "alice@host", Account: testAccount}, c.action, body)
			}
			status, answer := visit()
			require.Equal(t, http.StatusOK, status, "%s", answer)
			require.NoError(t, w.Move())
			left, err := s.ServePeek(t.Context(), rpc.Peer{}, look)
			require.NoError(t, err)
			require.Len(t, left, 1)
			require.Equal(t, []string{"good"}, frontendtest.Bodies(s.Receive(url)))
			require.Equal(t, c.action == deadLetterAction, len(s.Receive(dead)) == 1)
			_, answer = visit()
			require.Contains(t, string(answer), "no longer at this position")

			events, _ := w.Catalog.Events(testAccount, 0, 10)
			last := events[len(events)-1]
			require.Equal(t, []string{c.event, "alice@host", found[0].ID},
				[]string{last.Name, last.Actor.Operator, last.Changed["messageId"]})
		})
	}
}

func TestARemovalNeedsTheLogOrTheTrail(t *testing.T) {
	w, log := newWorld(t), new(nodetest.LogQueue)
	w.Host.LogQueue = log
	log.Stalled.Store(true)
	s := w.frontend(t)
	s.OK("SendMessage", document{"QueueUrl": s.Create("q"), "MessageBody": "bad"})
	found, err := s.ServePeek(t.Context(), rpc.Peer{}, &peek.Request{Account: testAccount, Queue: "q", Most: 1})
	require.NoError(t, err)
	record, err := w.GetQueue(t.Context(), testAccount, "q")
	require.NoError(t, err)
	m, err := s.findMessage(t.Context(), record, found[0].ID)
	require.NoError(t, err)
	err = s.remove(t.Context(), s.partitions, &catalog.Actor{KeyID: "AKIAANN"}, record, m, removalOptions{})
	require.ErrorIs(t, err, apierror.ErrNoAudit, "the trail takes no removals with access keys")
	removal := &peek.Removal{Account: testAccount, Queue: "q", ID: found[0].ID}
	require.NoError(t, s.ServeRemoval(t.Context(), rpc.Peer{ID: "ann"}, removal), "the message was still there")
}

func TestAVisitorsDeleteOfAWaitingMessageIsAudited(t *testing.T) {
	for _, copied := range []string{"", "1"} {
		w, log := newWorld(t), new(nodetest.Output)
		w.Host.Log = slog.New(slog.NewTextHandler(log, nil))
		s := w.frontend(t)
		url := s.Create("q")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "waiting"})
		found, err := s.ServePeek(t.Context(), rpc.Peer{}, &peek.Request{Account: testAccount, Queue: "q", Most: 1})
		require.NoError(t, err)
		body, err := json.Marshal(document{"QueueUrl": url, "ReceiptHandle": found[0].ReceiptHandle})
		require.NoError(t, err)
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(copiedHeader, copied)
		status, answer := s.Visit(r, &Visitor{Operator: "alice@host", Account: testAccount}, "DeleteMessage", body)
		require.Equal(t, http.StatusOK, status, "%s", answer)
		require.Empty(t, s.Receive(url))
		require.Regexp(t, "RemoveMessage.*"+found[0].ID, log.String())
		events, _ := w.Catalog.Events(testAccount, 0, 10)
		require.Equal(t, copied == "", len(events) > 0 && events[len(events)-1].Changed["messageId"] == found[0].ID)
	}
}

func TestAMessageOfALeaderlessQueueIsNeverTakenForSpilled(t *testing.T) {
	message := new(partitions.Peeked)
	message.Seq = queue.SpilledBit | 1
	record := new(catalog.Queue)
	require.ErrorContains(t, checkRemovable(record, message, false), "backlog")
	record.Attributes.Replication = catalog.ReplicateLeaderless
	require.NoError(t, checkRemovable(record, message, false))
}
