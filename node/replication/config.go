package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/node/level"
	"chasqui/node/replicas"
)

// The status of a group is plain data. Its types are in package replicas, which links neither raft nor the journal.
type (
	Member         = replicas.Member
	Status         = replicas.Status
	FollowerStatus = replicas.FollowerStatus
	StateDigest    = replicas.StateDigest
	MemberName     = replicas.MemberName
	Configuration  = replicas.Configuration
)

// Config describes one replica of one group.
type Config struct {
	// GroupID tells the groups of a process apart on the wire and in the journal.
	GroupID uint32
	// Name is used in logs, for example "slot-3".
	Name string
	// HostID is this host's Member.ID.
	HostID string
	// Replica is the number of a replica that is added to an existing group. No other replica, of any group, may ever have
	// had it, and no group may have it as its GroupID. It is 0 for the initial replicas, with which the group is
	// bootstrapped.
	Replica uint32
	// Empty keeps the replica from bootstrapping the group. If this host has no state of the group, the replica waits
	// until the leader sends it. Added replicas need Empty, and so do initial ones once the membership has changed. It
	// requires IsMember.
	Empty bool
	// Members are the 1 to 7 hosts of the group when it is bootstrapped, this one included. Later the group's log says who
	// its members are. An Address is used as long as the resolver of Groups does not know the host. With Empty there are
	// none.
	Members []Member
	// IsMember, if not nil, reports whether a replica belongs to the group although this host's log does not say so. The
	// log may be stale, and the host must still accept messages from members that were added later. Default nil.
	IsMember func(MemberName) bool
	// Preferred makes this host lead the group after a cold start of the whole cluster, so that leaders are spread:
	// the others wait three times as long before their first campaign.
	Preferred bool
	// Rejoin says that this host lost its disk, and with it all state of the group. The replica then does not bootstrap
	// the group. It first queries the other members for the terms and entries that it may have promised (rejoin.go). Start
	// returns ErrMayNotRejoin if the host still holds data of the group. A replica that was stopped during a rejoin
	// continues it, whatever is set here.
	Rejoin bool
	// VerifyAtStart makes the replica query the other members at every start, before it runs raft (stalefolder.go). Their
	// responses show whether this host's data folder is a stale copy, and whether another process runs on a copy of it.
	// Set it if nothing else checks that. The start then takes a few round trips longer if all members answer, and 3 s
	// longer if only a majority does. Without a majority it waits.
	VerifyAtStart bool
	// BootstrapNeedsAll makes the first start of the whole group wait for all members, and not for a majority. Otherwise
	// two members that have lost their disks would bootstrap the group again while the third, which has all data, is down.
	// It requires VerifyAtStart.
	BootstrapNeedsAll bool
	// OnLateJoin, if not nil, is called before this host joins a group with BootstrapNeedsAll, if it has no state of the
	// group and other members do. Either it has lost its disk, although Rejoin is not set, or it was slow during the
	// bootstrap, which only a minority can be. An error terminates the host.
	OnLateJoin func() error
	// JoinedLate says that OnLateJoin was called for another group, so this host has probably lost its disk. If that holds
	// for all members, they do not bootstrap this group. It requires VerifyAtStart.
	JoinedLate bool
	// NeverRebootstrap keeps members that have all lost their disks (Rejoin) from bootstrapping the group again. The group
	// stays unavailable instead. Set it if other hosts depend on the group's earlier state, which an empty group would
	// contradict.
	NeverRebootstrap bool

	// HeartbeatTimeout is how long a follower waits without a message from a leader before it campaigns (up to twice this,
	// at random). Default 500 ms: the median gap after a leader's death stays near a second, and an fsync of some hundred
	// milliseconds on a busy disk does not cost the leadership.
	HeartbeatTimeout time.Duration
	// CommitTimeout bounds how long it takes a follower to hear of the last commit when no more writes come. No caller
	// waits for that, and every such message costs an RPC per follower. Default 500 ms.
	CommitTimeout time.Duration
	// AppendTimeout bounds one AppendEntries RPC that carries entries. It is longer than the journal's write deadline, so
	// that a slow disk is detected by its own host. Default 5 s.
	AppendTimeout time.Duration

	// BatchBytesMax and BatchOperationsMax close a batch. A smaller bound does not shorten the wait but lengthens it,
	// because the throughput is the bound divided by the time of a round. Defaults 1 MiB and 4096.
	BatchBytesMax      int
	BatchOperationsMax int
	// Linger is the longest wait for the callers of the previous batch to submit again. A single caller never waits, and
	// no wait is longer than the previous batch took. Default 2 ms.
	Linger time.Duration
	// PendingBytesMax bounds the operations waiting for their batch; beyond it Submit fails with ErrOverloaded. Default 64
	// MiB.
	PendingBytesMax int

	// SnapshotBytes is how much log may follow the newest snapshot before the next one is taken. If the state is larger
	// than this, the state's size counts instead, so that snapshots at most double the bytes written. If the state is
	// small, a quarter will do. A restart reads and applies this log, and a follower that has missed more needs a
	// snapshot. Default 64 MiB.
	SnapshotBytes int64
	// SnapshotEntries is the same bound in entries, because each entry takes some memory, and some time at a restart.
	// A large state waits longer (Replica.logEntriesMax). Default 1,048,576.
	SnapshotEntries uint64
	// TrailingBytes of log are kept before a snapshot, so that a follower that was briefly down catches up from the log.
	// Too little makes a follower need snapshot after snapshot (hashicorp/raft #86). Default 32 MiB.
	TrailingBytes int64
	// CheckInterval is how often the need for a snapshot and the replica's health are checked. Default 1 s.
	CheckInterval time.Duration
	// DigestInterval is how often the leader asks all replicas for a digest of their state (digest.go), at the next
	// CheckInterval. Each costs a log entry, and on every host a read of the whole state in the background. Default 10
	// min; 0 is never.
	DigestInterval time.Duration

	// StateBytes, if not nil, returns about how large a snapshot of the state would be now. It may be called at any
	// time. If it is nil, the next snapshot is expected to be as large as the newest. Default nil.
	StateBytes func() int64

	// HandleQuery, if not nil, serves queries from the state machines of other members (Replica.QueryPeer). It may be
	// called at any time, also concurrently. Default nil.
	HandleQuery func(ctx context.Context, question []byte) ([]byte, error)
	// PrepareRestore, if not nil, is called before another member's snapshot, up to index, replaces the state. The
	// snapshot is rejected as long as PrepareRestore returns an error, and the other member retries. It must return when
	// ctx is done. Default nil.
	PrepareRestore func(ctx context.Context, from MemberName, index uint64) error

	// CheckBackpressure, if not nil, returns an error while this replica must not accept more entries from its leader,
	// because its state machine cannot keep up. It must be quick. Default nil.
	CheckBackpressure func() error

	// Level, if not nil, returns the level to which the group may rise (package level), because all hosts support it.
	// While this host leads, the group rises to it within CheckInterval. It may be called at any time. Default nil.
	Level func() int
	// InitialLevel, if not nil, returns the level of a new group if this host is its first leader. It is raised to the
	// oldest that this program supports. Default nil, which is that level.
	InitialLevel func() int
	// Supports are the levels that this program can work with. Default level.Supported().
	Supports level.Range

	// Audit, if not nil, is called for each entry with operations after it was applied here. It gets the entry's index
	// in the log, the replicated time, and the results of the state machine. It is called between two Applies, so it
	// must be quick, and it must keep neither slice. Default nil.
	Audit func(index uint64, nowMs int64, operations [][]byte, results []any)
}

