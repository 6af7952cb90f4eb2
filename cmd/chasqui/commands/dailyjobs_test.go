//go:build unix

package commands_test

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestCommandsKnowTheDeadLettersOfTopics(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q -a ChasquiPaused=true")
		d.Run("topic create news")
		d.Run("topic subscribe news q --dead-letter dead")
		d.Run("topic subscribe news steady --dead-letter dead")
		require.Regexp(d, `MESSAGES\ntopic:news +dead +- +0$`, d.Run("dlq ls"))
		require.JSONEq(d, `{"dead_letter": []}`, d.Run("dlq ls other -o json"))
		require.Contains(d, d.Said("dlq redrive dead"), "q is paused")
		require.Contains(d, d.Run("msg move q dead"), "q is paused")
	})
}

func TestARedriveDoesNotTakeASubscriberForTheQueueOfItsName(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q -a ChasquiPaused=true")
		d.Run("topic create news")
		d.Run("topic subscribe news arn:aws:sqs:us-east-1:111122223333:q --dead-letter dead")
		require.NotContains(d, d.Said("dlq redrive dead"), "is paused")
	})
}

func TestTheListOfDeadLettersCountsOnceAndTellsWhatItLeavesOut(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for _, topic := range []string{"news", "sales"} {
			d.Run("topic create " + topic)
			d.Run("topic subscribe " + topic + " steady --dead-letter dead")
		}
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:9324"})
		proxy.Transport = d.Browser().Transport
		var counted atomic.Int32
		var refusal atomic.Value
		d.Application("127.0.0.9:8080", nil, func(w http.ResponseWriter, r *http.Request) {
			switch action, code := r.Header.Get("X-Amz-Target"), refusal.Load(); {
			case action == "AmazonSQS.GetQueueUrl":
				counted.Add(1)
			case action == "" && code != nil:
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code></Error></ErrorResponse>", code)
				return
			}
			proxy.ServeHTTP(w, r)
		})
		const list = "dlq ls --endpoint http://127.0.0.9:8080"
		require.Regexp(d, `topic:news +dead +- +0\ntopic:sales +dead +- +0$`, d.Run(list))
		require.EqualValues(d, 1, counted.Load())
		refusal.Store("AuthorizationError")
		require.Regexp(d, "topics are omitted.*AuthorizationError", d.Run(list))
		refusal.Store("InvalidAction")
		require.NotContains(d, d.Run(list), "omitted")
	})
}

func TestPeekTellsAScheduleFromAMessage(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("schedule create nightly --cron '0 3 * * *' --queue steady report")
		require.Regexp(d, ` schedule .* report`, d.Run("msg peek steady"))
	})
}

func TestARejectedScheduleLeavesTheQueueUnchanged(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q")
		for arguments, reason := range map[string]string{
			"n hi --cron '61 * * * *'":            "is not a cron expression",
			"n hi --cron '0 0 30 2 *'":            "never fires",
			"n hi --cron '0 3 * * *' --zone Mars": "is not a time zone",
			"n.1 hi --cron '0 3 * * *'":           "the name must have",
		} {
			require.Contains(d, d.Said("schedule create --queue q "+arguments), reason)
			require.Contains(d, d.Said("msg send q a --delay 1h"), "DelaySeconds must be", arguments)
		}
		d.Run("schedule create --queue q n hi --cron '0 0 29 2 *' --zone Europe/Berlin")
		d.Run("msg send q a --delay 1h")
	})
}

func TestAnAttributeOutOfRangeIsRejectedWithItsRange(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		require.Contains(d, d.Said("queue create q -a ChasquiPartitions=100"), "its range is 1 to 64")
		require.Contains(d, d.Said("queue create q -a VisibilityTimeout=13h"), "its range is 0 to 43200 seconds")
	})
}

func TestTopicShowDoesNotBlameAPolicyThatAllowsByATag(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("--auth on")
		d.Run("queue create q --tag team=shop")
		d.Run("topic create news")
		d.Run("topic subscribe news q")
		allowIf := func(key string) string {
			d.Run(`queue set q 'Policy={"Statement":{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},` +
				`"Action":"sqs:SendMessage","Resource":"*","Condition":{"StringEquals":{"` + key + `":"shop"}}}}' --yes`)
			time.Sleep(drill.Step)
			return d.Run("topic show news")
		}
		require.Contains(d, allowIf("aws:SourceAccount"), "does not let")
		require.NotContains(d, allowIf("aws:ResourceTag/team"), "does not let")
		d.Run("topic publish news hello")
		require.Contains(d, d.Run("msg receive q"), "hello")
	})
}

