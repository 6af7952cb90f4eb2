package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/metadata/server"
	"chasqui/node"
	"chasqui/node/hoststatus"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// MetadataCommand is "chasqui metadata".
type MetadataCommand struct {
	ID             string            `help:"Name of this host, one of the members." required:"" placeholder:"metadata-1"`
	Listen         string            `help:"Address for RPC. Default: this host's address in --members." placeholder:"HOST:PORT"`
	Members        map[string]string `help:"The initial metadata hosts, with their RPC addresses. A host that joins later is not listed here, and needs a token instead." mapsep:"," placeholder:"ID=HOST:PORT"`
	Data           string            `help:"Data directory. Each host needs its own." required:"" type:"path" placeholder:"DIR"`
	ExpectBackends int               `help:"Number of backend hosts that must register before slots are assigned to them." default:"3"`
	Slots          int               `help:"Number of slots, the Raft groups that store the queues. After the first start, add more with chasqui cell grow." default:"8"`
	Replicas       int               `help:"Number of replicas of each slot." default:"3"`
	Zone           string            `help:"Data center of this host. Default: its entry in --member-zones." placeholder:"ZONE"`
	MemberZones    map[string]string `help:"Data centers of the metadata hosts, over which --shards are spread." mapsep:"," placeholder:"ID=ZONE"`
	Authority      map[string]string `help:"PEM file with your own certificate authority. Its certificates, which name hosts as spiffe://DOMAIN/ROLE/ID, replace tokens." mapsep:"none" placeholder:"DOMAIN=FILE"`
	catalogFlags   `embed:""`
	replicaFlags   `embed:""`
	cli.KeyFlags   `embed:""`
	adminFlags     `embed:""`

	// cell is the one that the host manages, and installation has the addresses of the metadata hosts, if it is a manager.
	cell         string
	installation []cli.Address
	// beganAlone is true for a machine that has founded the cluster by itself. hasPeers then says whether other hosts
	// had joined when it started.
	beganAlone, hasPeers bool
	// invited is set for one of the Members that has joined with a token. It ends when the host stops.
	invited context.Context
}

// Help is shown by chasqui metadata --help.
func (*MetadataCommand) Help() string {
	return `Metadata hosts store the catalog of queues. Run three or five: Raft replicates their data. Give all of them the same
cluster settings, such as --slots. A host that joins later needs a token instead of --members (chasqui host invite).

If a data directory is lost or damaged, start the host with --rejoin on an empty directory. Never omit --rejoin in this case: the host would
vote without knowledge of its earlier votes, which can lose queues.

Example, the first of three hosts:

    chasqui metadata --id metadata-1 --data /var/lib/chasqui/metadata-1 --members metadata-1=10.0.0.1:9351,metadata-2=10.0.0.2:9351,metadata-3=10.0.0.3:9351 --pins /etc/chasqui/pins`
}

// Validate is called with the command line. Without it neither Validate of the embedded flags would be.
func (c *MetadataCommand) Validate() error {
	if len(c.Authority) > 1 {
		return errors.New("--authority: a cluster has one name, so give one DOMAIN=FILE")
	}
	return cmp.Or(c.catalogFlags.Validate(), c.replicaFlags.Validate())
}

// Run runs a metadata host until it is told to stop.
func (c *MetadataCommand) Run(g *cli.Global) error {
	return explainDamage(c.run(g), c.Data, os.Args)
}

func (c *MetadataCommand) run(g *cli.Global) error {
	listen, flag := c.Listen, "--listen"
	if listen == "" {
		listen, flag = c.Members[c.ID], "--members"
	}
	if listen == "" || c.cell != "" && c.Members[c.ID] == "" {
		return cli.Misconfigured("--id %s is not among the --members %s", c.ID,
			strings.Join(slices.Sorted(maps.Keys(c.Members)), ", "))
	}
	role := metadataHost
	if c.cell != "" {
		role = managerHost
	}
	p, err := openProcess(g, processOptions{
		role: role, id: c.ID, data: c.Data, spaceBytes: c.spaceBytes(), listen: listen, listenFlag: flag, admin: c.Admin,
		keys: &c.KeyFlags, address: cmp.Or(c.Members[c.ID], listen),
	})
	if err != nil {
		return err
	}
	defer p.stop()
	if err := c.start(g, p.as(role)); err != nil {
		return err
	}
	return p.await()
}

