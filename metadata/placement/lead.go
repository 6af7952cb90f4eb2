package placement

import (
	"fmt"
	"maps"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// mayLead reports whether a member is a suitable target for a leadership transfer.
func (c *Cell) mayLead(leader *replicas.Status, name replicas.MemberName) bool {
	h := c.host(name.HostID())
	return h != nil && h.takes() && !h.Declines && isCurrent(leader, name)
}

// mayRelieve is mayLead for a transfer that only balances leaders. A host that copies is too busy for that.
func (c *Cell) mayRelieve(leader *replicas.Status, name replicas.MemberName) bool {
	h := c.host(name.HostID())
	return c.mayLead(leader, name) && !h.Slow && !h.Crashes && !h.Tiebreaker &&
		!slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return p.Code == health.CopyIncomplete })
}

// successor returns the member that should lead after the present leader: the most current voter on a host that takes
// leaderships, or "" if there is none. A tiebreaker comes last, and only if a majority is left without the leader.
// Otherwise the tiebreaker could only hand the leadership back.
func (c *Cell) successor(leader *replicas.Status) (best replicas.MemberName) {
	least := uint64(CaughtUpLagMax) + 1
	current, tiebreaker := 0, replicas.MemberName("")
	for _, name := range leader.Configuration.Voters {
		if isCurrent(leader, name) {
			current++
		}
		if !c.mayLead(leader, name) {
			continue
		}
		if c.host(name.HostID()).Tiebreaker {
			tiebreaker = name
		} else if lag := follower(leader, name).Lag; lag < least {
			best, least = name, lag
		}
	}
	if best == "" && current > len(leader.Configuration.Voters)/2 {
		return tiebreaker
	}
	return best
}

// HandOvers returns the leadership transfers to make. Slots led by drained or leaving hosts come first, all at once. If
// there are none, one slot moves from a host that leads at least two more than another. A slot in a membership change
// keeps its leader.
func (c *Cell) HandOvers() (steps []Step) {
	leads, all := map[string]int{}, true
	for i := range c.Slots {
		s := &c.Slots[i]
		leader := s.Leader()
		if leader == nil {
			all = false
			continue
		}
		leads[leader.HostID]++
		if h := c.host(leader.HostID); h != nil && h.Decided.State != catalog.Serving {
			if to := c.successor(leader); to != "" {
				steps = append(steps, s.ask(leader, HandOver, to, fmt.Sprintf("%s takes the lead of slot %d, because %s is %s",
					to.HostID(), s.Number, h.ID, h.Decided.State)))
			}
		}
	}
	if len(steps) > 0 || !all || !c.Even {
		return steps
	}
	most := 1 // a move changes nothing if the difference is not larger
	for i := range c.Slots {
		s := &c.Slots[i]
		leader := s.Leader()
		if s.Changing() {
			continue
		}
		for _, name := range leader.Configuration.Voters {
			if more := leads[leader.HostID] - leads[name.HostID()]; more > most && c.mayRelieve(leader, name) {
				most = more
				steps = []Step{s.ask(leader, HandOver, name,
					fmt.Sprintf("%s takes the lead of slot %d, because %s leads more slots", name.HostID(), s.Number, leader.HostID))}
			}
		}
	}
	if len(steps) == 0 {
		return c.passOn(leads)
	}
	return steps
}

// passOn balances leaders between hosts that have no slot in common. If A leads 3 slots, B 2 and C 1, then B hands over
// to C, and A can hand over to B next time. It returns the last step of the shortest such chain, so each step shortens
// the chain.
func (c *Cell) passOn(leads map[string]int) []Step {
	onChain := map[string]bool{} // a host that leads one slot more can hand over to these, directly or through others
	for {
		longer := maps.Clone(onChain)
		for i := range c.Slots {
			s := &c.Slots[i]
			leader := s.Leader()
			for _, name := range leader.Configuration.Voters {
				from, to := leader.HostID, name.HostID()
				switch more := leads[from] - leads[to]; {
				case s.Changing() || from == to || !c.mayRelieve(leader, name):
				case more > 0 && onChain[from]:
					return []Step{s.ask(leader, HandOver, name,
						fmt.Sprintf("%s takes the lead of slot %d, so that %s can relieve another host", to, s.Number, from))}
				case more > 0 || more == 0 && onChain[from]:
					longer[to] = true
				}
			}
		}
		if len(longer) == len(onChain) {
			return nil
		}
		onChain = longer
	}
}

// mayStop returns why a host cannot be stopped temporarily, or "" if it can. Each of its slots must have a whole
// majority without it, and without the hosts that were drained before it.
func (c *Cell) mayStop(id string) string {
	host := c.host(id)
	for i := range c.Slots {
		s := &c.Slots[i]
		if !s.On(id) {
			continue
		}
		leader := s.Leader()
		switch {
		case leader == nil:
			return fmt.Sprintf("slot %d has no leader", s.Number)
		case leader.HostID == id && c.successor(leader) == "":
			return fmt.Sprintf("it leads slot %d, and no other replica can lead yet", s.Number)
		case leader.HostID == id:
			return fmt.Sprintf("it still leads slot %d", s.Number)
		}
		group := c.Copies(s)
		for i := range group.Copies {
			other := c.host(group.Copies[i].ID)
			if other != nil && other.Decided.State == catalog.Drained && other.Decided.Version < host.Decided.Version {
				group.Copies[i].Gap = other.ID + " was drained before"
			}
		}
		if obstacle := group.Obstacle(copies.OfHost(id)); obstacle != "" {
			return obstacle
		}
	}
	return ""
}
