package metadata

import (
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// Status is the state of the metadata hosts and of the backend cluster, for operators. It combines what each metadata
// host sees, so it is not linearizable.
type Status struct {
	// AnsweredBy is the metadata host that described the backend. It is the leader if that answered.
	AnsweredBy string
	// ExpectBackends is how many backend hosts must register before slots are assigned.
	ExpectBackends int
	// Queues is the number of queues.
	Queues int
	// Level is the cluster's feature level (package level). LevelNote says when the level will rise, or what blocks the
	// rise. It is "" if no host supports a higher level.
	Level     int
	LevelNote string
	// Members are the metadata hosts in the order in which they are configured.
	Members []MemberStatus
	// Backends are the backend hosts in order of id. They include hosts that send heartbeats but are not accepted.
	Backends []BackendStatus
	// Slots are the slots in order. The list is empty until slots are assigned.
	Slots []SlotStatus
	// Placement describes, for display, the moves between backend hosts and their obstacles.
	Placement []string
	// Edge has the frontends and balancers that the answering metadata host has heard within EdgeKeep.
	Edge EdgeViews
	// VIPs are the virtual IPs.
	VIPs catalog.VIPs
	// Problems are the problems of the cluster that the answering metadata host sees; see package metadata/server.
	Problems hoststatus.Problems
	// Cells are the cells, if there are several. A metadata host describes Backends and Slots of the first one, and
	// Client.Status adds the others.
	Cells []CellStatus
	// BackupMs is when the newest restorable backup began, in ms since 1970. It is 0 if there is none.
	BackupMs int64
	// BackupDestinations has the current reports about the destinations of dated backups.
	BackupDestinations []BackupDestination
}

// BackendsMax is the largest number of Status.Backends. It has room for all registered hosts, and for twice as many
// others that send heartbeats.
const BackendsMax = 3 * catalog.HostsMax

// MemberStatus is one metadata host.
type MemberStatus struct {
	ID, Address string
	// Reachable is false if the host did not answer. Error then says why.
	Reachable bool
	Error     string
	// StartedMs is when the host started, in ms since 1970.
	StartedMs int64
	// Group is the state of the host's replica of the catalog: role, term, indexes, and on the leader the followers.
	Group  replicas.Status
	Vitals hoststatus.Vitals
	// Shards has the same for the host's replicas of shards.
	Shards []replicas.Status
	// Zone is the data center of the host, or "" if the host was not told.
	Zone string
}

// BackendStatus is one backend host.
type BackendStatus struct {
	Host      catalog.Host
	PID       int
	StartedMs int64
	// AgeMs is the time since the host's last heartbeat in milliseconds, or -1 if there was none. Alive is false if
	// that time is longer than server.DeadAfter.
	AgeMs        int64
	Alive        bool
	Registration RegistrationState
	// Message says why a host is refused.
	Message string
	// State is what an operator has decided about the host. Obstacle says why a drained host may not be stopped yet, or
	// what a leaving one still holds.
	State    catalog.State
	Obstacle string
	// Reached is the number of the last frame in the host's journal that the catalog knows to be durable; see
	// catalog.Process.
	Reached uint64
	// Problems are the problems in the host's last heartbeat. They are left out if the host is not alive.
	Problems hoststatus.Problems
	// Vitals come from the last heartbeat, even if the host is not alive.
	Vitals hoststatus.Vitals
}

// SlotStatus is one slot.
type SlotStatus struct {
	Slot uint16
	// Leader and Term are as in SlotAssignment.
	Leader string
	Term   uint64
	// Partitions is the number of queue partitions placed in the slot.
	Partitions int
	// Changing is true while a replica joins or leaves the slot. Replicas has them all.
	Changing bool
	Replicas []ReplicaStatus
}

// ReplicaStatus is the state of a slot's replica on one host, as in the host's last heartbeat.
type ReplicaStatus struct {
	HostID string
	// Heard is false if the host's last heartbeat is too old or did not have the slot. The fields below are then
	// zero.
	Heard bool
	Group replicas.Status
	// Lag is how many log entries the replica lacks. It is known only while heartbeats come from the slot's leader
	// too.
	Lag uint64
}

// Disagreement returns a sentence that says how replicas of the slot differ, or "" if they do not. See
// replicas.Disagreement.
func (s *SlotStatus) Disagreement() string {
	heard := make([]replicas.Status, 0, len(s.Replicas))
	for i := range s.Replicas {
		if s.Replicas[i].Heard {
			heard = append(heard, s.Replicas[i].Group)
		}
	}
	return replicas.Disagreement(heard)
}

// Disagreement returns a sentence that says how the metadata hosts' replicas of the catalog differ, or "" if they do
// not.
func (s *Status) Disagreement() string {
	for _, group := range groupsOf(s.Members) {
		if difference := replicas.Disagreement(group); difference != "" {
			return difference
		}
	}
	return ""
}

// Fields implements msgpack.Record.
func (s *Status) Fields(f *msgpack.Fields) {
	later := f.Begin(12, len(s.Cells) > 0, s.BackupMs != 0 && f.ReaderKnows(feature.CatalogBackups),
		len(s.BackupDestinations) > 0 && f.ReaderKnows(feature.BackupReports))
	f.String(&s.AnsweredBy, catalog.HostIDBytesMax)
	f.Int(&s.ExpectBackends)
	f.Int(&s.Queues)
	f.Int(&s.Level)
	f.Cut(s.levelNoteFor(f), messageBytesMax)
	msgpack.Records(f, &s.Members, catalog.ReplicasMax)
	msgpack.Records(f, &s.Backends, BackendsMax)
	msgpack.Records(f, &s.Slots, catalog.SlotsMax)
	msgpack.Strings(f, &s.Placement, 1+catalog.HostsMax+catalog.SlotsMax+catalog.MigrationsMax+catalog.CellsMax,
		messageBytesMax)
	f.Record(&s.Edge)
	f.Record(&s.VIPs)
	f.Record(&s.Problems)
	if later > 0 {
		msgpack.Records(f, &s.Cells, catalog.CellsMax)
	}
	if later > 1 {
		f.Int64(&s.BackupMs)
	}
	if later > 2 {
		msgpack.Records(f, &s.BackupDestinations, catalog.BackupReportsMax)
	}
}

// levelNoteFor returns LevelNote, which every release prints. It adds the problems that the reader does not know.
func (s *Status) levelNoteFor(f *msgpack.Fields) *string {
	var unknown []string
	add := func(problems hoststatus.Problems) {
		for _, p := range problems {
			if !f.ReaderKnows(p.Code.Level()) && !slices.Contains(unknown, string(p.Code)) {
				unknown = append(unknown, string(p.Code))
			}
		}
	}
	add(s.Problems)
	for i := range s.Backends {
		add(s.Backends[i].Problems)
	}
	for i := range s.Edge {
		add(s.Edge[i].Problems)
	}
	if len(unknown) == 0 {
		return &s.LevelNote
	}
	return new(strings.TrimSpace(s.LevelNote + "\nthis program is too old to explain " + strings.Join(unknown, ", ") +
		": use the version that the hosts run"))
}

// Fields implements msgpack.Record.
func (m *MemberStatus) Fields(f *msgpack.Fields) {
	later := f.Begin(7, len(m.Shards) > 0, m.Zone != "" && f.ReaderKnows(feature.WholeCopies))
	f.String(&m.ID, catalog.HostIDBytesMax)
	f.String(&m.Address, catalog.AddressBytesMax)
	f.Bool(&m.Reachable)
	f.String(&m.Error, messageBytesMax)
	f.Int64(&m.StartedMs)
	replicaStatusFields(f, &m.Group)
	f.Record(&m.Vitals)
	if later > 0 {
		msgpack.List(f, &m.Shards, catalog.ShardsMax, replicaStatusFields)
	}
	if later > 1 {
		f.Cut(&m.Zone, catalog.ZoneBytesMax)
	}
}

// Fields implements msgpack.Record.
func (b *BackendStatus) Fields(f *msgpack.Fields) {
	f.Begin(12)
	f.Record(&b.Host)
	f.Int(&b.PID)
	f.Int64(&b.StartedMs)
	f.Int64(&b.AgeMs)
	f.Bool(&b.Alive)
	msgpack.Number(f, &b.Registration, uint64(registrationStateMax))
	f.String(&b.Message, messageBytesMax)
	msgpack.Number(f, &b.State, uint64(catalog.Removed))
	f.String(&b.Obstacle, messageBytesMax)
	f.Uint64(&b.Reached)
	f.Record(&b.Problems)
	f.Record(&b.Vitals)
}

// Fields implements msgpack.Record.
func (s *SlotStatus) Fields(f *msgpack.Fields) {
	f.Begin(6)
	msgpack.Number(f, &s.Slot, catalog.SlotNumbersMax-1)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
	f.Int(&s.Partitions)
	f.Bool(&s.Changing)
	msgpack.List(f, &s.Replicas, placedMax, func(f *msgpack.Fields, replica *ReplicaStatus) {
		f.Begin(4)
		f.String(&replica.HostID, catalog.HostIDBytesMax)
		f.Bool(&replica.Heard)
		replicaStatusFields(f, &replica.Group)
		f.Uint64(&replica.Lag)
	})
}
