package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/secure"
)

// This file has the control loop that moves the replicas and leaderships of the slots (the Raft groups that store
// queues) between backend hosts. In each round, the leader of the metadata hosts:
//
//  1. builds a placement.Cell, a snapshot of the hosts and slots, from the catalog and the latest heartbeats,
//  2. adds how long certain conditions have lasted, which the pure package placement cannot track itself,
//  3. asks that package for the next steps, and executes them.

// A step is either a command for the catalog (Step.Command), or an action that the slot's leader must execute
// (Step.Action). A step with neither only says what the slot waits for. A joiner is the new replica that a membership
// change adds to a slot (Slot.Add).

const (
	// askLeaderTimeout bounds a request to the leader of a slot. Such a request needs at most one log entry.
	askLeaderTimeout = 2 * time.Second
	// leaderBalanceInterval is the minimum time between two leadership transfers that only spread the leaders evenly.
	leaderBalanceInterval = 10 * time.Second
	// transferBackoff is how long a host gets no leadership after a transfer to it has failed.
	transferBackoff = 10 * time.Second
	// requestRepeatAfter is the minimum time before the same request is sent to a slot's leader again. By then, the next
	// heartbeat shows the effect of the first request.
	requestRepeatAfter = 2 * metadata.HeartbeatInterval
)

// placeReplicas moves replicas and leaderships while this host is the leader. It runs until ctx ends. It does no harm
// if two hosts believe that they are the leader, because the catalog and the slots' leaders reject stale steps.
func (s *Server) placeReplicas(ctx context.Context) {
	p := newPlacementState(s)
	for node.WaitAligned(ctx, s.host.Clock, s.cfg.ManageInterval) == nil {
		if !s.replica.IsLeader() {
			p = newPlacementState(s)
			s.slotSteps.Store(nil) // the steps that the cluster status shows
			continue
		}
		if len(p.executableSteps()) == 0 { // the common case, which needs no read barrier
			continue
		}
		// This host may have been elected a moment ago, and not have applied its predecessor's decisions yet. So the steps
		// are computed again after a read barrier.
		if s.readBarrierWithin(ctx, s.cfg.ProposeTimeout) == nil {
			p.executeSteps(ctx, p.executableSteps())
		}
	}
}

// placementState is what the loop remembers between rounds. It is soft state: losing it only restarts some timers.
type placementState struct {
	server *Server

	caughtUpSince sinceByReplica              // for each joining replica that has caught up with its leader
	missingSince  sinceByReplica              // for each replica that its live host does not report
	progress      map[slotMember]copyProgress // for each joining replica that has not caught up
	downSince     map[string]time.Time        // for each host that is down

	lastTransfer   time.Time                    // when a leadership transfer was last requested
	transferFailed map[string]time.Time         // when a transfer to each host last failed
	requested      map[placement.Step]time.Time // when each recent step was sent to its slot's leader
}

func newPlacementState(s *Server) *placementState {
	return &placementState{server: s, transferFailed: map[string]time.Time{}, requested: map[placement.Step]time.Time{}}
}

// slotMember identifies a replica. The name alone is not enough, because a host's initial replicas have the same name
// in all slots.
type slotMember struct {
	slot uint16
	name replicas.MemberName
}

// sinceByReplica records, for each replica that is in some condition, when the condition began.
type sinceByReplica map[slotMember]time.Time

// carryOver records that a replica is in the condition now, and returns for how long it has been. previous is the map
// of the previous round. If the replica is not in it, the condition begins now.
func (s sinceByReplica) carryOver(previous sinceByReplica, replica slotMember, now time.Time) time.Duration {
	since, ok := previous[replica]
	if !ok {
		since = now
	}
	s[replica] = since
	return now.Sub(since)
}

// copyProgress says how far a joining replica has got with copying its slot.
type copyProgress struct {
	index     uint64    // the replica's last log entry, as far as the slot's leader knows
	freeBytes int64     // the free disk space of its host, or 0 before the host's first heartbeat
	at        time.Time // when these values were observed
}

// copiedBytesMin helps to tell whether a joining replica makes progress. Copying a slot with many stored messages can
// take hours, during which the replica's log index does not advance. So it also counts as progress if the free space on
// the replica's host shrinks by copiedBytesMin. Other slots can fake such progress by using up the free space, but not
// forever.
const copiedBytesMin = 1 << 30

// progressedTo reports whether later shows progress compared with c.
func (c copyProgress) progressedTo(later copyProgress) bool {
	switch {
	case c.index < later.index:
		return true
	case later.freeBytes <= 0: // the free space is unknown
		return false
	case c.freeBytes == 0: // the free space is known for the first time
		return true
	default:
		return later.freeBytes <= c.freeBytes-copiedBytesMin
	}
}

