package metadata

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// defaultZone is the zone of a host without --zone. It must not pass for a further data center.
const defaultZone = "local"

// Survival says after which single loss all groups would go on, with all their messages.
type Survival struct {
	// Host is true if any one host may be lost, and Zone if any one data center may.
	Host bool `json:"any_host"`
	Zone bool `json:"any_zone"`
	// Text says so in one line, or says what is missing.
	Text string `json:"text"`
}

// Survival judges the loss of each host, machine and data center.
func (s *Status) Survival() Survival {
	const survives, fails = "survives the loss of any one ", "would not survive the loss of "
	if unknown := s.unknownGroups(); unknown != "" {
		return Survival{Text: "may not survive another loss: " + unknown}
	}
	groups := s.groups()
	if !slices.ContainsFunc(groups, func(g copies.Group) bool { return len(g.Copies) != 1 }) {
		return Survival{Text: "has one copy of its data, and " + fails + "that disk"}
	}
	if short := withoutMajority(groups); short != "" { // any host would be the weakest, also a dead one
		return Survival{Text: "would not survive another loss: " + short + s.newCopy()}
	}
	if id, obstacle := s.weakestHost(groups); id != "" {
		return Survival{Text: fails + id + ": " + obstacle + s.newCopy()}
	}
	found := Survival{Host: true, Text: survives + "machine"}
	machine := s.SharedMachine()
	if machine != "" {
		found.Text = survives + "host, but several of them share the machine " + machine
	}
	zone, _ := s.weakest(groups, zoneOf)
	switch unplaced := withoutZone(groups); {
	case len(places(groups, zoneOf)) < 2:
	case zone != "":
		found.Text += "; it " + fails + "the data center " + zone
	case unplaced != "":
		found.Text += "; the data center of " + unplaced + " is unknown (--zone)"
	default:
		found.Zone, found.Text = true, survives+"data center"
		if machine != "" {
			found.Text += ", but several hosts share the machine " + machine
		}
	}
	if at := slices.IndexFunc(s.Edge, func(e EdgeView) bool { return s.LastFrontend(e.ID) }); at >= 0 {
		found.Text += "; only " + s.Edge[at].ID + " serves clients"
	}
	return found
}

// SharedMachine returns a machine whose loss would stop a group, or "". If the loss of any one host is survived,
// several hosts share this machine.
func (s *Status) SharedMachine() string {
	machine, _ := s.weakest(s.groups(), func(c copies.Copy) string { return c.Machine })
	return machine
}

// withoutMajority says why a group already lacks a majority of whole copies, or returns "".
func withoutMajority(groups []copies.Group) string {
	for _, g := range groups {
		switch spare, gap := g.Spare(copies.Nothing); {
		case spare >= 0 || len(g.Copies) == 0:
		case !g.Led:
			return g.Name + " has no leader"
		default:
			return g.Name + " has too few whole copies: " + gap
		}
	}
	return ""
}

// unknownGroups says why the status lacks some groups, or returns "".
func (s *Status) unknownGroups() string {
	for i := range s.Cells {
		if cell := &s.Cells[i]; len(cell.Managers) > 0 && len(cell.Members) == 0 && cell.State != catalog.CellRemoved {
			return "the managers of " + cell.ID + " do not answer"
		}
	}
	if len(s.Slots) == 0 {
		return "there are no slots yet"
	}
	return ""
}

// newCopy returns a clause about the progress of a replica that does not vote yet, or "".
func (s *Status) newCopy() string {
	hosts := s.hosts()
	for i := range s.Slots {
		if slot := &s.Slots[i]; slot.Changing {
			id := slot.joiner()
			if text := health.MissingMessages(hosts[id].Problems, slot.name()); text != "" {
				return fmt.Sprintf("; %s gets a copy of %s (%s)", id, slot.name(), text)
			}
		}
	}
	return ""
}

func zoneOf(c copies.Copy) string { return c.Zone }

