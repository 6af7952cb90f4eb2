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

// DeadAfter is the default time without a heartbeat after which a backend host counts as dead. It is six heartbeats
// long, so that a host does not count as dead after a pause of a second or two (a busy disk, garbage collection).
const DeadAfter = 6 * metadata.HeartbeatInterval

// groupCatalog is the raft group of the catalog. Shards have groups of their own.
const groupCatalog = 0

// Config is the configuration of one metadata host. Settings of the cluster must be the same on all metadata hosts.
type Config struct {
	// HostID is this host's id among Members.
	HostID string
	// Cell is the id of the cell that this host manages with Members, which then keep no queues. It is "" on metadata
	// hosts, which manage the first cell. Installation has the RPC addresses of the metadata hosts. A cell needs them.
	Cell         string
	Installation metadata.Hosts
	// Members are all metadata hosts, or all managers of Cell, with their RPC addresses. There may be 1 to 7, and an even
	// number has no advantage over the next smaller one.
	Members []replicas.Member
	// Replication has the timing and limits of the raft group. New sets its GroupID, Name, HostID and Members.
	Replication replication.Config
	// Network authenticates hosts, and lets new hosts join with a token. It is nil without TLS, and if Cell is set.
	Network *secure.Network
	// Authority vouches for hosts that join without a token. Default nil: hosts need a token.
	Authority *secure.Authority

	// BeganAlone is true on a machine that has founded its cluster by itself. While it is the only voter of the catalog,
	// other hosts get replicas only in a pair. Default false.
	BeganAlone bool

	// ExpectBackends is the number of backend hosts that must have registered before slots are assigned. They are
	// assigned to all hosts that are registered then. Default 3.
	ExpectBackends int
	// Slots is the number of slots of the backend cluster, 1 to catalog.SlotsMax. Default 8.
	Slots int
	// Shards is the number of shards of the queues, 0 to catalog.ShardsMax. With 0 all metadata hosts keep all queues. It
	// is fixed when the slots are assigned. Default 0.
	Shards int
	// Zones maps the ids of Members to their data centers, so that each shard spans several. Default nil: unknown.
	Zones map[string]string
	// Zone is the data center of this host, for the status. Default "": its entry in Zones.
	Zone string
	// PassOn makes this host forward requests to the responsible leader, so that clients need to know only one metadata
	// host. Default false.
	PassOn bool
	// Replicas is the number of hosts that hold each slot, 1 to catalog.ReplicasMax. If there are fewer hosts, all of
	// them hold it. Default 3.
	Replicas int

	// DeleteCooldown is how long after a queue's deletion its name cannot be used again, at most
	// catalog.TombstoneKeep. 0 switches the rule off. Default 60 s, as in SQS.
	DeleteCooldown time.Duration
	// PurgeCooldown is how long after a purge of a queue the next one is refused, at most catalog.TombstoneKeep. 0
	// switches the rule off. Default 60 s, as in SQS.
	PurgeCooldown time.Duration

	// RestoreWindow is how long a deleted queue can be restored, at most catalog.RestoreMax. Its messages occupy disk
	// space for as long. 0 makes deletions final. Default 24 h.
	RestoreWindow time.Duration

	// DeadAfter is the time without a heartbeat after which a backend host counts as dead. Default DeadAfter (3 s).
	DeadAfter time.Duration
	// ReplaceAfter is the time without a heartbeat after which the replicas of a backend host are re-created on other
	// hosts. Default 5 min.
	ReplaceAfter time.Duration
	// SettleTime is how long a new replica must have kept up with its leader before it votes. Default 10 s.
	SettleTime time.Duration
	// Ask sends a placement.Action, such as a membership change, to the leader of a slot. After any error the action
	// may have been executed. It may be called concurrently. Default nil: replicas stay where they are.
	Ask func(ctx context.Context, address string, step *placement.Step) error
	// Migrate asks the leader of a slot to migrate a partition to another slot, and returns the progress. The call may
	// take a second. It may be called concurrently, and retried after an error. Default nil: partitions never migrate.
	Migrate func(ctx context.Context, address string, m *catalog.Migration) (Progress, error)
	// Load fetches a slot's request rates from its leader. known is false if the load is not available now. Needed if
	// Migrate is set.
	Load func(ctx context.Context, address string, slot uint16) (load placement.SlotLoad, known bool)
	// Refresh makes the leader of a slot apply the queue's latest settings to a partition, and reports whether the
	// partition can be split at once after that. Needed if Migrate is set.
	Refresh func(ctx context.Context, address string, q *catalog.Queue, partition uint16) (splittable bool, err error)
	// MigrateEvery is the interval at which an arbitrary partition migrates to another slot, for tests. Default 0:
	// never.
	MigrateEvery time.Duration
	// ManageInterval is how often the leader looks for hosts to register and slots to assign. It also does so at once
	// when a heartbeat needs it. Default 500 ms.
	ManageInterval time.Duration
	// ProposeTimeout bounds the leader's own proposals. Default 5 s.
	ProposeTimeout time.Duration
	// RaiseAfter is how long every host must have supported a new level before it is used (package level). HoldLevel means
	// that no new one is used while this host leads. Default 10 min and false.
	RaiseAfter time.Duration
	HoldLevel  bool
	// FoundLevel is the level of a new installation. Default 0, which is the newest that this program supports, or the
	// one before with HoldLevel.
	FoundLevel int
	// PeerProcesses is replication.Groups.PeerProcesses. It may be nil.
	PeerProcesses func() map[string]uint64
	// Supports returns which levels the program at the address of another metadata host supports, and false if it is not
	// known. It may be called concurrently. By default none is known, so the level does not rise if there are several
	// metadata hosts.
	Supports func(address string) (level.Range, bool)
	// Started is the start time of this process, as shown in the status. The default is the time of the call to New.
	Started time.Time
	// Vitals returns this host's part of the status. It may be called concurrently. By default all are zero.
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
		Supports:       func(string) (level.Range, bool) { return level.Range{}, false },
		Vitals:         func() hoststatus.Vitals { return hoststatus.Vitals{} },
	}
}

// Validate returns an error that names the first invalid setting.
func (c Config) Validate() error {
	for _, setting := range []struct {
		name        string
		value, most int
	}{
		{"ExpectBackends", c.ExpectBackends, catalog.HostsMax}, {"Slots", c.Slots, catalog.SlotsMax},
		{"Replicas", c.Replicas, catalog.ReplicasMax},
	} {
		if setting.value < 1 || setting.value > setting.most {
			return fmt.Errorf("metadata config: setting %s is %d: 1 to %d are possible", setting.name,
				setting.value, setting.most)
		}
	}
	cooldownOK := func(d time.Duration) bool { return d >= 0 && d <= catalog.TombstoneKeep }
	for _, setting := range []struct {
		name string
		ok   bool
	}{
		{"HostID", c.HostID != ""},
		{"Cell", c.Cell != catalog.FirstCell && len(c.Cell) <= catalog.HostIDBytesMax},
		{"Shards", c.Shards >= 0 && c.Shards <= catalog.ShardsMax && (c.Shards == 0 || c.Cell == "")},
		{"Installation", (c.Cell != "") == (c.Installation != nil)},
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
	} {
		if !setting.ok {
			return fmt.Errorf("metadata config: setting %s is out of range", setting.name)
		}
	}
	return nil
}
