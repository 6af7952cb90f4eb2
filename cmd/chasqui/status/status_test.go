package status

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// testReport is the report of a cluster of which the metadata hosts and the hosts themselves say this. The hosts are a
// balancer, a frontend and a backend; answers has what is not "healthy".
func testReport(status metadata.Status, answers map[string]hoststatus.Status, silent ...string) *Report {
	r := newReport(time.Date(2026, 3, 4, 5, 6, 7, 0, time.Local), []hostReport{
		{Role: "balancer", ID: "balancer-1", RPC: "10.0.0.1:1"},
		{Role: "frontend", ID: "frontend-1", Address: "10.0.0.2:80", RPC: "10.0.0.2:1"},
		{Role: "backend", ID: "backend-1", Address: "10.0.0.3:1", RPC: "10.0.0.3:1"},
	})
	r.diagnosis.AddStatus(&status)
	for i := range r.Hosts {
		h := &r.Hosts[i]
		answer, given := answers[h.ID]
		if !given {
			answer = hoststatus.Status{Healthy: true}
		}
		answer.ID = h.ID
		var err error
		for _, id := range silent {
			if id == h.ID {
				err = errors.New("connection refused")
			}
		}
		r.diagnosis.AddProblems(h.ID, h.recordAnswer(answer, err)...)
	}
	r.conclude()
	return r
}

func TestProblemsInTheStatus(t *testing.T) {
	const full = health.MemoryFull
	own := func(problems ...health.Problem) map[string]hoststatus.Status {
		return map[string]hoststatus.Status{"backend-1": {Healthy: true, Problems: problems}}
	}
	for _, c := range []struct {
		name    string
		status  metadata.Status
		answers map[string]hoststatus.Status
		silent  []string
		want    string
	}{
		{name: "none"},
		{name: "of a host, by its answer and its heartbeat",
			status: metadata.Status{Backends: []metadata.BackendStatus{
				{Host: catalog.Host{ID: "backend-1"},
					Problems: hoststatus.Problems{{Code: full, Text: "refused", Age: 90 * time.Second}}},
			}},
			answers: own(health.Problem{Code: full, Text: "refused", Age: 91 * time.Second}),
			want: `
CRITICAL memory-full: backend-1, since 2026-03-04 05:04:36 (1m31s)
  refused
  What to do: ` + full.Remedy() + `
`},
		{name: "of slots, by any host",
			answers: own(
				health.Problem{Code: health.ReplicaMissing, Subject: "slot-0", Text: "2 of 3", Age: time.Second},
				health.Problem{Code: health.ReplicaMissing, Subject: "slot-1", Text: "2 of 3", Age: 2 * time.Second},
				health.Problem{Code: health.ReplicaMissing, Subject: "slot-2", Text: "2 of 3", Age: time.Second},
				health.Problem{Code: health.ReplicaMissing, Subject: "slot-3", Text: "2 of 3", Age: time.Second}),
			want: `
CRITICAL replica-missing: slot-0, slot-1, slot-2, 1 more, since 2026-03-04 05:06:05 (2s)
  2 of 3
  What to do: ` + health.ReplicaMissing.Remedy() + `
`},
		{name: "a frontend is down, and its balancer knows since when",
			answers: map[string]hoststatus.Status{"balancer-1": {Healthy: true, Problems: hoststatus.Problems{
				{Code: health.HostDown, Subject: "10.0.0.2:80", Text: "it is failing health checks", Age: time.Minute},
			}}},
			silent: []string{"frontend-1"},
			want: `
WARNING host-down: frontend-1, since 2026-03-04 05:05:07 (1m0s)
  it is failing health checks. Clients are still being served.
  What to do: ` + health.HostDown.Remedy() + `
`},
		{name: "a clock is off, by its leader",
			status: metadata.Status{Backends: []metadata.BackendStatus{
				{Host: catalog.Host{ID: "backend-2"}, Problems: hoststatus.Problems{{Code: health.ClockOffset, Subject: "backend-1",
					Text: "2s ahead"}}},
			}}, want: `
WARNING clock-offset: backend-1, since 2026-03-04 05:06:07 (0s)
  2s ahead
  What to do: ` + health.ClockOffset.Remedy() + `
`},
		{name: "a host is not ready", answers: map[string]hoststatus.Status{"backend-1": {Detail: "waits"}}, want: `
WARNING not-ready: backend-1
  waits
  What to do: ` + health.NotReady.Remedy() + `
`},
		{name: "a host is not ready for a reason that is told",
			status:  metadata.Status{Problems: hoststatus.Problems{{Code: health.SlotsUnassigned, Text: "1 of 3"}}},
			answers: map[string]hoststatus.Status{"backend-1": {Detail: "waits"}}, want: `
CRITICAL slots-unassigned: the cluster, since 2026-03-04 05:06:07 (0s)
  1 of 3
  What to do: ` + health.SlotsUnassigned.Remedy() + `
`},
		{name: "a problem of a later version", answers: own(health.Problem{Code: "later", Subject: "x", Text: "what"}),
			want: `
CRITICAL later: backend-1 x, since 2026-03-04 05:06:07 (0s)
  what
`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testReport(c.status, c.answers, c.silent...)
			require.Equal(t, c.want, r.problems(cli.Painter(io.Discard)))
			require.Equal(t, c.want == "", r.Healthy)
		})
	}
}

