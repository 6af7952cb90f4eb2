package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

// RuleReplicas: when the faults are over and time has passed, each slot has three replicas on hosts that run, in as
// many zones as possible, and none of them moves. Hosts of one zone hold about as many as one another. A host that was
// removed has none at once.
const RuleReplicas = "replicas-placed"

// ruleStopsLeaderless: a host leads no slot any more when an operator learns that it can be stopped. It may have been
// elected within unheardTime, for the metadata hosts learn of that by heartbeats.
const ruleStopsLeaderless = "stopped-host-leads"

const (
	// unheardTime is how long the metadata hosts may not know that a host leads.
	unheardTime = 2 * time.Second
	// drainPatience is how long an operator waits for the drain of a host.
	drainPatience = 20 * time.Second
	// lastMovesTime is how long after the faulty phase an operator waits for a removal that lacks hosts. A replica needs
	// some twelve seconds to move.
	lastMovesTime = 30 * time.Second
)

// RuleDrained: a frontend that has said that it is about to stop gets no more new connections.
const RuleDrained = "drained-gets-nothing"

func (effects) HostAdded() effect { return effect{begin: addHost} }

// addHost starts machines that were not there before.
func addHost(in *Injector, a *Active) bool {
	added := false
	for _, m := range a.Hosts {
		if m.Presence == cluster.Spare {
			if m.Presence, added = cluster.Present, true; m.Spec.Joins() {
				in.cluster.InviteMachine(m)
			}
			in.cluster.BootAfter(m, 0)
		}
	}
	return added
}

func (effects) HostDrained() effect { return effect{begin: drainHost, lift: startDrained} }

// drainHost has an operator drain a host. When the command says that the host is safe to stop, its program is stopped
// until the end of the fault.
func drainHost(in *Injector, a *Active) bool {
	m := a.Hosts[0]
	in.operate(m, a.Kind, drainPatience, func() {
		for _, ip := range cluster.VIPs(&in.Scenario.Topology) {
			if slices.Contains(in.World.Holders(ip), m.Host) {
				in.Violate(RuleDrained,
					fmt.Sprintf("the command says that %s can be stopped, but it still holds the virtual IP %s",
						m.Spec.Name, ip))
			}
		}
		if !a.done && m.Presence == cluster.Present { // or it is started again at once, or another drain has stopped it
			m.Presence = cluster.Drained
		}
		m.StopRequested, m.StopRequestedAt = m.Host.Stop(), in.World.Now()
	}, "host", "drain", m.Spec.Name)
	return false
}

func startDrained(in *Injector, a *Active) {
	if m := a.Hosts[0]; m.Presence == cluster.Drained {
		m.Presence = cluster.Present
		in.cluster.BootAfter(m, 0)
	}
}

func (effects) HostRemoved() effect { return effect{begin: removeHost} }

// removeHost has an operator remove a host permanently.
func removeHost(in *Injector, a *Active) bool {
	m := a.Hosts[0]
	m.Removing = m.Removing || !in.cluster.OperatorBusy // a busy operator does not type the command
	in.operate(m, a.Kind, in.removalPatience(m), func() {
		m.Presence = cluster.Removed
		m.Host.Crash(world.CrashKill)
	}, "host", "remove", m.Spec.Name)
	return false
}

// removalPatience returns how long an operator waits for the removal of a host. If permanent faults leave too few other
// hosts for its replicas, only the moves that began before these faults can finish. A longer wait would simulate an
// idle cluster, and check nothing.
func (in *Injector) removalPatience(m *cluster.Member) time.Duration {
	s := in.Scenario
	left := 0
	for _, h := range s.Topology.InCell(scenario.RoleBackend, m.Spec.Cell) {
		breaks := func(f scenario.Fault) bool {
			host := []string{h.Name}
			return f.Stays && f.Kind != scenario.Lag && (slices.Equal(f.On, host) || slices.Equal(f.And, host))
		}
		if h.Name != m.Spec.Name && !slices.ContainsFunc(s.Faults, breaks) {
			left++
		}
	}
	if left >= s.Topology.ReplicaCount() {
		return cluster.RemovePatience
	}
	untilHealed := max(0, s.FaultyPhase-in.World.Now()).Round(time.Second)
	return min(cluster.RemovePatience, untilHealed+lastMovesTime)
}

