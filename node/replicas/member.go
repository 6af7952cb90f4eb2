package replicas

import (
	"slices"
	"strconv"
	"strings"
)

// MemberName names a replica in the configuration of its group. A founding replica, which a group was formed with, has
// the name of its host, such as "backend-2". A replica that was added later has a number of its own, which no other
// replica ever gets: "backend-4#65537". So a host that has lost its disk never answers for the replica that it had
// before.
type MemberName string

// numberSign stands between the host and the number. No host id has it.
const numberSign = "#"

// NameOf returns the name of a host's replica; number is 0 for a founding replica.
func NameOf(hostID string, number uint32) MemberName {
	if number == 0 {
		return MemberName(hostID)
	}
	return MemberName(hostID + numberSign + strconv.FormatUint(uint64(number), 10))
}

// HostID returns the id of the replica's host.
func (m MemberName) HostID() string {
	host, _, _ := strings.Cut(string(m), numberSign)
	return host
}

// Number returns the replica's own number. It is 0 for a founding replica, and for a name that NameOf cannot have made.
func (m MemberName) Number() uint32 {
	_, digits, added := strings.Cut(string(m), numberSign)
	if !added {
		return 0 // an error of ParseUint would take memory, for each message of raft
	}
	number, err := strconv.ParseUint(digits, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(number)
}

// NumberIn returns the number by which the replica's host knows it: in messages, in its journal and on its disk. A
// founding replica has that of its group.
func (m MemberName) NumberIn(group uint32) uint32 {
	if number := m.Number(); number != 0 {
		return number
	}
	return group
}

// Configuration says which replicas a group has, as one of them knows it.
type Configuration struct {
	// Index is the index of the log entry that holds the configuration. It is 0 if the replica knows none.
	Index uint64
	// Committed reports whether the replica knows that the entry is committed. Before that it may still be replaced.
	Committed bool
	// Voters decide on leaders and entries. Learners only get a copy.
	Voters, Learners []MemberName
}

// Votes reports whether a member is a voter.
func (c *Configuration) Votes(name MemberName) bool { return slices.Contains(c.Voters, name) }

// Has reports whether a replica is a member, as a voter or as a learner.
func (c *Configuration) Has(name MemberName) bool {
	return c.Votes(name) || slices.Contains(c.Learners, name)
}

// Placed is a replica that its host shall have.
type Placed struct {
	Name MemberName
	// Incarnation identifies the data folder that the replica belongs to. A host whose folder was replaced never makes it
	// again. 0 is any: a founding replica of a slot whose members never changed.
	Incarnation uint64
}
