package catalog

import (
	"fmt"
	"slices"
)

// This file finds the partitions that should move to another slot (a Raft group that stores partitions of many queues).
// There are two reasons: an operator evacuates a cell (a group of backend hosts with its own slots) in order to remove
// it, or a slot has too many partitions. The leader of the metadata hosts runs these queries, and then starts the
// migrations.

// overfullSlotLoad is the number of partitions at which a slot is overfull: three quarters of a slot's hard limit
// (backend/queue/limits.go). Some partitions then move away, provided that another slot has fewer than half as many.
const overfullSlotLoad = 49_152

// SlotsToVacate returns the slots that partitions should leave, each with the reason as a text for operators.
func (c *Catalog) SlotsToVacate() map[uint16]string {
	reasons := map[uint16]string{}
	for _, cell := range c.Cells() {
		if cell.State == CellEvacuating {
			for _, slot := range cell.SlotNumbers() {
				reasons[slot] = cell.ID + " is being evacuated"
			}
		}
	}

	destinations := c.SlotsForPartitions()
	for _, slot := range destinations {
		load := c.slotLoad[slot] // the number of partitions in the slot
		hasLessThanHalf := func(other uint16) bool { return 2*c.slotLoad[other] < load }
		if load >= overfullSlotLoad && slices.ContainsFunc(destinations, hasLessThanHalf) {
			reasons[slot] = fmt.Sprintf("slot %d has %d partitions", slot, load)
		}
	}
	return reasons
}

// SlotsForPartitions returns the slots to which partitions should go: those of the open cells. If the open cells have
// no usable slot, it returns those of the closed cells, which normally get no new queues.
func (c *Catalog) SlotsForPartitions() []uint16 {
	if slots := c.usableSlotsIn(CellOpen); len(slots) > 0 {
		return slots
	}
	return c.usableSlotsIn(CellClosed)
}

// usableSlotsIn returns the usable slots of all cells that are in a state.
func (c *Catalog) usableSlotsIn(state CellState) (slots []uint16) {
	for _, cell := range c.Cells() {
		if cell.State == state {
			slots = append(slots, cell.UsableSlots()...)
		}
	}
	return slots
}

// EvacuationCandidates returns a Migration, without a destination, for each partition that should leave its slot.
//
// One call scans at most scanLimit queues. The scan starts after the queue that account and name identify. nextAccount
// and nextName are the arguments for the next call. They are "" if the scan has reached the end.
func (c *Catalog) EvacuationCandidates(account, name string, scanLimit int) (candidates []Migration, nextAccount,
	nextName string) {
	reasons := c.SlotsToVacate()
	scanned := 0
	reachedEnd := true
	for q := range c.queues.from(account, name) {
		if q.Account == account && q.Name == name { // the previous call has scanned this queue
			continue
		}
		if scanned >= scanLimit {
			reachedEnd = false
			break
		}
		scanned++
		nextAccount = q.Account
		nextName = q.Name

		// A consumer group moves with the log queue that it reads, and a leaderless queue cannot move. Only one partition of
		// a queue can migrate at a time.
		if q.IsGroup() || !q.HasLeader() || c.migrations[q.ID] != nil {
			continue
		}
		for partition, slot := range q.Slots {
			if reason := reasons[slot]; reason != "" {
				candidates = append(candidates, Migration{Account: q.Account, Name: q.Name, Partition: uint16(partition),
					From: slot, Reason: reason})
			}
		}
	}
	if reachedEnd {
		return candidates, "", ""
	}
	return candidates, nextAccount, nextName
}

// RemovalBlocker returns why a cell cannot be removed yet, or "" if it can. If loseDeleted is true, deleted queues that
// could still be restored do not block the removal.
func (c *Catalog) RemovalBlocker(cell *Cell, loseDeleted bool) string {
	if partitions := c.PartitionsIn(cell); partitions > 0 {
		return fmt.Sprintf("%d partitions of queues are there; those without a leader stay until their queues are deleted",
			partitions)
	}
	for _, m := range c.Migrations() {
		if cell.Has(m.To) || cell.Has(m.From) {
			return fmt.Sprintf("partition %d of %s migrates", m.Partition, m.Name)
		}
	}
	if deleted := c.RestorableIn(cell); deleted > 0 && !loseDeleted {
		return fmt.Sprintf("%d deleted queues are there that can be restored", deleted)
	}
	return ""
}

// PartitionsIn returns the number of partitions in the slots of a cell.
func (c *Catalog) PartitionsIn(cell *Cell) (sum int) {
	for _, slot := range cell.SlotNumbers() {
		sum += c.slotLoad[slot]
	}
	return sum
}

// RestorableIn returns how many deleted queues can still be restored, and have a partition in the cell. It scans all
// deleted queues.
func (c *Catalog) RestorableIn(cell *Cell) (count int) {
	for t := range ascending(c.tombstones) {
		if t.isRestorable(c.nowMs) && slices.ContainsFunc(t.Queue.Slots, cell.Has) {
			count++
		}
	}
	return count
}
