//go:build unix

package commands_test

import (
	"context"
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

func bodiesOf(messages []shownMessage) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

// consumeAll receives and deletes the messages of a queue, and returns them.
func consumeAll(d *drill.Drill, arguments string) (all []shownMessage) {
	d.Helper()
	for {
		batch := messagesOf(d, "msg receive -n 10 --delete --wait 2s "+arguments)
		if len(batch) == 0 {
			return all
		}
		all = append(all, batch...)
	}
}

const shopFile = `
queues:
  payments: {ChasquiKeepDeleted: 3d}
  audit: {}
users:
  billing: {consume: [payments]}
  shipping: {consume: [payments]}
  shop: {send: [payments]}
  support: {consume: [payments], send: [payments]}
`

func TestAReplaySelectsByTimeUserAndContent(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("shop.yaml", shopFile)
		d.Run("queue apply shop.yaml")
		// With the endpoint of the cluster's context, a command that lacks a permission would go on as an operator.
		as := func(user string) string { return keyOf(d, user) + " --endpoint http://localhost:9324" }
		billing, shipping, shop, support := as("billing"), as("shipping"), as("shop"), as("support")

		d.Run("msg send payments " + orders(0, 20) + shop)
		consumeAll(d, "payments"+billing)
		time.Sleep(4 * time.Minute)
		d.Run("msg send payments " + orders(20, 10) + shop)
		consumeAll(d, "payments"+shipping)
		d.Run("msg send payments " + orders(30, 40) + shop)
		lost := consumeAll(d, "payments"+billing)

		require.Regexp(d, `user billing at .*"n":69`, d.Run("msg peek payments --deleted --newest -n 40"+billing))
		require.Contains(d, d.Said("msg peek payments --deleted"+shop), "AccessDenied")
		require.Contains(d, d.Said("msg replay payments --yes"+billing), "sqs:sendmessage")
		const audit = "http://localhost:9324/" + drill.Account + "/audit"
		require.Contains(d, d.Said("msg replay payments --yes --to "+audit+support), "sqs:sendmessage")
		require.Contains(d, d.Said("queue purge payments --deleted --yes"+support), "sqs:setqueueattributes")
		require.Contains(d, d.Said("msg replay audit --yes"), "ChasquiKeepDeleted is not set")
		require.Contains(d, d.Run("msg replay payments --dry-run"+support), "found 70 messages")
		require.Contains(d, d.Run("msg replay payments --dry-run --until 2m"+support), "found 20 messages")
		require.Contains(d, d.Run("msg replay payments --dry-run --grep currency=CHF"+support), "found 35 messages")
		require.Contains(d, d.Run("msg replay payments --dry-run --by bill"+support), "no deleted message")

		const replay = "msg replay payments --since 2m --by billing"
		require.Contains(d, d.Rejects(cli.ExitMisused, replay+support), "would replay 40 messages; add --yes")
		require.Empty(d, messagesOf(d, "msg peek payments"))
		began := time.Now()
		require.Contains(d, d.Run(replay+" --yes --rate 10"+support), "replayed 40 messages to payments")
		require.InDelta(d, 4, time.Since(began).Seconds(), 0.5)
		require.ElementsMatch(d, lost, consumeAll(d, "payments"+billing), "the IDs must stay")

		require.Contains(d, d.Run(replay+" --yes"+support), "left out 40 messages")
		require.Empty(d, messagesOf(d, "msg peek payments"))
		d.Rejects(cli.ExitMisused, replay+" --yes --again"+support)
		time.Sleep(drill.Step)
		again := replay + " --yes --again --until " + time.Now().Format(time.RFC3339) + support
		require.Contains(d, d.Run(again), "replayed 40 messages")
		require.Len(d, consumeAll(d, "payments"+billing), 40)
		require.Contains(d, d.Run(again), "no deleted message")
	})
}