func TestSubscribeAndApplyJudgeAPolicyWithTheTagsOfItsQueue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const refusal = "a Deny in the"
		deny := func(operator string) string {
			return `{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*",` +
				`"Condition":{"` + operator + `":{"aws:ResourceTag/team":"shop"}}}}`
		}
		d.Dev("--auth on")
		d.Run("topic create news")
		d.Run("queue create q --tag team=shop -a 'Policy=" + deny("StringEquals") + "'")
		require.Contains(d, d.Said("topic subscribe news q"), refusal)
		d.Run("queue set q 'Policy=" + deny("StringNotEquals") + "'")
		d.Run("topic subscribe news q")

		apply := func(operator, tags string) string {
			d.Write("q.yaml", "queues: {q: {policy: '"+deny(operator)+"', tags: {"+tags+"}}}\n"+
				"topics: {news: {subscriptions: {q: {}}}}")
			return "queue apply q.yaml"
		}
		require.Contains(d, d.Said(apply("StringEquals", "")), refusal)
		require.NotContains(d, d.Run(apply("StringNotEquals", "")), "subscriber")
		require.Contains(d, d.Said(apply("StringNotEquals", "team: bank")), refusal)
		d.Run(apply("StringEquals", "team: bank"))
		time.Sleep(drill.Step)
		d.Run("topic publish news hello")
		require.Contains(d, d.Run("msg receive q"), "hello")
	})
}

func TestApplyOfTagsAloneKeepsOnlyDeclaredSubscriptions(t *testing.T) {
	drill.SkipLong(t)
	drill.Run(t, "", func(d *drill.Drill) {
		statement := func(effect, team string) string {
			return `{"Effect":"` + effect + `","Principal":"*","Action":"sqs:SendMessage","Resource":"*",` +
				`"Condition":{"StringEquals":{"aws:ResourceTag/team":"` + team + `"}}}`
		}
		policy := `{"Statement":[` + statement("Allow", "shop") + "," + statement("Deny", "none") + "]}"
		d.Dev("--auth on")
		d.Run("topic create other")
		for name, declared := range map[string]string{"silent": "", "declares": "policy: '" + policy + "', "} {
			apply := func(tags, more string) string {
				d.Write("q.yaml", "queues: {"+name+": {"+declared+"tags: {"+tags+"}}}\n"+more)
				return "queue apply q.yaml"
			}
			d.Run("topic create " + name)
			d.Run("queue create " + name + " --tag team=shop -a 'Policy=" + policy + "'")
			d.Run("topic subscribe " + name + " " + name)
			delivers := func() bool {
				time.Sleep(drill.Step)
				d.Run("topic publish " + name + " hello")
				return strings.Contains(d.Run("msg receive --delete --wait 1s "+name), "hello")
			}
			require.NotRegexp(d, "Policy|warning", d.Run(apply("floor: first", "")))
			for team, advice := range map[string]string{"bank": "declare the subscription", "none": "change the tags"} {
				asks(d, apply("team: "+team, ""), "topic "+name+" could no longer deliver")
				for _, flags := range []string{" --dry-run", " --yes"} {
					said := d.Run(apply("team: "+team, "") + flags)
					require.Regexp(d, "warning: .* topic "+name+" can no longer deliver .* To allow delivery, "+advice, said)
					require.NotContains(d, said, "Policy")
				}
				require.Contains(d, d.Run(apply("team: "+team, "")), "nothing to change")
				require.False(d, delivers())
				require.NotContains(d, d.Run(apply("team: shop", "")), "warning")
				require.True(d, delivers())
			}

			// A changed topic makes apply tidy the declared policies, and must leave the others alone.
			topics := "topics: {other: {displayName: " + name + "}, " + name + ": {subscriptions: {" + name + ": {}}}}"
			require.Contains(d, d.Said(apply("team: none", topics)+" --dry-run"), "would keep topic "+name+" from sending")
			require.Contains(d, d.Run(apply("team: bank", topics)), "still send")
			require.True(d, delivers())

			d.Run("queue set " + name + " 'Policy=" + policy + "' --yes") // as after the warning
			require.False(d, delivers())
			d.Run(apply("team: bank", topics))
			require.True(d, delivers())
		}
	})
}

func TestTheTableOfATopicLeadsToOneSubscription(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create news")
		d.Run("queue create q")
		d.Run("topic subscribe news q")
		d.Run("queue create r")
		d.Run("topic subscribe news r")
		arns := regexp.MustCompile(`arn:\S+:news:\S+`).FindAllString(d.Run("topic show news"), -1)
		require.Len(d, arns, 2)
		for _, arn := range arns {
			require.NotContains(d, d.Run("topic show news"), "raw messages")
			d.Run("topic subscribe news --raw " + arn)
			require.Regexp(d, "raw messages .*"+arn, d.Run("topic show news"))
			d.Run("topic unsubscribe news " + arn)
			require.NotContains(d, d.Run("topic show news"), arn)
			require.Contains(d, d.Said("topic subscribe news "+arn), "does not exist")
		}
	})
}
