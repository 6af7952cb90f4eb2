package server

import (
	"fmt"
	"time"

	"chasqui/node/health"
	"chasqui/node/secure"
)

// This file finds the cluster-wide health problems that "chasqui status" and the alerts show: hosts that are down, and
// Raft groups without a leader or with diverged replicas. The Raft groups are the catalog, on the metadata hosts, and
// the slots, which store the queues on the backend hosts. Every metadata host looks for problems, so that a new leader
// knows when each began.

// catalogName is the name of the metadata hosts' own Raft group in logs and problems.
const catalogName = "catalog"

// slotName is the name of a slot's Raft group in problems and metrics.
func slotName(number int) string { return fmt.Sprintf("slot-%d", number) }

// refreshProblems updates s.problems.
func (s *Server) refreshProblems(now time.Time) {
	s.observePeerRestarts(now)
	s.problems.Replace(s.findProblems(now))
}

// observePeerRestarts records the restarts of the other metadata hosts. Other hosts show a restart in their heartbeats,
// but metadata hosts send none.
func (s *Server) observePeerRestarts(now time.Time) {
	if s.cfg.PeerProcesses == nil {
		return
	}
	for id, process := range s.cfg.PeerProcesses() {
		s.restarts.observe(hostInRole{id: id, role: secure.MetadataHost}, process, now)
	}
}

// findProblems returns the problems that this host currently sees in the cluster.
func (s *Server) findProblems(now time.Time) []health.Problem {
	v := s.view()
	problems := s.catalogProblems()
	problems = append(problems, s.hostProblems(&v, now)...)
	problems = append(problems, s.vipProblems(v.vips.List, now)...)
	problems = append(problems, s.cellProblems(now)...)
	problems = append(problems, s.shardProblems(now)...)
	problems = append(problems, s.restarts.problems(now)...)
	problems = append(problems, backupProblems(&v.backups, s.catalogTime(now))...)
	problems = append(problems, keyringProblems(&v.backups)...)
	// Other hosts report their own problems in heartbeats. This host is a metadata host and sends none, so it adds the
	// most important of its own problems here.
	for _, local := range s.host.Problems.Problems() {
		if local.Code == health.LinkBroken || local.Code == health.FilesLost {
			problems = append(problems, local)
		}
	}
	if v.backups.Restoring {
		text := "the restore of a backup has not finished, so clients cannot use some or all of its queues"
		problems = append(problems, health.Problem{Code: health.RestoreUnfinished, Text: text})
	}
	return append(problems, s.slotProblems(&v, now)...)
}

// slotProblems returns the problems of the slots in this host's cell (its group of backend hosts). It also counts
// diverged replicas for a metric.
func (s *Server) slotProblems(v *view, now time.Time) (problems []health.Problem) {
	if v.cellRemoved { // a removed cell is expected to have no slots
		return nil
	}
	if len(v.slots) == 0 {
		if problem, found := s.bootstrapProblem(); found {
			return []health.Problem{problem}
		}
		text := fmt.Sprintf("%d of %d backend hosts have registered; slots are assigned when all have",
			len(v.hosts), s.cfg.ExpectBackends)
		return []health.Problem{{Code: health.SlotsUnassigned, Text: text}}
	}

	heartbeats := s.recentHeartbeats(v, now)
	for number, slot := range v.ownSlots() {
		name := slotName(number)
		status := slotStatus(number, slot, heartbeats)
		if status.Leader == "" {
			text := "it has no leader; its messages are unavailable"
			problems = append(problems, health.Problem{Code: health.NoLeader, Subject: name, Text: text})
		}

		// A single replica is normal on a single machine, and in a slot that has never had more. Changed is true if the
		// slot has had a membership change. Changing is true while a change is in progress.
		shrunkToOneReplica := slot.Changed && !slot.Changing() && len(slot.Replicas) == 1
		if shrunkToOneReplica && s.cfg.Replicas > 1 && s.singleMachineStatus() == nil {
			problems = append(problems, health.SoleReplica(name, slot.Replicas[0].HostID))
		}

		// The replicas report hashes of their state. Different hashes at the same log index mean that they have diverged.
		if difference := status.Disagreement(); difference != "" {
			s.mismatches.record(name, difference)
			problems = append(problems, health.Problem{Code: health.StateMismatch, Subject: name, Text: difference})
		}
	}
	return problems
}

// catalogProblems returns the problems of the catalog's Raft group. Only the leader can report silent followers.
func (s *Server) catalogProblems() (problems []health.Problem) {
	status := s.replica.Status()
	if status.Leader == "" {
		text := "the metadata hosts have no leader; users and hosts cannot be changed, nor can queues that are not in shards"
		return []health.Problem{{Code: health.NoLeader, Subject: catalogName, Text: text}}
	}
	for _, follower := range status.Followers {
		if silentFor := time.Duration(follower.AgeMs) * time.Millisecond; silentFor >= s.cfg.DeadAfter {
			problems = append(problems, s.silentHost(follower.ID, s.memberRole(), silentFor)...)
		}
	}
	return problems
}

// hostProblems returns the backend hosts, frontends and balancers that are down, and the running backend processes that
// are rejected.
func (s *Server) hostProblems(v *view, now time.Time) (problems []health.Problem) {
	for _, h := range v.hosts {
		lastHeard := s.started // a host that has never sent a heartbeat is silent since this host started
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			lastHeard = last.arrivedAt
		}
		if silentFor := now.Sub(lastHeard); silentFor >= s.cfg.DeadAfter {
			problems = append(problems, s.silentHost(h.ID, secure.BackendHost, silentFor)...)
		}
	}

	for _, edge := range s.edgeMembers(now) {
		silentFor := time.Duration(edge.AgeMs) * time.Millisecond
		if silentFor >= s.cfg.DeadAfter && !edge.Draining { // a host that was draining has stopped on purpose
			problems = append(problems, hostDown(edge.ID, silentFor))
		}
	}

	// last is the latest heartbeat of a backend process. A process that has exited is no problem any more.
	for _, last := range s.liveness.all() {
		if s.hasExited(v, &last) {
			continue
		}
		_, _, rejection := s.registrationState(&last.info)
		if rejection != "" && s.liveness.alive(last, now) {
			problems = append(problems, health.Problem{Code: health.HostRefused, Subject: last.info.Host.ID, Text: rejection})
		}
	}
	return problems
}

func hostDown(id string, silentFor time.Duration) health.Problem {
	return health.Problem{Code: health.HostDown, Subject: id, Text: "it is not responding to the other hosts",
		Age: silentFor}
}

// silentHost returns the problems of an unreachable host that stores data. If its TLS key was revoked, that is a second
// problem: unlike a frontend, such a host remains a member of its Raft groups until it is replaced.
func (s *Server) silentHost(id, role string, silentFor time.Duration) []health.Problem {
	problems := []health.Problem{hostDown(id, silentFor)}
	if s.isLockedOut(id, role) {
		text := "its key was revoked, but it is still one of the " + role + " hosts"
		problems = append(problems, health.Problem{Code: health.HostRevoked, Subject: id, Text: text, Age: silentFor})
	}
	return problems
}
