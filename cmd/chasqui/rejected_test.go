//go:build unix

package main

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// leavesNothing requires that commands fail for their reasons, and that queues and topics are afterwards as before.
func (d *drill) leavesNothing(reasons map[string]string) {
	d.Helper()
	before := d.run("queue export")
	for command, reason := range reasons {
		require.ErrorContains(d, d.execute(d.Context(), command, io.Discard, io.Discard), reason, command)
		require.Equal(d, before, d.run("queue export"), command)
	}
}

func TestRejectedCommandsChangeNothing(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		for _, command := range []string{"queue create small MaximumMessageSize=1024", "queue create deleted",
			"queue delete deleted", "queue create a.fifo", "topic create news", "topic subscribe news small"} {
			d.run(command)
		}
		const schedule = "schedule create a --cron '0 3 * * *' --queue small "
		d.leavesNothing(map[string]string{
			schedule + strings.Repeat("x", 1000): "MaximumMessageSize",
			schedule + "a\x01":                   "characters",

			"queue create no/name --dlq dead":                       "Can only include",
			"queue create orders --dlq dead":                        "already exists",
			"queue create deleted --dlq dead":                       "QueueDeletedRecently",
			"queue create new --dlq dead --max-receives 5000":       "maxReceiveCount",
			"queue create new --dlq dead Unknown=1":                 "Unknown Attribute",
			"queue create new --dlq dead ChasquiRetentionPeriod=1d": "only a log",
			"queue create new --dlq dead ChasquiLog=missing":        "there is no log",
			"queue create new --dlq dead --tag aws:a=b":             "reserved",
			"queue create new --dlq deleted":                        "QueueDeletedRecently",

			"queue set orders --dlq dead DelaySeconds=1d":                      "DelaySeconds",
			"queue set orders --dlq dead ChasquiDelivery=atMostOnce":           "fixed at creation",
			"queue set orders --dlq dead DelaySeconds=1 --tag aws:a=b":         "reserved",
			"queue set orders DelaySeconds=1 --tag chasqui:RetryDelay=x":       "ChasquiRetryDelay",
			"queue set orders DelaySeconds=1 --tag chasqui:RetentionPeriod=99": "only a log",

			"topic subscribe news orders --dead-letter dead --filter {":         "FilterPolicy",
			"topic subscribe news a.fifo --dead-letter dead":                    "FIFO",
			"topic subscribe news http://127.0.0.8/ --dead-letter dead":         "subscribe http",
			"topic subscribe news orders --dead-letter no/name":                 "not a valid queue name",
			"topic subscribe news orders --dead-letter deleted":                 "QueueDeletedRecently",
			"topic subscribe arn:aws:sns:us-east-1:" + account + ":none orders": "Topic does not exist",
			"topic set-subscription news small --dead-letter dead --filter {":   "FilterPolicy",
			"topic set-subscription news small --dead-letter orders --filter {": "FilterPolicy",
		})
	})
}

func TestCommandsWithoutAllPermissionsChangeNothing(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("--auth on")
		d.run("topic create news")
		d.write("policy.json", `{"Version": "2012-10-17", "Statement": [
			{"Effect": "Allow", "Action": ["sqs:*", "sns:*"], "Resource": "*"},
			{"Effect": "Deny", "Action": ["sqs:SendMessage", "sqs:TagQueue", "sns:Subscribe"], "Resource": "*"},
			{"Effect": "Deny", "Action": "sqs:CreateQueue", "Resource": "arn:aws:sqs:*:*:closed"}]}`)
		d.run("user create alice")
		d.run("policy attach alice most -f policy.json")
		d.run("key create alice --file alice-key")
		d.run("context add alice " + drillEndpoint + " --key-file alice-key")
		const as = " -c alice"
		d.awaitCommand("queue ls" + as)
		d.leavesNothing(map[string]string{
			"schedule create a b --cron '0 3 * * *' --queue orders" + as:        "AccessDenied",
			"queue create closed --dlq dead" + as:                               "AccessDenied",
			"queue create new --dlq closed" + as:                                "AccessDenied",
			"queue set orders DelaySeconds=1 ChasquiPaused=true --tag a=b" + as: "AccessDenied",
			"topic subscribe news orders --dead-letter dead" + as:               "AuthorizationError",
		})
	})
}

func TestARejectedRootKeyCreatesNoAccount(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		d.write("taken", "another key")
		before := d.run("account ls")
		require.Contains(d, d.said("key create --root --file taken"), "exists already")
		require.Equal(d, before, d.run("account ls"))
	})
}

func TestAKeyWhoseSecretNobodyGetsIsDeleted(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		d.run("key create --root")
		d.run("user create alice")
		first := regexp.MustCompile(`CHSQ\w+`).FindString(d.run("key create alice -o json"))
		before := d.run("key ls")
		require.NoError(d, os.MkdirAll("blocked.tmp/full", 0o700)) // in place of the temporary file
		_, closed := io.Pipe()
		require.NoError(d, closed.Close())
		for _, command := range []string{"key create alice", "key rotate " + first} {
			require.Contains(d, d.said(command+" --file blocked"), "was deleted again")
			require.ErrorContains(d, d.execute(d.Context(), command+" -o json", closed, io.Discard), "was deleted again")
			require.Equal(d, before, d.run("key ls"), command)
		}
	})
}

// The first request of these commands is rejected on purpose.
func TestANewDeadLetterQueueIsNoFailingRequest(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startQuietDev("")
		for _, name := range strings.Fields("a b c d e f g h i j k l") {
			d.run("queue create " + name + " --dlq " + name + "-dead")
			d.run("queue set orders --dlq " + name + "-other")
		}
		for range 6 {
			time.Sleep(10 * time.Second)
			require.NotRegexp(d, `CreateQueue|SetQueueAttributes`, d.run("status"))
		}
	})
}
