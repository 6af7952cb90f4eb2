package server

import (
	"context"
	"iter"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// This file builds the topology, which tells clients and backend hosts the members and the leader of each slot (a Raft
// group that stores queues). The members come from the replicated catalog. The leaders come from the latest heartbeats,
// so they are only hints. A cell is a group of backend hosts with its own slots, and each Server manages one cell.

// ageNeverHeard is the AgeMs of a host or a cell from which no heartbeat or report has arrived.
const ageNeverHeard = -1

// view is a consistent snapshot of the catalog's records about this host's cell.
type view struct {
	clusterVersion uint64 // the version of the latest change to hosts or slots
	catalogVersion uint64 // the version of the latest change of any kind
	cellRemoved    bool   // this cell was removed from the installation, so hosts and slots are empty

	hosts     []*catalog.Host              // the registered backend hosts, sorted by ID
	processes map[string]*catalog.Process  // the latest process of each host, or nil
	states    map[string]catalog.HostState // whether each host is drained or being removed

	slots      []catalog.Slot // indexed by slot number; the slots of other cells have no replicas
	partitions []int          // the number of queue partitions in each slot
	queues     int            // the number of queues

	vips    catalog.VIPs // the virtual IPs of the load balancers
	backups catalog.Backups
}

// view returns a snapshot of this host's catalog. There is no read barrier, so it may be stale.
func (s *Server) view() (v view) {
	s.machine.read(func(c *catalog.Catalog) {
		v = view{
			clusterVersion: c.ClusterVersion(),
			catalogVersion: c.LastVersion(),
			hosts:          c.Hosts(),
			slots:          c.Slots(),
			partitions:     c.SlotLoad(),
			queues:         c.OrdinaryQueueCount(),
			vips:           c.VIPs(),
			backups:        c.Backups(),
		}
		// The metadata hosts manage the first cell, and keep running if that cell is removed.
		cells := c.Cells()
		firstCellIsRemoved := len(cells) > 0 && cells[0].State == catalog.CellRemoved
		if firstCellIsRemoved && !s.cfg.managesFurtherCell() {
			v.cellRemoved = true
			v.hosts = nil
			v.slots = nil
		}
		v.processes = make(map[string]*catalog.Process, len(v.hosts))
		v.states = make(map[string]catalog.HostState, len(v.hosts))
		for _, h := range v.hosts {
			v.states[h.ID] = c.HostState(h.ID)
			v.processes[h.ID], _ = c.Process(h.ID)
		}
	})

	// In two cases the queue records are not in this catalog, so their counts come from reports. The managers of a further
	// cell get them from the metadata hosts. If the catalog is sharded, the leaders of the shards report them.
	if s.cfg.managesFurtherCell() {
		v.partitions = s.installation.partitions(len(v.slots))
	}
	for _, report := range s.shardReports(s.host.Clock.Now()) {
		// The lengths can differ while this host has not applied the assignment of the slots yet.
		if report == nil || len(report.Partitions) != len(v.partitions) {
			continue
		}
		v.queues += report.Queues
		for slot, count := range report.Partitions {
			v.partitions[slot] += count
		}
	}
	return v
}

// ownSlots iterates over the numbers and records of this cell's slots.
func (v *view) ownSlots() iter.Seq2[int, *catalog.Slot] {
	return func(yield func(int, *catalog.Slot) bool) {
		for i := range v.slots {
			if len(v.slots[i].Replicas) > 0 && !yield(i, &v.slots[i]) {
				return
			}
		}
	}
}

// recentHeartbeats returns the latest heartbeat of each registered host that is alive, by host ID.
func (s *Server) recentHeartbeats(v *view, now time.Time) map[string]lastHeartbeat {
	recent := make(map[string]lastHeartbeat, len(v.hosts))
	for _, h := range v.hosts {
		if last, ok := s.liveness.of(v.processes[h.ID]); ok && s.liveness.alive(last, now) {
			recent[h.ID] = last
		}
	}
	return recent
}

// handleTopology serves the topology of all cells. If the request body is empty, any host responds from its own view. A
// body that is not empty asks for a linearizable read, which only the leader can serve.
func (s *Server) handleTopology(ctx context.Context, body []byte) ([]byte, error) {
	if wantsLinearizable := len(body) > 0; wantsLinearizable {
		if err := s.readBarrier(ctx); err != nil {
			return nil, err
		}
	}
	t := s.fullTopology()
	t.Ring = s.ringForClients()
	return msgpack.Encode(t), nil
}

// ownCellTopology describes this host's own cell as this host sees it, together with all frontends, balancers and
// virtual IPs.
func (s *Server) ownCellTopology() *metadata.Topology {
	v := s.view()
	now := s.host.Clock.Now()
	heartbeats := s.recentHeartbeats(&v, now)
	t := &metadata.Topology{
		Version:       v.clusterVersion,
		Latest:        v.catalogVersion,
		Level:         s.level(),
		Edge:          s.edge.forTopology(now), // the frontends and balancers
		VIPs:          v.vips,
		ShardVersions: s.shardVersions(now),
	}
	if s.cfg.managesFurtherCell() { // Latest must come from the metadata hosts, whose catalog has the queues
		t.Latest = s.installation.catalogVersion(now, s.cfg.DeadAfter)
	}
	if !s.KnowsLeader() {
		t.Latest = 0 // tells the receiver that this host's catalog may be stale
	}

	addresses := make(map[string]string, len(v.hosts))
	for _, h := range v.hosts {
		addresses[h.ID] = h.Address
		host := metadata.HostView{ID: h.ID, Address: h.Address, Zone: h.Zone, AgeMs: ageNeverHeard}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			host.AgeMs = now.Sub(last.arrivedAt).Milliseconds()
			host.Alive = s.liveness.alive(last, now)
		}
		t.Hosts = append(t.Hosts, host)
	}

	unopened := s.unopenedSlots()
	for number, slot := range v.ownSlots() {
		placed := slot.Placed() // all replicas, including one that is joining
		assigned := metadata.SlotAssignment{
			Slot:    uint16(number),
			Changed: slot.Changed,
			Members: membersForClients(slot, addresses),
		}
		// Replicas tells backend hosts what to run, and on which data directory (Incarnation). A slot that was just added,
		// and is not open for queues yet, may allow any directory (grow.go).
		for _, r := range placed {
			assigned.Replicas = append(assigned.Replicas, replicas.Placed{
				Name:        replicas.NameOf(r.HostID, r.Number),
				Incarnation: v.allowedIncarnation(number, r, unopened),
			})
		}
		assigned.Leader, assigned.Term = slotLeader(number, placed, heartbeats)
		t.Slots = append(t.Slots, assigned)
	}
	return t
}

