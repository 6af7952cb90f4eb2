//go:build unix

package main

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
)

const fourDays, fourteenDays = "345600", "1209600"

// hasRetention requires that queues have a retention, in seconds.
func (d *drill) hasRetention(seconds string, queues ...string) {
	d.Helper()
	for _, queue := range queues {
		require.Regexp(d, `\nMessageRetentionPeriod +`+seconds+`\n`, d.run("queue show "+queue), queue)
	}
}

func TestAProtectedQueueKeepsItsRetention(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		d.run("queue set orders ChasquiDeletionProtection=true")
		d.run("queue create sales ChasquiRetention=log ChasquiDeletionProtection=true --tag chasqui:RetentionPeriod=999999")
		d.run("msg send orders one")
		d.write("short.yaml", "queues: {orders: {messageRetentionPeriod: 1m, visibilityTimeout: 7s}}")
		for _, command := range []string{"queue set orders MessageRetentionPeriod=1m", "queue apply short.yaml",
			"queue set sales ChasquiRetentionBytes=1", "queue set sales --untag chasqui:RetentionPeriod"} {
			require.Contains(d, d.rejects(cli.ExitMisused, command+" --yes"), "is protected against deletion")
		}

		client := d.client([2]string{"any", "any"})
		_, err := client.SetQueueAttributes(d.Context(), &sqs.SetQueueAttributesInput{QueueUrl: drillURL("orders"),
			Attributes: map[string]string{"MessageRetentionPeriod": "60"}})
		require.ErrorContains(d, err, "protected against deletion")
		_, err = client.TagQueue(d.Context(), &sqs.TagQueueInput{QueueUrl: drillURL("sales"),
			Tags: map[string]string{"chasqui:RetentionBytes": "1"}})
		require.ErrorContains(d, err, "protected against deletion")
		_, err = client.UntagQueue(d.Context(), &sqs.UntagQueueInput{QueueUrl: drillURL("sales"),
			TagKeys: []string{"chasqui:RetentionPeriod"}})
		require.ErrorContains(d, err, "protected against deletion")

		d.restart("dev", "--queues short.yaml")
		time.Sleep(2 * time.Minute)
		require.Regexp(d, `VisibilityTimeout +7\n`, d.run("queue show orders"))
		require.Contains(d, d.log.String(), "the declared retention of orders was not applied")
		require.Contains(d, d.run("msg receive orders"), "one")
	})
}

func TestCommandsAskBeforeAShorterRetentionDeletesMessages(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		d.run("queue set orders MessageRetentionPeriod=3d") // it is empty
		d.run("msg send orders one")
		d.run("queue set orders MessageRetentionPeriod=2d") // its messages are far younger
		d.write("short.yaml", "queues: {orders: {messageRetentionPeriod: 1m}, added: {}}")
		for _, command := range []string{"queue set orders MessageRetentionPeriod=1m", "queue apply short.yaml"} {
			require.Equal(d, "this would permanently delete the messages older than 1m from orders, which holds about "+
				"1 message; add --yes to confirm", d.rejects(cli.ExitMisused, command))
		}
		require.Contains(d, d.run("queue apply short.yaml --dry-run"), "warning: this would permanently delete")
		require.NotContains(d, d.run("queue ls"), "added")

		d.restart("dev", "--queues short.yaml")
		d.awaitCommand("queue show added")
		d.hasRetention("172800", "orders")
		d.run("queue apply short.yaml --yes")
		d.hasRetention("60", "orders")

		// A dead letter may be older than its queue.
		d.run("queue set orders --dlq dead")
		d.run("msg send dead one")
		d.rejects(cli.ExitMisused, "queue set dead MessageRetentionPeriod=2d")
		d.run("queue set dead MessageRetentionPeriod=2d --yes")

		// A log keeps what its consumers have deleted.
		d.run("queue create sales ChasquiRetention=log")
		d.run("msg send sales one")
		d.run("msg receive sales --delete")
		for _, change := range []string{"ChasquiRetentionPeriod=1m", "MessageRetentionPeriod=1m", "ChasquiRetentionBytes=1",
			"--tag chasqui:RetentionPeriod=60"} {
			require.Contains(d, d.rejects(cli.ExitMisused, "queue set sales "+change), "from the log sales")
		}
		d.run("queue set sales ChasquiRetentionBytes=1GiB")
	})
}

