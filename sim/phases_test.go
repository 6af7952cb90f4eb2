package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

func TestAQueueThatMayBePurgedMustKeepItsOtherMessages(t *testing.T) {
	s := scenario.Steady()
	s.Workload.Queues = []workload.Queue{{Name: "purged", Exempt: true},
		{Name: "one-disk", Exempt: true, Leaderless: true, Asynchronous: true}}
	queues := historyOptions(s, true, nil).Queues
	require.False(t, queues["purged"].Undrained)
	require.True(t, queues["one-disk"].Undrained)
}

// hungFinale begins a task that does not end in time.
type hungFinale struct{ harness.Base }

func (w hungFinale) Finale() error {
	w.Go("broken", "hung", func() { w.Operator.Sleep(time.Hour) })
	return nil
}

func TestATaskOfAFinaleMustEnd(t *testing.T) {
	r := &run{Base: harness.Base{Run: kernel.New(scenario.Steady(), nil)}}
	defer r.World.Close()
	r.Operator = r.World.AddHost(world.HostSpec{Name: "client", IP: "10.0.0.1"}).BootNative()
	r.workloads = []harness.Workload{hungFinale{r.Base}}
	require.NoError(t, r.runFinales())
	require.Equal(t, []string{"broken"}, r.Result.Rules())
}

func TestOnlyAReportedShortageExcusesAnEmptyPoll(t *testing.T) {
	s, said := scenario.Steady(), new(witness.Witness)
	s.Workload.Queues = []workload.Queue{{Name: "named.fifo"}, {Name: "other.fifo"}}
	require.NoError(t, said.Line("backend-1", `msg="message groups wait behind locked groups" queue=named.fifo`))
	excused := func(name string) bool { return historyOptions(s, true, said.SearchStopped).Queues[name].Partitions > 1 }
	require.False(t, excused("named.fifo"))
	s.Topology.MaxMemory = 1
	require.True(t, excused("named.fifo"))
	require.False(t, excused("other.fifo"))
}
