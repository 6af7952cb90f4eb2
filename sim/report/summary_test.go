package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

func TestASummaryHasTheNumbersOfTheTable(t *testing.T) {
	r := playedText(t, "10s wipe backend-1 backend-2 for 1s")
	for _, body := range []string{"a", "b"} {
		record(r, linearizability.Send, body, 9*time.Second, ms, true)
		r.Copies = append(r.Copies, outcome.Copy{At: 9 * time.Second, Host: "backend-3", Body: body, Where: outcome.OnDisk})
	}
	r.Violate(r.VirtualTime, outcome.RuleDrains, "messages are left")
	s := Summarize(r)
	require.Equal(t, "These faults exceed what the cluster tolerates: it has stopped, and needs an operator", s.Headline)
	require.Contains(t, s.Beyond, "2 of 3 backend hosts are lost at the same time")
	require.Contains(t, s.Messages, "Of 2 acknowledged messages, none was lost. 2 were unavailable")
	require.Contains(t, s.Queues["orders"].Table, []string{"messages unavailable", "0", "2", "-"})
	require.Equal(t, 2, s.Queues["orders"].Unavailable)
	require.Zero(t, s.Queues["payments.fifo"].Unavailable)

	r.Copies = append(r.Copies, outcome.Copy{At: 10 * time.Second, Host: "backend-3", Body: "b"})
	require.Contains(t, Summarize(r).Messages, "Of 2 acknowledged messages, 1 was lost. 1 was unavailable")
}

func TestASummaryGivesALossThatTheSettingsAllow(t *testing.T) {
	r := playedText(t, "queue orders ChasquiReplication=asynchronous\n10s wipe backend-1 for 1s")
	record(r, linearizability.Send, "a", 9*time.Second, ms, true)
	record(r, linearizability.Receive, "", 30*time.Second, time.Second, true)
	s := Summarize(r)
	require.Equal(t, "Every guarantee held", s.Headline)
	const want = "Of 1 acknowledged message, 1 was lost. The settings of orders, which lost 1, allow that."
	require.Equal(t, want, s.Messages)
}

func TestAWaitThatBeganBeforeTheFaultCounts(t *testing.T) {
	r := playedText(t, "10s power backend-1 for 1s")
	record(r, linearizability.Send, "a", 10*time.Second-ms, 13*time.Second, true)
	require.Contains(t, Cost(r)[0], "13.0 s")
}

func TestOnlyFaultsThatEndAreSaidToEnd(t *testing.T) {
	what, _ := Tell(&outcome.Moment{Kind: "phase", Text: "the faults end; what stays: nothing"})
	require.Equal(t, "All faults end.", what)
	what, _ = Tell(&outcome.Moment{Kind: "phase", Text: "the faults end; what stays: power backend-1"})
	require.Contains(t, what, "except")
}
