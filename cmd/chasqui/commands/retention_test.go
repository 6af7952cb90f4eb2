//go:build unix

package commands_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

const fourDays, fourteenDays = "345600", "1209600"

// hasRetention requires that queues have a retention, in seconds.
func hasRetention(d *drill.Drill, seconds string, queues ...string) {
	d.Helper()
	for _, queue := range queues {
		require.Regexp(d, `\nMessageRetentionPeriod +`+seconds+`\n`, d.Run("queue show "+queue), queue)
	}
}

func TestAProtectedQueueKeepsItsRetention(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue set orders ChasquiDeletionProtection=true")
		d.Run("queue create sales ChasquiRetention=log ChasquiDeletionProtection=true --tag chasqui:RetentionPeriod=999999")
		d.Run("msg send orders one")
		d.Write("short.yaml", "queues: {orders: {messageRetentionPeriod: 1m, visibilityTimeout: 7s}}")
		for _, command := range []string{"queue set orders MessageRetentionPeriod=1m", "queue apply short.yaml",
			"queue set sales ChasquiRetentionBytes=1", "queue set sales --untag chasqui:RetentionPeriod"} {
			require.Contains(d, d.Rejects(cli.ExitMisused, command+" --yes"), "is protected against deletion")
		}

		client := d.Client([2]string{"any", "any"})
		_, err := client.SetQueueAttributes(d.Context(), &sqs.SetQueueAttributesInput{QueueUrl: drill.URL("orders"),
			Attributes: map[string]string{"MessageRetentionPeriod": "60"}})
		require.ErrorContains(d, err, "protected against deletion")
		_, err = client.TagQueue(d.Context(), &sqs.TagQueueInput{QueueUrl: drill.URL("sales"),
			Tags: map[string]string{"chasqui:RetentionBytes": "1"}})
		require.ErrorContains(d, err, "protected against deletion")
		_, err = client.UntagQueue(d.Context(), &sqs.UntagQueueInput{QueueUrl: drill.URL("sales"),
			TagKeys: []string{"chasqui:RetentionPeriod"}})
		require.ErrorContains(d, err, "protected against deletion")

		d.Restart("dev", "--queues short.yaml")
		time.Sleep(2 * time.Minute)
		require.Regexp(d, `VisibilityTimeout +7\n`, d.Run("queue show orders"))
		require.Contains(d, d.Logs.String(), "queue orders: MessageRetentionPeriod was not applied")
		require.Contains(d, d.Run("msg receive orders"), "one")
	})
}

func TestCommandsAskBeforeAShorterRetentionDeletesMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("queue set orders MessageRetentionPeriod=3d") // it is empty
		d.Run("msg send orders one")
		d.Run("queue set orders MessageRetentionPeriod=2d") // its messages are far younger
		d.Write("short.yaml", "queues: {orders: {messageRetentionPeriod: 1m}, added: {}}")
		for _, command := range []string{"queue set orders MessageRetentionPeriod=1m", "queue apply short.yaml"} {
			require.Equal(d, "this would permanently delete the messages older than 1m from orders, which holds about "+
				"1 message; add --yes to confirm", d.Rejects(cli.ExitMisused, command))
		}
		require.Contains(d, d.Run("queue apply short.yaml --dry-run"), "warning: this would permanently delete")
		require.NotContains(d, d.Run("queue ls"), "added")

		d.Restart("dev", "--queues short.yaml")
		d.AwaitCommand("queue show added")
		hasRetention(d, "172800", "orders")
		d.Run("queue apply short.yaml --yes")
		hasRetention(d, "60", "orders")

		// A dead letter may be older than its queue.
		d.Run("queue set orders --dlq dead")
		d.Run("msg send dead one")
		d.Rejects(cli.ExitMisused, "queue set dead MessageRetentionPeriod=2d")
		d.Run("queue set dead MessageRetentionPeriod=2d --yes")

		// A log keeps what its consumers have deleted.
		d.Run("queue create sales ChasquiRetention=log")
		d.Run("msg send sales one")
		d.Run("msg receive sales --delete")
		for _, change := range []string{"ChasquiRetentionPeriod=1m", "MessageRetentionPeriod=1m", "ChasquiRetentionBytes=1",
			"--tag chasqui:RetentionPeriod=60"} {
			require.Contains(d, d.Rejects(cli.ExitMisused, "queue set sales "+change), "from the log sales")
		}
		d.Run("queue set sales ChasquiRetentionBytes=1GiB")
	})
}

