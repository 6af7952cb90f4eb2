package liveness

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
)

// The hosts a, b and c have the replicas of a group. They and f are frontends.
func TestStayingFaultsSayWhoServesAndLeads(t *testing.T) {
	var hosts []*cluster.Member
	for name := range strings.SplitSeq("abcf", "") {
		hosts = append(hosts, &cluster.Member{Spec: scenario.Host{Name: name}})
	}
	for _, c := range []struct {
		kind                    scenario.FaultKind
		on, and, serve, mislead string
	}{
		{scenario.Cut, "a", "b", "abcf", "ab"},
		{scenario.CutOneWay, "bcf", "a", "bcf", "a"},
		{scenario.ClosedPort, "a", "", "bcf", "a"},
		{scenario.NoNewConnections, "a", "", "bcf", ""},
		{scenario.Cut, "f", "a", "abc", ""},
		{scenario.Power, "a", "", "bcf", ""},
		{scenario.SlowSync, "a", "", "abcf", "a"},
		{scenario.SlowSync, "abc", "", "abcf", ""},
	} {
		faults := stayingFaults{{Kind: c.kind, On: strings.Split(c.on, ""), And: strings.Split(c.and, "")}}
		serve, mislead, group := "", "", hosts[:3]
		for _, m := range hosts {
			if faults.mustServe(m, group) {
				serve += m.Spec.Name
			}
			if slices.Contains(group, m) && faults.checkLeader(m, group) != nil {
				mislead += m.Spec.Name
			}
		}
		require.Equal(t, []string{c.serve, c.mislead}, []string{serve, mislead}, faults[0].String())
	}
}

func TestDrawnEndingsSpareAMajority(t *testing.T) {
	for seed := range uint64(500) {
		s := scenario.Draw(seed)
		if s.Liveness == nil {
			continue
		}
		faults, peers := stayingFaults(s.Liveness.Staying), map[scenario.Host][]*cluster.Member{}
		for _, h := range s.Topology.Hosts() {
			if sort := (scenario.Host{Role: h.Role, Cell: h.Cell}); h.KeepsData() {
				peers[sort] = append(peers[sort], &cluster.Member{Spec: h})
			}
		}
		groups := slices.Collect(maps.Values(peers))
		// Two machines that have joined each lose a link, but a group has only three of the five machines.
		if slices.Contains(s.Features(), "outer-links") {
			groups = groupsOfThree(groups)
		}
		for _, hosts := range groups {
			require.True(t, slices.ContainsFunc(hosts, func(outsider *cluster.Member) bool {
				core := slices.DeleteFunc(slices.Clone(hosts), func(m *cluster.Member) bool { return m == outsider })
				return !slices.ContainsFunc(core, func(m *cluster.Member) bool { return faults.reach(m, core) < len(core) })
			}), "seed %d: %v", seed, faults)
		}
	}
}

// groupsOfThree returns each choice of three hosts from one of some lists.
func groupsOfThree(lists [][]*cluster.Member) (groups [][]*cluster.Member) {
	for _, hosts := range lists {
		for a := range hosts {
			for b := range a {
				for c := range b {
					groups = append(groups, []*cluster.Member{hosts[a], hosts[b], hosts[c]})
				}
			}
		}
	}
	return groups
}

func TestAFrontendMustServeInTimeAndKeepServing(t *testing.T) {
	const began, early, late = time.Minute, time.Minute + servesWithin, time.Minute + servesWithin + time.Second
	require.Empty(t, (&probe{failedAt: early - 1, servedAt: early}).verdict(began))
	require.Contains(t, (&probe{}).verdict(began), "never serves")
	require.Contains(t, (&probe{servedAt: late}).verdict(began), "only after 11s")
	require.Contains(t, (&probe{servedAt: early, failedAt: late}).verdict(began), "fails")
}
