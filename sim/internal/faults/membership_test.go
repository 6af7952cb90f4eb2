package faults

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
)

func TestAnOperatorGivesUpEarlyOnlyOnARemovalThatLacksHosts(t *testing.T) {
	removed, other := []string{"backend-1"}, []string{"backend-2"}
	for _, c := range []struct {
		name  string
		fault scenario.Fault
		early bool
	}{
		{"a fault that ends", scenario.Fault{Kind: scenario.Power, On: other, For: time.Second}, false},
		{"the removed host is dead", scenario.Fault{Kind: scenario.Power, On: removed, Stays: true}, false},
		{"a slow link", scenario.Fault{Kind: scenario.Lag, On: other, And: []string{"frontend-1"}, Stays: true}, false},
		{"another host is dead", scenario.Fault{Kind: scenario.Power, On: other, Stays: true}, true},
		{"another host is deaf", scenario.Fault{Kind: scenario.CutOneWay, On: removed, And: other, Stays: true}, true},
	} {
		s := scenario.Steady()
		s.Topology.Spares, s.Faults = 1, []scenario.Fault{c.fault}
		hosts := cluster.New(kernel.New(s, nil), cluster.Config{})
		hosts.Build()
		want := cluster.RemovePatience
		if c.early {
			want = s.FaultyPhase + lastMovesTime
		}
		require.Equal(t, want, New(hosts).removalPatience(hosts.Member(removed[0])), c.name)
	}
}
