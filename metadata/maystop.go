package metadata

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

const (
	// MembersMin is the smallest number of metadata hosts that tolerates a failure.
	MembersMin = 3
	// servesWithin is the maximum age of the last heartbeat of a serving frontend.
	servesWithin = 5 * time.Second
)

// GroupLosingQuorum returns the name of a raft group of metadata hosts or cell managers that would lose its quorum
// without the host id, or "". It relies on the leaders' reports.
func (s *Status) GroupLosingQuorum(id string) string {
	for _, g := range s.controlPlaneCopies(s.hosts()) {
		if g.Led && g.Obstacle(copies.OfHost(id)) != "" {
			return g.Name
		}
	}
	return ""
}

// LastFrontend reports whether a host is the only frontend that serves clients.
func (s *Status) LastFrontend(id string) bool {
	last := false
	for i := range s.Edge {
		e := &s.Edge[i]
		switch {
		case e.Role != RoleFrontend || e.AgeMs >= servesWithin.Milliseconds():
		case e.ID == id:
			last = true
		case !e.Draining:
			return false
		}
	}
	return last
}

// StopObstacle returns why stopping the host id now would make a raft group unavailable, or "" if stopping is safe.
func (s *Status) StopObstacle(id string) string {
	return s.obstacle(s.groups(), copies.OfHost(id))
}

// obstacle returns why some group would not survive a loss, or "".
func (s *Status) obstacle(groups []copies.Group, lost copies.Loss) string {
	links := s.BrokenLinks()
	for i := range groups {
		g := groups[i].AfterFailover(lost, links)
		if obstacle := cmp.Or(g.LinkObstacle(lost, links), g.Obstacle(lost)); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// BrokenLinks returns the links that hosts report as broken. The hosts at both ends of such a link run.
func (s *Status) BrokenLinks() (links []health.Link) {
	reported := [][]health.Problem{s.Problems}
	for i := range s.Backends {
		reported = append(reported, s.Backends[i].Problems)
	}
	for _, p := range slices.Concat(reported...) {
		if p.Code == health.LinkBroken {
			links = append(links, p.Link())
		}
	}
	return links
}

// controlPlaneGroups returns what the metadata hosts and the managers of cells report of each of their groups.
func (s *Status) controlPlaneGroups() [][]replicas.Status {
	groups := groupsOf(s.Members)
	for i := range s.Cells {
		groups = append(groups, groupsOf(s.Cells[i].Members)...)
	}
	return groups
}

// groupsOf returns what metadata hosts report of each of their groups, in the order of the groups' numbers.
func groupsOf(members []MemberStatus) (groups [][]replicas.Status) {
	reported := map[uint32][]replicas.Status{}
	for i := range members {
		if !members[i].Reachable {
			continue
		}
		for _, group := range append([]replicas.Status{members[i].Group}, members[i].Shards...) {
			reported[group.Group] = append(reported[group.Group], group)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(reported)) {
		groups = append(groups, reported[number])
	}
	return groups
}

// CatalogVoters returns who votes in the group of the metadata hosts, as its leader says, or else any of its members.
func (s *Status) CatalogVoters() []replicas.MemberName {
	groups := groupsOf(s.Members)
	if len(groups) == 0 {
		return nil
	}
	if leader := copies.Leader(groups[0]); leader != nil {
		return leader.Configuration.Voters
	}
	return groups[0][0].Configuration.Voters
}

// VotesOnCatalog reports whether a metadata host that answers votes, and does not only copy the catalog.
func (s *Status) VotesOnCatalog(m *MemberStatus) bool {
	return slices.Contains(s.CatalogVoters(), replicas.NameOf(m.Group.HostID, m.Group.Number))
}

// IsMetadataHost reports whether a host has a vote in that group, also if it does not answer.
func (s *Status) IsMetadataHost(id string) bool {
	return slices.ContainsFunc(s.CatalogVoters(), func(m replicas.MemberName) bool { return m.HostID() == id })
}