func TestLostMessagesMakeNoHostUnhealthy(t *testing.T) {
	lost := hoststatus.Problems{{Code: health.TopicLost, Subject: "arn", Text: "lost messages: 1"}}
	r := testReport(metadata.Status{}, map[string]hoststatus.Status{"frontend-1": {Healthy: true, Problems: lost}})
	require.Contains(t, r.problems(cli.Painter(io.Discard)), "WARNING topic-lost: frontend-1 arn")
	require.True(t, r.Healthy)
	for _, h := range r.Hosts {
		require.True(t, h.Healthy, h.ID)
	}
}

func TestMetadataReplicasThatDiffer(t *testing.T) {
	member := func(id string, reachable bool, hash uint64) metadata.MemberStatus {
		return metadata.MemberStatus{ID: id, Reachable: reachable, Group: replicas.Status{
			HostID: id, Digest: replicas.StateDigest{Index: 9, Hash: hash},
		}}
	}
	status := metadata.Status{Members: []metadata.MemberStatus{member("a", true, 1), member("b", false, 2)}}
	require.True(t, testReport(status, nil).Healthy)
	status.Members = append(status.Members, member("c", true, 2))
	r := testReport(status, nil)
	require.False(t, r.Healthy)
	require.Equal(t, health.StateMismatch, r.Problems[0].Code)
	require.Equal(t, "replicas differ at index 9: a 0000000000000001, c 0000000000000002", r.Problems[0].Text)
}

func TestStatusSaysWhichHostRunsWhat(t *testing.T) {
	v1, v2 := hoststatus.Vitals{Version: "v1", FreeBytes: 3 << 30, JournalBytes: 1, LastSync: 1500 * time.Microsecond},
		hoststatus.Vitals{Version: "v2"}
	status := &metadata.Status{
		Backends: []metadata.BackendStatus{{Host: catalog.Host{ID: "backend-1", Zone: "dc-1"},
			Registration: metadata.RegistrationAccepted, Vitals: v1}},
		Edge: metadata.EdgeViews{{EdgeInfo: metadata.EdgeInfo{ID: "frontend-1", Zone: "dc-2", Vitals: v1}}},
	}
	r := testReport(*status, nil)
	r.addVitals(status)
	require.Equal(t, "version v1", r.versions())
	status.Edge[0].Vitals = v2
	r.addVitals(status)
	require.Equal(t, "version v1 on backend-1; version v2 on frontend-1", r.versions())
	var table bytes.Buffer
	require.NoError(t, r.print(&table, "table"))
	require.Regexp(t, `backend-1 .*3\.0 GiB +1\.5 ms`, table.String())
	require.Regexp(t, `ZONE +HOSTS\ndc-1 +backend-1\ndc-2 +frontend-1\n`, table.String())
	status.Backends[0].Vitals.FreeBytes = 0
	r.addVitals(status)
	var fields bytes.Buffer
	require.NoError(t, r.print(&fields, "json"))
	require.Contains(t, fields.String(), `"disk_free_bytes": 0,`, "a full disk is seen")
}

