package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// The leader records backend hosts in the catalog, from their heartbeats. For each host, the catalog has:
//
//   - A catalog.Host, with the address and the registered data directory (identified by its Incarnation, a random
//     number).
//   - A catalog.Process, with the one process that may serve, and the position that its write-ahead log has reached
//     (DurableFrame). A host that later reports a lower position has lost data, and is rejected (registration.go).
//
// A new process is "pending" until the leader records it. The leader first makes sure that the previous process has
// stopped, because two processes must never act as the same Raft voter.

const (
	// positionUpdateInterval is the minimum time between two updates of the log positions in the catalog. If a host loses
	// only entries that it stored after the latest update, the loss goes undetected.
	positionUpdateInterval = time.Second
	// probeTimeout bounds the RPC that finds out which process listens at a registered address.
	probeTimeout = 500 * time.Millisecond
	// normalSilenceMax bounds the time between two heartbeats of a running process.
	normalSilenceMax = 2 * metadata.HeartbeatInterval
)

// registrar is the leader's state for registering backend hosts. Only the manager's task (manage.go) uses it.
type registrar struct {
	server      *Server
	leaderSince time.Time // when the task noticed that this host is the leader
	recordedAt  time.Time // when the processes were last recorded
}

// register checks all hosts with a recent heartbeat. It registers those that are new or have changed, and records their
// processes and log positions.
func (r *registrar) register(ctx context.Context) {
	s := r.server
	now := s.host.Clock.Now()
	if r.leaderSince.IsZero() {
		r.leaderSince = now
	}
	v := s.view()
	var processes []catalog.Process
	var hasNewProcess, hasAdvanced bool
	for _, heartbeat := range s.liveness.all() {
		info := &heartbeat.info
		// catalogHost is the catalog's record of the process's host, or nil.
		catalogHost, state, rejection := s.registrationState(info)
		if rejection != "" || !s.liveness.alive(heartbeat, now) {
			continue
		}
		catalogProcess := v.processes[info.Host.ID] // the host's process according to the catalog, or nil
		isPending := state == metadata.RegistrationPending
		isNewProcessOfKnownHost := isPending && catalogHost != nil
		if isNewProcessOfKnownHost && !r.mayTakeOver(ctx, catalogHost, catalogProcess, info) {
			continue
		}
		s.updateHostRecord(ctx, catalogHost, &info.Host)

		processes = append(processes, *processOf(info))
		hasNewProcess = hasNewProcess || isPending
		// Has any host's log advanced since its position was last recorded? The recording may itself have written to the
		// host's log, and those writes do not count.
		if !hasAdvanced && catalogProcess != nil {
			hasAdvanced = info.DurableFrame > catalogProcess.DurableFrame+s.recordingOverhead(info.Host.ID)
		}
	}

	if hasNewProcess || (hasAdvanced && now.Sub(r.recordedAt) >= positionUpdateInterval) {
		r.recordedAt = now
		s.recordProcesses(ctx, processes)
	}
}

// updateHostRecord registers a host if the catalog lacks it (catalogHost is nil), or has an outdated record.
func (s *Server) updateHostRecord(ctx context.Context, catalogHost, reportedHost *catalog.Host) {
	wanted := s.wantedHostRecord(*reportedHost, catalogHost)
	if catalogHost != nil && *catalogHost == wanted {
		return
	}
	message := "registered a backend host"
	if catalogHost != nil && catalogHost.ReplacedBy(reportedHost) {
		message = "replaced the data directory of a backend host"
	}
	s.proposeAndLog(ctx, &catalog.Command{Kind: catalog.KindRegisterHost, Host: wanted},
		message, "backend", wanted.ID, "address", wanted.Address, "zone", wanted.Zone)
}

// recordProcesses stores the backend hosts' processes in the catalog. If that fails, the next round tries again.
func (s *Server) recordProcesses(ctx context.Context, processes []catalog.Process) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	if _, err := s.propose(ctx, &catalog.Command{Kind: catalog.KindNoteProcesses, Processes: processes}); err != nil {
		s.host.Log.Warn("the catalog could not record the journal positions of the backend hosts", "error", err)
	}
}

// recordingOverhead returns by how much recordProcesses itself advances the log position of a host. That happens on a
// backend host that is also a metadata host, because it keeps the catalog in the same write-ahead log. Such a host
// writes two records for each command: the Raft entry, and later the commit index. If these counted as progress, each
// recording would cause the next, even on an idle host.
func (s *Server) recordingOverhead(hostID string) uint64 {
	members := s.replica.Status().Configuration
	isHost := func(name replicas.MemberName) bool { return name.HostID() == hostID }
	if slices.ContainsFunc(members.Voters, isHost) || slices.ContainsFunc(members.Learners, isHost) {
		return 2
	}
	return 0
}