// executableSteps returns the steps that can be executed now. It also publishes the next step of each slot for the
// status, including the steps that only wait.
func (p *placementState) executableSteps() (steps []placement.Step) {
	s := p.server
	v := s.view()
	now := s.host.Clock.Now()
	cell := s.placementCell(&v, now)
	cell.MayBalanceLeaders = now.Sub(p.lastTransfer) >= leaderBalanceInterval
	for i := range cell.Hosts {
		failedAt, ok := p.transferFailed[cell.Hosts[i].ID]
		cell.Hosts[i].TransferFailed = ok && now.Sub(failedAt) < transferBackoff
	}
	p.updateDurations(cell, now)
	s.outOfSync.observe(cell, now) // for the readiness probe (outofsync.go)

	next := cell.Steps()
	s.slotSteps.Store(&next)
	for _, step := range next {
		if step.Command != nil || step.Action != replicas.NoAction {
			steps = append(steps, step)
		}
	}
	steps = append(steps, cell.LeadershipTransfers()...)
	return slices.DeleteFunc(steps, func(step placement.Step) bool {
		requestedAt, ok := p.requested[step]
		return ok && now.Sub(requestedAt) < requestRepeatAfter
	})
}

// updateDurations tracks how long each host has been down, and how long each replica has been caught up, stalled or
// missing. It stores these durations in cell. The maps are rebuilt in each round, which forgets the conditions that
// have ended.
func (p *placementState) updateDurations(cell *placement.Cell, now time.Time) {
	p.updateHostDurations(cell, now)
	p.updateReplicaDurations(cell, now)
}

// updateHostDurations sets SilentFor of each host that is down.
func (p *placementState) updateHostDurations(cell *placement.Cell, now time.Time) {
	previous := p.downSince
	p.downSince = map[string]time.Time{}

	// While many hosts are down, a network partition is likely. When the network heals, the hosts come back one by one,
	// and the last ones must not be replaced at once. So as long as many hosts are down, every round resets their downtime
	// to 0.
	manyAreDown := cell.ReplacementBlocker() != "" // over a third of the hosts, or a whole zone
	for i := range cell.Hosts {
		h := &cell.Hosts[i]
		if h.Alive {
			continue
		}
		since, ok := previous[h.ID]
		if !ok || manyAreDown {
			since = now
		}
		p.downSince[h.ID] = since
		h.SilentFor = now.Sub(since)
	}
}

// updateReplicaDurations sets CaughtUpFor, StalledFor and MissingFor of each slot.
func (p *placementState) updateReplicaDurations(cell *placement.Cell, now time.Time) {
	previous := *p
	p.caughtUpSince = sinceByReplica{}
	p.missingSince = sinceByReplica{}
	p.progress = map[slotMember]copyProgress{}

	for i := range cell.Slots {
		slot := &cell.Slots[i]
		joiner := slotMember{slot: slot.Number, name: replicas.NameOf(slot.Add.HostID, slot.Add.Number)}
		if slot.JoinerCaughtUp() {
			slot.CaughtUpFor = p.caughtUpSince.carryOver(previous.caughtUpSince, joiner, now)
		} else if slot.Changing() { // the joiner is still copying
			progress := copyProgress{index: slot.JoinerLastIndex(), freeBytes: cell.JoinerFreeBytes(slot), at: now}
			// Without progress, keep the earlier observation. The index can even drop, because a new leader of the slot
			// does not know it at first.
			if earlier, ok := previous.progress[joiner]; ok && !earlier.progressedTo(progress) {
				progress = earlier
			}
			p.progress[joiner] = progress
			slot.StalledFor = now.Sub(progress.at)
		}

		slot.MissingFor = map[replicas.MemberName]time.Duration{}
		for _, name := range cell.MissingReplicas(slot) {
			missing := slotMember{slot: slot.Number, name: name}
			slot.MissingFor[name] = p.missingSince.carryOver(previous.missingSince, missing, now)
		}
	}
}

