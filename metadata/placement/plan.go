package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

// changesPerHost bounds the concurrent membership changes that a host takes part in. Each copies a slot over the
// network and to a disk.
const changesPerHost = 2

// waitsForOthers is the Move.Waits of a move whose hosts have reached changesPerHost.
const waitsForOthers = "other slots move first"

// Move is a planned membership change of a slot: it adds one replica, and may remove one.
type Move struct {
	Slot uint16
	// To is the host that should get the replica. It is "" if that cannot begin yet; Waits then says why.
	To string
	// Remove is the replica that the new one replaces, if any.
	Remove catalog.Replica
	// Reason says why the move is needed, and Waits what blocks it. Both are sentence fragments for status texts.
	Reason, Waits string
}

// InitialAssignment spreads slots over hosts of a new cluster. A slot has one replica in each zone while there are
// enough zones. The hosts hold about as many replicas as one another, and are preferred as leader about as often.
func InitialAssignment(hosts []*catalog.Host, slots, wanted int) catalog.Assignment {
	return assign(hosts, slots, wanted, largerOfTwoZones(hosts))
}

// assign is InitialAssignment with a zone that wins ties.
func assign(hosts []*catalog.Host, slots, wanted int, home string) catalog.Assignment {
	sorted := slices.SortedFunc(slices.Values(hosts), func(a, b *catalog.Host) int { return strings.Compare(a.ID, b.ID) })
	held := make(map[*catalog.Host]int, len(sorted))
	assignment := make(catalog.Assignment, slots)
	for slot := range assignment {
		first := slot % len(sorted) // leads
		rest := slices.Concat(sorted[first:], sorted[:first])
		members, others := rest[:1:1], slices.Clone(rest[1:])
		zones := map[string]int{rest[0].Zone: 1}
		for len(members) < min(wanted, len(sorted)) {
			next := slices.MinFunc(others, func(a, b *catalog.Host) int {
				return cmp.Or(cmp.Compare(zones[a.Zone], zones[b.Zone]), rank(a.Zone != home)-rank(b.Zone != home),
					cmp.Compare(held[a], held[b]))
			})
			members = append(members, next)
			others = slices.DeleteFunc(others, func(h *catalog.Host) bool { return h == next })
			zones[next.Zone]++
		}
		for _, h := range rest {
			if slices.Contains(members, h) {
				assignment[slot] = append(assignment[slot], h.ID)
				held[h]++
			}
		}
	}
	return assignment
}

// Add spreads new slots over the hosts that can take replicas. waits says why that must wait, or is "".
func (c *Cell) Add(numbers []uint16) (assignment catalog.Assignment, waits string) {
	var takes []*catalog.Host
	stay := 0
	for i := range c.Hosts {
		h := &c.Hosts[i]
		if c.Alone != nil && h.ID != c.Alone.HostID { // a founding replica votes at once
			continue
		}
		if h.Decided.State != catalog.Leaving {
			stay++
		}
		if h.takes() {
			takes = append(takes, &catalog.Host{ID: h.ID, Zone: h.Zone})
		}
	}
	if needed := max(1, min(c.Replicas, stay)); len(takes) < needed {
		return nil, fmt.Sprintf("%d backend hosts are needed that answer and have room, and there are %d", needed, len(takes))
	}
	assignment = make(catalog.Assignment, numbers[len(numbers)-1]+1)
	home := ""
	if len(c.Slots) > 0 {
		home, _ = c.majorityZone(hostsOf(c.Slots[0].Replicas))
	}
	for i, hosts := range assign(takes, len(numbers), c.Replicas, home) {
		if zone, found := c.majorityZone(hosts); found && c.canSpread(len(hosts)) {
			return nil, fmt.Sprintf("zone %s would get most of their replicas, because hosts of other zones are away", zone)
		}
		assignment[numbers[i]] = hosts
	}
	return assignment, ""
}

// planner counts what hosts hold once all changes in progress and all planned moves have completed.
type planner struct {
	*Cell
	held, partitions map[string]int // replicas, and partitions in them
	busy             map[string]int // changes under way and planned moves
	moves            []Move
}

// Plan returns the moves that the cell needs, at most one for each slot. Moves with a destination may begin at once. A
// slot that is changing has none.
//
// The priorities are: lost or missing replicas, replicas on dead hosts, replicas on leaving hosts, and replicas that
// share a zone while another zone has none. Only when none of these is left does Plan rebalance replicas from hosts
// with many to hosts with few.
func (c *Cell) Plan() []Move {
	p := &planner{Cell: c, held: map[string]int{}, partitions: map[string]int{}, busy: map[string]int{}}
	for i := range c.Slots {
		s := &c.Slots[i]
		for _, r := range s.Placed() {
			if r != s.Remove {
				p.count(s, r.HostID, +1)
			}
		}
		if s.Changing() {
			p.busy[s.Add.HostID]++
			p.busy[s.Remove.HostID]++
		}
	}
	for _, need := range []func(*Slot) (catalog.Replica, string, bool){p.lost, p.missing, p.dead, p.leaving, p.crowded} {
		for i := range c.Slots {
			s := &c.Slots[i]
			if s.Changing() || p.isPlanned(s) {
				continue
			}
			if remove, reason, ok := need(s); ok {
				p.move(s, remove, reason)
			}
		}
	}
	if len(p.moves) == 0 && !slices.ContainsFunc(c.Hosts, p.isMissed) {
		for p.balance() {
		}
	}
	return p.moves
}