// mayTakeOver reports whether a new process may take over a registered host. oldProcess is the process that the catalog
// has recorded, or nil. Whether it has stopped can be in doubt, and the risk decides how much evidence is needed:
//
//   - Every takeover waits while there is a sign that the old process runs (hasSignOfLife). Doubt does not block it.
//   - If the same data directory appears at a new address, it may be a copy, and two processes could act as one Raft
//     voter. That takeover also waits for evidence that the old process has stopped (hasProofOfStop).
func (r *registrar) mayTakeOver(ctx context.Context, catalogHost *catalog.Host, oldProcess *catalog.Process,
	newProcess *metadata.HeartbeatInfo) bool {
	if oldProcess == nil {
		return true
	}
	// A new directory is expected to lack data. The same directory with less data is a stale copy.
	upToDate, _ := processOf(newProcess).MayReplace(oldProcess)
	if !upToDate && oldProcess.Incarnation == newProcess.Host.Incarnation {
		return false // registrationState will soon reject the process
	}
	if r.hasSignOfLife(ctx, catalogHost, oldProcess, newProcess) {
		return false
	}
	// A replacement for a lost directory joins the Raft groups as a new member. Its process can never act as the same
	// voter as the old one, so it needs no proof that the old one has stopped.
	hasReplacementDirectory := catalogHost.ReplacedBy(&newProcess.Host)
	return hasReplacementDirectory || r.hasProofOfStop(ctx, catalogHost, oldProcess, newProcess)
}

// hasSignOfLife reports whether the old process shows that it still runs, by heartbeats or by responding at the
// registered address. The result false does not prove that it has stopped.
func (r *registrar) hasSignOfLife(ctx context.Context, catalogHost *catalog.Host, oldProcess *catalog.Process,
	newProcess *metadata.HeartbeatInfo) bool {
	s := r.server
	// silentFor is the time since the last heartbeat of the old process, and overlap is how long both processes have
	// sent heartbeats.
	silentFor, overlap := s.compareProcesses(oldProcess, newProcess)
	stillSendsHeartbeats := silentFor < normalSilenceMax
	ranAlongsideNewProcess := overlap > 0
	if ranAlongsideNewProcess && stillSendsHeartbeats {
		return true
	}
	// Silence proves that the old process is dead only if this host has been listening for long enough.
	if silentFor >= s.cfg.DeadAfter && s.host.Clock.Now().Sub(s.started) >= s.cfg.DeadAfter {
		return false
	}

	// Ask who listens at the registered address. That is necessary even if the new process claims the same address,
	// because it may run on another machine.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	listener, err := hoststatus.Ask(ctx, s.caller, catalogHost.Address)
	if ctx.Err() != nil { // the probe has timed out, so only the heartbeats can tell
		return stillSendsHeartbeats
	}
	// Does another process of the same host listen there? The start time tells that process from the new one.
	return err == nil && listener.ID == catalogHost.ID && listener.StartedMs != newProcess.StartedMs
}

// hasProofOfStop reports whether there is evidence that the old process has stopped. It is called for a new process on
// the same data directory, after hasSignOfLife has returned false.
func (r *registrar) hasProofOfStop(ctx context.Context, catalogHost *catalog.Host, oldProcess *catalog.Process,
	newProcess *metadata.HeartbeatInfo) bool {
	if catalogHost.Address == newProcess.Host.Address {
		return true // the new process has taken over the port
	}
	s := r.server
	if last, ok := s.liveness.of(oldProcess); ok && s.liveness.alive(last, s.host.Clock.Now()) {
		return false // the last heartbeat of the old process is too recent
	}

	// hasSignOfLife may have skipped its probe, or got no clear result. So probe the old address here too.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	listener, err := hoststatus.Ask(ctx, s.caller, catalogHost.Address)
	if ctx.Err() != nil {
		// The probe has timed out, so the old process may be alive behind a network partition. It counts as stopped only once
		// this host has been the leader for DeadAfter, which gives its heartbeats time to arrive.
		return s.host.Clock.Now().Sub(r.leaderSince) >= s.cfg.DeadAfter
	}
	if _, ok := errors.AsType[*rpc.RemoteError](err); ok {
		return false // some process responds at that address, although it does not say who it is
	}
	// The old process has stopped if the connection has failed, or if a different host listens there now.
	return err != nil || listener.ID != catalogHost.ID
}
