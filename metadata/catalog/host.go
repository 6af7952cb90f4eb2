package catalog

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// This file has the records that describe the backend cluster: the registration of a host, and the initial assignment
// of slots to hosts. A slot is a Raft group that stores partitions of many queues. A cell is a group of hosts with its
// own slots; most installations have one cell.

// Limits of a cluster.
const (
	// HostsMax is the largest number of backend hosts.
	HostsMax = 256
	// SlotsMax is the largest number of slots in a cell. The number is small because even idle Raft groups send RPCs.
	SlotsMax = 64
	// ReplicasMax is the largest number of hosts that hold one slot.
	ReplicasMax = 7
	// HostIDBytesMax, AddressBytesMax and ZoneBytesMax bound the strings in a host's registration.
	HostIDBytesMax  = 128
	AddressBytesMax = 256
	ZoneBytesMax    = 128
)

// Host is a backend host that has registered. Records are immutable.
type Host struct {
	// ID identifies the host forever.
	ID string
	// Incarnation identifies the host's data directory. It is a random number that was written into the directory at its
	// creation. A host that comes back with a different incarnation has lost its Raft votes and log, and must not count as
	// the old host.
	Incarnation uint64
	// RejoinMs is set only if the data directory was created to replace a lost one (node/replication/rejoin.go). It is the
	// creation time by the host's clock, in milliseconds since 1970. Only a directory with a later RejoinMs can replace
	// the registered one, so a replaced directory is never accepted again.
	RejoinMs int64
	// Address is where the host serves RPCs.
	Address string
	// Zone is the data center of the host according to its configuration. It may be empty.
	Zone string
}

// Fields implements msgpack.Record.
func (h *Host) Fields(f *msgpack.Fields) {
	optional := f.Begin(4, h.RejoinMs != 0)
	f.String(&h.ID, HostIDBytesMax)
	f.Uint64(&h.Incarnation)
	f.String(&h.Address, AddressBytesMax)
	f.String(&h.Zone, ZoneBytesMax)
	if optional > 0 {
		f.Int64(&h.RejoinMs)
	}
}

// Assignment has the initial hosts of each slot: Assignment[s] lists the host IDs of slot s, with the preferred leader
// first. An assignment is for one cell, but slot numbers count across all cells. So the list is empty if slot s belongs
// to another cell. Later membership changes are recorded in Slot.
type Assignment [][]string

// firstSlot returns the number of the first slot that has hosts, or 0 if there is none.
func (a Assignment) firstSlot() int {
	return max(0, slices.IndexFunc(a, func(hosts []string) bool { return len(hosts) > 0 }))
}

// equal reports whether a and b have the same hosts in the same order.
func (a Assignment) equal(b Assignment) bool {
	return slices.EqualFunc(a, b, func(x, y []string) bool { return slices.Equal(x, y) })
}

// Fields implements msgpack.Record, as a list of lists.
func (a *Assignment) Fields(f *msgpack.Fields) {
	f.List(a, SlotNumbersMax, func(f *msgpack.Fields, hosts *[]string) {
		f.Strings(hosts, ReplicasMax, HostIDBytesMax)
	})
}

func (h *Host) validate() error {
	switch {
	case h.ID == "" || len(h.ID) > HostIDBytesMax:
		return fmt.Errorf("host id of %d bytes, must have 1 to %d", len(h.ID), HostIDBytesMax)
	case h.Incarnation == 0:
		return fmt.Errorf("host %s: incarnation must not be 0", h.ID)
	case h.Address == "" || len(h.Address) > AddressBytesMax:
		return fmt.Errorf("host %s: address of %d bytes, must have 1 to %d", h.ID, len(h.Address), AddressBytesMax)
	case h.RejoinMs < 0:
		return fmt.Errorf("host %s: data directory made at %d ms, must not be before 1970", h.ID, h.RejoinMs)
	case len(h.Zone) > ZoneBytesMax:
		return fmt.Errorf("host %s: zone of %d bytes, at most %d", h.ID, len(h.Zone), ZoneBytesMax)
	}
	return nil
}

func (a Assignment) validate() error {
	slotsOfCell := 0
	for slot, members := range a {
		if len(members) == 0 && slot < len(a)-1 {
			continue // a slot of another cell; only the last slot must belong to this cell
		}
		slotsOfCell++
		if len(members) < 1 || len(members) > ReplicasMax {
			return fmt.Errorf("slot %d has %d hosts, must be 1 to %d", slot, len(members), ReplicasMax)
		}
		seen := make(map[string]bool, len(members))
		for _, id := range members {
			if id == "" || seen[id] {
				return fmt.Errorf("slot %d: host id %q is empty or given twice", slot, id)
			}
			seen[id] = true
		}
	}
	if slotsOfCell < 1 || slotsOfCell > SlotsMax {
		return fmt.Errorf("assignment of %d slots, must be 1 to %d", slotsOfCell, SlotsMax)
	}
	return nil
}
