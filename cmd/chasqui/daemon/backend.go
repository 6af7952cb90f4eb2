package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/server"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/cpu"
	"chasqui/cmd/chasqui/testcontrol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/level"
	"chasqui/node/replicas"
)

// BackendCommand is "chasqui backend".
type BackendCommand struct {
	ID           string        `help:"Name of this host, unique in the cluster. It never changes." required:"" placeholder:"backend-1"`
	Listen       string        `help:"Address for RPC." default:"127.0.0.1:9360"`
	Advertise    string        `help:"Address at which other hosts reach --listen, if different." placeholder:"HOST:PORT"`
	Metadata     []cli.Address `help:"RPC addresses of the metadata hosts. Default: the addresses that are pinned with their keys." placeholder:"HOST:PORT"`
	Managers     []cli.Address `help:"RPC addresses of the managers of this host's cell; none in the first cell." placeholder:"HOST:PORT"`
	Data         string        `help:"Data directory. Each host needs its own." required:"" type:"path" placeholder:"DIR"`
	Zone         string        `help:"Data center of this host." default:"local"`
	MaxMemory    *int64        `help:"${maxMemory}" type:"size" mib:"" placeholder:"SIZE"`
	ApplyLog     bool          `help:"Log every command that this host applies, without message bodies, for audits. Each takes a few hundred bytes."`
	backlogFlags `embed:""`
	replicaFlags `embed:""`
	cli.KeyFlags `embed:""`
	adminFlags   `embed:""`

	// service is set by start. Its concrete type would make all importers compile the sets of a queue.State.
	service testcontrol.Backend
}

// Validate is called with the command line.
func (c *BackendCommand) Validate() error {
	return cmp.Or(validateMaxMemory(c.MaxMemory), c.backlogFlags.Validate(), c.replicaFlags.Validate())
}

// Help is shown by chasqui backend --help.
func (*BackendCommand) Help() string {
	return `A backend host registers with the metadata hosts, which assign it replicas of slots (Raft groups that store queues).

If its data is lost or damaged, stop its process, move the remaining files out of the data directory, and start the host
with --rejoin. It then copies its data from the other hosts before it votes again. Until then "chasqui status" shows it as
rejoining, and the loss of another host makes the slots that they share unavailable. The host's clock must not be earlier
than the time at which the lost directory was created. Without --rejoin an emptied directory is rejected, because its host
has forgotten its votes and messages. Never start a host on a copy of a data directory.

Some types of queue need extra memory. A consumer group keeps the header of each message that it has prefetched from
its log queue. An atMostOnce queue keeps a message's body in memory whenever it keeps the header.

Waiting messages beyond 16 MiB per host move to disk, beginning with the queues that have been idle longest. Even above
that, a partition with requests in the last second may keep up to 256 KiB, and a log queue or a topic up to 3 MiB.

The host reserves disk space, so that it can keep working on a full disk. On btrfs, it sets chattr +C on its files for
this purpose, which turns off btrfs's compression and checksums for them. chasqui has its own checksums.

Example:

    chasqui backend --id backend-1 --listen 10.0.0.11:9360 --data /var/lib/chasqui/backend-1 --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351 --pins /etc/chasqui/pins`
}

// Run runs a backend host until it is told to stop.
func (c *BackendCommand) Run(g *cli.Global) error {
	return explainDamage(c.run(g), c.Data, os.Args)
}

func (c *BackendCommand) run(g *cli.Global) error {
	p, err := c.open(g)
	if err != nil {
		return err
	}
	defer p.stop()
	return p.await()
}

// open returns the process of a backend host that serves. The caller must stop it.
func (c *BackendCommand) open(g *cli.Global) (*process, error) {
	p, err := openProcess(g, processOptions{
		role: "backend", id: c.ID, data: c.Data, spaceBytes: c.spaceBytes(), listen: c.Listen, listenFlag: "--listen",
		admin: c.Admin, keys: &c.KeyFlags, address: c.Advertise, managers: cli.Texts(c.Managers),
	})
	if err != nil {
		return nil, err
	}
	if _, err := c.start(p.as(backendHost)); err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}

