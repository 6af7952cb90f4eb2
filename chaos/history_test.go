package chaos

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
)

// history records the sends, receives and deletes of SDK clients, for the simulator's checker. Each body must be
// unique in its queue, and each receive must set its visibility timeout.
type history struct {
	recorder *linearizability.Recorder
	// leaderless names the queues that have no leader.
	leaderless []string
	// spansClusters says that a FIFO queue moves to another cluster, which has its own sequence numbers.
	spansClusters bool

	mu      sync.Mutex // guards the fields below
	clients int
	// acknowledged counts the acknowledged sends by queue.
	acknowledged map[string]int
	// waiting has the IDs of the acknowledged messages that are not in deleted, and deleted those of the messages that a
	// delete may have removed.
	waiting, deleted map[string]bool
	messageOfHandle  map[string]string
}

// clockBound is how far the time of a queue may be from the test's. It leaves a margin for the clock of a new leader.
const clockBound = 500 * time.Millisecond

func newHistory() *history {
	start := time.Now()
	return &history{
		recorder:     linearizability.NewRecorder(func() int64 { return int64(time.Since(start)) }),
		acknowledged: map[string]int{}, waiting: map[string]bool{}, deleted: map[string]bool{},
		messageOfHandle: map[string]string{},
	}
}

// record returns a copy of a client whose calls are recorded, each with all its retries. It is for one goroutine.
func (h *history) record(client *sqs.Client) *sqs.Client {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clients++
	name := fmt.Sprint("client-", h.clients)
	around := func(ctx context.Context, in middleware.InitializeInput,
		next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		ids := h.begin(name, in.Parameters)
		out, metadata, err := next.HandleInitialize(ctx, in)
		attempts, _ := retry.GetAttemptResults(metadata)
		for i, id := range ids {
			h.recorder.End(id, func(op *linearizability.Operation) {
				op.Tries = len(attempts.Results)
				setResult(op, strconv.Itoa(i), out.Result, err)
				h.count(op)
			})
		}
		return out, metadata, err
	}
	return sqs.New(client.Options(), sqs.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("history", around), middleware.Before)
	}))
}

// begin records the start of a request, and returns the IDs of its operations. The Id of a batch entry must be its
// index.
func (h *history) begin(client string, input any) []int {
	var ops []linearizability.Operation
	add := func(url *string, op linearizability.Operation) {
		op.Client, op.Queue = client, path.Base(*url)
		ops = append(ops, op)
	}
	switch in := input.(type) {
	case *sqs.SendMessageInput:
		add(in.QueueUrl, linearizability.Operation{Kind: linearizability.Send, Body: *in.MessageBody,
			Group: aws.ToString(in.MessageGroupId), DeduplicationID: aws.ToString(in.MessageDeduplicationId)})
	case *sqs.SendMessageBatchInput:
		for _, entry := range in.Entries {
			add(in.QueueUrl, linearizability.Operation{Kind: linearizability.Send, Body: *entry.MessageBody})
		}
	case *sqs.ReceiveMessageInput:
		add(in.QueueUrl, linearizability.Operation{Kind: linearizability.Receive, Max: int(in.MaxNumberOfMessages),
			VisibilitySeconds: int(in.VisibilityTimeout), WaitSeconds: int(in.WaitTimeSeconds)})
	case *sqs.DeleteMessageBatchInput:
		for _, entry := range in.Entries {
			add(in.QueueUrl, h.deleteOf(*entry.ReceiptHandle))
		}
	default:
		panic(fmt.Sprintf("a history cannot record %T", input))
	}
	if len(ops) == 1 {
		return []int{h.recorder.Begin(ops[0])}
	}
	return h.recorder.BeginBatch(ops)
}

func (h *history) deleteOf(handle string) linearizability.Operation {
	h.mu.Lock()
	defer h.mu.Unlock()
	return linearizability.Operation{Kind: linearizability.Delete, Handle: handle, MessageID: h.messageOfHandle[handle]}
}

