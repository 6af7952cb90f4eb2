package placement

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// This file grows a cluster from a single machine to three. It adds both new machines, the newcomers, at once, because
// a Raft group with two voters stops when either of them fails. The Raft groups are the catalog (the metadata) and the
// slots (which store the queues). The order is:
//
//  1. Both newcomers become learners of the catalog.
//  2. They become learners of every slot. From here on, Slot.GrowsToThree is true until the slot has three voters.
//  3. When both have copied everything, they are promoted in the slots.
//  4. Last, they are promoted in the catalog, so that the first machine stays its leader, which directs these steps.
//
// Until the promotions, no request waits for a newcomer. A group has two voters only for the milliseconds between its
// two promotions.

// newcomerCount is how many hosts join a single machine.
const newcomerCount = 2

// GrowCatalog returns the next step for the catalog's own Raft group. c.SingleMachine, which is that group's status
// while it has one voter, must not be nil.
//
// The map invited is used as a set of host IDs. It has the metadata hosts with an accepted TLS key or an invitation.
// reports has the status of the catalog's replica on each reachable host.
func (c *Cell) GrowCatalog(invited map[string]string, reports []replicas.Status) Step {
	const prefix = "the cluster is growing to three machines: "
	members := &c.SingleMachine.Configuration // the catalog's Raft configuration
	step := func(action replicas.Action, name replicas.MemberName, text string) Step {
		return Step{Action: action, Member: name, Index: members.Index, Text: prefix + text}
	}
	wait := func(text string) Step { return Step{Index: members.Index, Text: prefix + text} }

	// Remove a learner whose key was revoked, or whose host now runs a different replica because it has lost its disk.
	for _, name := range members.Learners {
		_, isInvited := invited[name.HostID()]
		replacesLearner := func(r replicas.Status) bool { return r.HostID == name.HostID() && r.Number != name.Number() }
		if !isInvited || slices.ContainsFunc(reports, replacesLearner) {
			return step(replicas.Remove, name, "the catalog replica on "+name.HostID()+" is lost")
		}
	}

	// Add a newcomer as a learner. Each replica has a number, which distinguishes it from earlier replicas on its host. A
	// replica with the number 0 has bootstrapped a group, so it is not a newcomer.
	for _, r := range reports {
		name := replicas.NameOf(r.HostID, r.Number)
		_, isInvited := invited[r.HostID]
		isNewcomer := isInvited && r.Number != 0
		if isNewcomer && !members.Has(name) && len(members.Learners) < newcomerCount {
			return step(replicas.AddLearner, name, r.HostID+" starts copying the catalog")
		}
	}

	// Promote the learners, unless they must wait. While no other machine has registered, there is nothing to report.
	blocker := c.growthBlocker()
	hasOneReplica := func(s Slot) bool { return len(s.Replicas) == 1 }
	switch {
	case len(c.Hosts) <= 1:
		return Step{}
	case blocker != "":
		return wait(blocker)
	case len(c.Slots) == 0 || slices.ContainsFunc(c.Slots, hasOneReplica): // the slots come first (step 3)
		return wait("the new machines are promoted to voters in the slots")
	}
	return step(replicas.PromoteAll, "", "the new machines are promoted to voters in the catalog")
}

// isSingleMachineSlot reports whether a slot still has only its replica on a single machine. Plan makes no moves for
// such a slot.
func (c *Cell) isSingleMachineSlot(s *Slot) bool {
	return c.SingleMachine != nil && len(s.Replicas) == 1
}

// beginGrowthToThree returns the step that gives a single machine's slot a replica on each newcomer. It returns an
// empty step if the newcomers are not ready.
func (c *Cell) beginGrowthToThree(s *Slot) Step {
	if c.newcomerBlocker() != "" {
		return Step{}
	}
	ids := c.newcomers()
	change := catalog.SlotChange{
		Slot:      s.Number,
		Add:       catalog.Replica{HostID: ids[0]},
		SecondAdd: catalog.Replica{HostID: ids[1]},
	}
	return Step{
		Command: &catalog.Command{Kind: catalog.KindBeginChange, Change: change},
		Text:    fmt.Sprintf("%s gets replicas on %s and %s", s.name(), ids[0], ids[1]),
	}
}

