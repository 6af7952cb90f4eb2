package checkers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/faults"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// placementInterval is the interval between two checks of the placement.
const placementInterval = 5 * time.Second

// Placement checks that all replicas end on the hosts where they belong.
type Placement struct {
	harness.Base
	// advised is true once the operator has followed the advice to remove a host.
	advised bool
	// crowded is true if a spare host has joined before the slots were assigned, and may have been taken for a founder.
	crowded bool
	// whole has the hosts of each slot when it last had all its replicas, by the slot's number.
	whole map[string][]string
}

// Attach follows the managers' changes of slots.
func (c *Placement) Attach() {
	c.whole = map[string][]string{}
	c.Cluster.Hooks.Logged = append(c.Cluster.Hooks.Logged, func(_ *cluster.Member, fields map[string]string) {
		if fields["msg"] == "assigned the slots to backend hosts" {
			c.crowded = c.crowded || slices.ContainsFunc(c.Cluster.Present(scenario.RoleBackend),
				func(m *cluster.Member) bool { return m.Spec.Spare })
		}
		if after := fields["hosts_after"]; after != "" {
			c.checkChange(fields["slot"], strings.Split(fields["hosts_before"], ","), strings.Split(after, ","))
		}
	})
}

// checkChange demands that a new replica gives its zone no majority that the zone did not have. A slot that lacks
// replicas may get back the majority that it had with all of them.
func (c *Placement) checkChange(slot string, before, after []string) {
	if len(before) >= c.Scenario.Topology.ReplicaCount() {
		c.whole[slot] = before
	}
	joins := slices.ContainsFunc(after, func(id string) bool { return !slices.Contains(before, id) })
	if !joins || c.operatorRemoves() {
		return
	}
	c.Checked[faults.RuleReplicas]++
	if zone := c.majority(after); zone >= 0 && zone != c.majority(before) && zone != c.majority(c.whole[slot]) {
		c.Violate(faults.RuleReplicas, fmt.Sprintf("without an operator's request, zone-%d gets a majority of the "+
			"replicas of slot %s, which changes from %s to %s", zone+1, slot, before, after))
	}
}

// majority returns the zone that has more than half of some hosts, or -1.
func (c *Placement) majority(ids []string) int {
	inZone := map[int]int{}
	for _, m := range c.Cluster.Resolve(ids) {
		if inZone[m.Spec.Zone]++; 2*inZone[m.Spec.Zone] > len(ids) {
			return m.Spec.Zone
		}
	}
	return -1
}

// operatorRemoves reports whether an operator has removed a host, or is about to, and so accepts any majority.
func (c *Placement) operatorRemoves() bool {
	return c.advised || slices.ContainsFunc(c.Cluster.Members,
		func(m *cluster.Member) bool { return m.Removing || m.Presence == cluster.Removed })
}

// Check has the operator look at the status until all replicas are in their places.
func (c *Placement) Check() error {
	operator := c.Cluster.HostOperator()
	// with such a fault it is unknown which of its hosts count
	partlyReachable := func(a *faults.Active) bool { return a.Stays && a.Kind != scenario.Power }
	left := make([]int, max(1, c.Scenario.Topology.Cells)) // hosts in each cell
	for _, m := range c.Cluster.OfRole(scenario.RoleBackend) {
		if !m.Removing && m.Host.Running() {
			left[m.Spec.Cell]++
		}
	}
	replicas := c.Scenario.Topology.ReplicaCount()
	tooFew := func(hosts int) bool { return 0 < hosts && hosts < replicas } // replicas have to wait for another one
	if operator == nil || !c.Clients.Drained() {
		return nil
	}
	if slices.ContainsFunc(c.Faults.Active, partlyReachable) || left[0] == 0 || slices.ContainsFunc(left, tooFew) {
		c.Excuse(outcome.TooFewHosts, c.World.Now(), outcome.Never, false)
		return nil
	}
	c.Checked[faults.RuleReplicas]++
	wrong := "no status was read"
	c.Operator.Go("status", func() {
		for wrong != "" {
			if !c.Cluster.OperatorBusy {
				said := operator.Status()
				c.checkMajorities(said)
				wrong = c.misplaced(said)
				if wrong != "" && !c.removeGone(operator, said) {
					c.Excuse(outcome.TooFewHosts, c.World.Now(), outcome.Never, false)
					wrong = ""
				}
			}
			c.Operator.Sleep(placementInterval)
		}
	})
	return c.Await(faults.RuleReplicas, cluster.PlacedTime, func() bool { return wrong == "" }, func() string {
		return fmt.Sprintf("%v after the clients were done, %s", cluster.PlacedTime, wrong)
	})
}