// operate runs a command about a host, and done if that succeeds. An operator does one thing at a time.
func (in *Injector) operate(m *cluster.Member, kind scenario.FaultKind, patience time.Duration, done func(),
	command ...string) {
	if in.cluster.OperatorBusy {
		return
	}
	in.cluster.OperatorBusy = true
	in.Operator.Go("operator of hosts", func() {
		end := in.cluster.HostOperator().Run(in.Operator, append(command, "--wait="+patience.String()), 2*patience)
		ok, status := cluster.Succeeded(end), ""
		if ok && kind == scenario.HostRemoved {
			status = in.cluster.HostOperator().Status()
		}
		// it is not stopped after all, and gets no replicas as long as it is drained
		if !ok && kind == scenario.HostDrained {
			in.cluster.HostOperator().Run(in.Operator, []string{"host", "undrain", m.Spec.Name}, 2*patience)
		}
		in.World.After(0, func() {
			in.cluster.OperatorBusy = false
			if ok {
				in.checkRemoved(m, status)
				in.Effective[kind]++
				in.Checked[ruleStopsLeaderless]++
				heard := in.World.Now()-m.ElectedAt >= unheardTime
				for slot := range in.Scenario.SlotCount() {
					if group := witness.SlotGroup(slot); heard && in.cluster.Witness.Leader(group) == m.Spec.Name {
						in.Violate(ruleStopsLeaderless, fmt.Sprintf("%s still leads %s after %q has finished", m.Spec.Name, group,
							strings.Join(command, " ")))
					}
				}
				in.cluster.Tell([]*cluster.Member{m}, "operator", strings.Join(command, " ")+" is done")
				done()
			}
		})
	})
}

func (effects) CellRemoved() effect { return effect{begin: removeCell} }

// removeCell has an operator evacuate the last cell and remove it. Then all its machines are switched off.
func removeCell(in *Injector, a *Active) bool {
	cell := in.Scenario.Topology.Cells - 1
	name := scenario.CellName(cell)
	if in.cluster.OperatorBusy || cell < 1 {
		return false
	}
	in.cluster.OperatorBusy = true
	in.Operator.Go("operator of cells", func() {
		do := func(command ...string) bool {
			end := in.cluster.HostOperator().Run(in.Operator, command, 2*cluster.RemovePatience)
			return cluster.Succeeded(end)
		}
		if in.Scenario.Mistakes { // the operator has second thoughts
			do("cell", "evacuate", name, "--wait=1s")
			do("cell", "open", name)
		}
		ok := do("cell", "evacuate", name, "--wait="+cluster.RemovePatience.String()) &&
			in.Bills.ReadBill(in.cluster.HostOperator(), "--cell="+name)
		if ok && !do("cell", "remove", name) {
			ok = false
			in.Bills.DiscardBills() // its slots will be in the last bill
		}
		in.World.After(0, func() {
			in.cluster.OperatorBusy = false
			if !ok { // deleted queues that can be restored keep the cell
				return
			}
			in.Effective[a.Kind]++
			in.cluster.Tell(nil, "operator", name+" is removed")
			for _, m := range in.cluster.Members {
				if m.Spec.Cell == cell {
					m.Presence, m.Removing = cluster.Removed, true
					m.Host.Crash(world.CrashPower)
				}
			}
		})
	})
	return false
}

// checkRemoved looks for replicas on a host that was removed, in the output of the status. The output is empty if no
// host could answer.
func (in *Injector) checkRemoved(m *cluster.Member, said string) {
	status, ok := cluster.ReadPlacement(said)
	if ok {
		in.Checked[RuleReplicas]++
	}
	for _, slot := range status.Slots {
		if slices.Contains(slot.Hosts(), m.Spec.Name) {
			in.Violate(RuleReplicas, fmt.Sprintf("%s is removed, but slot %d still has a replica there", m.Spec.Name,
				slot.Slot))
		}
	}
}
