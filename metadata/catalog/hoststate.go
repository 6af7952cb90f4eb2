package catalog

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// This file records what operators have decided about backend hosts: draining a host for maintenance, and removing it
// from the cluster. The catalog only stores the decision. The leader of the metadata hosts then moves the leaderships
// and replicas of the slots (the Raft groups that store queues) away from the host.

// State is the administrative state of a backend host.
type State uint8

// The states of hosts. The numbers are part of the command and snapshot formats.
const (
	// Serving is the normal state.
	Serving State = 0
	// Drained means that the host must lead no slot, so that it can be stopped for a while. The state ends when the host
	// restarts.
	Drained State = 1
	// Leaving means that all replicas are being moved to other hosts.
	Leaving State = 2
	// Removed means that the host is no longer registered, and that its data directory is never accepted again.
	Removed State = 3
)

// String returns the state's name, as operators see it.
func (s State) String() string {
	return [...]string{"serving", "drained", "leaving", "removed"}[s]
}

// HostState records the state of one host. Records are immutable.
type HostState struct {
	HostID string
	State  State
	// Boot is set for Drained. It is the host's Process.Boot at the time of the drain. Every restart of the host increases
	// Process.Boot, so a different value shows that the host has restarted.
	Boot uint64
	// Incarnation is set for Removed. It identifies the data directory of the removed host.
	Incarnation uint64
	// Version is the catalog's version at the time of the decision. Of two drained hosts, the one with the lower version
	// may be stopped first.
	Version uint64
}

// removedHostsMax is how many removed hosts the catalog remembers. Above it, the earliest removal is forgotten.
const removedHostsMax = 1024

// Fields implements msgpack.Record.
func (h *HostState) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.String(&h.HostID, HostIDBytesMax)
	f.Number(&h.State, uint64(Removed))
	f.Uint64(&h.Boot)
	f.Uint64(&h.Incarnation)
	f.Uint64(&h.Version)
}

// HostState returns the state of a host. An unknown host, and a drained host that has restarted, are Serving.
func (c *Catalog) HostState(id string) HostState {
	serving := HostState{HostID: id, State: Serving}
	stored, ok := c.hostStates.Get(&HostState{HostID: id})
	if !ok {
		return serving
	}
	process, ok := c.Process(id)
	restarted := ok && process.Boot != stored.Boot
	if stored.State == Drained && restarted {
		return serving
	}
	return *stored
}

// setHostState executes an operator's decision about a host. Repeating a decision changes nothing.
func (c *Catalog) setHostState(id string, state State) *Result {
	host, known := c.Host(id)
	current := c.HostState(id).State
	// After a removal the host is unknown, because the removal has deleted its registration.
	isRepetition := current == state && (known || state == Removed)
	switch {
	case isRepetition:
		return &Result{}
	case !known:
		return &Result{Code: NoSuchIdentity, Detail: fmt.Sprintf("no backend host is called %s", id)}
	case state == Drained && current == Leaving:
		return &Result{Code: InUse, Detail: fmt.Sprintf("%s is being removed; chasqui host undrain %s stops that", id, id)}
	case state == Leaving || state == Removed:
		if rejection := c.hostRemovalBlocker(id, state); rejection != "" {
			return &Result{Code: InUse, Detail: rejection}
		}
	}

	c.clusterVersion = c.nextVersion()
	next := &HostState{HostID: id, State: state, Version: c.lastVersion}
	switch state {
	case Serving:
		c.hostStates.Delete(next) // a serving host needs no record
		return &Result{}
	case Drained:
		if p, ok := c.Process(id); ok {
			next.Boot = p.Boot
		}
	case Removed:
		next.Incarnation = host.Incarnation
		c.hosts.Delete(host)
		c.processes.Delete(&Process{HostID: id})
		c.forgetEarliestRemovalIfFull()
	}
	c.hostStates.ReplaceOrInsert(next)
	return &Result{}
}

// hostRemovalBlocker returns why the host cannot enter the state Leaving or Removed, or "" if it can. A host can start
// to leave if enough other hosts remain to take its replicas. It can be removed once it holds no replica.
func (c *Catalog) hostRemovalBlocker(id string, state State) string {
	remainingHosts := 0
	for _, h := range c.Hosts() {
		if h.ID != id && c.HostState(h.ID).State != Leaving {
			remainingHosts++
		}
	}
	for slot := range c.slots {
		s := &c.slots[slot]
		if state == Removed && s.HasReplicaOn(id) {
			return fmt.Sprintf("%s still holds a replica of slot %d", id, slot)
		}
		if state == Leaving && remainingHosts < len(s.Replicas) {
			return fmt.Sprintf("each slot has %d replicas, and only %d other hosts are there to take those of %s: let another "+
				"host join first (chasqui host invite)", len(s.Replicas), remainingHosts, id)
		}
	}
	return ""
}

// forgetEarliestRemovalIfFull forgets the earliest removal if the catalog has reached removedHostsMax.
func (c *Catalog) forgetEarliestRemovalIfFull() {
	var removed []*HostState
	for h := range ascending(c.hostStates) {
		if h.State == Removed {
			removed = append(removed, h)
		}
	}
	if len(removed) >= removedHostsMax {
		earliest := slices.MinFunc(removed, func(a, b *HostState) int { return int(a.Version) - int(b.Version) })
		c.hostStates.Delete(earliest)
	}
}
