package server

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/secure"
)

// This file has the settings of a metadata host. The metadata hosts replicate the catalog, which is the table of
// queues, backend hosts and slots. A slot is a Raft group of backend hosts that stores partitions of many queues.

// DeadAfter is the default time without a heartbeat after which a backend host counts as dead. It is six heartbeat
// intervals, so that a pause of a second or two (a busy disk, garbage collection) does not count as a failure.
const DeadAfter = 6 * metadata.HeartbeatInterval

// groupCatalog is the ID of the catalog's Raft group. The shards of a sharded catalog have other IDs.
const groupCatalog = 0

// Config is the configuration of one metadata host. Settings that concern the whole cluster must be the same on all
// metadata hosts. Start from DefaultConfig.
type Config struct {
	// HostID is this host's ID among Members.
	HostID string
	// Cell is "" on a metadata host. A large installation has further cells: groups of backend hosts with their own slots.
	// Each further cell has its own managers, which are Servers with a catalog that stores no queues. On such a manager,
	// Cell is the ID of its cell.
	Cell string
	// Installation returns the RPC addresses of the metadata hosts, to which the managers of a further cell report. It
	// must be set if and only if Cell is.
	Installation metadata.Hosts
	// Members are all metadata hosts, or all managers of Cell, with their RPC addresses. There may be 1 to 7. An even
	// number tolerates no more failures than the next smaller one.
	Members []replicas.Member
	// Replication has the timing and limits of the Raft group. New sets its GroupID, Name, HostID and Members.
	Replication replication.Config
	// Network authenticates hosts, and lets new hosts join with a token. It is nil without TLS, and if Cell is set.
	Network *secure.Network
	// Authority is a certificate authority. Hosts with one of its certificates can join without a token. Default nil: all
	// hosts need a token.
	Authority *secure.Authority

	// BeganAlone is true on a machine that has bootstrapped its cluster by itself. While this machine is the catalog's
	// only voter, a single new host gets no replicas: it waits for a second new host. Otherwise the Raft groups would stay
	// at two voters, and the failure of either voter would stop them. Default false.
	BeganAlone bool

	// ExpectBackends is the number of backend hosts that must have registered before slots are assigned. The slots are
	// spread over all hosts that are registered at that moment. Default 3.
	ExpectBackends int
	// Slots is the initial number of slots, 1 to catalog.SlotsMax. Default 8.
	Slots int
	// Shards is the number of additional Raft groups over which the queue records are split, 0 to catalog.ShardsMax. With
	// 0, all metadata hosts store all records. The number is fixed when the slots are assigned. Default 0.
	Shards int
	// Zones maps the IDs of Members to their data centers, so that each shard can span several. Default nil: unknown.
	Zones map[string]string
	// Zone is the data center of this host, as shown in the status. Default "": the host's entry in Zones.
	Zone string
	// PassOn makes this host forward requests to the responsible leader, so that clients need to know only one metadata
	// host. Default false.
	PassOn bool
	// Replicas is the number of backend hosts that hold each slot, 1 to catalog.ReplicasMax. If there are fewer hosts, all
	// of them hold it. Default 3.
	Replicas int

	// DeleteCooldown is how long the name of a deleted queue cannot be used again, at most catalog.TombstoneKeep. 0
	// disables the rule. Default 60 s, as in SQS.
	DeleteCooldown time.Duration
	// PurgeCooldown is the minimum time between two purges of a queue, at most catalog.TombstoneKeep. 0 disables the rule.
	// Default 60 s, as in SQS.
	PurgeCooldown time.Duration

	// RestoreWindow is how long a deleted queue can be restored, at most catalog.RestoreMax. Its messages occupy disk
	// space during that time. 0 makes deletions final. Default 24 h.
	RestoreWindow time.Duration
	// HoldsAllSlots says that this process is the whole cluster. Its slots then see each jump of the time that the
	// catalog sees, so the jump need not count toward RestoreWindow. Default false.
	HoldsAllSlots bool

	// DeadAfter is the time without a heartbeat after which a backend host counts as dead. Default DeadAfter (3 s).
	DeadAfter time.Duration
	// ReplaceAfter is the time without a heartbeat after which the replicas of a backend host are re-created on other
	// hosts. Default 5 min.
	ReplaceAfter time.Duration
	// SettleTime is how long a new replica must have kept up with its leader before it is promoted to voter. Default 10 s.
	SettleTime time.Duration

	// The next four functions make an RPC to the leader of a slot. Their parameter address is that leader's RPC address.

	// RequestAction requests a membership change or a leadership transfer. After any error the action may still have been
	// executed. It may be called concurrently. Default nil: replicas stay where they are.
	RequestAction func(ctx context.Context, address string, step *placement.Step) error
	// Migrate starts or continues the migration of a partition to another slot, and returns its progress. The call may
	// take a second. It may be called concurrently, and is retried after an error. Default nil: partitions never migrate.
	Migrate func(ctx context.Context, address string, m *catalog.Migration) (Progress, error)
	// FetchLoad fetches a slot's request rates. known is false if they are not available now. Required if Migrate is set.
	FetchLoad func(ctx context.Context, address string, slot uint16) (load placement.SlotLoad, known bool)
	// RefreshPartition makes a partition apply the latest settings of its queue q. Required if Migrate is set.
	RefreshPartition func(ctx context.Context, address string, q *catalog.Queue, partition uint16) error
	// PrepareSplit starts or continues to prepare a partition for a split, which a FIFO or exactly-once queue needs to get
	// another partition. The call may take a second. Required if Migrate is set.
	PrepareSplit func(ctx context.Context, address string, q *catalog.Queue, partition uint16) (SplitProgress, error)

	// MigrateEvery is for tests. It is the interval at which a random partition migrates to another slot. Default 0:
	// never.
	MigrateEvery time.Duration
	// ManageInterval is the period of the leader's control loops, which register hosts, assign slots and move replicas. A
	// heartbeat that needs a registration is handled at once. Default 500 ms.
	ManageInterval time.Duration
	// ProposeTimeout bounds the proposals of these control loops. Default 5 s.
	ProposeTimeout time.Duration

	// RaiseAfter is how long every host must have supported a new level (protocol version, see package level) before the
	// cluster uses it. Default 10 min.
	RaiseAfter time.Duration
	// HoldLevel keeps the level from rising while this host is the leader. Default false.
	HoldLevel bool
	// FoundLevel is the level with which a new installation is bootstrapped. Default 0: the newest level that this binary
	// supports, or the previous level if HoldLevel is set.
	FoundLevel int
	// PeerLevels returns the levels that the metadata host at an address supports, or false if they are unknown. It may be
	// called concurrently. By default they are always unknown, so the level rises only if there is a single metadata host.
	PeerLevels func(address string) (level.Range, bool)

	// PeerProcesses returns, for each other metadata host, a number that changes whenever that host restarts; see
	// replication.Groups.PeerProcesses. It is used to detect crash loops, and may be nil.
	PeerProcesses func() map[string]uint64
	// Started is the start time of this process, as shown in the status. The default is the time of the call to New.
	Started time.Time
	// Vitals returns this process's resource usage, for the status. It may be called concurrently. By default all values
	// are zero.
	Vitals func() hoststatus.Vitals
}

