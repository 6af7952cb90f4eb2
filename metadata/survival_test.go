package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/replicas"
)

// inZones returns the status of one slot with a whole copy in each of the zones, on the hosts h0, h1 and so on.
func inZones(zones ...string) *Status {
	s, leader := &Status{Slots: make([]SlotStatus, 1)}, replicas.Status{Name: "slot-0", HostID: "h0"}
	for i, zone := range zones {
		id := fmt.Sprint("h", i)
		s.Backends = append(s.Backends, BackendStatus{Host: catalog.Host{ID: id, Zone: zone, Address: id + ":1"},
			Alive: true, Registration: RegistrationAccepted, Vitals: hoststatus.Vitals{BootID: "kernel of " + id}})
		s.Slots[0].Replicas = append(s.Slots[0].Replicas,
			ReplicaStatus{HostID: id, Reported: true, Group: replicas.Status{HostID: id}})
		leader.Configuration.Voters = append(leader.Configuration.Voters, replicas.MemberName(id))
		leader.Followers = append(leader.Followers, replicas.FollowerStatus{ID: id, Match: 9, Lag: 1})
	}
	leader.Role = replicas.RoleLeader
	s.Slots[0].Replicas[0].Group = leader
	return s
}

func TestWhichLossIsSurvived(t *testing.T) {
	const machine, zone = "survives the loss of any one machine", "survives the loss of any one data center"
	const notA = machine + "; it would not survive the loss of the data center a"
	const notH0 = "would not survive the loss of h0: slot-0 would lose its quorum without it: "
	has := func(code health.Code) func(*Status) {
		return func(s *Status) {
			s.Backends[2].Problems = []health.Problem{{Code: code, Subject: "slot-0", Text: "9s"}}
		}
	}
	const shared = "the loss of this machine would stop slot-0: it runs h0, h1"
	onKernelOfH0 := func(s *Status) { s.Backends[1].Vitals.BootID = "kernel of h0" }
	for _, c := range []struct {
		zones         string
		change        func(*Status)
		want, problem string
	}{
		{"local", nil, "has one copy of its data, and would not survive the loss of that disk", ""},
		{"local local local", nil, machine, ""},
		{"a a a", nil, machine, ""},
		{"a b c", nil, zone, ""},
		{"a a b b c", nil, zone, ""},
		{"a b local", nil, machine + "; the data center of h2 is unknown (--zone)", ""},
		{"a a b", nil, notA,
			"the loss of a would stop slot-0, and could lose the latest changes: it holds a majority of the replicas"},
		{"a a b c", nil, notA, "the loss of a would stop slot-0"},
		{"a a b c", func(s *Status) { s.Slots[0].Changing = true }, notA, ""},
		{"a a", nil, notH0 + "there are too few other replicas", "slot-0 has only two replicas, and stops if either fails"},
		{"a a", func(s *Status) {
			s.Slots[0].Changing, s.Slots[0].Replicas = true, append(s.Slots[0].Replicas, ReplicaStatus{HostID: "new"})
		}, notH0 + "there are too few other replicas", "a replica is missing until new has caught up"},
		{"a b c", has(health.CopyIncomplete), notH0 + "the replica on h2 is incomplete (9s)", ""},
		{"a b c", func(s *Status) { s.Slots[0].Replicas[2].Reported = false }, notH0 + "h2 is not responding", ""},
		{"a b c", func(s *Status) { s.Slots[0].Replicas[0].Reported = false },
			"would not survive another loss: slot-0 has no leader", ""},
		{"a b c", func(s *Status) { s.Slots[0].Replicas[1].Reported, s.Slots[0].Replicas[2].Reported = false, false },
			"would not survive another loss: slot-0 has too few in-sync replicas: h1 is not responding", ""},
		{"a b c", func(s *Status) { s.Backends[1].Host.Address = "h0:2" },
			zone + ", but several hosts share the machine h0", shared},
		{"a b c", has(health.ReadsFail), notH0 + "the replica on h2 is incomplete (9s)", ""},
		{"a b c", has(health.DiskFull), notH0 + "h2 is behind the leader, and its disk is full", ""},
		{"a a b b c", has(health.CopyIncomplete), notA, ""},
		{"a a a", func(s *Status) { s.Backends[1].Host.Address = "h0:2" },
			"survives the loss of any one host, but several of them share the machine h0", shared},
		{"a a a", onKernelOfH0, "survives the loss of any one host, but several of them share the machine h0", shared},
		{"a a a a a", onKernelOfH0, machine, ""},
		{"a a a", func(s *Status) {
			s.Backends[0].Host.Address = "127.0.0.1:1"
			onKernelOfH0(s)
		}, "survives the loss of any one host, but several of them share the machine 127.0.0.1", ""},
		{"a a a", func(s *Status) { s.Backends[2].Vitals.BootID = "" },
			"survives the loss of any one host; it is unknown whether h2 shares a machine with other hosts", ""},
		{"a a a", func(s *Status) {
			for _, id := range []string{"f", "g"} {
				s.Edge = append(s.Edge,
					EdgeView{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: id, Vitals: hoststatus.Vitals{BootID: "one"}}})
			}
		}, machine + "; all frontends share one machine", ""},
		{"a a a", func(s *Status) { s.Edge = EdgeViews{{EdgeInfo: EdgeInfo{Role: RoleFrontend, ID: "f"}}} },
			machine + "; only f serves clients", ""},
	} {
		s, problem := inZones(strings.Fields(c.zones)...), ""
		if c.change != nil {
			c.change(s)
		}
		want := Survival{Host: strings.HasPrefix(c.want, "survives"), Zone: strings.HasPrefix(c.want, zone), Text: c.want}
		want.Machine = strings.HasPrefix(c.want, machine) || c.want == zone
		require.Equal(t, want, s.Survival(), c.zones)
		require.Equal(t, want.Host, s.StopObstacle("h0") == "", "zones keep no host from stopping: %s", c.zones)
		for _, p := range s.LayoutProblems() {
			problem += p.Text
			require.Equal(t, s.Slots[0].Changing, p.Code.Unhealthy())
		}
		require.Equal(t, c.problem, problem, c.zones)
	}
}
