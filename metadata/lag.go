package metadata

import (
	"fmt"
	"strings"
	"time"

	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// followsWithin is the silence after which a follower is no longer said to lag.
const followsWithin = 5 * time.Second

// LagProblems returns a problem for each group with a voter that answers its leader, but is so far behind that
// StopObstacle does not count on it. The leader itself reports only a follower that has been stuck for a while.
func (s *Status) LagProblems() (problems []health.Problem) {
	groups := s.controlPlaneGroups()
	for i := range s.Slots {
		groups = append(groups, s.Slots[i].heard())
	}
	for _, group := range groups {
		leader := copies.Leader(group)
		if leader == nil {
			continue
		}
		var texts []string
		for i := range group {
			if lag := lagOf(&group[i], leader); lag > copies.LagMax {
				texts = append(texts, fmt.Sprintf("%s is %d entries behind the leader", group[i].HostID, lag))
			}
		}
		if len(texts) > 0 {
			problems = append(problems,
				health.Problem{Code: health.FollowerLags, Subject: leader.Name, Text: strings.Join(texts, "; ")})
		}
	}
	return problems
}

// lagOf returns how many entries a voter lacks, or 0 if the voter is silent or rejoins: these are other problems.
func lagOf(r, leader *replicas.Status) uint64 {
	name := replicas.NameOf(r.HostID, r.Number)
	if !leader.Configuration.Votes(name) || r.Role == replicas.RoleRejoining {
		return 0
	}
	for _, f := range leader.Followers {
		if f.Name() == name && f.AgeMs < followsWithin.Milliseconds() {
			// A new leader knows nothing of its followers yet, and the report of a follower may be old.
			return min(f.Lag, leader.LastIndex-min(r.LastIndex, leader.LastIndex))
		}
	}
	return 0
}

// heard returns what the replicas of a slot have reported.
func (s *SlotStatus) heard() (group []replicas.Status) {
	for _, r := range s.Replicas {
		if r.Heard {
			group = append(group, r.Group)
		}
	}
	return group
}
