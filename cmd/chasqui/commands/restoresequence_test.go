//go:build unix

package commands_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// sequenceWatcher remembers the last sequence number of each message group, as some consumers do.
type sequenceWatcher struct {
	*drill.Drill
	last map[string]string
	sent int
}

func (w *sequenceWatcher) note(group, number string) {
	w.Helper()
	require.Regexp(w, `^\d{20}$`, number)
	require.Greater(w, number, w.last[group], group)
	w.last[group] = number
}

// drain deletes all messages of a queue, and returns their sequence numbers by their bodies.
func (w *sequenceWatcher) drain(queue string) map[string]string {
	numbers, client := map[string]string{}, w.Client([2]string{"any", "any"})
	for {
		got, err := client.ReceiveMessage(w.Context(), &sqs.ReceiveMessageInput{QueueUrl: drill.URL(queue),
			MaxNumberOfMessages: 10, WaitTimeSeconds: 2,
			MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"}})
		require.NoError(w, err)
		if len(got.Messages) == 0 {
			return numbers
		}
		for _, m := range got.Messages {
			numbers[*m.Body] = m.Attributes["SequenceNumber"]
			_, err := client.DeleteMessage(w.Context(),
				&sqs.DeleteMessageInput{QueueUrl: drill.URL(queue), ReceiptHandle: m.ReceiptHandle})
			require.NoError(w, err)
		}
	}
}

// exchange sends to several groups of the queue, and publishes to the topic. Senders and consumers must agree.
func (w *sequenceWatcher) exchange() {
	w.Helper()
	sent := map[string]string{}
	for group := range 8 {
		w.sent++
		body := fmt.Sprint(w.sent)
		answer, err := w.Client([2]string{"any", "any"}).SendMessage(w.Context(), &sqs.SendMessageInput{
			QueueUrl: drill.URL("q.fifo"), MessageBody: &body, MessageGroupId: aws.String(fmt.Sprint("g", group))})
		require.NoError(w, err)
		w.note(fmt.Sprint("g", group), *answer.SequenceNumber)
		sent[body] = *answer.SequenceNumber
	}
	require.Equal(w, sent, w.drain("q.fifo"))

	said := w.Run(fmt.Sprint("topic publish t.fifo --group g ", w.sent))
	w.note("topic", regexp.MustCompile(`\d{20}`).FindString(said))
	delivered := w.drain("subscriber.fifo")
	require.Len(w, delivered, 1)
	for body, number := range delivered {
		var envelope struct{ SequenceNumber string }
		require.NoError(w, json.Unmarshal([]byte(body), &envelope))
		require.Equal(w, w.last["topic"], envelope.SequenceNumber)
		w.note("subscriber", number)
	}
}

func (w *sequenceWatcher) grow() {
	for range 3 {
		w.Run("queue grow q.fifo")
		w.exchange()
	}
}

func TestSequenceNumbersContinueAboveThoseOfEveryLostCluster(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const fifo = " -a ContentBasedDeduplication=true"
		w := &sequenceWatcher{Drill: d, last: map[string]string{}}
		d.Write("words", "correct horse")
		d.Start("alone", "dev --data data --slots 1")
		d.AwaitCommand("queue create q.fifo -a DeduplicationScope=messageGroup -a ChasquiPartitions=2" + fifo)
		d.Run("queue create subscriber.fifo" + fifo)
		d.Run("topic create t.fifo" + fifo)
		d.Run("topic subscribe t.fifo subscriber.fifo")
		d.Run("keyring set-passphrase data/keyring --passphrase words")
		w.exchange()
		time.Sleep(drill.Step)
		d.Run("backup first")
		w.grow()

		d.AloneWithBackups("data", "--adopt-dev")
		w.exchange()
		time.Sleep(drill.Step)
		d.Run("backup second")
		backups := []string{"first", "first", "second"}
		if testing.Short() {
			backups = backups[:1]
		}
		for _, backup := range backups {
			w.grow()
			emptyMachine(d, "--auth off")
			d.Run("restore " + backup + " --take-over --early --passphrase words")
			w.exchange()
		}

		d.Run("topic unsubscribe t.fifo subscriber.fifo")
		d.Run("topic subscribe t.fifo subscriber.fifo") // which must number the messages as the restored topic does
		time.Sleep(drill.Step)
		w.exchange()
	})
}
