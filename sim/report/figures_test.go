package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// played returns a result without clients, in which the faults have happened as planned.
func played(s *scenario.Scenario) *outcome.Result {
	r := &outcome.Result{Scenario: s, VirtualTime: s.FaultyPhase + 20*time.Second}
	for _, h := range s.Topology.Hosts() {
		r.Hosts = append(r.Hosts, h.Name)
	}
	for _, f := range s.Faults {
		if r.Story = append(r.Story, moment(f.At, "fault", f.String(), f.On...)); !f.Stays {
			r.Story = append(r.Story, moment(f.At+f.For, "lift", "end of "+f.String(), f.On...))
		}
	}
	slices.SortStableFunc(r.Story, func(a, b outcome.Moment) int { return int(a.At - b.At) })
	return r
}

func playedText(t *testing.T, text string) *outcome.Result {
	s, err := scenario.ReadText(strings.NewReader(text))
	require.NoError(t, err)
	return played(s)
}

// record adds a request that names a message, unless body is "".
func record(r *outcome.Result, kind linearizability.Kind, body string, at, took time.Duration, ok bool) {
	o := linearizability.Operation{ID: len(r.History), Client: string(kind), Kind: kind, Queue: "orders", Call: int64(at),
		Return: int64(at + took), Outcome: linearizability.Unknown}
	if ok {
		o.Outcome = linearizability.OK
	}
	if kind == linearizability.Send {
		o.Body, o.MessageID = body, "id-"+body
	} else if body != "" {
		o.Messages = []linearizability.Message{{Body: body, MessageID: "id-" + body}}
	}
	r.History = append(r.History, o)
}

func tableOf(t *testing.T, r *outcome.Result, queue string) string {
	var text strings.Builder
	require.NoError(t, Table(&text, r, queue))
	return oneLine(text.String())
}

func TestTheTableSeparatesBeforeDuringAndAfter(t *testing.T) {
	r := playedText(t, "10s lag backend-1 for 10s by 40")
	for second := 5; second <= 30; second++ {
		at, body, took := time.Duration(second)*time.Second, fmt.Sprint(second), 3*ms
		if second/10 == 1 || second == 5 {
			took = 84 * ms
		}
		ok := second != 12 && second != 13
		if record(r, linearizability.Send, body, at, took, ok); ok {
			record(r, linearizability.Receive, body, at-500*ms, 502*ms+took, true)
		}
	}
	record(r, linearizability.Receive, "9", 15*time.Second, time.Second, true)
	record(r, linearizability.Receive, "", r.VirtualTime-ms, ms, false) // the run ends first
	got := tableOf(t, r, "")
	for _, row := range []string{"before during after time of the run 6 to 10 s 10 to 20 s 20 to 30 s",
		"sent 1.0/s 0.8/s 1.0/s", "send, median 3.0 ms 84 ms 3.0 ms", "received 1.0/s 0.9/s 1.0/s",
		"receive, 99th percentile 2.0 ms 2.0 ms 2.0 ms", "end to end, median 5.0 ms 86 ms 5.0 ms", "errors 0 2 0",
		"gap in sends 3.0 ms 2.1 s 3.0 ms", "repeated 0 1 0", "lost 0 0 0"} {
		assert.Contains(t, got, row)
	}
	require.Contains(t, tableOf(t, r, "payments.fifo"), "sent 0.0/s 0.0/s 0.0/s")

	page := string(files(t, r, "make sim")[TimelineFile])
	require.Contains(t, page, "<td>84 ms</td>")
	require.Regexp(t, `<path class="send" d="M\d`, page)
	require.NotRegexp(t, `d="[^"]*NaN`, page)

	calm := playedText(t, "")
	calm.History = r.History
	var both strings.Builder
	require.NoError(t, Compare(&both, [2]string{"far", "near"}, [2]*outcome.Result{r, calm}, ""))
	require.Regexp(t, `A after \| B no fault .* errors 0 2 0 \| 2 .* B is near`, oneLine(both.String()))
}

// The table would otherwise show more messages received than sent, with none repeated.
func TestTheTableExplainsThatDeadLettersAreReceivedAgain(t *testing.T) {
	const remark = "Consumers received 1 message again from another queue"
	r := playedText(t, "zones 3")
	record(r, linearizability.Send, "a", 7*time.Second, time.Millisecond, true)
	record(r, linearizability.Receive, "a", 8*time.Second, time.Millisecond, true)
	record(r, linearizability.Receive, "a", 9*time.Second, time.Millisecond, true)
	require.NotContains(t, tableOf(t, r, ""), remark)
	r.History[2].Queue = "dead"
	require.Contains(t, tableOf(t, r, ""), remark)
}