// start starts the role of a backend host. slots counts the slots that it runs.
func (c *BackendCommand) start(p *role) (slots func() int, err error) {
	self := catalog.Host{ID: c.ID, Address: c.Advertise, Zone: c.Zone}
	if self.Address == "" {
		self.Address = p.rpcAddress()
	}
	hosts := p.metadataHosts(c.Metadata)
	if hosts == nil {
		return nil, errNoMetadata
	}
	managers := hosts
	if len(c.Managers) > 0 {
		managers = metadata.At(cli.Texts(c.Managers)...)
	}
	if self.RejoinMs, err = c.rejoins(p.process, func() int64 { return p.latestFolder(c.ID, managers) }); err != nil {
		return nil, err
	}
	if self.Incarnation, err = p.folder.Number(); err != nil {
		return nil, err
	}
	replicas, err := openReplicas(p, c.journalConfig(), p.book.address)
	if err != nil {
		return nil, err
	}
	limits := server.DefaultConfig()
	limits.MaxStateBytes = messageMemory(p.host, c.MaxMemory)
	limitHeap(heapLimit(p.host.MemoryMax, limits.MaxStateBytes))
	limits.ApplyLog = c.ApplyLog
	if c.backlogFlags != (backlogFlags{}) {
		limits.Backlog.ResidentMax, limits.Backlog.SegmentMessages, limits.Backlog.Ahead = c.OpenMessages, c.RunMessages,
			c.OpenAhead
	}
	limits.Backlog.FileBytes = c.SegmentBytes
	limits.Replication = c.group()
	limits.Replication.HostID = c.ID
	limits.Replication.Rejoin = self.RejoinMs != 0
	limits.Incarnation = self.Incarnation
	service := server.New(p.host, p.server, replicas, limits)
	c.service = service
	p.atStop(service.Close)
	// Messages that move to another queue are brought there as by a frontend.
	catalogClient := metadata.NewClient(p.host, p.client, hosts)
	cache, err := metadata.NewCache(p.host, catalogClient, metadata.DefaultCacheConfig())
	if err != nil {
		return nil, fmt.Errorf("metadata cache: %w", err)
	}
	p.atStop(cache.Close)
	backends := backend.NewClient(p.host, p.client, cache)
	mover := partitions.NewClient(p.host, cache, backends)
	p.atStop(mover.Close)
	service.SetMovers(mover, &partitions.Migrator{Catalog: catalogClient, Backend: backends})

	vitals, busy := vitalsOf(replicas), cpu.NewUsage(p.host.Clock)
	describe := func() metadata.HeartbeatInfo {
		readers := managers()
		if p.role == everyRole { // the other roles report the same problems
			readers = slices.Concat(readers, hosts())
		}
		p.readersLevel.Store(int64(lowestLevel(p.client.Supports, readers)))
		service.CheckMemory()
		cpu.SetQueueCount(service.QueueCount())
		vitals := vitals()
		vitals.MemoryBytes, vitals.MemoryMax = service.Memory()
		vitals.Busy = busy.Percent()
		vitals.BootID = p.host.BootID
		return metadata.HeartbeatInfo{
			Host: self, Boot: p.folder.Boot, DurableFrame: replicas.JournalSequence(), ClockMs: p.host.Clock.Now().UnixMilli(),
			PID: os.Getpid(), StartedMs: p.started.UnixMilli(), Groups: service.Status(), Vitals: vitals,
			Problems: service.Problems(),
		}
	}
	registrar := metadata.NewRegistrar(p.host, p.client, managers, describe, func(topology metadata.Topology) {
		p.book.learn(topology)
		if err := service.Ensure(placements(topology)); err != nil {
			p.fail(err)
		}
	}, func(topology *metadata.Topology) {
		service.ObserveVersion(topology.Latest, topology.Latest != metadata.LatestUnknown)
		service.ObserveShardVersions(topology.ShardVersions)
		service.ObserveLevel(topology.Level)
	})
	p.shows(service.Metrics)
	p.admin.SetQueueMetrics(service.ServeQueueMetrics)
	p.serve(self.Address, p.judged(func() (healthy, whole bool, detail string) {
		behind := max(replicas.NotReady(), len(service.AwaitingRepair()), len(service.MembersNotReady()))
		return judgeBackend(registrar.Accepted(), service.Status(), behind, service.LostReplicas())
	}))
	heartbeats := p.host.Tasks.Group()
	p.atStop(heartbeats.Stop)
	p.followLevel(service.Level)
	metadata.StartStoredReports(p.host, heartbeats, p.client, hosts, service.StoredReport, service.TakeCaps)
	heartbeats.Go("heartbeats", func(ctx context.Context) {
		err := registrar.Run(ctx)
		if errors.Is(err, metadata.ErrOutdated) {
			if retired := identity.Retire(p.host.Disk, err.Error()); retired != nil {
				p.host.Log.Error("the data directory could not be marked as out of date", "error", retired)
			}
			err = fmt.Errorf("%w: %w", node.ErrDamaged, err)
		}
		if err != nil {
			p.fail(err)
		}
	})
	p.host.Log.Info("backend host is serving", "address", self.Address)
	return func() int { return len(service.Status()) }, nil
}

