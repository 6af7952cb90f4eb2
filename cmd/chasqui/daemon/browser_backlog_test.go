//go:build unix

package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest/browsertest"
)

// TestTheConsoleWorksOnALongDeadLetterQueue has four times as many dead letters as a host keeps in memory, and a
// restart, after which it has no history of them.
func TestTheConsoleWorksOnALongDeadLetterQueue(t *testing.T) {
	const length, latest = 8000, 1000
	const orderID = "0b9f6c1e-7d52-4a38-9c41-5e2f8a6d3b70"
	v := &visitor{T: t, tab: browsertest.Start(t), downloads: t.TempDir()}
	dev := drill.DevOf(t, "--slots=2", "--auth=on", "--admin="+drill.FreeAddress(t))
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	drill.MustRun(t, "queue create orders --dlq dead --max-receives 1")
	ids := sendAll(t, system, "dead", length, func(i int) string {
		cause, order := "timeout", fmt.Sprint(i)
		if i >= length-latest {
			cause = "declined"
		}
		if i == length/2 {
			order = orderID
		}
		padding := strings.Repeat(fmt.Sprintf("%08d", i), 1024)
		return fmt.Sprintf(`{"order":%q,"currency":"CHF","error":%q,"padding":%q}`, order, cause, padding)
	})
	system.Stop()
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	v.enter(strings.TrimSpace(drill.MustRun(t, "console")))
	v.do("settle()")

	const page = "queues/" + drill.Account + "/dead"
	for i := 0; i < length; i += length/8 - 1 {
		v.do("visitAndSee(%q, %q)", page+"/"+ids[i], fmt.Sprintf(`"order": "%d"`, i))
	}
	v.do("visitAndSee(%q, %q)", page+"/0.1."+ids[5000], `"order": "5000"`) // an address that is no longer valid
	v.do("visitAndSee(%q, %q)", page+"/"+orderID, "The whole queue was searched, and the message is not in dead")
	for text, found := range map[string]string{ids[7000]: "7000", orderID: orderID, "order=6543": "6543"} {
		said := v.do("search(%q, %q)", page, text)
		require.Regexp(t, `(?s)1 message with .*The whole queue was searched.*"order":"`+found+`"`, said)
	}
	v.do("visit(%q).then(() => one('a[download]').click())", page)
	require.Eventually(t, func() bool {
		saved, _ := os.ReadFile(filepath.Join(v.downloads, "dead.jsonl")) // missing until it is whole
		return strings.Count(string(saved), "\n") == length
	}, drill.Patience, time.Second, "Download")

	v.do("visitAndSee(%q, %q)", "dead-letters/"+drill.Account+"/dead", "error: declined")
	require.NotContains(t, v.do("one('main').innerText"), "timeout")

	v.use("queues/dead/"+ids[4100], "Delete…", "", "Deleted")
	v.use("queues/dead/"+ids[4200], "Edit and send back…", "", "1 message sent back")
	v.do("visitAndSee(%q, %q)", "queues/"+drill.Account+"/orders/"+ids[4200], `"order": "4200"`) // it is not a copy
	v.use("queues/dead/"+ids[4300], "Edit and send back…", "body: 'mended'", "1 message sent back")
	v.use("dead-letters/dead", "Send back selected", "", "500 messages sent back")
	v.use("dead-letters/dead", "Change value…", "value: 'EUR', most: 'all'", "7,497 messages sent back.$")
	v.shows("queue show dead", `ApproximateNumberOfMessages +0\n`)
	v.shows("queue show orders", `ApproximateNumberOfMessages +7999\n`)
	said := v.do("search(%q, %q)", "queues/"+drill.Account+"/orders", "order=17")
	require.Regexp(t, `(?s)1 message with .*"order":"17","currency":"EUR"`, said)
}

// sendAll sends messages to a queue, and returns their IDs.
func sendAll(t *testing.T, system *drill.System, queue string, count int, body func(int) string) (ids []string) {
	t.Helper()
	url := "http://" + system.Address + "/" + drill.Account + "/" + queue
	for len(ids) < count {
		batch := &sqs.SendMessageBatchInput{QueueUrl: &url}
		for i := len(ids); i < min(len(ids)+10, count); i++ {
			entry := types.SendMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)), MessageBody: aws.String(body(i))}
			batch.Entries = append(batch.Entries, entry)
		}
		sent, err := system.SQS.SendMessageBatch(t.Context(), batch)
		require.NoError(t, err)
		require.Empty(t, sent.Failed)
		for _, entry := range sent.Successful {
			ids = append(ids, *entry.MessageId)
		}
	}
	return ids
}