func TestAMessageThatADiskStillHasIsUnavailableAndNotLost(t *testing.T) {
	r := playedText(t, "10s wipe backend-1 backend-2 for 1s")
	for body, host := range map[string]string{"a": "backend-3", "b": "backend-3", "c": "backend-1"} {
		record(r, linearizability.Send, body, 9*time.Second, ms, true)
		r.Copies = append(r.Copies, outcome.Copy{At: 9 * time.Second, Host: host, Body: body, Where: outcome.OnDisk})
	}
	r.Copies = append(r.Copies, outcome.Copy{At: 10 * time.Second, Host: "backend-1", Body: "c"})
	r.Violate(r.VirtualTime, outcome.RuleDrains, "messages are left")
	require.Regexp(t, "deliveries - no end .* unavailable 0 2 - messages lost 0 1 -", tableOf(t, r, ""))

	all := files(t, r, "make sim")
	require.Contains(t, string(all[StoryFile]), "# Seed 1: beyond the guarantees")
	require.Contains(t, string(all[StoryFile]), "]("+recoverSlot+")")
	require.Contains(t, string(all[TimelineFile]), recoverSlot+`">How to recover`)
	require.NotContains(t, string(all[TimelineFile]), "A guarantee is violated")
	require.Equal(t, outcome.Liveness, r.Verdict())

	record(r, linearizability.Receive, "", 30*time.Second, time.Second, true)
	require.Contains(t, tableOf(t, r, ""), "lost 0 3 -", "the queue works, and is empty")
}

func TestFaultsBeyondThePromisesHaveTheirRecovery(t *testing.T) {
	for _, c := range [][2]string{
		{"8s wipe backend-1 metadata-1 for 1s", ""}, {"8s power-all for 9s", ""}, {"8s power zone-1 for ever", ""},
		{"8s wipe backend-1 for 1s\n18s wipe backend-2 for 1s", ""}, {"8s cut backend-1 from backend-2 for ever", ""},
		{"backends 5\nreplicas 5\n8s wipe backend-1 backend-2 for 1s", ""},
		{"8s wipe backend-1 for 1s\n9s wipe backend-2 for 1s", recoverSlot},
		{"8s power backend-1 for ever\n30s wipe backend-2 for 1s", recoverSlot},
		{"8s wipe backend-1 backend-2 backend-3 for 1s", recoverAll},
		{"8s wipe metadata-1 metadata-2 for 1s", recoverCatalog},
		{"machines 3\n8s power serve-1 serve-2 for ever", recoverMachines},
		{"zones 2\n8s zone-outage zone-1 for ever", recoverAny},
		{"8s stop frontend-1 frontend-2 for ever", recoverHost},
		{"8s wall-jump backend-1 backend-2 by 60000", recoverAll},
		{"backends 4\nreplicas 4\n8s wall-jump backend-1 backend-2 by 60000", ""},
		{"backends 4\nreplicas 4\n8s wall-jump backend-1 backend-2 backend-3 by 60000", recoverAll},
	} {
		got := ""
		if e := gather(playedText(t, c[0])).excess; e != nil {
			got = e.recovery
		}
		assert.Equal(t, c[1], got, c[0])
	}
}

func TestHostsThatAreAwayExcuseNoWrongAnswer(t *testing.T) {
	r := playedText(t, "8s power backend-1 backend-2 for ever")
	r.Violate(time.Minute, outcome.RuleAnswer, "a wrong answer")
	require.Contains(t, gather(r).title(), "a guarantee was violated")
}

func TestSeedsAndNamedScenariosStayWithinThePromises(t *testing.T) {
	for seed := range uint64(500) {
		assert.Nil(t, gather(played(scenario.Draw(1+seed))).excess, "seed %d", 1+seed)
	}
	for _, named := range scenario.NamedScenarios() {
		s, err := scenario.Named(named.Name)
		require.NoError(t, err)
		assert.Equal(t, named.Name == "metadata-gone", gather(played(s)).excess != nil, named.Name)
	}
}

func TestARunThatWasCutShortClaimsNoRecovery(t *testing.T) {
	r := playedText(t, "8s power backend-1 for 5s")
	r.Violate(9*time.Second, outcome.RuleAnswer, "a wrong answer")
	r.VirtualTime = 10 * time.Second
	r.CutShort = true
	text := gather(r).course()
	assert.Contains(t, text, "a replay continues to the end")
	assert.NotContains(t, text, "were delivered")
	assert.NotContains(t, text, "ended by")
}
