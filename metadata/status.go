package metadata

import (
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// This file defines the Status of a cluster, which "chasqui status" and the web console show. clientstatus.go collects
// it.
//
// A slot is a Raft group of backend hosts that stores partitions of many queues. A cell is a group of backend hosts
// with its own slots; most installations have one. The feature level is the protocol version on which all hosts agree.

// Status is the state of the metadata hosts and of the backend cluster, for operators. It combines what each metadata
// host sees, so it is not linearizable.
type Status struct {
	// AnsweredBy is the metadata host whose view of the backend hosts is shown. It is the leader, if the leader has
	// responded.
	AnsweredBy string
	// ExpectBackends is how many backend hosts must register before slots are assigned.
	ExpectBackends int
	// Queues is the number of queues.
	Queues int
	// Level is the cluster's feature level. LevelNote says when the level will rise, or what prevents that. It is "" if no
	// host supports a higher level.
	Level     int
	LevelNote string
	// Members are the metadata hosts in the order in which they are configured.
	Members []MemberStatus
	// Backends are the backend hosts, sorted by ID. They include hosts that send heartbeats but are not accepted.
	Backends []BackendStatus
	// Slots are the slots in order. The list is empty until slots are assigned.
	Slots []SlotStatus
	// Placement has sentences for operators about data that moves between backend hosts, and about moves that are blocked.
	Placement []string
	// Edge has the frontends and balancers from which AnsweredBy has received a heartbeat within EdgeKeep.
	Edge EdgeViews
	// VIPs are the virtual IPs.
	VIPs catalog.VIPs
	// Problems are the cluster-wide problems that AnsweredBy sees; see package metadata/server.
	Problems hoststatus.Problems
	// Cells are the cells, if there are several. A metadata host reports only the Backends and Slots of the first cell,
	// and Client.Status adds those of the others.
	Cells []CellStatus
	// BackupMs is when the newest restorable backup began, in ms since 1970. It is 0 if there is none.
	BackupMs int64
	// BackupDestinations has the latest inspection results for the destinations of scheduled backups.
	BackupDestinations []BackupDestination
	// TimeAheadMs is how far tests have advanced the time of the queues and the catalog in "chasqui dev".
	TimeAheadMs int64
}

// BackendsMax bounds Status.Backends. It allows all registered hosts, plus twice as many unregistered hosts that send
// heartbeats.
const BackendsMax = 3 * catalog.HostsMax

// MemberStatus is one metadata host.
type MemberStatus struct {
	ID, Address string
	// Reachable is false if the host did not respond. Error then says why.
	Reachable bool
	Error     string
	// StartedMs is when the host started, in ms since 1970.
	StartedMs int64
	// Group is the state of the host's replica of the catalog: role, term, indexes, and on the leader the followers.
	Group  replicas.Status
	Vitals hoststatus.Vitals
	// Shards has the state of each of the host's replicas of shards, if the catalog is split into shards.
	Shards []replicas.Status
	// Zone is the data center of the host, or "" if none is configured.
	Zone string
	// Problems are the host's own problems. Other hosts send theirs in heartbeats.
	Problems hoststatus.Problems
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
	// Message says why the host's registration is rejected.
	Message string
	// State says whether an operator has drained the host or is removing it. Obstacle says why a drained host cannot be
	// stopped yet, or which replicas a leaving host still holds.
	State    catalog.State
	Obstacle string
	// DurableFrame is the last position in the host's write-ahead log that the catalog knows to be durable; see
	// catalog.Process.
	DurableFrame uint64
	// Problems are the problems in the host's last heartbeat. They are left out if the host is not alive.
	Problems hoststatus.Problems
	// Vitals come from the last heartbeat, even if the host is not alive.
	Vitals hoststatus.Vitals
}

// SlotStatus is one slot.
type SlotStatus struct {
	Slot uint16
	// Leader is the ID of the host that leads the slot according to the heartbeats, or "". Term is its Raft term.
	Leader string
	Term   uint64
	// Partitions is the number of queue partitions placed in the slot.
	Partitions int
	// Changing is true while a replica joins or leaves the slot. Replicas then includes both the old and the new replicas.
	Changing bool
	Replicas []ReplicaStatus
}

// ReplicaStatus is the state of a slot's replica on one host, as in the host's last heartbeat.
type ReplicaStatus struct {
	HostID string
	// Reported is false if the host's last heartbeat is too old, or did not mention the slot. The fields below are then
	// zero.
	Reported bool
	Group    replicas.Status
	// Lag is how many log entries the replica lacks. It is known only while the slot's leader sends heartbeats too.
	Lag uint64
}

// Disagreement returns a sentence that says how the states of the slot's replicas have diverged, or "" if they agree.
// See replicas.Disagreement.
func (s *SlotStatus) Disagreement() string { return replicas.Disagreement(s.reportedReplicas()) }

// Disagreement returns a sentence that says how the replicas of the catalog have diverged, or "" if they agree.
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
	optional := f.Begin(12, len(s.Cells) > 0, s.BackupMs != 0, len(s.BackupDestinations) > 0, s.TimeAheadMs != 0)
	f.String(&s.AnsweredBy, catalog.HostIDBytesMax)
	f.Int(&s.ExpectBackends)
	f.Int(&s.Queues)
	f.Int(&s.Level)
	f.Cut(s.levelNoteFor(f), messageBytesMax)
	f.Records(&s.Members, catalog.ReplicasMax)
	f.Records(&s.Backends, BackendsMax)
	f.Records(&s.Slots, catalog.SlotsMax)
	// Placement has at most one sentence for each host, slot, migration and cell, and one more.
	const placementMax = 1 + catalog.HostsMax + catalog.SlotsMax + catalog.MigrationsMax + catalog.CellsMax
	f.Strings(&s.Placement, placementMax, messageBytesMax)
	f.Record(&s.Edge)
	f.Record(&s.VIPs)
	f.Record(&s.Problems)
	if optional > 0 {
		f.Records(&s.Cells, catalog.CellsMax)
	}
	if optional > 1 {
		f.Int64(&s.BackupMs)
	}
	if optional > 2 {
		f.Records(&s.BackupDestinations, catalog.BackupReportsMax)
	}
	if optional > 3 {
		f.Int64(&s.TimeAheadMs)
	}
}