func TestDeclaredDeadLetterQueuesKeepMessagesFor14Days(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		d.write("a.yaml", `
queues:
  a: {dlq: a-dead}
  b: {dlq: short}
  c: {dlq: orders}
  d: {dlq: elsewhere}
  a-dead: {visibilityTimeout: 5s}
  short: {messageRetentionPeriod: 1d}
  orders: {}
  undelivered:
topics:
  news: {subscriptions: {a: {deadLetter: undelivered}, b: {deadLetter: undeclared}}}`)
		d.write("b.conf", `queues { e { deadLettersQueue { name = e-dead, maxReceiveCount = 3 } }
			e-dead {}, elsewhere {} }`)
		d.run("queue apply a.yaml b.conf")
		d.hasRetention(fourteenDays, "a-dead", "undelivered", "undeclared", "e-dead", "elsewhere")
		d.hasRetention("86400", "short")
		d.hasRetention(fourDays, "a", "orders")
		require.Contains(d, d.run("queue apply a.yaml b.conf"), "queues: nothing to change")
		d.run("queue create a-dead MessageRetentionPeriod=4d") // as an application would
		d.hasRetention(fourteenDays, "a-dead")
		require.Contains(d, d.run("queue export"), "  orders:\n    messageRetentionPeriod: 4d\n")
	})
}

func TestCompatKeepsMessagesFor14Days(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.start("compat", compatMachine)
		d.awaitCommand("queue create earlier MessageRetentionPeriod=4d")
		d.run("queue create chosen MessageRetentionPeriod=1h")
		require.Contains(d, d.log.String(), "messages expire after 14 days")
		d.write("e.conf", `auto-create-queues.enabled = true
			queues { jobs {}, earlier {}, chosen {}, short { messageRetentionPeriod = 1 hour } }`)
		d.restart("compat", "--queues e.conf")
		d.awaitCommand("queue ls")
		time.Sleep(time.Minute)
		d.run("queue create created")
		d.run("queue create chosen")
		d.run("queue create jobs MessageRetentionPeriod=4d")
		d.hasRetention(fourteenDays, "jobs", "earlier", "created", "on-demand")
		d.hasRetention("3600", "short", "chosen")
		tags, err := d.client([2]string{"any", "any"}).ListQueueTags(d.Context(),
			&sqs.ListQueueTagsInput{QueueUrl: aws.String(drillEndpoint + "/queue/jobs")})
		require.NoError(d, err)
		require.Empty(d, tags.Tags)
	})
}

func TestCompatDoesNotStartIfMessagesWouldMissAQueue(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.write("stored.conf", `queues { in { moveTo = out } }`)
		for _, config := range []string{
			`queues { in { moveTo = out }, out {} }`, `queues { in { copy-to = out }, out {} }`,
			`auto-create-queues { enabled = true, template { moveTo = out } }`,
			`queues-storage { enabled = true, path = stored.conf }`,
		} {
			d.write("e.conf", config)
			require.Regexp(d, `conf, line 1: .*To = out is not supported`,
				d.rejects(cli.ExitMisconfigured, compatMachine+" --queues e.conf"))
		}
	})
}

func TestCommandsAskBeforeTheyDeleteUndeliveredMessages(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.application("127.0.0.9:8080", nil, func(w http.ResponseWriter, r *http.Request) {
			var confirmation struct{ Type, SubscribeURL string }
			if json.NewDecoder(r.Body).Decode(&confirmation) == nil && confirmation.Type == "SubscriptionConfirmation" {
				d.fetch(confirmation.SubscribeURL)
				return
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		const failing = "http://127.0.0.9:8080/"
		d.startQuietDev("--push-allow 127.0.0.9/32")
		for _, topic := range []string{"news", "new", "other"} {
			d.run("topic create " + topic)
			d.run("topic subscribe " + topic + " orders")
		}
		d.run("topic subscribe news " + failing)
		d.run("topic subscribe other " + failing)
		time.Sleep(drillStep)
		for _, topic := range []string{"news", "new", "other"} {
			d.run("topic publish " + topic + " one")
		}
		for _, command := range []string{"topic delete news", "topic unsubscribe news " + failing} {
			require.Equal(d, "this would permanently delete about 1 undelivered message of topic news; add --yes to confirm",
				d.rejects(cli.ExitMisused, command))
		}
		d.run("topic unsubscribe news orders")
		d.run("topic delete new")
		d.run("topic unsubscribe news --yes " + failing)
		d.run("topic delete other --yes")
	})
}