func TestTheTimesThatAPeekShowsSelectTheirMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue create q -a ChasquiKeepDeleted=1h")
		for _, body := range []string{"before", "first", "last", "after"} {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1500 * time.Millisecond)))
			d.Run("msg send q " + body)
			d.Run("msg receive q --delete")
		}
		times := regexp.MustCompile(`\d{4}-\S+Z`).FindAllString(d.Run("msg peek q --deleted"), -1) // SENT and DELETED
		between := " --since " + times[3] + " --until " + times[5]
		require.Equal(d, []string{"first", "last"}, bodiesOf(messagesOf(d, "msg peek q --deleted"+between)))
		require.Contains(d, d.Run("msg replay q --yes"+between), "replayed 2 messages")
		require.Len(d, messagesOf(d, "msg peek q --since "+times[2]+" --until "+times[2]), 1)
	})
}

func TestAReplaySaysThatSelectedMessagesAreGone(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		deleteKilobytes(d, 10)
		d.Background("erase", func(context.Context) {
			time.Sleep(3500 * time.Millisecond)
			d.Run("queue purge q --deleted --yes")
		})
		require.Contains(d, d.Rejects(cli.ExitIncomplete, "msg replay q --yes --rate 1"), "not replayed: 6 messages")
		require.Len(d, consumeAll(d, "q"), 4)
	})
}

func TestAReplayFindsAUUIDAsAMessageIDAndAsContent(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const order = "0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11"
		startQuietDev(d, "")
		d.Run("queue create q -a ChasquiKeepDeleted=1h")
		id := anID.FindString(d.Run("msg send q first"))
		d.Run("msg send q other order:" + order)
		consumeAll(d, "q")

		require.Contains(d, d.Run("msg replay q --yes --grep "+order), "replayed 1 message")
		require.Contains(d, d.Run("msg replay q --yes --grep "+id), "replayed 1 message")
		require.ElementsMatch(d, []string{"order:" + order, "first"}, bodiesOf(consumeAll(d, "q")))
	})
}

func TestAReplayRejectsMistakesBeforeItSelects(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue create q -a ChasquiKeepDeleted=1h")
		d.Run("msg send q paid")
		consumeAll(d, "q")

		for _, flag := range []string{"--grep", "--by", "--to"} {
			require.Contains(d, d.Rejects(cli.ExitMisused, "msg replay q --yes "+flag+"="), flag+" is empty")
		}
		require.Contains(d, d.Rejects(cli.ExitNotFound, "msg replay q --dry-run --to order"), "did you mean orders")
		for _, command := range []string{"msg replay q --yes", "msg peek q --deleted", "msg peek q"} {
			require.Contains(d, d.Rejects(cli.ExitMisused, command+" --since 10m --until 30m"), "later than --until")
		}
		require.Empty(d, messagesOf(d, "msg peek q"))
	})
}

func TestMessagesThatAreReplayedAgainKeepTheirPlaceInAFIFOGroup(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue create q.fifo -a ChasquiKeepDeleted=1h " + drill.ByContent)
		for _, batch := range []string{"a", "b c d", "e"} { // the first replay will end within a batch
			d.Run("msg send q.fifo --group g " + batch)
			time.Sleep(time.Second)
		}
		consumeAll(d, "q.fifo")
		d.Run("msg replay q.fifo --yes -n 3")
		require.Equal(d, []string{"a", "b", "c"}, bodiesOf(consumeAll(d, "q.fifo")))

		d.Run("msg replay q.fifo --yes --again --until " + time.Now().Format(time.RFC3339))
		require.Equal(d, []string{"a", "b", "c", "d", "e"}, bodiesOf(consumeAll(d, "q.fifo")))
	})
}