// DefaultConfig returns the defaults. The caller must set HostID and Members.
func DefaultConfig() Config {
	return Config{
		Replication:    replication.DefaultConfig(),
		ExpectBackends: 3,
		Slots:          8,
		Replicas:       3,
		DeleteCooldown: time.Minute,
		PurgeCooldown:  time.Minute,
		RestoreWindow:  24 * time.Hour,
		DeadAfter:      DeadAfter,
		ReplaceAfter:   5 * time.Minute,
		SettleTime:     10 * time.Second,
		ManageInterval: 500 * time.Millisecond,
		ProposeTimeout: 5 * time.Second,
		RaiseAfter:     10 * time.Minute,
		PeerLevels:     func(string) (level.Range, bool) { return level.Range{}, false },
		Vitals:         func() hoststatus.Vitals { return hoststatus.Vitals{} },
	}
}

// managesFurtherCell reports whether this host is a manager of a further cell, and not a metadata host.
func (c *Config) managesFurtherCell() bool { return c.Cell != "" }

// Validate returns an error that names the first invalid setting.
func (c Config) Validate() error {
	counts := []struct {
		name         string
		value, limit int
	}{
		{"ExpectBackends", c.ExpectBackends, catalog.HostsMax},
		{"Slots", c.Slots, catalog.SlotsMax},
		{"Replicas", c.Replicas, catalog.ReplicasMax},
	}
	for _, count := range counts {
		if count.value < 1 || count.value > count.limit {
			return fmt.Errorf("metadata config: setting %s is %d, must be 1 to %d", count.name, count.value, count.limit)
		}
	}

	shardsOK := c.Shards >= 0 && c.Shards <= catalog.ShardsMax
	if c.managesFurtherCell() {
		shardsOK = c.Shards == 0
	}
	cooldownOK := func(d time.Duration) bool { return d >= 0 && d <= catalog.TombstoneKeep }
	checks := []struct {
		name string
		ok   bool
	}{
		{"HostID", c.HostID != ""},
		{"Cell", c.Cell != catalog.FirstCell && len(c.Cell) <= catalog.HostIDBytesMax},
		{"Shards", shardsOK},
		{"Installation", c.managesFurtherCell() == (c.Installation != nil)},
		{"Members", len(c.Members) >= 1 && len(c.Members) <= catalog.ReplicasMax},
		{"DeleteCooldown", cooldownOK(c.DeleteCooldown)},
		{"PurgeCooldown", cooldownOK(c.PurgeCooldown)},
		{"RestoreWindow", c.RestoreWindow >= 0 && c.RestoreWindow <= catalog.RestoreMax},
		{"DeadAfter", c.DeadAfter > 0},
		{"ReplaceAfter", c.ReplaceAfter >= c.DeadAfter},
		{"SettleTime", c.SettleTime >= 0},
		{"ManageInterval", c.ManageInterval > 0},
		{"ProposeTimeout", c.ProposeTimeout > 0},
		{"RaiseAfter", c.RaiseAfter >= 0},
	}
	for _, check := range checks {
		if !check.ok {
			return fmt.Errorf("metadata config: setting %s is out of range", check.name)
		}
	}
	return nil
}
