//go:build unix

package commands_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

// startSpilling starts a machine that keeps only the first 16 messages of a partition in memory.
func startSpilling(d *drill.Drill) {
	d.Setenv("CHASQUI_DATA", drill.MachineA)
	d.Start(drill.MachineA, drill.FirstLine("--alone --self "+drill.MachineA+" --open-messages 16 --run-messages 8"))
	d.AwaitCommand("queue create first")
}

// orders returns bodies with the numbers from first on. Every second one has the currency CHF.
func orders(first, count int) string {
	var bodies []string
	for n := first; n < first+count; n++ {
		bodies = append(bodies, fmt.Sprintf(`{"n":%d,"currency":"%s"}`, n, []string{"CHF", "USD"}[n%2]))
	}
	return strings.Join(bodies, " ")
}

type shownMessage struct {
	ID, Body string
	Receives int
}

// messagesOf runs a command that prints messages.
func messagesOf(d *drill.Drill, command string) []shownMessage {
	d.Helper()
	var shown struct{ Messages []shownMessage }
	require.NoError(d, json.Unmarshal([]byte(d.Run(command+" -o json")), &shown))
	return shown.Messages
}

// awaitMessages waits until a queue has so many messages, and has had the time to spill them.
func awaitMessages(d *drill.Drill, queue string, count int, step func()) (found []shownMessage) {
	d.Helper()
	d.Await(func() error {
		found = messagesOf(d, "msg peek -n 1000 "+queue)
		if len(found) != count {
			step()
			return fmt.Errorf("%s has %d messages, not %d", queue, len(found), count)
		}
		return nil
	})
	time.Sleep(drill.Step)
	return found
}

// startTail runs "msg tail" in the background, until its queue is deleted.
func startTail(d *drill.Drill, arguments string) *nodetest.Output {
	out := new(nodetest.Output)
	d.Background("tail", func(ctx context.Context) {
		if err := d.Execute(ctx, "msg tail "+arguments, out, io.Discard); cli.ExitCode(err, 0) != cli.ExitNotFound {
			d.Error("the tail has ended with", err)
		}
	})
	time.Sleep(drill.Step)
	return out
}

func TestCommandsReachEveryMessageOfABacklog(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		d.Run("queue create q")
		d.Run("msg send q " + orders(0, 100))
		time.Sleep(time.Minute)
		delayed := messagesOf(d, "msg send q later --delay 15m")[0]
		d.Run("msg send q " + orders(100, 100))
		all := awaitMessages(d, "q", 201, func() {})
		deep := all[60]
		d.Run("msg send q about:" + deep.ID)

		require.Equal(d, []shownMessage{deep}, messagesOf(d, "msg peek q --grep n=60"))
		byID := messagesOf(d, "msg peek q --grep "+deep.ID)
		require.Equal(d, []string{deep.Body, "about:" + deep.ID}, []string{byID[0].Body, byID[1].Body})
		require.Equal(d, []shownMessage{all[99], all[98]}, messagesOf(d, "msg peek q --newest --until 1m -n 2"))
		require.Equal(d, all[100:102], messagesOf(d, "msg peek q --since 1m -n 2"))

		d.Run("msg remove q " + deep.ID)
		d.Rejects(cli.ExitNotFound, "msg remove q "+deep.ID)
		d.Rejects(cli.ExitNotFound, "msg cancel q "+all[61].ID)
		require.Equal(d, "cancelled 1", d.Run("msg cancel q "+delayed.ID+" "+strings.ToUpper(delayed.ID)))
		want := slices.DeleteFunc(all, func(m shownMessage) bool { return m.ID == deep.ID || m.ID == delayed.ID })
		require.Equal(d, want, messagesOf(d, "msg peek q -n 199"))
	})
}

func TestTailShowsEachNewMessageOnce(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		for _, mode := range drill.ReplicationModes {
			d.Run("queue create " + mode + " -a ChasquiReplication=" + mode)
			d.Run("msg send " + mode + " " + orders(0, 60))
			time.Sleep(time.Second)
			d.Run("msg send " + mode + " " + orders(60, 2))
			out := startTail(d, mode+" -n 2")
			for first := 62; first < 122; first += 20 {
				d.Run("msg send " + mode + " " + orders(first, 20))
				time.Sleep(time.Second)
			}
			time.Sleep(drill.Step)
			d.Run("queue delete " + mode + " --admin --final --yes")
			d.Stop("tail")
			require.ElementsMatch(d, strings.Fields(orders(60, 62)), regexp.MustCompile(`{.*}`).FindAllString(out.String(), -1))
		}
	})
}

