//go:build unix

package export_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/peek"
)

type exportedLine struct {
	peek.Message
	ReadBy []string `json:"read_by"`
}

// exportQueue runs "chasqui export" for one queue, and returns its standard output, as text and decoded.
func exportQueue(d *drill.Drill, backup, flags string) (text string, lines []exportedLine) {
	d.Helper()
	var out, summary bytes.Buffer
	require.NoError(d, d.Execute(d.Context(), "export "+backup+" - "+flags, &out, &summary), "%s", &summary)
	for line := range strings.Lines(out.String()) {
		lines = append(lines, exportedLine{})
		require.NoError(d, json.Unmarshal([]byte(line), &lines[len(lines)-1]), line)
	}
	return out.String(), lines
}

func bodiesOf(lines []exportedLine) (bodies []string) {
	for _, line := range lines {
		bodies = append(bodies, line.Body)
	}
	return bodies
}

// startEmpty replaces the single machine by one without data.
func startEmpty(d *drill.Drill, flags string) {
	d.Stop("alone")
	require.NoError(d, os.RemoveAll("data"))
	d.AloneWithBackups("data", flags)
	d.SQS = d.Client([2]string{"any", "any"})
}

func TestAQueueOfABackupIsSentToAnotherCluster(t *testing.T) {
	const messages, groups = 2000, 7
	payment := func(i int) types.SendMessageBatchRequestEntry {
		return types.SendMessageBatchRequestEntry{
			Id:                     aws.String(fmt.Sprint(i)),
			MessageBody:            aws.String(fmt.Sprintf("%d \"<ü>\"\r\n%s", i, strings.Repeat("compressed ", 300))),
			MessageGroupId:         aws.String(fmt.Sprint("customer-", i%groups)),
			MessageDeduplicationId: aws.String(fmt.Sprint(i)),
			MessageAttributes: map[string]types.MessageAttributeValue{
				"cents":   {DataType: aws.String("Number.int"), StringValue: aws.String(fmt.Sprint(i))},
				"receipt": {DataType: aws.String("Binary.pdf"), BinaryValue: []byte{0, 0xff, '\n', byte(i)}},
			},
		}
	}
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("words", "correct horse\n")
		d.Write("wrong", "battery staple\n")
		startEmpty(d, "--max-memory 4MiB")
		d.Run("keyring set-passphrase data/keyring --passphrase words")
		d.Run("queue create payments.fifo -a ChasquiPartitions=2 -a DeduplicationScope=messageGroup")
		for i := 0; i < messages; i += 10 {
			batch := &sqs.SendMessageBatchInput{QueueUrl: drill.URL("payments.fifo")}
			for j := range 10 {
				batch.Entries = append(batch.Entries, payment(i+j))
			}
			sent, err := d.SQS.SendMessageBatch(d.Context(), batch)
			require.NoError(d, err)
			require.Empty(d, sent.Failed)
			time.Sleep(50 * time.Millisecond) // the host writes messages to its disk meanwhile
		}
		d.EachFile("data/snapshots/*/*.runs", func(string) error { return nil }) // it fails unless some are on disk
		d.Run("msg receive payments.fifo")                                       // it stays in flight
		d.Run("msg send steady other")
		d.Run("backup backups --keep 1")
		withLocalKeyring, _ := exportQueue(d, "backups", "--queue payments.fifo")
		d.Stop("alone")
		require.NoError(d, os.Rename("data/keyring", "old-keyring"))

		require.Contains(d, d.Said("export backups - --queue payments.fifo"), "give its --passphrase")
		require.Contains(d, d.Said("export backups - --queue steady --passphrase wrong"), "the passphrase is wrong")
		require.Contains(d, d.Rejects(cli.ExitNotFound, "export backups - --queue none --passphrase words"), "no queue none")
		text, _ := exportQueue(d, "backups", "--queue payments.fifo --passphrase words")
		require.Equal(d, withLocalKeyring, text)
		d.Run("export backups all --keyring old-keyring")
		require.Equal(d, text, d.Read("all/000000000000/payments.fifo.jsonl"))
		require.Contains(d, d.Read("all/000000000000/steady.jsonl"), `"body":"other"`)

		startEmpty(d, "")
		require.Contains(d, d.Said("export backups - --queue steady"), "signature does not match the keyring")
		d.Run("queue apply all/000000000000/queues.yaml")
		d.Run("msg send payments.fifo --exported < all/000000000000/payments.fifo.jsonl")
		next := map[string]int{} // how many messages of each group have come
		for received := 0; received < messages; {
			got, err := d.SQS.ReceiveMessage(d.Context(), &sqs.ReceiveMessageInput{
				QueueUrl: drill.URL("payments.fifo"), MaxNumberOfMessages: 10, WaitTimeSeconds: 5,
				MessageAttributeNames:       []string{"All"},
				MessageSystemAttributeNames: []types.MessageSystemAttributeName{"MessageGroupId"},
			})
			require.NoError(d, err)
			require.NotEmpty(d, got.Messages)
			done := &sqs.DeleteMessageBatchInput{QueueUrl: drill.URL("payments.fifo")}
			for _, m := range got.Messages {
				group := m.Attributes["MessageGroupId"]
				want := payment(next[group]*groups + int(group[len(group)-1]-'0'))
				require.Equal(d, *want.MessageBody, *m.Body)
				require.Equal(d, want.MessageAttributes, m.MessageAttributes)
				next[group]++
				received++
				entry := types.DeleteMessageBatchRequestEntry{Id: want.Id, ReceiptHandle: m.ReceiptHandle}
				done.Entries = append(done.Entries, entry)
			}
			_, err = d.SQS.DeleteMessageBatch(d.Context(), done)
			require.NoError(d, err)
		}
		require.Equal(d, messages, strings.Count(text, "\n"))
	})
}

