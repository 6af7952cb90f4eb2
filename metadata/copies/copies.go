// Package copies decides whether a Raft group would survive a further failure, such as the loss of a host or a data
// center. The status command, the web console, "chasqui host may-stop", drains, the Kubernetes readiness check and the
// alert all get their verdict from [Group.Spare], so they always agree.
//
// A copy is a voting replica. It is in sync if it follows its leader closely, and lacks no stored message that another
// replica may have. (Messages for operators say "whole".) A group survives a failure if the remaining in-sync copies
// are a quorum.
//
// Read copies.go first: [Of] builds a [Group] from the reports of its replicas, and a [Loss] selects the copies that
// fail. links.go takes broken network links into account.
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
	// LagMax is how many log entries an in-sync follower may lag. A busy leader is always some entries ahead. Consul uses
	// the same number.
	LagMax = 250
	// RespondsWithin is how recently an in-sync follower must have responded to its leader.
	RespondsWithin = 2 * time.Second
)

// Host is what the caller knows about a host, apart from the Raft status of its replicas.
type Host struct {
	// Zone, Machine and BootID are "" if they are unknown. BootID identifies the machine's kernel.
	Zone, Machine, BootID string
	// Silent is true if no recent heartbeat describes the host's replica, so that it is unknown whether it lacks data.
	Silent   bool
	Problems []health.Problem
}

func (h Host) diskFull() bool {
	return slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return p.Code == health.DiskFull })
}

// Copy is one voter of a group.
type Copy struct {
	ID, Zone, Machine string
	// Gap says why the copy is not in sync. It is "" if the copy is in sync.
	Gap string

	lacksOnlyContact bool // the copy would be in sync if it responded to its leader
}

// Group has the copies of one Raft group.
type Group struct {
	Name   string
	Copies []Copy
	// Led is false if no replica reports that it is the leader. No copy counts as in sync then.
	Led bool

	leader string // the ID of the leader's host
}

// Leader returns the leader's status among the reports of a group's replicas, or nil. If two replicas claim to be the
// leader, the higher term wins.
func Leader(reports []replicas.Status) (leader *replicas.Status) {
	for i := range reports {
		r := &reports[i]
		if r.Role == replicas.RoleLeader && (leader == nil || r.Term > leader.Term) {
			leader = r
		}
	}
	return leader
}

// Reports reports whether one of the reports comes from the host with this ID.
func Reports(reports []replicas.Status, id string) bool {
	return slices.ContainsFunc(reports, func(r replicas.Status) bool { return r.HostID == id })
}

// IsCurrent reports whether a follower has recently responded to its leader, and lags by at most LagMax. f may be nil.
func IsCurrent(f *replicas.FollowerStatus) bool {
	return f != nil && f.Match > 0 && f.Lag <= LagMax && f.AgeMs <= RespondsWithin.Milliseconds()
}

// Of returns the copies of the group with this name, and determines which of them are in sync. reports has the status
// of each replica that has reported, and hosts looks up a host by its ID.
//
// The copies are the voters that the leader knows. Without a leader, they are the members that the caller passes, plus
// all voters that any replica knows.
func Of(name string, reports []replicas.Status, members []replicas.MemberName, hosts func(id string) Host) Group {
	leader := Leader(reports)
	g := Group{Name: name, Led: leader != nil}
	if g.Led {
		members = leader.Configuration.Voters
		g.leader = leader.HostID
	} else {
		for i := range reports {
			members = slices.Concat(members, reports[i].Configuration.Voters)
		}
		members = slices.Compact(slices.Sorted(slices.Values(members)))
	}

	// A copy on a full disk cannot store new messages, so it is not in sync. But if the disks with free space are not a
	// majority, sends have stopped anyway. Full disks are then ignored, so that operators can stop hosts to install larger
	// disks.
	withFreeSpace := 0
	for _, member := range members {
		if !hosts(member.HostID()).diskFull() {
			withFreeSpace++
		}
	}
	fullDiskIsGap := withFreeSpace > len(members)/2

	for _, member := range members {
		host := hosts(member.HostID())
		c := Copy{ID: member.HostID(), Zone: host.Zone, Machine: host.Machine, Gap: "there is no leader"}
		if g.Led {
			c.Gap = gapOf(member, &host, leader, reports)
		}
		if c.Gap == "" && host.diskFull() && fullDiskIsGap {
			c.Gap = "the disk of " + member.HostID() + " is full"
		}
		if c.Gap != "" && g.Led && !host.diskFull() {
			c.lacksOnlyContact = gapOf(member, &host, withFreshResponses(leader), reports) == ""
		}
		g.Copies = append(g.Copies, c)
	}
	return g
}

