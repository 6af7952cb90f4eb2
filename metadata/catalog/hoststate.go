package catalog

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// State says what an operator has decided about a backend host.
type State uint8

// The states of hosts. The numbers are part of the command and snapshot formats.
const (
	// Serving is the state of a host without any operator's decision.
	Serving State = 0
	// Drained: the host leads no slot, so that it can be stopped for a while. The state ends with the process that the
	// host has.
	Drained State = 1
	// Leaving: all replicas move away from the host.
	Leaving State = 2
	// Removed: the host is no longer registered, and its data folder is never accepted again.
	Removed State = 3
)

// String returns the state's name, as operators see it.
func (s State) String() string {
	return [...]string{"serving", "drained", "leaving", "removed"}[s]
}

// HostState is what was decided about a host. Records are immutable.
type HostState struct {
	HostID string
	State  State
	// Boot is the process that was drained.
	Boot uint64
	// Incarnation is the data folder that was removed.
	Incarnation uint64
	// Version is the catalog's version at the decision. Of two hosts that are drained, the one with the lower version may
	// be stopped first.
	Version uint64
}

// removedMax is how many removed hosts are remembered. If there are more, the one that was removed first is forgotten.
const removedMax = 1024

// Fields implements msgpack.Record.
func (h *HostState) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.String(&h.HostID, HostIDBytesMax)
	msgpack.Number(f, &h.State, uint64(Removed))
	f.Uint64(&h.Boot)
	f.Uint64(&h.Incarnation)
	f.Uint64(&h.Version)
}

// HostState returns what was decided about a host. A drained host serves again as soon as it has another process.
func (c *Catalog) HostState(id string) HostState {
	decided, ok := c.hostStates.Get(&HostState{HostID: id})
	if !ok {
		return HostState{HostID: id}
	}
	if p, ok := c.Process(id); decided.State == Drained && ok && p.Boot != decided.Boot {
		return HostState{HostID: id}
	}
	return *decided
}

// setHostState executes an operator's decision about a host. It is no error to decide the same again.
func (c *Catalog) setHostState(id string, state State) *Result {
	host, known := c.Host(id)
	present := c.HostState(id).State
	switch {
	case present == state && (known || state == Removed):
		return &Result{}
	case !known:
		return &Result{Code: NoSuchIdentity, Detail: fmt.Sprintf("no backend host is called %s", id)}
	case state == Drained && present == Leaving:
		return &Result{Code: InUse, Detail: fmt.Sprintf("%s is being removed; chasqui host undrain %s stops that", id, id)}
	case state == Leaving || state == Removed:
		if refusal := c.needs(id, state); refusal != "" {
			return &Result{Code: InUse, Detail: refusal}
		}
	}
	c.clusterVersion = c.nextVersion()
	next := &HostState{HostID: id, State: state, Version: c.lastVersion}
	switch state {
	case Serving:
		c.hostStates.Delete(next)
		return &Result{}
	case Drained:
		if p, ok := c.Process(id); ok {
			next.Boot = p.Boot
		}
	case Removed:
		next.Incarnation = host.Incarnation
		c.hosts.Delete(host)
		c.processes.Delete(&Process{HostID: id})
		c.forgetRemoved()
	}
	c.hostStates.ReplaceOrInsert(next)
	return &Result{}
}

// needs returns why the cluster cannot do without a host, or "" if it can. A host can leave if enough others remain,
// and be removed if it holds nothing.
func (c *Catalog) needs(id string, state State) string {
	others := 0
	for _, h := range c.Hosts() {
		if h.ID != id && c.HostState(h.ID).State != Leaving {
			others++
		}
	}
	for slot := range c.slots {
		s := &c.slots[slot]
		if state == Removed && s.On(id) {
			return fmt.Sprintf("%s still holds a replica of slot %d", id, slot)
		}
		if state == Leaving && others < len(s.Replicas) {
			return fmt.Sprintf("each slot has %d replicas, and only %d other hosts are there to take those of %s: let another "+
				"host join first (chasqui host invite)", len(s.Replicas), others, id)
		}
	}
	return ""
}

// forgetRemoved makes room for another removed host.
func (c *Catalog) forgetRemoved() {
	var removed []*HostState
	c.hostStates.Ascend(func(h *HostState) bool {
		if h.State == Removed {
			removed = append(removed, h)
		}
		return true
	})
	if len(removed) >= removedMax {
		c.hostStates.Delete(slices.MinFunc(removed, func(a, b *HostState) int { return int(a.Version) - int(b.Version) }))
	}
}
