// Package stored is for tests of upgrades. It stores messages in all states with one version of chasqui, and checks
// that another version still has them.
package stored

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
)

// Messages says what a server must still have. Its JSON form is part of recordings that are never rewritten
// (cmd/chasqui/releases/testdata), so a check that is added later must accept a value without the new field.
type Messages struct {
	// Waiting has the bodies of the visible and the delayed messages, by the name of their queue.
	Waiting map[string][]string `json:"waiting"`
	// InFlight has a message that was received and not deleted, by the name of its queue.
	InFlight map[string]Received `json:"in_flight"`
	// Payments is the number of messages that were sent to the FIFO queue, each with its own deduplication ID.
	Payments int `json:"payments"`
}

// Received is a message in flight.
type Received struct {
	Body          string `json:"body"`
	ReceiptHandle string `json:"receipt_handle"`
}

const (
	deadQueue, ordersQueue, fifoQueue = "dead", "orders", "payments.fifo"
	// inFlightSeconds is a visibility timeout that is longer than a restart takes.
	inFlightSeconds = 120
	// patience is the longest wait for a message. A cluster on a slow disk may need minutes to elect a leader.
	patience = 5 * time.Minute
)

// Store creates queues, and leaves a dead letter, a delayed message, visible messages, messages in flight, a deleted
// message and two FIFO message groups in them.
func Store(t *testing.T, client *sqs.Client) Messages {
	t.Helper()
	dead := createQueue(t, client, deadQueue, map[string]string{"VisibilityTimeout": "1"})
	orders := createQueue(t, client, ordersQueue, map[string]string{
		"VisibilityTimeout": "1",
		"RedrivePolicy":     `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":"1"}`,
	})
	fifo := createQueue(t, client, fifoQueue, map[string]string{"FifoQueue": "true"})

	orders.send("poison", 0)
	orders.receiveOne(0)
	for deadline := time.Now().Add(patience); len(dead.receive(1, 0)) == 0; {
		require.True(t, time.Now().Before(deadline), "the poison message does not move to the dead-letter queue")
		orders.receive(1, 0)
	}

	var orderBodies []string
	for i := range 30 {
		orderBodies = append(orderBodies, fmt.Sprintf("order %d", i))
		orders.send(orderBodies[i], 0)
	}
	orders.send("later", 15)
	orderBodies = append(orderBodies, "later")
	inFlight := orders.receiveOne(inFlightSeconds)
	deleted := orders.receiveOne(inFlightSeconds)
	orders.delete(deleted.ReceiptHandle)
	orderBodies = slices.DeleteFunc(orderBodies, func(body string) bool {
		return body == inFlight.Body || body == deleted.Body
	})

	var payments []string
	for i := range 20 {
		payments = append(payments, fifo.pay(i))
	}
	firstPayment := fifo.receiveOne(inFlightSeconds)
	require.Equal(t, payments[0], firstPayment.Body)

	return Messages{
		Waiting:  map[string][]string{deadQueue: {"poison"}, ordersQueue: orderBodies, fifoQueue: payments[1:]},
		InFlight: map[string]Received{ordersQueue: inFlight, fifoQueue: firstPayment},
		Payments: len(payments),
	}
}

// Check deletes the messages in flight with their old receipt handles, retries all sends to the FIFO queue, and
// requires that the queues then deliver exactly the waiting messages.
func (m Messages) Check(t *testing.T, client *sqs.Client) {
	t.Helper()
	for name, message := range m.InFlight {
		findQueue(t, client, name).delete(message.ReceiptHandle)
	}
	fifo := findQueue(t, client, fifoQueue)
	for i := range m.Payments {
		fifo.pay(i) // a duplicate
	}
	expected := maps.Clone(m.Waiting)
	for i := range 5 {
		expected[fifoQueue] = append(slices.Clip(expected[fifoQueue]), fifo.pay(m.Payments+i))
	}
	Drain(t, client, expected)
}

// CheckRestored is Check for queues that were restored from a backup. They deliver the messages in flight again.
func (m Messages) CheckRestored(t *testing.T, client *sqs.Client) {
	t.Helper()
	expected := maps.Clone(m.Waiting)
	for name, message := range m.InFlight {
		expected[name] = append(slices.Clip(expected[name]), message.Body)
	}
	Drain(t, client, expected)
}

