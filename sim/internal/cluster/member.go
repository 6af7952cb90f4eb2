package cluster

import (
	"slices"
	"strings"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// Member is a host of the run.
type Member struct {
	Index int
	Spec  scenario.Host
	Host  *world.Host
	Disk  *disk.Disk // the disk that faults damage; nil for hosts without data
	Files *disk.Disk // Disk, or a disk with a few settings; nil for hosts without files
	Image *disk.Image

	Presence Presence
	Holds    int  // faults that keep it without power
	Removing bool // an operator has asked for its removal
	GivenUp  bool // it is removed, and runs only by mistake
	Harm     Harm // of its disk
	LosesAll bool // the next loss of power drops all unsynced writes, instead of a random part

	// How its next program is started.
	booting     *world.Event // nil unless it is about to start
	NextIsOther bool         // it runs the other version
	Rejoin      bool         // it is told that its disk was lost
	Invited     bool         // it has lost its key too, and needs no --rejoin with its token
	Token       string       // with which it joins the cluster; "" if the others know its key from the beginning
	// awaitsToken says that an operator is about to invite it again.
	awaitsToken bool
	// InvitedBeforeSleep says that its token may have expired.
	InvitedBeforeSleep bool

	// Its latest program.
	runs            program
	RanOther        bool // it was the other version
	StartedAt       time.Duration
	StopRequested   bool // it was asked to end, at StopRequestedAt
	StopRequestedAt time.Duration
	// ScheduledCrash is the fault that is to end the program at one of its calls.
	ScheduledCrash scenario.FaultKind
	line           []byte // of its standard error output, incomplete

	// What was noticed about it.
	confirmed bool          // it has confirmed the keys of the founders
	ElectedAt time.Duration // when it last became the leader of a group
	Copies    *Copies       // where it stores each message; nil if this is not tracked
}

// Presence says whether a machine belongs to the installation.
type Presence uint8

const (
	Present Presence = iota
	Spare            // it was not added yet
	Drained          // it was stopped after a drain
	Removed          // permanently
)

// Off reports whether a machine is switched off.
func (m *Member) Off() bool { return m.Holds > 0 || m.Presence != Present }

// Harm is what faults have done to a disk.
type Harm uint8

const (
	Unharmed Harm = iota
	Troubled      // a program may end itself because of it
	Damaged       // and some bytes may be wrong
)

// program is what a host runs.
type program uint8

const (
	server  program = iota // the roles of the host
	inviter                // the command that makes the token for founders; see founding.go
)

// Member returns the host of that name, or nil.
func (c *Cluster) Member(name string) *Member {
	for _, m := range c.Members {
		if m.Spec.Name == name {
			return m
		}
	}
	return nil
}

// OfRole returns the hosts that have a role, including spare and removed hosts.
func (c *Cluster) OfRole(role string) []*Member {
	return c.where(func(m *Member) bool { return m.Spec.Has(role) })
}

// OfZone returns the hosts of a zone, without clients and the application.
func (c *Cluster) OfZone(zone int) []*Member {
	return c.where(func(m *Member) bool {
		return m.Spec.Zone == zone && m.Spec.Role != scenario.RoleClient && m.Spec.Role != scenario.RoleApplication
	})
}

// Servers are the hosts that the cluster consists of.
func (c *Cluster) Servers() []*Member {
	return c.where(func(m *Member) bool { return m.Spec.Serves() })
}

func (c *Cluster) where(is func(m *Member) bool) (found []*Member) {
	for _, m := range c.Members {
		if is(m) {
			found = append(found, m)
		}
	}
	return found
}

// Present returns the hosts with a role that belong to the installation now.
func (c *Cluster) Present(role string) []*Member {
	return slices.DeleteFunc(c.OfRole(role), func(m *Member) bool { return m.Presence != Present })
}

// Resolve finds the hosts for the names in a fault, such as "backend-1" or "leader:slot-0".
func (c *Cluster) Resolve(names []string) []*Member {
	var all []*Member
	for _, name := range names {
		var m *Member
		switch group, isLeader := strings.CutPrefix(name, scenario.LeaderPrefix); {
		case isLeader:
			m = c.Member(c.Witness.Leader(group))
		case name == scenario.VIPHolder:
			if holders := c.World.Holders(VIPs(&c.Scenario.Topology)[0]); len(holders) > 0 {
				m = c.Member(holders[len(holders)-1].Name())
			}
		default:
			m = c.Member(name)
		}
		if m != nil && !slices.Contains(all, m) {
			all = append(all, m)
		}
	}
	return all
}

// Others returns all hosts except the given ones.
func (c *Cluster) Others(than []*Member) []*Member {
	return c.where(func(m *Member) bool { return !slices.Contains(than, m) })
}

// NamesOf returns the names of hosts.
func NamesOf(hosts []*Member) (names []string) {
	for _, m := range hosts {
		names = append(names, m.Spec.Name)
	}
	return names
}
