package catalog

import (
	"slices"
)

// This file adds slots (Raft groups that store partitions of queues) to a cell (a group of backend hosts). The initial
// slots of a cell have consecutive numbers. Added slots get numbers above those of all cells, so the numbers of one
// cell can have gaps. Adding slots takes three steps:
//
//  1. An operator sets the new number of slots, and the catalog of the metadata hosts reserves the numbers (growCell).
//  2. The cell's manager assigns each new slot to backend hosts, once (addSlots).
//  3. When a new slot has elected a leader, Cell.UsableAdded increases (growCell). Only then does the slot get
//     partitions.

// Has reports whether a slot belongs to the cell.
func (c *Cell) Has(slot uint16) bool {
	isInitial := slot >= c.FirstSlot && slot < c.FirstSlot+c.InitialSlots
	return isInitial || slices.Contains(c.AddedSlots, slot)
}

// SlotNumbers returns the numbers of all slots of the cell in ascending order, including slots that are only reserved.
func (c *Cell) SlotNumbers() []uint16 {
	numbers := make([]uint16, c.InitialSlots, int(c.InitialSlots)+len(c.AddedSlots))
	for i := range numbers {
		numbers[i] = c.FirstSlot + uint16(i)
	}
	return append(numbers, c.AddedSlots...)
}

// UsableSlots returns the numbers of the slots that can store partitions, in ascending order. There are none until the
// cell is bootstrapped. After that, they are all initial slots, and those added slots that have had a leader.
func (c *Cell) UsableSlots() []uint16 {
	if !c.Bootstrapped {
		return nil
	}
	return c.SlotNumbers()[:c.InitialSlots+c.UsableAdded]
}

// grows reports whether the change is about the cell's slots, as opposed to its state.
func (c *CellChange) grows() bool { return c.TotalSlots > 0 || c.UsableAdded > 0 }

// growCell reserves the numbers of further slots for a cell, or records that more of its added slots have elected a
// leader. Repeating a change has no effect.
func (c *Catalog) growCell(change *CellChange) *Result {
	cells := slices.Clone(c.Cells())
	at := slices.IndexFunc(cells, func(cell Cell) bool { return cell.ID == change.ID })
	if at < 0 {
		return rejected(NoSuchIdentity, "no cell is called %s", change.ID)
	}
	cell := &cells[at]
	slotCount := cell.InitialSlots + uint16(len(cell.AddedSlots))
	switch {
	case c.old.noCellGrowth:
		return rejected(NotReady, "a cell can get more slots once all hosts run this version")
	case c.hasShards():
		return rejected(BadCommand, "an installation whose queues are in shards (--shards) gets no more slots")
	case change.TotalSlots > SlotsMax:
		return rejected(LimitReached, "a cell can have %d slots", SlotsMax)
	case change.TotalSlots > 0 && change.TotalSlots < slotCount:
		return rejected(BadCommand, "%s has %d slots, and never gets fewer", cell.ID, slotCount)
	case change.TotalSlots > slotCount && !cell.acceptsPartitions():
		return rejected(Conflict, "%s is new, evacuating or removed, and gets no more slots", cell.ID)
	case change.TotalSlots <= slotCount && change.UsableAdded <= cell.UsableAdded: // the change was already made
		return &Result{}
	}

	reserved := uint16(len(cell.AddedSlots)) // only slots that were already reserved can have had a leader
	cell.UsableAdded = min(max(cell.UsableAdded, change.UsableAdded), reserved)

	cell.AddedSlots = slices.Clone(cell.AddedSlots) // readers and snapshots share the old slice
	for ; slotCount < change.TotalSlots; slotCount++ {
		cell.AddedSlots = append(cell.AddedSlots, c.nextSlotNumber())
		c.slotLoad = append(c.slotLoad, 0)
	}
	c.cells = cells
	c.clusterVersion = c.nextVersion()
	return &Result{}
}

// isAssigned reports whether a slot has replicas in this catalog. The slots of other cells have none.
func (c *Catalog) isAssigned(slot int) bool {
	return slot < len(c.slots) && len(c.slots[slot].Replicas) > 0
}

// onlyAddsSlots reports whether an assignment adds slots to a cell that already has some, and assigns no existing slot.
func (c *Catalog) onlyAddsSlots(assignment Assignment) bool {
	for slot, members := range assignment {
		if len(members) > 0 && c.isAssigned(slot) {
			return false
		}
	}
	return !c.old.noCellGrowth && len(c.slots) > 0
}

// addSlots creates the slots of an assignment next to the existing ones. Each replica is bound to the data directory
// (the incarnation) that its host has now. That directory has not voted in the new Raft group yet. If the host later
// comes back with a different directory, the replica counts as lost.
func (c *Catalog) addSlots(assignment Assignment) {
	c.slots = slices.Clone(c.slots) // snapshots share the old slice
	c.slots = append(c.slots, make([]Slot, max(0, len(assignment)-len(c.slots)))...)
	for slot, members := range assignment {
		for _, id := range members {
			host, _ := c.Host(id)
			c.slots[slot].Replicas = append(c.slots[slot].Replicas, Replica{HostID: id, Incarnation: host.Incarnation})
		}
	}
	c.slotLoad = append(c.slotLoad, make([]int, max(0, len(c.slots)-len(c.slotLoad)))...)
}
