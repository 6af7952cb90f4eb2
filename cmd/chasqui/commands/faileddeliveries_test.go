//go:build unix

package commands_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

const shopWithRevokedSubscriber = `
queues:
  pay.fifo: {}
topics:
  orders.fifo:
    contentBasedDeduplication: true
    subscriptions: {pay.fifo: {raw: true}}
users:
  billing: {consume: [pay.fifo]}
  shop: {policies: {publish: {Statement: {Effect: Allow, Action: "sns:Publish", Resource: "*"}}}}
  manager:
    policies:
      manage: {Statement: {Effect: Allow, Action: ["sns:Subscribe", "sns:SetSubscriptionAttributes"], Resource: "*"}}
`

func TestAKeyThatManagesASubscriptionReplaysItsFailedDeliveries(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("shop.yaml", shopWithRevokedSubscriber)
		d.Run("queue apply shop.yaml")
		as := func(user string) string { return " --endpoint http://localhost:9324" + keyOf(d, user) }
		billing, shop, manager := as("billing"), as("shop"), as("manager")
		arn := regexp.MustCompile(`arn:\S+orders.fifo:\S+`).FindString(d.Run("topic show orders.fifo"))
		require.Contains(d, d.Run("msg replay "+arn+" --yes"+manager), "no failed message")

		d.Run("queue set pay.fifo Policy= --yes")
		id := anID.FindString(d.Run(`topic publish orders.fifo {"order":1} --group g`))
		d.Run(`topic publish orders.fifo {"order":2} --group g`)
		time.Sleep(time.Minute)
		d.Restart("dev", "")
		d.AwaitCommand("msg peek pay.fifo")

		for _, query := range []string{"order=1", id} {
			found := d.Said("msg trace orders.fifo " + query + manager)
			require.Regexp(d, `failed and kept: queue pay.fifo responded: its policy does not allow.*"order":1`, found)
			require.Contains(d, found, "chasqui msg replay "+arn)
			require.NotContains(d, d.Said("msg trace orders.fifo "+query+billing), "failed and kept")
		}
		for _, user := range []string{billing, shop} {
			require.Contains(d, d.Said("msg replay "+arn+" --yes"+user), "not authorized")
		}
		d.Rejects(cli.ExitMisused, "msg replay "+arn+" --yes --to orders")
		require.Contains(d, d.Rejects(cli.ExitNotFound, "msg replay "+arn+"0 --yes"), "there is no subscription")

		require.Contains(d, d.Run("msg replay "+arn+" --yes --grep "+id+manager), "replayed 1 message to")
		time.Sleep(time.Minute) // it fails again, now after the second message
		d.Run("queue apply shop.yaml")
		require.Contains(d, d.Run("msg replay "+arn+" --yes"+manager), "replayed 2 messages to")
		time.Sleep(time.Minute)
		require.Regexp(d, `(?s)"order":1.*"order":2`, d.Run("msg receive pay.fifo -n 10 --delete"))
		require.Contains(d, d.Run("msg replay "+arn+" --yes"+manager), "no failed message")
	})
}

func TestFailedDeliveriesSurviveARestore(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("words", "correct horse")
		d.AloneWithBackups("data", "")
		d.Run("keyring set-passphrase data/keyring --passphrase words")
		large := strings.Repeat("x", 2000)
		publishFlags := map[string]string{"news": "", "news.fifo": " --group g"}
		for name, flags := range publishFlags {
			d.Run("topic create " + name)
			d.Run("queue create " + name + " -a MaximumMessageSize=1024")
			d.Run("topic subscribe " + name + " " + name + " --raw")
			for _, body := range []string{"first" + large, "small", "second" + large} {
				if flags != "" {
					body += " --dedup-id " + body[:5]
				}
				d.Run("topic publish " + name + " " + body + flags)
			}
		}
		time.Sleep(time.Minute)
		d.Run("backup saved")

		emptyMachine(d, "--auth off")
		d.Run("restore saved --take-over --early --passphrase words")
		for name := range publishFlags {
			require.Equal(d, []string{"small"}, bodiesOf(consumeAll(d, name)))
			d.Run("queue set " + name + " MaximumMessageSize=4096")
			arn := regexp.MustCompile(`arn:\S+:` + name + `:\S+`).FindString(d.Run("topic show " + name))
			require.Contains(d, d.Run("msg replay "+arn+" --yes"), "replayed 2 messages")
			time.Sleep(time.Minute)
			require.ElementsMatch(d, []string{"first" + large, "second" + large}, bodiesOf(consumeAll(d, name)))
		}
	})
}