// levelNoteFor returns the value to encode as LevelNote, or the field to decode it into.
//
// The status may have problems with codes that the reader's release does not know. A warning that lists these codes is
// then appended to the note. It goes there because every release prints LevelNote.
func (s *Status) levelNoteFor(f *msgpack.Fields) *string {
	var unknown []string
	add := func(problems hoststatus.Problems) {
		for _, p := range problems {
			// Level is the feature level that introduced the code.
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
	warning := "this binary is too old to explain " + strings.Join(unknown, ", ") + ": use the version that the hosts run"
	note := strings.TrimSpace(s.LevelNote + "\n" + warning)
	return &note
}

// Fields implements msgpack.Record.
func (m *MemberStatus) Fields(f *msgpack.Fields) {
	optional := f.Begin(7, len(m.Shards) > 0, m.Zone != "", len(m.Problems) > 0)
	f.String(&m.ID, catalog.HostIDBytesMax)
	f.String(&m.Address, catalog.AddressBytesMax)
	f.Bool(&m.Reachable)
	f.String(&m.Error, messageBytesMax)
	f.Int64(&m.StartedMs)
	replicaStatusFields(f, &m.Group)
	f.Record(&m.Vitals)
	if optional > 0 {
		f.List(&m.Shards, catalog.ShardsMax, replicaStatusFields)
	}
	if optional > 1 {
		f.Cut(&m.Zone, catalog.ZoneBytesMax)
	}
	if optional > 2 {
		f.Record(&m.Problems)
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
	f.Number(&b.Registration, uint64(registrationStateMax))
	f.String(&b.Message, messageBytesMax)
	f.Number(&b.State, uint64(catalog.Removed)) // the highest valid value
	f.String(&b.Obstacle, messageBytesMax)
	f.Uint64(&b.DurableFrame)
	f.Record(&b.Problems)
	f.Record(&b.Vitals)
}

// Fields implements msgpack.Record.
func (s *SlotStatus) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Number(&s.Slot, catalog.SlotNumbersMax-1)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
	f.Int(&s.Partitions)
	f.Bool(&s.Changing)
	f.List(&s.Replicas, placedMax, func(f *msgpack.Fields, replica *ReplicaStatus) {
		f.Begin(4)
		f.String(&replica.HostID, catalog.HostIDBytesMax)
		f.Bool(&replica.Reported)
		replicaStatusFields(f, &replica.Group)
		f.Uint64(&replica.Lag)
	})
}