// isMissed reports whether a host that holds replicas is down without having been drained. Until it is back or
// replaced, replicas are not rebalanced.
func (p *planner) isMissed(h Host) bool {
	return !h.Alive && p.held[h.ID] > 0 && h.Decided.State != catalog.Drained
}

func (p *planner) count(s *Slot, host string, by int) {
	p.held[host] += by
	p.partitions[host] += by * s.Partitions
}

func (p *planner) isPlanned(s *Slot) bool {
	return p.isSole(s) || slices.ContainsFunc(p.moves, func(m Move) bool { return m.Slot == s.Number })
}

func (p *planner) lost(s *Slot) (catalog.Replica, string, bool) {
	for _, r := range s.Replicas {
		if p.isLost(s, r) {
			return r, fmt.Sprintf("%s has lost its replica", r.HostID), true
		}
	}
	return catalog.Replica{}, "", false
}

func (p *planner) missing(s *Slot) (catalog.Replica, string, bool) {
	found := len(s.Replicas) < p.Replicas && p.destination(s, catalog.Replica{}) != nil
	return catalog.Replica{}, fmt.Sprintf("it has %d of %d replicas", len(s.Replicas), p.Replicas), found
}

func (p *planner) dead(s *Slot) (catalog.Replica, string, bool) {
	dead := slices.DeleteFunc(slices.Clone(s.Replicas), func(r catalog.Replica) bool { return !p.isDead(r.HostID) })
	if len(dead) == 0 {
		return catalog.Replica{}, "", false
	}
	r := dead[max(0, slices.IndexFunc(dead, func(r catalog.Replica) bool { // one that waits must not hold up another
		to := p.destination(s, r)
		return to != nil && !p.needsOperator(s, r, to)
	}))]
	return r, fmt.Sprintf("%s has been silent for %v", r.HostID, p.host(r.HostID).Silent.Round(time.Second)), true
}

func (p *planner) leaving(s *Slot) (catalog.Replica, string, bool) {
	for _, r := range s.Replicas {
		if p.host(r.HostID).Decided.State == catalog.Leaving {
			return r, fmt.Sprintf("%s is being removed", r.HostID), true
		}
	}
	return catalog.Replica{}, "", false
}

// crowded returns a replica that shares its zone with another one, if a zone with fewer replicas can take it.
func (p *planner) crowded(s *Slot) (catalog.Replica, string, bool) {
	var worst catalog.Replica
	for _, r := range s.Replicas {
		to := p.destination(s, r)
		if to == nil || p.inZone(s, to.Zone, r) >= p.inZone(s, p.host(r.HostID).Zone, r) {
			continue
		}
		if worst == (catalog.Replica{}) || p.held[r.HostID] > p.held[worst.HostID] {
			worst = r
		}
	}
	if worst == (catalog.Replica{}) {
		return worst, "", false
	}
	return worst, fmt.Sprintf("another replica is in the zone of %s", worst.HostID), true
}

// inZone returns how many replicas of a slot are in a zone, without one of them.
func (c *Cell) inZone(s *Slot, zone string, without catalog.Replica) (n int) {
	for _, r := range s.Replicas {
		if h := c.host(r.HostID); r != without && h != nil && h.Zone == zone {
			n++
		}
	}
	return n
}

// destination returns the best host for a replica that replaces remove, or nil if no host can take it. It prefers zones
// without a replica of the slot, then hosts with few replicas, then those with few partitions.
func (p *planner) destination(s *Slot, remove catalog.Replica) *Host {
	var best *Host
	for i := range p.Hosts {
		h := &p.Hosts[i]
		if !h.takes() || s.On(h.ID) && (h.ID != remove.HostID || !p.isLost(s, remove)) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(p.inZone(s, h.Zone, remove), p.inZone(s, best.Zone, remove)),
			rank(p.givesMajority(s, remove, h))-rank(p.givesMajority(s, remove, best)),
			cmp.Compare(p.held[h.ID], p.held[best.ID]), cmp.Compare(p.partitions[h.ID], p.partitions[best.ID])) < 0 {
			best = h
		}
	}
	return best
}

