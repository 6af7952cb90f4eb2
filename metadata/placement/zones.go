package placement

import (
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
)

// A zone with most replicas of a slot acknowledges messages alone, and they are lost with it. So no finished change
// gives a zone a majority that it did not have, unless an operator removes a host. The slot waits with a replica less.

// majorityZone returns the zone that has more than half of some hosts.
func (c *Cell) majorityZone(ids []string) (zone string, found bool) {
	counts := map[string]int{}
	for _, id := range ids {
		if h := c.host(id); h != nil {
			if counts[h.Zone]++; 2*counts[h.Zone] > len(ids) {
				return h.Zone, true
			}
		}
	}
	return "", false
}

// givesMajority reports whether the zone of a host newly has a majority if the host takes the place of remove.
func (c *Cell) givesMajority(s *Slot, remove catalog.Replica, to *Host) bool {
	staying := slices.DeleteFunc(slices.Clone(s.Replicas), func(r catalog.Replica) bool { return r == remove })
	before, had := c.majorityZone(hostsOf(s.Replicas))
	after, has := c.majorityZone(append(hostsOf(staying), to.ID))
	return has && (!had || before != after)
}

// needsOperator reports whether a host may not take the place of remove, which may be no replica. Where the zones are
// too few to avoid a majority, a slot still gets its missing replicas.
func (c *Cell) needsOperator(s *Slot, remove catalog.Replica, to *Host) bool {
	if from := c.host(remove.HostID); from != nil {
		return from.Decided.State != catalog.Leaving && c.givesMajority(s, remove, to)
	}
	return c.givesMajority(s, remove, to) && c.canSpread(min(len(s.Replicas)+1, c.Replicas))
}

// canSpread reports whether so many replicas fit on the hosts that stay, silent ones too, without a zone's majority.
func (c *Cell) canSpread(wanted int) bool {
	fit, counts := 0, map[string]int{}
	for i := range c.Hosts {
		if h := &c.Hosts[i]; h.Decided.State != catalog.Leaving && counts[h.Zone] < wanted/2 {
			counts[h.Zone]++
			fit++
		}
	}
	return fit >= wanted
}

// waitsForZone says why a replica does not go to a host.
func waitsForZone(remove catalog.Replica, to *Host) string {
	text := fmt.Sprintf("zone %s would get most of its replicas. Start a host in another zone", to.Zone)
	if remove.HostID == "" {
		return text + ", or remove the hosts that will not return"
	}
	return text + ", or accept that with chasqui host remove " + remove.HostID
}

// isDiverted reports whether a new replica would give its zone a majority, because it would take the place of a voter
// that has died during the move (makeWay).
func (c *Cell) isDiverted(s *Slot) bool {
	gone := func(r catalog.Replica) bool { return c.isLost(s, r) || c.isDead(r.HostID) }
	return !gone(s.Remove) && slices.ContainsFunc(c.UnreachableVoters(s), func(r catalog.Replica) bool {
		return gone(r) && c.needsOperator(s, r, c.host(s.Add.HostID))
	})
}

// consequence returns a clause about a zone that gets a majority by the removal of a host, or "".
func (c *Cell) consequence(leaving *Host) string {
	for i := range c.Slots {
		s := &c.Slots[i]
		if to := c.host(s.Add.HostID); to != nil && s.Remove.HostID == leaving.ID && c.givesMajority(s, s.Remove, to) {
			return fmt.Sprintf("; zone %s gets most replicas of a slot, which will not survive its loss", to.Zone)
		}
	}
	return ""
}

// largerOfTwoZones returns the zone that gets the majorities if there are just two, and otherwise "". Then the other
// zone may fail.
func largerOfTwoZones(hosts []*catalog.Host) string {
	counts := map[string]int{}
	for _, h := range hosts {
		counts[h.Zone]++
	}
	if len(counts) != 2 {
		return ""
	}
	return slices.MaxFunc(hosts, func(a, b *catalog.Host) int { return counts[a.Zone] - counts[b.Zone] }).Zone
}

// rank orders false before true.
func rank(later bool) int {
	if later {
		return 1
	}
	return 0
}