func TestEachKindOfQueueIsReadFromABackup(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startEmpty(d, "")
		d.Run("queue create fast -a ChasquiReplication=leaderless")
		d.Run("msg send fast quick")
		d.Run("queue create reminders -a ChasquiMaximumDelay=86400")
		d.Run("msg send reminders later --delay 5h")
		d.Run("schedule create nightly --cron '0 3 * * *' --queue reminders tidy")
		d.Run("queue create sales -a ChasquiRetention=log")
		d.Run("queue create billing -a ChasquiLog=sales")
		d.Run("msg send sales one")
		d.Run("msg receive billing")
		d.Run("msg receive sales")
		d.Run("msg send sales two")
		d.Run("backup monday")
		d.Stop("alone")

		_, lines := exportQueue(d, "monday", "--queue fast")
		require.Equal(d, []string{"quick"}, bodiesOf(lines))
		_, lines = exportQueue(d, "monday", "--queue reminders")
		require.Equal(d, []string{"later", "tidy"}, bodiesOf(lines))
		require.Equal(d, "delayed", lines[0].State)
		require.InDelta(d, 5, lines[0].VisibleAt.Sub(lines[0].Sent).Hours(), 0.01)
		require.Contains(d, lines[1].Schedule, "nightly; 0 3 * * *")
		_, lines = exportQueue(d, "monday", "--queue sales")
		require.Equal(d, []string{"one", "two"}, bodiesOf(lines), "the message in flight is also in the log")
		require.Equal(d, [][]string{{"billing"}, nil}, [][]string{lines[0].ReadBy, lines[1].ReadBy})
		require.Regexp(d, `"body":"one"(?s:.*)export of the log sales`, d.Run("export monday - --queue billing"))
		d.Run("export monday empty --queue steady")
		require.Empty(d, d.Read("empty/000000000000/steady.jsonl"))

		_, lines = exportQueue(d, "data", "--queue fast")
		require.Equal(d, []string{"quick"}, bodiesOf(lines), "--queue also selects from a stopped host")
	})
}

func TestAnExportSaysThatItLeavesOutKeptMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startEmpty(d, "")
		d.Run("queue create pay -a ChasquiKeepDeleted=1h -a ChasquiPartitions=2")
		d.Run("msg send pay one two three")
		d.Run("queue purge pay --yes")
		d.Run("msg send steady waiting")
		d.Run("backup monday")
		d.Stop("alone")

		for _, source := range []string{"monday", "data"} {
			require.Regexp(d, `pay +0 +3 (?s:.*)left out 3 deleted messages`, d.Said("export "+source+" of-"+source))
			require.Regexp(d, `"kept": ?3`, d.Said("export "+source+" - --queue pay -o json"))
			err := d.Execute(d.Context(), "export "+source+" - --queue pay", io.Discard, io.Discard)
			require.ErrorIs(d, err, cli.Reported(cli.ExitIncomplete))
			require.NotContains(d, d.Run("export "+source+" - --queue steady"), "left out")
		}
	})
}

func TestADamagedBackupIsExportedAsFarAsItIsIntact(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startEmpty(d, "")
		d.Run("queue create sales -a ChasquiRetention=log")
		d.Run("msg send sales lost")
		d.Run("msg send steady intact")
		d.Run("backup monday")
		d.EachFile("monday/*-log-*", func(name string) error { return os.Truncate(name, 10) })

		require.Regexp(d, `sales: read .*damaged`, d.Said("export monday all"))
		require.Contains(d, d.Read("all/000000000000/steady.jsonl"), "intact")
		d.Rejects(cli.ExitFailed, "export monday - --queue sales")
		d.Run("export monday - --queue steady")
		require.NoError(d, os.Remove(filepath.Join("monday", "manifest.json")))
		require.Contains(d, d.Said("export monday - --queue steady"), "the backup was interrupted")
	})
}

func TestAKeyServiceDecryptsTheMessagesOfABackup(t *testing.T) {
	const kms = " --kms alias/k=http://127.0.0.9:8200/v1/transit/keys/k"
	drill.Run(t, "", func(d *drill.Drill) {
		d.Application("127.0.0.9:8200", nil, func(w http.ResponseWriter, r *http.Request) {
			var asked struct{ Plaintext, Ciphertext string }
			if json.NewDecoder(r.Body).Decode(&asked) == nil {
				fmt.Fprintf(w, `{"data":{"ciphertext":%q,"plaintext":%q}}`, asked.Plaintext, asked.Ciphertext)
			}
		})
		startEmpty(d, kms)
		d.Run("queue create bills -a KmsMasterKeyId=alias/k")
		d.Run("msg send bills secret")
		d.Run("backup monday")
		d.Stop("alone")

		require.Contains(d, d.Said("export monday - --queue bills"), "No key named alias/k")
		_, lines := exportQueue(d, "monday", "--queue bills"+kms)
		require.Equal(d, []string{"secret"}, bodiesOf(lines))
	})
}
