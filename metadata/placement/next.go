package placement

import (
	"cmp"
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

// Action is what the leader of a slot is asked to do.
type Action uint8

// The actions. Their numbers are part of the RPC format.
const (
	AddLearner Action = iota + 1
	Promote
	Remove
	HandOver
	ForceSingleMember
)

// Step is what to do next for a slot. It has either a command for the catalog, or an action for the slot's leader, or
// neither: then the slot is well, or waits.
type Step struct {
	Command *catalog.Command
	Action  Action
	Slot    uint16
	Leader  string // the host that leads the slot
	Member  replicas.MemberName
	// Index is the log index of the configuration from which the action was computed. The leader refuses it if there is
	// another one by now, so an action that comes late or twice does no harm.
	Index uint64
	// Text says what the slot does or waits for. It is "" if nothing moves.
	Text string
}

// Next returns the next step of a slot. move is what Plan wants for it, or nil.
//
// The first row that fits counts. At most one voter is added or removed at a time, so old and new majorities have a
// member in common. Only what is in a committed configuration is taken over into the catalog.
func (c *Cell) Next(s *Slot, move *Move) Step {
	leader := s.Leader()
	if left := s.left(); leader == nil && left != nil {
		return s.ask(left, ForceSingleMember, replicas.NameOf(left.HostID, left.Number),
			fmt.Sprintf("slot %d continues with the copy of %s alone", s.Number, left.HostID))
	}
	if leader == nil || len(leader.Configuration.Voters) == 0 {
		if !s.Changing() {
			return Step{}
		}
		return Step{Text: s.sentence("no replica leads")}
	}
	members, add, remove := &leader.Configuration, nameOf(s.Add), nameOf(s.Remove)
	if !members.Committed { // raft begins no other change before that
		return Step{Text: fmt.Sprintf("%s: the other replicas must agree on who is a member", s.name())}
	}
	for _, name := range slices.Concat(members.Learners, members.Voters) {
		if !slices.ContainsFunc(s.Placed(), func(r catalog.Replica) bool { return nameOf(r) == name }) {
			// It was added by a manager that did not know of its successor's decisions.
			return s.leave(
				c, leader, name, fmt.Sprintf("%s: %s leaves, because it is not in the placement", s.name(), name),
			)
		}
	}
	switch {
	case !s.Changing():
		if !s.all(members) {
			return s.settle(members, fmt.Sprintf("slot %d has lost a member", s.Number))
		}
		return s.begin(move)
	case members.Votes(add) && !members.Has(remove):
		return s.settle(members, s.sentence("done"))
	case c.isDead(s.Add.HostID) || c.isLost(s, s.Add) || c.host(s.Add.HostID).Decided.State == catalog.Leaving ||
		!members.Votes(add) && c.isStalled(s):
		if members.Has(add) {
			return s.leave(c, leader, add,
				s.sentence("it is given up, because "+s.Add.HostID+" is gone, leaves, or copies nothing"))
		}
		return s.settle(members, s.sentence("given up"))
	case members.Has(remove) && c.isLost(s, s.Remove):
		// It can no longer help, and until it is gone, the others must agree without exception.
		return s.leave(c, leader, remove, s.sentence("the lost replica leaves first"))
	case s.reported(s.Add) == nil:
		return Step{Text: s.sentence(s.Add.HostID + " makes a replica")} // the topology tells it to
	case !members.Has(add):
		return s.ask(leader, AddLearner, add, s.sentence(s.Add.HostID+" begins to copy"))
	case !members.Votes(add):
		if waits := c.mayNotVote(s, leader); waits != "" {
			return Step{Text: s.sentence(waits)}
		}
		if missed := c.UnreachableVoters(s); len(missed) > 0 {
			return c.makeWay(s, leader, missed)
		}
		return s.ask(leader, Promote, add, s.sentence(s.Add.HostID+" gets its vote"))
	case len(members.Voters) <= len(s.Replicas) && s.Remove.HostID != s.Add.HostID:
		// Another voter has made way. Without the old replica the slot would have too few, so that needs its own change.
		return s.settle(members, s.sentence(s.Remove.HostID+" stays, because another replica is gone"))
	default:
		return s.leave(c, leader, remove, s.sentence(s.Remove.HostID+" leaves"))
	}
}

// left returns the only replica that the catalog has if the others were given up (PlanForcedRecovery) and it does not
// know that yet, or nil.
func (s *Slot) left() *replicas.Status {
	if s.Changing() || len(s.Replicas) != 1 {
		return nil
	}
	left := s.reported(s.Replicas[0])
	if left == nil || left.Leader != "" || left.Role == replicas.RoleRejoining || left.Role == replicas.RoleStarting ||
		len(left.Configuration.Voters) < 2 {
		return nil
	}
	return left
}

// all reports whether all replicas of the catalog are members.
func (s *Slot) all(members *replicas.Configuration) bool {
	return !slices.ContainsFunc(s.Replicas, func(r catalog.Replica) bool { return !members.Has(nameOf(r)) })
}

// begin proposes the change that the slot needs.
func (s *Slot) begin(m *Move) Step {
	if m == nil {
		return Step{}
	}
	text := fmt.Sprintf("slot %d gets a replica on %s, because %s", s.Number, m.To, m.Reason)
	if m.To == "" {
		return Step{Text: fmt.Sprintf("slot %d needs another replica, because %s: %s", s.Number, m.Reason, m.Waits)}
	}
	change := catalog.SlotChange{Slot: s.Number, Add: catalog.Replica{HostID: m.To}, Remove: m.Remove}
	return Step{Command: &catalog.Command{Kind: catalog.KindBeginChange, Change: change}, Text: text}
}

// settle tells the catalog who is left after the change.
func (s *Slot) settle(members *replicas.Configuration, text string) Step {
	change := catalog.SlotChange{Slot: s.Number, Add: s.Add, Remove: s.Remove}
	for _, r := range s.Placed() {
		if members.Votes(nameOf(r)) {
			change.Replicas = append(change.Replicas, r)
		}
	}
	return Step{Command: &catalog.Command{Kind: catalog.KindSettleSlot, Change: change}, Text: text}
}

// ask returns a step for the leader.
func (s *Slot) ask(leader *replicas.Status, action Action, member replicas.MemberName, text string) Step {
	return Step{Action: action, Slot: s.Number, Leader: leader.HostID, Member: member, Index: leader.Configuration.Index,
		Text: text}
}

// leave returns the step by which a member leaves its group. A leader hands over first, which takes milliseconds. An
// election would take a second.
func (s *Slot) leave(c *Cell, leader *replicas.Status, name replicas.MemberName, text string) Step {
	if name != replicas.NameOf(leader.HostID, leader.Number) {
		return s.ask(leader, Remove, name, text)
	}
	if to := c.successor(leader); to != "" {
		return s.ask(leader, HandOver, to, text)
	}
	return Step{Text: text + "; no other replica can lead yet"}
}

// mayNotVote returns what a new replica waits for before it votes, or "". With its vote four replicas decide, and three
// must agree. So all that are alive must be able to, but for the one that leaves: its disk may be full, and the other
// three suffice.
func (c *Cell) mayNotVote(s *Slot, leader *replicas.Status) string {
	if s.Close < c.SettleTime {
		if f := follower(leader, nameOf(s.Add)); f != nil && f.Lag > CaughtUpLagMax {
			return fmt.Sprintf("%s copies and lacks %d entries", s.Add.HostID, f.Lag)
		}
		return fmt.Sprintf("%s must keep up for %v", s.Add.HostID, c.SettleTime)
	}
	for _, r := range s.Replicas {
		name := nameOf(r)
		h, f := c.host(r.HostID), follower(leader, name)
		if r == s.Remove || c.isLost(s, r) || !h.Alive || !leader.Configuration.Votes(name) ||
			name == replicas.NameOf(leader.HostID, leader.Number) {
			continue
		}
		if f == nil || f.Match < leader.Configuration.Index || f.AgeMs > answersWithin.Milliseconds() {
			return fmt.Sprintf("%s must answer its leader first", h.ID)
		}
	}
	return ""
}

// UnreachableVoters returns the voters of a slot with a leader that are silent or lost, if a majority would need the
// vote of a new replica because of them. Two of three voters are a majority, and two of four are not. If the new
// replica died then, the slot would have no leader, and could not take the vote back.
func (c *Cell) UnreachableVoters(s *Slot) (missed []catalog.Replica) {
	leader := s.Leader()
	for _, r := range s.Replicas {
		name := nameOf(r)
		if leader.Configuration.Votes(name) &&
			(c.isLost(s, r) || !c.host(r.HostID).Alive && !isCurrent(leader, name)) {
			missed = append(missed, r)
		}
	}
	if voters := len(leader.Configuration.Voters); voters-len(missed) > (voters+1)/2 {
		return nil
	}
	return missed
}

// makeWay returns the step before a new replica can vote in a slot that misses voters. A voter that is not expected
// back leaves. That loses nothing: the removal is committed only when most of the others have all entries before it.
// The voter has stayed while the new replica copied, because it might have come back with what another disk has lost.
func (c *Cell) makeWay(s *Slot, leader *replicas.Status, missed []catalog.Replica) Step {
	for _, r := range missed {
		if c.isLost(s, r) || c.isDead(r.HostID) || c.host(r.HostID).Decided.State == catalog.Leaving {
			return s.leave(c, leader, nameOf(r), s.sentence(r.HostID+" is gone and leaves first"))
		}
	}
	return Step{Text: s.sentence(fmt.Sprintf("%s votes when %s answers again, or is removed (chasqui host remove %[2]s)",
		s.Add.HostID, missed[0].HostID))}
}

func (s *Slot) name() string { return cmp.Or(s.Name, fmt.Sprintf("slot %d", s.Number)) }

// sentence says what moves, and then how far it is.
func (s *Slot) sentence(state string) string {
	if s.Remove == (catalog.Replica{}) || s.Remove.HostID == s.Add.HostID { // which has lost the one before
		return fmt.Sprintf("%s gets a replica on %s: %s", s.name(), s.Add.HostID, state)
	}
	return fmt.Sprintf("%s moves from %s to %s: %s", s.name(), s.Remove.HostID, s.Add.HostID, state)
}
