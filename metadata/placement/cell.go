// Package placement decides which backend hosts hold the replicas of each slot, and how to move a replica without ever
// risking an acknowledged message. It is pure: the manager (the control loop of the metadata service's leader) observes
// the hosts, calls these functions, executes what they return, and repeats. There is no other state, so a manager may
// stop after any step.
//
//   - [InitialAssignment] spreads the slots of a new cluster.
//   - [Cell.Plan] says which replicas should move: plan.go. No move gives a zone a majority unasked: zones.go.
//   - [Cell.Next] says what to do next for a slot whose replicas move: next.go.
//   - [Cell.HandOvers] says which leaderships should move, and [Cell.Obstacle] whether a host can be stopped: lead.go.
//   - [Cell.GrowCatalog] lets a single machine grow to three: newcomers.go.
//   - [SpreadVIPs] assigns virtual IPs to balancers: vips.go.
package placement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// Cell is the manager's snapshot of all backend hosts and slots of one cell.
type Cell struct {
	Hosts []Host // in order of id
	Slots []Slot // in order of number
	// Replicas is how many replicas a slot should have.
	Replicas int
	// ReplaceAfter is how long a host must send no heartbeat before its replicas are replaced.
	ReplaceAfter time.Duration
	// SettleTime is how long a new replica must have kept up with its leader before it votes.
	SettleTime time.Duration
	// Even allows leadership transfers whose only purpose is to balance leaders over the hosts. The manager sets it
	// only occasionally, to limit their rate.
	Even bool
	// Alone is the status of the catalog on a single machine that has not grown yet, and otherwise nil.
	Alone *replicas.Status
}

// Host is a registered backend host.
type Host struct {
	ID, Zone    string
	Incarnation uint64 // of its data folder
	Decided     catalog.HostState
	// Alive reports whether its latest heartbeat is recent.
	Alive bool
	// Silent is the time since its latest heartbeat.
	Silent time.Duration
	// Full is true if its disk has little or no free space. It gets neither replicas nor leaderships.
	Full bool
	// Slow is true if its disk is slow. An election then takes long, so balancing gives it no leadership.
	Slow bool
	// Crashes is true if it has restarted again and again. Balancing gives it no leadership.
	Crashes bool
	// Tiebreaker is true if it hands its leaderships over to equally fit voters. Balancing gives it none.
	Tiebreaker bool
	// Free is the free space on its disk in bytes, from its latest heartbeat.
	Free int64
	// Declines is true if a replica on the host recently failed to take over as leader, for example because its disk is
	// slow.
	Declines bool
	// Problems are those of its latest heartbeat.
	Problems []health.Problem
}

// Slot combines a slot's record in the catalog with the status that its replicas report.
type Slot struct {
	catalog.Slot
	Number uint16
	// Name is the slot's name in status texts. The default is "slot" and the number.
	Name       string
	Partitions int
	// Heard has the status of each replica on a host that is alive.
	Heard []replicas.Status
	// Close is how long the joining replica (Slot.Add) has been within CaughtUpLagMax entries of the leader.
	Close time.Duration
	// Stalled is how long the joining replica has lagged by more than that without progress, judging by its leader's
	// status and its host's disk usage.
	Stalled time.Duration
	// Absent is, for each replica that a live host should report but does not, how long it has been missing.
	Absent map[replicas.MemberName]time.Duration
}

// CaughtUpLagMax is how many entries a replica may lag and still count as caught up ("current").
const CaughtUpLagMax = copies.LagMax

// stalledMax is how long a new replica may show no progress. The leader does not see how much of a snapshot, and of the
// messages that it refers to, has arrived. Over a slow network a snapshot can take this long.
const stalledMax = time.Hour

// host returns a registered host, or nil.
func (c *Cell) host(id string) *Host {
	i, ok := slices.BinarySearchFunc(c.Hosts, id, func(h Host, id string) int { return strings.Compare(h.ID, id) })
	if !ok {
		return nil
	}
	return &c.Hosts[i]
}

// takes reports whether the host can be given replicas.
func (h *Host) takes() bool { return h.Alive && !h.Full && h.Decided.State == catalog.Serving }

func nameOf(r catalog.Replica) replicas.MemberName { return replicas.NameOf(r.HostID, r.Number) }

// Leader returns the status of the slot's leader, or nil if no replica reports that it leads. If two do, the higher
// term wins.
func (s *Slot) Leader() *replicas.Status { return copies.Leader(s.Heard) }

