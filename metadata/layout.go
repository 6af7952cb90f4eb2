package metadata

import (
	"fmt"
	"slices"

	"chasqui/metadata/copies"
	"chasqui/node/health"
)

// This file warns about replicas that are placed unsafely, for example with a quorum in one zone (data center). It
// checks the Raft groups of the metadata service, and the slots (the Raft groups that store the queues). A copy is a
// voting replica; see package copies.

// LayoutProblems returns the weaknesses that would remain even if all copies were in sync. It does not warn about a
// group with only one copy, or a cluster with only one zone, because the operator has chosen that layout. A slot whose
// membership is changing is checked only for a missing copy, because its number of voters is temporary.
func (s *Status) LayoutProblems() (problems []health.Problem) {
	hosts := s.hosts()
	groups := s.controlPlaneCopies(hosts) // the groups of the metadata service
	for i := range s.Slots {
		slot := &s.Slots[i]
		g := slot.copies(hosts)
		if !slot.Changing {
			groups = append(groups, g)
		} else if slot.awaitsReplacement(&g) {
			problems = append(problems, health.Problem{Code: health.ReplicaMissing, Subject: g.Name,
				Text: "a replica is missing until " + slot.joiner() + " has caught up"})
		}
	}

	// The remaining checks skip the groups without a leader, because only a leader knows the voters.
	groups = slices.DeleteFunc(groups, func(g copies.Group) bool { return !g.Led })
	if at := slices.IndexFunc(groups, func(g copies.Group) bool { return len(g.Copies) == 2 }); at >= 0 {
		problems = append(problems, health.Problem{Code: health.LayoutUnsafe,
			Text: groups[at].Name + " has only two replicas, and stops if either fails"})
	}

	problems = append(problems, sharedMachineProblems(groups)...)

	zones := failureDomains(groups, zoneOf) // all zones that have a copy
	for _, zone := range zones {
		if text := zoneLoss(groups, zone); text != "" && len(zones) > 1 {
			problems = append(problems, health.Problem{Code: health.LayoutUnsafe, Subject: "data center " + zone, Text: text})
		}
	}
	return problems
}

// awaitsReplacement reports whether a slot is short of voters until its new replica (the joiner) has caught up. The
// slot must have a membership change in progress. g has only the slot's voters, whereas s.Replicas includes the joiner.
//
// A slot is short of voters if it has fewer than MembersMin (three), although at least three replicas are placed in it.
func (s *SlotStatus) awaitsReplacement(g *copies.Group) bool {
	if !g.Led || len(g.Copies) >= MembersMin || len(s.Replicas) < MembersMin {
		return false
	}
	growsFromOneToThree := len(g.Copies) == 1 && len(s.Replicas) == MembersMin // no copy was lost
	joinerVotes := g.Count(copies.OfHost(s.joiner())) > 0
	return !growsFromOneToThree && !joinerVotes
}

// zoneLoss describes which groups the loss of a zone would stop even if all copies were in sync, or returns "".
func zoneLoss(groups []copies.Group, zone string) string {
	var stopped []string
	lost := copies.OfZone(zone) // selects the copies in the zone
	dataLossWarning := ""
	for i := range groups {
		g := groups[i].Repaired()   // the group as if all its copies were in sync
		if g.Obstacle(lost) == "" { // the group would keep its quorum
			continue
		}
		stopped = append(stopped, g.Name)
		if 2*g.Count(lost) > len(g.Copies) { // the zone has a quorum, so committed entries may exist only there
			dataLossWarning = ", and could lose the latest changes: it holds a majority of the replicas"
		}
	}
	switch len(stopped) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("the loss of %s would stop %s%s", zone, stopped[0], dataLossWarning)
	}
	return fmt.Sprintf("the loss of %s would stop %s and %d more%s", zone, stopped[0], len(stopped)-1, dataLossWarning)
}
