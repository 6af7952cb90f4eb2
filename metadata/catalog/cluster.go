package catalog

import "fmt"

// This file bootstraps the backend cluster. First each backend host registers. Then the leader of the metadata hosts
// assigns the slots (the Raft groups that store the partitions of queues) to the registered hosts.
//
// A registration includes the host's incarnation, a random number that identifies its data directory. A host that
// returns with another directory has forgotten its Raft votes and log, so it must not pass for the old host.

// registerHost registers a backend host, or updates its address and zone. It accepts a different data directory only if
// that was created to replace a lost one. Repeating a registration changes nothing.
func (c *Catalog) registerHost(host Host) *Result {
	known, isKnown := c.Host(host.ID)
	state := c.HostState(host.ID)
	hasOtherDirectory := isKnown && known.Incarnation != host.Incarnation
	switch {
	case state.State == Removed && state.Incarnation == host.Incarnation:
		return &Result{Code: WrongIncarnation, Detail: state.Refusal()}
	case hasOtherDirectory && !known.ReplacedBy(&host):
		return &Result{Code: WrongIncarnation, Detail: known.Refusal(host.Incarnation)}
	case isKnown && *known == host: // nothing has changed
		return &Result{}
	case !isKnown && c.hosts.Len() >= HostsMax:
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("%d backend hosts are registered, the limit", HostsMax)}
	}

	if state.State == Removed {
		c.hostStates.Delete(&state) // the ID of a removed host is reused with a new data directory
	}
	if hasOtherDirectory {
		c.processes.Delete(&Process{HostID: host.ID}) // the recorded process ran on the replaced directory
	}
	c.hosts.ReplaceOrInsert(&host)
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// ReplacedBy reports whether other is the same host as h, with a newer data directory that was created to replace a
// lost one (--rejoin). RejoinMs is the creation time of such a directory, and 0 for any other.
func (h *Host) ReplacedBy(other *Host) bool {
	return h.ID == other.ID && h.Incarnation != other.Incarnation && other.RejoinMs > h.RejoinMs
}

// Refusal returns the message that rejects a host because its data directory is not the registered one. h is the
// registration, and incarnation identifies the other directory. The message also says what the operator can do.
func (h *Host) Refusal(incarnation uint64) string {
	return fmt.Sprintf("host %s is registered with data directory %016x and came back with %016x: "+
		"its data directory was emptied, replaced or belongs to another host, and it may have voted before; "+
		"restore its data directory, or, if that is lost, start the host on an empty one with --rejoin, "+
		"or give it a host id of its own", h.ID, h.Incarnation, incarnation)
}

// Refusal returns the message for a removed host that tries to register again with its old data directory.
func (h *HostState) Refusal() string {
	return fmt.Sprintf("host %s was removed from the cluster: end its process. To use the machine again, start the host "+
		"on an empty data directory. If the host was given up, keep the old one: chasqui export reads its messages",
		h.HostID)
}

// assignSlots records the initial hosts of each slot. If ring is not nil, it also spreads the queue records over the
// ring's shards. Repeating the same assignment changes nothing. A later assignment can only add new slots.
func (c *Catalog) assignSlots(assignment Assignment, ring *Ring) *Result {
	addsSlots := c.onlyAddsSlots(assignment)
	if len(c.slots) > 0 && !addsSlots { // only a repetition of the current assignment is allowed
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
	if addsSlots {
		c.addSlots(assignment)
	} else {
		c.createInitialSlots(assignment)
		c.ring = ring
	}
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// createInitialSlots creates the slots with their initial replicas.
func (c *Catalog) createInitialSlots(assignment Assignment) {
	c.slots = make([]Slot, len(assignment))
	for slot, members := range assignment {
		for _, id := range members {
			c.slots[slot].Replicas = append(c.slots[slot].Replicas, Replica{HostID: id})
		}
	}
	c.slotLoad = make([]int, len(assignment))
}

// assignment returns the hosts of each slot. It ignores membership changes that are in progress.
func (c *Catalog) assignment() Assignment {
	assignment := make(Assignment, len(c.slots))
	for slot := range c.slots {
		for _, r := range c.slots[slot].Replicas {
			assignment[slot] = append(assignment[slot], r.HostID)
		}
	}
	return assignment
}
