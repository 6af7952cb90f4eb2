package push

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// TestSignatures has the example of the Standard Webhooks specification and its libraries.
func TestSignatures(t *testing.T) {
	const secret, id, body = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek",
		`{"test": 2432232314}`
	const signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	secrets, err := ParseSecrets(secret)
	require.NoError(t, err)
	at := time.Unix(1614265330, 0)
	require.Equal(t, map[string]string{"webhook-id": id, "webhook-timestamp": "1614265330",
		"webhook-signature": signature}, secrets.sign(id, at, []byte(body)))

	// While one secret replaces another, the receiver may know either.
	secrets, err = ParseSecrets("whsec_" + strings.Repeat("AAAA", 8) + " " + secret)
	require.NoError(t, err)
	both := strings.Fields(secrets.sign(id, at, []byte(body))["webhook-signature"])
	require.Len(t, both, 2)
	require.Equal(t, signature, both[1])

	for _, wrong := range []string{"secret", "whsec_", "whsec_AAAA", "whsec_" + strings.Repeat("AAAA", 22),
		"whsec_!" + strings.Repeat("AAAA", 8), strings.Repeat(secret+" ", 3)} {
		_, err := ParseSecrets(wrong)
		require.Equal(t, errSecret, err)
	}
}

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
		failures []string
		ok       bool
	}{
		{`null`, nil, true},
		{`{}`, nil, true},
		{`"done"`, nil, true},
		{`{"batchItemFailures": []}`, nil, true},
		{`{"batchItemFailures": null}`, nil, true},
		{`{"batchItemFailures": [{"itemIdentifier": "` + second + `"}]}`, []string{second}, true},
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
	failed := protocol.NewMessageID([16]byte{15: 2}).String()
	numbers := func(list []protocol.ReceivedMessage) (all []byte) {
		for i := range list {
			all = append(all, list[i].MessageID[15])
		}
		return all
	}
	done, kept := split([]protocol.ReceivedMessage{in(1, "a"), in(2, "a"), in(3, "b"), in(4, "a")}, []string{failed})
	require.Equal(t, []byte{1, 3}, numbers(done))
	require.Equal(t, []byte{2, 4}, numbers(kept))
	// On a standard queue a group is a tenant, and has no order.
	tenant := protocol.Pair{Name: "MessageGroupId", Value: "a"}
	done, kept = split([]protocol.ReceivedMessage{message(1, tenant), message(2, tenant), message(3, tenant)},
		[]string{failed})
	require.Equal(t, []byte{1, 3}, numbers(done))
	require.Equal(t, []byte{2}, numbers(kept))
}

func TestBackoff(t *testing.T) {
	require.Equal(t, time.Second, backoff(1, 0))
	require.Equal(t, 4*time.Second, backoff(2, 1))
	require.Equal(t, 4*time.Second, backoff(3, 0))
	require.Equal(t, 15*time.Minute, backoff(10, 1))
	require.Equal(t, 15*time.Minute, backoff(1000, 1))
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		text string
		want time.Duration
	}{
		{"7", 7 * time.Second}, {"", 0}, {"-7", 0}, {"soon", 0},
		{"99999999999", time.Hour}, {"Thu, 01 Jan 2026 00:01:00 GMT", time.Minute}, {"Thu, 01 Jan 2025 00:01:00 GMT", 0},
	} {
		response := &http.Response{Header: http.Header{"Retry-After": {test.text}}}
		require.Equal(t, test.want, retryAfter(response, now), test.text)
	}
}

func TestPace(t *testing.T) {
	now := time.Unix(0, 0)
	var p pace
	request := func(o outcome) {
		p.begin(now)
		p.end(now, o, 4)
	}
	free := func() int {
		n, _ := p.free(now, 4, false)
		return n
	}
	require.False(t, p.proven())
	require.Equal(t, 1, free())
	for _, want := range []int{1, 2, 3, 4, 4} {
		request(served)
		require.Equal(t, want, free())
	}
	p.begin(now)
	require.Equal(t, 3, free())
	p.end(now, crowded, 4)
	require.Equal(t, 2, free())
	for range failuresMax - 1 {
		require.Equal(t, 2, free())
		request(failed)
	}
	n, wait := p.free(now, 4, false)
	require.Equal(t, []any{0, probeInterval}, []any{n, wait})
	n, wait = p.free(now, 4, true)
	require.Equal(t, []any{0, searchInterval}, []any{n, wait}, "the messages may be at fault")
	now = now.Add(probeInterval)
	require.Equal(t, 1, free())
	p.begin(now)
	n, wait = p.free(now.Add(probeInterval), 4, false)
	require.Equal(t, []any{0, time.Duration(0)}, []any{n, wait}, "one at a time")
	p.end(now, served, 4)
	require.Equal(t, 1, free(), "the server may still be weak")
}

func TestQueuesAreSharedByTheFrontends(t *testing.T) {
	chosen := func(all []string, key metadata.QueueKey) string {
		var takers []string
		for i, id := range all {
			if _, falls := (&roster{self: id}).claim(slices.Concat(all[:i], all[i+1:]), dutyKey{QueueKey: key}); falls {
				takers = append(takers, id)
			}
		}
		require.Len(t, takers, 1)
		return takers[0]
	}
	all, count := []string{"frontend-1", "frontend-2", "frontend-3"}, map[string]int{}
	for i := range 300 {
		key := metadata.QueueKey{Account: "000000000000", Name: fmt.Sprintf("q%d", i)}
		of := chosen(all, key)
		count[of]++
		slices.Reverse(all)
		require.Equal(t, of, chosen(all, key), "the order does not matter")
		if of != "frontend-2" {
			require.Equal(t, of, chosen([]string{"frontend-1", "frontend-3"}, key), "only the queues of the lost one move")
		}
	}
	for id, n := range count {
		require.Greater(t, n, 70, id)
	}
}

func TestMemoryIsShared(t *testing.T) {
	m := newMemory(memoryMax)
	const each = 1 << 20
	of := func(account string, queue int) holder {
		return holder{QueueKey: metadata.QueueKey{Account: account, Name: fmt.Sprint(queue)}}
	}
	var taken []int
	for m.accounts["a"] < memoryMax/2 {
		taken = append(taken, m.take(t.Context(), of("a", len(taken)), each, 100))
	}
	require.Equal(t, append([]int{24, 12, 6, 3, 2}, slices.Repeat([]int{1}, 17)...), taken, "each queue leaves room")
	require.False(t, m.fits(of("a", 99), each), "an account has half of it")
	require.Equal(t, 10, m.take(t.Context(), of("b", 0), each, 10))
	more := make(chan int)
	go func() { more <- m.take(t.Context(), of("a", 99), each, 10) }()
	m.give(of("a", 0), 3*each)
	require.Equal(t, 1, <-more)
}
