package bench

import (
	"fmt"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
)

// Grown is how many messages a cluster takes whose backend hosts have all the work that they can do.
type Grown struct {
	// Backends founded the cluster. Added joined it while clients sent, AddedBefore the end.
	Backends, Added int
	// PerSecond is the number of sends that were acknowledged in a second of virtual time.
	PerSecond float64
	// Times is PerSecond divided by that of a cluster which half as many hosts have founded; 0 if that was not measured.
	Times float64
}

// AddedBefore is how long hosts have been there when a cluster that they were added to is measured.
const AddedBefore = 2 * time.Minute

const (
	// growthSlowness is how many times as long everything takes the programs of the backend hosts. A few hundred messages
	// in a second then keep three of them busy. With more messages the run takes longer, and they no longer fit into the
	// programs' memory.
	//
	// The ratio depends on it: from 6 to 12 hosts it is 1.93 with 200, 1.84 with 100 and 1.76 with 50. Faster hosts
	// find fewer messages each time they wake up. Slower ones spend more of their time on heartbeats and comparisons of
	// replicas, which twice as many hosts share, so from 3 to 6 hosts the ratio can be above 2.
	growthSlowness = 200
	// growthSlots is the number of slots and of queues. All sizes have the same.
	growthSlots = 48
	// growthProducers send to each queue, each of them one message at a time.
	growthProducers = 4
	// growthPause is the mean time from an answer to the next send.
	growthPause = time.Millisecond
	// growthWindow is the virtual time in which messages are counted.
	growthWindow = 10 * time.Second
	// growthStart is when slow hosts have founded all slots.
	growthStart = 12 * time.Second
	// longThought keeps a consumer from coming back.
	longThought = time.Hour
)

// growthSizes are the clusters that are measured. Each comes after the one of half its size.
var growthSizes = []Grown{{Backends: 3}, {Backends: 6}, {Backends: 12}, {Backends: 3, Added: 3},
	{Backends: 6, Added: 6}}

// Growth measures clusters of several sizes, and tells progress of each.
func Growth(program *wasi.Program, progress func(Grown)) error {
	founded := map[int]float64{}
	for _, g := range growthSizes {
		result, err := sim.Run(growthScenario(g), program, sim.Options{})
		if err != nil {
			return err
		}
		if err := onlyFull(result); err != nil {
			return fmt.Errorf("%d backend hosts and %d added: %w", g.Backends, g.Added, err)
		}
		end := result.Scenario.FaultyPhase
		g.PerSecond = float64(sentBetween(result.History, end-growthWindow, end)) / growthWindow.Seconds()
		if half := founded[(g.Backends+g.Added)/2]; half > 0 {
			g.Times = g.PerSecond / half
		}
		if g.Added == 0 {
			founded[g.Backends] = g.PerSecond
		}
		progress(g)
	}
	return nil
}

// growthScenario has a frontend for three backend hosts. Only those are slow.
func growthScenario(g Grown) *scenario.Scenario {
	s := ratioScenario(0, workload.Plan{})
	s.Name, s.FaultyPhase, s.Recovery = "growth", growthStart+growthWindow, 1 // do not wait for the queues to drain
	s.Topology.Backends, s.Topology.Spares, s.Topology.Frontends = g.Backends, g.Added, (g.Backends+g.Added)/3
	s.Topology.Slots, s.Topology.Clients = growthSlots, 4
	for i := range growthSlots {
		name := fmt.Sprintf("queue-%d", i)
		s.Workload.Queues = append(s.Workload.Queues, workload.Queue{Name: name, VisibilitySeconds: 30})
		for range growthProducers {
			s.Workload.Producers = append(s.Workload.Producers, workload.Producer{
				Queue: name, Rate: 1 / growthPause.Seconds(), BatchMax: 1, BodyBytesMin: 100, BodyBytesMax: 100,
			})
		}
		// A plan needs a consumer for each queue. This one takes a message and thinks about it.
		s.Workload.Consumers = append(s.Workload.Consumers, workload.Consumer{Queue: name, Max: 1, WaitSeconds: 20,
			ThinkMs: int(longThought.Milliseconds())})
	}
	backends := scenario.Names(s.Topology.Of(scenario.RoleBackend))
	s.Faults = []scenario.Fault{{Kind: scenario.SlowCPU, On: backends, Arg: growthSlowness, Stays: true}}
	if g.Added > 0 {
		s.Topology.Consoles, s.FaultyPhase = 1, growthStart+AddedBefore
		s.Faults = append(s.Faults, scenario.Fault{At: growthStart, Kind: scenario.HostAdded, On: backends[g.Backends:]})
	}
	return s
}

// onlyFull returns what is wrong with a run, apart from the messages that are left in the queues and from their number.
func onlyFull(result *outcome.Result) error {
	for _, v := range result.Violations {
		if !slices.Contains([]string{outcome.RuleDrains, outcome.RuleStorm}, v.Rule) {
			return fmt.Errorf("%s: %s", v.Rule, v.Text)
		}
	}
	return nil
}

// sentBetween counts the sends that were acknowledged within a span of the run.
func sentBetween(history []linearizability.Operation, from, to time.Duration) int {
	sent := 0
	for i := range history {
		o := &history[i]
		if at := time.Duration(o.Return); o.Kind == linearizability.Send && o.Outcome == linearizability.OK &&
			at >= from && at < to {
			sent++
		}
	}
	return sent
}
