package catalog

import (
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// This file registers cells, and changes their states. A cell is a group of backend hosts with its own slots (Raft
// groups that store partitions of queues). Adding cells lets an installation grow beyond the limits of one.
//
// The metadata hosts manage the first cell. Each further cell has its own managers: hosts that run a separate catalog,
// which holds only that cell's hosts and slots (package metadata/server). The catalog of the metadata hosts lists all
// cells, and decides in which cell each queue is stored.
//
// Slot numbers are unique across all cells, and are never reused. In the catalog of a cell's managers, the slots of
// other cells have no replicas.

const (
	// CellsMax is the largest number of cells, including those that were removed.
	CellsMax = 16
	// SlotNumbersMax bounds the slot numbers of all cells together.
	SlotNumbersMax = CellsMax * SlotsMax
	// FirstCell is the ID of the cell that the metadata hosts manage.
	FirstCell = "cell-1"
)

// CellState says whether a cell gets partitions of queues. The numbers are part of the command and snapshot formats.
type CellState uint8

// The states of cells.
const (
	// CellOpen is the state of a cell that gets new queues.
	CellOpen CellState = 0
	// CellClosed means that new queues go to other cells, because this one is nearly full or unreachable. The leader of
	// the metadata hosts sets this state automatically.
	CellClosed CellState = 1
	// CellEvacuating means that an operator has asked to move all partitions to other cells.
	CellEvacuating CellState = 2
	// CellRemoved means that the cell stores nothing any more. This state is final.
	CellRemoved CellState = 3
)

// String returns the state's name, as operators see it.
func (s CellState) String() string { return [...]string{"open", "closed", "evacuating", "removed"}[s] }

// Cell is the record of a cell.
type Cell struct {
	ID string
	// The cell's initial slots have consecutive numbers from FirstSlot on, and InitialSlots is their count. These two
	// fields never change.
	FirstSlot, InitialSlots uint16
	// Managers are the hosts that manage the cell, sorted by ID. The list is empty for the first cell.
	Managers []replicas.Member
	State    CellState
	// Bootstrapped is true once the slots are assigned to backend hosts. A manager that knows of no slots after that has
	// lost its data, and must not bootstrap the cell again.
	Bootstrapped bool
	// AddedSlots has the numbers of the slots that the cell got later, in ascending order. The first UsableAdded of them
	// have elected a leader at least once, and can get partitions.
	AddedSlots  []uint16
	UsableAdded uint16
}

// CellChange changes the state or the size of a cell. It comes from an operator, or from the leader of the metadata
// hosts.
type CellChange struct {
	ID string
	// From is the state that the cell must have, so that the change does not override a concurrent one. To is the new
	// state.
	From, To CellState
	// Force removes a cell even if it stores deleted queues that could still be restored.
	Force bool
	// TotalSlots is the cell's new number of slots, and UsableAdded is the new Cell.UsableAdded. 0 means no change. If
	// either is set, the state does not change.
	TotalSlots, UsableAdded uint16
	// Lost removes a cell whose machines are lost, and gives up its messages; see cell_lost.go.
	Lost bool
}

// IsUpToDateWith reports whether the record c already includes everything in a report from the cell's managers, so that
// it needs no update. The record of a removed cell is never updated.
func (c *Cell) IsUpToDateWith(reported *Cell) bool {
	if c.State == CellRemoved {
		return true
	}
	newlyBootstrapped := reported.Bootstrapped && !c.Bootstrapped
	return slices.Equal(c.Managers, reported.Managers) && !newlyBootstrapped
}

// acceptsPartitions reports whether the cell has working slots, and is open or closed. A closed cell counts, because it
// gets partitions when no open cell can take them.
func (c *Cell) acceptsPartitions() bool {
	return c.Bootstrapped && (c.State == CellOpen || c.State == CellClosed)
}

// Cells returns the cells in the order of their first slots. The first cell is listed as soon as its slots are
// assigned. The list must not be changed.
func (c *Catalog) Cells() []Cell {
	if len(c.cells) == 0 && c.slotCount() > 0 { // the first cell has no stored record until something changes
		return []Cell{{ID: FirstCell, InitialSlots: uint16(c.slotCount()), Bootstrapped: true}}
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

// hasSlot reports whether a slot exists and can store partitions.
func (c *Catalog) hasSlot(slot uint16) bool {
	cell := c.cellOf(slot)
	return cell != nil && cell.State != CellRemoved && slices.Contains(cell.UsableSlots(), slot)
}

// checkNotEvacuating returns a rejection if the cell of a slot is being evacuated, or nil. The slot must exist.
func (c *Catalog) checkNotEvacuating(slot uint16) *Result {
	if cell := c.cellOf(slot); cell.State == CellEvacuating {
		return rejected(Conflict, "slot %d is in %s, which is being evacuated", slot, cell.ID)
	}
	return nil
}

// registerCell records a new cell. For a known cell, it updates the addresses of the managers and the flag
// Bootstrapped.
func (c *Catalog) registerCell(wanted *Cell) *Result {
	cells := slices.Clone(c.Cells())
	at := slices.IndexFunc(cells, func(cell Cell) bool { return cell.ID == wanted.ID })
	switch {
	case c.old.noCells:
		return rejected(NotReady, "there can be more cells once all hosts run this version")
	case len(cells) == 0:
		return rejected(NotReady, "the first cell has no slots yet")
	case c.hasShards():
		return rejected(BadCommand, "an installation whose queues are in shards (--shards) has one cell")
	case at == 0: // the first cell is always at index 0
		return rejected(BadCommand, "%s is the cell that the metadata hosts manage: choose another name", wanted.ID)
	case at < 0:
		return c.addCell(cells, wanted)
	}

	known := &cells[at]
	sameID := func(a, b replicas.Member) bool { return a.ID == b.ID }
	switch {
	case known.State == CellRemoved:
		return rejected(BadCommand, "%s was removed: choose another name for a new cell", wanted.ID)
	case known.InitialSlots != wanted.InitialSlots || !slices.EqualFunc(known.Managers, wanted.Managers, sameID):
		return rejected(BadCommand, "%s has %d slots and the managers %v, which cannot change", wanted.ID,
			known.InitialSlots, known.Managers)
	case known.IsUpToDateWith(wanted):
		return &Result{}
	}
	known.Managers = wanted.Managers
	known.Bootstrapped = known.Bootstrapped || wanted.Bootstrapped
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// addCell records a new cell, and reserves the numbers of its slots. cells must be a copy of the list of cells.
func (c *Catalog) addCell(cells []Cell, wanted *Cell) *Result {
	switch {
	case wanted.Bootstrapped:
		return rejected(BadCommand, "%s has slots, and the catalog does not know them: it belongs to another installation",
			wanted.ID)
	case len(cells) == CellsMax:
		return rejected(LimitReached, "there are %d cells with those that were removed, the limit", CellsMax)
	}
	cells = append(cells, Cell{
		ID: wanted.ID, FirstSlot: c.nextSlotNumber(), InitialSlots: wanted.InitialSlots, Managers: wanted.Managers,
	})
	c.slotLoad = append(c.slotLoad, make([]int, wanted.InitialSlots)...)
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// slotCount returns the number of slots in all cells together.
func (c *Catalog) slotCount() int { return len(c.slotLoad) }

// nextSlotNumber returns the lowest slot number that no cell has.
func (c *Catalog) nextSlotNumber() uint16 { return uint16(c.slotCount()) }

// changeCell changes the state or the size of a cell. Repeating a change has no effect.
func (c *Catalog) changeCell(change *CellChange) *Result {
	if change.grows() { // the change is about the slots (cell_slots.go)
		return c.growCell(change)
	}
	cells := slices.Clone(c.Cells())
	at := slices.IndexFunc(cells, func(cell Cell) bool { return cell.ID == change.ID })
	// A cell normally passes through CellEvacuating before it is removed. A lost cell is removed in one step instead. So
	// if the removal is rejected, the cell keeps its old state and is not left evacuating.
	skipsEvacuation := change.Lost && change.To == CellRemoved && !c.old.lostCellsEvacuate
	switch {
	case c.old.noCells:
		return rejected(NotReady, "there can be more cells once all hosts run this version")
	case change.Lost && c.old.noLostCells:
		return rejected(NotReady, "a lost cell can be removed from level 8 on")
	case at < 0:
		return rejected(NoSuchIdentity, "no cell is called %s", change.ID)
	case cells[at].State == change.To:
		return &Result{}
	case cells[at].State != change.From:
		return rejected(Conflict, "%s is %s by now", change.ID, cells[at].State)
	case !change.isAllowed(skipsEvacuation):
		return rejected(BadCommand, "%s is %s, and cannot become %s from that", change.ID, change.From, change.To)
	}

	needsOtherCell := change.To == CellEvacuating || skipsEvacuation
	canTakeOver := func(other Cell) bool { return other.ID != change.ID && other.acceptsPartitions() }
	blocker := ""
	switch {
	case needsOtherCell && !slices.ContainsFunc(cells, canTakeOver):
		blocker = "no other cell can take its queues"
	case change.To == CellRemoved && !change.Lost:
		blocker = c.RemovalBlocker(&cells[at], change.Force)
	}

	// The queues of a lost cell are recreated in other cells. That changes the catalog unless it returns a blocker, so it
	// must come after all other checks.
	removesLostCell := change.To == CellRemoved && change.Lost
	if blocker == "" && removesLostCell {
		blocker = c.recreateLostQueues(cells, at)
	}
	if blocker != "" {
		return rejected(InUse, "%s is still needed: %s", change.ID, blocker)
	}

	cells[at].State = change.To
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// isAllowed reports whether a cell may go from the state From to the state To.
func (c *CellChange) isAllowed(skipsEvacuation bool) bool {
	switch {
	case c.From == CellRemoved:
		return false
	case c.To == CellClosed:
		return c.From == CellOpen
	case c.To == CellRemoved:
		return c.From == CellEvacuating || skipsEvacuation
	}
	return true
}

func (c *Cell) validate() error {
	switch {
	case c.ID == "" || len(c.ID) > HostIDBytesMax:
		return fmt.Errorf("cell id of %d bytes, must have 1 to %d", len(c.ID), HostIDBytesMax)
	case c.InitialSlots < 1 || c.InitialSlots > SlotsMax:
		return fmt.Errorf("cell %s: %d slots, must be 1 to %d", c.ID, c.InitialSlots, SlotsMax)
	case len(c.Managers) < 1 || len(c.Managers) > ReplicasMax:
		return fmt.Errorf("cell %s: %d managers, must be 1 to %d", c.ID, len(c.Managers), ReplicasMax)
	}
	return nil
}

// Fields implements msgpack.Record.
func (c *Cell) Fields(f *msgpack.Fields) {
	optional := f.Begin(6, len(c.AddedSlots) > 0, c.UsableAdded > 0)
	f.String(&c.ID, HostIDBytesMax)
	f.Number(&c.FirstSlot, SlotNumbersMax)
	f.Number(&c.InitialSlots, SlotsMax)
	f.List(&c.Managers, ReplicasMax, memberFields)
	f.Number(&c.State, uint64(CellRemoved))
	f.Bool(&c.Bootstrapped)
	if optional > 0 {
		f.List(&c.AddedSlots, SlotsMax, slotNumber)
	}
	if optional > 1 {
		f.Number(&c.UsableAdded, uint64(len(c.AddedSlots)))
	}
}

// memberFields encodes or decodes the ID and the address of a manager or a metadata host.
func memberFields(f *msgpack.Fields, m *replicas.Member) {
	f.Begin(2)
	f.String(&m.ID, HostIDBytesMax)
	f.String(&m.Address, AddressBytesMax)
}

// Fields implements msgpack.Record.
func (c *CellChange) Fields(f *msgpack.Fields) {
	optional := f.Begin(4, c.TotalSlots > 0, c.UsableAdded > 0, c.Lost)
	f.String(&c.ID, HostIDBytesMax)
	f.Number(&c.From, uint64(CellRemoved))
	f.Number(&c.To, uint64(CellRemoved))
	f.Bool(&c.Force)
	if optional > 0 {
		f.Number(&c.TotalSlots, math.MaxUint16)
	}
	if optional > 1 {
		f.Number(&c.UsableAdded, SlotsMax)
	}
	if optional > 2 {
		f.Bool(&c.Lost)
	}
}
