//go:build unix

package commands_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	partition "chasqui/backend/queue"
	"chasqui/cmd/chasqui/drill"
)

// requireConsumed takes all messages from a queue, which must have or get exactly these.
func requireConsumed(d *drill.Drill, queue string, want ...string) {
	d.Helper()
	got := consumeAll(d, queue)
	for began := time.Now(); len(got) < len(want) && time.Since(began) < drill.Patience; {
		got = append(got, consumeAll(d, queue)...)
	}
	require.ElementsMatch(d, want, bodiesOf(got), queue)
}

func TestADeadLetterReturnsOnlyToWhereItCameFrom(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("--cooldown 0s")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		die := func(queue, send string) {
			receive := "msg receive " + queue + " -n 10 --visibility 0s --wait 0s"
			d.MustRun("msg send "+queue+" "+send, receive, receive)
		}
		for _, queue := range []string{"gone", "payouts", "refunds", "sales -a ChasquiRetention=log"} {
			d.MustRun("queue create " + queue + " --dlq dead --max-receives 1")
		}
		d.MustRun("queue create taxes -a ChasquiLog=sales", "queue create other")
		for _, queue := range []string{"gone", "sales", "payouts", "refunds"} {
			die(queue, queue+" --attribute currency=CHF")
		}
		for topic, queue := range map[string]string{"orders": "billing", "salaries": "payroll", "visits": "doors"} {
			d.MustRun("topic create "+topic, "queue create "+queue,
				"topic subscribe "+topic+" "+queue+" --raw --dead-letter dead",
				"queue delete "+queue, "topic publish "+topic+" "+topic+" --attribute currency=CHF")
		}
		require.Eventually(d, func() bool {
			return regexp.MustCompile(`dead +7 `).MatchString(d.Transcript("queue ls dead --counts"))
		}, drill.Patience, time.Second)
		d.MustRun("queue delete gone", "queue create billing", "queue create payroll", "queue create doors")
		require.NotContains(d, d.MustRun("msg receive dead -n 10 --visibility 0s -o json"), "~", "a subscription's ID")

		require.Regexp(d, `^moved 2 to payouts, sales\nerror: 1 message left in dead: gone does not exist`,
			d.Transcript("dlq redrive dead --where attribute:currency=CHF -n 2 --detach"))
		requireConsumed(d, "payouts", "payouts")

		d.MustRun("topic unsubscribe visits doors")
		anew := d.MustRun("topic subscribe visits doors --raw --dead-letter dead -o json")
		require.Contains(d,
			d.MustRun("dlq redrive dead --to "+regexp.MustCompile(`arn:aws:sns:[^"]+`).FindString(anew)),
			"subscriber payroll of topic salaries")
		requireConsumed(d, "doors", "visits")

		require.Contains(d, d.Transcript("dlq redrive dead"),
			"FAILED after 3 messages; the remaining messages came from a queue")
		for queue, body := range map[string]string{"billing": "orders", "payroll": "salaries", "sales": "sales",
			"taxes": "sales", "refunds": "refunds"} {
			requireConsumed(d, queue, body)
		}
		require.Contains(d, d.MustRun("dlq redrive dead --to other"), "dead holds the dead letters of gone, ")
		requireConsumed(d, "other", "gone")

		for _, queue := range []string{"gone.fifo", "kept.fifo"} { // in one message group
			d.MustRun("queue create " + queue + " --dlq dead.fifo --max-receives 1")
			die(queue, queue+" --group g --dedup-id d")
		}
		d.MustRun("queue delete gone.fifo")
		require.Contains(d, d.Transcript("dlq redrive dead.fifo -n 2 --detach"), "moved 1 to kept.fifo")
		requireConsumed(d, "kept.fifo", "kept.fifo")
	})
}

func TestTheOnlyQueueGetsNoDeadLetterOfAnEndedSubscription(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		d.MustRun("queue create billing --dlq dead",
			"msg send dead --lines <<"+strings.Repeat(" old", partition.ScanMax),
			"topic create salaries", "queue create payroll", "topic subscribe salaries payroll --raw --dead-letter dead")
		before := d.MustRun("queue ls dead --counts")
		d.MustRun("queue delete payroll", "topic publish salaries salary --attribute currency=CHF")
		require.Eventually(d, func() bool { return d.Transcript("queue ls dead --counts") != before }, drill.Patience,
			time.Second)
		d.MustRun("topic unsubscribe salaries payroll")
		require.Contains(d, d.Transcript("dlq redrive dead --where attribute:currency=CHF --detach"),
			"1 message left in dead: the subscription")
		requireConsumed(d, "billing")
	})
}
