package catalog

import (
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// A slot is a Raft group of backend hosts that stores partitions of many queues. This file records which hosts hold the
// replicas of each slot. A membership change has three steps:
//
//  1. BeginChange records the replica to add, and the replica to remove, if any.
//  2. The slot's Raft group changes its configuration, one member at a time (package metadata/placement).
//  3. SettleSlot records the members that the group then has, and ends the change.

// Replica is a slot's replica on a backend host.
type Replica struct {
	HostID string
	// Number is 0 for the initial replicas of a slot. Each replica that is added later gets a number that is never reused.
	Number uint32
	// Incarnation identifies the data directory that holds the replica. If the host comes back with a different directory,
	// the replica is lost.
	//
	// 0 means that the replica is not bound to a directory yet, so it can rejoin its Raft group with a new one. The slots
	// that are created when a cell (a group of backend hosts) is bootstrapped start with 0. A slot's first membership
	// change binds its replicas.
	Incarnation uint64
}

// same reports whether r and other identify the same replica. It ignores Incarnation.
func (r Replica) same(other Replica) bool {
	return r.HostID == other.HostID && r.Number == other.Number
}

// Slot says which hosts hold a slot. It has no replicas if the slot belongs to another cell.
type Slot struct {
	// Replicas are the members of the slot, as they were before any change in progress. The first is the preferred leader.
	Replicas []Replica
	// Add and Remove are the change in progress: Add joins the Raft group, and then Remove leaves it. Remove is zero if
	// the slot only grows. Both are zero if no change is in progress.
	Add, Remove Replica
	// SecondAdd joins together with Add, in a slot that grows from one replica to three.
	SecondAdd Replica
	// Changed is set by the first membership change, and is never cleared.
	Changed bool
}

// Changing reports whether a membership change is in progress.
func (s *Slot) Changing() bool { return s.Add != Replica{} || s.Remove != Replica{} }

// GrowsToThree reports whether the slot grows from one replica to three.
func (s *Slot) GrowsToThree() bool { return s.SecondAdd != Replica{} }

// Placed returns all replicas that hosts must run now. During a change, these include both the joining and the leaving
// replica. The result must not be changed.
func (s *Slot) Placed() []Replica {
	if s.Add == (Replica{}) {
		return s.Replicas
	}
	if s.GrowsToThree() {
		return append(slices.Clip(s.Replicas), s.Add, s.SecondAdd)
	}
	return append(slices.Clip(s.Replicas), s.Add)
}

// HasReplicaOn reports whether a host must run a replica of the slot now.
func (s *Slot) HasReplicaOn(hostID string) bool {
	return slices.ContainsFunc(s.Placed(), func(r Replica) bool { return r.HostID == hostID })
}

// SlotChange is the argument of the commands BeginChange and SettleSlot.
type SlotChange struct {
	Slot uint16
	// Add and Remove are the change that begins or has ended. In BeginChange, Add has only a HostID, and the catalog
	// assigns its Number.
	Add, Remove Replica
	// Replicas are the members of the slot's Raft group after the change (SettleSlot).
	Replicas []Replica
	// SecondAdd is a further replica to add, so that a slot grows from one replica to three. Only BeginChange uses it.
	SecondAdd Replica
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

// changeSlot executes BeginChange or SettleSlot.
func (c *Catalog) changeSlot(kind Kind, change *SlotChange) *Result {
	if !c.isAssigned(int(change.Slot)) {
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("there is no slot %d", change.Slot)}
	}
	next := c.slots[change.Slot]
	next.Replicas = slices.Clone(next.Replicas)
	var rejection *Result
	if kind == KindBeginChange {
		rejection = c.beginChange(&next, change)
	} else {
		rejection = next.settle(change)
	}
	if rejection != nil {
		return rejection
	}
	c.slots = slices.Clone(c.slots) // snapshots share the old slice
	c.slots[change.Slot] = next
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// beginChange records in s the replica to add, and the replica that it replaces, if any. It returns a rejection or nil.
func (c *Catalog) beginChange(s *Slot, change *SlotChange) (rejection *Result) {
	host, known := c.Host(change.Add.HostID)
	removeIndex := slices.IndexFunc(s.Replicas, change.Remove.same)
	switch {
	case s.Changing():
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d is changing already", change.Slot)}
	case !known:
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("slot %d: host %q is not registered", change.Slot,
			change.Add.HostID)}
	case change.Remove != Replica{} && removeIndex < 0:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has no such replica on %s", change.Slot,
			change.Remove.HostID)}
	case s.HasReplicaOn(host.ID) && change.Remove.HostID != host.ID: // a host may only replace its own replica
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has a replica on %s", change.Slot, host.ID)}
	}
	second, secondKnown := c.Host(change.SecondAdd.HostID)
	growsToThree := change.SecondAdd != Replica{}
	if growsToThree {
		secondIsNew := secondKnown && second.ID != host.ID && !s.HasReplicaOn(second.ID)
		keepsOnlyReplica := len(s.Replicas) == 1 && removeIndex < 0
		if !secondIsNew || !keepsOnlyReplica {
			return rejected(Conflict, "slot %d cannot grow from one replica to three with %s and %s", change.Slot, host.ID,
				change.SecondAdd.HostID)
		}
	}

	if !s.Changed { // this is the slot's first change
		s.Changed = true
		c.bindReplicas(s)
	}

	// Each cell has its own range of replica numbers, which depends on the cell's first slot.
	firstNumber := replicas.FirstAdded(uint16(c.assignment().firstSlot()))
	c.lastReplicaNumber = max(c.lastReplicaNumber+1, firstNumber)
	s.Add = Replica{HostID: host.ID, Number: c.lastReplicaNumber, Incarnation: host.Incarnation}
	if growsToThree {
		c.lastReplicaNumber++
		s.SecondAdd = Replica{HostID: second.ID, Number: c.lastReplicaNumber, Incarnation: second.Incarnation}
	}
	if removeIndex >= 0 {
		s.Remove = s.Replicas[removeIndex]
	}
	return nil
}