// continueGrowthToThree returns the next step of a slot that gets two replicas at once: s.Add and s.SecondAdd. If the
// slot must wait, the step has no text, because the step of GrowCatalog describes the progress of all slots.
func (c *Cell) continueGrowthToThree(s *Slot, leader *replicas.Status) Step {
	members := &leader.Configuration
	unpromoted := slices.DeleteFunc([]catalog.Replica{s.Add, s.SecondAdd}, func(r catalog.Replica) bool {
		return members.Votes(nameOf(r))
	})
	if len(unpromoted) == 0 {
		return s.endChangeStep(members, s.name()+" has three replicas")
	}

	// If a newcomer has dropped out, remove the learners one by one, and then end the change.
	for _, r := range unpromoted {
		if !c.hasDroppedOut(s, r) {
			continue
		}
		text := fmt.Sprintf("%s stops growing, because the replica on %s is lost or being removed", s.name(), r.HostID)
		if len(members.Learners) > 0 {
			return s.actionStep(leader, replicas.Remove, members.Learners[0], text)
		}
		return s.endChangeStep(members, text)
	}

	// Add a new replica as a learner, once its host has created it and reports its status.
	for _, r := range unpromoted {
		if !members.Has(nameOf(r)) && s.statusOf(r) != nil && c.mayStartCopying(s) {
			return s.actionStep(leader, replicas.AddLearner, nameOf(r), r.HostID+" starts copying "+s.name())
		}
	}

	// The action PromoteAll, at the end of this function, promotes the two learners one after the other. If only one is
	// left, the slot's leader was interrupted between the two promotions. The slot has two voters now, and a third can
	// only help. So promote the last learner without further checks.
	if len(unpromoted) == 1 {
		last := unpromoted[0]
		return s.actionStep(leader, replicas.Promote, nameOf(last),
			fmt.Sprintf("%s is promoted to voter in %s", last.HostID, s.name()))
	}
	if c.growthBlocker() != "" {
		return Step{}
	}
	text := fmt.Sprintf("%s gives votes to %s and %s", s.name(), s.Add.HostID, s.SecondAdd.HostID)
	return s.actionStep(leader, replicas.PromoteAll, "", text)
}

// mayStartCopying reports whether the newcomers may start to copy s. They copy the slots in the order of their numbers,
// and at most changesPerHostMax at once. So the function counts the earlier slots that are still being copied.
func (c *Cell) mayStartCopying(s *Slot) bool {
	copying := 0
	for i := range c.Slots {
		other := &c.Slots[i]
		isCopying := other.GrowsToThree() && !other.JoinerCaughtUp()
		if other.Number < s.Number && isCopying {
			copying++
		}
	}
	return copying < changesPerHostMax
}

// newcomers returns the IDs of the registered hosts that are learners of the catalog, and are not being removed.
func (c *Cell) newcomers() (ids []string) {
	if c.SingleMachine == nil {
		return nil
	}
	for _, name := range c.SingleMachine.Configuration.Learners {
		if h := c.host(name.HostID()); h != nil && !h.isLeaving() {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// newcomerBlocker returns "" if there are two healthy newcomers that have copied the catalog. Otherwise it says what
// is missing.
func (c *Cell) newcomerBlocker() string {
	if joined := len(c.newcomers()); joined != newcomerCount {
		return fmt.Sprintf("%d of %d new machines have joined (chasqui host invite NAME --role metadata+all)",
			joined, newcomerCount)
	}
	for _, name := range c.SingleMachine.Configuration.Learners {
		h := c.host(name.HostID())
		switch {
		case h == nil || !h.Alive:
			return fmt.Sprintf("%s is not responding (run chasqui host remove %[1]s if it will not return)", name.HostID())
		case h.DiskFull:
			return "the disk of " + h.ID + " is too full"
		case !h.acceptsReplicas():
			return fmt.Sprintf("%s is %s", h.ID, h.Admin.State)
		case !isCaughtUp(c.SingleMachine, name):
			return h.ID + " is copying the catalog"
		}
	}
	return ""
}

// growthBlocker returns why the newcomers must not be promoted in any group yet, or "" if they may be.
func (c *Cell) growthBlocker() string {
	if reason := c.newcomerBlocker(); reason != "" {
		return reason
	}
	uncopied := 0
	allKeptUp := true
	for i := range c.Slots {
		s := &c.Slots[i]
		if !c.isSingleMachineSlot(s) {
			continue
		}
		if !c.isCopied(s) {
			uncopied++
		}
		if s.CaughtUpFor < c.SettleTime {
			allKeptUp = false
		}
	}

	names := strings.Join(c.newcomers(), " and ")
	switch {
	case uncopied > 0:
		return fmt.Sprintf("%s have copied %d of %d slots", names, len(c.Slots)-uncopied, len(c.Slots))
	case !allKeptUp:
		return fmt.Sprintf("%s must keep up for %v", names, c.SettleTime)
	}
	return ""
}

// isCopied reports whether both new replicas of a slot have its Raft log and its stored messages.
func (c *Cell) isCopied(s *Slot) bool {
	hasMessages := func(r catalog.Replica) bool {
		return !c.hasDroppedOut(s, r) && health.MissingMessages(c.host(r.HostID).Problems, s.Leader().Name) == ""
	}
	return s.GrowsToThree() && s.JoinerCaughtUp() && hasMessages(s.Add) && hasMessages(s.SecondAdd)
}

// hasDroppedOut reports whether a new replica will never be promoted, because it is lost or its host is no longer a
// newcomer.
func (c *Cell) hasDroppedOut(s *Slot, r catalog.Replica) bool {
	return c.isLost(s, r) || !slices.Contains(c.newcomers(), r.HostID)
}
