package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file adds slots (the Raft groups that store queues) to a running cell (a group of backend hosts; most
// installations have one). There are three steps:
//
//  1. An operator's command reserves the numbers of the new slots, in catalog.Cell.AddedSlots.
//  2. The cell's manager assigns the slots to backend hosts, which bootstrap the Raft groups (assignAddedSlots).
//  3. When the groups have elected leaders, the leader of the metadata hosts opens them for queues (openAddedSlots).
//     The field catalog.Cell.UsableAdded counts the added slots that have been opened, from the first one on.
//
// Each step is an idempotent command to the catalog, so nothing else must be remembered between the steps.

// managedCell returns the record of the cell that this host manages, or nil if it is not known yet.
func (s *Server) managedCell() *catalog.Cell {
	if !s.cfg.managesFurtherCell() { // the metadata hosts manage the first cell
		return findCell(s.currentCells(), catalog.FirstCell)
	}
	return s.installation.cell() // as the metadata hosts have last reported it
}

// unassignedSlots returns the numbers of this cell's added slots that are not assigned to backend hosts yet.
func (s *Server) unassignedSlots(v *view) (numbers []uint16) {
	cell := s.managedCell()
	// v.slots is indexed by slot number. It is empty until the initial slots are assigned, which must happen first.
	if cell == nil || len(v.slots) == 0 {
		return nil
	}
	for _, slot := range cell.AddedSlots {
		if int(slot) >= len(v.slots) || len(v.slots[slot].Replicas) == 0 {
			numbers = append(numbers, slot)
		}
	}
	return numbers
}

// assignAddedSlots assigns the added slots to backend hosts, if enough hosts are available.
func (s *Server) assignAddedSlots(ctx context.Context, v *view) {
	numbers := s.unassignedSlots(v)
	if len(numbers) == 0 {
		return
	}
	assignment, blocker := s.placementCell(v, s.host.Clock.Now()).AssignNewSlots(numbers)
	if blocker != "" {
		return
	}
	command := &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: assignment}
	s.proposeAndLog(ctx, command, "assigned new slots to backend hosts", "slots", numbers)
}

// describeUnassignedSlots returns a status text about the slots that are not assigned yet, or "" if there are none.
func (s *Server) describeUnassignedSlots(v *view, now time.Time) string {
	numbers := s.unassignedSlots(v)
	if len(numbers) == 0 {
		return ""
	}
	if _, blocker := s.placementCell(v, now).AssignNewSlots(numbers); blocker != "" {
		return fmt.Sprintf("%d new slots are waiting: %s", len(numbers), blocker)
	}
	return fmt.Sprintf("%d new slots are being created", len(numbers))
}

// openAddedSlots opens the added slots of every cell for queues, once they have a leader. Slots are opened in order, so
// a slot without a leader holds up the later ones.
func (s *Server) openAddedSlots(ctx context.Context) {
	for _, cell := range s.currentCells() {
		opened := int(cell.UsableAdded)
		if opened == len(cell.AddedSlots) {
			continue
		}
		var topology *metadata.Topology
		if cell.ID == catalog.FirstCell {
			topology = s.ownCellTopology()
		} else {
			report, _ := s.cellReports.of(cell.ID)
			topology = &report.Topology
		}

		ready := opened
		for ready < len(cell.AddedSlots) {
			if slot := topology.Slot(cell.AddedSlots[ready]); slot == nil || slot.Leader == "" {
				break
			}
			ready++
		}
		if ready > opened {
			change := catalog.CellChange{ID: cell.ID, UsableAdded: uint16(ready)}
			s.proposeAndLog(ctx, &catalog.Command{Kind: catalog.KindChangeCell, CellChange: change},
				"queues can use new slots", "cell", cell.ID, "slots", cell.AddedSlots[opened:ready])
		}
	}
}

// unopenedSlots returns the added slots of this cell that are not open for queues yet, because they wait for their
// first leader.
func (s *Server) unopenedSlots() []uint16 {
	if cell := s.managedCell(); cell != nil {
		return cell.AddedSlots[cell.UsableAdded:]
	}
	return nil
}

// allowedIncarnation says which data directory may run the replica r. It returns the directory's incarnation (its ID),
// or 0 if any directory on the replica's host is allowed. number is the replica's slot, and unopened is the result of
// unopenedSlots.
//
// A replica is normally bound to one directory. If that directory is lost, the slot's leader replaces the replica. But
// an unopened slot has no leader yet, and may be unable to elect one without this replica. So in such a slot, the
// host's new directory may rejoin in place of the lost one. That is possible only if the slot has other replicas, and
// its membership has never changed (Slot.Changed).
func (v *view) allowedIncarnation(number int, r catalog.Replica, unopened []uint16) uint64 {
	slot := &v.slots[number]
	mayRejoin := slices.Contains(unopened, uint16(number)) && !slot.Changed && len(slot.Replicas) > 1
	hasNewDirectory := func(h *catalog.Host) bool { return h.ID == r.HostID && h.Incarnation != r.Incarnation }
	if mayRejoin && slices.ContainsFunc(v.hosts, hasNewDirectory) {
		return 0
	}
	return r.Incarnation
}
