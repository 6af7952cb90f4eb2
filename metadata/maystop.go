package metadata

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

const (
	// MembersMin is the smallest number of metadata hosts that tolerates a failure.
	MembersMin = 3
	// followsWithin is the maximum time since the last response of an up-to-date follower.
	followsWithin = 5 * time.Second
	// servesWithin is the maximum age of the last heartbeat of a serving frontend.
	servesWithin = 5 * time.Second
	// followsLag is the maximum lag, in entries, of an up-to-date follower. A busy leader is always some entries ahead.
	followsLag = 250
)

// GroupLosingQuorum returns the name of a raft group of metadata hosts or cell managers that would lose its quorum
// without the host id, or "". It relies on the leaders' reports.
func (s *Status) GroupLosingQuorum(id string) string {
	for _, group := range s.controlPlaneGroups() {
		if leader := leaderOf(group); leader != nil && losesQuorumWithout(group, leader, id) {
			return leader.Name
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
// Stopping is safe if every group in which the host votes has a leader and an up-to-date majority without the host.
func (s *Status) StopObstacle(id string) (obstacle string) {
	groups := s.controlPlaneGroups()
	for i := range s.Slots {
		slot := &s.Slots[i]
		group := slot.heard()
		hasReplica := slices.ContainsFunc(slot.Replicas, func(r ReplicaStatus) bool { return r.HostID == id })
		if hasReplica && leaderOf(group) == nil {
			return fmt.Sprintf("slot-%d has no leader", slot.Slot)
		}
		groups = append(groups, group)
	}
	for _, group := range groups {
		leader := leaderOf(group)
		switch {
		case leader == nil && slices.ContainsFunc(group, func(r replicas.Status) bool { return votes(&r, id) }):
			return group[0].Name + " has no leader"
		case leader != nil && losesQuorumWithout(group, leader, id):
			return leader.Name + " would stop without it: too few others follow their leader closely"
		case leader != nil && votes(leader, id):
			for i := range s.Backends {
				if b := &s.Backends[i]; b.Host.ID != id && health.LacksMessages(b.Problems, leader.Name) {
					return fmt.Sprintf("%s depends on it, because the copy of %s is not whole", leader.Name, b.Host.ID)
				}
			}
			if link, ok := s.brokenLinkWithout(leader, id); ok {
				return fmt.Sprintf("%s depends on it, because %s cannot call %s", leader.Name, link.From, link.To)
			}
		}
	}
	return ""
}

// brokenLinkWithout returns a broken link between two voters of a group, neither of which is the host id.
func (s *Status) brokenLinkWithout(leader *replicas.Status, id string) (_ health.Link, ok bool) {
	reported := [][]health.Problem{s.Problems}
	for i := range s.Backends {
		reported = append(reported, s.Backends[i].Problems)
	}
	for _, p := range slices.Concat(reported...) {
		if link := p.Link(); link.From != id && link.To != id && votes(leader, link.From) && votes(leader, link.To) {
			return link, true
		}
	}
	return health.Link{}, false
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

// leaderOf returns the status of a group's leader, or nil. If two replicas claim to lead, the higher term wins.
func leaderOf(group []replicas.Status) (leader *replicas.Status) {
	for i := range group {
		if r := &group[i]; r.Role == replicas.RoleLeader && (leader == nil || r.Term > leader.Term) {
			leader = r
		}
	}
	return leader
}

// CatalogVoters returns who votes in the group of the metadata hosts, as its leader says, or else any of its members.
func (s *Status) CatalogVoters() []replicas.MemberName {
	groups := groupsOf(s.Members)
	if len(groups) == 0 {
		return nil
	}
	if leader := leaderOf(groups[0]); leader != nil {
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

func votes(r *replicas.Status, id string) bool {
	return slices.ContainsFunc(r.Configuration.Voters, func(v replicas.MemberName) bool { return v.HostID() == id })
}

// losesQuorumWithout reports whether a group would lose its quorum without the host id. Rejoining replicas do not
// count.
func losesQuorumWithout(group []replicas.Status, leader *replicas.Status, id string) bool {
	if !votes(leader, id) {
		return false
	}
	left := 0
	for _, name := range leader.Configuration.Voters {
		follows := func(f replicas.FollowerStatus) bool {
			return f.Name() == name && f.Match > 0 && f.Lag <= followsLag && f.AgeMs < followsWithin.Milliseconds()
		}
		rejoins := func(r replicas.Status) bool {
			return replicas.NameOf(r.HostID, r.Number) == name && r.Role == replicas.RoleRejoining
		}
		counts := name == replicas.NameOf(leader.HostID, leader.Number) ||
			slices.ContainsFunc(leader.Followers, follows) && !slices.ContainsFunc(group, rejoins)
		if counts && name.HostID() != id {
			left++
		}
	}
	return left <= len(leader.Configuration.Voters)/2
}