func TestAnInterruptedReplayKeepsTheOrderOfASplitFIFOQueue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const groups, perRound = 6, 20
		startSpilling(d)
		d.Run("queue create q.fifo -a DeduplicationScope=messageGroup --tag chasqui:KeepDeleted=3600 " + drill.ByContent)
		for round := range 3 {
			for group := range groups {
				d.Run(fmt.Sprintf("msg send q.fifo --group g%d %s", group, orders(1000*group+round*perRound, perRound)))
			}
			switch round {
			case 0:
				consumeAll(d, "q.fifo")
			case 1:
				d.Run("queue grow q.fifo --partition 0")
			default:
				d.Run("queue purge q.fifo --yes")
			}
		}
		d.Restart(drill.MachineA, "")
		d.AwaitCommand("msg peek q.fifo --deleted")

		d.Background("replay", func(ctx context.Context) {
			require.Error(d, d.Execute(ctx, "msg replay q.fifo --yes --rate 20", io.Discard, io.Discard))
		})
		time.Sleep(drill.Step)
		d.Stop(drill.MachineA, "replay")
		d.Restart(drill.MachineA, "")
		d.AwaitCommand("msg peek q.fifo --deleted")
		require.Regexp(d, `replayed 2\d\d messages`, d.Run("msg replay q.fifo --yes"))

		var byGroup [groups][]string
		for _, body := range bodiesOf(consumeAll(d, "q.fifo")) {
			var n int
			_, err := fmt.Sscanf(body, `{"n":%d`, &n)
			require.NoError(d, err)
			byGroup[n/1000] = append(byGroup[n/1000], body)
		}
		for group, bodies := range byGroup {
			require.Equal(d, strings.Fields(orders(1000*group, 3*perRound)), bodies)
		}
	})
}

func TestKeptMessagesSurviveARestoreUntilTheyAreErased(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("words", "correct horse")
		d.AloneWithBackups("data", "")
		d.Run("keyring set-passphrase data/keyring --passphrase words")
		d.Run("queue create q -a ChasquiKeepDeleted=6m")
		d.Run("msg send q old-secret")
		consumeAll(d, "q")
		time.Sleep(3 * time.Minute)
		d.Run("msg send q " + orders(0, 50))
		deleted := consumeAll(d, "q")
		d.Run("msg send q waiting")
		time.Sleep(time.Minute)
		drill.RequireNowhere(d.T, "data", "old-secret")
		d.Run("backup saved")

		emptyMachine(d, "--auth off")
		d.Run("restore saved --take-over --early --passphrase words")
		require.Equal(d, []string{"waiting"}, bodiesOf(messagesOf(d, "msg peek q -n 100")))
		require.Len(d, messagesOf(d, "msg peek q --deleted -n 100"), 51)
		time.Sleep(3 * time.Minute)
		kept := messagesOf(d, "msg peek q --deleted -n 100")
		require.ElementsMatch(d, bodiesOf(deleted), bodiesOf(kept), "the time counts from the delete")

		d.Run("msg remove q --deleted " + deleted[0].ID)
		d.Rejects(cli.ExitNotFound, "msg remove q --deleted "+deleted[0].ID)
		require.Contains(d, d.Run("msg replay q -n 9 --yes"), "replayed 9 messages")
		require.Contains(d, d.Said("queue set q -a ChasquiKeepDeleted=0"), "permanently erase")
		require.Len(d, messagesOf(d, "msg peek q --deleted -n 100"), 40)
		d.Run("queue purge q --deleted --yes")
		require.Empty(d, messagesOf(d, "msg peek q --deleted"))
		require.Len(d, consumeAll(d, "q"), 10)
	})
}

// limitDisk makes the servers that start from now on see a disk of the given size, which holds only their directory.
func limitDisk(d *drill.Drill, directory string, capacity int64) {
	d.Free.Store(capacity)
	d.Repeat("disk", func(context.Context) {
		free := capacity
		// Files come and go meanwhile, so errors are expected.
		_ = filepath.WalkDir(directory, func(name string, _ fs.DirEntry, _ error) error {
			if info, err := os.Stat(name); err == nil {
				free -= info.Size()
			}
			return nil
		})
		d.Free.Store(max(1, free))
	})
}

