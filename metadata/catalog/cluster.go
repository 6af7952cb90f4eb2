package catalog

import "fmt"

// registerHost registers a new backend host. If the host is known with the same data folder, it may change its
// address or zone. A known host may also get a new data folder that replaces a lost one. Registering the same again
// changes nothing.
func (c *Catalog) registerHost(host Host) *Result {
	known, ok := c.Host(host.ID)
	decided := c.HostState(host.ID)
	switch {
	case decided.State == Removed && decided.Incarnation == host.Incarnation:
		return &Result{Code: WrongIncarnation, Detail: decided.Refusal()}
	case ok && known.Incarnation != host.Incarnation && !known.ReplacedBy(&host):
		return &Result{Code: WrongIncarnation, Detail: known.Refusal(host.Incarnation)}
	case ok && *known == host:
		return &Result{}
	case !ok && c.hosts.Len() >= HostsMax:
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("%d backend hosts are registered, the limit", HostsMax)}
	}
	if decided.State == Removed {
		c.hostStates.Delete(&decided) // this is another machine, or an emptied one
	}
	if ok && known.Incarnation != host.Incarnation {
		c.processes.Delete(&Process{HostID: host.ID}) // this process had the replaced folder
	}
	c.hosts.ReplaceOrInsert(&host)
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// ReplacedBy reports whether other is h with a data folder that replaces h's.
func (h *Host) ReplacedBy(other *Host) bool {
	return h.ID == other.ID && h.Incarnation != other.Incarnation && other.RejoinMs > h.RejoinMs
}

// Refusal explains why a host with h's id and another incarnation is refused, and what to do.
func (h *Host) Refusal(incarnation uint64) string {
	return fmt.Sprintf("host %s is registered with data folder %016x and came back with %016x: "+
		"its data folder was emptied, replaced or belongs to another host, and it may have voted before; "+
		"restore its data folder, or, if that is lost, start the host on an empty one with --rejoin, "+
		"or give it a host id of its own", h.ID, h.Incarnation, incarnation)
}

// Refusal explains why the process of a removed host is refused, and what to do.
func (h *HostState) Refusal() string {
	return fmt.Sprintf("host %s was removed from the cluster: end its process. To use the machine again, start the host "+
		"on an empty data folder. If the host was given up, keep the old one: chasqui export reads its messages", h.HostID)
}

// assignSlots sets which hosts hold each slot at first, and whether the catalog has shards. It is no error to give the
// same again. Later it can add slots.
func (c *Catalog) assignSlots(assignment Assignment, ring *Ring) *Result {
	adds := c.addsSlots(assignment)
	if len(c.slots) > 0 && !adds {
		if !c.assignment().equal(assignment) || !c.ring.Equal(ring) {
			return &Result{Code: AlreadyAssigned, Detail: "the slots are assigned otherwise, and replicas move one by one"}
		}
		return &Result{}
	}
	for slot, members := range assignment {
		for _, id := range members {
			if _, ok := c.Host(id); !ok {
				return &Result{Code: BadCommand, Detail: fmt.Sprintf("slot %d: host %q is not registered", slot, id)}
			}
		}
	}
	if adds {
		c.addSlots(assignment)
	} else {
		c.createInitialSlots(assignment)
		c.ring = ring
	}
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// createInitialSlots makes the slots with their founding replicas.
func (c *Catalog) createInitialSlots(assignment Assignment) {
	c.slots = make([]Slot, len(assignment))
	for slot, members := range assignment {
		for _, id := range members {
			c.slots[slot].Replicas = append(c.slots[slot].Replicas, Replica{HostID: id})
		}
	}
	c.slotLoad = make([]int, len(assignment))
}

// assignment returns the hosts of each slot, without a change that is under way.
func (c *Catalog) assignment() Assignment {
	assignment := make(Assignment, len(c.slots))
	for slot := range c.slots {
		for _, r := range c.slots[slot].Replicas {
			assignment[slot] = append(assignment[slot], r.HostID)
		}
	}
	return assignment
}