// places returns the known hosts, machines or zones of all copies, in order.
func places(groups []copies.Group, of func(copies.Copy) string) (all []string) {
	for _, g := range groups {
		for _, c := range g.Copies {
			if of(c) != "" {
				all = append(all, of(c))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// weakest returns the first place whose loss some group would not survive, and the reason.
func (s *Status) weakest(groups []copies.Group, of func(copies.Copy) string) (place, obstacle string) {
	for _, place := range places(groups, of) {
		if obstacle := s.obstacle(groups, func(c copies.Copy) bool { return of(c) == place }); obstacle != "" {
			return place, obstacle
		}
	}
	return "", ""
}

// weakestHost is weakest for hosts. It prefers a host that bridges a broken link, because that loss certainly stops a
// group. Another obstacle may only be a follower that must catch up first.
func (s *Status) weakestHost(groups []copies.Group) (id, obstacle string) {
	hostOf := func(c copies.Copy) string { return c.ID }
	links := s.BrokenLinks()
	for _, id := range places(groups, hostOf) {
		for i := 0; i < len(groups) && len(links) > 0; i++ {
			if obstacle := groups[i].Repaired().LinkObstacle(copies.OfHost(id), links); obstacle != "" {
				return id, obstacle
			}
		}
	}
	return s.weakest(groups, hostOf)
}

func withoutZone(groups []copies.Group) (id string) {
	for _, g := range groups {
		if at := slices.IndexFunc(g.Copies, copies.OfZone("")); at >= 0 {
			return g.Copies[at].ID
		}
	}
	return ""
}

// LayoutProblems returns the weaknesses that remain when all copies are whole. One copy and one zone are none: the
// operator has chosen them. Neither is the further voter that a slot has for a moment while it moves.
func (s *Status) LayoutProblems() (problems []health.Problem) {
	hosts := s.hosts()
	groups := s.controlPlaneCopies(hosts)
	for i := range s.Slots {
		switch slot, g := &s.Slots[i], s.Slots[i].copies(hosts); {
		case !slot.Changing:
			groups = append(groups, g)
		case g.Led && len(g.Copies) < MembersMin && !slot.triples(&g) &&
			g.Count(copies.OfHost(slot.joiner())) == 0 && len(slot.Replicas) >= MembersMin:
			problems = append(problems, health.Problem{Code: health.ReplicaMissing, Subject: g.Name,
				Text: "a copy is missing until " + slot.joiner() + " has caught up"})
		}
	}
	groups = slices.DeleteFunc(groups, func(g copies.Group) bool { return !g.Led })
	if at := slices.IndexFunc(groups, func(g copies.Group) bool { return len(g.Copies) == 2 }); at >= 0 {
		problems = append(problems, health.Problem{Code: health.LayoutUnsafe,
			Text: groups[at].Name + " has two copies, and stops without either"})
	}
	zones := places(groups, zoneOf)
	for _, zone := range zones {
		if text := zoneLoss(groups, zone); text != "" && len(zones) > 1 {
			problems = append(problems, health.Problem{Code: health.LayoutUnsafe, Subject: "data center " + zone, Text: text})
		}
	}
	return problems
}

// zoneLoss says what the loss of a zone would do to groups with whole copies, or returns "".
func zoneLoss(groups []copies.Group, zone string) string {
	var stopped []string
	lost, harm := copies.OfZone(zone), ""
	for i := range groups {
		if g := groups[i].Repaired(); g.Obstacle(lost) != "" {
			if stopped = append(stopped, g.Name); 2*g.Count(lost) > len(g.Copies) {
				harm = ", and could lose the latest changes: it has most of the copies"
			}
		}
	}
	switch len(stopped) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("the loss of %s would stop %s%s", zone, stopped[0], harm)
	}
	return fmt.Sprintf("the loss of %s would stop %s and %d more%s", zone, stopped[0], len(stopped)-1, harm)
}

// groups returns the copies of all raft groups, those of the slots first.
func (s *Status) groups() (groups []copies.Group) {
	hosts := s.hosts()
	for i := range s.Slots {
		groups = append(groups, s.Slots[i].copies(hosts))
	}
	return append(groups, s.controlPlaneCopies(hosts)...)
}

func (s *Status) controlPlaneCopies(hosts map[string]copies.Host) (groups []copies.Group) {
	for _, heard := range s.controlPlaneGroups() {
		groups = append(groups, copies.Of(heard[0].Name, heard, nil, func(id string) copies.Host {
			return copies.Host{Zone: hosts[id].Zone, Machine: hosts[id].Machine, Problems: s.lostFiles(id, hosts[id])}
		}))
	}
	return groups
}

// lostFiles returns the problems by which a host could not restart. Its other problems are about its backend role.
func (s *Status) lostFiles(id string, host copies.Host) []health.Problem {
	return slices.DeleteFunc(slices.Concat(s.Problems, host.Problems), func(p health.Problem) bool {
		return p.Code != health.FilesLost || p.Subject != id
	})
}

func (s *SlotStatus) name() string { return fmt.Sprint("slot-", s.Slot) }

// triples reports whether a changing slot grows from one replica to three. g are its copies.
func (s *SlotStatus) triples(g *copies.Group) bool {
	return len(g.Copies) == 1 && len(s.Replicas) == MembersMin
}

// joiner returns the host of the new replica of a changing slot.
func (s *SlotStatus) joiner() string { return s.Replicas[len(s.Replicas)-1].HostID }

func (s *SlotStatus) copies(hosts map[string]copies.Host) copies.Group {
	var placed []replicas.MemberName
	for i := range s.Replicas {
		placed = append(placed, replicas.NameOf(s.Replicas[i].HostID, 0))
	}
	heard := s.heard()
	return copies.Of(s.name(), heard, placed, func(id string) copies.Host {
		host := hosts[id]
		host.Silent = !copies.Reports(heard, id)
		return host
	})
}

// hosts returns the hosts that store data, by their IDs.
func (s *Status) hosts() map[string]copies.Host {
	hosts := map[string]copies.Host{}
	add := func(id, zone, address string, host copies.Host) {
		if zone = cmp.Or(zone, hosts[id].Zone); zone != defaultZone {
			host.Zone = zone
		}
		host.Machine, _, _ = net.SplitHostPort(address) // without a port it stays unknown
		hosts[id] = host
	}
	members := s.Members
	for i := range s.Cells {
		members = slices.Concat(members, s.Cells[i].Members)
	}
	for i := range members {
		add(members[i].ID, members[i].Zone, members[i].Address, copies.Host{})
	}
	for i := range s.Backends {
		if b := &s.Backends[i]; b.Registration == RegistrationAccepted {
			add(b.Host.ID, b.Host.Zone, b.Host.Address, copies.Host{Problems: b.Problems})
		}
	}
	return hosts
}
