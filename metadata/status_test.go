package metadata

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// A host may be safe to stop for its messages, and yet be one of the last metadata hosts.
func TestTheLastMetadataHostsMustNotStop(t *testing.T) {
	leader := replicas.Status{
		Name: "catalog", HostID: "a", Role: replicas.RoleLeader,
		Configuration: replicas.Configuration{Voters: []replicas.MemberName{"a", "b", "c"}},
		Followers:     []replicas.FollowerStatus{{ID: "b", Match: 9}, {ID: "c", Match: 9}},
	}
	status := &Status{Members: []MemberStatus{{ID: "a", Reachable: true, Group: leader}}}
	for _, id := range []string{"a", "b", "d"} {
		require.Empty(t, status.MetadataGroupLosingQuorum(id))
	}
	leader.Followers[1].AgeMs = laggingSilenceMax.Milliseconds()
	require.Equal(t, "catalog", status.MetadataGroupLosingQuorum("a"))
	require.Equal(t, "catalog", status.MetadataGroupLosingQuorum("b"))
	require.Empty(t, status.MetadataGroupLosingQuorum("c"))
	require.Empty(t, status.MetadataGroupLosingQuorum("d"))
	leader.Name = "cell-2"
	ofCell := Status{Cells: []CellStatus{{Members: []MemberStatus{{ID: "a", Reachable: true, Group: leader}}}}}
	require.Equal(t, "cell-2", ofCell.MetadataGroupLosingQuorum("b"))
}

// statuses maps the address of each metadata host to its status.
type statuses map[string]*Status

func (s statuses) Call(_ context.Context, address string, _ rpc.Method, _ []byte) ([]byte, error) {
	if s[address] == nil {
		return nil, rpc.ErrNotSent
	}
	return msgpack.Encode(s[address]), nil
}

// Its machines are switched off, and must not be reported as silent.
func TestARemovedCellHasNoManagers(t *testing.T) {
	cell := func(state catalog.CellState) CellStatus {
		return CellStatus{CellView: CellView{Cell: catalog.Cell{ID: "c", State: state,
			Managers: []replicas.Member{{ID: "m", Address: "m"}}}}}
	}
	client := NewClient(nodetest.RealHost(t), statuses{"a": {Members: []MemberStatus{{ID: "a"}},
		Cells: []CellStatus{cell(catalog.CellRemoved), cell(catalog.CellClosed)}}}, At("a"))
	status, err := client.Status(t.Context())
	require.NoError(t, err)
	require.Empty(t, status.Cells[0].Managers)
	require.Len(t, status.Cells[1].Managers, 1)
}

// The leader hears both followers, and only one of them knows that it cannot call the other.
func TestTheHostThatBridgesABrokenLinkMustNotStop(t *testing.T) {
	leader := replicas.Status{
		Name: "catalog", HostID: "a", Role: replicas.RoleLeader,
		Configuration: replicas.Configuration{Voters: []replicas.MemberName{"a", "b", "c"}},
		Followers:     []replicas.FollowerStatus{{ID: "b", Match: 9}, {ID: "c", Match: 9}},
	}
	broken := health.Link{From: "b", To: "c"}.Problem("c:9350", "silent")
	status, err := NewClient(nodetest.RealHost(t), statuses{
		"a": {Members: []MemberStatus{{ID: "a", Reachable: true, Group: leader}}},
		"b": {Members: []MemberStatus{{ID: "b"}}, Problems: []health.Problem{broken}},
	}, At("a", "b")).Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, "catalog depends on it, because b cannot reach c", status.StopObstacle("a"))
	for _, id := range []string{"b", "c", "d"} {
		require.Empty(t, status.StopObstacle(id))
	}
}

func TestTheLastFrontendIsKnown(t *testing.T) {
	frontend := func(id string, ageMs int64, draining bool) EdgeView {
		return EdgeView{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: id, Draining: draining}, AgeMs: ageMs}
	}
	balancer := EdgeView{EdgeInfo: EdgeInfo{Role: RoleBalancer, ID: "b"}}
	for _, c := range []struct {
		name   string
		others EdgeViews
		last   bool
	}{
		{"alone", nil, true},
		{"another serves", EdgeViews{frontend("g", 900, false)}, false},
		{"another is about to stop", EdgeViews{frontend("g", 900, true)}, true},
		{"another is silent", EdgeViews{frontend("g", frontendSilenceMax.Milliseconds(), false)}, true},
	} {
		for _, draining := range []bool{false, true} {
			status := Status{Edge: append(EdgeViews{balancer, frontend("f", 100, draining)}, c.others...)}
			require.Equal(t, c.last, status.IsLastFrontend("f"), c.name)
			require.False(t, status.IsLastFrontend("b"), c.name)
		}
	}
	require.False(
		t, (&Status{Edge: EdgeViews{frontend("f", frontendSilenceMax.Milliseconds(), false)}}).IsLastFrontend("f"),
		"it serves no client itself",
	)
}

func TestWhoMayStop(t *testing.T) {
	voters := replicas.Configuration{Voters: []replicas.MemberName{"a", "b", "c#65537"}}
	slot := func(lead replicas.Status, others ...replicas.Status) *Status {
		s := SlotStatus{Slot: 3}
		for _, r := range append(others, lead) {
			r.Name, r.Configuration = "slot-3", voters
			s.Replicas = append(s.Replicas, ReplicaStatus{HostID: r.HostID, Reported: r.Role != "", Group: r})
		}
		return &Status{Slots: []SlotStatus{s}}
	}
	leader := func(followers ...replicas.FollowerStatus) replicas.Status {
		return replicas.Status{HostID: "a", Role: replicas.RoleLeader, Followers: followers}
	}
	b := replicas.Status{HostID: "b", Role: replicas.RoleFollower}
	c := replicas.Status{HostID: "c", Number: 65537, Role: replicas.RoleFollower}
	followsB := replicas.FollowerStatus{ID: "b", Match: 9}
	followsC := replicas.FollowerStatus{ID: "c", Number: 65537, Match: 9}
	rejoins, silent := b, replicas.Status{HostID: "b"}
	rejoins.Role = replicas.RoleRejoining
	incomplete := slot(leader(followsB, followsC), b, c)
	incomplete.Backends = []BackendStatus{{Alive: true, Registration: RegistrationAccepted}}
	incomplete.Backends[0].Host.ID, incomplete.Backends[0].Problems = "b",
		[]health.Problem{{Code: health.CopyIncomplete, Subject: incomplete.Slots[0].Replicas[0].Group.Name}}
	for _, test := range []struct {
		name   string
		status *Status
		may    string // who may stop; d has nothing
	}{
		{"all follow", slot(leader(followsB, followsC), b, c), "abcd"},
		{"b is silent", slot(leader(replicas.FollowerStatus{ID: "b", AgeMs: 9e3}, followsC), silent, c), "bd"},
		{"b copies", slot(leader(replicas.FollowerStatus{ID: "b", Match: 9, Lag: 900}, followsC), b, c), "bd"},
		{"b lacks messages", incomplete, "bd"},
		{"b rejoins", slot(leader(followsB, followsC), rejoins, c), "bd"},
		{"c has lost its replica", slot(leader(followsB), b, replicas.Status{HostID: "c"}), "cd"},
		{"there is no leader", slot(b, c), "d"},
	} {
		may := ""
		for _, id := range []string{"a", "b", "c", "d"} {
			if test.status.StopObstacle(id) == "" {
				may += id
			}
		}
		require.Equal(t, test.may, may, test.name)
	}
}
