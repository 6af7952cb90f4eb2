package catalog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// An installation has cells. A cell has backend hosts, slots, and hosts that manage them. The metadata hosts manage the
// first cell. Each further one has managers of its own, with a catalog that has its hosts and slots and nothing else
// (package metadata/server). The catalog of the metadata hosts says which cells there are, and where queues go.
//
// Slots have the same numbers everywhere, and no number is used again. In the catalog of a cell's managers the slots of
// other cells have no replicas.

const (
	// CellsMax is the largest number of cells, with those that were removed.
	CellsMax = 16
	// SlotNumbersMax is how many numbers all slots of all cells can have.
	SlotNumbersMax = CellsMax * SlotsMax
	// FirstCell is the id of the cell that the metadata hosts manage.
	FirstCell = "cell-1"
)

// CellState says whether a cell gets partitions of queues. The numbers are part of the command and snapshot formats.
type CellState uint8

// The states of cells.
const (
	// CellOpen is the state of a cell that gets new queues.
	CellOpen CellState = 0
	// CellClosed: new queues go to other cells, because much of this one is used, or it is unreachable. The leader of the
	// metadata hosts decides that.
	CellClosed CellState = 1
	// CellEvacuating: all partitions go to other cells, because an operator wants that.
	CellEvacuating CellState = 2
	// CellRemoved: the cell holds nothing, and never will.
	CellRemoved CellState = 3
)

// String returns the state's name, as operators see it.
func (s CellState) String() string { return [...]string{"open", "closed", "evacuating", "removed"}[s] }

// Cell is the record of a cell.
type Cell struct {
	ID string
	// First is the number of the cell's first slot, and Slots how many it was founded with. They never change.
	First, Slots uint16
	// Managers are the hosts that manage the cell, in order of id. The first cell has none.
	Managers []replicas.Member
	State    CellState
	// Founded is true once backend hosts hold the slots. A manager that knows of no slots then has lost them.
	Founded bool
	// Added has the numbers of the slots that the cell got later, in order. Led is how many of them have had a leader.
	Added []uint16
	Led   uint16
}

// CellChange is what an operator, or the leader of the metadata hosts, decides about a cell.
type CellChange struct {
	ID string
	// From is the state that the cell must have, so that a change does not override a concurrent one.
	From, To CellState
	// Force removes a cell although deleted queues are there that could be restored.
	Force bool
	// Slots, unless it is 0, is how many slots the cell shall have, and Led how many of those that it got later have had a
	// leader. The state then stays.
	Slots, Led uint16
	// Lost removes a cell whose machines are lost, with all messages there; see lostcell.go.
	Lost bool
}

// Covers reports whether the record has what the managers of the cell have reported. A removed cell has nothing to
// report any more.
func (c *Cell) Covers(reported *Cell) bool {
	return c.State == CellRemoved || slices.Equal(c.Managers, reported.Managers) && (c.Founded || !reported.Founded)
}

// takes reports whether partitions may go to the cell.
func (c *Cell) takes() bool { return c.Founded && c.State < CellEvacuating }

// Cells returns the cells in order of their slots. The first one is there as soon as its slots are assigned. The list
// must not be changed.
func (c *Catalog) Cells() []Cell {
	if len(c.cells) == 0 && len(c.slotLoad) > 0 {
		return []Cell{{ID: FirstCell, Slots: uint16(len(c.slotLoad)), Founded: true}}
	}
	return c.cells
}

// cellOf returns the cell of a slot, or nil if there is no such slot.
func (c *Catalog) cellOf(slot uint16) *Cell {
	cells := c.Cells()
	if i := slices.IndexFunc(cells, func(cell Cell) bool { return cell.Has(slot) }); i >= 0 {
		return &cells[i]
	}
	return nil
}

// hasSlot reports whether backend hosts hold a slot.
func (c *Catalog) hasSlot(slot uint16) bool {
	cell := c.cellOf(slot)
	return cell != nil && cell.State != CellRemoved && slices.Contains(cell.Used(), slot)
}

// refusesPartition returns why a slot that there is gets no partition, or nil.
func (c *Catalog) refusesPartition(slot uint16) *Result {
	if cell := c.cellOf(slot); cell.State == CellEvacuating {
		return refused(Conflict, "slot %d is in %s, which is being evacuated", slot, cell.ID)
	}
	return nil
}

