package frontend

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/node"
)

func TestEveryDeletionOfAScheduleIsAudited(t *testing.T) {
	w := newWorld(t)
	var log bytes.Buffer
	w.Host.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: node.LevelAudit}))
	s := w.withServices(t)
	url := s.Create("q", delayAttribute, "86400")
	for _, name := range []string{"a", "b", "c"} {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "x", "MessageAttributes": document{
			scheduleAttribute: document{"DataType": "String", "StringValue": name + "; 0 3 1 1 *"}}})
	}
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "no schedule", "DelaySeconds": 80000})
	scanned := s.OK(protocol.ScanAction, document{"QueueUrl": url, "Request": `{"limit":10}`})
	var page peek.Page
	require.NoError(t, json.Unmarshal([]byte(scanned["Result"].(string)), &page))
	found := page.Messages

	first := document{"QueueUrl": url, "ReceiptHandle": found[0].ReceiptHandle}
	s.OK("DeleteMessage", first)
	require.Contains(t, s.Fails("DeleteMessage", first), "has expired")
	s.OK("DeleteMessageBatch", document{"QueueUrl": url, "Entries": []document{
		{"Id": "1", "ReceiptHandle": found[1].ReceiptHandle}, {"Id": "2", "ReceiptHandle": found[3].ReceiptHandle}}})
	status, _ := s.Visit(httptest.NewRequest(http.MethodPost, "/", nil), &Visitor{Operator: "alice", Account: testAccount},
		"DeleteMessage", []byte(`{"QueueUrl":"`+url+`","ReceiptHandle":"`+found[2].ReceiptHandle+`"}`))
	require.Equal(t, http.StatusOK, status)

	require.Equal(t, 3, strings.Count(log.String(), "eventName=DeleteSchedule"), log.String())
	events, _ := w.Catalog.Events(testAccount, 0, 10)
	last := events[len(events)-1]
	require.Equal(t, []string{"DeleteSchedule", "alice", "c; 0 3 1 1 *; UTC"},
		[]string{last.Name, last.Actor.Operator, last.Changed["schedule"]})
}

func TestAConsumersRefusedDeleteIsNoInternalError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) })
		s := newWorld(t).serve(t)
		url := s.Create("q.fifo", "FifoQueue", "true", "ContentBasedDeduplication", "true")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "x", "MessageGroupId": "g"})
		got := s.OK("ReceiveMessage", document{"QueueUrl": url})["Messages"].([]any)[0].(document)
		time.Sleep(time.Minute)
		late := s.dial("10.0.0.7")
		late.write("GET /" + testAccount + "/q.fifo?Action=DeleteMessage&ReceiptHandle=" + got["ReceiptHandle"].(string) +
			" HTTP/1.1\r\nHost: x\r\n\r\n")
		require.Equal(t, http.StatusBadRequest, late.answer())
	})
}
