package faults

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
)

func TestOnlyTheStopOfTheLastFrontendGivesSendsMoreTime(t *testing.T) {
	states := []string{"serves", "stops", "is cut off"}
	for _, first := range states {
		for _, second := range states {
			c := cluster.New(kernel.New(scenario.Steady(), nil), cluster.Config{})
			c.Build()
			in, frontends := New(c), c.Present(scenario.RoleFrontend)
			require.Len(t, frontends, 2)
			in.Active = []*Active{{Hosts: frontends, Others: c.Present(scenario.RoleBackend)[:1]}} // both can still serve
			for i, state := range []string{first, second} {
				frontends[i].Host.BootNative()
				if frontends[i].StopRequested = state == "stops"; state == "is cut off" {
					in.Active = append(in.Active, &Active{Hosts: frontends[i : i+1]})
				}
			}
			want := first != "serves" && second != "serves" && (first == "stops" || second == "stops")
			require.Equal(t, want, in.lastFrontendStops(), "the first %s, and the second %s", first, second)
		}
	}
}

func TestSendsWaitForAWipedMetadataHostOnlyWhileTheCatalogHasNoLeader(t *testing.T) {
	c := cluster.New(kernel.New(scenario.Steady(), nil), cluster.Config{})
	c.Build()
	in := New(c)
	hosts := c.Present(scenario.RoleMetadata)
	require.False(t, in.metadataHostJoinsLate(), "an ordinary election gives no more time")
	hosts[0].Rejoin = true
	require.True(t, in.metadataHostJoinsLate())
	require.NoError(t, c.Witness.Line(hosts[1].Spec.Name, "level=INFO msg=leads group=catalog term=2"))
	require.False(t, in.metadataHostJoinsLate())
}