// executeSteps sends the steps' actions to the leaders of their slots, all concurrently, and meanwhile proposes the
// steps' commands to the catalog. It does not retry, because the next round computes a failed step again.
func (p *placementState) executeSteps(ctx context.Context, steps []placement.Step) {
	s := p.server
	requests := s.host.Tasks.Group()
	defer requests.Stop()
	type outcome struct {
		step      *placement.Step
		succeeded bool
	}
	outcomes := make(chan outcome, len(steps))
	now := s.host.Clock.Now()
	previousTransfer := p.lastTransfer
	maps.DeleteFunc(p.requested, func(_ placement.Step, at time.Time) bool { return now.Sub(at) >= requestRepeatAfter })

	running := 0
	for _, step := range steps {
		if step.Action == replicas.NoAction {
			continue
		}
		started := requests.Go("ask the leader of a slot", func(context.Context) {
			outcomes <- outcome{step: &step, succeeded: s.askSlotLeader(ctx, &step)}
		})
		if started {
			running++
			p.requested[step] = now
		}
		if step.Action == replicas.HandOver {
			p.lastTransfer = now
		}
	}

	for _, step := range steps {
		if step.Command != nil {
			s.proposeAndLog(ctx, step.Command, step.Text, s.describeChange(step.Command)...)
		}
	}

	for range running {
		if o := <-outcomes; !o.succeeded && o.step.Action == replicas.HandOver {
			p.transferFailed[o.step.Member.HostID()] = s.host.Clock.Now()
			// A failed transfer does not start a new leaderBalanceInterval. Otherwise a host with a broken link would be the
			// target once per interval, and no transfer to another host would ever get its turn.
			p.lastTransfer = previousTransfer
		}
	}
}

// askSlotLeader asks the leader of a slot to execute a step. If it returns false, the step may still have been
// executed.
func (s *Server) askSlotLeader(ctx context.Context, step *placement.Step) (succeeded bool) {
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	for _, h := range s.view().hosts {
		if h.ID != step.Leader {
			continue
		}
		if err := s.cfg.RequestAction(ctx, h.Address, step); err != nil {
			s.host.Log.Info("the leader of a slot did not execute the manager's request", "slot", step.Slot, "leader", h.ID,
				"wanted", step.Text, "error", err)
			return false
		}
		s.host.Log.Info(step.Text, "slot", step.Slot, "leader", h.ID)
		return true
	}
	return false
}

// describeChange returns the log attributes for a command that ends a membership change: the slot's hosts before and
// after the change. It returns nil for other commands.
func (s *Server) describeChange(command *catalog.Command) []any {
	if command.Kind != catalog.KindSettleSlot {
		return nil
	}
	hostList := func(list []catalog.Replica) string {
		var ids []string
		for _, r := range list {
			ids = append(ids, r.HostID)
		}
		return strings.Join(ids, ",")
	}
	change := &command.Change
	var before []catalog.Replica
	if slots := s.view().slots; int(change.Slot) < len(slots) { // there are no slots if the cell has just been removed
		before = slots[change.Slot].Replicas
	}
	return []any{"slot", change.Slot, "hosts_before", hostList(before), "hosts_after", hostList(change.Replicas)}
}

// placementCell combines the catalog's records in v with the latest heartbeats into the input of package placement.
func (s *Server) placementCell(v *view, now time.Time) *placement.Cell {
	cell := &placement.Cell{
		ReplicasPerSlot: s.cfg.Replicas,
		ReplaceAfter:    s.cfg.ReplaceAfter,
		SettleTime:      s.cfg.SettleTime,
		SingleMachine:   s.singleMachineStatus(),
	}
	reports := make([][]replicas.Status, len(v.slots)) // the status of each live replica, by slot number
	for _, h := range v.hosts {
		host := placement.Host{
			ID:          h.ID,
			Zone:        h.Zone,
			Incarnation: h.Incarnation,
			Admin:       v.states[h.ID],
			SilentFor:   now.Sub(s.started), // unless it has sent a heartbeat
			Tiebreaker:  s.cfg.Network.IsTiebreaker(h.ID),
		}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			host.Alive = s.liveness.alive(last, now)
			host.SilentFor = now.Sub(last.arrivedAt)
			host.DiskFull = slices.ContainsFunc(last.info.Problems, func(p health.Problem) bool {
				return p.Code == health.DiskFull || p.Code == health.DiskLow
			})
			host.DiskSlow = last.info.Vitals.LastSync >= replication.SlowCommit // LastSync is an fsync latency
			host.CrashLooping = s.restarts.isCrashLooping(hostInRole{id: h.ID, role: secure.BackendHost}, now)
			host.FreeBytes = last.info.Vitals.FreeBytes
			host.Problems = last.info.Problems
			for _, status := range last.info.Groups { // one for each replica; Group is the slot's number
				if host.Alive && int(status.Group) < len(reports) {
					reports[status.Group] = append(reports[status.Group], status)
				}
			}
		}
		cell.Hosts = append(cell.Hosts, host)
	}
	for number, slot := range v.ownSlots() {
		cell.Slots = append(cell.Slots, placement.Slot{
			Slot:       *slot,
			Number:     uint16(number),
			Partitions: v.partitions[number],
			Reports:    reports[number],
		})
	}
	return cell
}
