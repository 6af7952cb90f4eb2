package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// If the queues are in shards (catalog.Ring), each shard is a raft group of its own, on some of the metadata hosts.

// shards holds this host's shard replicas, and the latest report about every shard. It is safe for concurrent use.
type shards struct {
	groups  atomic.Pointer[replication.Groups] // where replicas are started
	kept    *shardLayout                       // layout loaded at startup; nil if there was none
	others  *metadata.Client                   // forwards requests
	ignored sync.Once                          // warns once that Config.Shards has no effect

	mu      sync.Mutex        // guards the fields below
	running []*catalogService // by number; nil for those on other hosts. Empty until all have been started
	heard   map[int]receivedShardReport
}

// shardLayout is what a host needs to start its shard replicas. It never changes. A host stores it in a file, so that
// it can start them immediately after a restart. Otherwise it would wait for other hosts twice: first to learn the
// layout from the root, and then for each shard.
type shardLayout struct {
	Ring  *catalog.Ring
	Slots int
}

const (
	layoutName     = "shards"
	layoutBytesMax = 1 << 20
)

// keepLayout stores the layout durably. The file is checksum(4) slots(4) ring.
func keepLayout(disk node.Disk, layout *shardLayout) error {
	content := append(binary.BigEndian.AppendUint32(nil, uint32(layout.Slots)), msgpack.Encode(layout.Ring)...)
	return identity.WriteFile(disk, layoutName, append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(content)),
		content...))
}

// loadLayout returns nil if this host has stored no layout.
func loadLayout(disk node.Disk) (*shardLayout, error) {
	content, err := identity.ReadFile(disk, layoutName, layoutBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the file %q: %w", layoutName, err)
	case len(content) < 8 || binary.BigEndian.Uint32(content) != crc32.ChecksumIEEE(content[4:]):
		return nil, fmt.Errorf("the file %q is damaged", layoutName)
	}
	layout := &shardLayout{Ring: new(catalog.Ring), Slots: int(binary.BigEndian.Uint32(content[4:]))}
	return layout, msgpack.Decode(content[8:], layout.Ring)
}

// lateName is a marker file in the data folder of a host that was empty when the other metadata hosts already had a
// catalog. The host has probably lost its disk, although it was not started with --rejoin. If all hosts of a shard have
// the marker, they do not bootstrap the shard, because it may have held queues. The file is never removed.
const lateName = "joined-late"

func noteLate(disk node.Disk) error { return identity.WriteFile(disk, lateName, nil) }

func isLate(disk node.Disk) (bool, error) {
	_, err := identity.ReadFile(disk, lateName, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// receivedShardReport is the last report about a shard, and the time of its arrival by this host's clock.
type receivedShardReport struct {
	metadata.ShardReport
	at time.Time
}

func (s *shards) init(server *Server) {
	s.others, s.heard = metadata.NewForwardingClient(server.host, server.caller, func() (addresses []string) {
		for _, m := range server.presentMembers() {
			addresses = append(addresses, m.Address)
		}
		return addresses
	}), map[int]receivedShardReport{}
	var err error
	if s.kept, err = loadLayout(server.host.Disk); err != nil {
		s.kept = nil
		server.host.Log.Warn("the shards start only after the root", "error", err)
	}
}

// ring returns the mapping of queues to shards, or nil if this host knows of no shards.
func (s *Server) ring() (ring *catalog.Ring) {
	s.machine.read(func(c *catalog.Catalog) { ring = c.Ring() })
	if ring == nil && s.shards.kept != nil {
		return s.shards.kept.Ring
	}
	return ring
}

// ringForClients returns the ring to publish to clients. It is empty if hosts forward requests.
func (s *Server) ringForClients() *catalog.Ring {
	if s.passesOn() {
		return &catalog.Ring{}
	}
	return s.located(s.ring())
}

// located returns a ring with the addresses that the metadata hosts have now.
func (s *Server) located(ring *catalog.Ring) *catalog.Ring {
	if ring == nil {
		return nil
	}
	located := &catalog.Ring{Buckets: ring.Buckets}
	for _, members := range ring.Shards {
		located.Shards = append(located.Shards, s.withPresentAddresses(members))
	}
	return located
}

// withPresentAddresses returns metadata hosts with the addresses that they have now.
func (s *Server) withPresentAddresses(members []replicas.Member) []replicas.Member {
	members = slices.Clone(members)
	for i := range members {
		if at := slices.IndexFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == members[i].ID }); at >= 0 {
			members[i].Address = s.cfg.Members[at].Address
		}
	}
	return members
}

