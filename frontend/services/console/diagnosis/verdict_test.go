package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

var testNow = time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)

// newDiagnosis returns an empty diagnosis in which every subject except a slot is a host.
func newDiagnosis() *Diagnosis {
	return New(testNow, func(name string) string {
		if isSlot(name) {
			return ""
		}
		return name
	})
}

// Failed requests come first, then stalled queues, then all other problems.
func TestTheWorstIsTheVerdict(t *testing.T) {
	const stalled = "orders: every message has failed"
	problems := func(codes ...health.Code) (list []health.Problem) {
		for i, code := range codes {
			list = append(list, health.Problem{Code: code, Subject: []string{"slot-0", "slot-1"}[i%2], Text: string(code)})
		}
		return list
	}
	for _, c := range []struct {
		problems []health.Problem
		served   metadata.Served
		stalled  bool
		queues   int
		want     string
		severity health.Severity
	}{
		{want: "All is well"},
		{problems: problems(health.CatalogRewound), want: "One problem", severity: health.Warning},
		{served: metadata.Served{{Done: 9, Failed: 1}}, want: "All is well"}, // SDKs have repeated it
		{problems: problems(health.BackupSameDisk), want: "One problem with the setup", severity: health.Warning},
		{problems: problems(health.BackupSameDisk), queues: 1, want: "One queue needs attention", severity: health.Warning},
		{problems: problems(health.BackupSameDisk, health.ClientDenied), want: "Client requests are being rejected",
			severity: health.Notice},
		{queues: 1, want: "One queue needs attention", severity: health.Warning},
		{queues: 2, want: "2 queues need attention", severity: health.Warning},
		{problems: problems(health.TopicLost), want: "Subscribers did not get messages", severity: health.Warning},
		{problems: problems(health.TopicLost), queues: 1, want: "Subscribers did not get messages",
			severity: health.Warning},
		{problems: problems(health.TopicLost), stalled: true, queues: 1, want: stalled, severity: health.Warning},
		{problems: problems(health.TopicLost, health.DiskLow), want: "One problem", severity: health.Warning},
		{problems: problems(health.ClientDenied), queues: 1, want: "Client requests are being rejected",
			severity: health.Notice},
		{problems: problems(health.TopicLost, health.DeliveryFails), want: "Messages are not being delivered",
			severity: health.Notice},
		{problems: problems(health.KeptErased), want: "Deleted messages were erased early", severity: health.Notice},
		{problems: problems(health.KeptErased), queues: 1, want: "One queue needs attention", severity: health.Warning},
		{problems: problems(health.KeptErased, health.DeliveryWaits), want: "Messages are not being delivered",
			severity: health.Notice},
		{problems: problems(health.MoveTaskFailed), want: "A redrive has failed", severity: health.Notice},
		{problems: problems(health.DeadLetterQueueMissing), want: "A dead-letter queue is missing", severity: health.Notice},
		{problems: problems(health.TopicKept), want: "Failed deliveries can be replayed", severity: health.Notice},
		{problems: problems(health.TopicKept, health.ClientDenied), want: "Client requests are being rejected",
			severity: health.Notice},
		{problems: problems(health.ClientDenied, health.DiskLow), want: "One problem", severity: health.Warning},
		{problems: problems(health.DiskLow, health.DiskFull), queues: 1, want: "2 problems", severity: health.Critical},
		{problems: problems(health.DiskFull), stalled: true, queues: 1, want: stalled, severity: health.Warning},
		{problems: problems(health.NoLeader), want: "One problem", severity: health.Critical},
		{problems: problems(health.NoLeader, health.NoLeader), stalled: true, want: "All queues are unavailable",
			severity: health.Critical},
		{problems: problems(health.SendsFail),
			served: metadata.Served{{Failed: 1}, {Done: 1}}, stalled: true, want: "All sends fail",
			severity: health.Critical},
		{problems: problems(health.SendsFail), served: metadata.Served{{Failed: 1}, {Failed: 1}},
			want: "All sends and all receives fail", severity: health.Critical}, // perhaps of one queue
		{problems: problems(health.ReceivesFail), served: metadata.Served{{Done: 1}, {Done: 3, Failed: 1}},
			want: "25 % of receives fail", severity: health.Critical},
		{problems: problems(health.SendsFail), served: metadata.Served{{Done: 999, Failed: 1}, {Done: 1, Failed: 999}},
			want: "Under 1 % of sends and 99 % of receives fail", severity: health.Critical},
		{problems: problems(health.DiskFull, health.SendsFail),
			served: metadata.Served{{Failed: 1}}, want: "All sends fail",
			severity: health.Critical},
		{problems: problems(health.SendsFail), want: "Requests fail", severity: health.Critical},
	} {
		d := newDiagnosis()
		d.AddStatus(&metadata.Status{Slots: make([]metadata.SlotStatus, 2)})
		d.AddProblems("host", c.problems...)
		concerns := slices.Repeat([]Concern{{kind: noConsumer}}, c.queues)
		if c.stalled {
			concerns = append([]Concern{{Queue: "orders", kind: allMessagesFail}}, concerns...)
		}
		got := d.Verdict(c.served, concerns)
		require.Equal(t, c.want, got.Text())
		require.Equal(t, c.severity, got.Severity, c.want)
		for i, f := range d.Incidents() {
			alone := i == 0 && len(c.problems) == 1
			require.Equal(t, alone || !f.Code.FailsRequests(), f.Remedy != "", "what to do is said with the cause")
		}
	}
}

