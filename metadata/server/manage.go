package server

import (
	"context"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
)

// The manager is the set of control loops that run on the leader of the metadata hosts. This file has its main loop.
// Each round compares the catalog (the replicated table of hosts, slots and queues) with the latest heartbeats, and
// proposes the commands that are missing. A slot is a Raft group of backend hosts that stores queues.

// manage is the manager's main loop. It runs on every metadata host until ctx ends, but proposes commands only while
// the host is the leader. It does no harm if two hosts believe that they are the leader, because all decisions go
// through the catalog's Raft log.
func (s *Server) manage(ctx context.Context) {
	leader := newLeaderState(s)
	for {
		s.refreshProblems(s.host.Clock.Now())
		node.WaitFor(ctx, s.host.Clock, s.wake, node.UntilAligned(s.host.Clock, s.cfg.ManageInterval))
		if ctx.Err() != nil {
			return
		}

		// Every host calls startShards and raiseLevel. startShards starts this host's replicas of the catalog's shards,
		// unless they run already. raiseLevel decides whether the cluster's level (protocol version) may rise.
		if err := s.startShards(); err != nil {
			s.host.Fail(err)
			return
		}
		s.raiseLevel(s.host.Clock.Now())
		if s.replica.IsLeader() {
			leader.hosts.register(ctx) // records new backend hosts and processes
			s.assignSlots(ctx)
			s.openAddedSlots(ctx)
			leader.cells.decide(ctx) // registers, opens and closes cells
			leader.vips.assign(ctx)  // assigns the virtual IPs to load balancers
			s.wakeAuditLog()         // the previous leader may have left audit events unlogged
		} else {
			leader = newLeaderState(s)
		}
	}
}

// leaderState is what the main loop remembers between rounds. It is discarded when the host loses the leadership.
type leaderState struct {
	hosts registrar
	vips  *vipManager
	cells *cellDecisions
}

func newLeaderState(s *Server) leaderState {
	return leaderState{hosts: registrar{server: s}, vips: newVIPManager(s), cells: newCellDecisions(s)}
}

// wakeManager makes the main loop run its next round at once. It does not block.
func (s *Server) wakeManager() { s.wake.Notify() }

// assignSlots assigns the initial slots to backend hosts, once enough hosts have registered. After that, it assigns the
// slots that an operator adds.
func (s *Server) assignSlots(ctx context.Context) {
	v := s.view()
	if len(v.slots) == 0 {
		s.assignInitialSlots(ctx, &v)
		return
	}
	s.warnIfShardCountDiffers()
	s.assignAddedSlots(ctx, &v)
}

// assignInitialSlots bootstraps this host's cell (its group of backend hosts), once enough hosts have registered.
func (s *Server) assignInitialSlots(ctx context.Context, v *view) {
	if v.cellRemoved { // a removed cell has no slots either, and must not get any again
		return
	}
	// The first cell may always be bootstrapped. A further cell needs the consent of the metadata hosts (report.go).
	firstSlot, mayBootstrap := s.firstSlot()
	if !mayBootstrap {
		return
	}

	// A machine that bootstraps a cluster by itself gets all slots, even if a joining machine has registered first.
	hosts := v.hosts
	if s.cfg.BeganAlone {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *catalog.Host) bool { return h.ID != s.cfg.HostID })
	}
	if len(hosts) < s.cfg.ExpectBackends {
		return
	}

	// An assignment is indexed by slot number. The slots below firstSlot belong to other cells, so their entries stay
	// empty.
	otherCells := make(catalog.Assignment, firstSlot)
	thisCell := placement.InitialAssignment(hosts, s.cfg.Slots, s.cfg.Replicas)
	command := &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: slices.Concat(otherCells, thisCell)}
	if s.cfg.Shards > 0 { // the same command fixes how the queue records are sharded
		command.Ring = catalog.NewRing(s.cfg.Members, s.cfg.Zones, s.cfg.Shards)
	}
	s.proposeAndLog(ctx, command, "assigned the slots to backend hosts",
		"slots", s.cfg.Slots, "hosts", len(hosts), "shards", s.cfg.Shards)
}
