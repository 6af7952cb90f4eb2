package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// A cell gets more slots in three steps, each of which the catalog takes once. An operator's command gives the cell
// their numbers. The cell's manager lets backend hosts form the groups. When these have leaders, the leader of the
// metadata hosts lets queues go there. Nothing is remembered between the steps.

// managedCell returns the record of this host's cell, or nil if it is not known yet.
func (s *Server) managedCell() *catalog.Cell {
	if s.cfg.Cell == "" {
		return findCell(s.presentCells(), catalog.FirstCell)
	}
	return s.installation.cell()
}

// formingSlots returns the added slots of this cell that have not had a leader yet.
func (s *Server) formingSlots() []uint16 {
	if cell := s.managedCell(); cell != nil {
		return cell.Added[cell.Led:]
	}
	return nil
}

// folderOf returns the data folder that may run a replica, or 0 for any folder of its host. Only a leader can replace a
// lost replica. So in a forming slot, a host's next folder rejoins in place of the lost one.
func (v *view) folderOf(slot int, r catalog.Replica, forming []uint16) uint64 {
	replaces := func(h *catalog.Host) bool { return h.ID == r.HostID && h.Incarnation != r.Incarnation }
	its := &v.slots[slot]
	if slices.Contains(forming, uint16(slot)) && !its.Changed && len(its.Replicas) > 1 &&
		slices.ContainsFunc(v.hosts, replaces) {
		return 0
	}
	return r.Incarnation
}

// newSlots returns the numbers of this cell's slots that no backend hosts hold yet.
func (s *Server) newSlots(v *view) (numbers []uint16) {
	cell := s.managedCell()
	if cell == nil || len(v.slots) == 0 || s.level() < feature.CellGrowth {
		return nil
	}
	for _, slot := range cell.Added {
		if int(slot) >= len(v.slots) || len(v.slots[slot].Replicas) == 0 {
			numbers = append(numbers, slot)
		}
	}
	return numbers
}

// addSlots lets backend hosts form the groups of new slots.
func (s *Server) addSlots(ctx context.Context, v *view) {
	numbers := s.newSlots(v)
	if len(numbers) == 0 {
		return
	}
	assignment, waits := s.cell(v, s.host.Clock.Now()).Add(numbers)
	if waits == "" {
		s.decide(ctx, &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: assignment},
			"assigned new slots to backend hosts", "slots", numbers)
	}
}

// describeNewSlots says what new slots wait for, or returns "".
func (s *Server) describeNewSlots(v *view, now time.Time) string {
	numbers := s.newSlots(v)
	if len(numbers) == 0 {
		return ""
	}
	if _, waits := s.cell(v, now).Add(numbers); waits != "" {
		return fmt.Sprintf("%d new slots wait: %s", len(numbers), waits)
	}
	return fmt.Sprintf("%d new slots are being made", len(numbers))
}

// useNewSlots lets queues go to new slots that have a leader.
func (s *Server) useNewSlots(ctx context.Context) {
	for _, cell := range s.presentCells() {
		led := int(cell.Led)
		if led == len(cell.Added) {
			continue
		}
		var topology *metadata.Topology
		if cell.ID == catalog.FirstCell {
			topology = s.topology()
		} else {
			last, _ := s.reports.of(cell.ID)
			topology = &last.Topology
		}
		for led < len(cell.Added) {
			if slot := topology.Slot(cell.Added[led]); slot == nil || slot.Leader == "" {
				break
			}
			led++
		}
		if led > int(cell.Led) {
			s.decide(ctx, &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{ID: cell.ID,
				Led: uint16(led)}}, "queues can use new slots", "cell", cell.ID, "slots", cell.Added[cell.Led:led])
		}
	}
}
