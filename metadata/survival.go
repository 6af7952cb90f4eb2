package metadata

import (
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/metadata/copies"
	"chasqui/node/health"
)

// This file works out, from a Status, which single failure the cluster would survive: that of a host (one process), of
// a machine (which may run several hosts), or of a zone (a data center). The cluster survives if every Raft group keeps
// a quorum of in-sync replicas. Package copies does the counting. It calls a voting replica a copy, and the texts for
// operators call an in-sync copy "whole".

// Survival says which single failure all Raft groups would survive, without losing a message.
type Survival struct {
	// Host is true if the cluster survives the loss of any one host, and Zone if it survives that of any one data center.
	Host bool `json:"any_host"`
	Zone bool `json:"any_zone"`
	// Machine is true if it is known to survive the loss of any one machine, with all hosts on that machine's kernel.
	Machine bool `json:"any_machine"`
	// Text is the verdict in one line for operators, with the weakest point if there is one.
	Text string `json:"text"`
}

// The phrases of Survival.Text.
const (
	survivesPhrase = "survives the loss of any one "
	failsPhrase    = "would not survive the loss of "
)

// Survival checks the loss of each host, machine and data center.
func (s *Status) Survival() Survival {
	if reason := s.unknownGroups(); reason != "" {
		return Survival{Text: "may not survive another loss: " + reason}
	}
	groups := s.groups()
	replicated := slices.ContainsFunc(groups, func(g copies.Group) bool { return len(g.Copies) != 1 })
	if !replicated {
		return Survival{Text: "has one copy of its data, and " + failsPhrase + "that disk"}
	}

	// First check whether a group has already lost its quorum. Otherwise firstFatalHostLoss would blame an arbitrary host
	// for that, perhaps even one that is already down.
	if reason := missingQuorum(groups); reason != "" {
		return Survival{Text: "would not survive another loss: " + reason + s.newCopyProgress()}
	}
	if id, obstacle := s.firstFatalHostLoss(groups); id != "" {
		return Survival{Text: failsPhrase + id + ": " + obstacle + s.newCopyProgress()}
	}

	verdict := s.machineAndZoneSurvival(groups)
	if verdict.Machine && s.FrontendsShareMachine() {
		verdict.Text += "; all frontends share one machine"
	}

	// Warn if only one frontend serves clients. s.Edge lists the frontends and balancers.
	if at := slices.IndexFunc(s.Edge, func(e EdgeView) bool { return s.IsLastFrontend(e.ID) }); at >= 0 {
		verdict.Text += "; only " + s.Edge[at].ID + " serves clients"
	}
	return verdict
}

// machineAndZoneSurvival returns the verdict for a cluster that survives the loss of any one host.
func (s *Status) machineAndZoneSurvival(groups []copies.Group) Survival {
	sharedMachine := s.SharedMachine()
	unexamined := s.hostOnUnknownMachine(groups)
	unknownText := "; it is unknown whether " + unexamined + " shares a machine with other hosts"
	verdict := Survival{Host: true}
	switch {
	case sharedMachine != "":
		verdict.Text = survivesPhrase + "host, but several of them share the machine " + sharedMachine
	case unexamined != "":
		verdict.Text = survivesPhrase + "host" + unknownText
	default:
		verdict.Machine = true
		verdict.Text = survivesPhrase + "machine"
	}
	if len(failureDomains(groups, zoneOf)) < 2 {
		return verdict
	}

	if zone, _ := s.firstFatalLoss(groups, zoneOf); zone != "" {
		verdict.Text += "; it " + failsPhrase + "the data center " + zone
		return verdict
	}
	if id := hostWithoutZone(groups); id != "" {
		verdict.Text += "; the data center of " + id + " is unknown (--zone)"
		return verdict
	}
	verdict.Zone = true
	verdict.Text = survivesPhrase + "data center"
	if sharedMachine != "" {
		verdict.Text += ", but several hosts share the machine " + sharedMachine
	} else if unexamined != "" {
		verdict.Text += unknownText
	}
	return verdict
}