// Drain receives and deletes all messages of some queues. Each queue must deliver exactly the given bodies, each of
// them once, and the FIFO queue must keep the order within its message groups.
func Drain(t *testing.T, client *sqs.Client, bodies map[string][]string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(bodies)) {
		findQueue(t, client, name).drain(bodies[name])
	}
}

// queue makes requests to one queue, and fails the test if a request fails.
type queue struct {
	t      *testing.T
	client *sqs.Client
	name   string
	url    *string
}

func createQueue(t *testing.T, client *sqs.Client, name string, attributes map[string]string) queue {
	t.Helper()
	created, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	require.NoError(t, err)
	return queue{t: t, client: client, name: name, url: created.QueueUrl}
}

func findQueue(t *testing.T, client *sqs.Client, name string) queue {
	t.Helper()
	found, err := client.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &name})
	require.NoError(t, err, "queue %s", name)
	return queue{t: t, client: client, name: name, url: found.QueueUrl}
}

func (q queue) send(body string, delaySeconds int32) {
	q.t.Helper()
	message := &sqs.SendMessageInput{QueueUrl: q.url, MessageBody: &body, DelaySeconds: delaySeconds}
	_, err := q.client.SendMessage(q.t.Context(), message)
	require.NoError(q.t, err)
}

// pay sends the FIFO message with a number, and returns its body. The same number has the same deduplication ID.
func (q queue) pay(number int) string {
	q.t.Helper()
	body := fmt.Sprintf("payment %d", number)
	id := fmt.Sprintf("id-%d", number)
	group := fmt.Sprintf("group-%d", number%2)
	_, err := q.client.SendMessage(q.t.Context(), &sqs.SendMessageInput{
		QueueUrl: q.url, MessageBody: &body, MessageGroupId: &group, MessageDeduplicationId: &id,
	})
	require.NoError(q.t, err)
	return body
}

// receive waits up to a second for messages. If visibilitySeconds is 0, the queue's visibility timeout applies.
func (q queue) receive(count, visibilitySeconds int32) []types.Message {
	q.t.Helper()
	got, err := q.client.ReceiveMessage(q.t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: q.url, MaxNumberOfMessages: count, VisibilityTimeout: visibilitySeconds, WaitTimeSeconds: 1,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
	})
	require.NoError(q.t, err)
	return got.Messages
}

func (q queue) receiveOne(visibilitySeconds int32) Received {
	q.t.Helper()
	got := q.receive(1, visibilitySeconds)
	require.Len(q.t, got, 1)
	return Received{Body: *got[0].Body, ReceiptHandle: *got[0].ReceiptHandle}
}

func (q queue) delete(handle string) {
	q.t.Helper()
	_, err := q.client.DeleteMessage(q.t.Context(), &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: &handle})
	require.NoError(q.t, err)
}

func (q queue) drain(bodies []string) {
	q.t.Helper()
	missing := slices.Clone(bodies)
	next := map[string]int{} // the lowest number that each message group may deliver
	for deadline := time.Now().Add(patience); len(missing) > 0; {
		require.True(q.t, time.Now().Before(deadline), "queue %s does not deliver %q", q.name, missing)
		for _, message := range q.receive(10, inFlightSeconds) {
			body := *message.Body
			i := slices.Index(missing, body)
			require.NotEqual(q.t, -1, i, "queue %s: %q was not stored, or was deleted, or is here twice", q.name, body)
			missing = slices.Delete(missing, i, i+1)
			if q.name == fifoQueue {
				var number int
				_, err := fmt.Sscanf(body, "payment %d", &number)
				require.NoError(q.t, err)
				group := message.Attributes["MessageGroupId"]
				require.GreaterOrEqual(q.t, number, next[group], "the order in %s", group)
				next[group] = number + 1
			}
			q.delete(*message.ReceiptHandle)
		}
	}
	require.Empty(q.t, q.receive(10, 0), "queue %s has more messages than were stored", q.name)
}
