package intercept_test

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/intercept"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

// TestAnExamKeepsThePromisesOfTheQueue has a consumer that repeats what fails. It meets every surprise, makes no fault,
// and empties the queue. No message becomes a dead letter.
func TestAnExamKeepsThePromisesOfTheQueue(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two seconds of 503 and the pauses of an SDK")
	}
	const messages = 10
	for name, own := range map[string]map[string]string{
		"orders":        {},
		"bills":         {"ChasquiDelivery": catalog.DeliverExactlyOnce},
		"payments.fifo": {"FifoQueue": "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := exam.New(7, []string{name})
			client := examinedBy(t, e)
			patient := func(o *sqs.Options) { o.RetryMaxAttempts = 20 }
			create := func(name string, attributes map[string]string) *string {
				if own["FifoQueue"] != "" {
					attributes["FifoQueue"] = "true"
				}
				created, err := client.CreateQueue(
					t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes},
				)
				require.NoError(t, err)
				return created.QueueUrl
			}
			dead := create("dead-"+name, map[string]string{})
			own["VisibilityTimeout"] = "1"
			own["RedrivePolicy"] = `{"deadLetterTargetArn":"arn:aws:sqs:` + frontendtest.Region + `:` + frontendtest.Account +
				`:dead-` +
				name +
				`","maxReceiveCount":4}`
			queue := create(name, own)
			for n := range messages {
				id := strconv.Itoa(n)
				m := sqs.SendMessageInput{QueueUrl: queue, MessageBody: &id}
				if name != "orders" {
					m.MessageDeduplicationId = &id
				}
				if own["FifoQueue"] != "" {
					m.MessageGroupId = &id
				}
				_, err := client.SendMessage(t.Context(), &m, patient)
				require.NoError(t, err)
			}

			for done := map[string]bool{}; ; {
				answer, err := client.ReceiveMessage(
					t.Context(), &sqs.ReceiveMessageInput{QueueUrl: queue, MaxNumberOfMessages: 2, WaitTimeSeconds: 2},
					patient,
				)
				require.NoError(t, err)
				if len(answer.Messages) == 0 {
					require.Len(t, done, messages)
					break
				}
				var entries []types.DeleteMessageBatchRequestEntry
				for i, m := range answer.Messages {
					require.False(t, name != "orders" && done[*m.Body], "%s was deleted, and comes again", *m.Body)
					entries = append(
						entries,
						types.DeleteMessageBatchRequestEntry{
							Id: aws.String(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle,
						},
					)
				}
				deleted, err := client.DeleteMessageBatch(
					t.Context(), &sqs.DeleteMessageBatchInput{QueueUrl: queue, Entries: entries}, patient,
				)
				require.NoError(t, err)
				for _, entry := range deleted.Successful {
					i, err := strconv.Atoi(*entry.Id)
					require.NoError(t, err)
					done[*answer.Messages[i].Body] = true
				}
			}
			report := e.Report()
			require.False(t, report.Failed(), "%s", exam.Text(report))
			for _, o := range report.Queues[0].Surprises {
				require.NotEmpty(t, o.Messages, "%s", exam.Text(report))
			}
			answer, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: dead})
			require.NoError(t, err)
			require.Empty(t, answer.Messages)
		})
	}
}

// TestAnSDKMeetsEachStep has a consumer that extends, deletes in batches, sends again what was not sent, and does not
// wait for messages.
func TestAnSDKMeetsEachStep(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the pauses of an SDK")
	}
	t.Parallel()
	name := "orders"
	steps, err := exam.ParseSteps("copy:1+30ms,again:2+100ms,lost-receive:3,failed-entry:4,lost-delete:5,"+
		"refused-delete:6,refused-receive:7,refused-extension:8,empty-receive:9,overtaken:10,outage:11,lost-send:12,"+
		"failed-send:14", []string{name})
	require.NoError(t, err)
	e := exam.Only(steps, []string{name})
	client := examinedBy(t, e)
	tries := func(o *sqs.Options) { o.RetryMaxAttempts = 3 } // the default of most SDKs
	created, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name})
	require.NoError(t, err)
	queue := created.QueueUrl
	for n := range 12 {
		_, err := client.SendMessage(
			t.Context(), &sqs.SendMessageInput{QueueUrl: queue, MessageBody: aws.String(strconv.Itoa(n))}, tries,
		)
		require.NoError(t, err)
	}
	came := map[string]int{}
	for idle := 0; idle < 30; idle++ {
		answer, err := client.ReceiveMessage(
			t.Context(), &sqs.ReceiveMessageInput{QueueUrl: queue, MaxNumberOfMessages: 2}, tries,
		)
		if err != nil || len(answer.Messages) == 0 {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if len(came) == 0 {
			sent, err := client.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{
				QueueUrl: queue, Entries: []types.SendMessageBatchRequestEntry{
					{Id: aws.String("a"), MessageBody: aws.String("lost")}, {Id: aws.String("b"), MessageBody: aws.String("last")},
				},
			}, tries)
			require.NoError(t, err)
			require.Len(t, sent.Failed, 1)
			require.Equal(t, "a", *sent.Failed[0].Id)
		}
		idle = 0
		for _, m := range answer.Messages {
			came[*m.Body]++
			_, _ = client.ChangeMessageVisibility(t.Context(), &sqs.ChangeMessageVisibilityInput{
				QueueUrl: queue, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: 20,
			}, tries)
			// Each has a batch of its own. The retry for a neighbour would also delete the message whose entry has failed.
			_, _ = client.DeleteMessageBatch(t.Context(), &sqs.DeleteMessageBatchInput{QueueUrl: queue,
				Entries: []types.DeleteMessageBatchRequestEntry{{Id: aws.String("a"), ReceiptHandle: m.ReceiptHandle}}}, tries)
		}
	}
	met := e.Meetings()
	require.Empty(t, met.Missed, "%v", met.Told)
	require.False(t, e.Report().Failed(), "%s", exam.Text(e.Report()))
	require.Len(t, came, 13, "all but the one that was not sent")
	for _, n := range []int{0, 1, 3, 5, 11} {
		require.Greater(t, came[strconv.Itoa(n)], 1, "message %d", n+1)
	}
	require.Equal(t, 1, came["4"], "it was deleted")
}

// examinedBy returns an AWS client of a frontend that has an exam, and no other service.
func examinedBy(t *testing.T, e *exam.Exam) *sqs.Client {
	t.Helper()
	w := servicetest.NewWorld(t)
	s := w.Frontend(t)
	f := s.ForServices()
	f.Register(intercept.Extension(f, e))
	return sdk.Client(w.ListenTCP(t, s), [2]string{frontendtest.Account, "secret"}, func(o *sqs.Options) {
		o.Region, o.RetryMaxAttempts = "eu-west-1", 1
		o.HTTPClient = &http.Client{Timeout: time.Minute}
	})
}
