package httpsink

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

func message(n byte, more ...protocol.Pair) protocol.ReceivedMessage {
	return protocol.ReceivedMessage{
		MessageID: protocol.NewMessageID([16]byte{15: n}), ReceiptHandle: "handle", Body: []byte(fmt.Sprintf(`"<%d>"`, n)),
		BodyDigest: protocol.BodyDigest(nil), SystemAttributes: append([]protocol.Pair{
			{Name: "ApproximateReceiveCount", Value: "3"}, {Name: "ApproximateFirstReceiveTimestamp", Value: "1700000000123"},
			{Name: "SenderId", Value: "me"},
		}, more...),
	}
}

func TestBodyRequest(t *testing.T) {
	m := message(1)
	m.Attributes = []protocol.MessageAttribute{
		{Name: "color", DataType: "String", Value: []byte("grün")}, {Name: "n", DataType: "Number", Value: []byte("7")},
		{Name: "lines", DataType: "String", Value: []byte("a\r\nX-Evil: b")}, {Name: "größe", DataType: "String",
			Value: []byte("a")},
		{Name: "raw", DataType: "Binary", Value: []byte{1}},
	}
	r := bodyRequest("orders", &m)
	require.Equal(t, m.Body, r.body)
	require.Equal(t, http.Header{
		"Content-Type": {"application/json"}, "X-Aws-Sqsd-Msgid": {"00000000-0000-4000-8000-000000000001"},
		"X-Aws-Sqsd-Queue": {"orders"}, "X-Aws-Sqsd-Receive-Count": {"3"},
		"X-Aws-Sqsd-First-Received-At": {"2023-11-14T22:13:20Z"}, "X-Aws-Sqsd-Sender-Id": {"me"},
		"X-Aws-Sqsd-Attr-Color": {"grün"}, "X-Aws-Sqsd-Attr-N": {"7"},
	}, r.header)
	m.Attributes = []protocol.MessageAttribute{{Name: "Content-Type", DataType: "String", Value: []byte("text/csv")}}
	require.Equal(t, "text/csv", bodyRequest("orders", &m).header.Get("Content-Type"))
}

// TestLambdaRequest compares an event with the one in AWS's documentation (Lambda developer guide, "Using Lambda with
// Amazon SQS").
func TestLambdaRequest(t *testing.T) {
	m := message(1)
	m.Attributes = []protocol.MessageAttribute{{Name: "a", DataType: "String", Value: []byte("")},
		{Name: "b", DataType: "Binary", Value: []byte{1, 2}}}
	r, err := lambdaRequest("eu-central-1", &catalog.Queue{Account: "123456789012", Name: "orders"},
		[]protocol.ReceivedMessage{m, message(2)})
	require.NoError(t, err)
	var event struct{ Records []json.RawMessage }
	require.NoError(t, json.Unmarshal(r.body, &event))
	require.Len(t, event.Records, 2)
	require.JSONEq(t, `{
		"messageId": "00000000-0000-4000-8000-000000000001", "receiptHandle": "handle", "body": "\"<1>\"",
		"attributes": {"ApproximateReceiveCount": "3", "ApproximateFirstReceiveTimestamp": "1700000000123", "SenderId": "me"},
		"messageAttributes": {
			"a": {"stringValue": "", "stringListValues": [], "binaryListValues": [], "dataType": "String"},
			"b": {"binaryValue": "AQI=", "stringListValues": [], "binaryListValues": [], "dataType": "Binary"}},
		"md5OfBody": "d41d8cd98f00b204e9800998ecf8427e", "eventSource": "aws:sqs", "eventSourceARN": "arn:aws:sqs:eu-central-1:123456789012:orders",
		"awsRegion": "eu-central-1"}`, string(event.Records[0]))
}

// TestAnswersOfFunctions has the cases of AWS's documentation, and those of its emulator for containers.
func TestAnswersOfFunctions(t *testing.T) {
	messages := []protocol.ReceivedMessage{message(1), message(2)}
	second := messages[1].MessageID.String()
	for _, test := range []struct {
		answer   string
		failures map[string]bool
		ok       bool
	}{
		{`null`, nil, true},
		{`{}`, nil, true},
		{`"done"`, nil, true},
		{`{"batchItemFailures": []}`, nil, true},
		{`{"batchItemFailures": null}`, nil, true},
		{`{"batchItemFailures": [{"itemIdentifier": "` + second + `"}]}`, map[string]bool{second: true}, true},
		{`{"batchItemFailures": [{"itemIdentifier": ""}]}`, nil, false},
		{`{"batchItemFailures": [{"itemIdentifier": null}]}`, nil, false},
		{`{"batchItemFailures": [{"messageId": "` + second + `"}]}`, nil, false},
		{`{"batchItemFailures": [{"itemIdentifier": "another"}]}`, nil, false},
		{`{"batchItemFailures": "all"}`, nil, false},
		{`{"errorType": "Error", "errorMessage": "failure", "trace": []}`, nil, false},
		{`Task timed out after 3.00 seconds`, nil, false},
		{``, nil, false},
	} {
		failures, ok := lambdaFailures([]byte(test.answer), http.Header{}, messages)
		require.Equal(t, test.ok, ok, test.answer)
		require.Equal(t, test.failures, failures, test.answer)
	}
	_, ok := lambdaFailures([]byte(`{}`), http.Header{"X-Amz-Function-Error": {"Unhandled"}}, messages)
	require.False(t, ok)
}

func TestAGroupWaitsBehindAFailedMessage(t *testing.T) {
	in := func(n byte, group string) protocol.ReceivedMessage {
		return message(n, protocol.Pair{Name: "SequenceNumber", Value: "1"}, protocol.Pair{Name: "MessageGroupId",
			Value: group})
	}
	failed := map[string]bool{protocol.NewMessageID([16]byte{15: 2}).String(): true}
	ordered := []protocol.ReceivedMessage{in(1, "a"), in(2, "a"), in(3, "b"), in(4, "a")}
	require.Equal(t, []int{1, 3}, retried(ordered, failed))
	// On a standard queue a group is a tenant, and has no order.
	tenant := protocol.Pair{Name: "MessageGroupId", Value: "a"}
	unordered := []protocol.ReceivedMessage{message(1, tenant), message(2, tenant), message(3, tenant)}
	require.Equal(t, []int{1}, retried(unordered, failed))
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		text string
		want time.Duration
	}{
		{"7", 7 * time.Second}, {"", 0}, {"-7", 0}, {"soon", 0},
		{"99999999999", time.Hour}, {"Thu, 01 Jan 2026 00:01:00 GMT", time.Minute}, {"Thu, 01 Jan 2025 00:01:00 GMT", 0},
	} {
		header := http.Header{"Retry-After": {test.text}}
		require.Equal(t, test.want, retryAfter(header, now), test.text)
	}
}
