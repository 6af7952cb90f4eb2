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
