package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/health"
	"chasqui/node/msgpack"
)

// This file builds the status that "chasqui status" and the web console show. It combines this host's catalog (the
// replicated table of queues, hosts and slots) with the latest heartbeats. A slot is a Raft group of backend hosts that
// stores queues. There is no read barrier, so any metadata host can respond, even without a quorum.

// handleStatus serves the status, in an encoding that the caller's release can decode.
func (s *Server) handleStatus(ctx context.Context, _ []byte) ([]byte, error) {
	return msgpack.EncodeFor(callerLevel(ctx), s.status()), nil
}

// status describes the cluster as this host sees it. Members has only this host, because metadata.Client.Status asks
// every metadata host, and merges their responses.
func (s *Server) status() *metadata.Status {
	v := s.view()
	now := s.host.Clock.Now()
	s.refreshProblems(now) // so that the problems are as recent as the rest of the status
	status := &metadata.Status{
		TimeAheadMs:    s.host.QueueTimeAhead().Milliseconds(),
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
	}
	s.addBackups(status, &v.backups, now)
	heartbeats := s.recentHeartbeats(&v, now)
	for number, slot := range v.ownSlots() {
		entry := slotStatus(number, slot, heartbeats)
		entry.Partitions = v.partitions[number]
		status.Slots = append(status.Slots, entry)
	}
	s.addPlacement(status, &v, now)
	status.Cells = s.cellStatus(now)
	return status
}

// memberStatus describes this metadata host, with its replicas of the catalog and of the catalog's shards.
func (s *Server) memberStatus() metadata.MemberStatus {
	member := metadata.MemberStatus{
		ID:        s.cfg.HostID,
		Reachable: true,
		StartedMs: s.cfg.Started.UnixMilli(),
		Group:     s.replica.Status(),
		Vitals:    s.cfg.Vitals(),
		Zone:      s.cfg.Zone,
		Problems:  s.host.Problems.Problems(),
	}
	if member.Zone == "" {
		member.Zone = s.cfg.Zones[s.cfg.HostID]
	}
	for _, m := range s.cfg.Members {
		if m.ID == s.cfg.HostID {
			member.Address = m.Address
		}
	}

	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for _, shard := range s.shards.running {
		if shard != nil {
			member.Shards = append(member.Shards, shard.replica.Status())
		}
	}
	return member
}

// backendStatus describes the registered backend hosts, and the running processes that are pending or rejected. The
// result is sorted by host ID, and an ID can appear more than once.
func (s *Server) backendStatus(v *view) []metadata.BackendStatus {
	now := s.host.Clock.Now()
	var backends []metadata.BackendStatus
	for _, h := range v.hosts {
		backend := metadata.BackendStatus{
			Host:         *h,
			AgeMs:        ageNeverHeard,
			Registration: metadata.RegistrationAccepted,
		}
		if process := v.processes[h.ID]; process != nil {
			backend.DurableFrame = process.DurableFrame // the durable position of its write-ahead log
		}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			backend.PID = last.info.PID
			backend.StartedMs = last.info.StartedMs
			backend.Vitals = last.info.Vitals
			backend.AgeMs = now.Sub(last.arrivedAt).Milliseconds()
			backend.Alive = s.liveness.alive(last, now)
			if backend.Alive {
				backend.Problems = last.info.Problems
			}
		}
		backends = append(backends, backend)
	}

	// Add the running processes that are pending or rejected. last is the latest heartbeat of a process.
	for _, last := range s.liveness.all() {
		_, state, rejection := s.registrationState(&last.info)
		if state == metadata.RegistrationAccepted || !s.liveness.alive(last, now) || s.hasExited(v, &last) {
			continue
		}
		backends = append(backends, metadata.BackendStatus{
			Host:         last.info.Host,
			PID:          last.info.PID,
			StartedMs:    last.info.StartedMs,
			AgeMs:        now.Sub(last.arrivedAt).Milliseconds(),
			Alive:        true,
			Registration: state,
			Message:      rejection,
			Vitals:       last.info.Vitals,
		})
	}
	slices.SortStableFunc(backends, func(a, b metadata.BackendStatus) int { return cmp.Compare(a.Host.ID, b.Host.ID) })
	return backends
}

