package faults

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/disk"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

func TestEveryKindOfFaultCanBeCarriedOut(t *testing.T) {
	require.Len(t, scenario.FaultKinds(), reflect.TypeFor[effects]().NumMethod(), "each effect needs a row")
	for _, sort := range scenario.FaultKinds() {
		require.Equal(t, sort.Lasts, CanLift(sort.Kind), "%s lasts if it can be lifted", sort.Kind)
	}
}

// TestJournalsAreExcusedOnlyIfTheirBytesMayBeWrong says which faults keep a journal from being verified.
func TestJournalsAreExcusedOnlyIfTheirBytesMayBeWrong(t *testing.T) {
	for kind, damages := range map[scenario.FaultKind]bool{
		scenario.SlowDisk: false, scenario.HungDisk: false, scenario.FullDisk: false, scenario.FsyncError: false,
		scenario.WriteError: false, scenario.Misdirected: true, scenario.StaleRead: true, scenario.LyingDisk: true,
	} {
		s := scenario.Steady()
		r := New(cluster.New(kernel.New(s, nil), cluster.Config{}))
		m := &cluster.Member{Disk: disk.New(world.Stream(1, "disk"), disk.DefaultConfig())}
		effectOf(kind).begin(r, &Active{Fault: scenario.Fault{Kind: kind, Arg: 1}, Hosts: []*cluster.Member{m}})
		require.Equal(t, damages, m.Harm == cluster.Damaged, kind)
		require.NotEqual(t, cluster.Unharmed, m.Harm, kind)
	}
}

func TestOnlyMachinesThatStayOffLeaveTheNameOfTheCluster(t *testing.T) {
	s := scenario.Steady()
	s.Topology.Together = true
	c := cluster.New(kernel.New(s, nil), cluster.Config{})
	in := New(c)
	c.Build()
	machines := c.OfRole(scenario.RoleFrontend)
	machines[0].Presence = cluster.Removed
	in.Active = []*Active{
		{Fault: scenario.Fault{Kind: scenario.Power, Stays: true}, Hosts: machines[1:2]},
		{Fault: scenario.Fault{Kind: scenario.HungDisk, Stays: true}, Hosts: machines[2:]},
	}
	in.unpublishLostMachines()
	require.Len(t, in.World.Resolve(cluster.Endpoint), 3, "clients meet lost machines until the faults end")
	in.Healed = true
	in.unpublishLostMachines()
	require.Equal(t, []string{machines[2].Spec.HTTP()}, in.World.Resolve(cluster.Endpoint))

	off := in.Active[0]
	off.effect, off.endDisturbance = effectOf(off.Kind), func() {}
	in.Lift(off)
	require.Equal(t, []string{machines[1].Spec.HTTP(), machines[2].Spec.HTTP()}, in.World.Resolve(cluster.Endpoint))
}
