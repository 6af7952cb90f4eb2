//go:build unix

package commands_test

import (
	"context"
	"encoding/json"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/history"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/msgtrace"
)

var anID = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`)

const tracedShop = `
queues:
  pay.fifo: {ChasquiKeepDeleted: 3600}
  mail.fifo: {}
topics:
  orders.fifo:
    contentBasedDeduplication: true
    subscriptions: {pay.fifo: {raw: true}, mail.fifo: {}}
users:
  billing: {consume: [pay.fifo]}
`

func TestAnOrdinaryKeyFindsOutWhatHappenedToAnOrder(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("shop.yaml", tracedShop)
		d.Run("queue apply shop.yaml")
		billing := " --endpoint http://localhost:9324" + keyOf(d, "billing") // which names no cluster
		id := anID.FindString(d.Run(`topic publish orders.fifo {"order":4711} --group g`))
		d.Run("msg receive pay.fifo --wait 20s --delete" + billing)
		d.Run("msg receive mail.fifo --wait 20s")

		for range 2 {
			for _, query := range []string{"order=4711", id} {
				all := d.Run("msg trace orders.fifo " + query)
				require.Regexp(d, `pay.fifo .* 1 +deleted by user billing`, all)
				require.Contains(d, all, "not searched: the deleted messages of mail.fifo: ChasquiKeepDeleted is off")
				require.Contains(d, d.Run("msg trace pay.fifo "+query+billing), "deleted by user billing")

				own := d.Said("msg trace orders.fifo " + query + billing)
				require.Contains(d, own, "deleted by user billing")
				require.NotContains(d, own, "mail.fifo")
				d.Rejects(cli.ExitIncomplete, "msg trace orders.fifo "+query+billing)
			}
			d.Restart("dev", "")
			d.AwaitCommand("msg peek pay.fifo")
			time.Sleep(10 * time.Second)
		}

		var events []struct{ Copies []msgtrace.Copy }
		printed := d.Run("msg trace pay.fifo order=4711 -o json" + billing)
		require.NoError(d, json.Unmarshal([]byte(printed), &events), printed)
		require.Contains(d, events[len(events)-1].Copies[0].DeletedBy, "user billing")

		require.Contains(d, d.Rejects(cli.ExitNotFound, "msg trace pay.fifo order=1"), "no message with order=1")
		require.Contains(d, d.Rejects(cli.ExitNotFound, "msg trace nowhere order=1"), "no queue or topic nowhere")
		require.Contains(d, d.Said("msg trace mail.fifo order=4711"+billing), "not authorized")
		require.Contains(d, d.Run("msg trace arn:aws:sns:us-east-1:000000000000:orders.fifo "+id), "mail.fifo")
	})
}

func TestATraceTellsAReplayFromOtherMoves(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue create dead -a ChasquiKeepDeleted=1h")
		d.Run("queue create q -a ChasquiKeepDeleted=1h --dlq dead --max-receives 1")
		d.Run("queue create other")
		id := anID.FindString(d.Run("msg send q hello"))
		eventsIn := func(queue string) (kinds []history.Name) {
			var events []msgtrace.Event
			printed := d.Run("msg trace " + queue + " " + id + " -o json")
			require.NoError(d, json.NewDecoder(strings.NewReader(printed)).Decode(&events), printed)
			for _, e := range events {
				if e.Queue == queue && !slices.Contains([]history.Name{"received", "deleted"}, e.Kind) {
					kinds = append(kinds, e.Kind)
				}
			}
			return kinds
		}
		deleteAndReplay := func(queue, flags string) {
			require.Len(d, consumeAll(d, queue), 1)
			d.Run("msg replay " + queue + " --yes --again --until " + time.Now().Format(time.RFC3339) + flags)
		}

		deleteAndReplay("q", "")
		require.Regexp(d, `(?s)q +taken out of the deleted messages for a replay.*q +replayed`, d.Run("msg trace q "+id))
		d.Run("msg receive q --visibility 0s")
		awaitMessages(d, "dead", 1, func() { d.Run("msg receive q") })
		deleteAndReplay("dead", "")
		d.Run("dlq redrive dead")
		deleteAndReplay("q", " --to other")

		require.Equal(d, []history.Name{"sent", "replay-started", "replayed", "dead-lettered", "arrived", "replay-started"},
			eventsIn("q"))
		require.Equal(d, []history.Name{"arrived", "replay-started", "replayed", "moved"}, eventsIn("dead"),
			"the redrive is shown, although the replayed message was never received")
		require.Equal(d, []history.Name{"replayed"}, eventsIn("other"))
	})
}

func TestTheUsesOfAKeyNameTheQueuesThatItsTraceHasRead(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("shop.yaml", tracedShop)
		d.Run("queue apply shop.yaml")
		billing := " --endpoint http://localhost:9324" + keyOf(d, "billing")
		d.Run(`topic publish orders.fifo {"order":4711} --group g`)
		time.Sleep(drill.Step)
		require.Contains(d, d.Said("msg trace orders.fifo order=4711"+billing), "visible")

		time.Sleep(30 * time.Second)
		key := regexp.MustCompile(`(\w+) +active +user billing`).FindStringSubmatch(d.Run("key ls"))[1]
		uses := d.Run("key ls " + key)
		require.Regexp(d, `queue pay.fifo .*ChasquiTraceMessage`, uses)
		require.NotContains(d, uses, "mail.fifo", "the key may not read it")
		require.NotContains(d, uses, "queue orders.fifo", "there is no such queue")
	})
}

func TestTheLogNamesTheQueuesInWhichAnOperatorHasTraced(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Background("dev", func(ctx context.Context) { // Start would log only warnings
			require.NoError(t, d.Execute(ctx, "dev --data dev --slots 1 --auth on", io.Discard, &d.Logs))
		})
		d.Write("shop.yaml", tracedShop)
		d.AwaitCommand("queue apply shop.yaml")
		d.Run(`topic publish orders.fifo {"order":4711} --group g`)
		time.Sleep(drill.Step)

		d.Run("msg trace mail.fifo order=4711" + keyOf(d, "billing")) // denied, so the command goes on as an operator
		require.Regexp(d, `an operator viewed messages.* queue=mail.fifo messages=1`, d.Logs.String())
	})
}

func TestAnOperatorTracesWithoutAnAccessKeyOrAFrontend(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Roles(1, 1, "")
		d.Run("queue create q")
		id := anID.FindString(d.Run("msg send q hello"))
		trace := "msg trace q " + id + " --metadata 127.0.0.1:9351"
		time.Sleep(10 * time.Second) // until the metadata hosts know the frontend
		require.Regexp(d, `q .*visible +hello`, d.Run(trace))

		// Only the history is left of this copy, under another ID than that from Publish.
		d.Run("queue create mail")
		d.Run("topic create news")
		d.Run("topic subscribe news mail --raw")
		published := anID.FindString(d.Run("topic publish news hello"))
		d.Run("msg receive mail --wait 20s --delete")
		require.Regexp(d, `mail +deleted`, d.Run("msg trace mail "+published))

		d.Stop("frontend-1")
		for _, command := range []string{trace, strings.TrimSuffix(trace, " --metadata 127.0.0.1:9351")} {
			printed := d.Run(command)
			require.Contains(d, printed, "only the history is shown")
			require.Regexp(d, `q +sent`, printed)
		}
	})
}

func TestTheCommandsKnowTheArchiveOfATopic(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run(`topic create orders.fifo -a ArchivePolicy={"MessageRetentionPeriod":30}`)
		d.Run("queue create pay.fifo")
		d.Run("topic subscribe orders.fifo pay.fifo")
		exported := d.Run("queue export")
		require.Contains(d, exported, "archivePolicy")
		d.Write("all.yaml", exported)
		d.Run("queue apply all.yaml --check")
		require.NotContains(d, strings.ToLower(exported), "beginningarchivetime", "it cannot be set")

		time.Sleep(time.Second)
		now := time.Now().UTC().Format(time.RFC3339Nano)
		response, err := d.Browser().PostForm(drill.Endpoint, url.Values{
			"Action": {"SetSubscriptionAttributes"}, "Version": {"2010-03-31"}, "AttributeName": {"ReplayPolicy"},
			"SubscriptionArn": {regexp.MustCompile(`arn:\S+orders.fifo:\S+`).FindString(d.Run("topic show orders.fifo"))},
			"AttributeValue":  {`{"PointType":"Timestamp","StartingPoint":"` + now + `","EndingPoint":"` + now + `"}`},
		})
		require.NoError(d, err)
		require.NoError(d, response.Body.Close())
		require.Contains(d, d.Run("topic show orders.fifo"), "it is paused, because its ReplayPolicy ends")
	})
}
