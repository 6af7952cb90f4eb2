package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Faults and a message are added to a scenario during its run, which then outlasts the scenario's end. The extended
// scenario repeats the run.
func TestARunThatWasDisturbedByHandRepeatsItself(t *testing.T) {
	program := product(t)
	const text = "like playground\n4s cut frontend-2 for 1s\n6s end\n"
	s, err := scenario.ReadText(strings.NewReader(text))
	require.NoError(t, err)
	live := &Live{}
	begin := func(text string) int {
		number, err := live.Begin(text)
		require.NoError(t, err)
		return number
	}
	var dark int
	var leaders []string
	seen := View{}
	live.Pace = func(at time.Duration) {
		switch at {
		case 5 * time.Second:
			_, err := live.Begin("explode backend-1")
			require.ErrorContains(t, err, "explode")
			_, err = live.Begin("cut backend-1 for 1s")
			require.ErrorContains(t, err, "omit the duration")
			dark = begin("power leader:slot-0")
			require.NoError(t, live.Send("orders", "my own # message"))
			require.ErrorContains(t, live.Send("none", "text"), "no queue")
			begin("cut metadata-3")
			begin("clock-drift backend-2 by 100")
		case 8 * time.Second:
			for _, host := range live.Look("").Hosts {
				if host.Role == scenario.RoleBackend && len(host.Leads) > 0 {
					leaders = append(leaders, host.Name)
				}
			}
			live.Lift(dark)
			begin("kill frontend-1")
		case 9 * time.Second:
			live.End()
			live.End()
			_, err := live.Begin("kill backend-1")
			require.ErrorIs(t, err, ErrEnded)
			require.ErrorIs(t, live.Send("orders", "late"), ErrEnded)
		}
		if at%time.Second == 0 {
			seen = live.Look("")
		}
	}
	first, err := Run(s, program, Options{Live: live})
	require.NoError(t, err)
	require.Equal(t, outcome.Pass, first.Verdict(), "%v", first.Violations)
	require.Len(t, leaders, 1)
	require.Len(t, s.Faults, 5)
	require.Positive(t, seen.Queues[0].Sent)
	require.Equal(t, seen.Queues[0].Sent, seen.Queues[0].Received)

	own := live.Look(seen.Written).Message
	require.Equal(t, "my own # message", own.Text)
	var way []MessageEventKind
	for _, event := range own.Events {
		way = append(way, event.Kind)
	}
	require.Equal(t, []MessageEventKind{MessageSent, MessageSynced, MessageSynced, MessageAcknowledged}, way[:4])
	require.Subset(t, way, []MessageEventKind{MessageReceived, MessageDeleted})
	require.Greater(t, own.Events[3].At-own.Events[0].At, 100*time.Millisecond, "it has waited for the election")

	extended, err := s.ExtendText(text)
	require.NoError(t, err)
	repeated, err := scenario.ReadText(strings.NewReader(extended))
	require.NoError(t, err)
	second, err := Run(repeated, program, Options{})
	require.NoError(t, err)
	require.Equal(t, first.Hash, second.Hash)
	require.Equal(t, first.Story, second.Story)
	require.Equal(t, first.History, second.History)
}

// A retry stores a second copy, and a send without a response is delivered. Neither makes "received" exceed "sent".
func TestCountsAreOfAcknowledgedMessages(t *testing.T) {
	var history []linearizability.Operation
	send := func(body string, call, end int64, result linearizability.Outcome) {
		history = append(history, linearizability.Operation{
			Kind: linearizability.Send, Queue: "orders", Body: body, Call: call, Return: end, Outcome: result,
		})
	}
	receive := func(body, id string, end int64) {
		history = append(history, linearizability.Operation{
			Kind: linearizability.Receive, Queue: "orders", Return: end, Outcome: linearizability.OK,
			Messages: []linearizability.Message{{Body: body, MessageID: id}},
		})
	}
	send("done", 1, 2, linearizability.OK)
	receive("done", "a", 3)
	send("stuck", 4, 5, linearizability.OK)
	send("waited", 6, 7, linearizability.OK)
	send("retried", 8, 38, linearizability.OK)
	send("unanswered", 11, 20, linearizability.Unknown)
	send("rejected", 12, 13, linearizability.Failed)
	send("new", 14, 15, linearizability.OK)
	for i, body := range []string{"waited", "retried", "retried", "unanswered"} {
		receive(body, fmt.Sprint(i), int64(40+i))
	}

	views := queueViews([]workload.Queue{{Name: "orders"}}, history, time.Minute)
	require.Equal(t, []QueueView{{
		Name: "orders", Replication: "leader", Sent: 5, Received: 3, Waiting: 2, Repeated: 1, Rejected: 1, Unknown: 1,
	}}, views)
	require.Equal(t, Period{Sent: 1, Rejected: 1, Slowest: 30, Repeated: 1, Backlog: 2, Remaining: 1},
		measurePeriods(history, 10)["orders"])
}
