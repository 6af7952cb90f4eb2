package server

import (
	"context"
	"iter"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/replicas"
	"chasqui/node/secure"
)

// heartbeat records the heartbeat of a backend host, and responds whether the host is accepted. Every metadata host
// receives heartbeats, so that each of them knows the leaders of the slots.
//
// Accepting a new process and rejecting an unknown host both require a read barrier. Without it this host's catalog
// might be stale: it might lack the host, or the replacement of its data folder.
func (s *Server) heartbeat(ctx context.Context, info *metadata.HeartbeatInfo) (*metadata.HeartbeatResponse, error) {
	command := catalog.Command{Kind: catalog.KindRegisterHost, Host: info.Host}
	if err := command.Validate(); err != nil {
		return nil, badRequest(err)
	}
	if err := s.checkHeartbeatSender(ctx, info.Host.ID); err != nil {
		return nil, err
	}
	s.restarts.observe(hostInRole{info.Host.ID, secure.BackendHost}, info.Boot, s.host.Clock.Now())
	first := s.liveness.recordHeartbeat(*info, s.host.Clock.Now())
	known, standing, refusal := s.standing(info)
	if standing == metadata.RegistrationAccepted && !info.Accepted ||
		standing == metadata.RegistrationRefused && known == nil {
		if s.barrier(ctx) == nil {
			known, standing, refusal = s.standing(info)
		} else {
			// the backend host retries, and also asks the other metadata hosts
			standing, refusal = metadata.RegistrationPending, ""
		}
	}
	if standing == metadata.RegistrationPending {
		if relayed := s.relay(ctx, info); relayed != nil {
			return relayed, nil
		}
	}
	answer := metadata.HeartbeatResponse{Registration: standing, Message: refusal, Topology: *s.topology()}
	switch {
	case refusal != "":
		if first { // heartbeats come twice a second
			s.host.Log.Warn("refused a backend host", "backend", info.Host.ID, "address", info.Host.Address, "reason", refusal)
		}
	case standing == metadata.RegistrationPending || *known != s.recordOf(info.Host, known):
		s.wakeManager()
	}
	return &answer, nil
}

func (s *Server) wakeManager() {
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// manage is the manager's loop. It registers hosts and cells, assigns slots and virtual IPs, and raises the level while
// this host leads. It checks for problems on every host, leader or not. It does no harm if two hosts believe that they
// lead, because the catalog decides.
func (s *Server) manage(ctx context.Context) {
	timer := s.host.Clock.NewTimer(node.UntilAligned(s.host.Clock, s.cfg.ManageInterval))
	defer timer.Stop()
	hosts, vips, cells := registration{server: s}, newVIPManager(s), newCellDecisions(s)
	for {
		s.problems.Replace(s.findProblems(s.host.Clock.Now()))
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-timer.C():
		}
		if err := s.startShards(); err != nil {
			s.host.Fail(err)
			return
		}
		s.raiseLevel(ctx, s.host.Clock.Now())
		if s.replica.IsLeader() {
			hosts.register(ctx)
			s.assignSlots(ctx)
			s.useNewSlots(ctx)
			cells.decide(ctx)
			vips.assign(ctx)
			s.noteEvents() // including those of previous leaders
		} else {
			hosts, vips, cells = registration{server: s}, newVIPManager(s), newCellDecisions(s)
		}
		timer.Reset(node.UntilAligned(s.host.Clock, s.cfg.ManageInterval))
	}
}

// assignSlots assigns the slots once enough hosts have registered.
func (s *Server) assignSlots(ctx context.Context) {
	v := s.view()
	first, ok := s.firstSlot()
	if len(v.slots) > 0 {
		s.checkShards()
		s.addSlots(ctx, &v)
		return
	}
	if s.cfg.BeganAlone { // a newcomer may have registered first
		v.hosts = slices.DeleteFunc(slices.Clone(v.hosts), func(h *catalog.Host) bool { return h.ID != s.cfg.HostID })
	}
	if v.removed || !ok || len(v.hosts) < s.cfg.ExpectBackends {
		return
	}
	assignment := slices.Concat(make(catalog.Assignment, first), placement.InitialAssignment(v.hosts, s.cfg.Slots,
		s.cfg.Replicas))
	command := &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: assignment}
	if s.cfg.Shards > 0 {
		command.Ring = catalog.NewRing(s.cfg.Members, s.cfg.Zones, s.cfg.Shards)
	}
	s.decide(ctx, command, "assigned the slots to backend hosts", "slots", s.cfg.Slots, "hosts", len(v.hosts),
		"shards", s.cfg.Shards)
}

// note stores the backend hosts' processes in the catalog. If that fails, the next round tries again.
func (s *Server) note(ctx context.Context, processes []catalog.Process) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	if _, err := s.propose(ctx, &catalog.Command{Kind: catalog.KindNoteProcesses, Processes: processes}); err != nil {
		s.host.Log.Warn("the catalog could not note how far the backend hosts' journals have come", "error", err)
	}
}

