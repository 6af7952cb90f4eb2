package metadata

import (
	"cmp"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// This file defines the Topology, the map of the cluster that frontends, balancers and backend hosts get from the
// metadata hosts. A slot is a Raft group of backend hosts that stores partitions of many queues. A large installation
// has several cells (groups of backend hosts with their own slots), or splits its catalog of queues into a root and
// shards.

// Topology says which backend hosts hold the slots, and which frontends and balancers there are, as one metadata host
// sees it.
type Topology struct {
	// Version increases when a host registers or changes its address, and when slots are assigned. Within one cell, the
	// topology with the higher version has the newer members and addresses. Leaders and liveness change without a new
	// version.
	Version uint64
	// Latest is the highest version of the catalog that the responding host knows. So no queue's settings have a higher
	// version.
	//
	// Two values are special. 0 means that the host knows no leader, so the topology may be stale. LatestUnknown comes
	// only from a manager, a host that keeps the hosts and slots of a cell other than the first. It means that the manager
	// has not heard from the metadata hosts for a while.
	Latest uint64
	// Level is the cluster's feature level: the protocol version that every host supports. The slots adopt it within a
	// second or two.
	Level int
	// Slots has the slots, sorted by number. It is empty until slots are assigned. The slots of a cell that has not
	// reported yet have no Members.
	Slots []SlotAssignment
	// Hosts has the registered backend hosts, sorted by ID, followed by the hosts of other cells.
	Hosts []HostView
	// Edge has the frontends and balancers that have recently (within EdgeKeep) sent a heartbeat to the responding host.
	// The list changes without a new Version.
	Edge EdgeViews
	// VIPs are the virtual IPs of the balancers. They have their own version.
	VIPs catalog.VIPs
	// Ring maps queues to shards. It is nil if the catalog is not sharded, and in responses to heartbeats. It is an empty
	// ring if clients need not choose a shard, because the metadata hosts forward their requests.
	Ring *catalog.Ring
	// ShardVersions[i] is the highest known version of shard i+1, as Latest is for the root. It is 0 if unknown.
	ShardVersions []uint64
	// Cells lists the cells that this topology covers. It is empty if the installation has only its first cell, with the
	// initial slots. The first cell's version is the field Version above. Every other cell has its own version in this
	// list.
	Cells []CellView
}

// versionOf returns the version that applies to a slot: that of the slot's cell.
func (t *Topology) versionOf(slot uint16) uint64 {
	for i := range t.Cells {
		if cell := &t.Cells[i]; cell.Has(slot) && cell.ID != catalog.FirstCell {
			return cell.Version
		}
	}
	return t.Version
}

// slotNumbers returns the numbers of the slots.
func (t *Topology) slotNumbers() []uint16 {
	numbers := make([]uint16, len(t.Slots))
	for i := range t.Slots {
		numbers[i] = t.Slots[i].Slot
	}
	return numbers
}

// Slot returns a slot by its number, or nil.
func (t *Topology) Slot(number uint16) *SlotAssignment {
	i, ok := slices.BinarySearchFunc(t.Slots, number, func(s SlotAssignment, number uint16) int {
		return cmp.Compare(s.Slot, number)
	})
	if !ok {
		return nil
	}
	return &t.Slots[i]
}

// SlotAssignment says which backend hosts hold a slot.
type SlotAssignment struct {
	Slot uint16
	// Members are the hosts, with their latest registered addresses. The first is the preferred leader when the whole
	// cluster starts. While a slot grows from one replica to three, the two new hosts are listed only in Replicas.
	Members []replicas.Member
	// Replicas lists the replicas that the hosts must run. A host must stop any other replica of the slot, because such
	// a replica has left the group permanently. During a replacement both the old and the new replica are listed.
	Replicas []replicas.Placed
	// Changed is true if the slot's membership has changed since the slots were assigned. Members may then differ from the
	// configuration with which the Raft group was bootstrapped.
	Changed bool
	// Leader is the host that leads the slot according to the heartbeat with the highest term, or "" if none is
	// known. It is only a hint.
	Leader string
	// Term is the Raft term in which Leader leads, or 0 if no leader is known.
	Term uint64
}

// LeaderAddress returns the address of the slot's leader. ok is false if no leader is known.
func (s *SlotAssignment) LeaderAddress() (address string, ok bool) {
	for _, m := range s.Members {
		if m.ID == s.Leader && s.Leader != "" {
			return m.Address, true
		}
	}
	return "", false
}

// HostView is a registered backend host, with the age of its last heartbeat.
type HostView struct {
	ID, Address, Zone string
	// Alive is false if the host has been silent for longer than server.DeadAfter.
	Alive bool
	// AgeMs is the time since the host's last heartbeat in milliseconds. It is -1 if the responding metadata host has
	// received none.
	AgeMs int64
}

// placedMax bounds the replicas of a slot during a membership change, when it has one more than usual.
const placedMax = catalog.ReplicasMax + 1

// Fields implements msgpack.Record.
func (t *Topology) Fields(f *msgpack.Fields) {
	sharded := t.Ring != nil || len(t.ShardVersions) > 0
	// There are seven fixed fields. The optional ones are Cells, Ring and ShardVersions.
	optional := f.Begin(7, len(t.Cells) > 0, sharded, sharded)
	f.Uint64(&t.Version)
	f.Uint64(&t.Latest)
	f.Int(&t.Level)
	f.Records(&t.Slots, catalog.SlotNumbersMax)
	f.List(&t.Hosts, catalog.CellsMax*catalog.HostsMax, func(f *msgpack.Fields, h *HostView) {
		f.Begin(5)
		f.String(&h.ID, catalog.HostIDBytesMax)
		f.String(&h.Address, catalog.AddressBytesMax)
		f.String(&h.Zone, catalog.ZoneBytesMax)
		f.Bool(&h.Alive)
		f.Int64(&h.AgeMs)
	})
	f.Record(&t.Edge)
	f.Record(&t.VIPs)
	if optional > 0 {
		f.Records(&t.Cells, catalog.CellsMax)
	}
	if optional > 1 {
		f.Optional(&t.Ring)
		f.List(&t.ShardVersions, catalog.ShardsMax, (*msgpack.Fields).Uint64)
	}
}

// Fields implements msgpack.Record.
func (s *SlotAssignment) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Number(&s.Slot, catalog.SlotNumbersMax-1)
	f.List(&s.Members, placedMax, func(f *msgpack.Fields, m *replicas.Member) {
		f.Begin(2)
		f.String(&m.ID, catalog.HostIDBytesMax)
		f.String(&m.Address, catalog.AddressBytesMax)
	})
	f.List(&s.Replicas, placedMax, func(f *msgpack.Fields, r *replicas.Placed) {
		f.Begin(2)
		f.String((*string)(&r.Name), memberNameMax)
		f.Uint64(&r.Incarnation)
	})
	f.Bool(&s.Changed)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
}
