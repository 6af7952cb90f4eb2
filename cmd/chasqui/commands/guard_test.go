//go:build unix

package commands_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/consequence"
	"chasqui/frontend/services/webhook"
)

// These tests follow the rules of package consequence through the commands, a start and the console.

// elsewhere makes a command act as on another machine, which knows only the address of the API.
const elsewhere = " --endpoint http://localhost:9324"

func runAll(d *drill.Drill, commands ...string) {
	d.Helper()
	for _, command := range commands {
		d.Run(command)
	}
}

// asks requires that a command changes nothing without --yes, and says why.
func asks(d *drill.Drill, command, pattern string) {
	d.Helper()
	require.Regexp(d, pattern+".*; add --yes to confirm$", d.Rejects(cli.ExitMisused, command), command)
}

const safeFile = `
queues:
  empty: {messageRetentionPeriod: 4d}
  kept: {keepDeleted: 3d}
  sales: {retention: log, retentionPeriod: 30d}
  jobs: {dlq: dead}
  short: {messageRetentionPeriod: 1h}
  mail: {}
topics:
  news: {subscriptions: {mail: {deadLetter: refused}}}
  orders.fifo: {contentBasedDeduplication: true, archivePolicy: {MessageRetentionPeriod: 30}}`

// lossyFiles each lose messages of safeFile.
var lossyFiles = []struct{ file, says string }{
	{"queues: {kept: {keepDeleted: 3h}}", "deleted more than 3h ago"},
	{`queues: {kept: {tags: {"chasqui:KeepDeleted": "0"}}}`, "erase the deleted messages"},
	{"queues: {sales: {retentionPeriod: 1d}}", "from the log sales"},
	{"queues: {jobs: {dlq: short}}", "dead letters of jobs"},
	{"queues: {dead: {messageRetentionPeriod: 1d}}", "dead letters of jobs"},
	{"queues: {mail: {maximumMessageSize: 1KiB}}", "messages of topic news"},
	{"topics: {orders.fifo: {archivePolicy: {MessageRetentionPeriod: 1}}}", "from the archive"},
	{"topics: {orders.fifo: {archivePolicy: {}}}", "erase the archive"},
}

func TestNeitherApplyNorAStartLosesMessagesUnasked(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--test-control")
		d.Write("safe.yaml", safeFile)
		runAll(d, "queue apply safe.yaml", "msg send kept one", "msg receive kept --delete", "msg send sales one",
			"topic publish orders.fifo one --group g", "test advance 2d") // so the client's clock is behind
		before := d.Run("queue export")
		for _, lossy := range lossyFiles {
			d.Write("lossy.yaml", lossy.file)
			asks(d, "queue apply lossy.yaml"+elsewhere, lossy.says)
			require.Regexp(d, "warning: .*"+lossy.says, d.Run("queue apply lossy.yaml --dry-run"))
		}
		asks(d, "queue set kept ChasquiKeepDeleted=3h", "deleted more than 3h ago")
		asks(d, "queue set jobs --dlq short", "dead letters of jobs")
		asks(d, "queue set refused Policy=", "topic news could no longer deliver to refused")

		d.Write("lossy.yaml", `
queues:
  empty: {messageRetentionPeriod: 3d}
  kept: {keepDeleted: 3h}
  sales: {retentionPeriod: 1d}
  jobs: {dlq: short}
  dead: {messageRetentionPeriod: 1d}
  mail: {maximumMessageSize: 1KiB}
topics:
  news: {subscriptions: [mail]}
  orders.fifo: {archivePolicy: {}}`)
		d.StartAndRead("dev", d.Lines["dev"]+" --queues lossy.yaml")
		require.Equal(d, before, d.Run("queue export"))
		require.Equal(d, 8, strings.Count(d.Said("status"), "was not applied"), d.Said("status"))

		d.Run("queue apply lossy.yaml --yes")
		d.Run("queue apply lossy.yaml --check")
		time.Sleep(15 * time.Second)
		require.NotContains(d, d.Said("status"), "was not applied")
	})
}