func TestDeclaredDeadLetterQueuesKeepMessagesFor14Days(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Write("a.yaml", `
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
		d.Write("b.conf", `queues { e { deadLettersQueue { name = e-dead, maxReceiveCount = 3 } }
			e-dead {}, elsewhere {} }`)
		d.Run("queue apply a.yaml b.conf")
		hasRetention(d, fourteenDays, "a-dead", "undelivered", "undeclared", "e-dead", "elsewhere")
		hasRetention(d, "86400", "short")
		hasRetention(d, fourDays, "a", "orders")
		require.Contains(d, d.Run("queue apply a.yaml b.conf"), "queues: nothing to change")
		d.Run("queue create a-dead MessageRetentionPeriod=4d") // as an application would
		hasRetention(d, fourteenDays, "a-dead")
		require.Contains(d, d.Run("queue export"), "  orders:\n    messageRetentionPeriod: 4d\n")
	})
}

func TestCompatKeepsMessagesFor14Days(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Start("compat", drill.CompatMachine)
		d.AwaitCommand("queue create earlier MessageRetentionPeriod=4d")
		d.Run("queue create chosen MessageRetentionPeriod=1h")
		require.Contains(d, d.Logs.String(), "messages expire after 14 days")
		d.Write("e.conf", `auto-create-queues.enabled = true
			queues { jobs {}, earlier {}, chosen {}, short { messageRetentionPeriod = 1 hour } }`)
		d.Restart("compat", "--queues e.conf")
		d.AwaitCommand("queue ls")
		time.Sleep(time.Minute)
		d.Run("queue create created")
		d.Run("queue create chosen")
		d.Run("queue create jobs MessageRetentionPeriod=4d")
		hasRetention(d, fourteenDays, "jobs", "earlier", "created", "on-demand")
		hasRetention(d, "3600", "short", "chosen")
		tags, err := d.Client([2]string{"any", "any"}).ListQueueTags(d.Context(),
			&sqs.ListQueueTagsInput{QueueUrl: aws.String(drill.Endpoint + "/queue/jobs")})
		require.NoError(d, err)
		require.Empty(d, tags.Tags)
	})
}

func TestCompatDoesNotStartIfMessagesWouldMissAQueue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("stored.conf", `queues { in { moveTo = out } }`)
		for _, config := range []string{
			`queues { in { moveTo = out }, out {} }`, `queues { in { copy-to = out }, out {} }`,
			`auto-create-queues { enabled = true, template { moveTo = out } }`,
			`queues-storage { enabled = true, path = stored.conf }`,
		} {
			d.Write("e.conf", config)
			require.Regexp(d, `conf, line 1: .*To = out is not supported`,
				d.Rejects(cli.ExitMisconfigured, drill.CompatMachine+" --queues e.conf"))
		}
	})
}

func TestCommandsAskBeforeTheyDeleteUndeliveredMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Application("127.0.0.9:8080", nil, func(w http.ResponseWriter, r *http.Request) {
			var confirmation struct{ Type, SubscribeURL string }
			if json.NewDecoder(r.Body).Decode(&confirmation) == nil && confirmation.Type == "SubscriptionConfirmation" {
				d.Fetch(confirmation.SubscribeURL)
				return
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		const failing = "http://127.0.0.9:8080/"
		startQuietDev(d, "--push-allow 127.0.0.9/32")
		for _, topic := range []string{"news", "new", "other"} {
			d.Run("topic create " + topic)
			d.Run("topic subscribe " + topic + " orders")
		}
		d.Run("topic subscribe news " + failing)
		d.Run("topic subscribe other " + failing)
		time.Sleep(drill.Step)
		for _, topic := range []string{"news", "new", "other"} {
			d.Run("topic publish " + topic + " one")
		}
		d.Write("prune.yaml", "queues: {new: }\ntopics: {news: }")
		for _, command := range []string{
			"topic delete news", "topic unsubscribe news " + failing, "queue apply prune.yaml --prune",
		} {
			asks(d, command+elsewhere, "about 1 undelivered message")
			require.Equal(d, "this would permanently delete about 1 undelivered message of topic news; add --yes to confirm",
				d.Rejects(cli.ExitMisused, command))
		}
		require.NotContains(d, d.Run("queue ls"), "new", "the question comes before any change")
		d.Run("topic unsubscribe news orders")
		d.Run("topic delete new")
		d.Run("topic unsubscribe news --yes " + failing)
		d.Run("topic delete other --yes")
	})
}