// registerCell notes a new cell, or that its managers have other addresses or have founded it.
func (c *Catalog) registerCell(wanted *Cell) *Result {
	cells := slices.Clone(c.Cells())
	at := slices.IndexFunc(cells, func(cell Cell) bool { return cell.ID == wanted.ID })
	sameManagers := func(a, b replicas.Member) bool { return a.ID == b.ID }
	switch {
	case c.Level < feature.Cells:
		return refused(NotReady, "there can be more cells once all hosts run this version")
	case len(cells) == 0:
		return refused(NotReady, "the first cell has no slots yet")
	case c.ring != nil:
		return refused(BadCommand, "an installation whose queues are in shards (--shards) has one cell")
	case at == 0:
		return refused(BadCommand, "%s is the cell that the metadata hosts manage: choose another name", wanted.ID)
	case at < 0 && wanted.Founded:
		return refused(BadCommand, "%s has slots, and the catalog does not know them: it belongs to another installation",
			wanted.ID)
	case at < 0 && len(cells) == CellsMax:
		return refused(LimitReached, "there are %d cells with those that were removed, the limit", CellsMax)
	case at < 0:
		added := Cell{ID: wanted.ID, First: uint16(len(c.slotLoad)), Slots: wanted.Slots, Managers: wanted.Managers}
		cells = append(cells, added)
		c.slotLoad = append(c.slotLoad, make([]int, wanted.Slots)...)
	case cells[at].State == CellRemoved:
		return refused(BadCommand, "%s was removed: choose another name for a new cell", wanted.ID)
	case cells[at].Slots != wanted.Slots || !slices.EqualFunc(cells[at].Managers, wanted.Managers, sameManagers):
		return refused(BadCommand, "%s has %d slots and the managers %v, which cannot change", wanted.ID, cells[at].Slots,
			cells[at].Managers)
	case cells[at].Covers(wanted):
		return &Result{}
	default:
		cells[at].Managers, cells[at].Founded = wanted.Managers, cells[at].Founded || wanted.Founded
	}
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// changeCell executes a decision about a cell. It is no error to decide the same again.
func (c *Catalog) changeCell(change *CellChange) *Result {
	if change.grows() {
		return c.growCell(change)
	}
	cells := slices.Clone(c.Cells())
	at := slices.IndexFunc(cells, func(cell Cell) bool { return cell.ID == change.ID })
	// In one step, so that a refusal changes nothing.
	atOnce := change.Lost && change.To == CellRemoved && c.Level >= feature.IdempotentHostCommands
	switch {
	case c.Level < feature.Cells:
		return refused(NotReady, "there can be more cells once all hosts run this version")
	case change.Lost && c.Level < feature.LostCells:
		return refused(NotReady, "a lost cell can be removed from level %d on", feature.LostCells)
	case at < 0:
		return refused(NoSuchIdentity, "no cell is called %s", change.ID)
	case cells[at].State == change.To:
		return &Result{}
	case cells[at].State != change.From:
		return refused(Conflict, "%s is %s by now", change.ID, cells[at].State)
	case change.From == CellRemoved || change.To == CellClosed && change.From != CellOpen || change.To == CellRemoved &&
		change.From != CellEvacuating && !atOnce:
		return refused(BadCommand, "%s is %s, and cannot become %s from that", change.ID, change.From, change.To)
	}
	refusal := ""
	switch {
	case (change.To == CellEvacuating || atOnce) &&
		!slices.ContainsFunc(cells, func(other Cell) bool { return other.ID != change.ID && other.takes() }):
		refusal = "no other cell can take its queues"
	case change.To != CellRemoved:
	case change.Lost:
		refusal = c.loseCell(cells, at)
	default:
		refusal = c.RemovalBlocker(&cells[at], change.Force)
	}
	if refusal != "" {
		return refused(InUse, "%s is still needed: %s", change.ID, refusal)
	}
	cells[at].State = change.To
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// RemovalBlocker says what a cell holds that is still needed, or returns "". With loseDeleted, deleted queues that can
// be restored do not count.
func (c *Catalog) RemovalBlocker(cell *Cell, loseDeleted bool) string {
	if partitions := c.PartitionsIn(cell); partitions > 0 {
		return fmt.Sprintf("%d partitions of queues are there; those without a leader stay until their queues are deleted",
			partitions)
	}
	for _, m := range c.migrations {
		if cell.Has(m.To) || cell.Has(m.From) {
			return fmt.Sprintf("partition %d of %s migrates", m.Partition, m.Name)
		}
	}
	if deleted := c.RestorableIn(cell); deleted > 0 && !loseDeleted {
		return fmt.Sprintf("%d deleted queues are there that can be restored", deleted)
	}
	return ""
}

// SlotsForPartitions returns the slots that should get partitions: those of open cells, or of closed ones if none is
// open.
func (c *Catalog) SlotsForPartitions() (slots []uint16) {
	for _, state := range []CellState{CellOpen, CellClosed} {
		for _, cell := range c.Cells() {
			if cell.State == state {
				slots = append(slots, cell.Used()...)
			}
		}
		if len(slots) > 0 {
			break
		}
	}
	return slots
}

// PartitionsIn returns how many partitions of queues a cell has.
func (c *Catalog) PartitionsIn(cell *Cell) (sum int) {
	for _, slot := range cell.Numbers() {
		sum += c.slotLoad[slot]
	}
	return sum
}

// RestorableIn returns how many deleted queues can be restored as long as a cell is there. It looks at all deleted
// queues.
func (c *Catalog) RestorableIn(cell *Cell) (count int) {
	c.tombstones.Ascend(func(t *Tombstone) bool {
		if c.nowMs < t.RestorableUntilMs() && slices.ContainsFunc(t.Queue.Slots, cell.Has) {
			count++
		}
		return true
	})
	return count
}

// EvacuationCandidates returns migrations with which partitions could leave slots. It looks at up to most queues, from
// the one after an account and a name on. The other results are the account and name of the last one that it has seen,
// or "" if no more come after that.
func (c *Catalog) EvacuationCandidates(account, name string, most int) (candidates []Migration, nextAccount,
	nextName string) {
	reasons := c.Leaving()
	c.queues.AscendGreaterOrEqual(&Queue{Account: account, Name: name}, func(q *Queue) bool {
		if q.Account == account && q.Name == name {
			return true
		}
		if most--; most < 0 {
			return false
		}
		nextAccount, nextName = q.Account, q.Name
		if q.IsGroup() || !q.HasLeader() || c.migrations[q.ID] != nil {
			return true
		}
		for partition, slot := range q.Slots {
			if reason := reasons[slot]; reason != "" {
				candidates = append(candidates, Migration{Account: q.Account, Name: q.Name, Partition: uint16(partition),
					From: slot, Reason: reason})
			}
		}
		return true
	})
	if most >= 0 {
		nextAccount, nextName = "", ""
	}
	return candidates, nextAccount, nextName
}

// placeQueue chooses the slots of a new queue's partitions. They are in the cell with the fewest partitions for each of
// its slots. Closed cells come last.
func (c *Catalog) placeQueue(partitions int) []uint16 {
	var best *Cell
	for _, cell := range c.Cells() {
		if !cell.takes() {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(cell.State, best.State), cmp.Compare(c.PartitionsIn(&cell)*len(best.Used()),
			c.PartitionsIn(best)*len(cell.Used()))) < 0 {
			best = &cell
		}
	}
	numbers := best.Used()
	load := make([]int, len(numbers))
	for i, slot := range numbers {
		load[i] = c.slotLoad[slot]
	}
	slots := place(load, partitions, c.shard)
	for i := range slots {
		slots[i] = numbers[slots[i]]
	}
	return slots
}

func (c *Cell) validate() error {
	switch {
	case c.ID == "" || len(c.ID) > HostIDBytesMax:
		return fmt.Errorf("cell id of %d bytes, must have 1 to %d", len(c.ID), HostIDBytesMax)
	case c.Slots < 1 || c.Slots > SlotsMax:
		return fmt.Errorf("cell %s: %d slots, must be 1 to %d", c.ID, c.Slots, SlotsMax)
	case len(c.Managers) < 1 || len(c.Managers) > ReplicasMax:
		return fmt.Errorf("cell %s: %d managers, must be 1 to %d", c.ID, len(c.Managers), ReplicasMax)
	}
	return nil
}

// Fields implements msgpack.Record.
func (c *Cell) Fields(f *msgpack.Fields) {
	later := f.Begin(6, len(c.Added) > 0, c.Led > 0)
	f.String(&c.ID, HostIDBytesMax)
	msgpack.Number(f, &c.First, SlotNumbersMax)
	msgpack.Number(f, &c.Slots, SlotsMax)
	msgpack.List(f, &c.Managers, ReplicasMax, member)
	msgpack.Number(f, &c.State, uint64(CellRemoved))
	f.Bool(&c.Founded)
	if later > 0 {
		msgpack.List(f, &c.Added, SlotsMax, slotNumber)
	}
	if later > 1 {
		msgpack.Number(f, &c.Led, uint64(len(c.Added)))
	}
}

// member has the fields of a metadata host.
func member(f *msgpack.Fields, m *replicas.Member) {
	f.Begin(2)
	f.String(&m.ID, HostIDBytesMax)
	f.String(&m.Address, AddressBytesMax)
}

// Fields implements msgpack.Record.
func (c *CellChange) Fields(f *msgpack.Fields) {
	later := f.Begin(4, c.Slots > 0, c.Led > 0, c.Lost)
	f.String(&c.ID, HostIDBytesMax)
	msgpack.Number(f, &c.From, uint64(CellRemoved))
	msgpack.Number(f, &c.To, uint64(CellRemoved))
	f.Bool(&c.Force)
	if later > 0 {
		msgpack.Number(f, &c.Slots, math.MaxUint16)
	}
	if later > 1 {
		msgpack.Number(f, &c.Led, SlotsMax)
	}
	if later > 2 {
		f.Bool(&c.Lost)
	}
}