// authority returns who vouches for hosts without a token, or nil if there is no authority.
func (c *MetadataCommand) authority(g *cli.Global) *secure.Authority {
	for domain, file := range c.Authority {
		return &secure.Authority{Domain: domain, Read: func() ([]byte, error) { return cli.ReadFile(g, file) }}
	}
	return nil
}

func (c *MetadataCommand) start(g *cli.Global, p *role) error {
	cfg := server.DefaultConfig()
	cfg.HostID, cfg.Cell, cfg.Zone = c.ID, c.cell, c.Zone
	if c.cell != "" {
		if cfg.Installation = p.metadataHosts(c.installation); cfg.Installation == nil {
			return errNoMetadata
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.Members)) {
		cfg.Members = append(cfg.Members, replicas.Member{ID: id, Address: c.Members[id]})
	}
	if len(c.Members) == 0 && p.network != nil {
		for _, pin := range p.network.MetadataPins() {
			cfg.Members = append(cfg.Members, replicas.Member{ID: pin.ID, Address: pin.Address})
		}
	}
	cfg.Replication = c.group()
	cfg.ExpectBackends, cfg.Slots, cfg.Replicas = c.ExpectBackends, c.Slots, c.Replicas
	cfg.DeleteCooldown, cfg.PurgeCooldown, cfg.RestoreWindow = c.Cooldown, c.Cooldown, c.RestoreWindow
	cfg.ReplaceAfter, cfg.BeganAlone = c.ReplaceAfter, c.beganAlone
	cfg.HoldsAllSlots = p.clockFlags != nil
	cfg.Shards, cfg.Zones, cfg.PassOn = c.Shards, c.MemberZones, c.PassOn
	cfg.RequestAction = func(ctx context.Context, address string, step *placement.Step) error {
		return backend.ChangeMembers(ctx, p.client, address, backend.Membership{
			Slot: step.Slot, Action: step.Action, Member: step.Member, Index: step.Index,
		})
	}
	if c.cell == "" {
		reachPartitions(p, &cfg)
	}
	if err := cfg.Validate(); err != nil {
		return cli.Misconfigured("%w", err)
	}
	rejoinMs, err := c.rejoins(p.process, func() int64 {
		if p.role != everyRole { // the data folders of hosts that are only metadata hosts are not compared
			return 0
		}
		return p.latestFolder(c.ID, c.others(p))
	})
	if err != nil {
		return err
	}
	cfg.Replication.Rejoin = rejoinMs != 0
	groups, err := openReplicas(p, c.journalConfig(), func(id string) (string, bool) {
		given, first := c.Members[id]
		if first && (p.network == nil || p.role == everyRole) { // whose address is its name, and never changes
			return given, true
		}
		if !first {
			if address, ok := p.book.address(id); ok || p.network == nil {
				return address, ok
			}
		}
		address := p.network.MetadataAddress(id, given)
		return address, address != ""
	})
	if err != nil {
		return err
	}
	if err := c.joinLater(p, groups, &cfg.Replication); err != nil {
		return err
	}
	cfg.PeerProcesses = groups.PeerProcesses
	cfg.Started, cfg.PeerLevels = p.started, p.client.Supports
	readVitals := vitalsOf(groups)
	cfg.Vitals = func() hoststatus.Vitals {
		vitals := readVitals()
		vitals.BootID = p.host.BootID // at any level, because the status is encoded for its reader
		return vitals
	}
	cfg.RaiseAfter, cfg.HoldLevel, cfg.FoundLevel = c.RaiseAfter, c.HoldLevel, c.FoundLevel
	cfg.MigrateEvery = c.MigrateEvery
	if c.cell == "" {
		cfg.Network, cfg.Authority = p.network, c.authority(g)
	}
	service, err := server.New(p.host, p.server, p.client, groups, cfg)
	if err != nil {
		return err
	}
	p.atStop(service.Close)
	if cfg.Network != nil {
		p.follow(func(ctx context.Context, after uint64) (*secure.Known, error) {
			known, others := service.KnownKeys(after), c.others(p)()
			if known != nil || service.KnowsLeader() || len(others) == 0 {
				return known, nil
			}
			// This host may have been away while others were replaced. It cannot follow a leader whose key it does not know.
			return metadata.NewClient(p.host, p.client, metadata.At(others...)).KnownKeys(ctx, after)
		})
	}
	p.shows(service.Metrics)
	p.serve(p.rpcAddress(), p.judged(func() (healthy, whole bool, detail string) {
		all := groups.Replicas()
		if len(all) == 0 {
			return false, false, "starting"
		}
		catalog := all[0]
		switch {
		case catalog.Number != 0 && !catalog.Configuration.Votes(replicas.NameOf(catalog.HostID, catalog.Number)):
			if service.IsStandby() {
				return true, true, "standby; becomes a voter when an unreachable metadata host is back or removed"
			}
			if len(catalog.Configuration.Voters) == 1 && p.role == everyRole {
				return false, false, "becomes a voter when two new machines have caught up"
			}
			return false, false, "joining the metadata hosts; not a voter yet"
		case catalog.Role == replicas.RoleRejoining:
			return false, false, "rejoining, led by " + cmp.Or(catalog.Leader, "no host")
		case catalog.Leader == "":
			return false, groups.NotReady() == 0 && service.ShardsStarted(), "knows no leader"
		case groups.NotReady() > 0:
			return false, false, "catching up, led by " + catalog.Leader
		case !service.ShardsStarted():
			return false, false, "starting its shards"
		case catalog.Leader == p.host.Name:
			return true, true, fmt.Sprintf("%s in term %d", catalog.Role, catalog.Term)
		}
		return true, true, fmt.Sprintf("%s in term %d, led by %s", catalog.Role, catalog.Term, catalog.Leader)
	}))
	serves := "metadata host serves"
	if c.cell != "" {
		serves = "manager is serving"
	}
	p.host.Log.Info(serves, "address", p.rpcAddress())
	return nil
}

