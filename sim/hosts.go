package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

// ruleReplicas: when the faults are over and time has passed, each slot has three replicas on hosts that run, in as
// many zones as possible, and none of them moves. Hosts of one zone hold about as many as one another. A host that was
// removed has none at once.
const ruleReplicas = "replicas-placed"

// ruleStopsLeaderless: a host leads no slot any more when an operator learns that it can be stopped. It may have been
// elected within unheardTime, for the metadata hosts learn of that by heartbeats.
const ruleStopsLeaderless = "stopped-host-leads"

const (
	// replaceAfter is how long a backend host must be silent before its replicas are replaced. In production that is five
	// minutes.
	replaceAfter = 10 * time.Second
	// placedTime is how long all replicas may take to find their places. Each takes some twelve seconds, and two at a time
	// move to a host.
	placedTime = 3 * time.Minute
	placedLook = 5 * time.Second
	// unheardTime is how long the metadata hosts may not know that a host leads.
	unheardTime = 2 * time.Second
	// drainPatience and removePatience are how long an operator waits for a host.
	drainPatience  = 20 * time.Second
	removePatience = 2 * time.Minute
)

// hostOperator returns the console of the operator who adds and removes hosts and slots, or nil. It comes after those
// of the workload's administrators and of the thief.
func (r *run) hostOperator() *console {
	if !r.scenario.MovesHosts() {
		return nil
	}
	at := thief(r.scenario)
	if r.scenario.Topology.Secured {
		at++
	}
	return r.consoles[at]
}

// addHost starts machines that were not there before.
func addHost(r *run, a *activeFault) bool {
	added := false
	for _, m := range a.on {
		if m.presence == spare {
			if m.presence, added = present, true; m.spec.Joins() {
				r.inviteMachine(m)
			}
			r.bootAfter(m, 0)
		}
	}
	return added
}

// drainHost has an operator drain a host. When the command says that the host is safe to stop, its program is stopped
// until the end of the fault.
func drainHost(r *run, a *activeFault) bool {
	m := a.on[0]
	r.operate(m, a.Kind, drainPatience, func() {
		for _, ip := range vipsOf(&r.scenario.Topology) {
			if slices.Contains(r.world.Holders(ip), m.host) {
				r.reportViolation(ruleDrained,
					fmt.Sprintf("%s can be stopped, says the command, and it still holds the virtual IP %s",
						m.spec.Name, ip))
			}
		}
		if !a.done && m.presence == present { // or it is started again at once, or another drain has stopped it
			m.presence = drained
		}
		m.stopRequested, m.stopRequestedAt = m.host.Stop(), r.world.Now()
	}, "host", "drain", m.spec.Name)
	return false
}

func startDrained(r *run, a *activeFault) {
	if m := a.on[0]; m.presence == drained {
		m.presence = present
		r.bootAfter(m, 0)
	}
}

// removeHost has an operator remove a host for good.
func removeHost(r *run, a *activeFault) bool {
	m := a.on[0]
	m.removing = true
	r.operate(m, a.Kind, removePatience, func() {
		m.presence = removed
		m.host.Crash(world.CrashKill)
	}, "host", "remove", m.spec.Name)
	return false
}

// operate runs a command about a host, and done if that succeeds. An operator does one thing at a time.
func (r *run) operate(m *member, kind scenario.FaultKind, patience time.Duration, done func(), command ...string) {
	if r.operatorBusy {
		return
	}
	r.operatorBusy = true
	r.operator.Go("operator of hosts", func() {
		end := r.hostOperator().Run(r.operator, append(command, "--wait="+patience.String()), 2*patience)
		succeeded, status := end.Exited && end.Code == exitStopped, ""
		if succeeded && kind == scenario.HostRemoved {
			status = r.hostOperator().Run(r.operator, []string{"status", "-o", "json"}, 0).Said
		}
		// it is not stopped after all, and gets no replicas as long as it is drained
		if !succeeded && kind == scenario.HostDrained {
			r.hostOperator().Run(r.operator, []string{"host", "undrain", m.spec.Name}, 2*patience)
		}
		r.world.After(0, func() {
			r.operatorBusy = false
			if succeeded {
				r.checkRemoved(m, status)
				r.effective[kind]++
				r.checked[ruleStopsLeaderless]++
				heard := r.world.Now()-m.electedAt >= unheardTime
				for slot := range r.scenario.SlotCount() {
					if group := witness.SlotGroup(slot); heard && r.logChecker.Leader(group) == m.spec.Name {
						r.reportViolation(ruleStopsLeaderless, fmt.Sprintf("%s leads %s when %q has ended", m.spec.Name, group,
							strings.Join(command, " ")))
					}
				}
				r.addTimelineEvent([]*member{m}, "operator", strings.Join(command, " ")+" is done")
				done()
			}
		})
	})
}