// view is a consistent snapshot of the part of the catalog that topology and status need.
type view struct {
	version   uint64
	latest    uint64 // version of the latest change of any kind
	hosts     []*catalog.Host
	removed   bool                         // this cell was removed: it has no hosts and no slots any more
	processes map[string]*catalog.Process  // by host id
	decided   map[string]catalog.HostState // by host id
	slots     []catalog.Slot               // by number; those of other cells have no replicas
	load      []int
	queues    int
	vips      catalog.VIPs
	backups   catalog.Backups
}

// own returns the slots of this cell.
func (v *view) own() iter.Seq2[int, *catalog.Slot] {
	return func(yield func(int, *catalog.Slot) bool) {
		for i := range v.slots {
			if len(v.slots[i].Replicas) > 0 && !yield(i, &v.slots[i]) {
				return
			}
		}
	}
}

func (s *Server) view() (v view) {
	s.machine.read(func(c *catalog.Catalog) {
		v = view{version: c.ClusterVersion(), latest: c.LastVersion(), hosts: c.Hosts(), slots: c.Slots(), load: c.SlotLoad(),
			queues: c.QueuesForClients(), vips: c.VIPs(), backups: c.Backups()}
		if cells := c.Cells(); s.cfg.Cell == "" && len(cells) > 0 && cells[0].State == catalog.CellRemoved {
			v.removed, v.hosts, v.slots = true, nil, nil
		}
		v.processes = make(map[string]*catalog.Process, len(v.hosts))
		v.decided = make(map[string]catalog.HostState, len(v.hosts))
		for _, h := range v.hosts {
			v.decided[h.ID] = c.HostState(h.ID)
			v.processes[h.ID], _ = c.Process(h.ID)
		}
	})
	if s.cfg.Cell != "" {
		v.load = s.installation.partitions(len(v.slots))
	}
	s.eachShard(s.host.Clock.Now(), func(_ int, report *metadata.ShardReport) {
		if report == nil || len(report.Partitions) != len(v.load) {
			return
		}
		v.queues += report.Queues
		for slot, partitions := range report.Partitions {
			v.load[slot] += partitions
		}
	})
	return v
}

// recentHeartbeats returns the recent heartbeats of registered hosts by id.
func (s *Server) recentHeartbeats(v *view, now time.Time) map[string]lastHeartbeat {
	fresh := make(map[string]lastHeartbeat, len(v.hosts))
	for _, h := range v.hosts {
		if last, ok := s.liveness.of(v.processes[h.ID]); ok && s.liveness.alive(last, now) {
			fresh[h.ID] = last
		}
	}
	return fresh
}

// topology describes the cell of this host as it sees it, with all frontends, balancers and virtual IPs.
func (s *Server) topology() *metadata.Topology {
	v, now := s.view(), s.host.Clock.Now()
	fresh := s.recentHeartbeats(&v, now)
	t := &metadata.Topology{Version: v.version, Latest: v.latest, Level: s.level(), Edge: s.edge.listed(now), VIPs: v.vips,
		ShardVersions: s.shardVersions(now)}
	if s.cfg.Cell != "" {
		t.Latest = s.installation.latest(now, s.cfg.DeadAfter)
	}
	if s.replica.Status().Leader == "" {
		t.Latest = 0 // without a leader this host's catalog may be stale
	}

	addresses := make(map[string]string, len(v.hosts))
	for _, h := range v.hosts {
		addresses[h.ID] = h.Address
		host := metadata.HostView{ID: h.ID, Address: h.Address, Zone: h.Zone, AgeMs: -1}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			host.AgeMs, host.Alive = now.Sub(last.at).Milliseconds(), s.liveness.alive(last, now)
		}
		t.Hosts = append(t.Hosts, host)
	}
	forming := s.formingSlots()
	for slot, its := range v.own() {
		assigned := metadata.SlotAssignment{Slot: uint16(slot), Changed: its.Changed}
		placed := its.Placed()
		for _, r := range placed {
			assigned.Replicas = append(assigned.Replicas, replicas.Placed{Name: replicas.NameOf(r.HostID, r.Number),
				Incarnation: v.folderOf(slot, r, forming)})
			member := replicas.Member{ID: r.HostID, Address: addresses[r.HostID]}
			if !slices.Contains(assigned.Members, member) { // a host may replace its own lost replica
				assigned.Members = append(assigned.Members, member)
			}
		}
		if its.Triples() {
			assigned.Members = assigned.Members[:1]
		}
		assigned.Leader, assigned.Term = slotLeader(slot, placed, fresh)
		t.Slots = append(t.Slots, assigned)
	}
	return t
}

// slotLeader returns the leader that the replica with the highest term names. Followers count too, because they may
// know of an election when an old leader is cut off from them and does not.
func slotLeader(slot int, placed []catalog.Replica, fresh map[string]lastHeartbeat) (leader string, term uint64) {
	for _, r := range placed {
		h, ok := fresh[r.HostID]
		if !ok {
			continue
		}
		if group, ok := h.group(slot, r.Number); ok && group.Leader != "" && group.Term > term {
			leader, term = group.Leader, group.Term
		}
	}
	return leader, term
}