// others returns the addresses of the other metadata hosts, or of the other managers of the cell. There may be none.
func (c *MetadataCommand) others(p *role) metadata.Hosts {
	var given []string
	for _, id := range slices.Sorted(maps.Keys(c.Members)) {
		given = append(given, c.Members[id])
	}
	return func() []string {
		present := given
		if p.network != nil && c.cell == "" {
			present = p.network.PresentMetadataHosts(given)
		}
		return slices.DeleteFunc(slices.Clone(present), func(address string) bool { return address == p.control })
	}
}

// joinLater makes this host's replica of the catalog one that joins the others, unless it is a founding one. A host
// joins if it is none of the first metadata hosts, or is one on an empty data folder and others have joined since.
func (c *MetadataCommand) joinLater(p *role, groups *replication.Groups, cfg *replication.Config) error {
	if c.cell != "" || p.network == nil {
		return nil
	}
	cfg.IsMember = func(name replicas.MemberName) bool {
		return len(p.network.Addresses(rpc.Peer{Role: metadataHost, ID: name.HostID()})) > 0
	}
	folder, err := p.folder.Number()
	if err != nil {
		return err
	}
	number := replicas.AddedToCatalog(folder)
	// After a repair or accepted loss the folder has another number, and the replica in it still has its own. The group
	// may need its vote.
	for _, other := range groups.StoredReplicas() {
		if other != 0 && replicas.IsOfCatalog(other) {
			number = other
		}
	}
	if _, first := c.Members[c.ID]; first {
		founding, err := groups.HasState(0)
		// The only founder would elect itself with an empty catalog, beside the catalog of its peers.
		if err != nil || founding || !cfg.Rejoin && !c.hasPeers {
			return err
		}
		joins, err := groups.HasState(number)
		if joins = joins || c.hasPeers; err == nil && !joins {
			joins, err = c.haveChanged(p)
		}
		if err != nil || !joins {
			return err
		}
	}
	cfg.Replica, cfg.Empty, cfg.Rejoin = number, true, false
	return nil
}

