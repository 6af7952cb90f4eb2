package metadata

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

func brokenLink(from, to string) health.Problem {
	return health.Link{From: from, To: to}.Problem(to+":1", "silent")
}

// indispensable returns the hosts that must not stop.
func indispensable(s *Status) (ids string) {
	for i := range s.Backends {
		if id := s.Backends[i].Host.ID; s.StopObstacle(id) != "" {
			ids += id
		}
	}
	return ids
}

func TestABrokenLinkMakesOnlyItsBridgeIndispensable(t *testing.T) {
	for _, c := range []struct {
		name, zones, from, to string
		unheard               int    // the follower that the leader h0 does not hear, if not 0
		lag                   uint64 // of that follower
		want, named           string
	}{
		{"between followers", "a b c", "h1", "h2", 0, 0, "h0", "h0"},
		{"from the leader", "a b c", "h0", "h1", 1, 5, "h2", "h2"},
		{"to the leader", "a b c", "h1", "h0", 0, 0, "h2", "h2"},
		{"a follower is far behind", "a b c", "h0", "h1", 1, 9000, "h0h2", "h2"},
		{"five voters", "a b c d e", "h1", "h2", 0, 0, "", ""},
		{"five voters, from the leader", "a b c d e", "h0", "h2", 2, 9000, "", ""},
	} {
		s := inZones(strings.Fields(c.zones)...)
		s.Problems = []health.Problem{brokenLink(c.from, c.to)}
		if c.unheard != 0 {
			follower := &s.Slots[0].Replicas[0].Group.Followers[c.unheard]
			follower.AgeMs, follower.Lag = 9000, c.lag
		}
		require.Equal(t, c.want, indispensable(s), c.name)
		survival := s.Survival()
		require.Equal(t, c.named == "", survival.Host, c.name)
		if c.named != "" {
			require.Contains(t, survival.Text, "would not survive the loss of "+c.named, c.name)
		}
	}
}

func TestAHostThatOnlyTheMetadataLeaderCannotHearCounts(t *testing.T) {
	leader, follower := inZones("a", "b", "c"), inZones("a", "b", "c")
	leader.Members = []MemberStatus{{ID: "m1", Group: replicas.Status{Role: replicas.RoleLeader}}}
	follower.Members = []MemberStatus{{ID: "m2"}}
	leader.Backends[2].Alive, leader.Slots[0].Replicas[2].Reported = false, false
	follower.Backends[2].Problems = []health.Problem{brokenLink("h2", "m1")}
	merged, err := mergeStatus([]string{"m1", "m2"}, []*Status{leader, follower}, make([]error, 2))
	require.NoError(t, err)
	require.Empty(t, indispensable(merged))
}

func TestLostFilesAndFullListsOfProblemsMakeNoCopy(t *testing.T) {
	lost := health.Problem{Code: health.FilesLost, Subject: "h2"}
	full := slices.Repeat([]health.Problem{{Code: health.ClientDenied}}, health.ProblemsMax)
	for _, problems := range [][]health.Problem{{lost}, full} {
		s := inZones("a", "b", "c")
		s.Backends[2].Problems = problems
		require.Equal(t, "h0h1", indispensable(s))
	}

	catalog := inZones("a", "b", "c").Slots[0].Replicas[0].Group
	s := &Status{Members: []MemberStatus{{ID: "h0", Reachable: true, Group: catalog}}}
	require.Empty(t, s.StopObstacle("h0"))
	s.Problems = []health.Problem{lost}
	require.Contains(t, s.StopObstacle("h0"), "the replica on h2 is incomplete")
}
