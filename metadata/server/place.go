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

const (
	// askLeaderTimeout bounds a request to the leader of a slot. What it asks for is one log entry.
	askLeaderTimeout = 2 * time.Second
	// evenInterval is the minimum time between two leadership transfers that only balance leaders over the hosts.
	evenInterval = 10 * time.Second
	// declineKeep is how long a host gets no leadership after a transfer to it has failed.
	declineKeep = 10 * time.Second
	// askAgain is how long the manager waits for a leader's next heartbeat before it repeats a request.
	askAgain = 2 * metadata.HeartbeatInterval
)

// place moves replicas and leaderships while this host leads. Package placement decides; this task observes and
// executes. It does no harm if two hosts believe that they lead: the catalog and the slots' leaders reject stale steps.
func (s *Server) place(ctx context.Context) {
	p := newPlacementState(s)
	for node.WaitAligned(ctx, s.host.Clock, s.cfg.ManageInterval) == nil {
		if !s.replica.IsLeader() {
			p = newPlacementState(s)
			s.steps.Store(nil)
			continue
		}
		if len(p.steps()) == 0 {
			continue
		}
		// This host may have been elected a moment ago, and not know yet what the leader before it has decided.
		if s.barrierWithin(ctx, s.cfg.ProposeTimeout) == nil {
			p.executeSteps(ctx, p.steps())
		}
	}
}

// sinceByReplica records, for each replica in some condition, when the condition began.
type sinceByReplica map[slotMember]time.Time

// slotMember is a replica of a slot. Founding replicas have the same name in all slots.
type slotMember struct {
	slot uint16
	name replicas.MemberName
}

// copyProgress is a new replica's progress, and when it was first observed.
type copyProgress struct {
	index uint64
	free  int64 // bytes on the disk of its host
	at    time.Time
}

// copiedBytesMin is by how much the free space on a new replica's host must shrink to count as progress. Copying a slot
// with many messages can take hours, during which the leader sees no progress. Other slots can fill the disk too, but
// not forever.
const copiedBytesMin = 1 << 30

// before reports whether later shows progress over c. free is 0 until the host's first heartbeat.
func (c copyProgress) before(later copyProgress) bool {
	return c.index < later.index || later.free > 0 && (c.free == 0 || later.free <= c.free-copiedBytesMin)
}

// placementState is what the manager remembers between rounds. It is soft state: losing it is safe.
type placementState struct {
	server   *Server
	close    sinceByReplica // when each new replica caught up
	absent   sinceByReplica // when live hosts stopped reporting each replica
	copied   map[slotMember]copyProgress
	silent   map[string]time.Time // since when each host is down; reset while many are down
	handed   time.Time            // when a leadership was last moved
	declined map[string]time.Time // when a transfer to each host last failed
	asked    map[placement.Step]time.Time
}

func newPlacementState(s *Server) *placementState {
	return &placementState{server: s, declined: map[string]time.Time{}, asked: map[placement.Step]time.Time{}}
}

// steps returns what can be done now.
func (p *placementState) steps() (steps []placement.Step) {
	s := p.server
	v, now := s.view(), s.host.Clock.Now()
	cell := s.cell(&v, now)
	cell.Even = now.Sub(p.handed) >= evenInterval
	for i := range cell.Hosts {
		at, ok := p.declined[cell.Hosts[i].ID]
		cell.Hosts[i].Declines = ok && now.Sub(at) < declineKeep
	}
	p.note(cell, now)
	s.gaps.observe(cell, now)
	next := cell.Steps()
	s.steps.Store(&next)
	for _, step := range next {
		if step.Command != nil || step.Action != 0 {
			steps = append(steps, step)
		}
	}
	return slices.DeleteFunc(append(steps, cell.HandOvers()...), func(step placement.Step) bool {
		at, asked := p.asked[step]
		return asked && now.Sub(at) < askAgain
	})
}

