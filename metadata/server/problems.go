package server

import (
	"fmt"
	"slices"
	"time"

	"chasqui/node/health"
	"chasqui/node/secure"
)

// catalogName is the name of the metadata hosts' own raft group in logs and problems.
const catalogName = "catalog"

// findProblems returns the problems that this host sees in the cluster. Every metadata host looks for them, so that a
// new leader knows when each began. If a backend host has never sent a heartbeat, it counts as unreachable since this
// metadata host started.
func (s *Server) findProblems(now time.Time) []health.Problem {
	if s.cfg.PeerProcesses != nil {
		for id, process := range s.cfg.PeerProcesses() {
			s.restarts.observe(hostInRole{id, secure.MetadataHost}, process, now)
		}
	}
	v := s.view()
	problems := slices.Concat(s.catalogProblems(), s.hostProblems(&v, now), s.vipProblems(v.vips.List, now),
		s.cellProblems(now), s.shardProblems(now), s.restarts.problems(now), backupProblems(&v.backups, now))
	for _, own := range s.host.Problems.Problems() {
		// No heartbeat carries the problems of a metadata host.
		if own.Code == health.LinkBroken || own.Code == health.FilesLost {
			problems = append(problems, own)
		}
	}
	if v.backups.Unfinished {
		problems = append(problems, health.Problem{Code: health.RestoreUnfinished,
			Text: "the restoration of a backup has not ended, so clients cannot use some or all of its queues"})
	}
	if v.removed {
		return problems
	}
	if len(v.slots) == 0 {
		if problem, ok := s.cellProblem(); ok {
			return append(problems, problem)
		}
		text := fmt.Sprintf("%d of %d backend hosts have registered; slots are assigned when all have", len(v.hosts),
			s.cfg.ExpectBackends)
		return append(problems, health.Problem{Code: health.SlotsUnassigned, Text: text})
	}
	fresh := s.recentHeartbeats(&v, now)
	for slot, its := range v.own() {
		status, subject := slotStatus(slot, its, 0, fresh), fmt.Sprintf("slot-%d", slot)
		if status.Leader == "" {
			problems = append(problems, health.Problem{Code: health.NoLeader, Subject: subject,
				Text: "no replica leads; its messages cannot be used"})
		}
		if its.Changed && !its.Changing() && len(its.Replicas) == 1 && s.cfg.Replicas > 1 && s.alone() == nil {
			text := health.SoleReplicaText(its.Replicas[0].HostID)
			problems = append(problems, health.Problem{Code: health.ReplicaMissing, Subject: subject, Text: text})
		}
		if difference := status.Disagreement(); difference != "" {
			s.mismatches.note(subject, difference)
			problems = append(problems, health.Problem{Code: health.StateMismatch, Subject: subject, Text: difference})
		}
	}
	return problems
}

// catalogProblems returns the problems of the metadata hosts.
func (s *Server) catalogProblems() (problems []health.Problem) {
	group := s.replica.Status()
	if group.Leader == "" {
		return []health.Problem{{Code: health.NoLeader, Subject: catalogName,
			Text: "no metadata host leads; users and hosts cannot be changed, nor can queues that are not in shards"}}
	}
	for _, member := range group.Followers {
		if silent := time.Duration(member.AgeMs) * time.Millisecond; silent >= s.cfg.DeadAfter {
			role := secure.MetadataHost
			if s.cfg.Cell != "" {
				role = secure.Manager
			}
			problems = append(problems, s.silentHost(member.ID, role, silent)...)
		}
	}
	return problems
}

// hostProblems returns the problems of the backend hosts, frontends and balancers.
func (s *Server) hostProblems(v *view, now time.Time) (problems []health.Problem) {
	for _, h := range v.hosts {
		heard := s.started
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			heard = last.at
		}
		if silent := now.Sub(heard); silent >= s.cfg.DeadAfter {
			problems = append(problems, s.silentHost(h.ID, secure.BackendHost, silent)...)
		}
	}
	for _, f := range s.edgeMembers(now) {
		silent := time.Duration(f.AgeMs) * time.Millisecond
		if silent >= s.cfg.DeadAfter && !f.Draining { // otherwise it was stopped as planned
			problems = append(problems, hostDown(f.ID, silent))
		}
	}
	for _, last := range s.liveness.all() {
		if s.hasEnded(v, &last) {
			continue
		}
		if _, _, refusal := s.standing(&last.info); refusal != "" && s.liveness.alive(last, now) {
			problems = append(problems, health.Problem{Code: health.HostRefused, Subject: last.info.Host.ID, Text: refusal})
		}
	}
	return problems
}

func hostDown(id string, silent time.Duration) health.Problem {
	return health.Problem{Code: health.HostDown, Subject: id, Text: "it does not answer the other hosts", Age: silent}
}

// silentHost returns the problems of an unreachable host that stores data. Unlike a frontend, it stays in the cluster
// when its key is revoked.
func (s *Server) silentHost(id, role string, silent time.Duration) []health.Problem {
	problems := []health.Problem{hostDown(id, silent)}
	if s.isLockedOut(id, role) {
		problems = append(problems, health.Problem{Code: health.HostRevoked, Subject: id,
			Text: "its key was revoked, and it is still one of the " + role + " hosts", Age: silent})
	}
	return problems
}