func TestDeadLettersAreShownFromTheEnd(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		d.Run("queue create dead")
		d.Run("msg send dead" + strings.Repeat(` {"cause":"old"}`, 300) + strings.Repeat(` {"cause":"new"}`, 500))
		time.Sleep(drill.Step)
		require.Regexp(d, `cause=new +500 of 500`, d.Run("dlq show dead"))
	})
}

func TestAFilteredRedriveLeavesTheOtherMessagesAsTheyAre(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		for _, suffix := range []string{"", ".fifo"} {
			queue, dead := "q"+suffix, "dead"+suffix
			create, send := "queue create "+queue+" --max-receives 1 --dlq "+dead, "msg send "+queue
			if suffix != "" {
				create, send = create+" "+drill.ByContent, send+" --group g"
			}
			d.Run(create)
			d.Run(send + " " + orders(0, 120))
			before := awaitMessages(d, dead, 120, func() { d.Run("msg receive " + queue + " -n 120 --visibility 1s") })

			var stay, moved []shownMessage
			for _, m := range before {
				if strings.Contains(m.Body, "CHF") {
					moved = append(moved, shownMessage{ID: m.ID, Body: strings.Replace(m.Body, "CHF", "EUR", 1)})
				} else {
					stay = append(stay, m)
				}
			}
			redrive := "dlq redrive " + dead + " --where currency=CHF --set currency=EUR --detach "
			if suffix != "" { // the first order is in CHF, and the second is not
				require.Contains(d, d.Rejects(cli.ExitIncomplete, redrive), "59 messages left in dead.fifo to keep the order")
				redrive += "--yes "
			} else {
				require.Equal(d, "moved 1 to "+queue, d.Run(redrive+"-n 1"))
			}
			require.Equal(d, "moved 7 to "+queue, d.Run(redrive+"-n 7"))
			require.Equal(d, "moved 52 to "+queue, d.Run(redrive+"--rate 100"))
			require.Equal(d, moved, awaitMessages(d, queue, 60, func() {}))
			require.Equal(d, stay, messagesOf(d, "msg peek -n 1000 "+dead))
		}
	})
}

// A message keeps its ID, so its first failure must not count as a second one.
func TestAFilteredRedriveFollowsItsMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q --max-receives 1 --dlq dead -a VisibilityTimeout=1")
		d.Consume("q", 1, func(body string) bool { return strings.Contains(body, "EUR") })
		d.Run("msg send q " + orders(0, 2))
		awaitMessages(d, "dead", 2, func() {})
		require.Equal(d, "moved 1 to q; consumers have processed 1 of 1",
			d.Run("dlq redrive dead --where currency=CHF --set currency=EUR"))
		require.Contains(d, d.Rejects(cli.ExitFailed, "dlq redrive dead -n 1"), "1 of 1 failed again")
	})
}

func TestARedriveSaysThatItLeftMessagesInFlight(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q --max-receives 1 --dlq dead")
		d.Run("msg send dead " + orders(0, 3))
		d.Run("msg receive dead -n 1 --visibility 1h")
		require.Contains(d, d.Rejects(cli.ExitIncomplete, "dlq redrive dead --to q"), "1 message left in dead")
	})
}

func TestChangedDeadLettersReturnToTheirSubscription(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		d.Run("topic create news")
		d.Run("queue create other")
		d.Run("topic subscribe news other")
		d.Run("queue create q")
		d.Run("topic subscribe news q --dead-letter dead")
		d.Run("queue delete q --admin --final --yes")
		for body := range strings.FieldsSeq(orders(0, 60)) {
			d.Run("topic publish news " + body)
		}
		awaitMessages(d, "dead", 60, func() {})
		d.AwaitCommand("queue create q")
		time.Sleep(time.Minute)

		require.Equal(d, "moved 30 to a subscriber of topic news",
			d.Run("dlq redrive dead --where currency=CHF --set currency=EUR"))
		awaitMessages(d, "q", 30, func() {})
		require.Len(d, messagesOf(d, "msg peek q -n 1000 --grep currency=EUR"), 30)
		require.Len(d, messagesOf(d, "msg peek dead -n 1000"), 30)
		require.Len(d, messagesOf(d, "msg peek other -n 1000"), 60)
	})
}