// DefaultConfig returns the defaults; GroupID, Name, HostID and Members remain to be set.
func DefaultConfig() Config {
	return Config{
		HeartbeatTimeout:   500 * time.Millisecond,
		CommitTimeout:      500 * time.Millisecond,
		AppendTimeout:      5 * time.Second,
		BatchBytesMax:      1 << 20,
		BatchOperationsMax: 4096,
		Linger:             2 * time.Millisecond,
		PendingBytesMax:    64 << 20,
		SnapshotBytes:      64 << 20,
		SnapshotEntries:    1 << 20,
		TrailingBytes:      32 << 20,
		CheckInterval:      time.Second,
		DigestInterval:     10 * time.Minute,
		Supports:           level.Supported(),
	}
}

// member returns the replica's name in its group.
func (c *Config) member() MemberName { return replicas.NameOf(c.HostID, c.Replica) }

// number returns the number by which this host knows the replica.
func (c *Config) number() uint32 { return cmp.Or(c.Replica, c.GroupID) }

// membersMax bounds a group: more members make every commit slower and no group safer in practice.
const membersMax = 7

// Validate reports the first setting that cannot work.
func (c Config) Validate() error {
	if c.HostID == "" || c.Name == "" {
		return fmt.Errorf("replication config: host id %q and name %q must not be empty", c.HostID, c.Name)
	}
	if MemberName(c.HostID).HostID() != c.HostID {
		return fmt.Errorf("replication config: host id %q must not contain #", c.HostID)
	}
	if err := c.validateMembers(); err != nil {
		return fmt.Errorf("group %s: %w", c.Name, err)
	}
	for _, limit := range []struct {
		name string
		ok   bool
	}{
		{"HeartbeatTimeout", c.HeartbeatTimeout >= 5*time.Millisecond},
		{"CommitTimeout", c.CommitTimeout >= time.Millisecond},
		{"AppendTimeout", c.AppendTimeout > 0},
		{"BatchBytesMax", c.BatchBytesMax > 0},
		{"BatchOperationsMax", c.BatchOperationsMax > 0},
		{"Linger", c.Linger >= 0},
		{"PendingBytesMax", c.PendingBytesMax >= c.BatchBytesMax},
		{"SnapshotBytes", c.SnapshotBytes > 0},
		{"SnapshotEntries", c.SnapshotEntries > 0},
		{"TrailingBytes", c.TrailingBytes >= 0},
		{"CheckInterval", c.CheckInterval > 0},
		{"DigestInterval", c.DigestInterval >= 0},
		{"Supports", c.Supports.Oldest >= 1 && c.Supports.Newest >= c.Supports.Oldest},
	} {
		if !limit.ok {
			return fmt.Errorf("group %s: setting %s is out of range", c.Name, limit.name)
		}
	}
	return nil
}

func (c Config) validateMembers() error {
	if c.Empty {
		if len(c.Members) > 0 || c.Rejoin || c.IsMember == nil {
			return errors.New("a replica that does not form its group has no first members, and must be told whom to hear")
		}
		return nil
	}
	if c.Replica != 0 {
		return fmt.Errorf("replica %d is not a founding one and must begin empty", c.Replica)
	}
	if len(c.Members) < 1 || len(c.Members) > membersMax {
		return fmt.Errorf("%d members, must be 1 to %d", len(c.Members), membersMax)
	}
	seen := make(map[string]bool, len(c.Members))
	for _, m := range c.Members {
		if m.ID == "" || seen[m.ID] {
			return fmt.Errorf("member id %q is empty or given twice", m.ID)
		}
		seen[m.ID] = true
	}
	if !seen[c.HostID] {
		return fmt.Errorf("this host, %s, is not among its members", c.HostID)
	}
	return nil
}