// membersForClients returns the hosts to which clients send the requests for a slot. addresses is keyed by host ID.
func membersForClients(slot *catalog.Slot, addresses map[string]string) (members []replicas.Member) {
	for _, r := range slot.Placed() {
		member := replicas.Member{ID: r.HostID, Address: addresses[r.HostID]}
		if !slices.Contains(members, member) { // a host that replaces its own lost replica has two replicas
			members = append(members, member)
		}
	}
	// While a slot grows from one replica to three, no request may wait for the two new hosts. So only the original host,
	// which comes first, is listed.
	if slot.GrowsToThree() {
		return members[:1]
	}
	return members
}

// slotLeader returns the host ID and the term of a slot's leader, or "" and 0 if no replica knows a leader. The replica
// with the highest term decides, even if it is a follower: after a network partition, the old leader may not know yet
// that the others have elected a new one.
func slotLeader(slot int, placed []catalog.Replica, heartbeats map[string]lastHeartbeat) (leader string, term uint64) {
	for _, r := range placed {
		h, ok := heartbeats[r.HostID]
		if !ok {
			continue
		}
		if status, ok := h.replicaStatus(slot, r.Number); ok && status.Leader != "" && status.Term > term {
			leader = status.Leader
			term = status.Term
		}
	}
	return leader, term
}
