package metadata

import (
	"slices"
	"time"

	"chasqui/metadata/copies"
	"chasqui/node/health"
)

// This file tells an operator whether a host can be stopped now, for example during a rolling upgrade. It is safe if
// every Raft group keeps a quorum of in-sync replicas that can reach each other. Package copies does the counting: a
// copy is a voting replica, and an obstacle is a reason why a group would not survive a loss.

const (
	// MembersMin is the smallest number of metadata hosts that tolerates a failure.
	MembersMin = 3
	// frontendSilenceMax is the age of its last heartbeat at which a frontend no longer counts as serving.
	frontendSilenceMax = 5 * time.Second
)

// MetadataGroupLosingQuorum returns the name of a Raft group of the metadata service that would lose its quorum without
// the host with this ID, or "". It does not consider the groups that store messages. It relies on the leaders' reports,
// so it skips groups without a leader.
//
// Draining a host and revoking its keys use this narrow check. StopObstacle checks all groups.
func (s *Status) MetadataGroupLosingQuorum(id string) string {
	for _, g := range s.controlPlaneCopies(s.hosts()) {
		if g.Led && g.Obstacle(copies.OfHost(id)) != "" {
			return g.Name
		}
	}
	return ""
}

// IsLastFrontend reports whether the host with this ID is the only frontend that serves clients. Other frontends do not
// count if they are draining.
func (s *Status) IsLastFrontend(id string) bool {
	serves := false
	for i := range s.Edge { // s.Edge has the frontends and the balancers
		e := &s.Edge[i]
		if e.Role != RoleFrontend || e.AgeMs >= frontendSilenceMax.Milliseconds() {
			continue
		}
		if e.ID == id {
			serves = true
		} else if !e.Draining {
			return false
		}
	}
	return serves
}

// StopObstacle returns why stopping the host with this ID would now make a Raft group unavailable, or "" if it is safe.
func (s *Status) StopObstacle(id string) string {
	return s.obstacle(s.groups(), copies.OfHost(id))
}

// obstacle returns why one of the groups would not survive a loss, or "". lost selects the copies that are lost. If a
// group has several obstacles, the one about broken network links is returned.
func (s *Status) obstacle(groups []copies.Group, lost copies.Loss) string {
	links := s.BrokenLinks()
	for i := range groups {
		// A follower may be out of sync only because its link to the leader is broken. If that leader is lost, the follower
		// will catch up with the next leader. AfterFailover counts such a follower as in sync.
		g := groups[i].AfterFailover(lost, links)
		if obstacle := g.LinkObstacle(lost, links); obstacle != "" {
			return obstacle
		}
		if obstacle := g.Obstacle(lost); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// BrokenLinks returns the network links that hosts report as broken. A link is reported only while the hosts at both
// its ends are up.
func (s *Status) BrokenLinks() (links []health.Link) {
	reported := [][]health.Problem{s.Problems}
	for i := range s.Backends {
		reported = append(reported, s.Backends[i].Problems)
	}
	for _, p := range slices.Concat(reported...) {
		if p.Code == health.LinkBroken {
			links = append(links, p.Details.Link)
		}
	}
	return links
}