// checkShards warns if Config.Shards differs from the number that was fixed when the installation was created.
func (s *Server) checkShards() {
	have := 0
	if ring := s.ring(); ring != nil {
		have = len(ring.Shards)
	}
	if s.cfg.Shards > 0 && s.cfg.Shards != have {
		s.shards.ignored.Do(func() {
			s.host.Log.Warn("--shards has no effect: the number of shards was fixed when the installation was made", "asked",
				s.cfg.Shards, "shards", have)
		})
	}
}

// startShards starts this host's replicas of shards once it knows the ring. Only the manager's task calls it.
func (s *Server) startShards() error {
	ring, layout := s.ring(), s.shards.kept
	if ring == nil || s.ShardsStarted() || s.shards.groups.Load() == nil {
		return nil
	}
	if layout == nil {
		layout = &shardLayout{Ring: ring}
		s.machine.read(func(c *catalog.Catalog) { layout.Slots = len(c.Slots()) })
		if err := keepLayout(s.host.Disk, layout); err != nil {
			s.host.Log.Warn("after a restart the shards will start only after the root", "error", err)
		}
	}
	s.shards.others.SetRing(s.located(ring))
	running := make([]*catalogService, len(ring.Shards)+1)
	for i, members := range ring.Shards {
		if !slices.ContainsFunc(members, func(m replicas.Member) bool { return m.ID == s.cfg.HostID }) {
			continue
		}
		started, err := s.startShard(i+1, s.withPresentAddresses(members), layout.Slots)
		if err != nil {
			return fmt.Errorf("start shard %d of the queues: %w", i+1, err)
		}
		running[i+1] = started
	}
	s.shards.mu.Lock()
	s.shards.running = running
	s.shards.mu.Unlock()
	s.tasks.Go("tell others about shards", s.broadcastShardReports)
	return nil
}

func (s *Server) startShard(number int, members []replicas.Member, slots int) (*catalogService, error) {
	groups := s.shards.groups.Load()
	group := s.cfg.Replication
	group.GroupID, group.Name, group.HostID, group.Members = replicas.GroupOfShard(number), shardName(number),
		s.cfg.HostID, members
	group.VerifyAtStart, group.BootstrapNeedsAll, group.Preferred = true, true, members[0].ID == s.cfg.HostID
	group.NeverRebootstrap = true // the backend hosts have messages of the queues, and ids would be used again
	group.Level, group.InitialLevel = s.level, s.level
	holds, err := groups.HasState(group.GroupID)
	if err != nil {
		return nil, err
	}
	group.Rejoin = group.Rejoin && !holds
	if group.JoinedLate, err = isLate(s.host.Disk); err != nil {
		return nil, err
	}
	machine := &machine{catalog: catalog.NewShard(number, slots)}
	replica, err := groups.Start(group, machine)
	if err != nil {
		return nil, err
	}
	cs := newCatalogService(s, newGroup(s.host.With("shard", number), s.cfg, machine, replica), number)
	if s.cfg.Migrate != nil {
		s.tasks.Go("migrations of a shard", cs.migrate)
	}
	s.tasks.Go("audit log of a shard", cs.logEvents)
	return cs, nil
}

// shardName is the name of a shard's raft group in logs and problems.
func shardName(number int) string { return fmt.Sprintf("%s-%d", catalogName, number) }

// ShardsStarted reports whether this host has started its replicas of shards. It returns true if there are no shards.
func (s *Server) ShardsStarted() bool {
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	return len(s.shards.running) > 0 || s.ring() == nil
}

// serviceOf returns this host's catalogService for a shard, or nil if it has none. Shard 0 is the root.
func (s *Server) serviceOf(shard int) *catalogService {
	if shard == 0 {
		return s.own
	}
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	if shard >= len(s.shards.running) {
		return nil
	}
	return s.shards.running[shard]
}