func TestAHostWithAllRolesHasADisk(t *testing.T) {
	none := hoststatus.Vitals{Version: "v1"}
	disk := hoststatus.Vitals{Version: "v1", FreeBytes: 3 << 30, JournalBytes: 1, LastSync: time.Millisecond}
	frontend := metadata.EdgeInfo{ID: "a.example", Role: metadata.RoleFrontend, Address: "a.example:9324", Vitals: none}
	status := &metadata.Status{
		Members: []metadata.MemberStatus{{ID: "a.example", Vitals: disk}},
		Backends: []metadata.BackendStatus{{
			Host: catalog.Host{ID: "a.example", Zone: "dc-1"}, Registration: metadata.RegistrationAccepted, Vitals: disk,
		}},
		Edge: metadata.EdgeViews{{EdgeInfo: frontend},
			{EdgeInfo: metadata.EdgeInfo{ID: "a.example", Role: metadata.RoleBalancer}}},
	}
	r := newReport(time.Now(), nil)
	r.addHosts(status)
	r.addEdge(status.Edge)
	r.addVitals(status)
	require.Len(t, r.Hosts, 1)
	r.Hosts[0].recordAnswer(hoststatus.Status{ID: "a.example", Healthy: true, Admin: "10.0.0.1:9325"}, nil)
	var table bytes.Buffer
	require.NoError(t, r.print(&table, "table"))
	require.Regexp(t, `a\.example .*10\.0\.0\.1:9325 .*3\.0 GiB +1\.0 ms`, table.String())
	require.Equal(t, "dc-1", r.Hosts[0].Zone)
	require.Equal(t, "a.example", r.hostID("a.example:9324"), "a balancer names it by this address")
	require.Empty(t, r.hostID(""), "the cluster")
}

func TestJSONSaysWhyAMetadataHostDoesNotRespond(t *testing.T) {
	var fields bytes.Buffer
	var r Report
	r.addMembers([]metadata.MemberStatus{{Address: "10.0.0.1:1", Error: "connection refused"}})
	require.NoError(t, r.print(&fields, "json"))
	require.Contains(t, fields.String(), `"reason": "connection refused"`)
}

// With --watch, and while the hosts of queues are slow, nothing is known of the queues.
func TestAllIsWellOnlyIfTheQueuesAreKnown(t *testing.T) {
	r := testReport(metadata.Status{}, nil)
	require.Equal(t, "All hosts are well", r.Verdict)
	r.queuesChecked = true
	r.conclude()
	require.Equal(t, "All is well", r.Verdict)
}

// Upgrades wait for the exit code, and no upgrade cures a client.
func TestANoticeReplacesAllIsWellAndMakesNothingUnhealthy(t *testing.T) {
	denied := hoststatus.Problems{{Code: health.ClientDenied, Subject: "1/user/ann", Text: "refused"}}
	r := testReport(metadata.Status{}, map[string]hoststatus.Status{"frontend-1": {Healthy: true, Problems: denied}})
	require.Contains(t, r.problems(cli.Painter(io.Discard)), "NOTICE client-denied: 1/user/ann, since ")
	require.Contains(t, r.Verdict, "Client requests are being rejected, starting at ")
	require.True(t, r.Healthy)
	require.True(t, r.Hosts[1].Healthy)
}

