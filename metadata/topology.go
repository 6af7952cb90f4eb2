package metadata

import (
	"cmp"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// Topology says which backend hosts hold the slots, and which frontends and balancers there are, as one metadata host
// sees it.
type Topology struct {
	// Version increases when a host registers or changes its address, and when slots are assigned. Within one cell, the
	// topology with the higher version has the newer members and addresses. Leaders and liveness change without a new
	// version.
	Version uint64
	// Latest is the highest catalog version that the responding metadata host knows. The settings of no queue have a
	// higher version. Latest is 0 if the host knows no leader, and the topology may then be stale. See also
	// LatestUnknown.
	Latest uint64
	// Level is the cluster's feature level (package level), which every host supports. The slots reach it within a
	// second or two.
	Level int
	// Slots has the slots in order of their numbers. It is empty until slots are assigned. Slots of a cell that has not
	// reported yet have no Members.
	Slots []SlotAssignment
	// Hosts has the registered backend hosts in order of ID, followed by the hosts of other cells.
	Hosts []HostView
	// Edge has the frontends and balancers that the answering metadata host has heard within EdgeKeep. They change without
	// a new version.
	Edge EdgeViews
	// VIPs are the virtual IPs. They have a version of their own.
	VIPs catalog.VIPs
	// Ring maps queues to shards, and is nil if the catalog is not sharded. It has no buckets if metadata hosts forward
	// requests. Responses to heartbeats omit it.
	Ring *catalog.Ring
	// ShardVersions has, for each shard, what Latest is for the root. It is 0 if that is not known at the moment.
	ShardVersions []uint64
	// Cells lists the cells that this topology covers, if there are several or a cell has grown. Version then refers to
	// the first cell.
	Cells []CellView
}

// versionOf returns the version of the part of the topology that has a slot.
func (t *Topology) versionOf(slot uint16) uint64 {
	for i := range t.Cells {
		if cell := &t.Cells[i]; cell.Has(slot) && cell.ID != catalog.FirstCell {
			return cell.Version
		}
	}
	return t.Version
}

// numbers returns the numbers of the slots.
func (t *Topology) numbers() []uint16 {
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
	// Members are the hosts, with their latest registered addresses. The first is preferred as leader when the whole
	// cluster starts. The two newcomers of a slot that grows from one replica to three are only in Replicas.
	Members []replicas.Member
	// Replicas lists the replicas that the hosts must run. A host must stop any other replica of the slot, because such
	// a replica has left the group permanently. During a replacement both the old and the new replica are listed.
	Replicas []replicas.Placed
	// Changed is true if replicas have moved since the slots were assigned. Members then differs from the initial
	// configuration of the slot's raft group.
	Changed bool
	// Leader is the host that leads the slot according to the heartbeat with the highest term, or "" if none is
	// known. It is only a hint.
	Leader string
	// Term is the raft term in which Leader leads, or 0 if no leader is known.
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

// HostView is a registered backend host and how long it has been silent.
type HostView struct {
	ID, Address, Zone string
	// Alive is false if the host has been silent for longer than server.DeadAfter.
	Alive bool
	// AgeMs is the time since the host's last heartbeat in milliseconds. It is -1 if the answering metadata host has
	// received none.
	AgeMs int64
}

// placedMax is the largest number of a slot's replicas while one more joins.
const placedMax = catalog.ReplicasMax + 1

// Fields implements msgpack.Record.
func (t *Topology) Fields(f *msgpack.Fields) {
	sharded := t.Ring != nil || len(t.ShardVersions) > 0
	later := f.Begin(7, len(t.Cells) > 0, sharded, sharded)
	f.Uint64(&t.Version)
	f.Uint64(&t.Latest)
	f.Int(&t.Level)
	msgpack.Records(f, &t.Slots, catalog.SlotNumbersMax)
	msgpack.List(f, &t.Hosts, catalog.CellsMax*catalog.HostsMax, func(f *msgpack.Fields, h *HostView) {
		f.Begin(5)
		f.String(&h.ID, catalog.HostIDBytesMax)
		f.String(&h.Address, catalog.AddressBytesMax)
		f.String(&h.Zone, catalog.ZoneBytesMax)
		f.Bool(&h.Alive)
		f.Int64(&h.AgeMs)
	})
	f.Record(&t.Edge)
	f.Record(&t.VIPs)
	if later > 0 {
		msgpack.Records(f, &t.Cells, catalog.CellsMax)
	}
	if later > 1 {
		msgpack.Optional(f, &t.Ring)
		msgpack.List(f, &t.ShardVersions, catalog.ShardsMax, (*msgpack.Fields).Uint64)
	}
}

// Fields implements msgpack.Record.
func (s *SlotAssignment) Fields(f *msgpack.Fields) {
	f.Begin(6)
	msgpack.Number(f, &s.Slot, catalog.SlotNumbersMax-1)
	msgpack.List(f, &s.Members, placedMax, func(f *msgpack.Fields, m *replicas.Member) {
		f.Begin(2)
		f.String(&m.ID, catalog.HostIDBytesMax)
		f.String(&m.Address, catalog.AddressBytesMax)
	})
	msgpack.List(f, &s.Replicas, placedMax, func(f *msgpack.Fields, r *replicas.Placed) {
		f.Begin(2)
		f.String((*string)(&r.Name), memberNameMax)
		f.Uint64(&r.Incarnation)
	})
	f.Bool(&s.Changed)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
}