// move plans that a slot gets a replica on the best host.
func (p *planner) move(s *Slot, remove catalog.Replica, reason string) {
	m := Move{Slot: s.Number, Remove: remove, Reason: reason}
	to := p.destination(s, remove)
	from := p.host(remove.HostID)
	switch {
	case to == nil:
		m.Waits = "no other host can take it"
	case p.needsOperator(s, remove, to):
		m.Waits = waitsForZone(remove, to)
	case p.busy[to.ID] >= changesPerHost || from != nil && from.Alive && p.busy[from.ID] >= changesPerHost:
		m.Waits = waitsForOthers
	default:
		m.Waits = p.unready(s, remove)
	}
	if m.Waits == "" {
		m.To = to.ID
		p.plan(s, m)
		return
	}
	p.moves = append(p.moves, m)
}

func (p *planner) plan(s *Slot, m Move) {
	p.moves = append(p.moves, m)
	p.busy[m.To]++
	p.busy[m.Remove.HostID]++
	p.count(s, m.To, +1)
	if m.Remove != (catalog.Replica{}) {
		p.count(s, m.Remove.HostID, -1)
	}
}

// unready returns why no change of a slot can begin, or "". Replicas that start or rejoin come first: they may still
// need members that a change would remove.
func (c *Cell) unready(s *Slot, remove catalog.Replica) string {
	if s.Leader() == nil {
		return "no replica leads"
	}
	for _, r := range s.Replicas {
		h, status := c.host(r.HostID), s.reported(r)
		if r == remove || c.isLost(s, r) || !h.Alive {
			continue
		}
		if status == nil || status.Role == replicas.RoleRejoining || status.Role == replicas.RoleStarting {
			return r.HostID + " has not caught up since its start"
		}
	}
	return ""
}

// balance plans one move from a host with many replicas to one with at least two fewer. It reports whether there is
// such a move.
func (p *planner) balance() bool {
	var hosts []*Host
	for i := range p.Hosts {
		if h := &p.Hosts[i]; h.takes() && p.busy[h.ID] < changesPerHost {
			hosts = append(hosts, h)
		}
	}
	slices.SortStableFunc(hosts, func(a, b *Host) int { return cmp.Compare(p.held[a.ID], p.held[b.ID]) })
	for _, from := range slices.Backward(hosts) {
		for _, to := range hosts {
			if p.held[from.ID]-p.held[to.ID] < 2 {
				break
			}
			if s, r := p.share(from, to); s != nil {
				p.plan(s, Move{Slot: s.Number, To: to.ID, Remove: r, Reason: fmt.Sprintf("%s holds more replicas than %s",
					from.ID, to.ID)})
				return true
			}
		}
	}
	return false
}

// share picks the replica to move from one host to another; best is nil if there is none. The move must not put more of
// a slot's replicas into one zone. Among the candidates, it picks the one that best evens out the hosts' partition
// counts.
func (p *planner) share(from, to *Host) (best *Slot, replica catalog.Replica) {
	surplus, bestRest := p.partitions[from.ID]-p.partitions[to.ID], 0
	for i := range p.Slots {
		s := &p.Slots[i]
		at := slices.IndexFunc(s.Replicas, func(r catalog.Replica) bool { return r.HostID == from.ID })
		if at < 0 || s.Changing() || p.isPlanned(s) || s.On(to.ID) || p.unready(s, catalog.Replica{}) != "" {
			continue
		}
		r := s.Replicas[at]
		if p.inZone(s, to.Zone, r) > p.inZone(s, from.Zone, r) || p.givesMajority(s, r, to) {
			continue
		}
		if rest := max(surplus-2*s.Partitions, 2*s.Partitions-surplus); best == nil || rest < bestRest {
			best, replica, bestRest = s, r, rest
		}
	}
	return best, replica
}

// ReplacementBlocker returns why the replicas of unreachable hosts must not be replaced now, or "". If many hosts are
// unreachable at once, a network failure is more likely than that all have failed, and copying would make it worse.
// Unreachable hosts without replicas do not count: they were already replaced.
func (c *Cell) ReplacementBlocker() string {
	silent, all, zones := 0, 0, map[string][]bool{} // of the hosts in each zone, whether they are silent
	for i := range c.Hosts {
		if !c.Hosts[i].Alive && !slices.ContainsFunc(c.Slots, func(s Slot) bool { return s.On(c.Hosts[i].ID) }) {
			continue
		}
		all++
		if !c.Hosts[i].Alive {
			silent++
		}
		zones[c.Hosts[i].Zone] = append(zones[c.Hosts[i].Zone], !c.Hosts[i].Alive)
	}
	if 3*silent > all {
		return fmt.Sprintf("%d of %d hosts are silent", silent, all)
	}
	for i := range c.Hosts { // in order, so that the result is deterministic
		if of := zones[c.Hosts[i].Zone]; len(of) > 1 && !slices.Contains(of, false) {
			return fmt.Sprintf("all hosts of zone %s are silent", c.Hosts[i].Zone)
		}
	}
	return ""
}
