package scenario

import (
	"slices"
	"time"
)

// These features aim the faults that stay in the end (liveness.go) at a backlog, or at further machines.

func (s *Scenario) endsWithCore() bool { return s.Liveness != nil && s.Liveness.feature() == "core" }

// joiners returns the machines of "serve" that join the founders' cell and stay.
func (s *Scenario) joiners() (names []string) {
	for _, f := range s.Faults {
		if s.Topology.Together && f.Kind == HostAdded && !slices.Contains(s.Kinds(), HostRemoved) {
			names = append(names, f.On...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// moreMachines lets a cluster of "serve" grow to four or five machines.
func moreMachines() feature {
	return feature{stream: "machines", chance: 0.2,
		when: func(s *Scenario) bool { return s.Topology.Together && !s.MovesHosts() && s.disksStay() },
		draw: func(d *drawer) {
			d.Topology.Spares = 1 + d.random.IntN(2)
			for _, h := range d.Topology.Of(RoleServe)[d.Topology.Metadata:] {
				d.Faults = append(d.Faults, Fault{At: firstFault, Kind: HostAdded, On: []string{h.Name}})
			}
			slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
		}}
}

func outerLinks() feature {
	return feature{name: "outer-links", about: "at the end a fourth and a fifth machine each lose a link, " +
		"and must still serve",
		chance: 0.7, when: func(s *Scenario) bool { return s.endsWithCore() && len(s.joiners()) > 0 },
		has: func(s *Scenario) bool {
			return s.endsWithCore() && slices.ContainsFunc(s.Liveness.Staying, func(f Fault) bool {
				return len(f.On) == 1 && slices.Contains(s.joiners(), f.On[0])
			})
		},
		draw: func(d *drawer) {
			d.Liveness.Staying = nil
			for _, name := range d.joiners() {
				d.Liveness.Staying = append(d.Liveness.Staying, Fault{Kind: oneOf(d, []FaultKind{Cut, CutOneWay}),
					On: []string{name}, And: []string{oneOf(d, d.Topology.Of(RoleServe)[:d.Topology.Metadata]).Name}})
			}
		},
		remove: func(s *Scenario) { s.Liveness = nil }}
}

// HasSickBacklog reports whether a backlog must flow under the staying faults.
func (s *Scenario) HasSickBacklog() bool {
	return s.Liveness != nil && s.Liveness.Backlog && s.Topology.MaxMemory > 0
}

func sickBacklog() feature {
	return feature{name: "sick-backlog", about: "at the end one disk is full or unreadable, " +
		"and a backlog must still be delivered",
		chance: 0.6, has: (*Scenario).HasSickBacklog,
		when: func(s *Scenario) bool {
			return s.endsWithCore() && 0 < s.Topology.MaxMemory && s.Topology.MaxMemory < largestMemory
		},
		draw: func(d *drawer) {
			hosts := slices.DeleteFunc(d.outsiders(), func(h Host) bool { return !h.Has(RoleBackend) })
			f := oneOf(d, []Fault{{Kind: FullDisk, Arg: RoomLeast}, {Kind: HungReads}})
			f.On = []string{hosts[0].Name}
			d.Liveness = &Liveness{Staying: []Fault{f}, Backlog: true}
		},
		remove: func(s *Scenario) { s.Liveness = nil }}
}

// backlogBeside is staysBroken with a backlog.
func backlogBeside(f Fault) Scenario {
	s := staysBroken(f)
	s.Topology.MaxMemory, s.Liveness.Backlog = 1, true
	return s
}

// fiveMachines returns a short run in which two machines lose their links to the leaders of slots that they lack.
func fiveMachines() Scenario {
	return Scenario{Topology: Topology{Together: true, Slots: 4, Spares: 2}, FaultyPhase: 10 * time.Second,
		Liveness: &Liveness{Staying: []Fault{
			{Kind: Cut, On: []string{"serve-4"}, And: []string{"serve-1"}},
			{Kind: Cut, On: []string{"serve-5"}, And: []string{"serve-2"}}}}}
}
