package metadata

import (
	"math"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// HeartbeatInfo describes a backend host. The host sends it to every metadata host twice a second.
type HeartbeatInfo struct {
	// Host names the backend host, its data folder, address and zone.
	Host catalog.Host
	// Boot numbers the host's processes; see identity.Folder.
	Boot uint64
	// Reached is the number of the last durable frame of the host's journal.
	Reached uint64
	// PID and StartedMs (ms since 1970) describe its process, for operators.
	PID       int
	StartedMs int64
	// Accepted is true if this process was accepted before. A new process may only be accepted by a metadata host that
	// is sure to know the latest registrations. A lagging host might accept a data folder that has been replaced.
	Accepted bool
	// Groups has the state of every slot's replica on the host. Its Group is the slot's number, and its LastTerm is 0
	// below feature.LastTerms.
	Groups []replicas.Status
	// Problems are the present problems of the host.
	Problems hoststatus.Problems
	Vitals   hoststatus.Vitals
	// ClockMs is the host's wall clock, in ms since 1970. It is 0 below feature.HeartbeatClocks.
	ClockMs int64
}

// RegistrationState is the metadata service's decision about the registration of a backend host.
type RegistrationState uint8

const (
	// RegistrationPending means that the metadata service has not decided yet. The metadata hosts may have no leader, the
	// registration or the replacement of a data folder may be under way, or this metadata host may not be up to date.
	RegistrationPending RegistrationState = 1
	// RegistrationAccepted means that the host is registered.
	RegistrationAccepted RegistrationState = 2
	// RegistrationRefused means that the host's id is registered with another data folder. The host must not serve.
	RegistrationRefused RegistrationState = 3
	// RegistrationOutdated means that the data folder lacks data that the host's latest process stored. Neither this
	// process nor a later one may serve with this folder.
	RegistrationOutdated RegistrationState = 4
)

const registrationStateMax = RegistrationOutdated

// HeartbeatResponse is a metadata host's answer to a heartbeat.
type HeartbeatResponse struct {
	Registration RegistrationState
	// Message explains a refusal to people. Otherwise it is "".
	Message  string
	Topology Topology
}

const (
	roleBytesMax    = 32
	messageBytesMax = 1024
)

// Fields implements msgpack.Record.
func (h *HeartbeatInfo) Fields(f *msgpack.Fields) {
	hasLastTerms := slices.ContainsFunc(h.Groups, func(s replicas.Status) bool { return s.LastTerm != 0 })
	later := f.Begin(9, h.ClockMs != 0, hasLastTerms)
	f.Record(&h.Host)
	f.Uint64(&h.Boot)
	f.Uint64(&h.Reached)
	f.Int(&h.PID)
	f.Int64(&h.StartedMs)
	f.Bool(&h.Accepted)
	msgpack.List(f, &h.Groups, catalog.SlotsMax, replicaStatusFields)
	f.Record(&h.Problems)
	f.Record(&h.Vitals)
	if later > 0 {
		f.Int64(&h.ClockMs)
	}
	if later > 1 { // not in replicaStatusFields, so that the commands of earlier versions can still read a Status
		for i := range f.Len(len(h.Groups), len(h.Groups)) {
			f.Uint64(&h.Groups[i].LastTerm)
		}
	}
}

// Fields implements msgpack.Record.
func (a *HeartbeatResponse) Fields(f *msgpack.Fields) {
	f.Begin(3)
	msgpack.Number(f, &a.Registration, uint64(registrationStateMax))
	f.Cut(&a.Message, messageBytesMax)
	f.Record(&a.Topology)
}

// memberNameMax is a host's id with the longest number of a replica behind it.
const memberNameMax = catalog.HostIDBytesMax + len("#4294967295")

// replicaStatusFields encodes or decodes the status of a replica.
func replicaStatusFields(f *msgpack.Fields, s *replicas.Status) {
	digested := s.Digest.Index != 0
	later := f.Begin(14, digested, digested)
	msgpack.Number(f, &s.Group, math.MaxUint32)
	f.String(&s.Name, catalog.HostIDBytesMax)
	f.String(&s.HostID, catalog.HostIDBytesMax)
	f.String(&s.Role, roleBytesMax)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
	f.Uint64(&s.LastIndex)
	f.Uint64(&s.CommitIndex)
	f.Uint64(&s.AppliedIndex)
	f.Uint64(&s.SnapshotIndex)
	msgpack.Number(f, &s.Number, math.MaxUint32)
	f.Begin(4)
	f.Uint64(&s.Configuration.Index)
	f.Bool(&s.Configuration.Committed)
	msgpack.Strings(f, &s.Configuration.Voters, catalog.ReplicasMax, memberNameMax)
	msgpack.Strings(f, &s.Configuration.Learners, catalog.ReplicasMax, memberNameMax)
	msgpack.List(f, &s.Followers, catalog.ReplicasMax, func(f *msgpack.Fields, follower *replicas.FollowerStatus) {
		f.Begin(5)
		f.String(&follower.ID, catalog.HostIDBytesMax)
		msgpack.Number(f, &follower.Number, math.MaxUint32)
		f.Uint64(&follower.Match)
		f.Uint64(&follower.Lag)
		f.Int64(&follower.AgeMs)
	})
	f.Int(&s.Level)
	if later > 0 {
		f.Uint64(&s.Digest.Index)
		f.Uint64(&s.Digest.Hash)
	}
}
