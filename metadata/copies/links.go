package copies

import (
	"fmt"
	"slices"

	"chasqui/node/health"
)

// A group works while one voter, its leader, has links to a majority. With a broken link between two of three voters,
// the third one is the only host whose loss stops the group:
//
//	east ---x--- west
//	   \         /
//	    tiebreaker
//
// A link that is broken in one direction counts as broken. Raft could still work over it, but only if the host that can
// call the other one happens to have the longer log.

// LinkObstacle returns why a loss would leave the remaining voters without a connected majority, or "".
func (g *Group) LinkObstacle(lost Loss, broken []health.Link) string {
	if g.Count(lost) == 0 {
		return ""
	}
	remaining := slices.DeleteFunc(slices.Clone(g.Copies), func(c Copy) bool {
		return lost(c) || c.Gap != "" && !g.isCutOffFromLeader(c, broken)
	})
	var cause *health.Link
	for _, candidate := range remaining {
		reached := 0
		for _, other := range remaining {
			if link := between(candidate.ID, other.ID, broken); link != nil {
				cause = link
			} else {
				reached++
			}
		}
		if reached > len(g.Copies)/2 {
			return ""
		}
	}
	if cause == nil {
		return "" // the links are not the reason; see Obstacle
	}
	return fmt.Sprintf("%s depends on it, because %s cannot call %s", g.Name, cause.From, cause.To)
}

// AfterFailover returns the group as it will be after a loss. If the leader is lost, the followers that only lacked a
// link to it follow the next leader.
func (g *Group) AfterFailover(lost Loss, broken []health.Link) *Group {
	if !slices.ContainsFunc(g.Copies, func(c Copy) bool { return c.ID == g.leader && lost(c) }) {
		return g
	}
	// The leader may have committed entries without those followers, so one copy that it does reach must remain.
	if !slices.ContainsFunc(g.Copies, func(c Copy) bool { return c.Gap == "" && !lost(c) }) {
		return g
	}
	after := *g
	after.Copies = slices.Clone(g.Copies)
	for i, c := range after.Copies {
		if g.isCutOffFromLeader(c, broken) {
			after.Copies[i].Gap = ""
		}
	}
	return &after
}

// isCutOffFromLeader reports whether a copy lacks nothing but the link to its leader. A link is reported as broken only
// while both of its hosts run.
func (g *Group) isCutOffFromLeader(c Copy, broken []health.Link) bool {
	return c.onlyUnheard && between(c.ID, g.leader, broken) != nil
}

// between returns a broken link between two hosts, in either direction, or nil.
func between(a, b string, broken []health.Link) *health.Link {
	for i, link := range broken {
		if link == (health.Link{From: a, To: b}) || link == (health.Link{From: b, To: a}) {
			return &broken[i]
		}
	}
	return nil
}
