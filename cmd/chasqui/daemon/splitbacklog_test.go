//go:build unix

package daemon_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/cmd/chasqui/drill"
)

// The backlog is larger than what the last release could reload for a split.
func TestAFIFOQueueWithABacklogOnTheDiskIsSplit(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		const groups, bodyBytes = 8, 256 << 10
		const messages = 5 * budget.WaitingBytes / bodyBytes
		d.Dev("")
		d.AwaitCommand("queue create q.fifo -a DeduplicationScope=messageGroup")
		client := d.Client([2]string{"any", "any"})
		send := func(from, to int) {
			for i := from; i < to; i++ {
				_, err := client.SendMessage(d.Context(), &sqs.SendMessageInput{
					QueueUrl:               drill.URL("q.fifo"),
					MessageBody:            aws.String(fmt.Sprintf("%-*d", bodyBytes, i)),
					MessageGroupId:         aws.String(strconv.Itoa(i % groups)),
					MessageDeduplicationId: aws.String(strconv.Itoa(i)),
				})
				require.NoError(d, err)
			}
		}
		send(0, messages)
		d.Run("queue grow q.fifo --partition 0")
		send(messages, messages+groups)

		var received [groups]int
		for range messages + groups {
			response, err := client.ReceiveMessage(d.Context(),
				&sqs.ReceiveMessageInput{QueueUrl: drill.URL("q.fifo"), WaitTimeSeconds: 20})
			require.NoError(d, err)
			require.Len(d, response.Messages, 1)
			i, err := strconv.Atoi(strings.TrimSpace(*response.Messages[0].Body))
			require.NoError(d, err)
			require.Equal(d, received[i%groups], i/groups, "the order of a message group")
			received[i%groups]++
			_, err = client.DeleteMessage(d.Context(),
				&sqs.DeleteMessageInput{QueueUrl: drill.URL("q.fifo"), ReceiptHandle: response.Messages[0].ReceiptHandle})
			require.NoError(d, err)
		}
	})
}