func TestAStartUndoesNoRevocationAndNoSafeguard(t *testing.T) {
	const stale = `
queues:
  partner: {}
  filtered: {}
  jobs: {deletionProtection: false, chasquiPaused: false, sqsManagedSseEnabled: false, dlq: none,
    pushUrl: "http://127.0.0.9:8080/old?key=hunter2", tags: {open: "yes"}}
topics:
  news:
    chasquiWebhookSecret: old-secret-of-hunter2
    tags: {open: "yes"}
    subscriptions: {partner: , filtered: , "http://127.0.0.9:8080/hook?key=hunter2": }
  closed: {chasquiWebhookSecret: old-secret-of-hunter2}
users:
  ann: {policies: {open: {Statement: {Effect: Allow, Action: "*", Resource: "*",
    Condition: {StringEquals: {"aws:ResourceTag/open": "yes"}}}}}}`
	drill.Run(t, "", func(d *drill.Drill) {
		d.Application("127.0.0.9:8080", nil, func(_ http.ResponseWriter, r *http.Request) {
			var confirmation struct{ Type, SubscribeURL string }
			if json.NewDecoder(r.Body).Decode(&confirmation) == nil && confirmation.Type == "SubscriptionConfirmation" {
				d.Fetch(confirmation.SubscribeURL)
			}
		})
		startQuietDev(d, "--auth on --push-allow 127.0.0.9/32")
		d.Write("stale.yaml", stale)
		d.Run("queue apply stale.yaml")
		time.Sleep(drill.Step)
		d.Write("revoked.yaml", `
queues:
  jobs: {deletionProtection: true, chasquiPaused: true, sqsManagedSseEnabled: true, dlq: dead,
    pushUrl: "http://127.0.0.9:8080/new", tags: {open: "no"}}
topics:
  news: {chasquiWebhookSecret: the-new-secret-of-news, tags: {open: "no"},
    subscriptions: {filtered: {filter: {a: [b]}}}}
  closed: {chasquiWebhookSecret: ""}`)
		d.Run("queue apply revoked.yaml --prune")
		d.Run("queue set partner Policy=")
		revoked := d.Run("queue export")

		printed := d.StartAndRead("dev", d.Lines["dev"]+" --queues stale.yaml")
		require.Equal(d, revoked, d.Run("queue export"))
		post := func(topic, secret string) int {
			address := drill.Endpoint + webhook.Path + drill.Account + "/~" + topic + "/" + secret
			response, err := d.Browser().Post(address, "text/plain", strings.NewReader("hello"))
			require.NoError(d, err)
			require.NoError(d, response.Body.Close())
			return response.StatusCode
		}
		require.Equal(d, http.StatusOK, post("news", "the-new-secret-of-news"))
		require.NotEqual(d, http.StatusOK, post("news", "old-secret-of-hunter2"))
		require.NotEqual(d, http.StatusOK, post("closed", "old-secret-of-hunter2"))
		status := d.Said("status")
		for _, what := range []string{"ChasquiDeletionProtection", "subscriber partner", "ChasquiWebhookSecret"} {
			require.Contains(d, status, what+" was not applied")
		}
		require.NotContains(d, status+printed+d.Logs.String(), "hunter2")

		d.Write("ann.yaml", "users: {ann: {}}")
		d.Run("queue apply ann.yaml --prune")
		d.Write("stale.yaml", "queues: {fresh: , jobs: {tags: {team: blue}}}\n"+
			"topics: {news: {subscriptions: {fresh: {deadLetter: fresh-dead}}}}")
		d.StartAndRead("dev", d.Lines["dev"])
		require.Contains(d, d.Run("queue show jobs"), "blue", "no policy reads tags any more")
		d.Run("topic publish news hello")
		require.Contains(d, d.Run("msg receive fresh --wait 10s"), "hello", "a new subscriber is still created")
	})
}

func TestQueueDeleteAsksIfMessagesWouldBeLost(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Write("safe.yaml", safeFile)
		runAll(d, "queue apply safe.yaml", "msg send kept one", "msg receive kept --delete", "msg send orders one")
		for _, flags := range []string{elsewhere, " --admin"} {
			asks(d, "queue delete dead"+flags, "the dead-letter queue of jobs")
			asks(d, "queue delete refused"+flags, "the dead-letter queue of a subscription of topic news")
		}
		asks(d, "queue delete orders --admin --final", "about 1 message of orders")
		asks(d, "queue delete kept --admin --final", "the deleted messages that kept keeps")
		asks(d, "queue delete mail --admin --final", "the messages of topic news")
		runAll(d, "queue delete empty --admin --final", "queue delete orders", "queue delete jobs", "queue delete dead",
			"queue delete refused --yes")
	})
}