// Requests that fail may be rare, and are then forgotten and noted anew. The time without leaders does not change.
func TestNoQueueWorksSinceTheLastSlotLostItsLeader(t *testing.T) {
	d := newDiagnosis()
	d.AddStatus(&metadata.Status{Slots: make([]metadata.SlotStatus, 2)})
	d.AddProblems("", health.Problem{Code: health.NoLeader, Subject: "slot-0", Age: time.Hour},
		health.Problem{Code: health.NoLeader, Subject: "slot-1", Age: time.Minute},
		health.Problem{Code: health.SendsFail, Age: time.Second})
	require.Equal(t, testNow.Add(-time.Minute), *d.Verdict(metadata.Served{}, nil).Since)
}

// Clients are not served while the only frontend is away, from the moment at which that is known.
func TestWithoutAFrontendNoClientIsServed(t *testing.T) {
	for other, want := range map[int64]string{100: "silent. Clients are still being served.",
		60_000: "silent. Clients cannot be served, because no frontend is responding."} {
		status := &metadata.Status{Edge: metadata.EdgeViews{
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "f"}, AgeMs: 3000},
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "g"}, AgeMs: other}}}
		d := newDiagnosis()
		d.AddProblems("", health.Problem{Code: health.HostDown, Subject: "f", Text: "silent"})
		d.AddStatus(status)
		require.Equal(t, want, d.Incidents()[0].Text)
	}
}

// A frontend knows only its own requests, and others may carry out those that they get.
func TestAFrontendDoesNotSpeakForOthers(t *testing.T) {
	fails := health.RequestFailure{Share: health.ShareAll, Cause: "a disk is full"}.Problem(health.SendsFail, "1/orders")
	for want, other := range map[string][]health.Problem{"All sends fail: a disk is full.": {fails},
		"Sends fail: a disk is full.": nil} {
		status := &metadata.Status{Edge: metadata.EdgeViews{
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "f",
				Problems: []health.Problem{fails}}},
			{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: "g", Problems: other}}}}
		d := newDiagnosis()
		d.AddStatus(status)
		require.Equal(t, want, d.Incidents()[0].Text)
	}
}

// Queues of two accounts may have one name.
func TestProblemsNameTheAccountIfThereAreSeveral(t *testing.T) {
	d := newDiagnosis()
	d.AddProblems("f", health.Problem{Code: health.SendsFail, Subject: "1/orders"})
	require.Equal(t, "orders", d.Incidents()[0].Places)
	d.AddProblems("f", health.Problem{Code: health.SendsFail, Subject: "2/orders"})
	require.Equal(t, "1/orders, 2/orders", d.Incidents()[0].Places)
}

// The time of a loss is in its text. A time that counts on would say that messages are still being lost.
func TestALossHasNoDuration(t *testing.T) {
	d := newDiagnosis()
	d.AddProblems("f", health.Problem{Code: health.TopicLost, Subject: "arn", Age: time.Hour})
	require.Nil(t, d.Verdict(metadata.Served{}, nil).Since)
	require.Nil(t, d.Incidents()[0].Since)
}