func TestAnAccessKeyOrAnOperatorsKeyIsEnough(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("--auth on")
		d.Run("queue create q --dlq dead")
		d.Run("msg send dead " + orders(0, 4))
		keyOf := func(user, statements string) string {
			d.Run("user create " + user)
			d.Write("policy", `{"Version": "2012-10-17", "Statement": [`+statements+
				`{"Effect": "Allow", "Action": "sqs:GetQueueUrl", "Resource": "*"}]}`)
			d.Run("policy attach " + user + " all -f policy")
			printed := d.Run("key create " + user + " -o json")
			return " --access-key " + regexp.MustCompile(`CHSQ\w+`).FindString(printed) +
				" --secret-key " + regexp.MustCompile(`\b[A-Z2-7]{40}\b`).FindString(printed)
		}
		const unknownCluster = " --endpoint http://localhost:9324"
		ann := unknownCluster + keyOf("ann", `
			{"Effect": "Allow", "Action": ["sqs:ReceiveMessage", "sqs:DeleteMessage"], "Resource": "arn:aws:sqs:*:*:dead"},
			{"Effect": "Allow", "Action": "sqs:SendMessage", "Resource": "arn:aws:sqs:*:*:q"},`)
		bob := keyOf("bob", "")

		all := messagesOf(d, "msg peek dead")
		require.Equal(d, all, messagesOf(d, "msg peek dead"+ann))
		require.Equal(d, all, messagesOf(d, "msg peek dead"+bob), "as an operator")
		require.Contains(d, d.Rejects(cli.ExitFailed, "msg peek dead"+bob+unknownCluster), "AccessDenied")
		require.Contains(d, d.Rejects(cli.ExitFailed, "dlq redrive dead -n 1"+bob), "AccessDenied")
		require.Equal(d, "moved 2 to q", d.Run("dlq redrive dead --where currency=CHF"+ann))
	})
}

func TestChangedDeadLettersReturnToTheirConsumerGroupAlone(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		d.Run("queue create sales -a ChasquiRetention=log")
		d.Run("queue create taxes -a ChasquiLog=sales --dlq dead --max-receives 1")
		d.Run("queue create audit -a ChasquiLog=sales")
		d.Run("msg send sales " + orders(0, 40))
		awaitMessages(d, "dead", 40, func() { d.Run("msg receive taxes -n 40 --visibility 1s") })

		require.Equal(d, "moved 20 to taxes", d.Run("dlq redrive dead --where currency=CHF --set currency=EUR --detach"))
		awaitMessages(d, "taxes", 20, func() {})
		for queue, want := range map[string]int{"taxes": 20, "audit": 0, "sales": 0} {
			require.Len(d, messagesOf(d, "msg peek -n 1000 --grep currency=EUR "+queue), want, queue)
		}
	})
}

func TestALongDelayCanBeCancelledAndIsTailedWhenDue(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startSpilling(d)
		d.Run("queue create q -a ChasquiMaximumDelay=365d")
		far := messagesOf(d, "msg send q --delay 90d "+orders(0, 100))
		d.Run("msg send q soon --delay 2m")
		d.Run("msg send q now")
		time.Sleep(time.Minute)
		require.Equal(d, "cancelled 2", d.Run("msg cancel q "+far[0].ID+" "+far[70].ID))
		d.Run("msg remove q " + far[71].ID)
		require.Len(d, messagesOf(d, "msg peek q -n 1000"), 99)

		out := startTail(d, "q -n 1")
		require.Regexp(d, `^.* now\n$`, out.String())
		time.Sleep(time.Minute)
		d.Run("msg receive q")
		time.Sleep(drill.Step)
		d.Run("queue delete q --admin --final --yes")
		d.Stop("tail")
		require.Regexp(d, `^.* now\n.* soon\n$`, out.String())
	})
}