// setResult copies the result of a request, or of its batch entry with this Id, into op.
func setResult(op *linearizability.Operation, entryID string, output any, err error) {
	if err != nil {
		op.Outcome, op.Error = linearizability.Unknown, err.Error()
		return
	}
	op.Outcome = linearizability.OK
	var failures []types.BatchResultErrorEntry
	switch out := output.(type) {
	case *sqs.SendMessageOutput:
		op.MessageID, op.SequenceNumber = *out.MessageId, aws.ToString(out.SequenceNumber)
	case *sqs.SendMessageBatchOutput:
		failures = out.Failed
		for _, entry := range out.Successful {
			if *entry.Id == entryID {
				op.MessageID = *entry.MessageId
			}
		}
	case *sqs.ReceiveMessageOutput:
		for _, m := range out.Messages {
			count, _ := strconv.Atoi(m.Attributes["ApproximateReceiveCount"]) // 0 if the request did not ask for it
			op.Messages = append(op.Messages, linearizability.Message{
				MessageID: *m.MessageId, Body: *m.Body, Handle: *m.ReceiptHandle, ReceiveCount: count,
				Group: m.Attributes["MessageGroupId"], SequenceNumber: m.Attributes["SequenceNumber"],
			})
		}
	case *sqs.DeleteMessageBatchOutput:
		failures = out.Failed
	}
	for _, failure := range failures {
		if *failure.Id != entryID {
			continue
		}
		op.Outcome, op.Error = linearizability.Unknown, *failure.Code
		if failure.SenderFault && op.Tries == 1 {
			op.Outcome = linearizability.Failed
		}
	}
}

// count keeps what a test needs to know before the history ends.
func (h *history) count(op *linearizability.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case op.Kind == linearizability.Send && op.Outcome == linearizability.OK:
		h.acknowledged[op.Queue]++
		if !h.deleted[op.MessageID] {
			h.waiting[op.MessageID] = true
		}
	case op.Kind == linearizability.Delete && op.Outcome != linearizability.Failed:
		h.deleted[op.MessageID] = true
		delete(h.waiting, op.MessageID)
	}
	for _, m := range op.Messages {
		h.messageOfHandle[m.Handle] = m.MessageID
	}
}

// sent returns how many sends to some queues were acknowledged.
func (h *history) sent(urls ...*string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, url := range urls {
		n += h.acknowledged[path.Base(*url)]
	}
	return n
}

// finished returns how many messages a delete may have removed.
func (h *history) finished() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.deleted)
}

// consume receives and deletes until stop ends. It completes the requests that it has begun.
func (h *history) consume(t testing.TB, stop context.Context, client *sqs.Client, url *string, hidden time.Duration) {
	client = h.record(client)
	for stop.Err() == nil {
		requested := time.Now()
		received, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
			QueueUrl: url, MaxNumberOfMessages: 10, WaitTimeSeconds: 1, VisibilityTimeout: int32(hidden.Seconds()),
			MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
		})
		if err != nil || len(received.Messages) == 0 {
			continue
		}
		isRejected := deleteAll(t.Context(), client, url, received.Messages)
		isStillHidden := time.Since(requested) < hidden-2*clockBound
		assert.False(t, isRejected && isStillHidden, "a valid receipt handle was rejected by %s", *url)
	}
}

// deleteAll retries until the messages are deleted, or a receipt handle is rejected.
func deleteAll(ctx context.Context, client *sqs.Client, url *string, messages []types.Message) (isRejected bool) {
	input := &sqs.DeleteMessageBatchInput{QueueUrl: url}
	for i, m := range messages {
		entry := types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle}
		input.Entries = append(input.Entries, entry)
	}
	for ctx.Err() == nil {
		out, err := client.DeleteMessageBatch(ctx, input)
		if err != nil {
			continue
		}
		isRejected = slices.ContainsFunc(out.Failed, func(f types.BatchResultErrorEntry) bool { return f.SenderFault })
		if isRejected || len(out.Failed) == 0 {
			break
		}
	}
	return isRejected
}

// awaitDeletes waits until consumers have deleted every acknowledged message, or until a message must be lost.
func (h *history) awaitDeletes() {
	isDrained := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.waiting) == 0
	}
	for start := time.Now(); !isDrained() && time.Since(start) < patience; {
		time.Sleep(pollInterval)
	}
}

// verdict checks the history, with faults at any time. Every acknowledged message must have been deleted.
func (h *history) verdict() linearizability.Verdict {
	operations := h.recorder.History()
	if h.spansClusters {
		numberBySends(operations)
	}
	always := []linearizability.Span{{To: operations[len(operations)-1].Call + int64(patience)}}
	options := linearizability.Options{
		ClockBound: clockBound, Drained: true, StrictStandard: true, Migrates: true, Disturbed: always, Forfeits: always,
		Queues: map[string]linearizability.Queue{},
	}
	for _, name := range h.leaderless {
		options.Queues[name] = linearizability.Queue{Leaderless: true}
	}
	return linearizability.Judge(operations, options)
}

