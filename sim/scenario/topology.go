package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// The roles of hosts.
const (
	RoleBalancer = "balancer"
	RoleFrontend = "frontend"
	RoleMetadata = "metadata"
	RoleManager  = "manager"
	RoleBackend  = "backend"
	RoleClient   = "client"
	RoleConsole  = "console"
	// RoleApplication is the role of an HTTP server to which messages are pushed.
	RoleApplication = "application"
	// RoleServe is the role of a host which runs all roles of the cluster in one process.
	RoleServe = "serve"
)

// Topology is the cluster and its clients.
type Topology struct {
	Balancers int `json:"balancers"`
	Frontends int `json:"frontends"`
	Metadata  int `json:"metadata"`
	Backends  int `json:"backends"`
	// Spares are further backend hosts, which do not run before a fault adds them.
	Spares int `json:"spares,omitempty"`
	// Replacements are backend hosts that take the places of those that Scenario.Losses take away.
	Replacements int `json:"replacements,omitempty"`
	// SpareMetadata are metadata hosts that take the places of lost ones. They need Secured or Together.
	SpareMetadata int `json:"spare_metadata,omitempty"`
	Clients       int `json:"clients"`
	// Cells is the number of cells; 0 is one. Backends and Slots describe the first cell, and each further one has
	// cellBackends, as many managers, and as many slots as the first.
	Cells int `json:"cells,omitempty"`
	// Shards is the number of shards of the queues' records; 0 is none.
	Shards int `json:"shards,omitempty"`
	// PassOn lets metadata hosts pass requests on, so that other hosts do not need to know who answers them.
	PassOn bool `json:"pass_on,omitempty"`
	// Consoles are the machines of administrators, one for each of the workload's, and the last one for that of Protected.
	Consoles int `json:"consoles,omitempty"`
	// Applications are HTTP servers to which frontends push messages, or from which they fetch some, 0 or 1.
	Applications int `json:"applications,omitempty"`
	// Protected frontends ask for signatures. An administrator makes the access key that all clients use.
	Protected bool `json:"protected,omitempty"`
	// Issuer has the frontends fetch the keys of an issuer of tokens, which fails at times, instead of reading them from a
	// file. A user assumes the role too. It needs Protected.
	Issuer bool `json:"issuer,omitempty"`
	// Secured hosts talk over TLS and know one another by their keys. An attacker steals a balancer's key and works
	// with it on a console, which comes before the last one.
	Secured bool `json:"secured,omitempty"`
	// QueueRate is how many sends, and as many receives, each queue accepts in a second; 0 for any number. It needs
	// Protected.
	QueueRate int `json:"queue_rate,omitempty"`
	// QueueRateFor, if it is not 0, has the operator lift that limit after so long, or when the faults end.
	QueueRateFor time.Duration `json:"queue_rate_for,omitempty"`
	// Together has the cluster founded by as many hosts as Metadata says, each with all roles in one process. Balancers,
	// Frontends and Backends count for nothing then. Spares and the hosts of further cells have all roles but metadata.
	Together bool `json:"together,omitempty"`
	// Tiebreaker lets the third of these founders run with --tiebreaker.
	Tiebreaker bool `json:"tiebreaker,omitempty"`
	Zones      int  `json:"zones"`
	// Placed puts hosts into other zones than their usual ones, as in "backend-2=0 backend-3=0". Zones count from 0.
	Placed string `json:"placed,omitempty"`
	// Replicas is how many hosts hold each slot; 0 is the product's default.
	Replicas int `json:"replicas,omitempty"`
	// VIPs is how many virtual IPs an administrator gives to the balancers. With 0 they have one, by their command lines.
	VIPs int `json:"vips,omitempty"`
	// Zoned frontends and balancers know their zones. With VIPs, the balancers are all in the first one then.
	Zoned bool `json:"zoned,omitempty"`
	Slots int  `json:"slots"`
	// SegmentBytes is the size of journal segments.
	SegmentBytes int64 `json:"segment_bytes"`
	// SnapshotEntries is the log behind the newest snapshot after which the next one is taken, and TrailingBytes what is
	// kept behind a snapshot; 0 is the product's default, which no run of a minute ever reaches.
	SnapshotEntries int   `json:"snapshot_entries,omitempty"`
	TrailingBytes   int64 `json:"trailing_bytes,omitempty"`
	// OpenMessages is how many messages of each partition wait in memory, and RunMessages how many of the others are
	// stored together; 0 is the product's default.
	OpenMessages int `json:"open_messages,omitempty"`
	RunMessages  int `json:"run_messages,omitempty"`
	// HeadersAhead is how many messages of a backlog are reloaded ahead of its consumers. With 0 it is the product's
	// default, and a short backlog with consumers has only its bodies on disk. Releases keep their default.
	HeadersAhead int `json:"headers_ahead,omitempty"`
	// SpillDivisor divides the product's thresholds in bytes above which waiting messages move to disk by default. With 0
	// they stay as they are, and hardly any run reaches them. Releases keep their thresholds.
	SpillDivisor int `json:"spill_divisor,omitempty"`
	// BusyReceives is how many receives within 100 ms make a leader reserve messages. With 0 it is the product's default,
	// which few runs reach.
	BusyReceives int `json:"busy_receives,omitempty"`
	// MaxMemory is the --max-memory of backend hosts in MiB; 0 is the product's default. Releases keep their default.
	MaxMemory int `json:"max_memory,omitempty"`
	// CooldownSeconds is how long the name of a deleted queue cannot be used, and a purged queue not be purged again; 0 is
	// the product's default, a minute.
	CooldownSeconds int `json:"cooldown_seconds,omitempty"`
	// MigrateEvery is how often any partition goes to any other slot; 0 is never.
	MigrateEvery time.Duration `json:"migrate_every,omitempty"`
	// Rebalances lets a few requests make a slot too busy, so that its partitions migrate or split.
	Rebalances bool `json:"rebalances,omitempty"`
}

