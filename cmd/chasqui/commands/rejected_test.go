//go:build unix

package commands_test

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// leavesNothing requires that commands fail for their reasons, and that queues and topics are afterwards as before.
func leavesNothing(d *drill.Drill, reasons map[string]string) {
	d.Helper()
	before := d.Run("queue export")
	for command, reason := range reasons {
		require.ErrorContains(d, d.Execute(d.Context(), command, io.Discard, io.Discard), reason, command)
		require.Equal(d, before, d.Run("queue export"), command)
	}
}

func TestRejectedCommandsChangeNothing(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		for _, command := range []string{"queue create small MaximumMessageSize=1024", "queue create deleted",
			"queue delete deleted", "queue create a.fifo", "topic create news", "topic subscribe news small"} {
			d.Run(command)
		}
		const schedule = "schedule create a --cron '0 3 * * *' --queue small "
		leavesNothing(d, map[string]string{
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

			"topic subscribe news orders --dead-letter dead --filter {":               "FilterPolicy",
			"topic subscribe news a.fifo --dead-letter dead":                          "FIFO",
			"topic subscribe news http://127.0.0.8/ --dead-letter dead":               "subscribe http",
			"topic subscribe news orders --dead-letter no/name":                       "not a valid queue name",
			"topic subscribe news orders --dead-letter deleted":                       "QueueDeletedRecently",
			"topic subscribe arn:aws:sns:us-east-1:" + drill.Account + ":none orders": "Topic does not exist",
			"topic set-subscription news small --dead-letter dead --filter {":         "FilterPolicy",
			"topic set-subscription news small --dead-letter orders --filter {":       "FilterPolicy",
		})
	})
}

func TestCommandsWithoutAllPermissionsChangeNothing(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "--auth on")
		d.Run("topic create news")
		d.Write("policy.json", `{"Version": "2012-10-17", "Statement": [
			{"Effect": "Allow", "Action": ["sqs:*", "sns:*"], "Resource": "*"},
			{"Effect": "Deny", "Action": ["sqs:SendMessage", "sqs:TagQueue", "sns:Subscribe"], "Resource": "*"},
			{"Effect": "Deny", "Action": "sqs:CreateQueue", "Resource": "arn:aws:sqs:*:*:closed"}]}`)
		d.Run("user create alice")
		d.Run("policy attach alice most -f policy.json")
		d.Run("key create alice --file alice-key")
		d.Run("context add alice " + drill.Endpoint + " --key-file alice-key")
		const as = " -c alice"
		d.AwaitCommand("queue ls" + as)
		leavesNothing(d, map[string]string{
			"schedule create a b --cron '0 3 * * *' --queue orders" + as:        "AccessDenied",
			"queue create closed --dlq dead" + as:                               "AccessDenied",
			"queue create new --dlq closed" + as:                                "AccessDenied",
			"queue set orders DelaySeconds=1 ChasquiPaused=true --tag a=b" + as: "AccessDenied",
			"topic subscribe news orders --dead-letter dead" + as:               "AuthorizationError",
		})
	})
}

func TestARejectedRootKeyCreatesNoAccount(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Write("taken", "another key")
		before := d.Run("account ls")
		require.Contains(d, d.Said("key create --root --file taken"), "exists already")
		require.Equal(d, before, d.Run("account ls"))
	})
}

func TestAKeyWhoseSecretNobodyGetsIsDeleted(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		d.Run("key create --root")
		d.Run("user create alice")
		first := regexp.MustCompile(`CHSQ\w+`).FindString(d.Run("key create alice -o json"))
		before := d.Run("key ls")
		require.NoError(d, os.MkdirAll("blocked.tmp/full", 0o700)) // in place of the temporary file
		_, closed := io.Pipe()
		require.NoError(d, closed.Close())
		for _, command := range []string{"key create alice", "key rotate " + first} {
			require.Contains(d, d.Said(command+" --file blocked"), "was deleted again")
			require.ErrorContains(d, d.Execute(d.Context(), command+" -o json", closed, io.Discard), "was deleted again")
			require.Equal(d, before, d.Run("key ls"), command)
		}
	})
}

// The first request of these commands is rejected on purpose.
func TestANewDeadLetterQueueIsNoFailingRequest(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		for name := range strings.FieldsSeq("a b c d e f g h i j k l") {
			d.Run("queue create " + name + " --dlq " + name + "-dead")
			d.Run("queue set orders --dlq " + name + "-other")
		}
		for range 6 {
			time.Sleep(10 * time.Second)
			require.NotRegexp(d, `CreateQueue|SetQueueAttributes`, d.Run("status"))
		}
	})
}
