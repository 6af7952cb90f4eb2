package metadata

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// What clients feel comes first, then queues that do no work, then all else.
func TestTheWorstIsTheVerdict(t *testing.T) {
	worst := Verdict{Text: "orders: every message fails", Severity: health.Warning}
	problems := func(codes ...health.Code) (list []health.Problem) {
		for i, code := range codes {
			list = append(list, health.Problem{Code: code, Subject: []string{"slot-0", "slot-1"}[i%2], Text: string(code)})
		}
		return list
	}
	for _, c := range []struct {
		problems []health.Problem
		served   Served
		worst    Verdict
		queues   int
		want     string
		severity health.Severity
	}{
		{want: "All is well"},
		{served: Served{{Done: 9, Failed: 1}}, want: "All is well"}, // SDKs have repeated it
		{queues: 1, want: "One queue needs attention", severity: health.Warning},
		{queues: 2, want: "2 queues need attention", severity: health.Warning},
		{problems: problems(health.TopicLost), want: "Subscribers did not get messages", severity: health.Warning},
		{problems: problems(health.TopicLost), queues: 1, want: "Subscribers did not get messages",
			severity: health.Warning},
		{problems: problems(health.TopicLost), worst: worst, queues: 1, want: worst.Text, severity: health.Warning},
		{problems: problems(health.TopicLost, health.DiskLow), want: "One problem", severity: health.Warning},
		{problems: problems(health.ClientDenied), queues: 1, want: "Clients are refused", severity: health.Notice},
		{problems: problems(health.TopicLost, health.DeliveryFails), want: "Messages are not delivered",
			severity: health.Notice},
		{problems: problems(health.ClientDenied, health.DiskLow), want: "One problem", severity: health.Warning},
		{problems: problems(health.DiskLow, health.DiskFull), queues: 1, want: "2 problems", severity: health.Critical},
		{problems: problems(health.DiskFull), worst: worst, queues: 1, want: worst.Text, severity: health.Warning},
		{problems: problems(health.NoLeader), want: "One problem", severity: health.Critical},
		{problems: problems(health.NoLeader, health.NoLeader), worst: worst, want: "No queue works",
			severity: health.Critical},
		{problems: problems(health.SendsFail), served: Served{{Failed: 1}, {Done: 1}}, worst: worst, want: "All sends fail",
			severity: health.Critical},
		{problems: problems(health.SendsFail), served: Served{{Failed: 1}, {Failed: 1}},
			want: "All sends and all receives fail", severity: health.Critical}, // perhaps of one queue
		{problems: problems(health.ReceivesFail), served: Served{{Done: 1}, {Done: 3, Failed: 1}},
			want: "25 % of receives fail", severity: health.Critical},
		{problems: problems(health.SendsFail), served: Served{{Done: 999, Failed: 1}, {Done: 1, Failed: 999}},
			want: "Under 1 % of sends and 99 % of receives fail", severity: health.Critical},
		{problems: problems(health.DiskFull, health.SendsFail), served: Served{{Failed: 1}}, want: "All sends fail",
			severity: health.Critical},
		{problems: problems(health.SendsFail), want: "Requests fail", severity: health.Critical},
	} {
		status := &Status{Slots: make([]SlotStatus, 2)}
		findings := &health.Findings{Now: time.Now(), HostCalled: func(string) string { return "" }}
		findings.Add("host", c.problems)
		got := status.Judge(findings, c.served, c.worst, c.queues)
		require.Equal(t, c.want, got.Text)
		require.Equal(t, c.severity, got.Severity, c.want)
		for i, f := range status.Incidents(*findings).List {
			alone := i == 0 && len(c.problems) == 1
			require.Equal(t, alone || !f.Code.FeltByClients(), f.Remedy != "", "what to do is said with the cause")
		}
	}
}

