package catalog

import (
	"slices"

	"chasqui/node/msgpack"
)

// Limits of a cluster.
const (
	// HostsMax is the largest number of backend hosts.
	HostsMax = 256
	// SlotsMax is the largest number of slots of a cell. Each is a raft group, and even idle groups need RPCs.
	SlotsMax = 64
	// ReplicasMax is the largest number of hosts that hold one slot.
	ReplicasMax = 7
	// HostIDBytesMax, AddressBytesMax and ZoneBytesMax bound the texts of a host's registration.
	HostIDBytesMax  = 128
	AddressBytesMax = 256
	ZoneBytesMax    = 128
)

// Host is a backend host that has registered. Records are immutable.
type Host struct {
	// ID identifies the host forever.
	ID string
	// Incarnation identifies the host's data folder. It is a random number that was written into the folder when it
	// was created. If a host comes back with another one, it has lost its votes and its log, and must not count as
	// the old host.
	Incarnation uint64
	// RejoinMs is set only if the data folder was created to replace a lost one (node/replication/rejoin.go). It is
	// the time of the creation by the host's clock, in milliseconds since 1970. A folder replaces the registered one
	// only if it was created later, so a folder that has been replaced stays refused.
	RejoinMs int64
	// Address is the address on which the host answers RPCs.
	Address string
	// Zone is the data center of the host according to its configuration. It may be empty.
	Zone string
}

// Fields implements msgpack.Record.
func (h *Host) Fields(f *msgpack.Fields) {
	later := f.Begin(4, h.RejoinMs != 0)
	f.String(&h.ID, HostIDBytesMax)
	f.Uint64(&h.Incarnation)
	f.String(&h.Address, AddressBytesMax)
	f.String(&h.Zone, ZoneBytesMax)
	if later > 0 {
		f.Int64(&h.RejoinMs)
	}
}

// Assignment says which hosts hold each slot at first: Assignment[s] has the host ids of slot s. The first host is
// preferred as leader. Later changes are in Slot. Slots of other cells have no hosts.
type Assignment [][]string

// first returns the number of the first slot that has hosts.
func (a Assignment) first() int {
	return max(0, slices.IndexFunc(a, func(hosts []string) bool { return len(hosts) > 0 }))
}

// equal reports whether both assign the same.
func (a Assignment) equal(b Assignment) bool {
	return slices.EqualFunc(a, b, func(x, y []string) bool { return slices.Equal(x, y) })
}

// Fields implements msgpack.Record, as a list of lists.
func (a *Assignment) Fields(f *msgpack.Fields) {
	msgpack.List(f, a, SlotNumbersMax, func(f *msgpack.Fields, hosts *[]string) {
		msgpack.Strings(f, hosts, ReplicasMax, HostIDBytesMax)
	})
}