// missingQuorum returns why some group already lacks a quorum of in-sync copies, or "" if none does.
func missingQuorum(groups []copies.Group) string {
	for _, g := range groups {
		inSyncBeyondQuorum, whyOutOfSync := g.Spare(copies.Nothing) // assumes no further loss
		votersUnknown := len(g.Copies) == 0
		if inSyncBeyondQuorum >= 0 || votersUnknown {
			continue
		}
		if !g.Led {
			return g.Name + " has no leader"
		}
		return g.Name + " has too few in-sync replicas: " + whyOutOfSync
	}
	return ""
}

// unknownGroups returns why the status lacks some Raft groups, or "" if it is complete. There are two possible reasons.
// The managers of a further cell (a group of backend hosts with its own slots) have not responded. Or the slots, which
// are the groups that store messages, do not exist yet.
func (s *Status) unknownGroups() string {
	for i := range s.Cells {
		cell := &s.Cells[i]
		hasManagers := len(cell.Managers) > 0 && cell.State != catalog.CellRemoved // the first cell has none
		managersResponded := len(cell.Members) > 0
		if hasManagers && !managersResponded {
			return "the managers of " + cell.ID + " are not responding"
		}
	}
	if len(s.Slots) == 0 {
		return "there are no slots yet"
	}
	return ""
}

// newCopyProgress returns a clause for Survival.Text about a new replica that is still copying its data, or "".
func (s *Status) newCopyProgress() string {
	hosts := s.hosts()
	for i := range s.Slots {
		if slot := &s.Slots[i]; slot.Changing {
			id := slot.joiner() // the host of the new replica
			if text := health.MissingMessages(hosts[id].Problems, slot.name()); text != "" {
				return fmt.Sprintf("; %s is copying %s (%s)", id, slot.name(), text)
			}
		}
	}
	return ""
}

func zoneOf(c copies.Copy) string { return c.Zone }

// failureDomains returns the distinct hosts, machines or zones of all copies, sorted. domainOf selects which of the
// three. Unknown ones are omitted.
func failureDomains(groups []copies.Group, domainOf func(copies.Copy) string) (all []string) {
	for _, g := range groups {
		for _, c := range g.Copies {
			if domain := domainOf(c); domain != "" {
				all = append(all, domain)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// firstFatalLoss returns the first failure domain whose loss some group would not survive, and the reason. It returns
// two empty strings if there is none.
func (s *Status) firstFatalLoss(groups []copies.Group, domainOf func(copies.Copy) string) (domain, obstacle string) {
	for _, domain := range failureDomains(groups, domainOf) {
		lost := func(c copies.Copy) bool { return domainOf(c) == domain }
		if obstacle := s.obstacle(groups, lost); obstacle != "" {
			return domain, obstacle
		}
	}
	return "", ""
}

// firstFatalHostLoss is firstFatalLoss for hosts, with one preference. If the network link between two hosts is broken,
// a group may depend on a third host that reaches both. The loss of that third host would certainly stop the group, so
// it is returned first. Any other obstacle may be temporary, such as a follower that must catch up.
func (s *Status) firstFatalHostLoss(groups []copies.Group) (id, obstacle string) {
	hostOf := func(c copies.Copy) string { return c.ID }
	if links := s.BrokenLinks(); len(links) > 0 {
		for _, id := range failureDomains(groups, hostOf) {
			for i := range groups {
				// Repaired assumes that all copies are in sync, so that only the broken links matter.
				if obstacle := groups[i].Repaired().LinkObstacle(copies.OfHost(id), links); obstacle != "" {
					return id, obstacle
				}
			}
		}
	}
	return s.firstFatalLoss(groups, hostOf)
}

// hostWithoutZone returns a host that has a copy and whose zone is unknown, or "".
func hostWithoutZone(groups []copies.Group) (id string) {
	for _, g := range groups {
		if at := slices.IndexFunc(g.Copies, copies.OfZone("")); at >= 0 {
			return g.Copies[at].ID
		}
	}
	return ""
}
