package metadata

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/replicas"
)

// This file is the part of Cache that holds the topology: the members and the leader of each slot (a Raft group that
// stores partitions of many queues). A background loop polls the metadata hosts for it.
//
// A large installation has several cells, which are groups of backend hosts with their own slots. The metadata hosts
// manage the first cell. Each further cell has its own managers, which report the cell's topology to the metadata
// hosts. If these reports are stale, the cache asks the managers directly.

// slotCache holds the topology and the fetches in flight.
type slotCache struct {
	mu          sync.Mutex        // guards the fields below
	slots       []cachedSlot      // indexed by slot number
	version     uint64            // the version of the topology from which slotNumbers and cells come
	level       int               // the cluster's feature level
	slotNumbers []uint16          // the numbers of all slots
	cells       []CellView        // all cells, if the installation has several
	inFlight    [2]*topologyFetch // indexed by freshness; nil if no such fetch is in flight

	levelConfirmed atomic.Bool // true once the leader has reported a level at which this binary can serve
}

// cachedSlot has the members and the leader of one slot. version and term never decrease.
type cachedSlot struct {
	// version is the version of the topology that has supplied the members. Each cell counts its own versions.
	version       uint64
	members       []replicas.Member
	addresses     []string            // of the members
	byZone        map[string][]string // the same addresses, by the zone of their host
	leaderID      string
	leaderAddress string
	term          uint64 // the Raft term in which leaderID leads
}

// freshness says which metadata host may serve a fetch. Only the leader's response is linearizable.
type freshness int

const (
	fromAnyHost freshness = iota
	fromLeader
)

// topologyFetch is one fetch of the topology. err is set before done closes.
type topologyFetch struct {
	from freshness
	done chan struct{}
	err  error
}

func (c *slotCache) leader(slot uint16) (address string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if int(slot) >= len(c.slots) || c.slots[slot].leaderAddress == "" {
		return "", false
	}
	return c.slots[slot].leaderAddress, true
}

func (c *slotCache) members(slot uint16) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if int(slot) >= len(c.slots) {
		return nil
	}
	return c.slots[slot].addresses
}

func (c *slotCache) membersIn(slot uint16, zone string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if int(slot) >= len(c.slots) {
		return nil
	}
	return c.slots[slot].byZone[zone]
}

func (c *slotCache) allNumbers() []uint16 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slotNumbers
}

