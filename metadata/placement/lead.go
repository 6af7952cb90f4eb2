package placement

import (
	"fmt"
	"maps"
	"slices"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

// This file chooses leadership transfers for the slots (the Raft groups that store queues). A transfer has one of two
// purposes: to take a leadership away from a host that is drained or being removed, or to spread the leaders evenly
// over the hosts.

// LeadershipTransfers returns the leadership transfers to make now. All slots that are led by drained or leaving hosts
// get a transfer at once. If there are no such transfers, at most one slot gets a transfer to balance the leaders. That
// needs c.MayBalanceLeaders, and a leader in every slot.
func (c *Cell) LeadershipTransfers() (steps []Step) {
	slotsLed := map[string]int{} // by host ID
	allHaveLeaders := true
	for i := range c.Slots {
		s := &c.Slots[i]
		leader := s.Leader()
		if leader == nil {
			allHaveLeaders = false
			continue
		}
		slotsLed[leader.HostID]++
		h := c.host(leader.HostID)
		if h == nil || h.isServing() {
			continue
		}
		if to := c.successor(leader); to != "" {
			text := fmt.Sprintf("%s takes over as leader of slot %d, because %s is %s",
				to.HostID(), s.Number, h.ID, h.Admin.State)
			steps = append(steps, s.actionStep(leader, replicas.HandOver, to, text))
		}
	}
	if len(steps) > 0 || !allHaveLeaders || !c.MayBalanceLeaders {
		return steps
	}

	if direct := c.balanceDirectly(slotsLed); len(direct) > 0 {
		return direct
	}
	return c.balanceAlongChain(slotsLed)
}

// balanceDirectly returns at most one transfer. The receiving host must lead at least two slots fewer than the host
// that gives up the leadership. Among such transfers, the one with the largest difference wins. A slot whose membership
// is changing keeps its leader.
func (c *Cell) balanceDirectly(slotsLed map[string]int) (best []Step) {
	bestDifference := 1 // at a difference of 1, a transfer would only swap the two counts
	for i := range c.Slots {
		s := &c.Slots[i]
		if s.Changing() {
			continue
		}
		leader := s.Leader()
		for _, name := range leader.Configuration.Voters {
			difference := slotsLed[leader.HostID] - slotsLed[name.HostID()]
			if difference > bestDifference && c.mayLeadForBalance(leader, name) {
				bestDifference = difference
				text := fmt.Sprintf("%s takes over as leader of slot %d, because %s leads more slots",
					name.HostID(), s.Number, leader.HostID)
				best = []Step{s.actionStep(leader, replicas.HandOver, name, text)}
			}
		}
	}
	return best
}

// balanceAlongChain returns at most one transfer that helps to balance two hosts that have no slot in common. Suppose
// that A leads 3 slots, B 2 and C 1, and that only B shares slots with both. Then B transfers a leadership to C now,
// and A can transfer one to B in a later round.
//
// The function does a breadth-first search for the shortest such chain of hosts, and returns its last transfer. So each
// transfer shortens the chain.
func (c *Cell) balanceAlongChain(slotsLed map[string]int) []Step {
	// A chain starts with a possible transfer to a host that leads fewer slots, like A to B. It may continue with
	// transfers between hosts that lead equally many. onChain has the hosts that some chain has reached, like B. Each pass
	// of the outer loop extends all chains by one host.
	onChain := map[string]bool{}
	for {
		extended := maps.Clone(onChain)
		for i := range c.Slots {
			s := &c.Slots[i]
			if s.Changing() {
				continue
			}
			leader := s.Leader()
			for _, name := range leader.Configuration.Voters {
				from := leader.HostID
				to := name.HostID()
				if from == to || !c.mayLeadForBalance(leader, name) {
					continue
				}
				difference := slotsLed[from] - slotsLed[to]
				switch {
				case difference > 0 && onChain[from]: // the end of a chain, like B to C
					text := fmt.Sprintf("%s takes over as leader of slot %d, so that %s can relieve another host", to, s.Number, from)
					return []Step{s.actionStep(leader, replicas.HandOver, name, text)}
				case difference > 0: // the start of a chain, like A to B
					extended[to] = true
				case difference == 0 && onChain[from]: // the middle of a longer chain
					extended[to] = true
				}
			}
		}
		if len(extended) == len(onChain) {
			return nil
		}
		onChain = extended
	}
}

// successor returns the voter to which the leader should transfer its leadership: the eligible voter with the smallest
// lag. It returns "" if no voter is eligible.
//
// A tiebreaker (a witness at a third site, which should not lead) is the last resort. It is chosen only if the
// caught-up followers alone, not counting the current leader, are a quorum. Otherwise the tiebreaker could only
// transfer the leadership back.
func (c *Cell) successor(leader *replicas.Status) (best replicas.MemberName) {
	bestLag := uint64(CaughtUpLagMax) + 1 // more than the lag of any eligible voter
	caughtUp := 0
	var tiebreaker replicas.MemberName
	for _, name := range leader.Configuration.Voters {
		if isCaughtUp(leader, name) { // never true for the leader itself
			caughtUp++
		}
		if !c.mayLead(leader, name) {
			continue
		}
		if c.host(name.HostID()).Tiebreaker {
			tiebreaker = name
			continue
		}
		if lag := follower(leader, name).Lag; lag < bestLag {
			best = name
			bestLag = lag
		}
	}
	followersAreQuorum := caughtUp > len(leader.Configuration.Voters)/2
	if best == "" && followersAreQuorum {
		return tiebreaker
	}
	return best
}

// mayLead reports whether a follower is an eligible target for a leadership transfer. It must be caught up. Its host
// must be alive, have free disk space, be neither drained nor leaving, and have no recent failed transfer.
func (c *Cell) mayLead(leader *replicas.Status, name replicas.MemberName) bool {
	h := c.host(name.HostID())
	return h != nil && h.acceptsReplicas() && !h.TransferFailed && isCaughtUp(leader, name)
}

// mayLeadForBalance is a stricter mayLead, for a transfer that only balances the leaders. Such a transfer is optional,
// so it also avoids hosts that are slow, unstable, or busy copying stored messages.
func (c *Cell) mayLeadForBalance(leader *replicas.Status, name replicas.MemberName) bool {
	if !c.mayLead(leader, name) {
		return false
	}
	h := c.host(name.HostID())
	isCopying := slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return p.Code == health.CopyIncomplete })
	return !h.DiskSlow && !h.CrashLooping && !h.Tiebreaker && !isCopying
}
