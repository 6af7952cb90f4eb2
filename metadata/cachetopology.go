package metadata

import (
	"context"
	"fmt"
	"sync"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/replicas"
)

// slotCache holds the topology and the fetch under way.
type slotCache struct {
	mu      sync.Mutex   // guards the fields below
	slots   []cachedSlot // by number
	version uint64       // of the topology from which numbers and cells are
	level   int          // of the installation
	numbers []uint16     // of the slots that there are
	cells   []CellView   // if there are several
	flight  *refresh
}

// cachedSlot has the answers to the questions about one slot.
type cachedSlot struct {
	version       uint64 // that hosts had in the topology of the cell
	hosts         []replicas.Member
	addresses     []string
	leaderID      string
	leaderAddress string
	term          uint64
}

// refresh is one fetch of the topology. err is set before done closes.
type refresh struct {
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

func (c *slotCache) all() []uint16 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.numbers
}

// refresh fetches the topology, or waits for the fetch under way.
func (c *Cache) refresh(ctx context.Context) error {
	f, started := c.slots.begin()
	if started && !c.tasks.Go("metadata topology fetch", func(ctx context.Context) { c.runRefresh(ctx, f) }) {
		f.err = fmt.Errorf("get topology: %w: the cache is closed", ErrUnavailable)
		c.slots.finish(f)
	}
	select {
	case <-f.done:
		return f.err
	case <-ctx.Done():
		return fmt.Errorf("get topology: %w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// runRefresh asks the metadata hosts for the topology.
func (c *Cache) runRefresh(ctx context.Context, f *refresh) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	var topology *Topology
	if topology, f.err = c.source.Topology(ctx); f.err == nil {
		c.slots.take(topology, nil)
	}
	c.slots.finish(f)
}

// cellAge is the age from which a report of a cell counts as old. The managers of the cell know more then.
const cellAge = 5 * ReportInterval

// askManagers asks the managers of those cells of which the metadata hosts have not heard, and of all if these hosts do
// not answer. So a cell can be used while the metadata hosts, or other cells, are away.
func (c *Cache) askManagers(ctx context.Context, away bool) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	cells := c.slots.unheard(away)
	c.host.Tasks.Each("topology of a cell", len(cells), func(i int) {
		if its, err := c.source.CellTopology(ctx, &cells[i]); err == nil {
			c.slots.take(its, &cells[i])
		}
	})
}

// refreshForever fetches the topology again and again until ctx ends. It logs when the service stops answering, and
// when it answers again.
func (c *Cache) refreshForever(ctx context.Context) {
	var outage node.Outage
	for {
		err := c.refresh(ctx)
		if ctx.Err() != nil {
			return
		}
		outage.Record(c.host, err, "topology is not refreshed; the known one stays in use", "topology is refreshed again")
		c.askManagers(ctx, err != nil)
		if node.WaitAligned(ctx, c.host.Clock, c.cfg.TopologyInterval) != nil {
			return
		}
	}
}

func (c *slotCache) begin() (f *refresh, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flight != nil {
		return c.flight, false
	}
	c.flight = &refresh{done: make(chan struct{})}
	return c.flight, true
}

func (c *slotCache) finish(f *refresh) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flight = nil
	close(f.done)
}

// unheard returns the cells with managers of which the metadata hosts have not heard for a while, or all if these hosts
// do not answer.
func (c *slotCache) unheard(all bool) (cells []catalog.Cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.cells {
		if cell := &c.cells[i]; len(cell.Managers) > 0 && cell.State != catalog.CellRemoved && (all || cell.AgeMs < 0 ||
			cell.AgeMs > cellAge.Milliseconds()) {
			cells = append(cells, cell.Cell)
		}
	}
	return cells
}

// take takes the newer parts of a topology: members and addresses by version, and the leader of each slot by term.
// Hosts may know different things, so an answer may be older than the one before it. cell is the one whose managers
// have answered, or nil for metadata hosts.
func (c *slotCache) take(t *Topology, cell *catalog.Cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cell == nil {
		c.level = max(c.level, t.Level)
	}
	if cell == nil && len(t.Slots) > 0 && t.Version >= c.version { // a metadata host that has just started knows no slots
		c.version, c.numbers, c.cells = t.Version, t.numbers(), t.Cells
	}
	for i := range t.Slots {
		assigned := &t.Slots[i]
		if cell != nil && !cell.Has(assigned.Slot) {
			continue // they have no say there
		}
		c.slots = append(c.slots, make([]cachedSlot, max(0, int(assigned.Slot)+1-len(c.slots)))...)
		known := &c.slots[assigned.Slot]
		if version := t.versionOf(assigned.Slot); version >= known.version && len(assigned.Members) > 0 {
			known.version = version
			known.setHosts(assigned.Members)
		}
		if assigned.Leader != "" && assigned.Term >= known.term {
			known.leaderID, known.term = assigned.Leader, assigned.Term
		}
		known.findLeader()
	}
}

func (s *cachedSlot) setHosts(hosts []replicas.Member) {
	s.hosts = hosts
	s.addresses = make([]string, len(hosts)) // a new slice, because callers may have the old one
	for i, m := range hosts {
		s.addresses[i] = m.Address
	}
}

func (s *cachedSlot) findLeader() {
	s.leaderAddress = ""
	for _, m := range s.hosts {
		if m.ID == s.leaderID && s.leaderID != "" {
			s.leaderAddress = m.Address
		}
	}
}
