package server

import (
	"fmt"
	"sync"

	"chasqui/metadata/copies"
	"chasqui/node/metrics"
)

// mismatches counts how often the replicas of each slot were found to differ. It is safe for concurrent use.
type mismatches struct {
	mu    sync.Mutex // guards found
	found map[string]*mismatch
}

type mismatch struct {
	latest string // what was found last; it names the index at which the replicas differ
	count  int
}

// note notes that the replicas of a group differ. The same difference is found again and again, and counts once.
func (m *mismatches) note(group, difference string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.found[group]
	if known == nil {
		if m.found == nil {
			m.found = make(map[string]*mismatch)
		}
		known = &mismatch{}
		m.found[group] = known
	}
	if known.latest != difference {
		known.latest = difference
		known.count++
	}
}

func (m *mismatches) of(group string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.found[group]; known != nil {
		return known.count
	}
	return 0
}

// Metrics adds the numbers of this host to a page.
func (s *Server) Metrics(page *metrics.Page) {
	v, now := s.view(), s.host.Clock.Now()
	for slot := range v.own() {
		group := fmt.Sprintf("slot-%d", slot)
		page.Add("chasqui_state_mismatch_total", float64(s.mismatches.of(group)), group)
	}
	own := s.cell(&v, now)
	for i := range own.Slots {
		group := own.Copies(&own.Slots[i])
		spare, _ := group.Spare(copies.Nothing)
		page.Add("chasqui_spare_copies", float64(max(0, spare)), fmt.Sprintf("slot-%d", own.Slots[i].Number))
	}
	if age, known := backupAge(&v.backups, now); known {
		page.Add("chasqui_backup_age_seconds", age)
	}
	for _, cell := range s.cellStatus(now) {
		page.Add("chasqui_cell_used_ratio", float64(cell.Use.Percent)/100, cell.ID)
		page.Add("chasqui_cell_partitions", float64(cell.Partitions), cell.ID)
		page.Add("chasqui_cell_silent_seconds", s.silence(&cell.Cell, now).Seconds(), cell.ID)
	}
}