func TestAHostThatMustNotReturnIsNotToBeStarted(t *testing.T) {
	status := &metadata.Status{Backends: []metadata.BackendStatus{
		{Host: catalog.Host{ID: "leaving"}, State: catalog.Leaving},
		{Host: catalog.Host{ID: "removed"}, State: catalog.Removed}}}
	d := newDiagnosis()
	for _, id := range []string{"crashed", "leaving", "removed", "revoked"} {
		d.AddProblems("", health.Problem{Code: health.HostDown, Subject: id, Text: "silent"})
	}
	d.AddProblems("", health.Problem{Code: health.HostRevoked, Subject: "revoked"})
	d.AddStatus(status)
	for _, g := range d.Incidents() {
		require.Equal(t, g.Places == "crashed", g.Remedy == health.HostDown.Remedy(), g.Places)
	}
	require.Len(t, d.Incidents(), 5)
}

// A dead host and what follows from it are one problem.
func TestOneIncidentIsOneProblem(t *testing.T) {
	silent := health.Problem{Code: health.HostDown, Subject: "backend-1", Text: "it is not responding to the other hosts",
		Age: time.Minute}
	lacks := func(slot string) health.Problem {
		return health.SilentReplicas(slot, 3, []string{"backend-1"})
	}
	full := health.Problem{Code: health.DiskFull, Text: "no room"}
	for _, c := range []struct {
		problems []health.Problem
		want     string
	}{
		{[]health.Problem{silent},
			"warning backend-1: it is not responding to the other hosts. Clients are still being served."},
		{[]health.Problem{lacks("slot-1"), silent, lacks("slot-2")},
			"critical backend-1: it is not responding to the other hosts. Clients are still being served. " +
				"2 slots are missing a replica."},
		{[]health.Problem{lacks("slot-1"), silent, {Code: health.NoLeader, Subject: "slot-2"}},
			"critical backend-1: it is not responding to the other hosts. 1 slot has no leader, so some requests are stalled. " +
				"1 slot is missing a replica.\ncritical slot-2: "},
		{[]health.Problem{silent, {Code: health.NoLeader, Subject: "slot-1"}, {Code: health.NoLeader, Subject: "slot-2"},
			{Code: health.HostDown, Subject: "backend-3", Text: silent.Text, Age: time.Minute}},
			"critical backend-1, backend-3: it is not responding to the other hosts. All queues are unavailable, " +
				"because no slot has a leader.\ncritical slot-1, slot-2: "},
		{[]health.Problem{lacks("slot-1"), full}, "critical backend-2: no room\ncritical slot-1: " + lacks("").Text},
	} {
		d := newDiagnosis()
		d.AddProblems("backend-2", c.problems...)
		replicas := []metadata.ReplicaStatus{{HostID: "backend-1"}, {HostID: "backend-3"}}
		d.AddStatus(&metadata.Status{Slots: []metadata.SlotStatus{{Replicas: replicas}, {}}})
		var got []string
		for _, g := range d.Incidents() {
			got = append(got, fmt.Sprintf("%s %s: %s", g.Severity, g.Places, g.Text))
		}
		require.Equal(t, c.want, strings.Join(got, "\n"))
	}
}

// A host is matched by its ID, and not by a word of the report.
func TestAHostDoesNotExplainTheReplicasOfAnother(t *testing.T) {
	d := newDiagnosis()
	d.AddProblems("", health.Problem{Code: health.HostDown, Subject: "leader", Text: "silent"},
		health.SilentReplicas("slot-1", 3, []string{"b"}))
	require.Len(t, d.Incidents(), 2)
}

func TestCustomersDoNotSeeTheCauseOfAFailure(t *testing.T) {
	fails := health.RequestFailure{Share: health.ShareAll, Cause: "backend-1: no room"}.Problem(health.SendsFail, "1/q")
	frontend := metadata.EdgeView{EdgeInfo: metadata.EdgeInfo{Role: metadata.RoleFrontend}}
	for want, frontends := range map[string]metadata.EdgeViews{"All sends fail.": nil, "Sends fail.": {frontend}} {
		d := newDiagnosis()
		d.AddStatus(&metadata.Status{Edge: frontends})
		d.AddProblems("f", fails)
		d.RestrictTo(Customer{Account: "1"})
		require.Equal(t, want+" The fault is in the service, not in your application.", d.Incidents()[0].Text)
		d.RestrictTo(Customer{Account: "2"})
		require.Empty(t, d.Incidents())
	}
}
