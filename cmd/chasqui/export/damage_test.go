//go:build unix

package export_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/metadata/server"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
)

type rescuedMessage struct {
	ID, Body       string
	MayBeDuplicate bool `json:"may_be_duplicate"`
}

// rescue exports a data directory. It returns the messages by their IDs, and the exit code.
func rescue(d *drill.Drill, data string) (messages map[string]rescuedMessage, code int) {
	to := d.TempDir()
	err := d.Execute(d.Context(), "export "+data+" "+to, io.Discard, io.Discard)
	if err != nil {
		var reported cli.Reported
		require.ErrorAs(d, err, &reported)
		code = int(reported)
	}
	names, err := filepath.Glob(to + "/*/*.jsonl")
	require.NoError(d, err)
	messages = map[string]rescuedMessage{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(d, err)
		for line := range bytes.Lines(text) {
			var m rescuedMessage
			require.NoError(d, json.Unmarshal(line, &m))
			require.NotContains(d, messages, m.ID)
			messages[m.ID] = m
		}
	}
	return messages, code
}

// sendAndDelete uses queues of all kinds at random, and returns the bodies of all sent messages by their IDs.
func sendAndDelete(d *drill.Drill, rng *rand.Rand, steps int) map[string]string {
	queues := []string{"plain", "ordered.fifo", "loose", "late"}
	d.AwaitCommand("queue create plain")
	d.Run("queue create ordered.fifo")
	d.Run("queue create loose -a ChasquiReplication=leaderless")
	client, sent := d.Client(drill.KeyIn(d.Run("context env"))), map[string]string{}
	for step := range steps {
		if step == steps/2 {
			d.Run("queue create late")
		}
		queue := queues[rng.IntN(len(queues)-1+2*step/steps)]
		if rng.IntN(4) > 0 {
			body := fmt.Sprint(step, strings.Repeat("x", rng.IntN(6000)))
			send := &sqs.SendMessageInput{QueueUrl: drill.URL(queue), MessageBody: &body}
			if queue == "ordered.fifo" {
				send.MessageGroupId, send.MessageDeduplicationId = aws.String(fmt.Sprint(step%9)), aws.String(fmt.Sprint(step))
			}
			out, err := client.SendMessage(d.Context(), send)
			require.NoError(d, err)
			sent[*out.MessageId] = body
			continue
		}
		got, err := client.ReceiveMessage(d.Context(),
			&sqs.ReceiveMessageInput{QueueUrl: drill.URL(queue), MaxNumberOfMessages: 3})
		require.NoError(d, err)
		for _, m := range got.Messages[min(len(got.Messages), rng.IntN(2)):] {
			_, err := client.DeleteMessage(d.Context(),
				&sqs.DeleteMessageInput{QueueUrl: drill.URL(queue), ReceiptHandle: m.ReceiptHandle})
			require.NoError(d, err)
		}
	}
	time.Sleep(time.Second)
	return sent
}

const journalBlock = 4096

// journalWrites returns the start and the end of each frame in a journal segment.
func journalWrites(segment []byte) (writes [][2]int) {
	for at := 0; at < len(segment); at += journalBlock {
		if bytes.HasPrefix(segment[at:], []byte("CHQF")) {
			writes = append(writes, [2]int{at, at + 48 + int(binary.LittleEndian.Uint32(segment[at+36:]))})
		}
	}
	return writes
}

// damageJournal damages one segment in a way that a seed selects. It returns the bytes of the writes that it has hit.
func damageJournal(d *drill.Drill, data string, seed uint64) (hit []byte) {
	rng := rand.New(rand.NewPCG(seed, 2))
	names, err := filepath.Glob(data + "/journal/*.wal")
	require.NoError(d, err)
	require.Greater(d, len(names), 3)
	name := names[rng.IntN(len(names)-1)] // the last one is the spare
	before, err := os.ReadFile(name)
	require.NoError(d, err)
	writes, after := journalWrites(before), bytes.Clone(before)
	write := writes[rng.IntN(len(writes))]
	at := write[0] + rng.IntN(write[1]-write[0])
	switch seed % 4 {
	case 0:
		after[at] ^= 1 << rng.IntN(8)
	case 1:
		clear(after[at/journalBlock*journalBlock:][:journalBlock])
	case 2:
		after = after[:at]
	case 3:
		after = nil
	}
	require.NoError(d, os.Remove(name))
	if after != nil {
		require.NoError(d, os.WriteFile(name, after, 0o600))
	}
	for _, w := range writes {
		if w[1] > len(after) || !bytes.Equal(before[w[0]:w[1]], after[w[0]:w[1]]) {
			hit = append(hit, before[w[0]:w[1]]...)
		}
	}
	return hit
}

