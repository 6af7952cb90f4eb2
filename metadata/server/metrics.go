package server

import (
	"sync"

	"chasqui/metadata/copies"
	"chasqui/node/metrics"
)

// This file has the Prometheus metrics that a metadata host exports about the cluster. A slot is a Raft group of
// backend hosts that stores queues. A cell is a group of backend hosts with its own slots.

// Metrics adds this host's metrics about slots, backups and cells to a page. It may be called concurrently.
func (s *Server) Metrics(page *metrics.Page) {
	v := s.view()
	now := s.host.Clock.Now()
	for number := range v.ownSlots() {
		name := slotName(number)
		page.Add("chasqui_state_mismatch_total", float64(s.mismatches.of(name)), name)
	}

	ownCell := s.placementCell(&v, now) // the hosts and slots, with their latest Raft status
	for i := range ownCell.Slots {
		slot := &ownCell.Slots[i]
		voters := ownCell.Copies(slot)
		// Count the in-sync voters beyond a quorum, assuming no further failure (copies.Nothing). The count is negative if
		// the quorum is lost.
		beyondQuorum, _ := voters.Spare(copies.Nothing)
		page.Add("chasqui_spare_copies", float64(max(0, beyondQuorum)), slotName(int(slot.Number)))
	}

	if age, known := backupAge(&v.backups, s.catalogTime(now)); known {
		page.Add("chasqui_backup_age_seconds", age)
	}

	for _, cell := range s.cellStatus(now) {
		page.Add("chasqui_cell_used_ratio", float64(cell.Utilization.Percent)/100, cell.ID)
		page.Add("chasqui_cell_partitions", float64(cell.Partitions), cell.ID)
		page.Add("chasqui_cell_silent_seconds", s.cellSilence(&cell.Cell, now).Seconds(), cell.ID)
	}
}

// mismatches counts how often the replicas of each slot were found to have diverged, by comparing hashes of their
// state. It is safe for concurrent use.
type mismatches struct {
	mu    sync.Mutex           // guards found
	found map[string]*mismatch // by the name of the slot
}

// mismatch is the entry of one slot.
type mismatch struct {
	latest string // the text of the latest difference, which includes its Raft log index
	count  int
}

// record stores a difference between the replicas of a slot. Every check finds the same difference again, until the
// replicas report hashes for a later index. So a difference counts only if its text is not the same as last time.
func (m *mismatches) record(slot, difference string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.found[slot]
	if known == nil {
		if m.found == nil {
			m.found = make(map[string]*mismatch)
		}
		known = &mismatch{}
		m.found[slot] = known
	}
	if known.latest != difference {
		known.latest = difference
		known.count++
	}
}

// of returns the number of mismatches of a slot.
func (m *mismatches) of(slot string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.found[slot]; known != nil {
		return known.count
	}
	return 0
}