// Copies says which copies of a slot are whole.
func (c *Cell) Copies(s *Slot) copies.Group {
	var placed []replicas.MemberName
	for _, r := range s.Placed() {
		placed = append(placed, nameOf(r))
	}
	return copies.Of(s.name(), s.Heard, placed, func(id string) copies.Host {
		if h := c.host(id); h != nil && h.Alive && copies.Reports(s.Heard, id) {
			return copies.Host{Problems: h.Problems}
		}
		return copies.Host{Silent: true}
	})
}

// reported returns the status that a replica reports, or nil if there is none.
func (s *Slot) reported(r catalog.Replica) *replicas.Status {
	for i := range s.Heard {
		if s.Heard[i].HostID == r.HostID && s.Heard[i].Number == r.Number {
			return &s.Heard[i]
		}
	}
	return nil
}

// follower returns the leader's progress record of a member, or nil.
func follower(leader *replicas.Status, name replicas.MemberName) *replicas.FollowerStatus {
	for i := range leader.Followers {
		if f := &leader.Followers[i]; replicas.NameOf(f.ID, f.Number) == name {
			return f
		}
	}
	return nil
}

// isCurrent reports whether a member responds to its leader and lags by at most CaughtUpLagMax.
func isCurrent(leader *replicas.Status, name replicas.MemberName) bool {
	return copies.IsCurrent(follower(leader, name))
}

// JoinerCaughtUp reports whether the replicas that join the slot are current.
func (s *Slot) JoinerCaughtUp() bool {
	leader := s.Leader()
	return s.Add != catalog.Replica{} && leader != nil && isCurrent(leader, nameOf(s.Add)) &&
		(!s.Triples() || isCurrent(leader, nameOf(s.Second)))
}

// JoinerLastIndex returns the last entry that the replica that joins the slot has on its disk, as far as the leader
// knows.
func (s *Slot) JoinerLastIndex() uint64 {
	if leader := s.Leader(); leader != nil {
		if f := follower(leader, nameOf(s.Add)); f != nil {
			return f.Match
		}
	}
	return 0
}

// JoinerFreeBytes returns the free space in bytes on the disk of the replica that joins a slot.
func (c *Cell) JoinerFreeBytes(s *Slot) int64 {
	if h := c.host(s.Add.HostID); h != nil {
		return h.Free
	}
	return 0
}

// MissingReplicas returns the replicas that hosts should report and do not, although they are alive.
func (c *Cell) MissingReplicas(s *Slot) (absent []replicas.MemberName) {
	for _, r := range s.Placed() {
		if h := c.host(r.HostID); h != nil && h.Alive && s.reported(r) == nil {
			absent = append(absent, nameOf(r))
		}
	}
	return absent
}

// isLost reports whether a replica is permanently lost: its host has another data folder, or has run for long without
// it.
func (c *Cell) isLost(s *Slot, r catalog.Replica) bool {
	h := c.host(r.HostID)
	if h == nil {
		return true
	}
	// After an accepted loss the folder has another number and the replica is there, but only a host that is alive reports
	// it.
	if r.Incarnation != 0 && r.Incarnation != h.Incarnation && h.Alive && s.reported(r) == nil {
		return true
	}
	return s.Changed && s.Absent[nameOf(r)] >= c.ReplaceAfter
}

// isDead reports whether a host has been silent for so long that its replicas are replaced. A drained host is expected
// back.
func (c *Cell) isDead(id string) bool {
	h := c.host(id)
	return h == nil || !h.Alive && h.Silent >= c.ReplaceAfter && h.Decided.State != catalog.Drained &&
		c.ReplacementBlocker() ==
			"" && !c.isHeard(id)
}

// isStalled reports whether to give up on the joining replica. That happens sooner if its host's disk is full, because
// another host can do better.
func (c *Cell) isStalled(s *Slot) bool {
	return s.Stalled >= stalledMax || s.Stalled >= c.ReplaceAfter && c.host(s.Add.HostID).Full
}

// isHeard reports whether the host is a current follower of some slot's leader, even if its heartbeats do not reach the
// metadata service.
func (c *Cell) isHeard(id string) bool {
	for i := range c.Slots {
		leader := c.Slots[i].Leader()
		if leader != nil && slices.ContainsFunc(leader.Followers, func(f replicas.FollowerStatus) bool {
			return f.ID == id && isCurrent(leader, f.Name())
		}) {
			return true
		}
	}
	return false
}

