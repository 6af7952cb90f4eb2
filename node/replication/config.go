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

// These types describe the members and the status of a group. They are plain data, and are defined in package replicas
// so that other packages can use them without linking hashicorp/raft or the journal.
type (
	Member         = replicas.Member
	Status         = replicas.Status
	FollowerStatus = replicas.FollowerStatus
	StateDigest    = replicas.StateDigest
	MemberName     = replicas.MemberName
	Configuration  = replicas.Configuration
)

// Config describes one replica of one Raft group. Start from DefaultConfig.
type Config struct {
	// GroupID identifies the group in RPCs and in the journal (the write-ahead log that all groups of a host share).
	GroupID uint32
	// Name is the group's name in log messages, for example "slot-3".
	Name string
	// HostID is this host's Member.ID.
	HostID string
	// Replica is 0 for the initial replicas, with which the group is bootstrapped. A replica that is added later needs its
	// own replica number here. The number must never have been used by another replica of any group, and must differ from
	// every GroupID.
	Replica uint32
	// Empty prevents the replica from bootstrapping the group. If this host has no state of the group, the replica waits
	// until the leader sends the state. Empty must be set for added replicas, and also for initial replicas once the
	// membership has changed. It requires IsMember, because a replica without a log knows no members whose messages it
	// could accept.
	Empty bool
	// Members are the 1 to 7 hosts with which the group is bootstrapped, including this host. Afterwards the Raft log
	// determines the membership. A member's Address is used only while the resolver that was passed to NewGroups does
	// not know the host. If Empty is set, Members must be empty.
	Members []Member
	// IsMember, if not nil, reports whether a replica belongs to the group although this host's log does not list it.
	// The log may be stale, and the host must still accept messages from members that were added later. Default nil.
	IsMember func(MemberName) bool
	// Preferred makes this host the group's leader after a cold start of the cluster: replicas without Preferred wait
	// three times as long before their first campaign. Use it to spread the leaders over the hosts.
	Preferred bool
	// Rejoin says that this host has lost its disk, and with it all state of the group. The replica then does not
	// simply bootstrap the group. It first queries the other members, to learn in which terms it may have voted and
	// which entries it may have acknowledged (rejoin.go). Start returns ErrMayNotRejoin if the host still has data of
	// the group. A replica that was stopped during a rejoin continues the rejoin even if Rejoin is false.
	Rejoin bool
	// VerifyAtStart makes the replica query the other members at every start, before it runs Raft (rejoin_stale.go).
	// Their responses show whether this host's data directory is a stale copy, and whether another process runs on a
	// copy of the directory. Set it if nothing else checks for these two faults. The start then takes a few round trips
	// longer if all members respond, and 3 s longer if only a quorum does. Without a quorum the replica keeps waiting.
	VerifyAtStart bool
	// BootstrapNeedsAll makes the bootstrap of the group wait for all members instead of a quorum. Without it, two
	// members that have lost their disks would bootstrap the group again while the third member, which has all data, is
	// down. It requires VerifyAtStart.
	BootstrapNeedsAll bool
	// OnLateJoin, if not nil, is called before this host joins a group late: other members already have state of the
	// group, and this host has none. It is meant for groups with BootstrapNeedsAll. A late join has two possible causes.
	// Either the host has lost its disk although Rejoin is not set, or it was slow during the bootstrap, which can happen
	// only to a minority. If OnLateJoin returns an error, the host terminates.
	OnLateJoin func() error
	// JoinedLate says that OnLateJoin was called for another group, so this host has probably lost its disk. If all
	// members have JoinedLate set, they do not bootstrap this group. It requires VerifyAtStart.
	JoinedLate bool
	// NeverRebootstrap applies if all members have lost their disks (Rejoin). It prevents them from bootstrapping the
	// group again, so the group stays unavailable. Set it if other hosts depend on the group's earlier state, which an
	// empty group would contradict.
	NeverRebootstrap bool

	// HeartbeatTimeout is how long a follower waits for a message from the leader before it campaigns. The actual wait
	// is random, and up to twice as long. Default 500 ms: the median outage after a leader's death then stays near one
	// second, and an fsync of some hundred milliseconds on a busy disk does not cause an election.
	HeartbeatTimeout time.Duration
	// CommitTimeout bounds how long a follower waits to learn the latest commit index when no further writes follow. No
	// caller waits for this notification, and each notification costs one RPC per follower. Default 500 ms.
	CommitTimeout time.Duration
	// AppendTimeout bounds one AppendEntries RPC that carries entries. It is longer than the journal's write deadline,
	// so that a slow disk is detected by its own host first. Default 5 s.
	AppendTimeout time.Duration

	// BatchBytesMax and BatchOperationsMax limit the size of a batch, which becomes one log entry. Smaller limits make
	// the latency under load worse, not better, because the maximum throughput is one full batch per round of
	// replication. Defaults 1 MiB and 4096.
	BatchBytesMax      int
	BatchOperationsMax int
	// Linger is how long the next batch may wait for the callers of the previous batch to submit their next operations.
	// The wait is never longer than the previous batch took, and a single caller never waits. Default 2 ms.
	Linger time.Duration
	// PendingBytesMax bounds the total size of the operations that wait for a batch. Beyond it, Submit fails with
	// ErrOverloaded. Default 64 MiB.
	PendingBytesMax int

	// SnapshotBytes is how many bytes of log may follow the newest snapshot before the next snapshot is taken. A restart
	// replays this much log, and a follower that has missed more needs a snapshot. Default 64 MiB.
	//
	// The limit adapts to the size of the state. For a state larger than SnapshotBytes, it is the size of the state, so
	// that snapshots at most double the bytes written. For a small state, it drops to a quarter of SnapshotBytes.
	SnapshotBytes int64
	// SnapshotEntries is the same limit as a number of entries, because each entry costs some memory, and some time at a
	// restart. For a large state, a value below the default is raised (Replica.logEntriesMax). Default 1,048,576.
	SnapshotEntries uint64
	// TrailingBytes is how much log is kept by log compaction, so that a follower that was briefly down can catch up
	// from the log. If it is too small, a follower needs one snapshot after another (hashicorp/raft #86). Default 32
	// MiB.
	TrailingBytes int64
	// CheckInterval is how often the replica checks its health, and whether a snapshot is due. Default 1 s.
	CheckInterval time.Duration
	// DigestInterval is how often the leader makes all replicas hash their state, to detect divergence
	// (health_digest.go). It takes effect at the next CheckInterval. Each digest costs a log entry, and on every host a
	// background read of the entire state. Default 10 min; 0 disables digests.
	DigestInterval time.Duration

	// StateBytes, if not nil, estimates the size of a snapshot of the current state. It may be called at any time. If
	// it is nil, the next snapshot is expected to be as large as the newest snapshot. Default nil.
	StateBytes func() int64

	// HandleQuery, if not nil, serves the queries that the state machines of other members send with Replica.QueryPeer.
	// It may be called at any time, also concurrently. Default nil.
	HandleQuery func(ctx context.Context, query []byte) ([]byte, error)
	// PrepareRestore, if not nil, is called before a snapshot of another member replaces the state. from is the sender,
	// and index is the last entry that the snapshot covers. If PrepareRestore returns an error, the snapshot is
	// rejected, and the sender retries. It must return when ctx is done. Default nil.
	PrepareRestore func(ctx context.Context, from MemberName, index uint64) error

	// CheckBackpressure, if not nil, returns an error while this replica must not accept more entries from its leader,
	// because its state machine cannot keep up. It must return quickly. Default nil.
	CheckBackpressure func() error

	// Intercept, if not nil, gets each operation of Submit and Propose. It must not block, and must pass the operation to
	// Replica.Enqueue or complete it. Default nil.
	Intercept func(Operation)
	// BeforeHandOver, if not nil, is called when the leader's lease ends for a handover (leader_lease.go). It reports
	// whether operations are in flight for which the handover must wait. Default nil.
	BeforeHandOver func() bool

	// OnTimeJump, if not nil, is called if this host is the only voter, and the next entry's timestamp jumps ahead
	// (clock_jump.go). It returns an operation with which that entry begins, or nil. Default nil.
	OnTimeJump func(jumpMs int64) []byte

	// Level, if not nil, returns the level (protocol version, see package level) that all hosts support, and to which
	// the group may therefore be upgraded. While this host leads, it raises the group to this level within
	// CheckInterval. Level may be called at any time. Default nil.
	Level func() int
	// InitialLevel, if not nil, returns the level that a new group gets if this host is its first leader. The result is
	// clamped to Supports. Default nil, which means Supports.Oldest.
	InitialLevel func() int
	// Supports is the range of levels that this binary supports. Default level.Supported().
	Supports level.Range

	// Audit, if not nil, is called after this replica has applied an entry with operations. It gets the entry's log
	// index, the replicated time (clock.go), the operations, and their results. It delays the next entry, so it must
	// return quickly. It must not retain the two slices. Default nil.
	Audit func(index uint64, nowMs int64, operations [][]byte, results []any)
}

