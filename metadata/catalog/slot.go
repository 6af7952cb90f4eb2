package catalog

import (
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// Replica is a slot's replica on a backend host.
type Replica struct {
	HostID string
	// Number is the replica's own, and no other replica ever gets it. It is 0 for a founding replica, with which the slot
	// began.
	Number uint32
	// Incarnation identifies the data folder in which the replica is. If the host comes back with another folder, the
	// replica is lost. It is 0 in slots with which the cell was founded, until they change: a replica then rejoins its
	// group on a new folder.
	Incarnation uint64
}

// same reports whether both are the same replica.
func (r Replica) same(other Replica) bool {
	return r.HostID == other.HostID && r.Number == other.Number
}

// Slot says which hosts hold a slot. A slot of another cell has none. The members of its raft group follow, one at a
// time; package metadata/placement has the steps.
type Slot struct {
	// Replicas are those that the slot has, or had before the present change. The first is preferred as leader.
	Replicas []Replica
	// Add and Remove are the present change: Add shall join the group, and then Remove shall leave it. Either may be
	// missing. If both are, there is no change.
	Add, Remove Replica
	// Second joins together with Add, in a slot that grows from one replica to three.
	Second Replica
	// Changed is set by the first change, forever.
	Changed bool
}

// Changing reports whether a change is under way.
func (s *Slot) Changing() bool { return s.Add != Replica{} || s.Remove != Replica{} }

// Triples reports whether the slot grows from one replica to three.
func (s *Slot) Triples() bool { return s.Second != Replica{} }

// Placed returns all replicas that hosts shall run at present: one that leaves too, until it has left, and one that
// joins.
func (s *Slot) Placed() []Replica {
	if s.Add == (Replica{}) {
		return s.Replicas
	}
	if s.Triples() {
		return append(slices.Clip(s.Replicas), s.Add, s.Second)
	}
	return append(slices.Clip(s.Replicas), s.Add)
}

// On reports whether a host shall run a replica of the slot at present.
func (s *Slot) On(hostID string) bool {
	return slices.ContainsFunc(s.Placed(), func(r Replica) bool { return r.HostID == hostID })
}

// SlotChange is what the commands BeginChange and SettleSlot say about a slot.
type SlotChange struct {
	Slot uint16
	// Add and Remove are the change that shall begin, or the one that is over. Of a replica that shall be made, only the
	// host is given: the catalog draws its number.
	Add, Remove Replica
	// Replicas are those that are members of the slot's group after the change (SettleSlot).
	Replicas []Replica
	// Second is a further replica that shall be made (BeginChange, from feature.Newcomers on).
	Second Replica
}

func (s *SlotChange) validate(kind Kind) error {
	switch {
	case s.Slot >= SlotNumbersMax:
		return fmt.Errorf("slot %d, must be below %d", s.Slot, SlotNumbersMax)
	case kind == KindBeginChange && (s.Add.HostID == "" || s.Add.Number != 0 || len(s.Replicas) != 0):
		return fmt.Errorf("slot %d: a change begins with the host of a replica to add, and nothing else", s.Slot)
	case kind == KindSettleSlot && (len(s.Replicas) == 0 || len(s.Replicas) > ReplicasMax):
		return fmt.Errorf("slot %d: %d replicas are left, must be 1 to %d", s.Slot, len(s.Replicas), ReplicasMax)
	}
	return nil
}

// changeSlot executes the commands about the replicas of a slot.
func (c *Catalog) changeSlot(kind Kind, change *SlotChange) *Result {
	if int(change.Slot) >= len(c.slots) || len(c.slots[change.Slot].Replicas) == 0 {
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("there is no slot %d", change.Slot)}
	}
	next := c.slots[change.Slot]
	next.Replicas = slices.Clone(next.Replicas)
	var refusal *Result
	if kind == KindBeginChange {
		refusal = c.beginChange(&next, change)
	} else {
		refusal = next.settle(change)
	}
	if refusal != nil {
		return refusal
	}
	c.slots = slices.Clone(c.slots) // snapshots have the present ones
	c.slots[change.Slot] = next
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// beginChange decides that a replica shall be added, and which one it replaces, if any.
func (c *Catalog) beginChange(s *Slot, change *SlotChange) (refusal *Result) {
	host, known := c.Host(change.Add.HostID)
	leaves := slices.IndexFunc(s.Replicas, change.Remove.same)
	switch {
	case s.Changing():
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d is changing already", change.Slot)}
	case !known:
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("slot %d: host %q is not registered", change.Slot,
			change.Add.HostID)}
	case change.Remove != Replica{} && leaves < 0:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has no such replica on %s", change.Slot,
			change.Remove.HostID)}
	case s.On(host.ID) && change.Remove.HostID != host.ID:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has a replica on %s", change.Slot, host.ID)}
	}
	second, known := c.Host(change.Second.HostID)
	triples := change.Second != Replica{}
	if triples && (!known || second.ID == host.ID || s.On(second.ID) || len(s.Replicas) != 1 || leaves >= 0) {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d cannot grow from one replica to three with %s and %s",
			change.Slot, host.ID, change.Second.HostID)}
	}
	if !s.Changed {
		s.Changed = true
		for i := range s.Replicas {
			if of, ok := c.Host(s.Replicas[i].HostID); ok && s.Replicas[i].Incarnation == 0 {
				s.Replicas[i].Incarnation = of.Incarnation
			}
		}
	}
	c.lastReplica = max(c.lastReplica+1, replicas.FirstAdded(uint16(c.assignment().first())))
	s.Add = Replica{HostID: host.ID, Number: c.lastReplica, Incarnation: host.Incarnation}
	if triples {
		c.lastReplica++
		s.Second = Replica{HostID: second.ID, Number: c.lastReplica, Incarnation: second.Incarnation}
	}
	if leaves >= 0 {
		s.Remove = s.Replicas[leaves]
	}
	return nil
}

// settle takes over the members that the slot's group has, and ends the change. All others have left the group
// permanently.
func (s *Slot) settle(change *SlotChange) (refusal *Result) {
	if !s.Add.same(change.Add) || !s.Remove.same(change.Remove) {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has another change by now", change.Slot)}
	}
	var left []Replica
	stays := func(r Replica) bool { return slices.ContainsFunc(change.Replicas, r.same) }
	joined := s.Add != Replica{} && stays(s.Add)
	for _, r := range s.Replicas {
		switch {
		case stays(r):
			left = append(left, r)
		case joined && r.same(s.Remove):
			left, joined = append(left, s.Add), false // in its place, so that the preferred leaders stay spread
		}
	}
	if joined {
		left = append(left, s.Add)
	}
	if s.Triples() && stays(s.Second) {
		left = append(left, s.Second)
	}
	if len(left) != len(change.Replicas) {
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("slot %d never had all of the replicas %v", change.Slot,
			change.Replicas)}
	}
	s.Replicas, s.Add, s.Remove, s.Second = left, Replica{}, Replica{}, Replica{}
	return nil
}

// Fields implements msgpack.Record.
func (r *Replica) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.String(&r.HostID, HostIDBytesMax)
	msgpack.Number(f, &r.Number, math.MaxUint32)
	f.Uint64(&r.Incarnation)
}

// Fields implements msgpack.Record.
func (s *SlotChange) Fields(f *msgpack.Fields) {
	later := f.Begin(4, s.Second != Replica{})
	msgpack.Number(f, &s.Slot, math.MaxUint16)
	f.Record(&s.Add)
	f.Record(&s.Remove)
	msgpack.Records(f, &s.Replicas, ReplicasMax)
	if later > 0 {
		f.Record(&s.Second)
	}
}