// refresh fetches the topology, or waits for the fetch in flight.
func (c *Cache) refresh(ctx context.Context, from freshness) error {
	f, started := c.slots.begin(from)
	if started {
		running := c.tasks.Go("metadata topology fetch", func(ctx context.Context) { c.runRefresh(ctx, f) })
		if !running {
			f.err = fmt.Errorf("get topology: %w: the cache is closed", ErrUnavailable)
			c.slots.finish(f)
		}
	}
	select {
	case <-f.done:
		return f.err
	case <-ctx.Done():
		return fmt.Errorf("get topology: %w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// runRefresh asks the metadata hosts for the topology.
func (c *Cache) runRefresh(ctx context.Context, f *topologyFetch) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	fetch := c.source.Topology
	if f.from == fromLeader {
		fetch = c.source.CurrentTopology
	}
	topology, err := fetch(ctx)
	f.err = err
	if err == nil {
		c.slots.merge(topology, nil)
		if f.from == fromLeader {
			f.err = c.confirmLevel(topology.Level)
		}
	}
	c.slots.finish(f)
}

// confirmLevel accepts the level that the leader has reported, unless this binary cannot serve at it. Only a leader of
// the last release reports such a level, while its own upgrade is incomplete.
func (c *Cache) confirmLevel(reported int) error {
	if oldest := level.Supported().Oldest; reported < oldest {
		return fmt.Errorf("%w: the cluster has level %d, and this version needs level %d: complete the previous upgrade",
			ErrUnavailable, reported, oldest)
	}
	c.slots.levelConfirmed.Store(true)
	return nil
}

// cellReportStaleAfter is the age at which the report of a cell is stale. The cell's managers then have newer data.
const cellReportStaleAfter = 5 * ReportInterval

// refreshCells fetches topologies from the managers of cells whose reports are stale, or of all cells if the metadata
// hosts are unreachable. A cell thus stays usable while the metadata hosts or other cells are down.
func (c *Cache) refreshCells(ctx context.Context, metadataDown bool) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	cells := c.slots.staleCells(metadataDown)
	c.host.Tasks.Each("topology of a cell", len(cells), func(i int) {
		if topology, err := c.source.CellTopology(ctx, &cells[i]); err == nil {
			c.slots.merge(topology, &cells[i])
		}
	})
}

// refreshLoop fetches the topology periodically until ctx ends. It logs the start and the end of an outage.
func (c *Cache) refreshLoop(ctx context.Context) {
	var outage node.Outage
	for {
		err := c.refresh(ctx, fromAnyHost)
		if ctx.Err() != nil {
			return
		}
		outage.Record(c.host, err, "cannot refresh the topology; using the cached one",
			"the topology can be refreshed again")
		metadataDown := err != nil
		c.refreshCells(ctx, metadataDown)
		if node.WaitAligned(ctx, c.host.Clock, c.cfg.TopologyInterval) != nil {
			return
		}
	}
}

// begin returns the fetch in flight, or registers a new one. In the second case started is true, and the caller must
// run the fetch.
func (c *slotCache) begin(from freshness) (f *topologyFetch, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inFlight[from] != nil {
		return c.inFlight[from], false
	}
	c.inFlight[from] = &topologyFetch{from: from, done: make(chan struct{})}
	return c.inFlight[from], true
}

func (c *slotCache) finish(f *topologyFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight[f.from] = nil
	close(f.done)
}

// staleCells returns the cells that have managers and whose reports are stale. If metadataDown is true, every report
// counts as stale.
func (c *slotCache) staleCells(metadataDown bool) (cells []catalog.Cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.cells {
		cell := &c.cells[i]
		// The first cell has no managers, because the metadata hosts manage it.
		if len(cell.Managers) == 0 || cell.State == catalog.CellRemoved {
			continue
		}
		neverReported := cell.AgeMs < 0
		if metadataDown || neverReported || cell.AgeMs > cellReportStaleAfter.Milliseconds() {
			cells = append(cells, cell.Cell)
		}
	}
	return cells
}

// merge takes over those parts of a topology that are newer than the cache. Hosts lag by different amounts, so a
// response may be older than the previous one. The members of a slot are compared by version, and its leader by Raft
// term.
//
// If the managers of a cell sent the topology, the parameter cell is their cell. It is nil if a metadata host sent it.
func (c *slotCache) merge(t *Topology, cell *catalog.Cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cell == nil { // only a metadata host describes the whole installation
		c.level = max(c.level, t.Level)
		if len(t.Slots) > 0 && t.Version >= c.version { // a metadata host that has just started knows no slots
			c.version = t.Version
			c.slotNumbers = t.slotNumbers()
			c.cells = t.Cells
		}
	}

	zones := make(map[string]string, len(t.Hosts)) // by address
	for _, host := range t.Hosts {
		zones[host.Address] = host.Zone
	}
	for i := range t.Slots {
		assigned := &t.Slots[i]
		if cell != nil && !cell.Has(assigned.Slot) {
			continue // managers are authoritative only for their cell's slots
		}
		if missing := int(assigned.Slot) + 1 - len(c.slots); missing > 0 {
			c.slots = append(c.slots, make([]cachedSlot, missing)...)
		}
		known := &c.slots[assigned.Slot]
		// A slot is listed without members if its cell has not reported to the responding host yet.
		if version := t.versionOf(assigned.Slot); version >= known.version && len(assigned.Members) > 0 {
			known.version = version
			known.setMembers(assigned.Members, zones)
		}
		if assigned.Leader != "" && assigned.Term >= known.term {
			known.leaderID = assigned.Leader
			known.term = assigned.Term
		}
		known.updateLeaderAddress()
	}
}

func (s *cachedSlot) setMembers(members []replicas.Member, zones map[string]string) {
	s.members = members
	s.addresses = make([]string, len(members)) // a new slice, because callers may have the old one
	s.byZone = map[string][]string{}
	for i, m := range members {
		s.addresses[i] = m.Address
		zone := zones[m.Address]
		s.byZone[zone] = append(s.byZone[zone], m.Address)
	}
}

// updateLeaderAddress sets leaderAddress from leaderID and the current members.
func (s *cachedSlot) updateLeaderAddress() {
	s.leaderAddress = ""
	for _, m := range s.members {
		if m.ID == s.leaderID && s.leaderID != "" {
			s.leaderAddress = m.Address
		}
	}
}