func copyOf(d *drill.Drill, data string) string {
	copied := d.TempDir()
	require.NoError(d, os.CopyFS(copied, os.DirFS(data)))
	return copied
}

// requireRescued compares the export of a damaged directory with that of the intact one.
func requireRescued(d *drill.Drill, got, intact map[string]rescuedMessage, sent map[string]string, hit []byte,
	what any) {
	for id, m := range got {
		require.Equal(d, sent[id], m.Body, "%v: message %s is invented or corrupt", what, id)
		_, remains := intact[id]
		require.True(d, remains || m.MayBeDuplicate, "%v: the deleted message %s is not marked", what, id)
	}
	for id := range intact {
		raw, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
		require.NoError(d, err)
		_, rescued := got[id]
		require.True(d, rescued || bytes.Contains(hit, raw), "%v: message %s is in an intact write", what, id)
	}
}

// wrappedDataKey returns the key that encrypts the messages, as the journal stores it.
func wrappedDataKey(d *drill.Drill, data string) []byte {
	stopped, err := replication.OpenStopped(nodetest.RealHostIn(d.T, "reader", data), datadir.Journal, datadir.Snapshots)
	require.NoError(d, err)
	defer func() { require.NoError(d, stopped.Close()) }()
	found, _, err := server.ReadStopped(stopped)
	require.NoError(d, err)
	return found.DataKeys(drill.Account)[0].Wrapped
}

const aloneForExport = "serve --alone --data alone --listen 127.0.0.1:9324 --slots 1 --auth off --segment-bytes 524288"

func TestExportRescuesTheMessagesOfAllIntactWrites(t *testing.T) {
	seeds := uint64(120)
	if testing.Short() {
		seeds = 16
	}
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.Start("alone", aloneForExport)
		sent := sendAndDelete(d, rand.New(rand.NewPCG(1, 1)), 240)
		d.Stop("alone")
		intact, code := rescue(d, "alone")
		require.Zero(d, code)
		require.Less(d, len(intact), len(sent))
		key := wrappedDataKey(d, "alone")
		for seed := range seeds {
			damaged := copyOf(d, "alone")
			hit := damageJournal(d, damaged, seed)
			got, code := rescue(d, damaged)
			if bytes.Contains(hit, key) && code == cli.ExitFailed {
				require.Empty(d, got, "seed %d: nothing can be decrypted without the data key", seed)
				continue
			}
			requireRescued(d, got, intact, sent, hit, seed)
			if code != cli.ExitFailed { // only a frame's header is damaged
				require.Equal(d, intact, got, "seed %d: exit code %d", seed, code)
			}
		}

		// Each write before the data key shifts the key's ID, and may have the settings of a queue.
		first := "/journal/seg-000001.wal"
		content, err := os.ReadFile("alone" + first)
		require.NoError(d, err)
		for i, w := range journalWrites(content) {
			if w[1] > bytes.Index(content, key) {
				break
			}
			damaged := copyOf(d, "alone")
			zeroed := slices.Concat(content[:w[0]], make([]byte, w[1]-w[0]), content[w[1]:])
			require.NoError(d, os.WriteFile(damaged+first, zeroed, 0o600))
			got, _ := rescue(d, damaged)
			requireRescued(d, got, intact, sent, nil, fmt.Sprint("write ", i))
		}
	})
}

func TestExportReadsAroundDamagedSnapshots(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_DATA", "alone")
		d.Start("alone", aloneForExport+" --snapshot-entries 40 --trailing-bytes 0")
		sent := sendAndDelete(d, rand.New(rand.NewPCG(2, 1)), 80)
		time.Sleep(5 * time.Second) // for the snapshot
		last, err := d.Client(drill.KeyIn(d.Run("context env"))).SendMessage(d.Context(),
			&sqs.SendMessageInput{QueueUrl: drill.URL("plain"), MessageBody: aws.String("last")})
		require.NoError(d, err)
		sent[*last.MessageId] = "last"
		d.Stop("alone")
		intact, _ := rescue(d, "alone")

		d.EachFile("alone/snapshots/group-1/*.snap", func(name string) error { return os.Truncate(name, 100) })
		got, code := rescue(d, "alone")
		require.Equal(d, cli.ExitFailed, code)
		require.Equal(d, "last", got[*last.MessageId].Body)
		maps.DeleteFunc(intact, func(id string, _ rescuedMessage) bool { return got[id].ID == "" })
		requireRescued(d, got, intact, sent, nil, "no snapshot")
	})
}