// removeCell has an operator evacuate the last cell and remove it. Then all its machines are switched off.
func removeCell(r *run, a *activeFault) bool {
	cell := r.scenario.Topology.Cells - 1
	name := scenario.CellName(cell)
	if r.operatorBusy || cell < 1 {
		return false
	}
	r.operatorBusy = true
	r.operator.Go("operator of cells", func() {
		do := func(command ...string) bool {
			end := r.hostOperator().Run(r.operator, command, 2*removePatience)
			return end.Exited && end.Code == exitStopped
		}
		if r.scenario.Mistakes { // the operator has second thoughts
			do("cell", "evacuate", name, "--wait=1s")
			do("cell", "open", name)
		}
		succeeded := do("cell", "evacuate", name, "--wait="+removePatience.String()) && r.readUsage(r.hostOperator(),
			"--cell="+name)
		if succeeded && !do("cell", "remove", name) {
			succeeded, r.usageReports = false, nil // its slots will be in the last bill
		}
		r.world.After(0, func() {
			r.operatorBusy = false
			if !succeeded { // deleted queues that can be restored keep the cell
				return
			}
			r.effective[a.Kind]++
			r.addTimelineEvent(nil, "operator", name+" is removed")
			for _, m := range r.members {
				if m.spec.Cell == cell {
					m.presence, m.removing = removed, true
					m.host.Crash(world.CrashPower)
				}
			}
		})
	})
	return false
}

// checkRemoved looks for replicas on a host that was removed, in the output of the status. That is empty if no host
// could answer.
func (r *run) checkRemoved(m *member, said string) {
	status, ok := readPlacement(said)
	if ok {
		r.checked[ruleReplicas]++
	}
	for _, slot := range status.Slots {
		if slices.Contains(slot.hosts(), m.spec.Name) {
			r.reportViolation(ruleReplicas, fmt.Sprintf("%s is removed, and slot %d has a replica there", m.spec.Name,
				slot.Slot))
		}
	}
}

// placement is what the status says of replicas.
type placement struct {
	Placement []string
	Slots     []placedSlot
}

type placedSlot struct {
	Slot     int
	Moving   bool
	Replicas []struct{ ID string }
}

// hosts returns the hosts of the slot's replicas.
func (s *placedSlot) hosts() (ids []string) {
	for _, replica := range s.Replicas {
		ids = append(ids, replica.ID)
	}
	return ids
}

// readPlacement reads the output of the status, which may have lines before the JSON. It reports whether there was a
// status.
func readPlacement(said string) (status placement, ok bool) {
	at := strings.Index(said, "{\n")
	ok = at >= 0 && json.NewDecoder(strings.NewReader(said[at:])).Decode(&status) == nil && len(status.Slots) > 0
	return status, ok
}

// checkPlacement has the operator look at the status until all replicas are in their places.
func (r *run) checkPlacement() error {
	operator := r.hostOperator()
	// with such a fault it is unknown which of its hosts count
	halfThere := func(a *activeFault) bool { return a.Stays && a.Kind != scenario.Power }
	left := make([]int, max(1, r.scenario.Topology.Cells)) // hosts in each cell
	for _, m := range r.ofRole(scenario.RoleBackend) {
		if !m.removing && m.host.Running() {
			left[m.spec.Cell]++
		}
	}
	tooFew := func(hosts int) bool { return 0 < hosts && hosts < 3 } // replicas have to wait for another one
	if operator == nil || !r.workload.Drained() || slices.ContainsFunc(r.active, halfThere) || left[0] == 0 ||
		slices.ContainsFunc(left, tooFew) {
		return nil
	}
	r.checked[ruleReplicas]++
	wrong := "no status was read"
	r.operator.Go("status", func() {
		for wrong != "" {
			if !r.operatorBusy {
				wrong = r.misplaced(operator.Run(r.operator, []string{"status", "-o", "json"}, 0).Said)
			}
			r.operator.Sleep(placedLook)
		}
	})
	err := r.world.Run(r.world.Now()+placedTime, func() bool { return wrong == "" })
	if err == nil && wrong != "" {
		r.reportViolation(ruleReplicas, fmt.Sprintf("%v after the clients were done, %s", placedTime, wrong))
	}
	return err
}

// misplaced returns what is wrong with the replicas in the output of the status, or "".
func (r *run) misplaced(said string) string {
	status, ok := readPlacement(said)
	if !ok {
		return "the status has no slots"
	}
	inCell := func(cell int) (all []*member) {
		return slices.DeleteFunc(r.ofRole(scenario.RoleBackend), func(m *member) bool { return m.spec.Cell != cell })
	}
	zones := func(ids []string) int {
		var found []int
		for _, id := range ids {
			if m := r.member(id); m.host.Running() && !slices.Contains(found, m.spec.Zone) {
				found = append(found, m.spec.Zone)
			}
		}
		return len(found)
	}
	held := map[string]int{}
	for _, slot := range status.Slots {
		ids := slot.hosts()
		for _, id := range ids {
			held[id]++
		}
		var all []string
		for _, m := range inCell(r.member(ids[0]).spec.Cell) {
			all = append(all, m.spec.Name)
		}
		if slot.Moving || len(ids) != 3 || zones(ids) < min(3, zones(all)) {
			return fmt.Sprintf("slot %d has replicas on %s: %s", slot.Slot, strings.Join(ids, ", "),
				strings.Join(status.Placement, "; "))
		}
	}
	for _, m := range r.ofRole(scenario.RoleBackend) {
		for _, other := range inCell(m.spec.Cell) {
			if m.host.Running() && other.host.Running() && m.spec.Zone == other.spec.Zone && held[m.spec.Name] >
				held[other.spec.Name]+1 {
				return fmt.Sprintf("%s holds %d replicas and %s %d, in the same zone", m.spec.Name, held[m.spec.Name],
					other.spec.Name, held[other.spec.Name])
			}
		}
	}
	return ""
}
