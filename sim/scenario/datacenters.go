package scenario

import (
	"slices"
	"strings"
	"time"

	"chasqui/sim/world"
)

// Most seeds have three equal zones and three replicas. The rows of this file draw other layouts, and aim faults at
// their weak places.

// The third place is from nearThird to farThird away, one way.
const nearThird, farThird = time.Millisecond, 20 * time.Millisecond

func tiebreaker() feature {
	return feature{name: "tiebreaker", about: "two machines are in two data centers, and the third is a tiebreaker",
		stream: "places", chance: 0.2, staysSmall: true, has: func(s *Scenario) bool { return s.Topology.Tiebreaker },
		needs: "three machines in three zones, without virtual IPs",
		fits: func(s *Scenario) bool {
			t := &s.Topology
			return t.Together && t.Metadata == 3 && t.Zones == 3 && t.VIPs == 0
		},
		draw: func(d *drawer) {
			d.Topology.Tiebreaker = true
			d.Distances = []Distance{{OneWay: d.moment(nearThird, farThird), On: inZone(d.storing(), 2)}}
		},
		remove: func(s *Scenario) { s.Topology.Tiebreaker, s.Distances = false, nil }}
}

func inZone(hosts []Host, zone int) []string {
	return namesWhere(hosts, func(h Host) bool { return h.Zone == zone })
}

// betweenDataCenters draws a fault of the link between the data centers, or a loss of power in a data center.
func (d *drawer) betweenDataCenters(hosts []Host, kinds ...FaultKind) Fault {
	zone := d.random.IntN(2)
	f := Fault{Kind: oneOf(d, kinds), On: inZone(hosts, zone)}
	if f.BreaksLinks() {
		f.And = inZone(hosts, 1-zone)
	}
	return f
}

// takesCopy reports whether a fault costs a slot a copy for good or for long, or replaces a metadata host.
func (d *drawer) takesCopy(f Fault) bool {
	return f.Kind == MetadataReplaced || (f.ends() || f.Kind.is(damagesData)) && f.hits(d.all(RoleBackend))
}

func (d *drawer) addFault(f Fault) {
	d.Faults = append(d.Faults, f)
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// brokenLink breaks the link between the data centers under load, for a while or for good.
func brokenLink() feature {
	return feature{stream: "broken-link", chance: 0.8,
		when: func(s *Scenario) bool { return s.Topology.Tiebreaker && len(s.Faults) > 0 },
		draw: func(d *drawer) {
			f := d.betweenDataCenters(d.Topology.Of(RoleServe), Cut, CutOneWay)
			f.At = d.moment(d.anyFaultFrom(), d.FaultyPhase-rotQuiet)
			if f.Stays = d.random.IntN(2) == 0 && !d.MovesHosts(); f.Stays {
				d.Faults = slices.DeleteFunc(d.Faults, d.takesCopy)
			} else {
				f.For = d.moment(rotQuiet/2, d.FaultyPhase-f.At)
			}
			d.addFault(f)
		}}
}

// endWithDataCenters gives a scenario with a tiebreaker the endings that judge its promises, also in a small seed.
func (s *Scenario) endWithDataCenters() *Scenario {
	// A replacement may stand in another zone than the machine that it replaces.
	if !s.Topology.Tiebreaker || slices.Contains(s.Kinds(), MetadataReplaced) {
		return s
	}
	d := &drawer{Scenario: s, random: world.Stream(s.Seed, "draw/data-centers")}
	if s.Liveness == nil && !s.Yields && !slices.ContainsFunc(s.Topology.Hosts(), s.ails) {
		s.Liveness = d.faultsBefore(d.random.IntN(faultsBeforeMax))
		s.Liveness.Staying = []Fault{d.betweenDataCenters(d.storing(), Cut, CutOneWay, Power)}
	}
	excludesLosses := s.Shortage != nil && s.Shortage.Resident == ShapeDeduplication // see ResidentShapes
	if d.random.IntN(2) == 0 && !s.Loses(LossDispensable) && s.canLoseDispensable() && !excludesLosses {
		s.Losses = append(s.Losses, LossDispensable)
	}
	return s
}

// layout is the backend hosts of the first cell, which take turns in the zones unless they are placed.
type layout struct {
	backends, zones int
	placed          string
}

func (d *drawer) lay(layouts ...layout) {
	t, l := &d.Topology, oneOf(d, layouts)
	t.Backends, t.Zones, t.Placed = l.backends, l.zones, l.placed
}

// layouts draws 2+1, 2+2, 2+1+1 or 2+2+1 backend hosts.
func layouts() feature {
	return feature{stream: "sites", chance: 0.14, when: hasSingleRoles,
		draw: func(d *drawer) { d.lay(layout{3, 2, ""}, layout{4, 2, ""}, layout{4, 3, ""}, layout{5, 3, ""}) }}
}

func fiveReplicas() feature {
	return feature{name: "five-replicas", about: "each slot has five replicas, on 2+2+1, 3+2+1, 3+2 or 3+3 hosts",
		stream: "replicas", chance: 0.1, when: hasSingleRoles, staysSmall: true,
		draw: func(d *drawer) {
			d.Topology.Replicas = replicasMax
			d.lay(layout{5, 3, ""}, layout{6, 3, RoleBackend + "-6=0"}, layout{5, 2, ""}, layout{6, 2, ""})
		},
		has:    func(s *Scenario) bool { return s.Topology.Replicas == replicasMax },
		remove: func(s *Scenario) { s.Topology.Replicas = 0 }}
}

// hasUnevenZones reports whether a replacement can give a zone a majority that it did not have.
func (s *Scenario) hasUnevenZones() bool {
	t := &s.Topology
	return !t.Together && t.Backends > t.ReplicaCount() && (t.Zones == 2 || t.Backends%t.Zones > 0 || t.Placed != "")
}

func (f *Fault) killsBackend() bool {
	return f.Kind == Power && f.Stays && len(f.On) == 1 && strings.HasPrefix(f.On[0], RoleBackend)
}

// unevenZones lets a host die whose replicas can only go to another zone.
func unevenZones() feature {
	return feature{name: "uneven-zones", about: "a backend host dies, and its replacement could give a zone a majority",
		chance: 0.9, staysSmall: true,
		when: func(s *Scenario) bool { return s.hasUnevenZones() && len(s.Faults) > 0 },
		draw: func(d *drawer) {
			if slices.ContainsFunc(d.Faults, d.takesCopy) {
				return
			}
			zone := d.Topology.Zones - 1 // the smallest
			if zone == 1 {
				zone = 0 // it has the majorities
			}
			d.addFault(Fault{Kind: Power, At: d.moment(firstFault, d.FaultyPhase/2), Stays: true,
				On: inZone(d.Topology.Of(RoleBackend), zone)[:1]})
		},
		has: func(s *Scenario) bool {
			return s.hasUnevenZones() && slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.killsBackend() })
		},
		remove: func(s *Scenario) { s.editFaults(func(f *Fault) bool { return !f.killsBackend() }) }}
}
