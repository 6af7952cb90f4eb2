// Package cluster runs the product's binary on simulated hosts, restarts it, and runs the commands of operators. It
// does not depend on faults or workloads. They call this package, and get its events through [Hooks].
//
// Reading order: cluster.go, member.go (one host), supervisor.go (starts and exits), logs.go, console.go (commands),
// mistakes.go, machines.go (chasqui serve), versions.go, files.go, destination.go (scheduled backups),
// standalone.go (a machine outside of the cluster), raftlogs.go (the Raft logs on the disks).
package cluster

import (
	"math/rand/v2"
	"net"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/disk"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

// Config is what a cluster needs besides its run.
type Config struct {
	// Program is the product, compiled to WebAssembly.
	Program *wasi.Program
	// Log, if not nil, receives the output of all programs.
	Log func(at time.Duration, host string, p []byte)
}

// Cluster is the hosts of a run, with the supervisor that restarts their programs.
type Cluster struct {
	*kernel.Run
	Hooks Hooks

	Members  []*Member  // all hosts, in the order of the topology
	Consoles []*Console // the hosts on which operators run commands
	Versions *Versions
	Files    *Files
	Witness  *witness.Witness // reads the hosts' logs: it knows the leaders, and checks raft's invariants
	Random   *rand.Rand       // decides what crashes and faults do to disks
	// Application is the host of the servers outside: the endpoints of pushes, and the sources.
	Application world.Native
	// Destination has the scheduled backups. It is nil without a scenario.BackupSchedule.
	Destination *disk.Shared
	// OperatorBusy is true while an operator adds or removes hosts or slots.
	OperatorBusy bool
	// AppliedLines counts the log lines about applied entries, which hosts write only for the checkers.
	AppliedLines uint64
	// SearchStops has, by FIFO queue, the times at which a search for free groups has stopped for its own size.
	SearchStops map[string][]time.Duration
	// RaftPauses are the periods in which Scenario.Yields has stopped a leader for at least longRaftPause.
	RaftPauses []linearizability.Span

	log           func(at time.Duration, host string, p []byte)
	token         string // with which the founders start
	workbenches   int
	disturbances  []disturbance
	scheduleEnded bool // machines start without scheduled backups
}

// Hooks let faults, workloads and checkers take part in what hosts do, so that the cluster needs to know none of them.
type Hooks struct {
	// Taps are asked by Build for each host. They return nil for a host that is of no interest.
	Taps []func(m *Member) Tap
	// Greeted get the first bytes of each connection to a frontend's port for clients.
	Greeted []func(m *Member, from *world.Host, p []byte)
	// Applied get the fields of each log line about an applied entry.
	Applied []func(m *Member, fields map[string]string)
	// Logged get the fields of each other log line.
	Logged []func(m *Member, fields map[string]string)
	// Starting are told when a machine of "chasqui serve" is about to start, and return further arguments for it.
	Starting []func(m *Member) (args []string)
	// Announced are told when such a machine prints that it is ready for clients.
	Announced []func(m *Member)
	// Typed are told when an operator begins a command that changes something.
	Typed []func()
	// BackupChanged are told of each change that a machine makes in the Destination, and DestinationEmptied of a fault
	// that deletes all of it.
	BackupChanged      []func(BackupChange)
	DestinationEmptied []func()
	// Hide, if not nil, gets each log line first, and reports whether the rules must not see it.
	Hide func(m *Member, fields map[string]string) bool
	// Repairs is told of a host that refuses its data, and reports whether a repair follows. Otherwise the host gets an
	// empty disk.
	Repairs func(m *Member) bool
	// ExpectsRefusal, if not nil, is told of a host that exits with ExitRefused, and reports whether that is right.
	ExpectsRefusal func(m *Member) bool
	// FaultSince reports whether a fault may have been active since a time.
	FaultSince func(at time.Duration) bool
}

// A Tap sees the bytes that reach a host from another host, and with a nil host the bytes that it writes to its disk.
type Tap func(from *world.Host, p []byte)

// New returns a cluster without hosts.
func New(run *kernel.Run, config Config) *Cluster {
	c := &Cluster{Run: run, log: config.Log, Random: run.World.Stream("faults"),
		SearchStops: map[string][]time.Duration{}}
	c.Hooks.Repairs, c.Hooks.FaultSince = func(*Member) bool { return false }, func(time.Duration) bool { return false }
	c.Hooks.Taps = append(c.Hooks.Taps, c.followCopies)
	c.Witness = witness.New(observer{c})
	c.Versions = &Versions{Run: run, cluster: c, program: config.Program}
	c.Versions.Release, _ = scenario.ReleaseOf(run.Scenario.Versions)
	c.Files = &Files{Run: run, cluster: c, ForAdmin: map[string][]byte{}}
	c.Files.LatestKeyring = c.Files.Keyring()
	return c
}

// Build adds the hosts of the topology.
func (c *Cluster) Build() {
	s := c.Scenario
	var addresses []string
	for _, ip := range VIPs(&s.Topology) {
		c.World.AddFloating(ip)
		addresses = append(addresses, VIPAddress(ip))
	}
	c.World.SetName(Endpoint, addresses...)

	for i, plan := range s.Topology.Hosts() {
		m := &Member{Index: i, Spec: plan}
		if plan.Spare {
			m.Presence = Spare
		}
		spec := world.HostSpec{Name: plan.Name, IP: plan.IP, Zone: plan.Zone}
		spec.Output = func(_ *world.Host, _ int32, p []byte) { c.output(m, p) }
		spec.Ended = func(_ *world.Host, end world.End) { c.ended(m, end) }
		if plan.Role == scenario.RoleConsole {
			con := &Console{cluster: c, Member: m, random: c.World.Stream("mistakes/" + plan.Name)}
			spec.Output, spec.Ended = con.output, con.ended
			c.Consoles = append(c.Consoles, con)
		}
		if plan.Role == scenario.RoleFrontend {
			spec.Greeted = func(_, from *world.Host, address string, bytes []byte) {
				if address == plan.HTTP() {
					for _, greeted := range c.Hooks.Greeted {
						greeted(m, from, bytes)
					}
				}
			}
		}
		if plan.KeepsData() {
			m.Disk = disk.New(c.World.Stream("disk/"+plan.Name), disk.DefaultConfig())
			c.prepareDisk(m)
			m.Files, spec.Disk = m.Disk, m.Disk
			if s.BackupSchedule != nil {
				spec.Disk = c.mountDestination(m)
			}
		} else if files := c.Files.otherFiles(plan); len(files) > 0 || plan.Role == scenario.RoleBalancer &&
			s.Topology.VIPs > 0 ||
			plan.Role == scenario.RoleConsole && (s.BackupEvery > 0 || s.Loses(scenario.LossBacklog) || s.Topology.Together) {
			d := disk.New(c.World.Stream("disk/"+plan.Name), disk.DefaultConfig()) // which no fault touches
			c.Put(d, plan.Name, files)
			m.Files, spec.Disk = d, d
		}
		spec.Sees = c.tapsOf(m)
		m.Host = c.World.AddHost(spec)
		c.Members = append(c.Members, m)
	}
	c.setDistances()
	c.PublishFrontends()
}

func (c *Cluster) setDistances() {
	for _, d := range c.Scenario.Distances {
		on, and := c.Resolve(d.On), c.Resolve(d.And)
		if len(and) == 0 {
			and = c.Others(on)
		}
		for _, one := range on {
			for _, other := range and {
				c.World.SetDistance(one.Host, other.Host, d.OneWay)
			}
		}
	}
}

// tapsOf combines the taps of a host. It returns nil if there are none.
func (c *Cluster) tapsOf(m *Member) Tap {
	var taps []Tap
	for _, tapOf := range c.Hooks.Taps {
		if tap := tapOf(m); tap != nil {
			taps = append(taps, tap)
		}
	}
	if taps == nil {
		return nil
	}
	return func(from *world.Host, p []byte) {
		for _, tap := range taps {
			tap(from, p)
		}
	}
}

// bootSpread is the time within which the hosts of a cluster are first started.
const bootSpread = 300 * time.Millisecond

// Start boots the servers, and returns the hosts of the clients, which run the simulator's own code.
func (c *Cluster) Start() (clients []world.Native) {
	spread := c.World.Stream("boot")
	for _, m := range c.Servers() {
		c.BootAfter(m, time.Duration(spread.Int64N(int64(bootSpread))))
	}
	for _, m := range c.OfRole(scenario.RoleClient) {
		clients = append(clients, m.Host.BootNative())
	}
	return clients
}

// PublishFrontends lets the name of the cluster lead to its present frontends, if clients choose a host themselves.
func (c *Cluster) PublishFrontends() {
	if t := &c.Scenario.Topology; (!t.Together || t.VIPs > 0) && c.Versions.Release.Level != 1 {
		return
	}
	var addresses []string
	for _, m := range c.Present(scenario.RoleFrontend) {
		if !m.Spec.Later {
			addresses = append(addresses, m.Spec.HTTP())
		}
	}
	c.World.SetName(Endpoint, addresses...)
}

// StartApplication starts the external servers on Application.
func (c *Cluster) StartApplication(serve func(net.Conn)) (address string, err error) {
	host := c.OfRole(scenario.RoleApplication)[0]
	address, c.Application = applicationAddress(&c.Scenario.Topology), host.Host.BootNative()
	return address, c.Application.Listen(address, serve)
}

func applicationAddress(t *scenario.Topology) string {
	return t.Of(scenario.RoleApplication)[0].IP + ":80"
}

// Tell adds an event (outcome.Moment) to the result's timeline.
func (c *Cluster) Tell(hosts []*Member, kind, text string) {
	c.Result.Tell(outcome.Moment{At: c.World.Now(), Kind: kind, Text: text, Hosts: NamesOf(hosts)})
}

// Congest delays the frontends' requests to backends, or ends that if late is 0.
func (c *Cluster) Congest(late time.Duration) {
	for _, from := range c.OfRole(scenario.RoleFrontend) {
		for _, to := range c.OfRole(scenario.RoleBackend) {
			c.World.Congest(from.Host, to.Host, late)
		}
	}
}
