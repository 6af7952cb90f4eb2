package server

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// The managers of an additional cell run the same Server as the metadata hosts, but keep no queues. Their leader
// reports the cell to the metadata hosts, which respond with the cell's slots and the installation's level. The cell
// keeps working while the metadata hosts are unreachable.

// installation caches the metadata hosts' responses to this cell's reports. It is safe for concurrent use.
type installation struct {
	mu     sync.Mutex // guards the fields below
	answer metadata.CellResponse
	at     time.Time // arrival of the last response that had a catalog version
}

// recordInstallation merges a metadata host's response into the cache. Responses come from several hosts, and some may
// be stale.
func (s *Server) recordInstallation(answer *metadata.CellResponse) {
	s.installation.mu.Lock()
	defer s.installation.mu.Unlock()
	known := &s.installation.answer
	if answer.Cell != nil && (known.Cell == nil || !known.Cell.Founded || len(answer.Cell.Added) > len(known.Cell.Added)) {
		known.Cell = answer.Cell
	}
	if answer.Cell != nil {
		known.Partitions = answer.Partitions
	}
	known.Level = max(known.Level, answer.Level)
	if known.Latest = max(known.Latest, answer.Latest); answer.Latest > 0 {
		s.installation.at = s.host.Clock.Now()
	}
}

func (i *installation) level() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.answer.Level
}

// latest returns the latest version of the catalog of queues, or metadata.LatestUnknown if that is older than keep.
func (i *installation) latest(now time.Time, keep time.Duration) uint64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.at.IsZero() || now.Sub(i.at) >= keep {
		return metadata.LatestUnknown
	}
	return i.answer.Latest
}

// partitions returns how many partitions of queues each slot has. Slots of other cells have none.
func (i *installation) partitions(slots int) []int {
	i.mu.Lock()
	defer i.mu.Unlock()
	load := make([]int, slots)
	if i.answer.Cell == nil {
		return load
	}
	numbers := i.answer.Cell.Numbers()
	for at, partitions := range i.answer.Partitions {
		if at < len(numbers) && int(numbers[at]) < slots {
			load[numbers[at]] = partitions
		}
	}
	return load
}

func (i *installation) cell() *catalog.Cell {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.answer.Cell
}

// firstSlot returns the number of the first slot of this cell. ok is false as long as slots cannot be assigned.
func (s *Server) firstSlot() (first int, ok bool) {
	if s.cfg.Cell == "" {
		return 0, true
	}
	cell := s.installation.cell()
	if cell == nil || cell.Founded || int(cell.Slots) != s.cfg.Slots {
		return 0, false
	}
	return int(cell.First), true
}

// cellProblem returns why this cell cannot get slots, if it has none. ok is false if nothing stands in the way.
func (s *Server) cellProblem() (p health.Problem, ok bool) {
	switch cell := s.installation.cell(); {
	case cell == nil:
		return p, false
	case cell.Founded:
		return health.Problem{Code: health.CellForgotten, Subject: cell.ID,
			Text: "its managers know of no slots, although it has some"}, true
	case int(cell.Slots) != s.cfg.Slots:
		text := fmt.Sprintf("it was registered with %d slots: start its managers with --slots %d", cell.Slots, cell.Slots)
		return health.Problem{Code: health.SlotsUnassigned, Subject: cell.ID, Text: text}, true
	}
	return p, false
}

// report describes this cell to the metadata hosts, if this host leads.
func (s *Server) report() *metadata.CellReport {
	if !s.replica.IsLeader() {
		return nil
	}
	t, now, present := s.topology(), s.host.Clock.Now(), s.level()
	report := &metadata.CellReport{
		Cell:    catalog.Cell{ID: s.cfg.Cell, Slots: uint16(s.cfg.Slots), Managers: s.cfg.Members, Founded: len(t.Slots) > 0},
		Manager: s.cfg.HostID, Term: s.replica.Status().Term, Level: present, Supports: present, Topology: *t,
		Use: s.use(now),
	}
	if v := s.view(); len(s.slotsBehind(&v, now, true)) > 0 {
		report.Level = 0
	}
	switch next, obstacles := s.supportsNext(now, present); {
	case next == 0:
		report.Obstacle = "an earlier version runs on all its hosts"
	case len(obstacles) > 0:
		report.Obstacle = strings.Join(obstacles, "; ")
	default:
		report.Supports = next
	}
	return report
}

// syncSlow is the median sync latency at which a cell counts as fully utilized.
const syncSlow = 50 * time.Millisecond

// use returns this cell's utilization: the highest utilization of any resource on any backend host, because slots are
// spread over all hosts.
func (s *Server) use(now time.Time) (most metadata.CellUtilization) {
	v := s.view()
	var syncs []time.Duration
	note := func(used, all int64, what string) {
		if all > 0 && int(100*used/all) > most.Percent {
			most = metadata.CellUtilization{Percent: int(100 * used / all), What: what}
		}
	}
	fresh := s.recentHeartbeats(&v, now)
	for _, h := range v.hosts {
		last, ok := fresh[h.ID]
		if !ok {
			continue
		}
		vitals := &last.info.Vitals
		note(vitals.MemoryBytes, vitals.MemoryMax, "memory for messages on "+h.ID)
		note(vitals.JournalBytes, vitals.JournalBytes+vitals.FreeBytes, "the disk of "+h.ID)
		note(int64(vitals.Busy), 100, "the processors of "+h.ID)
		syncs = append(syncs, vitals.LastSync)
	}
	for slot, its := range v.own() {
		if leader, _ := slotLeader(slot, its.Placed(), fresh); leader == "" {
			note(100, 100, fmt.Sprintf("slot %d, which has no leader", slot))
		}
	}
	if len(syncs) > 0 {
		slices.Sort(syncs)
		note(int64(syncs[len(syncs)/2]), int64(syncSlow), "time to write to disks")
	}
	return most
}