// checkMajorities demands that no zone has most replicas of a slot, if the first hosts of its cell allow that. So it
// also judges the first places of slots, which checkChange does not see.
func (c *Placement) checkMajorities(said string) {
	if c.crowded || c.Cluster.Versions.OpensRelease() || c.operatorRemoves() {
		return
	}
	status, _ := cluster.ReadPlacement(said)
	for _, slot := range status.Slots {
		ids := slot.Hosts()
		if !slot.Moving && len(ids) > 1 && c.majority(ids) >= 0 && c.canSpread(c.Cluster.Member(ids[0]).Spec.Cell) {
			c.Violate(faults.RuleReplicas, fmt.Sprintf("without an operator's request, "+
				"a majority of the replicas of slot %d are in one zone: %s", slot.Slot, strings.Join(ids, ", ")))
		}
	}
}

// canSpread reports whether the first hosts of a cell can hold a slot without a majority in one zone.
func (c *Placement) canSpread(cell int) bool {
	t := &c.Scenario.Topology
	return cluster.CanSpread(slices.DeleteFunc(t.InCell(scenario.RoleBackend, cell),
		func(h scenario.Host) bool { return h.Spare && !t.Alone() }), t.ReplicaCount())
}

// removeGone follows the advice of the status for a host that has lost its power for good. The cluster does not replace
// a host unasked if it was drained, or if another zone would get a majority. The result is false if the host cannot
// be removed, because no machine can take its place as a metadata host.
func (c *Placement) removeGone(operator *cluster.Console, advice string) (possible bool) {
	for _, m := range c.Cluster.OfRole(scenario.RoleBackend) {
		gone := func(a *faults.Active) bool { return a.Stays && slices.Contains(a.Hosts, m) }
		advises := strings.Contains(advice, m.Spec.Name+" is drained and has been silent") ||
			strings.Contains(advice, "accept that with chasqui host remove "+m.Spec.Name) ||
			strings.Contains(advice, "remove the hosts that will not return")
		if advises && slices.ContainsFunc(c.Faults.Active, gone) {
			c.advised = true
			end := operator.Run(c.Operator, []string{"host", "remove", m.Spec.Name, "--wait=1s"}, cluster.RemovePatience)
			if strings.Contains(end.Said, "first add another metadata host") {
				return false
			}
		}
	}
	return true
}

const saysEmptied = " holds nothing any more and can be removed"

// misplaced returns what is wrong with the replicas in the output of the status, or "".
func (c *Placement) misplaced(said string) string {
	status, ok := cluster.ReadPlacement(said)
	if !ok {
		return "the status has no slots"
	}
	inCell := func(cell int) (all []*cluster.Member) {
		return slices.DeleteFunc(c.Cluster.OfRole(scenario.RoleBackend),
			func(m *cluster.Member) bool { return m.Spec.Cell != cell })
	}
	zones := func(ids []string) int {
		var found []int
		for _, id := range ids {
			if m := c.Cluster.Member(id); m.Host.Running() && !slices.Contains(found, m.Spec.Zone) {
				found = append(found, m.Spec.Zone)
			}
		}
		return len(found)
	}
	held, replicas := map[string]int{}, c.Scenario.Topology.ReplicaCount()
	for _, slot := range status.Slots {
		ids := slot.Hosts()
		for _, id := range ids {
			held[id]++
		}
		all := cluster.NamesOf(inCell(c.Cluster.Member(ids[0]).Spec.Cell))
		if slot.Moving || len(ids) != replicas || zones(ids) < min(replicas, zones(all)) {
			return fmt.Sprintf("slot %d has replicas on %s: %s", slot.Slot, strings.Join(ids, ", "),
				strings.Join(status.Placement, "; "))
		}
	}
	for _, m := range c.Cluster.OfRole(scenario.RoleBackend) {
		for _, other := range inCell(m.Spec.Cell) {
			if other.Removing && slices.Contains(status.Placement, other.Spec.Name+saysEmptied) {
				continue // "host remove" has failed after its first step
			}
			if m.Host.Running() && other.Host.Running() && m.Spec.Zone == other.Spec.Zone && held[m.Spec.Name] >
				held[other.Spec.Name]+1 {
				return fmt.Sprintf("%s holds %d replicas and %s %d, in the same zone", m.Spec.Name, held[m.Spec.Name],
					other.Spec.Name, held[other.Spec.Name])
			}
		}
	}
	return ""
}
