package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// still is a guest that does nothing.
type still struct{}

func (still) Resume() (world.Wait, bool) { return world.Wait{}, true }

func (still) Exit() (uint32, string) { return 0, "" }

func (still) Kill() {}

func TestAProgramThatNeverWaitsIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan string, 10)
		s := scenario.Steady()
		r := &run{Base: harness.Base{Run: kernel.New(s, nil)}}
		r.options.Stuck = func(seed uint64, host string) {
			require.Equal(t, s.Seed, seed)
			stuck <- host
		}
		end := r.startWatchdog()
		time.Sleep(10*stuckAfter + stuckAfter/2) // from here on between two looks
		require.Empty(t, stuck, "nothing has run yet")
		h := r.World.AddHost(world.HostSpec{Name: "busy", IP: "10.0.0.1"})
		require.NoError(t, h.Boot(func(*world.Host) (world.Guest, error) { return still{}, nil }))
		require.NoError(t, r.World.Run(time.Second, nil))
		time.Sleep(stuckAfter)
		require.Empty(t, stuck, "it has run since the last look")
		time.Sleep(stuckAfter)
		require.Equal(t, "busy", <-stuck)
		client := r.World.AddHost(world.HostSpec{Name: "client", IP: "10.0.0.2"}).BootNative()
		blamed := ""
		client.Go("blocked", func() { blamed = <-stuck })
		require.NoError(t, r.World.Run(2*time.Second, nil))
		require.Equal(t, "client", blamed, "a workload's thread blocks, and not the product")
		end()
		time.Sleep(10 * stuckAfter)
		require.LessOrEqual(t, len(stuck), 1)
	})
}

// failingFast returns a run of a storm without hosts.
func failingFast(t *testing.T) *run {
	r := &run{Base: harness.New(kernel.New(scenario.Draw(scenario.StormSeeds+1), nil), cluster.Config{})}
	r.options.failFast = true
	t.Cleanup(r.World.Close)
	return r
}

func TestARunThatFailsFastEndsAfterItsFirstViolation(t *testing.T) {
	r := failingFast(t)
	r.LogsMayFork = true // there are no clients whose responses could be checked
	r.watchViolations()
	r.World.At(4500*time.Millisecond, func() { r.Violate(outcome.RuleExit, "a host has panicked") })
	require.ErrorIs(t, r.World.Run(time.Minute, nil), errFound)
	require.Equal(t, 5*time.Second, r.World.Now())
}

func TestAStormThatFailsFastEndsAfterTheRoundWithAWrongHistory(t *testing.T) {
	r := failingFast(t)
	r.watchHistory()
	ends := r.Scenario.RoundEnds()
	require.Len(t, ends, 4)
	r.World.At(ends[0]+time.Second, func() {
		receive := linearizability.Operation{Kind: linearizability.Receive, Queue: r.Scenario.Workload.Queues[0].Name}
		r.Recorder.End(r.Recorder.Begin(receive), func(op *linearizability.Operation) {
			op.Outcome = linearizability.OK
			op.Messages = []linearizability.Message{{MessageID: "1", Body: "never sent", Handle: "h", ReceiveCount: 1}}
		})
	})
	require.ErrorIs(t, r.World.Run(time.Minute, nil), errFound)
	require.Equal(t, ends[1], r.World.Now())
	require.Contains(t, r.Result.Rules(), string(linearizability.Invented))
}

func TestASendThatIsStillOpenMayHaveBeenRetried(t *testing.T) {
	r := failingFast(t)
	r.watchHistory()
	queue := r.Scenario.Workload.Queues[0].Name
	end := r.Scenario.RoundEnds()[0]
	r.World.At(end-time.Second, func() {
		r.Recorder.Begin(linearizability.Operation{Kind: linearizability.Send, Queue: queue, Body: "retried"})
		for i := range 2 {
			receive := linearizability.Operation{Kind: linearizability.Receive, Queue: queue}
			r.Recorder.End(r.Recorder.Begin(receive), func(op *linearizability.Operation) {
				id := fmt.Sprint(i)
				op.Outcome = linearizability.OK
				op.Messages = []linearizability.Message{{MessageID: id, Body: "retried", Handle: id, ReceiveCount: 1}}
			})
		}
	})
	require.NotErrorIs(t, r.World.Run(end+time.Second, nil), errFound)
	require.Empty(t, r.Result.Rules())
}