// haveChanged reports whether others than the first metadata hosts vote on the catalog. A founding replica that lost
// its disk would ask the first ones what it has forgotten. Some may be gone, and the present ones may know more. If no
// other metadata host answers within askForLatest, nothing has changed. An invited host waits for the answer: its
// cluster may have begun with one host, and then it never had a founding replica.
func (c *MetadataCommand) haveChanged(p *role) (bool, error) {
	others := c.others(p)
	if len(others()) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(p.host.Tasks.Context(), askForLatest)
	defer cancel()
	if c.invited != nil {
		ctx = c.invited
	}
	client := metadata.NewClient(p.host, p.client, others)
	for {
		status, err := client.Status(ctx)
		if err == nil && len(status.CatalogVoters()) > 0 {
			voters := status.CatalogVoters()
			return len(voters) != len(c.Members) || slices.ContainsFunc(voters, func(name replicas.MemberName) bool {
				_, first := c.Members[string(name)]
				return !first
			}), nil
		}
		if err := node.Wait(ctx, p.host.Clock, askForLatest/10); err != nil && c.invited != nil {
			return false, err
		} else if err != nil {
			return false, nil
		}
	}
}

// reachPartitions tells the server how to ask the leaders of slots about partitions.
func reachPartitions(p *role, cfg *server.Config) {
	cfg.Migrate = func(ctx context.Context, address string, m *catalog.Migration) (server.Progress, error) {
		progress, err := backend.Migrate(ctx, p.client, address, backend.Migration{
			Number: m.ID, Partition: queue.PartitionID{Queue: m.QueueID, Partition: m.Partition}, Account: m.Account,
			Name: m.Name, From: m.From, To: m.To,
		})
		return server.Progress{Ended: progress.State != backend.Leaving, Moved: progress.State == backend.Left,
			Text: progress.Text}, err
	}
	cfg.FetchLoad = func(ctx context.Context, address string, slot uint16) (load placement.SlotLoad, known bool) {
		answer, err := backend.GetLoad(ctx, p.client, address, slot)
		load = placement.SlotLoad{Slot: slot, Rate: answer.Rate}
		for _, h := range answer.Hot {
			partition := placement.PartitionLoad{Account: h.Account, Name: h.Name, Partition: h.Partition, Rate: h.Rate}
			load.BusiestPartitions = append(load.BusiestPartitions, partition)
		}
		return load, err == nil && answer.Known
	}
	cfg.RefreshPartition = func(ctx context.Context, address string, q *catalog.Queue, partition uint16) error {
		return backend.Refresh(ctx, p.client, address, addressPartition(q, partition))
	}
	cfg.PrepareSplit = func(ctx context.Context, address string, q *catalog.Queue,
		partition uint16) (server.SplitProgress, error) {
		progress, err := backend.PrepareSplit(ctx, p.client, address, addressPartition(q, partition))
		return server.SplitProgress(progress), err
	}
}

// addressPartition returns the request that names a partition and its slot.
func addressPartition(q *catalog.Queue, partition uint16) backend.Migration {
	return backend.Migration{
		Partition: queue.PartitionID{Queue: q.ID, Partition: partition}, Account: q.Account, Name: q.Name,
		From: q.Slots[partition],
	}
}