// hasExited reports whether a backend process has exited, even if its last heartbeat is still recent.
func (s *Server) hasExited(v *view, last *lastHeartbeat) bool {
	// If a host was removed, the response to its heartbeat says so, and its process exits.
	var admin catalog.HostState
	s.machine.read(func(c *catalog.Catalog) { admin = c.HostState(last.info.Host.ID) })
	if isRemovedDirectory(admin, &last.info.Host) {
		return true
	}
	// The process has also exited if a restart has replaced it. Its heartbeats have then ended before those of the
	// host's current process began.
	current, ok := s.liveness.of(v.processes[last.info.Host.ID])
	return ok && last.arrivedAt.Before(current.firstArrivedAt)
}

// edgeStatus describes the frontends and balancers. For a silent host it keeps only the problems that report a past
// loss, because its other problems may have ended long ago.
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

// slotStatus describes a slot and its replicas, without its number of partitions. heartbeats has the recent heartbeats
// by host ID.
func slotStatus(number int, slot *catalog.Slot, heartbeats map[string]lastHeartbeat) metadata.SlotStatus {
	status := metadata.SlotStatus{Slot: uint16(number), Changing: slot.Changing()}
	placed := slot.Placed() // all replicas, including one that is joining
	status.Leader, status.Term = slotLeader(number, placed, heartbeats)
	for _, r := range placed {
		replica := metadata.ReplicaStatus{HostID: r.HostID}
		if h, ok := heartbeats[r.HostID]; ok {
			if raftStatus, ok := h.replicaStatus(number, r.Number); ok {
				replica.Reported = true
				replica.Group = *raftStatus
			}
		}
		replica.Lag = followerLag(number, r, status.Leader, placed, heartbeats)
		status.Replicas = append(status.Replicas, replica)
	}
	return status
}

// followerLag returns how many log entries a follower lacks, according to the heartbeat of the slot's leader. It
// returns 0 if there is no recent heartbeat from the leader. placed has all replicas of the slot.
func followerLag(slot int, follower catalog.Replica, leaderID string, placed []catalog.Replica,
	heartbeats map[string]lastHeartbeat) uint64 {
	heartbeat, ok := heartbeats[leaderID]
	if !ok {
		return 0
	}
	for _, r := range placed {
		if r.HostID != leaderID {
			continue
		}
		leader, ok := heartbeat.replicaStatus(slot, r.Number)
		if !ok {
			continue
		}
		for _, f := range leader.Followers {
			if f.ID == follower.HostID && f.Number == follower.Number {
				return f.Lag
			}
		}
	}
	return 0
}

// addPlacement adds texts to a status that say which replicas and partitions are moving, and what blocks them. It also
// adds whether each backend host is drained or being removed.
func (s *Server) addPlacement(status *metadata.Status, v *view, now time.Time) {
	// Hosts that are drained, being removed or down.
	cell := s.placementCell(v, now)
	for i := range cell.Hosts {
		h := &cell.Hosts[i]
		if text := cell.Describe(h); text != "" {
			status.Placement = append(status.Placement, text)
		}
		for j := range status.Backends {
			if backend := &status.Backends[j]; backend.Host.ID == h.ID {
				backend.State = h.Admin.State
				backend.Obstacle = cell.StopOrRemovalBlocker(h)
			}
		}
	}

	// New slots, and membership changes of the slots and of the catalog's own Raft group.
	if text := s.describeUnassignedSlots(v, now); text != "" {
		status.Placement = append(status.Placement, text)
	}
	var steps []placement.Step
	if published := s.slotSteps.Load(); published != nil { // only the metadata leader publishes its steps
		steps = *published
	} else {
		steps = cell.Steps() // an approximation, because only the leader tracks how long conditions have lasted
	}
	for _, step := range steps {
		status.Placement = append(status.Placement, step.Text)
	}
	if step := s.catalogStep.Load(); step != nil && step.Text != "" {
		status.Placement = append(status.Placement, step.Text)
	}

	// Migrations of partitions.
	migrations := s.root.describeMigrations()
	for _, report := range s.shardReports(now) {
		if report != nil {
			migrations = append(migrations, report.Moves...)
		}
	}
	migrations = migrations[:min(len(migrations), catalog.MigrationsMax)] // the most that a status can encode
	status.Placement = append(status.Placement, migrations...)
	status.Placement = append(status.Placement, s.root.describeEvacuations()...)
}