// bindReplicas binds the replicas that have no Incarnation yet to the data directories that their hosts have now.
func (c *Catalog) bindReplicas(s *Slot) {
	for i := range s.Replicas {
		r := &s.Replicas[i]
		if host, ok := c.Host(r.HostID); ok && r.Incarnation == 0 {
			r.Incarnation = host.Incarnation
		}
	}
}

// settle ends the change in progress, and records the members that the slot's Raft group now has. All other replicas
// have left the group permanently. It returns a rejection or nil.
func (s *Slot) settle(change *SlotChange) (rejection *Result) {
	if !s.Add.same(change.Add) || !s.Remove.same(change.Remove) {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("slot %d has another change by now", change.Slot)}
	}

	var members []Replica
	isMember := func(r Replica) bool { return slices.ContainsFunc(change.Replicas, r.same) }
	// change.Replicas only says which replicas are members. Their records and their order come from s. If the Raft group
	// has abandoned the change, then s.Add is not a member.
	mustInsertAdd := s.Add != Replica{} && isMember(s.Add)
	for _, r := range s.Replicas {
		switch {
		case isMember(r):
			members = append(members, r)
		case mustInsertAdd && r.same(s.Remove):
			// The new replica takes the position of the removed one, so that the preferred leaders stay balanced.
			members = append(members, s.Add)
			mustInsertAdd = false
		}
	}
	if mustInsertAdd {
		members = append(members, s.Add)
	}
	if s.GrowsToThree() && isMember(s.SecondAdd) {
		members = append(members, s.SecondAdd)
	}
	if len(members) != len(change.Replicas) {
		return &Result{Code: BadCommand, Detail: fmt.Sprintf("slot %d never had all of the replicas %v", change.Slot,
			change.Replicas)}
	}

	s.Replicas = members
	s.Add = Replica{}
	s.Remove = Replica{}
	s.SecondAdd = Replica{}
	return nil
}

// Fields implements msgpack.Record.
func (r *Replica) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.String(&r.HostID, HostIDBytesMax)
	f.Number(&r.Number, math.MaxUint32)
	f.Uint64(&r.Incarnation)
}

// Fields implements msgpack.Record.
func (s *SlotChange) Fields(f *msgpack.Fields) {
	optional := f.Begin(4, s.SecondAdd != Replica{})
	f.Number(&s.Slot, math.MaxUint16)
	f.Record(&s.Add)
	f.Record(&s.Remove)
	f.Records(&s.Replicas, ReplicasMax)
	if optional > 0 {
		f.Record(&s.SecondAdd)
	}
}
