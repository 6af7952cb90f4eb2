package copies

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

func TestAFullDiskIsNoSpareWhileSendsGoOn(t *testing.T) {
	withFull := func(full ...string) *Group {
		leader := replicas.Status{HostID: "a", Role: replicas.RoleLeader,
			Followers: []replicas.FollowerStatus{{ID: "b", Match: 1}, {ID: "c", Match: 1}}}
		leader.Configuration.Voters = []replicas.MemberName{"a", "b", "c"}
		g := Of("slot-0", []replicas.Status{leader}, nil, func(id string) (h Host) {
			if slices.Contains(full, id) {
				h.Problems = []health.Problem{{Code: health.DiskFull}}
			}
			return h
		})
		return &g
	}
	require.Empty(t, withFull().Obstacle(OfHost("b")))
	for _, full := range []string{"a", "c"} {
		require.Contains(t, withFull(full).Obstacle(OfHost("b")), "the disk of "+full+" is full")
		require.Empty(t, withFull(full).Obstacle(OfHost(full)))
	}
	require.Empty(t, withFull("a", "b", "c").Obstacle(OfHost("b")), "a host may stop for a larger disk")
}