// The ports on which hosts answer internal calls, and frontends those of clients.
const (
	rpcPort      = 9350
	frontendPort = 9340
	adminPort    = 9325
)

// Host is one host of a topology. Zones count from 0.
type Host struct {
	Role, Name, IP string
	Zone           int
	// Spare hosts are added while the cluster runs.
	Spare bool
	// Cell is the cell number of a manager or a backend host, from 0.
	Cell int
	// Later is set for a host of RoleServe that is no metadata host.
	Later bool
	// Tiebreaker is set for a host of RoleServe that is no frontend and no balancer.
	Tiebreaker bool
}

// cellBackends is the number of backend hosts, and of managers, of each cell but the first.
const cellBackends = 3

// CellName is the name of a cell for operators. Cells count from 0.
func CellName(cell int) string { return fmt.Sprintf("cell-%d", cell+1) }

// Serves reports whether the host is part of the cluster.
func (p Host) Serves() bool {
	return p.Role != RoleClient && p.Role != RoleConsole && p.Role != RoleApplication
}

// Has reports whether the host has a role.
func (p Host) Has(role string) bool {
	if p.Role != RoleServe {
		return p.Role == role
	}
	return role == RoleMetadata && !p.Later || role == RoleManager && p.Cell > 0 ||
		role == RoleServe || role == RoleBackend || (role == RoleFrontend || role == RoleBalancer) && !p.Tiebreaker
}

// Joins reports whether the host joins with a token, and has no key before.
func (p Host) Joins() bool { return p.Spare && p.Has(RoleMetadata) || p.Later }

// KeepsData reports whether the host stores what it has promised.
func (p Host) KeepsData() bool {
	return p.Has(RoleMetadata) || p.Role == RoleManager || p.Has(RoleBackend)
}

// RPC is the address on which the host answers internal calls.
func (p Host) RPC() string { return fmt.Sprintf("%s:%d", p.IP, rpcPort) }

// HTTP is the address on which a frontend answers clients.
func (p Host) HTTP() string { return fmt.Sprintf("%s:%d", p.IP, frontendPort) }

// Admin is the address at which the host shows its health and its metrics.
func (p Host) Admin() string { return fmt.Sprintf("%s:%d", p.IP, adminPort) }

// SlotCount returns the number of slots of all cells in the beginning.
func (t *Topology) SlotCount() int { return t.Slots * max(1, t.Cells) }

const usualReplicas, replicasMax = 3, 5

// ReplicaCount returns how many hosts hold each slot.
func (t *Topology) ReplicaCount() int { return cmp.Or(t.Replicas, usualReplicas) }

// hostGroup is hosts of one role. The numbers in their names begin after from.
type hostGroup struct {
	role              string
	count, from, cell int
	// spares is how many of the last ones are spare.
	spares int
	later  bool
}

