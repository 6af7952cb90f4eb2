//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCommandsKnowTheDeadLettersOfTopics(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("queue create q -a ChasquiPaused=true")
		d.run("topic create news")
		d.run("topic subscribe news q --dead-letter dead")
		d.run("topic subscribe news steady --dead-letter dead")
		require.Regexp(d, `MESSAGES\ntopic:news +dead +- +0$`, d.run("dlq ls"))
		require.JSONEq(d, `{"dead_letter": []}`, d.run("dlq ls other -o json"))
		require.Contains(d, d.said("dlq redrive dead"), "q is paused")
		require.Contains(d, d.run("msg move q dead"), "q is paused")
	})
}

func TestARedriveDoesNotTakeASubscriberForTheQueueOfItsName(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("queue create q -a ChasquiPaused=true")
		d.run("topic create news")
		d.run("topic subscribe news arn:aws:sqs:us-east-1:111122223333:q --dead-letter dead")
		require.NotContains(d, d.said("dlq redrive dead"), "is paused")
	})
}

func TestPeekTellsAScheduleFromAMessage(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("")
		d.run("schedule create nightly --cron '0 3 * * *' --queue steady report")
		require.Regexp(d, ` schedule .* report`, d.run("msg peek steady"))
	})
}

func TestTopicShowDoesNotBlameAPolicyThatAllowsByATag(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.dev("--auth on")
		d.run("queue create q --tag team=shop")
		d.run("topic create news")
		d.run("topic subscribe news q")
		allowIf := func(key string) string {
			d.run(`queue set q 'Policy={"Statement":{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},` +
				`"Action":"sqs:SendMessage","Resource":"*","Condition":{"StringEquals":{"` + key + `":"shop"}}}}'`)
			time.Sleep(drillStep)
			return d.run("topic show news")
		}
		require.Contains(d, allowIf("aws:SourceAccount"), "does not let")
		require.NotContains(d, allowIf("aws:ResourceTag/team"), "does not let")
		d.run("topic publish news hello")
		require.Contains(d, d.run("msg receive q"), "hello")
	})
}

func TestSubscribeAndApplyJudgeAPolicyWithTheTagsOfItsQueue(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		const refusal = "a Deny in the"
		deny := func(operator string) string {
			return `{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*",` +
				`"Condition":{"` + operator + `":{"aws:ResourceTag/team":"shop"}}}}`
		}
		d.dev("--auth on")
		d.run("topic create news")
		d.run("queue create q --tag team=shop -a 'Policy=" + deny("StringEquals") + "'")
		require.Contains(d, d.said("topic subscribe news q"), refusal)
		d.run("queue set q 'Policy=" + deny("StringNotEquals") + "'")
		d.run("topic subscribe news q")

		apply := func(operator, tags string) string {
			d.write("q.yaml", "queues: {q: {policy: '"+deny(operator)+"', tags: {"+tags+"}}}\n"+
				"topics: {news: {subscriptions: {q: {}}}}")
			return "queue apply q.yaml"
		}
		require.Contains(d, d.said(apply("StringEquals", "")), refusal)
		require.NotContains(d, d.run(apply("StringNotEquals", "")), "subscriber")
		require.Contains(d, d.said(apply("StringNotEquals", "team: bank")), refusal)
		d.run(apply("StringEquals", "team: bank"))
		time.Sleep(drillStep)
		d.run("topic publish news hello")
		require.Contains(d, d.run("msg receive q"), "hello")
	})
}
