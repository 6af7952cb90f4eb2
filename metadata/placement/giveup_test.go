package placement

import (
	"slices"
	"testing"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"

	"github.com/stretchr/testify/require"
)

// TestGiveUp has a slot on h0, h1 and h2, of which some are silent, and another one on h3, h4 and h5.
func TestGiveUp(t *testing.T) {
	for _, test := range []struct {
		name   string
		silent []int
		gone   []string
		change func(c *Cell)
		want   string // the host whose copy is kept, or a part of the refusal
	}{
		{"a majority is lost", []int{0, 1}, []string{"h0", "h1"}, nil, "h2"},
		{"a host that answers", []int{0}, []string{"h0", "h1"}, nil, "h1 is responding: remove a running host"},
		{"two hosts run on new disks", nil, []string{"h0", "h1"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role, c.Slots[0].Reports[1].Role = replicas.RoleRejoining, replicas.RoleRejoining
		}, "stop these hosts"},
		{"two hosts on new disks run no replica", nil, []string{"h0", "h1"}, func(c *Cell) {
			c.Slots[0].Reports = c.Slots[0].Reports[2:]
		}, "stop these hosts"},
		{"a host that is unknown", []int{0}, []string{"h0", "h9"}, nil, "no backend host is named h9"},
		{"one host", []int{0}, []string{"h0"}, nil, "every slot can continue without h0"},
		{"one host, and another is away", []int{0, 1}, []string{"h0"}, nil, "slot 0 needs only h1 to continue without loss"},
		{"the last copy is away", []int{0, 1, 2}, []string{"h0", "h1"}, nil,
			"h2 has a replica of slot 0 and is not responding"},
		{"one is lost, and another has lost its disk", []int{0}, []string{"h0"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role, c.Slots[0].Reports[1].Role = replicas.RoleRejoining, replicas.RoleFollower
		}, "h2"},
		{"one is lost, and the others have no leader yet", []int{0}, []string{"h0"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role = replicas.RoleFollower
		},
			"slot 0 is about to elect a leader"},
		{"the same while another one copies", []int{0}, []string{"h0"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role, c.Slots[0].Add = replicas.RoleFollower, catalog.Replica{HostID: "h6", Number: 9}
			c.Slots[0].Reports = append(c.Slots[0].Reports,
				replicas.Status{HostID: "h6", Number: 9, Role: replicas.RoleFollower})
		}, "slot 0 is about to elect a leader"},
		{"one is lost, and another has left the group and does not know it", []int{0}, []string{"h0"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role = replicas.RoleFollower
			c.Slots[0].Reports[1].LastIndex = c.Slots[0].Reports[0].LastIndex + 99
			c.Slots[0].Reports[1].Configuration = replicas.Configuration{Index: 99, Voters: []replicas.MemberName{"h0", "h2"}}
		}, "h2"},
		{"nothing is left", []int{0, 1, 2}, []string{"h0", "h1", "h2"}, nil,
			"no reachable host has a complete replica of slot 0"},
		{"the last one has lost its disk", []int{0, 1}, []string{"h0", "h1"}, func(c *Cell) {
			c.Slots[0].Reports[0].Role = replicas.RoleRejoining
		},
			"no reachable host has a complete replica of slot 0"},
		{"the last one still copies, and another is away", []int{0, 1, 2}, []string{"h0", "h1"}, func(c *Cell) {
			c.Slots[0].Add = catalog.Replica{HostID: "h6", Number: 9}
			c.Slots[0].Reports = []replicas.Status{{HostID: "h6", Number: 9, Role: replicas.RoleFollower}}
		}, "h2 has a replica of slot 0 and is not responding"},
		{"a host that holds nothing", []int{6}, []string{"h6"}, nil, ""},
		{"silent for a moment", []int{0, 1}, []string{"h0", "h1"}, func(c *Cell) { c.Hosts[0].SilentFor = time.Second },
			"h0 has been unreachable for only 1s"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := cellOf("aaaaaaa", []int{0, 1, 2}, []int{3, 4, 5})
			for _, i := range test.silent {
				c.Hosts[i].Alive, c.Hosts[i].SilentFor = false, time.Minute
			}
			for i := range c.Slots {
				s := &c.Slots[i]
				s.Reports = slices.DeleteFunc(s.Reports, func(r replicas.Status) bool { return !c.host(r.HostID).Alive })
				for j := range s.Reports {
					s.Reports[j].Followers, s.Reports[j].Role = nil, replicas.RoleFollower
					if j == 0 && (i > 0 || len(test.silent) == 1) {
						s.Reports[j].Role = replicas.RoleLeader
					}
				}
			}
			if test.change != nil {
				test.change(c)
			}
			lost, refusal := c.PlanForcedRecovery(test.gone)
			if len(lost) == 0 {
				require.Equal(t, test.want == "", refusal == "", refusal)
				require.Contains(t, refusal, test.want)
				return
			}
			require.Len(t, lost, 1)
			require.Equal(t, uint16(0), lost[0].Number)
			require.Equal(t, test.want, lost[0].BestSurvivor.HostID)
		})
	}
}

