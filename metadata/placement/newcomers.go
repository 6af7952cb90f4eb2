package placement

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// A single machine grows to three at once, because two voters stop without either. Two newcomers become learners of the
// catalog, and then of all slots. When both have everything, they get votes in the slots, and last in the catalog.
// Until then nothing waits for them, and the first machine stays the manager.

// newcomers is how many hosts join a single machine.
const newcomers = 2

// isSole reports whether a slot has only its replica on a single machine. The usual moves leave such a slot alone.
func (c *Cell) isSole(s *Slot) bool { return c.Alone != nil && len(s.Replicas) == 1 }

// newcomers returns the registered hosts that copy the catalog of a single machine, and shall stay.
func (c *Cell) newcomers() (ids []string) {
	if c.Alone == nil {
		return nil
	}
	for _, name := range c.Alone.Configuration.Learners {
		if h := c.host(name.HostID()); h != nil && h.Decided.State != catalog.Leaving {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// newcomersMissing says why there are not two newcomers that work and have the catalog, or returns "".
func (c *Cell) newcomersMissing() string {
	if found := len(c.newcomers()); found != newcomers {
		return fmt.Sprintf("%d of %d new machines have joined (chasqui host invite NAME --role metadata+all)", found,
			newcomers)
	}
	for _, name := range c.Alone.Configuration.Learners {
		switch h := c.host(name.HostID()); {
		case h == nil || !h.Alive:
			return fmt.Sprintf("%s does not answer (run chasqui host remove %[1]s if it will not return)", name.HostID())
		case h.Full:
			return "the disk of " + h.ID + " is too full"
		case !h.takes():
			return fmt.Sprintf("%s is %s", h.ID, h.Decided.State)
		case !isCurrent(c.Alone, name):
			return h.ID + " copies the catalog"
		}
	}
	return ""
}

// growthObstacle says why the newcomers must not vote in any group yet, or returns "".
func (c *Cell) growthObstacle() string {
	if missing := c.newcomersMissing(); missing != "" {
		return missing
	}
	lacking, settled := 0, true
	for i := range c.Slots {
		if s := &c.Slots[i]; c.isSole(s) {
			if settled = settled && s.Close >= c.SettleTime; !c.isCopied(s) {
				lacking++
			}
		}
	}
	switch both := strings.Join(c.newcomers(), " and "); {
	case lacking > 0:
		return fmt.Sprintf("%s have copied %d of %d slots", both, len(c.Slots)-lacking, len(c.Slots))
	case !settled:
		return fmt.Sprintf("%s must keep up for %v", both, c.SettleTime)
	}
	return ""
}

// isCopied reports whether both new replicas of a slot have its log and its stored messages.
func (c *Cell) isCopied(s *Slot) bool {
	lacks := func(r catalog.Replica) bool {
		return c.hasLeft(s, r) || health.MissingMessages(c.host(r.HostID).Problems, s.Leader().Name) != ""
	}
	return s.Triples() && s.JoinerCaughtUp() && !lacks(s.Add) && !lacks(s.Second)
}

// hasLeft reports whether the replica of a newcomer will never vote.
func (c *Cell) hasLeft(s *Slot, r catalog.Replica) bool {
	return c.isLost(s, r) || !slices.Contains(c.newcomers(), r.HostID)
}

// beginTripling gives a slot of a single machine a replica on both newcomers.
func (c *Cell) beginTripling(s *Slot) Step {
	if c.newcomersMissing() != "" {
		return Step{}
	}
	ids := c.newcomers()
	change := catalog.SlotChange{Slot: s.Number, Add: catalog.Replica{HostID: ids[0]},
		Second: catalog.Replica{HostID: ids[1]}}
	return Step{Command: &catalog.Command{Kind: catalog.KindBeginChange, Change: change},
		Text: fmt.Sprintf("%s gets replicas on %s and %s", s.name(), ids[0], ids[1])}
}

// triple is Next for a slot that gets two replicas at once. A slot that waits has no text: GrowCatalog speaks for all.
func (c *Cell) triple(s *Slot, leader *replicas.Status) Step {
	members := &leader.Configuration
	waiting := slices.DeleteFunc([]catalog.Replica{s.Add, s.Second}, func(r catalog.Replica) bool {
		return members.Votes(nameOf(r))
	})
	if len(waiting) == 0 {
		return s.settle(members, s.name()+" has three replicas")
	}
	if at := slices.IndexFunc(waiting, func(r catalog.Replica) bool { return c.hasLeft(s, r) }); at >= 0 {
		text := fmt.Sprintf("%s stops growing, because the replica on %s is gone or leaves", s.name(), waiting[at].HostID)
		if len(members.Learners) > 0 {
			return s.ask(leader, Remove, members.Learners[0], text)
		}
		return s.settle(members, text)
	}
	for _, r := range waiting {
		if !members.Has(nameOf(r)) && s.reported(r) != nil && c.hasTurn(s) {
			return s.ask(leader, AddLearner, nameOf(r), fmt.Sprintf("%s begins to copy %s", r.HostID, s.name()))
		}
	}
	switch {
	case len(waiting) == 1: // the leader was interrupted, and a third voter can only help
		return s.ask(leader, Promote, nameOf(waiting[0]), fmt.Sprintf("%s gets its vote in %s", waiting[0].HostID, s.name()))
	case c.growthObstacle() != "":
		return Step{}
	}
	return s.ask(leader, PromoteAll, "", fmt.Sprintf("%s gives votes to %s and %s", s.name(), s.Add.HostID,
		s.Second.HostID))
}

// hasTurn reports whether fewer than changesPerHost slots before s are still being copied.
func (c *Cell) hasTurn(s *Slot) bool {
	copying := 0
	for i := range c.Slots {
		if other := &c.Slots[i]; other.Number < s.Number && other.Triples() && !other.JoinerCaughtUp() {
			copying++
		}
	}
	return copying < changesPerHost
}

// GrowCatalog returns the next step for the catalog of a single machine. keys has the IDs of the metadata hosts, and
// heard the replicas of those that answer.
func (c *Cell) GrowCatalog(keys map[string]string, heard []replicas.Status) Step {
	members := &c.Alone.Configuration
	step := func(action Action, name replicas.MemberName, text string) Step {
		return Step{Action: action, Member: name, Index: members.Index, Text: "the cluster grows to three machines: " + text}
	}
	for _, name := range members.Learners {
		replaces := func(r replicas.Status) bool { return r.HostID == name.HostID() && r.Number != name.Number() }
		if _, keyed := keys[name.HostID()]; !keyed || slices.ContainsFunc(heard, replaces) {
			return step(Remove, name, "the copy of the catalog on "+name.HostID()+" is gone")
		}
	}
	for _, r := range heard {
		name := replicas.NameOf(r.HostID, r.Number)
		if _, keyed := keys[r.HostID]; keyed && r.Number != 0 && !members.Has(name) && len(members.Learners) < newcomers {
			return step(AddLearner, name, r.HostID+" begins to copy the catalog")
		}
	}
	switch obstacle := c.growthObstacle(); {
	case len(c.Hosts) <= 1:
		return Step{}
	case obstacle != "":
		return step(0, "", obstacle)
	case len(c.Slots) == 0 || slices.ContainsFunc(c.Slots, func(s Slot) bool { return len(s.Replicas) == 1 }):
		return step(0, "", "the new machines get their votes in the slots")
	}
	return step(PromoteAll, "", "the new machines get their votes in the catalog")
}
