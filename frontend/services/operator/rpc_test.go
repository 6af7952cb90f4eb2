package operator_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/peek"
	"chasqui/frontend/services/operator"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/rpc"
)

// TestOperatorsLookWithoutReceiving has an operator look at a message that a consumer works on, and at one that waits.
func TestOperatorsLookWithoutReceiving(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("orders")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "one",
		"MessageAttributes": document{"a": document{"DataType": "Binary", "BinaryValue": "AQI="}}})
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "two"})
	s.OK("ReceiveMessage", document{"QueueUrl": url})
	for range 3 {
		page, err := scanAsOperator(t, s, "orders", peek.Scan{Limit: 5})
		require.NoError(t, err)
		found := page.Messages
		require.Len(t, found, 2)
		require.Equal(t, []any{"one", "in flight", uint32(1)}, []any{found[0].Body, found[0].State, found[0].Receives})
		require.Equal(t, []peek.Attribute{{Name: "a", DataType: "Binary", Binary: []byte{1, 2}}}, found[0].Attributes)
		require.Equal(t, []any{"two", "visible", uint32(0)}, []any{found[1].Body, found[1].State, found[1].Receives})
	}
	page, err := scanAsOperator(t, s, "orders", peek.Scan{Limit: 1, Newest: true, Brief: true})
	require.NoError(t, err)
	latest := page.Messages
	require.Len(t, latest, 1)
	require.Equal(t, []any{uint64(2), "visible"}, []any{latest[0].Seq, latest[0].State})
	require.Empty(t, latest[0].Body)
	_, err = scanAsOperator(t, s, "none", peek.Scan{Limit: 1})
	require.ErrorIs(t, err, peek.ErrNoQueue)
}

// An operator saves what is left of a damaged run. One message of it has attributes that are none.
func TestWhatIsLeftOfASegmentIsShown(t *testing.T) {
	w := servicetest.NewWorld(t)
	s := start(t, w)
	s.Create("orders")
	w.Lost = map[queue.PartitionID][]backend.LostSegment{{Queue: 1}: {{Segment: 7, Found: []queue.Peeked{
		{Message: queue.Message{Seq: 3, Body: []byte("whole")}},
		{Message: queue.Message{Seq: 4, Body: []byte("damaged"), Attributes: []byte("x")}},
	}}}}
	request := &peek.Salvage{Account: testAccount, Queue: "orders", Segment: 7}
	found, err := operator.ServeSalvage(s.Installed.Operator, t.Context(), rpc.Peer{}, request)
	require.NoError(t, err)
	require.Len(t, found, 2)
	require.Equal(t, "whole", found[0].Body)
	require.False(t, found[0].Locked)
	require.True(t, found[1].Locked)
	request.Partition = 1
	_, err = operator.ServeSalvage(s.Installed.Operator, t.Context(), rpc.Peer{}, request)
	require.ErrorContains(t, err, "no segment 7 in partition 1")
}

// TestAnswersToOperatorsAreBounded: a queue has many partitions, and each may give a large message.
func TestAnswersToOperatorsAreBounded(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("orders", "ChasquiPartitions", "8")
	const messages = 20
	for range messages {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": strings.Repeat("x", queue.ScanBytesMax/4)})
	}
	request := peek.Scan{Limit: messages}
	seen := map[string]bool{}
	for done := false; !done; {
		page, err := scanAsOperator(t, s, "orders", request)
		require.NoError(t, err)
		require.LessOrEqual(t, len(page.Messages), 4)
		for _, m := range page.Messages {
			seen[m.ID] = true
		}
		request.Cursor = page.Cursor
		done = page.Done
	}
	require.Len(t, seen, messages)
}

func scanAsOperator(t *testing.T, s *testServer, name string, request peek.Scan) (*peek.Page, error) {
	call := &peek.OperatorCall[peek.Scan]{Account: testAccount, Queue: name, Request: &request}
	return operator.ServeScan(s.Installed.Operator, t.Context(), rpc.Peer{Role: "operator", ID: "alice"}, call)
}
