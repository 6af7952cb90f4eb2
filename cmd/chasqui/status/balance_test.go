//go:build unix

package status_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/drill"
)

func TestTheBalanceSaysWhereMessagesWent(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for _, command := range []string{
			"queue create q --dlq dead --max-receives 1 -a MessageRetentionPeriod=60", "msg send q a",
			"msg receive q --visibility 0s", "msg receive q --wait 1s", "dlq redrive dead", "msg receive q --delete",
			"msg send q b c d", "queue purge q --yes", "msg send q e f", "msg receive q -n 1",
			"queue create f.fifo " + drill.ByContent, "msg send f.fifo a a a --group g",
			"queue create once -a ChasquiDelivery=atMostOnce", "msg send once a", "msg receive once",
		} {
			d.Run(command)
		}
		time.Sleep(2 * time.Minute)
		d.Restart("dev", "")
		d.AwaitCommand("queue show q")
		entries := []types.SendMessageBatchRequestEntry{
			{Id: new("good"), MessageBody: new("g")}, {Id: new("bad"), MessageBody: new("\x00")},
		}
		_, err := d.SQS.SendMessageBatch(d.Context(), &sqs.SendMessageBatchInput{QueueUrl: drill.URL("q"), Entries: entries})
		require.NoError(d, err)
		_, err = d.SQS.SendMessageBatch(d.Context(),
			&sqs.SendMessageBatchInput{QueueUrl: drill.URL("f.fifo"), Entries: entries})
		require.ErrorContains(d, err, "MessageGroupId")
		time.Sleep(2 * drill.Step)
		for name, want := range map[string]partitions.Balance{
			"q":      {Refused: 1, Accepted: 7, MovedIn: 1, Deleted: 1, Dead: 1, Expired: 2, Purged: 3, Waiting: 1},
			"dead":   {MovedIn: 1, MovedOut: 1},
			"f.fifo": {Refused: 2, Accepted: 3, Deduplicated: 2, Waiting: 1},
			"once":   {Accepted: 1, Deleted: 1},
		} {
			var shown struct{ Balance partitions.Balance }
			require.NoError(d, json.Unmarshal([]byte(d.Run("queue show -o json "+name)), &shown))
			require.Equal(d, want, shown.Balance, name)
		}
		require.Regexp(d, `- purged +3\n= waiting +1`, d.Run("queue show q"))
		require.Contains(d, d.AdminPage("/console/api/queue?whole=1&name=q&account="+drill.Account), `\"purged\":3`)
	})
}

func capNear(d *drill.Drill) {
	const set = "account set " + drill.Account
	d.Dev("--auth on")
	d.Run("queue create q")
	require.Contains(d, d.Run(set+" --queue ordres --queue-bytes 1KiB"), "no such queue: ordres")
	require.NotContains(d, d.Run(set+" --queue q --queue-bytes 64KiB"), "warning")
	time.Sleep(drill.Step)
	require.Regexp(d, `ChasquiStoredBytesCap +65536`, d.Run("queue show q"))
	large := strings.Repeat("x", 60_000)
	d.Run("msg send q " + large)
	d.Appears()
	d.Says("the queue stores 91 % of its cap of 64KiB")
	require.Contains(d, d.Run("queue ls --counts"), "/64KiB")
	require.Regexp(d, `chasqui_queue_cap_bytes{.*"q".*} 65536`, d.AdminPage("/metrics/queues"))

	d.Run(set + " --queue q --queue-bytes 1")
	d.Run(set + " --bytes 128KiB")
	d.Run("topic create t")
	d.Run("topic subscribe t q --raw")
	time.Sleep(drill.Step)
	d.Run("topic publish t " + large)
	d.Appears()
	require.Regexp(d, `(?s)the account stores 9\d %.*subscription t:\S+ stores 4\d % of its account's cap`,
		d.Run("status"))
	d.Follow("topic show", "t")
	d.Follow("account set", drill.Account+" --bytes 1GiB")
	d.Ends()
}

func TestAWorkerThatExtendsItsTimeoutRaisesNoAlarm(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q")
		d.Run("msg send q a b c d e")
		for _, beats := range []int{1, 1, 1, 9} {
			got, err := d.SQS.ReceiveMessage(d.Context(), &sqs.ReceiveMessageInput{QueueUrl: drill.URL("q")})
			require.NoError(d, err)
			handle := got.Messages[0].ReceiptHandle
			for range beats {
				time.Sleep(11 * time.Second)
				_, err = d.SQS.ChangeMessageVisibility(d.Context(),
					&sqs.ChangeMessageVisibilityInput{QueueUrl: drill.URL("q"), ReceiptHandle: handle, VisibilityTimeout: 30})
				require.NoError(d, err)
			}
			require.Regexp(d, "^All is well", d.Run("status"))
			require.Contains(d, d.Run("queue show q"), "1 consumer ")
			_, err = d.SQS.DeleteMessage(d.Context(), &sqs.DeleteMessageInput{QueueUrl: drill.URL("q"), ReceiptHandle: handle})
			require.NoError(d, err)
		}
		require.Regexp(d, "^All is well", d.Run("status"))
		time.Sleep(time.Minute)
		require.Regexp(d, "^q: its consumer stopped", d.Run("status"))
	})
}

func TestTheAdviceForASlowPushNamesItsTimeout(t *testing.T) {
	drill.Run(t, "delivery-fails", func(d *drill.Drill) {
		d.Dev("")
		d.Application("127.0.0.9:80", nil, func(http.ResponseWriter, *http.Request) { time.Sleep(3 * time.Second) })
		d.Run("queue create q -a ChasquiPushUrl=http://127.0.0.9/ -a ChasquiPushTimeout=1")
		d.Run("msg send q m")
		d.Appears()
		d.Run("queue set q " + d.Says("ChasquiPushTimeout") + "=10")
		d.Ends()
	})
}

func TestTheAdviceForADeletedDeadLetterQueueRestoresIt(t *testing.T) {
	drill.Run(t, "dead-letter-queue-missing", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q --dlq dead --max-receives 1 -a VisibilityTimeout=1")
		d.Run("queue delete dead --yes")
		d.Run("msg send q bad")
		d.Consume("q", 1, func(string) bool { return false })
		d.Appears()
		d.Follow("queue restore", "dead")
		d.Ends()
		require.Contains(d, d.Run("msg peek dead"), "bad")
	})
}
