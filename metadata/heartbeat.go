package metadata

import (
	"math"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// This file has the heartbeat of a backend host, and the response to it. The heartbeat registers the host, and reports
// the Raft status of its replica of each slot (a Raft group that stores partitions of many queues). The response says
// whether the host is accepted, and which replicas it must run. registrar.go sends the heartbeats.

// HeartbeatInfo describes a backend host. The host sends it to every metadata host twice a second.
type HeartbeatInfo struct {
	// Host identifies the backend host and its data directory, and has its address and zone.
	Host catalog.Host
	// Boot numbers the processes that have run on this data directory; see identity.Folder.
	Boot uint64
	// DurableFrame is the sequence number of the last durable frame in the host's write-ahead log. If it ever decreases,
	// the host has lost data.
	DurableFrame uint64
	// PID and StartedMs (ms since 1970) describe the host's process, for operators.
	PID       int
	StartedMs int64
	// Accepted is true if a metadata host has already accepted this process. While it is false, a metadata host may accept
	// the process only if it is sure to have the latest registrations. A lagging metadata host might otherwise accept a
	// data directory that has been replaced.
	Accepted bool
	// Groups has the Raft status of each replica on the host. In each element, Group is the slot's number.
	Groups []replicas.Status
	// Problems are the host's current health problems.
	Problems hoststatus.Problems
	Vitals   hoststatus.Vitals
	// ClockMs is the host's wall clock, in ms since 1970.
	ClockMs int64
}

// RegistrationState is the metadata service's decision about the registration of a backend host.
type RegistrationState uint8

const (
	// RegistrationPending means that the metadata service has not decided yet. The metadata hosts may have no leader, the
	// registration may not be committed yet, or the responding host may not be up to date.
	RegistrationPending RegistrationState = 1
	// RegistrationAccepted means that the host is registered.
	RegistrationAccepted RegistrationState = 2
	// RegistrationRefused means that the host must not serve, for example because its ID is registered with a different
	// data directory, or because its binary is too old.
	RegistrationRefused RegistrationState = 3
	// RegistrationOutdated means that the data directory lacks data that the host had stored earlier. Neither this process
	// nor a later one may serve from this directory.
	RegistrationOutdated RegistrationState = 4
)

const registrationStateMax = RegistrationOutdated

// HeartbeatResponse is a metadata host's response to a heartbeat.
type HeartbeatResponse struct {
	Registration RegistrationState
	// Message tells the operator why the host is rejected. Otherwise it is "".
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
	optional := f.Begin(9, h.ClockMs != 0, hasLastTerms)
	f.Record(&h.Host)
	f.Uint64(&h.Boot)
	f.Uint64(&h.DurableFrame)
	f.Int(&h.PID)
	f.Int64(&h.StartedMs)
	f.Bool(&h.Accepted)
	f.List(&h.Groups, catalog.SlotsMax, replicaStatusFields)
	f.Record(&h.Problems)
	f.Record(&h.Vitals)
	if optional > 0 {
		f.Int64(&h.ClockMs)
	}
	// The LastTerm of all replicas is encoded as a separate list. It cannot be added to replicaStatusFields, because that
	// function also encodes the cluster's Status, which the command-line tools of earlier releases must be able to decode.
	if optional > 1 {
		count := f.Len(len(h.Groups), len(h.Groups)) // the length to write, and the largest length to accept when reading
		for i := range count {
			f.Uint64(&h.Groups[i].LastTerm)
		}
	}
}

// Fields implements msgpack.Record.
func (a *HeartbeatResponse) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Number(&a.Registration, uint64(registrationStateMax))
	f.Cut(&a.Message, messageBytesMax)
	f.Record(&a.Topology)
}

// memberNameMax bounds the name of a Raft member, which is a host ID followed by "#" and the replica's 32-bit number.
const memberNameMax = catalog.HostIDBytesMax + len("#4294967295")

// replicaStatusFields encodes or decodes the status of a replica.
func replicaStatusFields(f *msgpack.Fields, s *replicas.Status) {
	hasDigest := s.Digest.Index != 0 // a hash of the replica's state, which takes two optional fields
	optional := f.Begin(14, hasDigest, hasDigest)
	f.Number(&s.Group, math.MaxUint32)
	f.String(&s.Name, catalog.HostIDBytesMax)
	f.String(&s.HostID, catalog.HostIDBytesMax)
	f.String(&s.Role, roleBytesMax)
	f.String(&s.Leader, catalog.HostIDBytesMax)
	f.Uint64(&s.Term)
	f.Uint64(&s.LastIndex)
	f.Uint64(&s.CommitIndex)
	f.Uint64(&s.AppliedIndex)
	f.Uint64(&s.SnapshotIndex)
	f.Number(&s.Number, math.MaxUint32)
	f.Begin(4) // the configuration is a nested record
	f.Uint64(&s.Configuration.Index)
	f.Bool(&s.Configuration.Committed)
	f.Strings(&s.Configuration.Voters, catalog.ReplicasMax, memberNameMax)
	f.Strings(&s.Configuration.Learners, catalog.ReplicasMax, memberNameMax)
	f.List(&s.Followers, catalog.ReplicasMax, func(f *msgpack.Fields, follower *replicas.FollowerStatus) {
		f.Begin(5)
		f.String(&follower.ID, catalog.HostIDBytesMax)
		f.Number(&follower.Number, math.MaxUint32)
		f.Uint64(&follower.Match)
		f.Uint64(&follower.Lag)
		f.Int64(&follower.AgeMs)
	})
	f.Int(&s.Level)
	if optional > 0 {
		f.Uint64(&s.Digest.Index)
		f.Uint64(&s.Digest.Hash)
	}
}
