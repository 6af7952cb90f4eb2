// Package copies decides which further loss a raft group would survive. [Group.Spare] is the only place that counts
// copies: the status, the console, "host may-stop", drains, the chart's readiness and the alert all use it.
//
// A copy is whole if it votes, follows its leader closely, and lacks no stored message that another copy may have.
package copies

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chasqui/node/health"
	"chasqui/node/replicas"
)

const (
	// LagMax is how many entries a current follower may lag. A busy leader is always some entries ahead. Consul uses the
	// same number.
	LagMax = 250
	// AnswersWithin is how recently a current follower has responded to its leader.
	AnswersWithin = 2 * time.Second
)

// Host is what is known of a host besides the status of its replicas.
type Host struct {
	// Zone and Machine are "" if they are unknown.
	Zone, Machine string
	// Silent is true if no recent heartbeat describes the replica, so that its gaps are unknown.
	Silent   bool
	Problems []health.Problem
}

func (h Host) full() bool {
	return slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return p.Code == health.DiskFull })
}

// Copy is one voter of a group.
type Copy struct {
	ID, Zone, Machine string
	// Gap says why the copy is not whole, or is "".
	Gap string

	onlyUnheard bool // the copy would be whole if it responded to its leader
}

// Group has the copies of one raft group.
type Group struct {
	Name   string
	Copies []Copy
	// Led is false if no replica reports that it leads. No copy is whole then.
	Led bool

	leader string // the ID of the leader's host
}

// Leader returns the status of a group's leader, or nil. If two replicas claim to lead, the higher term wins.
func Leader(heard []replicas.Status) (leader *replicas.Status) {
	for i := range heard {
		if r := &heard[i]; r.Role == replicas.RoleLeader && (leader == nil || r.Term > leader.Term) {
			leader = r
		}
	}
	return leader
}

// Reports reports whether a host has a replica among some.
func Reports(heard []replicas.Status, id string) bool {
	return slices.ContainsFunc(heard, func(r replicas.Status) bool { return r.HostID == id })
}

// IsCurrent reports whether a follower responds to its leader, and lags by at most LagMax.
func IsCurrent(f *replicas.FollowerStatus) bool {
	return f != nil && f.Match > 0 && f.Lag <= LagMax && f.AgeMs <= AnswersWithin.Milliseconds()
}

// Of judges a group by the reports of its replicas. Without a leader, the copies are the members that the caller
// knows, and the voters that any replica knows.
func Of(name string, heard []replicas.Status, members []replicas.MemberName, hosts func(id string) Host) Group {
	leader := Leader(heard)
	g := Group{Name: name, Led: leader != nil}
	if g.Led {
		members, g.leader = leader.Configuration.Voters, leader.HostID
	} else {
		for i := range heard {
			members = slices.Concat(members, heard[i].Configuration.Voters)
		}
		members = slices.Compact(slices.Sorted(slices.Values(members)))
	}
	// A full disk takes no sends. If the other disks are no majority, sends have stopped already, and operators must be
	// able to stop hosts for larger disks.
	roomy := slices.DeleteFunc(slices.Clone(members), func(m replicas.MemberName) bool { return hosts(m.HostID()).full() })
	for _, member := range members {
		host, gap := hosts(member.HostID()), "no replica leads"
		if g.Led {
			gap = gapOf(member, &host, leader, heard)
		}
		if gap == "" && host.full() && len(roomy) > len(members)/2 {
			gap = "the disk of " + member.HostID() + " is full"
		}
		one := Copy{ID: member.HostID(), Zone: host.Zone, Machine: host.Machine, Gap: gap}
		one.onlyUnheard = gap != "" && g.Led && !host.full() && gapOf(member, &host, hearingAll(leader), heard) == ""
		g.Copies = append(g.Copies, one)
	}
	return g
}

// hearingAll returns the status that a leader would have if all its followers had just responded.
func hearingAll(leader *replicas.Status) *replicas.Status {
	hearing := *leader
	hearing.Followers = slices.Clone(leader.Followers)
	for i := range hearing.Followers {
		hearing.Followers[i].AgeMs = 0
	}
	return &hearing
}

func gapOf(member replicas.MemberName, host *Host, leader *replicas.Status, heard []replicas.Status) string {
	id := member.HostID()
	if text := health.MissingMessages(host.Problems, leader.Name); text != "" {
		return fmt.Sprintf("the copy of %s is not whole (%s)", id, text)
	}
	if member == replicas.NameOf(leader.HostID, leader.Number) && !host.Silent {
		return ""
	}
	at := slices.IndexFunc(leader.Followers, func(f replicas.FollowerStatus) bool { return f.Name() == member })
	starts := slices.ContainsFunc(heard, func(r replicas.Status) bool {
		return replicas.NameOf(r.HostID, r.Number) == member &&
			(r.Role == replicas.RoleRejoining || r.Role == replicas.RoleStarting || r.AppliedIndex+LagMax < r.CommitIndex)
	})
	switch {
	case starts:
		return id + " has not caught up yet"
	case at < 0 || host.Silent || leader.Followers[at].AgeMs > AnswersWithin.Milliseconds():
		return id + " does not answer"
	case host.full() && leader.Followers[at].Lag > 0:
		return id + " is behind the leader, and its disk is full"
	case leader.Followers[at].Match == 0:
		return id + " does not follow the leader yet"
	case !IsCurrent(&leader.Followers[at]):
		return fmt.Sprintf("%s is %d entries behind the leader", id, leader.Followers[at].Lag)
	}
	return ""
}

// Loss selects the copies that a failure takes away.
type Loss func(Copy) bool

// Nothing loses no copy.
func Nothing(Copy) bool { return false }

// OfHost is the loss of a host.
func OfHost(id string) Loss { return func(c Copy) bool { return c.ID == id } }

// OfZone is the loss of a data center.
func OfZone(zone string) Loss { return func(c Copy) bool { return c.Zone == zone } }

// Spare returns how many whole copies the group has beyond a majority after a loss. The group survives the loss unless
// the result is negative. gap says why a remaining copy is not whole, or is "".
func (g *Group) Spare(lost Loss) (spare int, gap string) {
	spare = -(len(g.Copies)/2 + 1)
	for _, c := range g.Copies {
		switch {
		case lost(c):
		case c.Gap == "":
			spare++
		default:
			gap = cmp.Or(gap, c.Gap)
		}
	}
	return spare, gap
}

// Obstacle returns why the group would not survive a loss, or "". A loss without a copy of the group changes nothing.
func (g *Group) Obstacle(lost Loss) string {
	switch spare, gap := g.Spare(lost); {
	case spare >= 0 || !slices.ContainsFunc(g.Copies, lost):
		return ""
	case !g.Led:
		return g.Name + " has no leader"
	default:
		return g.Name + " would stop without it: " + cmp.Or(gap, "there are too few others")
	}
}

// Repaired returns the group as it will be when all its copies are whole.
func (g *Group) Repaired() *Group {
	whole := &Group{Name: g.Name, Copies: slices.Clone(g.Copies), Led: true}
	for i := range whole.Copies {
		whole.Copies[i].Gap = ""
	}
	return whole
}

// Count returns how many copies a loss takes away.
func (g *Group) Count(lost Loss) (count int) {
	for _, c := range g.Copies {
		if lost(c) {
			count++
		}
	}
	return count
}