func TestTheSurvivorWithTheLatestLogIsKept(t *testing.T) {
	type log struct{ term, last, commit, configuration uint64 }
	for name, test := range map[string]struct{ kept, other log }{
		"one term":         {log{2, 20, 10, 1}, log{2, 15, 14, 1}},
		"a deposed leader": {log{3, 15, 0, 1}, log{2, 20, 10, 1}},
		"a deposed leader that removed the other": {log{3, 15, 14, 1}, log{2, 20, 10, 20}},
		"no terms, and a deposed leader":          {log{0, 15, 14, 1}, log{0, 20, 10, 1}},
		"one term is unknown":                     {log{0, 15, 14, 1}, log{2, 20, 10, 1}},
		"no terms, and a restart":                 {log{0, 20, 0, 1}, log{0, 15, 14, 1}},
	} {
		for kept := range 2 {
			c := cellOf("aaaaa", []int{0, 1, 2, 3, 4})
			for i := 2; i < 5; i++ {
				c.Hosts[i].Alive, c.Hosts[i].SilentFor = false, time.Minute
			}
			s := &c.Slots[0]
			s.Reports = s.Reports[:2]
			for i, its := range map[int]log{kept: test.kept, 1 - kept: test.other} {
				r := &s.Reports[i]
				r.Role, r.LastTerm, r.LastIndex, r.CommitIndex = replicas.RoleCandidate, its.term, its.last, its.commit
				if r.Configuration.Index = its.configuration; its.configuration > 1 {
					r.Configuration.Voters = slices.Delete(slices.Clone(r.Configuration.Voters), kept, kept+1)
				}
			}
			lost, refusal := c.PlanForcedRecovery([]string{"h2", "h3", "h4"})
			require.Empty(t, refusal, name)
			require.Equal(t, s.Reports[kept].HostID, lost[0].BestSurvivor.HostID, name)
		}
	}
}

// A replica that the catalog has left alone learns that from the manager, and only if it has no leader.
func TestTheReplicaThatIsLeftGoesOnAlone(t *testing.T) {
	c := cellOf("aaa", []int{0, 1, 2})
	s := &c.Slots[0]
	s.Changed, s.Replicas = true, []catalog.Replica{{HostID: "h2"}}
	left := replicas.Status{HostID: "h2", Role: replicas.RoleCandidate, Configuration: replicas.Configuration{Index: 7,
		Voters: []replicas.MemberName{"h0", "h1", "h2"}}}
	s.Reports = []replicas.Status{left}
	step := c.Next(s, nil)
	require.Equal(t, Step{Action: replicas.ForceSingleMember, Leader: "h2", Member: "h2", Index: 7,
		Text: "slot 0 continues with only the replica on h2"}, step)

	s.Reports[0].Leader = "h1"
	require.Zero(t, c.Next(s, nil).Action)
	s.Reports[0].Leader, s.Reports[0].Role = "", replicas.RoleRejoining
	require.Zero(t, c.Next(s, nil).Action)
	s.Reports[0].Role, s.Reports[0].Configuration.Voters = replicas.RoleFollower, []replicas.MemberName{"h2"}
	require.Zero(t, c.Next(s, nil).Action, "it knows")
}

func TestNoReplicaContinuesAloneWithAFastClock(t *testing.T) {
	lost := []ForcedRecovery{{Slot: &Slot{}, BestSurvivor: catalog.Replica{HostID: "kept"}}}
	now := time.Unix(1_700_000_000, 0)
	fast, slow := now.Add(time.Hour), now.Add(-time.Hour)
	for name, clocks := range map[string]map[string]time.Time{
		"close enough":    {"kept": now.Add(clockAheadMax), "a": now},
		"slow":            {"kept": slow, "a": now, "b": now},
		"unknown":         {"a": now, "b": now},
		"alone":           {"kept": fast},
		"another is slow": {"kept": now, "a": slow, "b": now},
	} {
		require.Empty(t, FastClockRejection(lost, clocks), name)
	}
	for _, clocks := range []map[string]time.Time{
		{"kept": fast, "a": now}, {"kept": fast, "a": now, "b": now, "c": fast},
	} {
		require.Contains(t, FastClockRejection(lost, clocks), "the clock of kept is 1h0m0s ahead of the clock of a")
	}
}

func TestAllSurvivorsAreKept(t *testing.T) {
	c := cellOf("aaaa", []int{0, 1, 2, 3})
	for i := range 2 {
		c.Hosts[i].Alive, c.Hosts[i].SilentFor = false, time.Minute
	}
	c.hear()
	s := &c.Slots[0]
	s.Reports[0].Role, s.Reports[1].LastIndex = replicas.RoleCandidate, 9
	require.Zero(t, c.Next(s, nil).Action, "no host is given up yet")
	lost, refusal := c.PlanForcedRecovery([]string{"h0", "h1"})
	require.Empty(t, refusal)
	require.Equal(t, s.Replicas[2:], append(lost[0].OtherSurvivors, lost[0].BestSurvivor))

	s.Replicas = s.Replicas[2:]
	step := c.Next(s, nil)
	require.Equal(t, replicas.ForceMembers, step.Action)
	require.Equal(t, "h3", step.Leader)
	s.Reports[1].Configuration.Voters = []replicas.MemberName{"h2", "h3"}
	require.Zero(t, c.Next(s, nil).Action, "h2 learns it from h3")
	s.Reports = s.Reports[:1]
	require.Zero(t, c.Next(s, nil).Action, "h3 has more, and may return")
}