// withFreshResponses returns the status that a leader would have if all its followers had just responded.
func withFreshResponses(leader *replicas.Status) *replicas.Status {
	fresh := *leader
	fresh.Followers = slices.Clone(leader.Followers)
	for i := range fresh.Followers {
		fresh.Followers[i].AgeMs = 0
	}
	return &fresh
}

// gapOf returns why a member of a group with a leader is not in sync, or "" if it is.
func gapOf(member replicas.MemberName, host *Host, leader *replicas.Status, reports []replicas.Status) string {
	id := member.HostID()
	if text := health.MissingMessages(host.Problems, leader.Name); text != "" {
		return fmt.Sprintf("the replica on %s is incomplete (%s)", id, text)
	}
	if member == replicas.NameOf(leader.HostID, leader.Number) && !host.Silent {
		return ""
	}
	at := slices.IndexFunc(leader.Followers, func(f replicas.FollowerStatus) bool { return f.Name() == member })
	catchingUp := slices.ContainsFunc(reports, func(r replicas.Status) bool {
		starting := r.Role == replicas.RoleRejoining || r.Role == replicas.RoleStarting
		applyLags := r.AppliedIndex+LagMax < r.CommitIndex
		return replicas.NameOf(r.HostID, r.Number) == member && (starting || applyLags)
	})
	switch {
	case catchingUp:
		return id + " has not caught up yet"
	case at < 0 || host.Silent || leader.Followers[at].AgeMs > RespondsWithin.Milliseconds():
		return id + " is not responding"
	case host.diskFull() && leader.Followers[at].Lag > 0:
		return id + " is behind the leader, and its disk is full"
	case leader.Followers[at].Match == 0:
		return id + " is not replicating from the leader yet"
	case !IsCurrent(&leader.Followers[at]):
		return fmt.Sprintf("%s is %d entries behind the leader", id, leader.Followers[at].Lag)
	}
	return ""
}

// Loss describes a failure. It returns true for each copy that the failure takes away.
type Loss func(Copy) bool

// Nothing is the Loss that takes no copy away.
func Nothing(Copy) bool { return false }

// OfHost is the loss of a host.
func OfHost(id string) Loss { return func(c Copy) bool { return c.ID == id } }

// OfZone is the loss of a data center.
func OfZone(zone string) Loss { return func(c Copy) bool { return c.Zone == zone } }

// Spare returns how many in-sync copies the group would have beyond a quorum after a loss. The group survives the loss
// unless spare is negative. gap says why one of the remaining copies is not in sync, or is "" if all are.
func (g *Group) Spare(lost Loss) (spare int, gap string) {
	inSync := 0
	for _, c := range g.Copies {
		if lost(c) {
			continue
		}
		if c.Gap == "" {
			inSync++
		} else if gap == "" {
			gap = c.Gap
		}
	}
	quorum := len(g.Copies)/2 + 1
	return inSync - quorum, gap
}

// Obstacle returns why the group would not survive a loss, or "" if it would. It also returns "" if the loss takes no
// copy from this group, even if the group is already unavailable.
func (g *Group) Obstacle(lost Loss) string {
	switch spare, gap := g.Spare(lost); {
	case spare >= 0 || !slices.ContainsFunc(g.Copies, lost):
		return ""
	case !g.Led:
		return g.Name + " has no leader"
	default:
		return g.Name + " would lose its quorum without it: " + cmp.Or(gap, "there are too few other replicas")
	}
}

// Repaired returns the group as it will be when it has a leader and all its copies are in sync.
func (g *Group) Repaired() *Group {
	repaired := &Group{Name: g.Name, Copies: slices.Clone(g.Copies), Led: true}
	for i := range repaired.Copies {
		repaired.Copies[i].Gap = ""
	}
	return repaired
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