func (t *Topology) groups() []hostGroup {
	others := []hostGroup{{role: RoleClient, count: t.Clients}, {role: RoleConsole, count: t.Consoles},
		{role: RoleApplication, count: t.Applications}}
	if t.Together {
		groups := slices.Concat([]hostGroup{{role: RoleServe, count: t.Metadata}}, others,
			[]hostGroup{{role: RoleServe, count: t.Spares, from: t.Metadata, spares: t.Spares, later: true}})
		from := t.Metadata + t.Spares
		for cell := 1; cell < t.Cells; cell, from = cell+1, from+cellBackends {
			groups = append(groups, hostGroup{role: RoleServe, count: cellBackends, from: from, cell: cell, later: true})
		}
		return append(groups, hostGroup{role: RoleServe, count: t.SpareMetadata, from: from, spares: t.SpareMetadata},
			hostGroup{role: RoleServe, count: t.Replacements, from: from + t.SpareMetadata, spares: t.Replacements,
				later: true})
	}
	groups := append([]hostGroup{
		{role: RoleMetadata, count: t.Metadata + t.SpareMetadata, spares: t.SpareMetadata},
		{role: RoleBackend, count: t.Backends + t.Spares, spares: t.Spares},
		{role: RoleFrontend, count: t.Frontends}, {role: RoleBalancer, count: t.Balancers},
	}, others...)
	from := t.Backends + t.Spares
	for cell := 1; cell < t.Cells; cell, from = cell+1, from+cellBackends {
		groups = append(groups,
			hostGroup{role: RoleManager, count: cellBackends, from: cellBackends * (cell - 1), cell: cell},
			hostGroup{role: RoleBackend, count: cellBackends, from: from, cell: cell})
	}
	return append(groups, hostGroup{role: RoleBackend, count: t.Replacements, from: from, spares: t.Replacements})
}

// Hosts lays the hosts out over the zones, those of each role round robin.
func (t *Topology) Hosts() []Host {
	// Each draw of a scenario calls this many times. So the slice has space for a usual cluster, and fmt is avoided.
	all := make([]Host, 0, 16)
	for kind, group := range t.groups() {
		for i := range group.count {
			name := group.role + "-" + strconv.Itoa(group.from+i+1)
			zone := t.zoneOf(name, i%t.Zones)
			if t.Alone() { // the newcomers go to other zones than the first machine
				zone = t.zoneOf(name, (group.from+i)%t.Zones)
			}
			ip := "10." + strconv.Itoa(zone+1) + "." + strconv.Itoa(kind+1) + "." + strconv.Itoa(i+1)
			all = append(all, Host{
				Role: group.role, Name: name, Zone: zone, Cell: group.cell,
				IP: ip, Spare: i >= group.count-group.spares, Later: group.later,
				Tiebreaker: t.Tiebreaker && kind == 0 && i == group.count-1,
			})
		}
	}
	return all
}

// InCell returns the hosts of a cell that have a role.
func (t *Topology) InCell(role string, cell int) []Host {
	return slices.DeleteFunc(t.Of(role), func(h Host) bool { return h.Cell != cell })
}

func (t *Topology) names() map[string]bool {
	names := map[string]bool{}
	for _, h := range t.Hosts() {
		names[h.Name] = true
	}
	return names
}

// Of returns the hosts that have a role.
func (t *Topology) Of(role string) []Host {
	var all []Host
	for _, h := range t.Hosts() {
		if h.Has(role) {
			all = append(all, h)
		}
	}
	return all
}

// Migrates reports whether the cluster moves and splits partitions by itself.
func (t *Topology) Migrates() bool { return t.MigrateEvery > 0 || t.Rebalances }

// HasHostKeys reports whether hosts know one another by their keys.
func (t *Topology) HasHostKeys() bool { return t.Secured || t.Together }

// HasAdministrator reports whether the cluster needs commands before it is complete. The last console is for them.
func (t *Topology) HasAdministrator() bool {
	return t.Protected || t.Secured || t.VIPs > 0 || t.Together && t.Cells > 1
}

// Names returns the names of hosts.
func Names(hosts []Host) []string { return namesWhere(hosts, func(Host) bool { return true }) }

func namesWhere(hosts []Host, is func(Host) bool) (names []string) {
	for _, h := range hosts {
		if is(h) {
			names = append(names, h.Name)
		}
	}
	return names
}