// DefaultConfig returns the default settings. The caller must still set GroupID, Name, HostID and Members.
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

// member returns the replica's name in its group, which is its Raft server ID.
func (c *Config) member() MemberName { return replicas.NameOf(c.HostID, c.Replica) }

// number returns the number that identifies the replica on this host. Initial replicas use the ID of their group.
func (c *Config) number() uint32 { return cmp.Or(c.Replica, c.GroupID) }

// membersMax bounds the size of a group. More members slow down every commit, and add no safety in practice.
const membersMax = 7

// Validate returns an error for the first invalid setting, or nil if all settings are valid.
func (c Config) Validate() error {
	if c.HostID == "" || c.Name == "" {
		return fmt.Errorf("replication config: host id %q and name %q must not be empty", c.HostID, c.Name)
	}
	// In a member name, a # separates the host ID from the replica number.
	if MemberName(c.HostID).HostID() != c.HostID {
		return fmt.Errorf("replication config: host id %q must not contain #", c.HostID)
	}
	if err := c.validateMembers(); err != nil {
		return fmt.Errorf("group %s: %w", c.Name, err)
	}

	limits := []struct {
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
	}
	for _, limit := range limits {
		if !limit.ok {
			return fmt.Errorf("group %s: setting %s is out of range", c.Name, limit.name)
		}
	}
	return nil
}

func (c Config) validateMembers() error {
	if c.Empty {
		if len(c.Members) > 0 || c.Rejoin || c.IsMember == nil {
			return errors.New("a replica that does not bootstrap its group must have no initial members, " +
				"and must be told which hosts to accept")
		}
		return nil
	}
	if c.Replica != 0 {
		return fmt.Errorf("replica %d is not an initial member and must start empty", c.Replica)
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
