package server

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// A very large installation splits its queue records into shards. Each shard is a separate Raft group on some of the
// metadata hosts, and is numbered from 1. The main group, the root, keeps everything else. That includes the ring
// (catalog.Ring), which says which shard has which queues, and which hosts hold each shard.
//
// This file starts this host's replicas of the shards, once it knows the ring.

// shards holds this host's replicas of the shards, and the latest report about every shard. It is safe for concurrent
// use.
type shards struct {
	groups       atomic.Pointer[replication.Groups] // runs the replicas; nil until New has set it
	storedLayout *shardLayout                       // the ring that was on disk at startup, or nil (shardfiles.go)
	forwarder    *metadata.Client                   // forwards requests to other metadata hosts
	warnedOnce   sync.Once                          // for the warning that Config.Shards has no effect

	mu sync.Mutex // guards the fields below
	// running is indexed by shard number, and has nil for the shards that this host does not hold. It is empty until all
	// of this host's replicas have been started.
	running []*catalogService
	reports map[int]receivedShardReport // by shard number
}

// init creates the forwarding client, and loads the stored layout.
func (s *shards) init(server *Server) {
	s.forwarder = metadata.NewForwardingClient(server.host, server.caller, func() (addresses []string) {
		for _, m := range server.currentMembers() {
			addresses = append(addresses, m.Address)
		}
		return addresses
	})
	s.reports = map[int]receivedShardReport{}

	layout, err := loadLayout(server.host.Disk)
	if err != nil { // not fatal, because the root has the ring too
		server.host.Log.Warn("the shards start only after the root", "error", err)
		return
	}
	s.storedLayout = layout
}

// ring returns the mapping of queues to shards, or nil if this host knows of no shards.
func (s *Server) ring() (ring *catalog.Ring) {
	s.machine.read(func(c *catalog.Catalog) { ring = c.Ring() })
	if ring == nil && s.shards.storedLayout != nil { // this host has just started, and has not applied the root's log yet
		return s.shards.storedLayout.Ring
	}
	return ring
}

// ringForClients returns the ring that clients should use for routing. If the metadata hosts forward requests, the ring
// is empty, so that clients send each request to any host.
func (s *Server) ringForClients() *catalog.Ring {
	if s.cfg.PassOn {
		return &catalog.Ring{}
	}
	return s.ringWithCurrentAddresses(s.ring())
}

// ringWithCurrentAddresses returns a copy of a ring with the current addresses of the metadata hosts. The original has
// the addresses from the time when the installation was bootstrapped. ring may be nil.
func (s *Server) ringWithCurrentAddresses(ring *catalog.Ring) *catalog.Ring {
	if ring == nil {
		return nil
	}
	located := &catalog.Ring{Buckets: ring.Buckets}
	for _, members := range ring.Shards {
		located.Shards = append(located.Shards, s.withCurrentAddresses(members))
	}
	return located
}

// withCurrentAddresses returns a copy of members with the addresses from this host's configuration.
func (s *Server) withCurrentAddresses(members []replicas.Member) []replicas.Member {
	members = slices.Clone(members)
	for i := range members {
		if at := slices.IndexFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == members[i].ID }); at >= 0 {
			members[i].Address = s.cfg.Members[at].Address
		}
	}
	return members
}

// warnIfShardCountDiffers warns once if Config.Shards differs from the number that was fixed when the installation was
// bootstrapped.
func (s *Server) warnIfShardCountDiffers() {
	actual := 0
	if ring := s.ring(); ring != nil {
		actual = len(ring.Shards)
	}
	// Config.Shards is 0 by default. That value causes no warning, because the operator may not have set it at all.
	if s.cfg.Shards > 0 && s.cfg.Shards != actual {
		s.shards.warnedOnce.Do(func() {
			s.host.Log.Warn("--shards has no effect: the number of shards was fixed when the installation was created",
				"asked", s.cfg.Shards, "shards", actual)
		})
	}
}