// followLevel withholds notices until the cluster has their level, or all hosts that get the heartbeats know them.
// These hosts leave out what an earlier program does not know. So a notice about the next level appears in time.
func (p *process) followLevel(cluster func() int) {
	p.host.Problems.FollowLevel(func() int { return max(cluster(), int(p.readersLevel.Load())) })
}

// lowestLevel returns the newest level that the programs at all addresses support, or 0 if a program is unknown.
func lowestLevel(supports func(address string) (level.Range, bool), addresses []string) int {
	lowest := level.Newest
	for _, address := range addresses {
		theirs, known := supports(address)
		if !known {
			return 0
		}
		lowest = min(lowest, theirs.Newest)
	}
	return lowest
}

// placements returns what a topology says about the replicas of the slots.
func placements(topology metadata.Topology) []server.Placement {
	placed := make([]server.Placement, 0, len(topology.Slots))
	for _, slot := range topology.Slots {
		placed = append(placed, server.Placement{Slot: slot.Slot, Members: slot.Members, Replicas: slot.Replicas,
			Changed: slot.Changed})
	}
	return placed
}

// judgeBackend judges a backend host. It is whole if it is registered, and every replica that votes has caught up
// since its start. behind is how many have not, and lost how many it has not yet got again after the loss of its
// data. To be healthy, all of them must also know their leaders.
//
// What other hosts lack does not count, and neither does a replica that only comes to spread the load. Otherwise one
// dead host would keep an upgrade from going on.
func judgeBackend(accepted bool, groups []replicas.Status, behind, lost int) (healthy, whole bool, detail string) {
	if !accepted {
		return false, false, "waiting to be accepted by the metadata service"
	}
	if lost > 0 {
		return false, false, fmt.Sprintf("missing %d of the replicas that it had before it lost its data", lost)
	}
	if len(groups) == 0 {
		return true, true, "registered; holds no slots"
	}
	leads, leaderless, rejoining := 0, 0, 0
	for _, group := range groups {
		switch {
		case group.Role == replicas.RoleRejoining:
			rejoining++
		case !group.Configuration.Votes(replicas.NameOf(group.HostID, group.Number)): // its group does not need it yet
		case group.Leader == "":
			leaderless++
		case group.Leader == group.HostID:
			leads++
		}
	}
	slots := cli.Count(len(groups), "slot")
	if rejoining > 0 {
		return false, false, fmt.Sprintf("rejoining %d of %s, %d without a leader", rejoining, slots, leaderless)
	}
	if leaderless == 0 && behind > 0 {
		return false, false, fmt.Sprintf("catching up with %d of %s", behind, slots)
	}
	return leaderless == 0, behind == 0, fmt.Sprintf("leads %d of %s, %d without a leader", leads, slots, leaderless)
}

// addressBook knows where hosts answer RPCs. It is safe for concurrent use.
type addressBook struct {
	mu        sync.Mutex // guards addresses
	addresses map[string]string
}

// learn replaces what is known by what a topology says.
func (b *addressBook) learn(topology metadata.Topology) {
	addresses := make(map[string]string, len(topology.Hosts))
	for _, host := range topology.Hosts {
		addresses[host.ID] = host.Address
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addresses = addresses
}

func (b *addressBook) address(hostID string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	address, ok := b.addresses[hostID]
	return address, ok
}