// Requests that fail may be rare, and are then forgotten and noted anew. The time without leaders does not change.
func TestNoQueueWorksSinceTheLastSlotLostItsLeader(t *testing.T) {
	status, now := &Status{Slots: make([]SlotStatus, 2)}, time.Now()
	findings := &health.Findings{Now: now, HostCalled: func(string) string { return "" }}
	findings.Add("", []health.Problem{{Code: health.NoLeader, Subject: "slot-0", Age: time.Hour},
		{Code: health.NoLeader, Subject: "slot-1", Age: time.Minute}, {Code: health.SendsFail, Age: time.Second}})
	require.WithinDuration(t, now.Add(-time.Minute), *status.Judge(findings, Served{}, Verdict{}, 0).Since, time.Second/2)
}

// Clients are not served while the only frontend is away, from the moment at which that is known.
func TestWithoutAFrontendNoClientIsServed(t *testing.T) {
	for other, want := range map[int64]string{100: "silent. Clients are served.",
		60_000: "silent. No client is served, because no frontend answers."} {
		status := &Status{Edge: EdgeViews{{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: "f"}, AgeMs: 3000},
			{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: "g"}, AgeMs: other}}}
		findings := health.Findings{HostCalled: func(name string) string { return name }}
		findings.Add("", []health.Problem{{Code: health.HostDown, Subject: "f", Text: "silent"}})
		require.Equal(t, want, status.Incidents(findings).List[0].Text)
	}
}

// A frontend knows only its own requests, and others may carry out those that they get.
func TestAFrontendDoesNotSpeakForOthers(t *testing.T) {
	fails := health.Problem{Code: health.SendsFail, Subject: "1/orders", Text: "All sends fail: a disk is full."}
	for want, other := range map[string][]health.Problem{"All sends fail: a disk is full.": {fails},
		"Sends fail: a disk is full.": nil} {
		status := &Status{Edge: EdgeViews{{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: "f",
			Problems: []health.Problem{fails}}}, {EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: "g", Problems: other}}}}
		findings := health.Findings{HostCalled: func(name string) string { return name }}
		status.Report(&findings)
		require.Equal(t, want, status.Incidents(findings).List[0].Text)
	}
}

// Queues of two accounts may have one name.
func TestProblemsNameTheAccountIfThereAreSeveral(t *testing.T) {
	findings := health.Findings{HostCalled: func(name string) string { return name }}
	findings.Add("f", []health.Problem{{Code: health.SendsFail, Subject: "1/orders"}})
	require.Equal(t, "orders", findings.Groups()[0].Places)
	findings.Add("f", []health.Problem{{Code: health.SendsFail, Subject: "2/orders"}})
	require.Equal(t, "1/orders, 2/orders", findings.Groups()[0].Places)
}

// The time of a loss is in its text. A time that counts on would say that messages are still being lost.
func TestALossHasNoDuration(t *testing.T) {
	findings := &health.Findings{Now: time.Now(), HostCalled: func(string) string { return "" }}
	findings.Add("f", []health.Problem{{Code: health.TopicLost, Subject: "arn", Age: time.Hour}})
	require.Nil(t, new(Status).Judge(findings, Served{}, Verdict{}, 0).Since)
	require.Nil(t, findings.Groups()[0].Since)
}

func TestAHostThatMustNotReturnIsNotToBeStarted(t *testing.T) {
	status := &Status{Backends: []BackendStatus{{Host: catalog.Host{ID: "leaving"}, State: catalog.Leaving},
		{Host: catalog.Host{ID: "removed"}, State: catalog.Removed}}}
	findings := &health.Findings{HostCalled: func(name string) string { return name }}
	for _, id := range []string{"crashed", "leaving", "removed", "revoked"} {
		findings.Add("", []health.Problem{{Code: health.HostDown, Subject: id, Text: "silent"}})
	}
	findings.Add("", []health.Problem{{Code: health.HostRevoked, Subject: "revoked"}})
	status.Advise(findings)
	for _, g := range findings.Groups() {
		require.Equal(t, g.Places == "crashed", g.Remedy == health.HostDown.Remedy(), g.Places)
	}
	require.Len(t, findings.Groups(), 5)
}