// note updates how long each condition has lasted, and stores the durations in cell.
func (p *placementState) note(cell *placement.Cell, now time.Time) {
	wereSilent, many := p.silent, cell.ReplacementBlocker() != ""
	p.silent = map[string]time.Time{}
	for i := range cell.Hosts {
		h := &cell.Hosts[i]
		if h.Alive {
			continue
		}
		from, ok := wereSilent[h.ID]
		if !ok || many { // after a cut hosts come back one by one, and the last ones need time too
			from = now
		}
		p.silent[h.ID], h.Silent = from, now.Sub(from)
	}
	wereClose, wereAbsent, hadCopied := p.close, p.absent, p.copied
	p.close, p.absent, p.copied = sinceByReplica{}, sinceByReplica{}, map[slotMember]copyProgress{}
	for i := range cell.Slots {
		slot := &cell.Slots[i]
		add := slotMember{slot.Number, replicas.NameOf(slot.Add.HostID, slot.Add.Number)}
		if slot.JoinerCaughtUp() {
			slot.Close = p.close.keep(wereClose, add, now)
		} else if slot.Changing() {
			has := copyProgress{slot.JoinerLastIndex(), cell.JoinerFreeBytes(slot), now}
			if had, known := hadCopied[add]; known && !had.before(has) { // a new leader does not know at first
				has = had
			}
			p.copied[add], slot.Stalled = has, now.Sub(has.at)
		}
		slot.Absent = map[replicas.MemberName]time.Duration{}
		for _, name := range cell.MissingReplicas(slot) {
			slot.Absent[name] = p.absent.keep(wereAbsent, slotMember{slot.Number, name}, now)
		}
	}
}

// keep carries a replica's start time over from before, or starts it now, and returns the elapsed time.
func (s sinceByReplica) keep(before sinceByReplica, replica slotMember, now time.Time) time.Duration {
	from, ok := before[replica]
	if !ok {
		from = now
	}
	s[replica] = from
	return now.Sub(from)
}

// executeSteps proposes to the catalog, and asks the leaders of slots, all at the same time. Failed steps are
// recomputed in the next round.
func (p *placementState) executeSteps(ctx context.Context, steps []placement.Step) {
	s := p.server
	asking := s.host.Tasks.Group()
	defer asking.Stop()
	failed := make(chan *placement.Step, len(steps)) // nil for one that was executed
	asked, now, handed := 0, s.host.Clock.Now(), p.handed
	maps.DeleteFunc(p.asked, func(_ placement.Step, at time.Time) bool { return now.Sub(at) >= askAgain })
	for _, step := range steps {
		if step.Action != 0 && asking.Go("ask the leader of a slot", func(context.Context) { failed <- s.ask(ctx, &step) }) {
			asked++
			p.asked[step] = now
		}
		if step.Action == placement.HandOver {
			p.handed = now
		}
	}
	for _, step := range steps {
		if step.Command != nil {
			s.decide(ctx, step.Command, step.Text, s.describeChange(step.Command)...)
		}
	}
	for range asked {
		if step := <-failed; step != nil && step.Action == placement.HandOver {
			p.declined[step.Member.HostID()] = s.host.Clock.Now()
			p.handed = handed // or a host with a broken link would use up every turn, and the others stay uneven
		}
	}
}

// describeChange returns the attributes of a log line that say where the replicas are before and after a change ends.
func (s *Server) describeChange(command *catalog.Command) []any {
	if command.Kind != catalog.KindSettleSlot {
		return nil
	}
	hosts := func(all []catalog.Replica) string {
		var ids []string
		for _, r := range all {
			ids = append(ids, r.HostID)
		}
		return strings.Join(ids, ",")
	}
	var before []catalog.Replica
	if slots := s.view().slots; int(command.Change.Slot) < len(slots) { // the cell may have been removed
		before = slots[command.Change.Slot].Replicas
	}
	return []any{"slot", command.Change.Slot, "hosts_before", hosts(before),
		"hosts_after", hosts(command.Change.Replicas)}
}

