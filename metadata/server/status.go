package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/msgpack"
)

// callerLevelKey is the key of rpc.Call.CallerLevel in the context of a handler.
type callerLevelKey struct{}

// answerStatus encodes the status so that the caller's program can read it.
func (s *Server) answerStatus(ctx context.Context, _ []byte) ([]byte, error) {
	level, _ := ctx.Value(callerLevelKey{}).(int)
	return msgpack.EncodeFor(level, s.status()), nil
}

// status describes the cluster as this host sees it. Of the metadata hosts it describes only itself, because
// metadata.Client.Status asks all of them.
func (s *Server) status() *metadata.Status {
	v, now := s.view(), s.host.Clock.Now()
	s.problems.Replace(s.findProblems(now)) // the last check may be older than the rest of the status
	status := &metadata.Status{
		AnsweredBy:     s.cfg.HostID,
		ExpectBackends: s.cfg.ExpectBackends,
		Queues:         v.queues,
		Level:          s.level(),
		LevelNote:      s.levelNote(now),
		Members:        []metadata.MemberStatus{s.memberStatus()},
		Backends:       s.backendStatus(&v),
		Edge:           s.edgeStatus(now),
		VIPs:           v.vips,
		Problems:       s.problems.Problems(),
		BackupMs:       v.backups.RestorableMs(now.UnixMilli()),
	}
	status.BackupDestinations = backupDestinations(&v.backups, now)
	fresh := s.recentHeartbeats(&v, now)
	for slot, its := range v.own() {
		status.Slots = append(status.Slots, slotStatus(slot, its, v.load[slot], fresh))
	}
	s.addPlacement(status, &v, now)
	status.Cells = s.cellStatus(now)
	return status
}

// edgeStatus returns the frontends and balancers. Of a silent one it keeps only the losses that it has reported: its
// other problems may have ended long ago.
func (s *Server) edgeStatus(now time.Time) metadata.EdgeViews {
	views := s.edgeMembers(now)
	for i := range views {
		if view := &views[i]; view.AgeMs >= s.cfg.DeadAfter.Milliseconds() {
			view.Problems = slices.DeleteFunc(slices.Clone(view.Problems), func(p health.Problem) bool {
				return !p.Code.IsPastLoss()
			})
		}
	}
	return views
}

func (s *Server) memberStatus() metadata.MemberStatus {
	member := metadata.MemberStatus{ID: s.cfg.HostID, Reachable: true, StartedMs: s.cfg.Started.UnixMilli(),
		Group: s.replica.Status(), Vitals: s.cfg.Vitals(), Zone: cmp.Or(s.cfg.Zone, s.cfg.Zones[s.cfg.HostID])}
	for _, m := range s.cfg.Members {
		if m.ID == s.cfg.HostID {
			member.Address = m.Address
		}
	}
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for _, cs := range s.shards.running {
		if cs != nil {
			member.Shards = append(member.Shards, cs.replica.Status())
		}
	}
	return member
}

// backendStatus returns the registered hosts, and others with recent heartbeats.
func (s *Server) backendStatus(v *view) []metadata.BackendStatus {
	now := s.host.Clock.Now()
	var backends []metadata.BackendStatus
	for _, h := range v.hosts {
		backend := metadata.BackendStatus{Host: *h, AgeMs: -1, Registration: metadata.RegistrationAccepted}
		if latest := v.processes[h.ID]; latest != nil {
			backend.Reached = latest.Reached
		}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			backend.PID, backend.StartedMs, backend.Vitals = last.info.PID, last.info.StartedMs, last.info.Vitals
			backend.AgeMs, backend.Alive = now.Sub(last.at).Milliseconds(), s.liveness.alive(last, now)
			if backend.Alive {
				backend.Problems = last.info.Problems
			}
		}
		backends = append(backends, backend)
	}
	for _, last := range s.liveness.all() {
		_, standing, refusal := s.standing(&last.info)
		if standing == metadata.RegistrationAccepted || !s.liveness.alive(last, now) || s.hasEnded(v, &last) {
			continue
		}
		backend := metadata.BackendStatus{
			Host: last.info.Host, PID: last.info.PID, StartedMs: last.info.StartedMs,
			AgeMs: now.Sub(last.at).Milliseconds(), Alive: true, Registration: standing, Message: refusal,
			Vitals: last.info.Vitals,
		}
		backends = append(backends, backend)
	}
	slices.SortStableFunc(backends, func(a, b metadata.BackendStatus) int { return cmp.Compare(a.Host.ID, b.Host.ID) })
	return backends
}

// hasEnded reports whether a process's last heartbeat precedes the first heartbeat of its host's current process. A
// process whose host was removed is notified of that, and counts as ended.
func (s *Server) hasEnded(v *view, last *lastHeartbeat) bool {
	var decided catalog.HostState
	s.machine.read(func(c *catalog.Catalog) { decided = c.HostState(last.info.Host.ID) })
	if decided.State == catalog.Removed && decided.Incarnation == last.info.Host.Incarnation {
		return true
	}
	present, ok := s.liveness.of(v.processes[last.info.Host.ID])
	return ok && last.at.Before(present.since)
}

func slotStatus(slot int, s *catalog.Slot, partitions int, fresh map[string]lastHeartbeat) metadata.SlotStatus {
	status := metadata.SlotStatus{Slot: uint16(slot), Partitions: partitions, Changing: s.Changing()}
	placed := s.Placed()
	status.Leader, status.Term = slotLeader(slot, placed, fresh)
	for _, r := range placed {
		replica := metadata.ReplicaStatus{HostID: r.HostID}
		if h, ok := fresh[r.HostID]; ok {
			if group, ok := h.group(slot, r.Number); ok {
				replica.Heard, replica.Group = true, *group
			}
		}
		replica.Lag = slotLag(slot, r, status.Leader, placed, fresh)
		status.Replicas = append(status.Replicas, replica)
	}
	return status
}

// slotLag returns how many entries a follower lacks according to the leader's heartbeat. It returns 0 if there is no
// recent one.
func slotLag(slot int, of catalog.Replica, leader string, placed []catalog.Replica,
	fresh map[string]lastHeartbeat) uint64 {
	for _, r := range placed {
		h, ok := fresh[r.HostID]
		if r.HostID != leader || !ok {
			continue
		}
		group, ok := h.group(slot, r.Number)
		if !ok {
			continue
		}
		for _, f := range group.Followers {
			if f.ID == of.HostID && f.Number == of.Number {
				return f.Lag
			}
		}
	}
	return 0
}
