package faults

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// growRetry is the pause before an operator repeats a command that has failed or was killed.
const growRetry = time.Second

func (effects) SlotsAdded() effect { return effect{begin: addSlots} }

// addSlots has an operator give each cell more slots. The operator repeats the command until it succeeds, except for a
// cell that may be evacuated meanwhile, or that has lost too many hosts permanently.
func addSlots(in *Injector, a *Active) bool {
	if in.cluster.OperatorBusy {
		return false
	}
	in.cluster.OperatorBusy = true
	in.Operator.Go("operator of slots", func() {
		t := &in.Scenario.Topology
		cells := max(1, t.Cells)
		for cell := range cells {
			leaves := cell == cells-1 && slices.Contains(in.Scenario.Kinds(), scenario.CellRemoved)
			for {
				end := in.cluster.HostOperator().Run(in.Operator, []string{"cell", "grow", scenario.CellName(cell),
					fmt.Sprintf("--slots=%d", t.Slots+int(a.Arg)), "--wait=" + drainPatience.String()}, 2*drainPatience)
				if cluster.Succeeded(end) || leaves {
					break
				}
				if in.Clients.Drained() && in.lacksHosts(cell) {
					in.cluster.Tell(nil, "operator", "too few backend hosts are left for more slots")
					in.Excuse(outcome.TooFewHosts, a.At, in.World.Now(), true)
					in.cluster.OperatorBusy = false
					return
				}
				in.Operator.Sleep(growRetry)
			}
		}
		in.World.After(0, func() {
			in.cluster.OperatorBusy = false
			in.Effective[a.Kind]++
			in.cluster.Tell(nil, "operator", fmt.Sprintf("each cell has %d more slots", a.Arg))
		})
	})
	return false
}

// lacksHosts reports whether new slots must wait for the backend hosts that active faults hit (AssignNewSlots): the
// others are too few, or a zone would get a majority.
func (in *Injector) lacksHosts(cell int) bool {
	var all, healthy []scenario.Host
	for _, m := range in.cluster.Present(scenario.RoleBackend) {
		hits := func(a *Active) bool {
			side := a.Hosts
			if len(a.Others) < len(side) { // a cut isolates its smaller side
				side = a.Others
			}
			return a.Kind != scenario.Lag && slices.Contains(side, m)
		}
		if m.Spec.Cell != cell || m.Removing {
			continue
		}
		if all = append(all, m.Spec); !slices.ContainsFunc(in.Active, hits) {
			healthy = append(healthy, m.Spec)
		}
	}
	replicas := in.Scenario.Topology.ReplicaCount()
	return len(healthy) < replicas || cluster.CanSpread(all, replicas) && !cluster.CanSpread(healthy, replicas)
}
