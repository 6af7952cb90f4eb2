package workload

import (
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"chasqui/linearizability"

	"github.com/stretchr/testify/require"
)

// TestSources fetches from a source that forgets deletes until production stops, and asks it for what it must refuse.
func TestSources(t *testing.T) {
	m, history := newMachine(t, 1), &notes{}
	m.service = func(*http.Request) verdict { return answer(200, `{"QueueUrl":"http://sqs.test/0/q"}`) }
	run, err := Start(Options{Env: func(int) Env { return m }, Hosts: 1, Endpoint: "sqs.test", Recorder: history,
		Application: func(func(net.Conn)) (string, error) { return "10.0.0.9:80", nil },
		Plan: Plan{
			Queues:    []Queue{{Name: "q", VisibilitySeconds: 5}},
			Consumers: []Consumer{{Queue: "q", Max: 1, WaitSeconds: 1}},
			Producers: []Producer{{Queue: "q", Rate: 5, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 50,
				Source: &Source{Forgotten: 1}}},
		}})
	require.NoError(t, err)
	source := run.sources["q"]
	ask := func(action string, ask sourceRequest) (answer any) {
		header := http.Header{"X-Amz-Target": {targetPrefix + action},
			"Authorization": {"AWS4-HMAC-SHA256 Credential=" + sourceKeyID + "/20260101/us-east-1/sqs/aws4_request, ..."}}
		m.Go("frontend", func() { _, answer = source.answer(m, header, &ask) })
		m.until(m.now + time.Second)
		return answer
	}
	fetch := func() (ids []string) {
		var entries []sourceEntry
		for _, message := range ask("ReceiveMessage", sourceRequest{QueueURL: source.url, MaxNumberOfMessages: 10,
			VisibilityTimeout: 60}).(receiveAnswer).Messages {
			ids = append(ids, message.MessageID)
			entries = append(entries, sourceEntry{ID: message.MessageID, ReceiptHandle: message.ReceiptHandle})
		}
		if len(ids) > 0 {
			answer := ask("DeleteMessageBatch", sourceRequest{QueueURL: source.url, Entries: entries})
			require.Len(t, answer.(batchAnswer).Successful, len(ids))
		}
		return ids
	}
	m.until(3 * time.Second)
	first := fetch()
	require.NotEmpty(t, first)
	for _, id := range first {
		require.True(t, slices.ContainsFunc(history.operations, func(op linearizability.Operation) bool {
			return op.MessageID == id && op.Outcome == linearizability.OK
		}), "it must be here")
	}
	require.NotContains(t, fetch(), first[0], "it is in flight")
	m.until(m.now + sourceHidden)
	require.Contains(t, fetch(), first[0], "the delete was forgotten")
	run.StopProducing()
	m.until(m.now + sourceHidden)
	require.Contains(t, run.Undrained(), source.url)
	for len(fetch()) > 0 {
	}
	require.NotContains(t, run.Undrained(), source.url)
	require.Empty(t, run.Violations())

	for i, wrong := range []struct {
		action string
		sourceRequest
	}{
		{"Receive", sourceRequest{QueueURL: source.url}},
		{"ReceiveMessage", sourceRequest{QueueURL: source.url, MaxNumberOfMessages: 11}},
		{"DeleteMessageBatch", sourceRequest{QueueURL: source.url, Entries: make([]sourceEntry, 11)}},
		{"DeleteMessageBatch", sourceRequest{QueueURL: source.url, Entries: []sourceEntry{{ID: "0", ReceiptHandle: "x"}}}},
	} {
		require.IsType(t, refusal{}, ask(wrong.action, wrong.sourceRequest))
		require.Len(t, run.Violations(), i+1)
	}
}

// TestASourceHasADeadLetterQueue receives messages in vain, until they are in the other queue.
func TestASourceHasADeadLetterQueue(t *testing.T) {
	m, history := newMachine(t, 1), &notes{}
	plan := Plan{
		Queues: []Queue{{Name: "q", VisibilitySeconds: 5, DeadLetter: "dead", MaxReceives: 3},
			{Name: "dead", VisibilitySeconds: 5}},
		Consumers: []Consumer{{Queue: "q", Max: 1}, {Queue: "dead", Max: 1}},
		Producers: []Producer{{Queue: "q", Rate: 5, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 50,
			Source: &Source{MaxReceives: 1}}},
	}
	require.True(t, plan.Described()["q"].FetchesDeadLetters)
	for _, wrong := range []func(p *Plan){
		func(p *Plan) { p.Queues[0].DeadLetter, p.Queues[0].MaxReceives = "", 0 },
		func(p *Plan) { p.Queues[1].Delivery = linearizability.DeliveredExactlyOnce },
		func(p *Plan) {
			p.Producers = append(p.Producers, p.Producers[0])
			p.Producers[1].Queue, p.Producers[1].Source = "dead", &Source{}
		},
	} {
		other := plan
		other.Queues, other.Producers = slices.Clone(plan.Queues), slices.Clone(plan.Producers)
		wrong(&other)
		require.ErrorContains(t, other.Validate(), "dead-letter queue")
	}
	m.service = func(r *http.Request) verdict {
		response := answer(200, `{"QueueUrl":"http://sqs.test/0/q"}`)
		if r.Header.Get("X-Amz-Target") == targetPrefix+"ReceiveMessage" {
			response.after = time.Second // the consumers poll an empty queue for minutes
		}
		return response
	}
	run, err := Start(Options{Env: func(int) Env { return m }, Hosts: 1, Endpoint: "sqs.test", Recorder: history,
		Plan: plan, Application: func(func(net.Conn)) (string, error) { return "10.0.0.9:80", nil }})
	require.NoError(t, err)
	header := func(action string) http.Header {
		return http.Header{"X-Amz-Target": {targetPrefix + action},
			"Authorization": {"AWS4-HMAC-SHA256 Credential=" + sourceKeyID + "/20260101/us-east-1/sqs/aws4_request, ..."}}
	}
	receive := func(queue string) (messages []receivedMessage) {
		m.Go("frontend", func() {
			_, answer := run.sources[queue].answer(m, header("ReceiveMessage"), &sourceRequest{MaxNumberOfMessages: 1,
				VisibilityTimeout: 120, AttributeNames: []string{"All"}})
			messages = answer.(receiveAnswer).Messages
		})
		m.until(m.now + time.Second)
		return messages
	}
	remove := func(queue, handle string) {
		m.Go("frontend", func() {
			run.sources[queue].answer(m, header("DeleteMessageBatch"), &sourceRequest{Entries: []sourceEntry{
				{ID: "0", ReceiptHandle: handle}}})
		})
		m.until(m.now + time.Second)
	}
	m.until(5 * time.Second)
	run.StopProducing()
	first := receive("q")[0]
	m.until(m.now + sourceHidden)
	require.Equal(t, first.MessageID, receive("q")[0].MessageID, "a frontend may store it still")
	require.Empty(t, receive("dead"))
	m.until(m.now + 2*time.Minute)
	require.NotEqual(t, first.MessageID, receive("q")[0].MessageID)
	moved := receive("dead")[0]
	require.Equal(t, first.MessageID, moved.MessageID)
	require.Equal(t, "1", moved.Attributes["ApproximateReceiveCount"])
	require.Equal(t, arn("q"), moved.Attributes["DeadLetterQueueSourceArn"])

	remove("q", first.ReceiptHandle)
	require.False(t, run.sources["dead"].messages[0].deleted, "it was deleted where it is no more")
	remove("dead", moved.ReceiptHandle)
	require.True(t, run.sources["dead"].messages[0].deleted)
	require.Empty(t, run.Violations())
}