func TestTheRemovalOfASubscriptionAsksAboutItsFailedDeliveries(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		runAll(d, "queue create small MaximumMessageSize=1024", "topic create news", "topic subscribe news small",
			"topic subscribe news orders", "topic publish news "+strings.Repeat("x", 2000))
		time.Sleep(10 * time.Second)
		d.Write("prune.yaml", "topics: {news: {subscriptions: [orders]}}")
		for _, command := range []string{
			"topic delete news", "topic unsubscribe news small", "queue apply prune.yaml --prune",
		} {
			asks(d, command+elsewhere, "erase the failed messages that topic news keeps")
		}
		d.Run("topic unsubscribe news orders")
	})
}

func TestSetSubscriptionAsksAboutAShortLivedDeadLetterQueue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Write("safe.yaml", safeFile)
		d.Run("queue apply safe.yaml")
		const command = "topic set-subscription news mail --dead-letter "
		before := d.Run("queue export")
		asks(d, command+"short", "would expire in short after 1h")
		require.Equal(d, before, d.Run("queue export"))
		runAll(d, command+"short --yes", command+"empty", command+"new")
	})
}

func TestASeekAsksBeforeItDropsRedrivenMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		runAll(d, "queue create sales ChasquiRetention=log",
			"queue create taxes ChasquiLog=sales --dlq dead --max-receives 1", "msg send sales one",
			"log seek taxes --to earliest", "msg receive taxes --visibility 0s")
		d.Said("msg receive taxes --wait 2s")
		d.Run("dlq redrive dead")
		time.Sleep(drill.Step)
		asks(d, "log seek taxes --to latest", "redriven messages")
		d.Run("log seek taxes --to latest --yes")
	})
}

func TestAFailedApplyLeavesNoTopicThatDropsMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		runAll(d, "queue create sales ChasquiRetention=log", "queue create taxes ChasquiLog=sales", "queue create a.fifo")
		declare := func(subscription string) {
			d.Write("q.yaml", "topics: {news: {subscriptions: {orders: , "+subscription+"}}}")
		}
		for _, mistake := range []string{"sales: {filter: {a: [{prefixx: b}]}}", "missing: ", "a.fifo: "} {
			declare(mistake)
			d.Rejects(cli.ExitFailed, "queue apply q.yaml --dry-run")
			d.Rejects(cli.ExitFailed, "queue apply q.yaml")
			require.NotContains(d, d.Run("topic ls"), "news")
		}
		for _, rejected := range []string{"taxes: ", `"https://shop/": `} { // only the service knows these
			declare(rejected)
			require.Contains(d, d.Said("queue apply q.yaml"), "the topic was deleted again")
			require.NotContains(d, d.Run("topic ls"), "news")
		}
		declare("sales: {deadLetter: refused}")
		require.Regexp(d, "to create +refused +the dead-letter queue of a subscriber of topic news",
			d.Run("queue apply q.yaml --dry-run"))
	})
}

func TestOnlyAnOwnerCanReplayKeptMessagesToAnotherQueue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Write("q.yaml", "queues: {pay: {keepDeleted: 3d}}\nusers: {worker: {consume: [pay], send: [pay, orders]}}")
		runAll(d, "queue apply q.yaml", "key create worker --file key", "msg send pay one", "msg receive pay --delete")
		key := drill.KeyIn(d.Read("key"))
		asWorker := elsewhere + " --access-key " + key[0] + " --secret-key " + key[1]
		require.Contains(d, d.Said("msg replay pay --to orders --yes"+asWorker), "sqs:setqueueattributes")

		d.Run("queue set pay ChasquiDeletionProtection=true")
		id := strings.Fields(strings.Split(d.Run("msg peek pay --deleted"), "\n")[1])[0]
		for _, command := range []string{
			"msg replay pay --to orders --yes", "msg remove pay --deleted " + id, "queue purge pay --deleted --yes",
		} {
			require.Contains(d, d.Said(command), "protected against deletion", command)
		}
		d.Run("msg replay pay --yes" + asWorker)
		require.Contains(d, d.Run("msg receive pay --wait 5s"), "one")
	})
}

func TestNoDeleteQueueAlsoKeepsTopicsWithSubscriptions(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--no-delete-queue")
		runAll(d, "topic create news", "topic subscribe news orders")
		require.Contains(d, d.Rejects(cli.ExitFailed, "topic delete news --yes"), "--no-delete-queue")
		runAll(d, "topic unsubscribe news orders", "topic delete news")
	})
}