// numberBySends replaces the sequence numbers with the order of the sends. Each message group must have one producer.
func numberBySends(operations []linearizability.Operation) {
	ofDeduplicationID, ofBody := map[string]string{}, map[string]string{}
	for i := range operations {
		op := &operations[i]
		if op.Kind == linearizability.Send {
			op.SequenceNumber = cmp.Or(ofDeduplicationID[op.DeduplicationID], strconv.Itoa(i+1))
			ofDeduplicationID[op.DeduplicationID] = op.SequenceNumber
			ofBody[op.Body] = op.SequenceNumber
		}
	}
	for _, op := range operations {
		for i, m := range op.Messages {
			op.Messages[i].SequenceNumber = ofBody[m.Body]
		}
	}
}

// requireCorrect fails the test if the history breaks a guarantee.
func (h *history) requireCorrect(t testing.TB) {
	t.Helper()
	verdict := h.verdict()
	for _, violation := range verdict.Violations {
		t.Errorf("%s: %s", violation.Rule, violation.Text)
	}
	require.True(t, verdict.OK(), "violations by rule: %v", verdict.Found)
	require.Positive(t, verdict.Checked[linearizability.Lost], "no message was checked")
	t.Logf("%d operations on %d messages keep all guarantees", h.recorder.Len(), verdict.Checked[linearizability.Lost])
}

// The fake acknowledges every request, and responds to the first receive, and to the one after the delete, as a case
// says.
func TestARecordedHistoryShowsWhatAServiceDoesWrong(t *testing.T) {
	message := func(id, body, handle string) string {
		return fmt.Sprintf(`{"MessageId":%q,"Body":%q,"ReceiptHandle":%q}`, id, body, handle)
	}
	for _, c := range []struct {
		first, second string
		want          linearizability.Rule
	}{
		{first: message("m", "sent", "1")},
		{want: linearizability.Lost},
		{message("m", "sent", "1"), message("other", "never sent", "2"), linearizability.Invented},
		{message("m", "sent", "1"), message("m", "sent", "2"), linearizability.DeletedReturns},
		{message("m", "sent", "1"), message("other", "sent", "2"), linearizability.DuplicateSend},
	} {
		receives := make(chan string, 2)
		receives <- c.first
		receives <- c.second
		fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Amz-Target") == "AmazonSQS.ReceiveMessage" {
				fmt.Fprintf(w, `{"Messages":[%s]}`, <-receives)
			} else {
				fmt.Fprint(w, `{"MessageId":"m"}`)
			}
		}))
		t.Cleanup(fake.Close)

		h, url := newHistory(), new(fake.URL+"/1/jobs")
		client := h.record(newClient(fake.Listener.Addr().String()))
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: new("sent")})
		require.NoError(t, err)
		for range 2 {
			received, err := client.ReceiveMessage(t.Context(),
				&sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 1, VisibilityTimeout: 30})
			require.NoError(t, err)
			if len(received.Messages) > 0 {
				deleteAll(t.Context(), client, url, received.Messages)
			}
		}
		found := slices.Collect(maps.Keys(h.verdict().Found))
		if c.want == "" {
			assert.Empty(t, found)
		} else {
			assert.Contains(t, found, c.want)
		}
	}
}

func TestAHistoryOfTwoClustersShowsAWrongOrder(t *testing.T) {
	for _, order := range [][]string{{"first", "second"}, {"second", "first"}} {
		h := newHistory()
		h.spansClusters = true
		add := func(op linearizability.Operation) {
			op.Client, op.Queue, op.Outcome = "client", "jobs.fifo", linearizability.OK
			h.recorder.End(h.recorder.Begin(op), func(recorded *linearizability.Operation) { *recorded = op })
		}
		for _, body := range []string{"first", "second"} {
			add(linearizability.Operation{Kind: linearizability.Send, Body: body, MessageID: body, Group: "g",
				DeduplicationID: body})
		}
		for _, body := range order {
			add(linearizability.Operation{Kind: linearizability.Receive, Max: 1, VisibilitySeconds: 30,
				Messages: []linearizability.Message{{MessageID: body, Body: body, Handle: body, Group: "g"}}})
			add(linearizability.Operation{Kind: linearizability.Delete, MessageID: body, Handle: body})
		}
		verdict := h.verdict()
		assert.Equal(t, order[0] == "first", verdict.OK(), "%v: %v", order, verdict.Found)
	}
}
