package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// saidIn returns the first sentences of all that a run's scenes say.
func saidIn(p *Pictures, run int) (sentences []string) {
	for _, scenes := range p.Steps {
		for _, said := range scenes[run].Says {
			sentences = append(sentences, said[0])
		}
	}
	return sentences
}

// The second run lasts longer than the story of the first, and has more faults.
func TestASecondRunTellsTheEndsOfTheFaultsThatTheFirstShows(t *testing.T) {
	whole := deposed()
	whole.Violations = nil
	p := Picture(deposed(), whole)
	said := saidIn(p, 1)
	require.Contains(t, said, "A network partition separates backend-2 from backend-1, backend-3 and metadata-1.")
	require.Contains(t, said,
		"At 12.0 s: The network partition heals: backend-2 can reach backend-1, backend-3 and metadata-1 again.")
	require.NotContains(t, said, "At 17.0 s: The power is back at metadata-2.")
	violation, end := p.Steps[len(p.Steps)-2], p.Steps[len(p.Steps)-1]
	require.Equal(t, violation[0].AtMs, violation[1].AtMs)
	require.Contains(t, end[1].Says[len(end[1].Says)-1][1], "This run also had 2 later faults")
}

// A hunt ends a run soon after the violation, so the story lacks the ends of the faults.
func TestAFaultIsShownIfTheRunEndedBeforeIt(t *testing.T) {
	r := deposed()
	r.CutShort, r.VirtualTime = true, 11500*ms
	r.Story = slices.DeleteFunc(r.Story, func(m outcome.Moment) bool { return m.At > r.VirtualTime })
	p := Picture(r)
	require.Contains(t, p.Steps[len(p.Steps)-1][0].Cuts, [2]string{"backend-2", "backend-3"})
	require.NotContains(t, strings.Join(saidIn(p, 0), " "), "heals")
}

func TestRowsShowTheRaftLogs(t *testing.T) {
	r := deposed()
	log := func(at time.Duration, host string, applied uint64, entries ...outcome.Entries) {
		term := entries[len(entries)-1].Term
		r.RaftLogs = append(r.RaftLogs,
			outcome.RaftLog{At: at, Host: host, Group: "slot-1", Term: term, Entries: entries, Applied: applied})
	}
	shared, newer := outcome.Entries{First: 1, Last: 5, Term: 2}, outcome.Entries{First: 6, Last: 6, Term: 3}
	log(9*time.Second, "backend-1", 6, shared, newer)
	log(9*time.Second, "backend-3", 6, shared, newer)
	log(9500*ms, "backend-2", 7, outcome.Entries{First: 1, Last: 8, Term: 2})
	p := Illustrate(Details{Entries: true}, r)
	require.Contains(t, saidIn(p, 0), "backend-2 has applied its log up to entry 7.")
	require.Equal(t, []Row{
		{"log of backend-1", []Cell{
			{"in term 3", ""}, {"1–5 on all hosts", ""}, {"6 of term 3", Delayed}, {"applied up to 6", ""},
		}},
		{"log of backend-2", []Cell{
			{"in term 2", ""}, {"1–5 on all hosts", ""}, {"6–8 of term 2", Delayed}, {"applied up to 7", Wrong},
		}},
	}, p.Steps[len(p.Steps)-1][0].Rows[:2])
}

func TestRowsAndQuantitiesAgreeOnAWaitingSend(t *testing.T) {
	f := gather(deposed())
	require.Equal(t, Cell{"last send: ok", ""}, f.sendState("orders.fifo", 8200*ms))
	require.Equal(t, Cell{"a send has waited for 3.0 s", Delayed}, f.sendState("orders.fifo", 11100*ms))
	require.Equal(t, Cell{"last send: failed", Delayed}, f.sendState("orders.fifo", 11200*ms))
	all := Quantities(deposed())
	require.Equal(t, "3.1 s", all["slowest send to orders.fifo"])
	require.Equal(t, "30 ms", all["slowest send to mail"])
	require.Equal(t, "1", all["queues with a slow send"])
	require.Equal(t, "4 s", all["duration of cut"])
	require.Equal(t, "1,002,030", grouped(1002030))
}

// Which queue recovers last depends on the timing of the run, so a lesson cannot rely on the scene of one queue's send.
func TestASceneShowsWhenAllQueuesAcceptSends(t *testing.T) {
	send := func(queue string, call, returned time.Duration) linearizability.Operation {
		return linearizability.Operation{Kind: linearizability.Send, Queue: queue, Outcome: linearizability.OK,
			Call: int64(call), Return: int64(returned)}
	}
	r := deposed() // its first fault begins at 3 s
	r.Violations = nil
	r.History = []linearizability.Operation{
		send("mail", 2900*ms, 3010*ms), // began before the fault
		send("orders", 3050*ms, 3100*ms),
		send("orders", 3200*ms, 6000*ms), // has only begun to wait when mail recovers
		send("mail", 3300*ms, 3400*ms),
	}
	require.Equal(t, []step{{at: 6 * time.Second, what: "All queues accept sends.", why: "The fault began 3.0 s ago."}},
		gather(r).recoverySteps())
	require.Contains(t, saidIn(Illustrate(Details{Queues: true, Recovery: true}, r), 0), "All queues accept sends.")

	r.History = r.History[:3]
	require.Empty(t, gather(r).recoverySteps(), "mail has acknowledged no send that began after the fault")
}
