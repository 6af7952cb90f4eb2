//go:build unix

package commands_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	partition "chasqui/backend/queue"
	"chasqui/cmd/chasqui/drill"
)

// requireBodies takes messages from a queue, which must have exactly these.
func requireBodies(t *testing.T, queue string, want ...string) {
	t.Helper()
	var got []string
	began := time.Now()
	for wait := "0s"; wait == "0s" || len(got) < len(want) && time.Since(began) < drill.Patience; wait = "1s" {
		var answer struct{ Messages []struct{ Body string } }
		printed := drill.MustRun(t, "msg receive "+queue+" -n 10 --delete -o json --wait "+wait)
		require.NoError(t, json.Unmarshal([]byte(printed), &answer))
		for _, m := range answer.Messages {
			got = append(got, m.Body)
		}
	}
	require.ElementsMatch(t, want, got, queue)
}

func TestADeadLetterReturnsOnlyToWhereItCameFrom(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--cooldown=0s")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	die := func(queue, send string) {
		receive := "msg receive " + queue + " -n 10 --visibility 0s --wait 0s"
		drill.MustRun(t, "msg send "+queue+" "+send, receive, receive)
	}
	for _, queue := range []string{"gone", "payouts", "refunds", "sales -a ChasquiRetention=log"} {
		drill.MustRun(t, "queue create "+queue+" --dlq dead --max-receives 1")
	}
	drill.MustRun(t, "queue create taxes -a ChasquiLog=sales", "queue create other")
	for _, queue := range []string{"gone", "sales", "payouts", "refunds"} {
		die(queue, queue+" --attribute currency=CHF")
	}
	for topic, queue := range map[string]string{"orders": "billing", "salaries": "payroll", "visits": "doors"} {
		drill.MustRun(t, "topic create "+topic, "queue create "+queue,
			"topic subscribe "+topic+" "+queue+" --raw --dead-letter dead",
			"queue delete "+queue, "topic publish "+topic+" "+topic+" --attribute currency=CHF")
	}
	require.Eventually(t, func() bool {
		return regexp.MustCompile(`dead +7 `).MatchString(drill.RunCommand(t, "queue ls dead --counts"))
	}, drill.Patience, 20*time.Millisecond)
	drill.MustRun(t, "queue delete gone", "queue create billing", "queue create payroll", "queue create doors")
	require.NotContains(t, drill.MustRun(t, "msg receive dead -n 10 --visibility 0s -o json"), "~", "a subscription's ID")

	require.Regexp(t, `^moved 2 to payouts, sales\nerror: 1 message left in dead: gone does not exist`,
		drill.RunCommand(t, "dlq redrive dead --where attribute:currency=CHF -n 2 --detach"))
	requireBodies(t, "payouts", "payouts")

	drill.MustRun(t, "topic unsubscribe visits doors")
	anew := drill.MustRun(t, "topic subscribe visits doors --raw --dead-letter dead -o json")
	require.Contains(t,
		drill.MustRun(t, "dlq redrive dead --to "+regexp.MustCompile(`arn:aws:sns:[^"]+`).FindString(anew)),
		"subscriber payroll of topic salaries")
	requireBodies(t, "doors", "visits")

	require.Contains(t, drill.RunCommand(t, "dlq redrive dead"),
		"FAILED after 3 messages; the remaining messages came from a queue")
	for queue, body := range map[string]string{"billing": "orders", "payroll": "salaries", "sales": "sales",
		"taxes": "sales", "refunds": "refunds"} {
		requireBodies(t, queue, body)
	}
	require.Contains(t, drill.MustRun(t, "dlq redrive dead --to other"), "dead holds the dead letters of gone, ")
	requireBodies(t, "other", "gone")

	for _, queue := range []string{"gone.fifo", "kept.fifo"} { // in one message group
		drill.MustRun(t, "queue create "+queue+" --dlq dead.fifo --max-receives 1")
		die(queue, queue+" --group g --dedup-id d")
	}
	drill.MustRun(t, "queue delete gone.fifo")
	require.Contains(t, drill.RunCommand(t, "dlq redrive dead.fifo -n 2 --detach"), "moved 1 to kept.fifo")
	requireBodies(t, "kept.fifo", "kept.fifo")
}

func TestTheOnlyQueueGetsNoDeadLetterOfAnEndedSubscription(t *testing.T) {
	dev := drill.DevOf(t, "--slots=1")
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	drill.MustRun(t, "queue create billing --dlq dead",
		"msg send dead --lines <<"+strings.Repeat(" old", partition.ScanMax),
		"topic create salaries", "queue create payroll", "topic subscribe salaries payroll --raw --dead-letter dead")
	before := drill.MustRun(t, "queue ls dead --counts")
	drill.MustRun(t, "queue delete payroll", "topic publish salaries salary --attribute currency=CHF")
	require.Eventually(t, func() bool { return drill.RunCommand(t, "queue ls dead --counts") != before }, drill.Patience,
		20*time.Millisecond)
	drill.MustRun(t, "topic unsubscribe salaries payroll")
	require.Contains(t, drill.RunCommand(t, "dlq redrive dead --where attribute:currency=CHF --detach"),
		"1 message left in dead: the subscription")
	requireBodies(t, "billing")
}
