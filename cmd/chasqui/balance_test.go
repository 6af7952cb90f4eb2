//go:build unix

package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/backend/partitions"
)

// adminPage returns a page at the admin address of "chasqui dev".
func (d *drill) adminPage(path string) string {
	request, err := http.NewRequest(http.MethodGet, "http://127.0.0.1:9325"+path, nil)
	require.NoError(d, err)
	request.Header.Set("Chasqui-Console", "1")
	response, err := d.browser().Do(request)
	require.NoError(d, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	require.NoError(d, err)
	return string(page)
}

func TestTheBalanceSaysWhereMessagesWent(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		for _, command := range []string{
			"queue create q --dlq dead --max-receives 1 -a MessageRetentionPeriod=60", "msg send q a",
			"msg receive q --visibility 0s", "msg receive q --wait 1s", "dlq redrive dead", "msg receive q --delete",
			"msg send q b c d", "queue purge q --yes", "msg send q e f", "msg receive q -n 1",
			"queue create f.fifo " + byContent, "msg send f.fifo a a a --group g",
			"queue create once -a ChasquiDelivery=atMostOnce", "msg send once a", "msg receive once",
		} {
			d.run(command)
		}
		time.Sleep(2 * time.Minute)
		d.restart("dev", "")
		d.awaitCommand("queue show q")
		entries := []types.SendMessageBatchRequestEntry{
			{Id: new("good"), MessageBody: new("g")}, {Id: new("bad"), MessageBody: new("\x00")},
		}
		_, err := d.sqs.SendMessageBatch(d.Context(), &sqs.SendMessageBatchInput{QueueUrl: drillURL("q"), Entries: entries})
		require.NoError(d, err)
		_, err = d.sqs.SendMessageBatch(d.Context(),
			&sqs.SendMessageBatchInput{QueueUrl: drillURL("f.fifo"), Entries: entries})
		require.ErrorContains(d, err, "MessageGroupId")
		time.Sleep(2 * drillStep)
		for name, want := range map[string]partitions.Balance{
			"q":      {Refused: 1, Accepted: 7, MovedIn: 1, Deleted: 1, Dead: 1, Expired: 2, Purged: 3, Waiting: 1},
			"dead":   {MovedIn: 1, MovedOut: 1},
			"f.fifo": {Refused: 2, Accepted: 3, Deduplicated: 2, Waiting: 1},
			"once":   {Accepted: 1, Deleted: 1},
		} {
			var shown struct{ Balance partitions.Balance }
			require.NoError(d, json.Unmarshal([]byte(d.run("queue show -o json "+name)), &shown))
			require.Equal(d, want, shown.Balance, name)
		}
		require.Regexp(d, `- purged +3\n= waiting +1`, d.run("queue show q"))
		require.Contains(d, d.adminPage("/console/api/queue?whole=1&name=q&account="+account), `\"purged\":3`)
	})
}

func capNear(d *drill) {
	const set = "account set " + account
	d.dev("--auth on")
	d.run("queue create q")
	require.Contains(d, d.run(set+" --queue ordres --queue-bytes 1KiB"), "no such queue: ordres")
	require.NotContains(d, d.run(set+" --queue q --queue-bytes 64KiB"), "warning")
	time.Sleep(drillStep)
	require.Regexp(d, `ChasquiStoredBytesCap +65536`, d.run("queue show q"))
	large := strings.Repeat("x", 60_000)
	d.run("msg send q " + large)
	d.appears()
	d.says("the queue stores 91 % of its cap of 64KiB")
	require.Contains(d, d.run("queue ls --counts"), "/64KiB")
	require.Regexp(d, `chasqui_queue_cap_bytes{.*"q".*} 65536`, d.adminPage("/metrics/queues"))

	d.run(set + " --queue q --queue-bytes 1")
	d.run(set + " --bytes 128KiB")
	d.run("topic create t")
	d.run("topic subscribe t q --raw")
	time.Sleep(drillStep)
	d.run("topic publish t " + large)
	d.appears()
	require.Regexp(d, `(?s)the account stores 9\d %.*subscription t:\S+ stores 4\d % of its account's cap`,
		d.run("status"))
	d.follow("topic show", "t")
	d.follow("account set", account+" --bytes 1GiB")
	d.ends()
}

func TestAWorkerThatExtendsItsTimeoutRaisesNoAlarm(t *testing.T) {
	skipLongDrill(t)
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("queue create q")
		d.run("msg send q a b c d e")
		for _, beats := range []int{1, 1, 1, 9} {
			got, err := d.sqs.ReceiveMessage(d.Context(), &sqs.ReceiveMessageInput{QueueUrl: drillURL("q")})
			require.NoError(d, err)
			handle := got.Messages[0].ReceiptHandle
			for range beats {
				time.Sleep(11 * time.Second)
				_, err = d.sqs.ChangeMessageVisibility(d.Context(),
					&sqs.ChangeMessageVisibilityInput{QueueUrl: drillURL("q"), ReceiptHandle: handle, VisibilityTimeout: 30})
				require.NoError(d, err)
			}
			require.Regexp(d, "^All is well", d.run("status"))
			require.Contains(d, d.run("queue show q"), "1 consumer ")
			_, err = d.sqs.DeleteMessage(d.Context(), &sqs.DeleteMessageInput{QueueUrl: drillURL("q"), ReceiptHandle: handle})
			require.NoError(d, err)
		}
		require.Regexp(d, "^All is well", d.run("status"))
		time.Sleep(time.Minute)
		require.Regexp(d, "^q: its consumer stopped", d.run("status"))
	})
}

func TestTheAdviceForASlowPushNamesItsTimeout(t *testing.T) {
	runDrill(t, "delivery-fails", func(d *drill) {
		d.dev("")
		d.application("127.0.0.9:80", nil, func(http.ResponseWriter, *http.Request) { time.Sleep(3 * time.Second) })
		d.run("queue create q -a ChasquiPushUrl=http://127.0.0.9/ -a ChasquiPushTimeout=1")
		d.run("msg send q m")
		d.appears()
		d.run("queue set q " + d.says("ChasquiPushTimeout") + "=10")
		d.ends()
	})
}

func TestTheAdviceForADeletedDeadLetterQueueRestoresIt(t *testing.T) {
	runDrill(t, "delivery-waits", func(d *drill) {
		d.dev("")
		d.run("queue create q --dlq dead --max-receives 1 -a VisibilityTimeout=1")
		d.run("queue delete dead")
		d.run("msg send q bad")
		d.consume("q", 1, func(string) bool { return false })
		d.appears()
		d.follow("queue restore", "dead")
		d.ends()
		require.Contains(d, d.run("msg peek dead"), "bad")
	})
}
