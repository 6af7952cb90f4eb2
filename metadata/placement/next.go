package placement

import (
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// This file moves a replica of a slot (a Raft group that stores queues) to another host, one step at a time. The
// manager (the control loop on the metadata leader) executes each step, observes the result, and asks again. A normal
// move is:
//
//  1. The catalog records the change: the joining replica (Slot.Add), and the one that it replaces (Slot.Remove).
//  2. The new host creates an empty replica, and the slot's leader adds it as a learner.
//  3. When the learner has kept up for Cell.SettleTime, the leader promotes it to voter.
//  4. The leader removes the old replica.
//  5. The catalog records the new members. That ends the change.

// Step is what to do next for a slot. At most one of Command and Action is set. If neither is, the slot needs no
// change, or must wait.
type Step struct {
	// Command must be proposed to the catalog.
	Command *catalog.Command
	// Action must be requested from the slot's leader. Slot, Leader, Member and Index are its arguments.
	Action replicas.Action
	Slot   uint16
	Leader string // the ID of the host that must execute the action
	Member replicas.MemberName
	// Index is the log index of the Raft configuration from which the action was computed. The leader rejects the action
	// if the configuration has changed since, so a late or duplicate request is harmless.
	Index uint64
	// Text tells operators what the slot does or waits for. It is "" if there is nothing to report.
	Text string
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

// Next returns the next step of a slot. move is the move that Plan has returned for the slot, or nil.
//
// At most one voter is added or removed at a time, so the old and the new quorum always have a member in common. Only
// committed configurations are recorded in the catalog.
func (c *Cell) Next(s *Slot, move *Move) Step {
	leader := s.Leader()
	if leader == nil {
		// After an operator has given up the slot's other hosts, a survivor must force a new configuration (giveup.go).
		if survivor := s.survivorToForce(); survivor != nil {
			return s.forceStep(survivor)
		}
	}
	if leader == nil || len(leader.Configuration.Voters) == 0 { // without the leader's configuration, the slot must wait
		if !s.Changing() {
			return Step{}
		}
		return Step{Text: s.changeText("there is no leader")}
	}

	members := &leader.Configuration
	if !members.Committed { // Raft allows only one uncommitted configuration at a time
		return Step{Text: fmt.Sprintf("%s: the other replicas must agree on the membership", s.name())}
	}
	for _, name := range slices.Concat(members.Learners, members.Voters) {
		inCatalog := slices.ContainsFunc(s.Placed(), func(r catalog.Replica) bool { return nameOf(r) == name })
		if !inCatalog { // a deposed manager added this member, unaware of the new manager's decisions
			text := fmt.Sprintf("%s: %s is being removed, because it is not in the placement", s.name(), name)
			return c.removalStep(s, leader, name, text)
		}
	}

	switch {
	case s.GrowsToThree(): // newcomers.go
		return c.continueGrowthToThree(s, leader)
	case s.Changing():
		return c.continueChange(s, leader)
	case c.isSingleMachineSlot(s):
		return c.beginGrowthToThree(s)
	case !s.allReplicasAreIn(members): // the Raft group has dropped a replica that the catalog still lists
		return s.endChangeStep(members, fmt.Sprintf("slot %d has lost a member", s.Number))
	default:
		return s.beginChangeStep(move)
	}
}

// continueChange returns the next step of the membership change that the catalog has recorded for a slot. The first
// matching case wins.
func (c *Cell) continueChange(s *Slot, leader *replicas.Status) Step {
	members := &leader.Configuration
	add := nameOf(s.Add)
	remove := nameOf(s.Remove)
	isPromoted := members.Votes(add)
	switch {
	// The change is complete.
	case isPromoted && !members.Has(remove):
		return s.endChangeStep(members, s.changeText("done"))

	// The change must be abandoned, because the new replica is gone or makes no progress.
	case c.isLostDeadOrLeaving(s, s.Add) || (!isPromoted && c.isStalled(s)):
		return c.abandonStep(s, leader,
			"aborted, because "+s.Add.HostID+" is down, being removed, or making no progress")

	// The change must be abandoned, because another voter has died during the move. The promotion would now give one data
	// center a majority of the replicas (zones.go).
	case !isPromoted && c.promotionBreaksZoneRule(s):
		return c.abandonStep(s, leader, "aborted, because a replica in another zone is lost")

	// A lost replica cannot vote. While it is a member, a quorum needs all the others, so it is removed first.
	case members.Has(remove) && c.isLost(s, s.Remove):
		return c.removalStep(s, leader, remove, s.changeText("the lost replica is removed first"))

	// The new replica is created, copies the data, and is promoted.
	case s.statusOf(s.Add) == nil:
		// No action is needed: the response to its next heartbeat tells the host to create the replica.
		return Step{Text: s.changeText(s.Add.HostID + " is creating a replica")}
	case !members.Has(add):
		return s.actionStep(leader, replicas.AddLearner, add, s.changeText(s.Add.HostID+" starts copying"))
	case !isPromoted:
		if blocker := c.promotionBlocker(s, leader); blocker != "" {
			return Step{Text: s.changeText(blocker)}
		}
		if unreachable := c.UnreachableVoters(s); len(unreachable) > 0 {
			return c.removeUnreachableVoter(s, leader, unreachable)
		}
		return s.actionStep(leader, replicas.Promote, add, s.changeText(s.Add.HostID+" is promoted to voter"))

	// The new replica votes, and the old one is still a member.
	case s.mustKeepOldReplica(members):
		return s.endChangeStep(members, s.changeText(s.Remove.HostID+" stays, because another replica is lost"))
	default:
		return c.removalStep(s, leader, remove, s.changeText(s.Remove.HostID+" is being removed"))
	}
}

// mustKeepOldReplica reports whether s.Remove must stay after the promotion, until a later change replaces it.
//
// The promotion normally leaves the group with one voter more than before the change. If it has not, then
// removeUnreachableVoter has removed some other voter, and removing s.Remove too would leave too few. But a lost
// replica cannot stay beside its replacement on the same host.
func (s *Slot) mustKeepOldReplica(members *replicas.Configuration) bool {
	hasExtraVoter := len(members.Voters) > len(s.Replicas)
	return !hasExtraVoter && !s.replacesLostReplicaOnSameHost()
}

// replacesLostReplicaOnSameHost reports whether the running change gives a host a new replica in place of its lost one.
func (s *Slot) replacesLostReplicaOnSameHost() bool { return s.Remove.HostID == s.Add.HostID }

// isLostDeadOrLeaving reports whether a replica has no future: it is lost, or its host is dead or being removed.
func (c *Cell) isLostDeadOrLeaving(s *Slot, r catalog.Replica) bool {
	return c.isLost(s, r) || c.isDead(r.HostID) || c.host(r.HostID).isLeaving()
}

// allReplicasAreIn reports whether every replica that the catalog lists for the slot is in the Raft configuration.
func (s *Slot) allReplicasAreIn(members *replicas.Configuration) bool {
	return !slices.ContainsFunc(s.Replicas, func(r catalog.Replica) bool { return !members.Has(nameOf(r)) })
}

// promotionBlocker returns why the joining replica cannot be promoted to voter yet, or "" if it can.
func (c *Cell) promotionBlocker(s *Slot, leader *replicas.Status) string {
	if s.CaughtUpFor < c.SettleTime {
		if f := follower(leader, nameOf(s.Add)); f != nil && f.Lag > CaughtUpLagMax {
			return fmt.Sprintf("%s is catching up, %d entries behind", s.Add.HostID, f.Lag)
		}
		return fmt.Sprintf("%s must keep up for %v", s.Add.HostID, c.SettleTime)
	}

	// The old replica may have the only copy of a stored message, so the new one must first have copied all messages. If
	// the old replica is down or lost, waiting would save nothing.
	if c.isOnLiveHost(s, s.Remove) {
		if text := health.MissingMessages(c.host(s.Add.HostID).Problems, leader.Name); text != "" {
			return s.Add.HostID + " is incomplete: " + text
		}
	}

	// After the promotion, a group of three has four voters and a quorum of three. So every voter on a live host must be
	// responding to the leader. The replica that leaves is exempt: its disk may be full, and the other three suffice.
	for _, r := range s.Replicas {
		name := nameOf(r)
		if r == s.Remove || !c.isOnLiveHost(s, r) {
			continue
		}
		if !leader.Configuration.Votes(name) || name == leaderName(leader) {
			continue
		}
		if !respondsWithLatestConfiguration(leader, name) {
			return fmt.Sprintf("%s must respond to its leader first", r.HostID)
		}
	}
	return ""
}

// respondsWithLatestConfiguration reports whether a follower has recently responded to its leader, and has stored the
// leader's latest Raft configuration.
func respondsWithLatestConfiguration(leader *replicas.Status, name replicas.MemberName) bool {
	f := follower(leader, name)
	if f == nil {
		return false
	}
	return f.AgeMs <= copies.RespondsWithin.Milliseconds() && f.Match >= leader.Configuration.Index
}

// UnreachableVoters returns the voters that are down or lost, if they make the promotion of a new replica unsafe.
// Otherwise it returns nil. The slot must have a leader.
//
// A promotion is unsafe if the quorum would then depend on the new replica. For example, take three voters, of which
// one is down. The other two are a quorum. After the promotion there are four voters, and a quorum needs the new
// replica too. If it died, the slot would have no leader, and could not undo the promotion.
func (c *Cell) UnreachableVoters(s *Slot) (unreachable []catalog.Replica) {
	leader := s.Leader()
	for _, r := range s.Replicas {
		name := nameOf(r)
		if !leader.Configuration.Votes(name) {
			continue
		}
		if c.isLost(s, r) || (!c.host(r.HostID).Alive && !isCaughtUp(leader, name)) {
			unreachable = append(unreachable, r)
		}
	}

	voters := len(leader.Configuration.Voters)
	quorumAfterPromotion := (voters+1)/2 + 1
	if voters-len(unreachable) >= quorumAfterPromotion {
		return nil
	}
	return unreachable
}

// removeUnreachableVoter returns the step that makes a promotion safe: it removes one of the unreachable voters that is
// not expected back. If all are expected back, the step only says what the slot waits for.
//
// The removal loses nothing, because it commits only when a majority of the remaining voters has all earlier entries.
// Still, it waits until the new replica has finished copying. Until then, the unreachable voter might come back with
// entries that another disk has lost.
func (c *Cell) removeUnreachableVoter(s *Slot, leader *replicas.Status, unreachable []catalog.Replica) Step {
	// Prefer the replica that this change removes anyway.
	slices.SortStableFunc(unreachable, func(a, b catalog.Replica) int { return trueFirst(a == s.Remove, b == s.Remove) })
	for _, r := range unreachable {
		if c.isLostDeadOrLeaving(s, r) {
			return c.removalStep(s, leader, nameOf(r), s.changeText(r.HostID+" is lost, and is removed first"))
		}
	}
	waitsFor := fmt.Sprintf("%s becomes a voter when %s responds again, or is removed (chasqui host remove %[2]s)",
		s.Add.HostID, unreachable[0].HostID)
	return Step{Text: s.changeText(waitsFor)}
}

// beginChangeStep returns the step that records a planned move in the catalog. m may be nil.
func (s *Slot) beginChangeStep(m *Move) Step {
	if m == nil {
		return Step{}
	}
	if m.To == "" {
		return Step{Text: fmt.Sprintf("slot %d needs another replica, because %s: %s", s.Number, m.Reason, m.Blocker)}
	}
	change := catalog.SlotChange{Slot: s.Number, Add: catalog.Replica{HostID: m.To}, Remove: m.Remove}
	return Step{
		Command: &catalog.Command{Kind: catalog.KindBeginChange, Change: change},
		Text:    fmt.Sprintf("slot %d gets a replica on %s, because %s", s.Number, m.To, m.Reason),
	}
}

// endChangeStep returns the step that ends the change, by recording the group's voters in the catalog.
func (s *Slot) endChangeStep(members *replicas.Configuration, text string) Step {
	change := catalog.SlotChange{Slot: s.Number, Add: s.Add, Remove: s.Remove}
	for _, r := range s.Placed() {
		if members.Votes(nameOf(r)) {
			change.Replicas = append(change.Replicas, r)
		}
	}
	return Step{Command: &catalog.Command{Kind: catalog.KindSettleSlot, Change: change}, Text: text}
}

// abandonStep returns the next step that undoes the change. The joining replica first leaves the group, and then the
// catalog records the remaining members.
func (c *Cell) abandonStep(s *Slot, leader *replicas.Status, reason string) Step {
	if add := nameOf(s.Add); leader.Configuration.Has(add) {
		return c.removalStep(s, leader, add, s.changeText(reason))
	}
	return s.endChangeStep(&leader.Configuration, s.changeText("aborted"))
}

// removalStep returns the next step that removes a member from its group. If the member is the leader, it first
// transfers its leadership. That takes milliseconds, whereas an election would take a second.
func (c *Cell) removalStep(s *Slot, leader *replicas.Status, name replicas.MemberName, text string) Step {
	if name != leaderName(leader) {
		return s.actionStep(leader, replicas.Remove, name, text)
	}
	if to := c.successor(leader); to != "" {
		return s.actionStep(leader, replicas.HandOver, to, text)
	}
	return Step{Text: text + "; no other replica can lead yet"}
}

// actionStep returns a step that the slot's leader must execute.
func (s *Slot) actionStep(leader *replicas.Status, action replicas.Action, member replicas.MemberName,
	text string) Step {
	return Step{
		Action: action,
		Slot:   s.Number,
		Leader: leader.HostID,
		Member: member,
		Index:  leader.Configuration.Index,
		Text:   text,
	}
}

// name returns the slot's name in status texts.
func (s *Slot) name() string {
	if s.Name != "" {
		return s.Name
	}
	return fmt.Sprintf("slot %d", s.Number)
}

// changeText returns a status text that describes the slot's membership change, followed by its progress.
func (s *Slot) changeText(progress string) string {
	if s.Remove == noReplica || s.replacesLostReplicaOnSameHost() {
		return fmt.Sprintf("%s gets a replica on %s: %s", s.name(), s.Add.HostID, progress)
	}
	return fmt.Sprintf("%s moves from %s to %s: %s", s.name(), s.Remove.HostID, s.Add.HostID, progress)
}
