package accounts

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

func TestUsageHasALineForEachAction(t *testing.T) {
	used := map[usageKey]*usage{
		{hour: 495_013, queue: 7, payer: "2", account: "1", name: "orders"}: {Counters: queue.Counters{Received: 2,
			ReceivedBytes: 9, ReceiveRequests: 1, DeleteRequests: 2}},
		{hour: 495_013, queue: 8, payer: "3", account: "3", name: "-2-3"}: {Counters: queue.Counters{DeleteRequests: 1}},
		{hour: 495_013, queue: 9, payer: "3", account: "3", name: "fetched"}: {Counters: queue.Counters{Sent: 5,
			SentBytes: 100}},
		{hour: 495_013, queue: 7, payer: "1", account: "1", name: "orders"}: {Counters: queue.Counters{Sent: 3,
			Deduplicated: 1, SentBytes: 70_000, SendRequests: 2, VisibilityRequests: 1}},
		{hour: 495_013, payer: "1", account: "1", name: "orders", action: "EmptyReceive"}:       {requests: 70},
		{hour: 495_013, payer: "1", account: "1", name: "orders", action: "GetQueueAttributes"}: {requests: 3},

		{hour: 495_013, queue: 7, payer: "2/ci", account: "1", name: "orders"}: {Counters: queue.Counters{DeleteRequests: 4}},
	}
	var table, lines bytes.Buffer
	require.NoError(t, (&usageCommand{Output: "csv"}).show(&table, used))
	require.Equal(t, `hour,account,queue_account,queue,queue_id,action,requests,messages,bytes,role
2026-06-21T13:00:00Z,1,1,orders,0,EmptyReceive,70,0,0,
2026-06-21T13:00:00Z,1,1,orders,0,GetQueueAttributes,3,0,0,
2026-06-21T13:00:00Z,1,1,orders,7,SendMessage,2,4,70000,
2026-06-21T13:00:00Z,1,1,orders,7,ChangeMessageVisibility,1,0,0,
2026-06-21T13:00:00Z,2,1,orders,7,ReceiveMessage,1,2,9,
2026-06-21T13:00:00Z,2,1,orders,7,DeleteMessage,2,0,0,
2026-06-21T13:00:00Z,2,1,orders,7,DeleteMessage,4,0,0,ci
2026-06-21T13:00:00Z,3,3,'-2-3,8,DeleteMessage,1,0,0,
2026-06-21T13:00:00Z,3,3,fetched,9,SendMessage,0,5,100,
`, table.String())
	require.NoError(t, (&usageCommand{Output: "json"}).show(&lines, used))
	require.Contains(t, lines.String(), `"requests":4,"messages":0,"bytes":0,"role":"ci"}`)
	require.Contains(t, lines.String(),
		`{"hour":"2026-06-21T13:00:00Z","account":"1","queue_account":"1","queue":"orders","queue_id":7,"action":"SendMessage","requests":2,"messages":4,"bytes":70000}`+"\n")
}