// startShards starts this host's replicas of the shards. It does nothing if they are running already, or if the ring is
// not known yet. Only the manager's main loop calls it, in every round.
func (s *Server) startShards() error {
	ring := s.ring()
	if ring == nil || s.ShardsStarted() || s.shards.groups.Load() == nil {
		return nil
	}
	// The first start stores the ring and the number of slots on disk, so that later starts need not wait for the root.
	layout := s.shards.storedLayout
	if layout == nil {
		layout = &shardLayout{Ring: ring}
		s.machine.read(func(c *catalog.Catalog) { layout.Slots = len(c.Slots()) })
		if err := storeLayout(s.host.Disk, layout); err != nil {
			s.host.Log.Warn("after a restart the shards will start only after the root", "error", err)
		}
	}
	s.shards.forwarder.SetRing(s.ringWithCurrentAddresses(ring))

	running := make([]*catalogService, len(ring.Shards)+1)
	for i, members := range ring.Shards {
		number := i + 1
		if !slices.ContainsFunc(members, func(m replicas.Member) bool { return m.ID == s.cfg.HostID }) {
			continue
		}
		started, err := s.startShard(number, s.withCurrentAddresses(members), layout.Slots)
		if err != nil {
			return fmt.Errorf("start shard %d of the queues: %w", number, err)
		}
		running[number] = started
	}
	s.shards.mu.Lock()
	s.shards.running = running
	s.shards.mu.Unlock()
	s.tasks.Go("tell others about shards", s.broadcastShardReports)
	return nil
}

// startShard starts this host's replica of one shard, and its background tasks. slots is the number of slots (Raft
// groups of backend hosts) over which the shard spreads its queues.
func (s *Server) startShard(number int, members []replicas.Member, slots int) (*catalogService, error) {
	raft := s.cfg.Replication
	raft.GroupID = replicas.GroupOfShard(number)
	raft.Name = shardName(number)
	raft.HostID = s.cfg.HostID
	raft.Members = members
	raft.Preferred = members[0].ID == s.cfg.HostID // the first member should be the first leader
	// As for the root, the replica checks its data directory against the other members, and needs all of them to bootstrap
	// the group.
	raft.VerifyAtStart = true
	raft.BootstrapNeedsAll = true
	// A shard that has lost all its disks must not start again empty. It would reuse the IDs of its old queues, whose
	// messages are still on the backend hosts.
	raft.NeverRebootstrap = true
	// A shard follows the root's protocol level.
	raft.Level = s.level
	raft.InitialLevel = s.level

	groups := s.shards.groups.Load()
	hasState, err := groups.HasState(raft.GroupID)
	if err != nil {
		return nil, err
	}
	raft.Rejoin = raft.Rejoin && !hasState // only a replica without any state may rejoin
	// JoinedLate says that this host has probably lost its disk (shardfiles.go).
	raft.JoinedLate, err = hasJoinedLate(s.host.Disk)
	if err != nil {
		return nil, err
	}

	machine := newMachine(catalog.NewShard(number, slots))
	replica, err := groups.Start(raft, machine)
	if err != nil {
		return nil, err
	}
	cs := newCatalogService(s, newGroup(s.host.With("shard", number), s.cfg, machine, replica), number)
	if s.cfg.Migrate != nil {
		s.tasks.Go("migrations of a shard", cs.driveMigrations)
	}
	s.tasks.Go("audit log of a shard", cs.writeAuditLog)
	return cs, nil
}

// shardName is the name of a shard's Raft group in logs and problems.
func shardName(number int) string { return fmt.Sprintf("%s-%d", catalogName, number) }

// ShardsStarted reports whether this host has started its replicas of the shards. It also returns true if the host
// knows of no shards.
func (s *Server) ShardsStarted() bool {
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	return len(s.shards.running) > 0 || s.ring() == nil
}

// serviceOf returns the service for this host's replica of a shard (or of rootShard). It returns nil if the host has no
// such replica.
func (s *Server) serviceOf(shard int) *catalogService {
	if shard == rootShard {
		return s.root
	}
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	if shard >= len(s.shards.running) {
		return nil
	}
	return s.shards.running[shard]
}