// deleteMessages receives and deletes a number of messages. It is cheaper than consumeAll, because it prints none.
func deleteMessages(d *drill.Drill, client *sqs.Client, queue string, count int) {
	for range count {
		got, err := client.ReceiveMessage(d.Context(),
			&sqs.ReceiveMessageInput{QueueUrl: drill.URL(queue), WaitTimeSeconds: 2})
		require.NoError(d, err)
		require.Len(d, got.Messages, 1)
		_, err = client.DeleteMessage(d.Context(),
			&sqs.DeleteMessageInput{QueueUrl: drill.URL(queue), ReceiptHandle: got.Messages[0].ReceiptHandle})
		require.NoError(d, err)
	}
}

func TestTheOldestKeptMessagesMakeWayWhenTheDiskFills(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const diskBytes, bodyBytes, perRound = 80 << 20, 256 << 10, 12
		rounds := 3 * diskBytes / 2 / (perRound * bodyBytes)
		if testing.Short() { // just enough to fill the share of the kept messages
			rounds /= 2
		}
		limitDisk(d, "data", diskBytes)
		d.AloneWithBackups("data", "")
		d.Run("queue create q -a ChasquiKeepDeleted=3d")
		client := d.Client(drill.KeyIn(d.Run("context env")))
		noise := make([]byte, base32.StdEncoding.DecodedLen(bodyBytes))
		for round := range rounds {
			var lines strings.Builder
			for range perRound {
				_, err := rand.Read(noise)
				require.NoError(d, err)
				fmt.Fprint(&lines, "round-", round, "-", base32.StdEncoding.EncodeToString(noise), "\n")
			}
			d.Write("lines", lines.String())
			d.Run("msg send q --lines < lines")
			deleteMessages(d, client, "q", perRound)
			time.Sleep(2 * drill.Step)
			if round == rounds/8 {
				require.NotContains(d, d.Run("status"), "kept-erased")
			}
		}

		time.Sleep(10 * time.Minute)
		require.Contains(d, d.Run("status"), "kept-erased")
		require.Regexp(d, `(?s)space was short.*no deleted message`, d.Run("msg replay q --grep round-0- --dry-run"))
		require.Contains(d, d.Rejects(cli.ExitIncomplete, "msg replay q --grep round-0- --yes"), "were erased")
		recent := fmt.Sprintf("msg replay q --grep round-%d- --dry-run", rounds-5)
		require.Contains(d, d.Run(recent), fmt.Sprintf("found %d messages", perRound))
	})
}

func TestADeadLetterNamesItsLastConsumerOrPush(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Application("127.0.0.9:8080", nil, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "card 4111 was declined", http.StatusBadGateway)
		})
		startQuietDev(d, "--auth on --push-allow 127.0.0.9/32")
		d.Write("users.yaml", "users: {billing: {consume: [orders]}}")
		d.Run("queue apply users.yaml")
		d.Run("queue set orders --dlq orders-dead --max-receives 1")
		d.Run("queue create hooks --dlq hooks-dead --max-receives 1 -a ChasquiPushUrl=http://127.0.0.9:8080/")
		d.Run("msg send orders poison")
		d.Run("msg send hooks poison")
		d.Run("msg receive orders --visibility 1s" + keyOf(d, "billing"))
		awaitMessages(d, "orders-dead", 1, func() { d.Run("msg receive orders") })
		awaitMessages(d, "hooks-dead", 1, func() {})
		d.Restart("dev", "")
		d.AwaitCommand("msg peek orders-dead")

		require.Regexp(d, `not deleted by user billing`, d.Run("dlq show orders-dead"))
		shown := d.Run("dlq show hooks-dead") + d.Run("msg peek hooks-dead -o json")
		require.Regexp(d, `(?s)502.*502`, shown)
		require.NotContains(d, shown, "declined")
	})
}