// ask asks the leader of a slot to execute a step. It returns the step if that may have failed.
func (s *Server) ask(ctx context.Context, step *placement.Step) (failed *placement.Step) {
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	v := s.view()
	for _, h := range v.hosts {
		if h.ID != step.Leader {
			continue
		}
		if err := s.cfg.Ask(ctx, h.Address, step); err != nil {
			s.host.Log.Info("the leader of a slot did not do what the manager asked", "slot", step.Slot, "leader", h.ID,
				"wanted", step.Text, "error", err)
			return step
		}
		s.host.Log.Info(step.Text, "slot", step.Slot, "leader", h.ID)
		return nil
	}
	return step
}

// cell returns what this host knows of the backend hosts and their slots.
func (s *Server) cell(v *view, now time.Time) *placement.Cell {
	cell := &placement.Cell{Replicas: s.cfg.Replicas, ReplaceAfter: s.cfg.ReplaceAfter, SettleTime: s.cfg.SettleTime,
		Alone: s.alone()}
	heard := make([][]replicas.Status, len(v.slots))
	for _, h := range v.hosts {
		host := placement.Host{ID: h.ID, Zone: h.Zone, Incarnation: h.Incarnation, Decided: v.decided[h.ID],
			Silent: now.Sub(s.started), Tiebreaker: s.cfg.Network.IsTiebreaker(h.ID)}
		if last, ok := s.liveness.of(v.processes[h.ID]); ok {
			host.Alive, host.Silent = s.liveness.alive(last, now), now.Sub(last.at)
			host.Full = slices.ContainsFunc(last.info.Problems, func(p health.Problem) bool {
				return p.Code == health.DiskFull || p.Code == health.DiskLow
			})
			host.Slow = last.info.Vitals.LastSync >= replication.SlowCommit
			host.Crashes = s.restarts.loops(hostInRole{h.ID, secure.BackendHost}, now)
			host.Free, host.Problems = last.info.Vitals.FreeBytes, last.info.Problems
			for _, group := range last.info.Groups {
				if host.Alive && int(group.Group) < len(heard) {
					heard[group.Group] = append(heard[group.Group], group)
				}
			}
		}
		cell.Hosts = append(cell.Hosts, host)
	}
	for slot, its := range v.own() {
		cell.Slots = append(cell.Slots, placement.Slot{Slot: *its, Number: uint16(slot), Partitions: v.load[slot],
			Heard: heard[slot]})
	}
	return cell
}

// addPlacement adds to a status the moves in progress and what blocks them.
func (s *Server) addPlacement(status *metadata.Status, v *view, now time.Time) {
	cell := s.cell(v, now)
	for i := range cell.Hosts {
		h := &cell.Hosts[i]
		if sentence := cell.Describe(h); sentence != "" {
			status.Placement = append(status.Placement, sentence)
		}
		for j := range status.Backends {
			if b := &status.Backends[j]; b.Host.ID == h.ID {
				b.State, b.Obstacle = h.Decided.State, cell.Obstacle(h)
			}
		}
	}
	if sentence := s.describeNewSlots(v, now); sentence != "" {
		status.Placement = append(status.Placement, sentence)
	}
	steps := s.steps.Load()
	if steps == nil { // only the leader tracks how long conditions have lasted
		next := cell.Steps()
		steps = &next
	}
	for _, step := range *steps {
		status.Placement = append(status.Placement, step.Text)
	}
	if step := s.memberStep.Load(); step != nil && step.Text != "" {
		status.Placement = append(status.Placement, step.Text)
	}
	moves := s.own.describeMigrations()
	s.eachShard(now, func(_ int, report *metadata.ShardReport) {
		if report != nil {
			moves = append(moves, report.Moves...)
		}
	})
	status.Placement = append(status.Placement, moves[:min(len(moves), catalog.MigrationsMax)]...)
	status.Placement = append(status.Placement, s.own.describeEvacuations()...)
}