func TestATopicRemembersManyRemovalsAtOnce(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		var names []string
		for i := range 24 {
			names = append(names, fmt.Sprint("q", i))
		}
		list := strings.Join(names, ": , ") + ": "
		d.Write("q.yaml", "queues: {"+list+"}\ntopics: {news: {subscriptions: {"+list+"}}}")
		d.Run("queue apply q.yaml")
		var topic struct{ Subscriptions []struct{ ARN string } }
		require.NoError(d, json.Unmarshal([]byte(d.Run("topic show news -o json")), &topic))
		var removals sync.WaitGroup
		for _, one := range topic.Subscriptions {
			removals.Go(func() {
				status, body := d.Fetch(drill.Endpoint + "/?Action=Unsubscribe&SubscriptionArn=" + url.QueryEscape(one.ARN))
				assert.Equal(d, http.StatusOK, status, body)
			})
		}
		removals.Wait()
		d.StartAndRead("dev", d.Lines["dev"]+" --queues q.yaml")
		shown := d.Run("topic show news")
		require.NotContains(d, shown, "notifications")
		require.NotContains(d, shown, "Removed", "the memory is no attribute")
	})
}

func TestTheConsoleAsksBeforeItLosesMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Write("safe.yaml", safeFile)
		runAll(d, "queue apply safe.yaml", "msg send kept one", "msg receive kept --delete")
		act := func(action, queue, parameters, accepted string) (status int, message string) {
			const console = "http://127.0.0.1:9325"
			body := strings.NewReader(fmt.Sprintf(`{"QueueUrl":%q%s}`, *drill.URL(queue), parameters))
			r, err := http.NewRequestWithContext(d.Context(), http.MethodPost, console+"/console/api/"+action, body)
			require.NoError(d, err)
			r.Header = http.Header{
				"Origin": {console}, "Chasqui-Console": {"1"}, "Chasqui-Confirm": {queue}, "Chasqui-Accept": {accepted},
			}
			response, err := d.Browser().Do(r)
			require.NoError(d, err)
			defer response.Body.Close()
			var refusal struct{ Message string }
			_ = json.NewDecoder(response.Body).Decode(&refusal) // a success may have no body
			return response.StatusCode, refusal.Message
		}
		for _, c := range []struct{ action, queue, parameters, says string }{
			{"TagQueue", "kept", `,"Tags":{"chasqui:KeepDeleted":"0"}`, "erase the deleted messages"},
			{"SetQueueAttributes", "mail", `,"Attributes":{"MaximumMessageSize":"1024"}`, "messages of topic news"},
			{"SetQueueAttributes", "mail", `,"Attributes":{"Policy":""}`, "could no longer deliver"},
			{"SetQueueAttributes", "dead", `,"Attributes":{"MessageRetentionPeriod":"60"}`, "dead letters of jobs"},
			{"DeleteQueue", "dead", "", "the dead-letter queue of jobs"},
			{"DeleteQueue", "refused", "", "a subscription of topic news"},
		} {
			status, message := act(c.action, c.queue, c.parameters, "another")
			require.Equal(d, http.StatusBadRequest, status, c)
			require.Contains(d, message, c.says)
			status, message = act(c.action, c.queue, c.parameters, c.queue)
			require.Equal(d, http.StatusOK, status, message)
		}
		status, message := act("SetQueueAttributes", "empty", `,"Attributes":{"MessageRetentionPeriod":"60"}`, "")
		require.Equal(d, http.StatusOK, status, message)
	})
}

func TestACommandCannotForgetToAsk(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("it was sent") }))
	defer server.Close()
	service := access.Service{Endpoint: server.URL, Region: "r", AccessKey: "a", SecretKey: "a"}
	c := service.Connect(0)
	_, err := c.PurgeQueue(t.Context(), &sqs.PurgeQueueInput{QueueUrl: drill.URL("orders")})
	require.ErrorContains(t, err, "the request was not sent")
	err = c.Change(t.Context(), *drill.URL("orders"), map[string]string{"MessageRetentionPeriod": "60"}, nil)
	require.ErrorContains(t, err, "the request was not sent")
}

func TestAScriptIsToldToRetryIfTheFactsAreUnavailable(t *testing.T) {
	unreachable := "http://" + drill.FreeAddress(t)
	service := access.Service{Endpoint: unreachable, Region: "r", AccessKey: "a", SecretKey: "a"}
	change := consequence.Change{Action: "DeleteQueue", Target: unreachable + "/" + drill.Account + "/orders"}
	err := service.Connect(0).Confirm(t.Context(), new(cli.Global), "json", false, change)
	require.ErrorContains(t, err, "add --yes to confirm, or try again")
	require.Equal(t, cli.ExitUnavailable, cli.ExitCode(err, 0))
}