// docs/disaster.md says to look for the code.
func TestASilentHostDoesNotHideASlotWithoutALeader(t *testing.T) {
	status := metadata.Status{Problems: hoststatus.Problems{{Code: health.NoLeader, Subject: "slot-3"}}}
	require.Contains(t, testReport(status, nil, "backend-1").problems(cli.Painter(io.Discard)),
		"CRITICAL no-leader: slot-3")
}

func TestColoursFollowTheFieldsAndNotTheWords(t *testing.T) {
	paint := func(c cli.Colour, text string) string { return fmt.Sprintf("<%d>%s", c, text) }
	answers := map[string]hoststatus.Status{"balancer-1": {Healthy: true, Detail: "0 frontends are UNHEALTHY"}}
	r := testReport(metadata.Status{}, answers, "backend-1")
	require.Regexp(t, `^ROLE.*\nbalancer.*\nfrontend.*\n<31>backend.*\n$`, r.paintHosts(paint, r.tables(leastTables)))
	require.Contains(t, r.problems(paint), "\n<33>WARNING host-down")
	require.Contains(t, r.summary(paint), "\n<31>queues unknown")
}

func TestAHostThatHasJustFailedIsNoCopy(t *testing.T) {
	leader := replicas.Status{HostID: "a", Role: replicas.RoleLeader,
		Configuration: replicas.Configuration{Voters: []replicas.MemberName{"a", "b", "c"}},
		Followers:     []replicas.FollowerStatus{{ID: "b", Match: 1}, {ID: "c", Match: 1}}}
	var slot metadata.SlotStatus
	for _, its := range []replicas.Status{leader, {HostID: "b"}, {HostID: "c"}} {
		slot.Replicas = append(slot.Replicas, metadata.ReplicaStatus{HostID: its.HostID, Reported: true, Group: its})
	}
	for answers, want := range map[bool]string{
		true: "survives the loss of any one host; it is unknown whether a shares a machine with other hosts; " +
			"no frontend responds",
		false: "would not survive the loss of a: slot-0 would lose its quorum without it: c is not responding",
	} {
		r := newReport(time.Now(), []hostReport{{ID: "c", Answers: answers}})
		r.status = &metadata.Status{Slots: []metadata.SlotStatus{slot}}
		r.conclude()
		require.Contains(t, r.summary(cli.Painter(io.Discard)), "\nit "+want+"\n")
	}
}

// The health check of the Compose files is a plain "chasqui status".
func TestVolatileDataIsAProblemOfAHealthyCluster(t *testing.T) {
	volatile := hoststatus.Problems{{Code: health.DataVolatile, Subject: "backend-1", Text: "in memory"}}
	r := testReport(metadata.Status{}, map[string]hoststatus.Status{"backend-1": {Healthy: true, Problems: volatile}})
	require.Equal(t, "One problem with the setup", r.Verdict)
	require.Contains(t, r.problems(cli.Painter(io.Discard)), "WARNING data-volatile: backend-1")
	require.True(t, r.Healthy)
}

func TestADrainedFrontendThatHasStoppedIsNoProblem(t *testing.T) {
	r := newReport(time.Now(), []hostReport{{ID: "a", Healthy: true}})
	r.addEdge(metadata.EdgeViews{{EdgeInfo: metadata.EdgeInfo{ID: "drained", Draining: true}, AgeMs: 60_000}})
	r.conclude()
	require.True(t, r.Healthy)
	require.Regexp(t, "drained +stopped", r.tables(leastTables))
}

// The web console asks no host directly.
func TestTheStatusHasTheProblemsOfMetadataHosts(t *testing.T) {
	member := metadata.MemberStatus{ID: "m", Reachable: true, Problems: hoststatus.Problems{{Code: health.DiskFull}}}
	var got metadata.Status
	sent := &metadata.Status{Members: []metadata.MemberStatus{member}}
	require.NoError(t, msgpack.Decode(msgpack.Encode(sent), &got))
	r := newReport(time.Now(), nil)
	r.diagnosis.AddStatus(&got)
	require.Len(t, r.diagnosis.Findings(), 1)
}