// Steps returns what each slot does next, or waits for. Slots that need no change are omitted.
func (c *Cell) Steps() (steps []Step) {
	moves := c.Plan()
	for i := range c.Slots {
		s := &c.Slots[i]
		var move *Move
		if at := slices.IndexFunc(moves, func(m Move) bool { return m.Slot == s.Number }); at >= 0 {
			move = &moves[at]
		}
		if step := c.Next(s, move); step.Text != "" {
			steps = append(steps, step)
		}
	}
	return steps
}

// Describe returns a status text for a host that is drained, leaving or down, or "" if there is nothing to report.
func (c *Cell) Describe(h *Host) string {
	obstacle, silent := c.Obstacle(h), h.Silent.Round(time.Second)
	switch {
	case h.Decided.State == catalog.Drained && !h.Alive:
		return fmt.Sprintf("%s is drained and has been silent for %v; its replicas wait for it (run chasqui host remove %s "+
			"if it will not return)", h.ID, silent, h.ID)
	case h.Decided.State == catalog.Drained && obstacle == "":
		return fmt.Sprintf("%s is drained and safe to stop", h.ID)
	case h.Decided.State == catalog.Leaving && obstacle == "":
		return fmt.Sprintf("%s holds nothing any more and can be removed", h.ID)
	case h.Decided.State != catalog.Serving:
		return fmt.Sprintf("%s is %s: %s", h.ID, h.Decided.State, obstacle)
	case h.Alive || !slices.ContainsFunc(c.Slots, func(s Slot) bool { return s.On(h.ID) && !c.isSole(&s) }):
		return ""
	case c.ReplacementBlocker() != "":
		return fmt.Sprintf("%s has been silent for %v; no replicas are replaced while %s", h.ID, silent,
			c.ReplacementBlocker())
	default:
		return fmt.Sprintf("%s has been silent for %v; its replicas are replaced after %v", h.ID, silent, c.ReplaceAfter)
	}
}

// Obstacle returns why a drained host may not be stopped, or a leaving one not be removed. It is "" if the operation is
// safe, and for hosts that serve.
func (c *Cell) Obstacle(h *Host) string {
	switch h.Decided.State {
	case catalog.Drained:
		return c.mayStop(h.ID)
	case catalog.Leaving:
		held := 0
		for i := range c.Slots {
			if c.Slots[i].On(h.ID) {
				held++
			}
		}
		if held == 0 {
			return c.refills()
		}
		for _, m := range c.Plan() {
			if m.Remove.HostID == h.ID && m.Waits != "" && m.Waits != waitsForOthers {
				return fmt.Sprintf("%d replicas have still to move: %s", held, m.Waits)
			}
		}
		if silent := c.silentBeside(h.ID); silent != "" {
			return fmt.Sprintf("%d replicas have still to move: %s does not answer (run chasqui host remove %[2]s if it "+
				"will not return)", held, silent)
		}
		return fmt.Sprintf("%d replicas have still to move%s", held, c.consequence(h))
	}
	return ""
}

// silentBeside returns a host that shares a slot with the given one, does not answer and is expected back, or "".
func (c *Cell) silentBeside(id string) string {
	for _, h := range c.Hosts {
		shared := func(s Slot) bool { return s.On(id) && s.On(h.ID) && !c.isSole(&s) }
		if !h.Alive && h.Decided.State != catalog.Leaving && slices.ContainsFunc(c.Slots, shared) {
			return h.ID
		}
	}
	return ""
}

// refills names a slot that has too few replicas and is getting another one, or returns "". A dead replica leaves
// before its successor votes, and the successor may die too. Operators stop other hosts when a removal has ended.
func (c *Cell) refills() string {
	moves := c.Plan()
	for i := range c.Slots {
		s := &c.Slots[i]
		planned := slices.ContainsFunc(moves, func(m Move) bool {
			return m.Slot == s.Number && (m.To != "" || m.Waits == waitsForOthers)
		})
		if len(s.Replicas) < c.Replicas && s.Leader() != nil && (s.Changing() || planned) && !c.isSole(s) {
			return fmt.Sprintf("slot %d has %d of %d replicas", s.Number, len(s.Replicas), c.Replicas)
		}
	}
	return ""
}
