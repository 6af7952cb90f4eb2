package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// The metadata hosts manage the first cell, and the managers of other cells report to them (report.go). Their leader
// decides which cells get queues.

const (
	// registerAgain is the delay before the leader retries a cell registration that the catalog rejected.
	registerAgain = 10 * time.Second
	// A cell is closed to new queues when its utilization has been at least closePercent for closeAfter, or when it has
	// not reported for silentAfter. It is reopened when its utilization has been at most openPercent for openAfter. The
	// hysteresis prevents flapping.
	closePercent, openPercent = 75, 60
	closeAfter, openAfter     = time.Minute, 10 * time.Minute
	silentAfter               = 30 * time.Second
)

// cellReports has the last report of each cell in memory. It is safe for concurrent use.
type cellReports struct {
	mu    sync.Mutex // guards heard
	heard map[string]receivedCellReport
}

// receivedCellReport is the last report of a cell, and the time of its arrival by this host's clock.
type receivedCellReport struct {
	metadata.CellReport
	at time.Time
}

// record stores a report. It ignores a report from a deposed leader. It returns false if there are too many cells.
func (c *cellReports) record(report metadata.CellReport, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, known := c.heard[report.Cell.ID]
	switch {
	case known && report.Term < last.Term && now.Sub(last.at) < silentAfter:
		return true
	case !known && len(c.heard) >= catalog.CellsMax:
		return false
	case c.heard == nil:
		c.heard = map[string]receivedCellReport{}
	}
	if len(report.Topology.Slots) == 0 { // the manager is newly elected, or has forgotten slots that still run
		report.Topology = last.Topology
	}
	c.heard[report.Cell.ID] = receivedCellReport{report, now}
	return true
}

func (c *cellReports) of(id string) (receivedCellReport, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, ok := c.heard[id]
	return last, ok
}

// all returns the last reports in order of the cells' ids.
func (c *cellReports) all() []receivedCellReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.heard), func(a, b receivedCellReport) int {
		return strings.Compare(a.Cell.ID, b.Cell.ID)
	})
}

// allCells returns all cells in order of their slots, also those that were removed.
func (s *Server) allCells() (cells []catalog.Cell) {
	s.machine.read(func(c *catalog.Catalog) { cells = c.Cells() })
	return cells
}

// presentCells returns the cells that were not removed.
func (s *Server) presentCells() []catalog.Cell {
	return slices.DeleteFunc(slices.Clone(s.allCells()), func(c catalog.Cell) bool {
		return c.State == catalog.CellRemoved
	})
}

// hostsOfRemovedCells returns the managers of removed cells, and the backend hosts of their last reports.
func (s *Server) hostsOfRemovedCells() map[string]bool {
	ids := map[string]bool{}
	for _, cell := range s.allCells() {
		if cell.State != catalog.CellRemoved {
			continue
		}
		for _, m := range cell.Managers {
			ids[m.ID] = true
		}
		last, _ := s.reports.of(cell.ID)
		for _, h := range last.Topology.Hosts {
			ids[h.ID] = true
		}
	}
	return ids
}

// hasSeveralCells reports whether there is more than the first cell.
func hasSeveralCells(cells []catalog.Cell) bool {
	return slices.ContainsFunc(cells, func(c catalog.Cell) bool { return c.ID != catalog.FirstCell })
}

// anyCellHasGrown reports whether a cell has got slots since it was founded.
func anyCellHasGrown(cells []catalog.Cell) bool {
	return slices.ContainsFunc(cells, func(c catalog.Cell) bool { return len(c.Added) > 0 })
}

func findCell(cells []catalog.Cell, id string) *catalog.Cell {
	if i := slices.IndexFunc(cells, func(c catalog.Cell) bool { return c.ID == id }); i >= 0 {
		return &cells[i]
	}
	return nil
}

// handleCellReport records the report of a cell. Every metadata host receives it.
//
// Managers assign the slots of their cell only if they are told that it has none. After a stale response they could do
// that twice, and backend hosts would forget what they hold. So that response is given only after a read barrier.
func (s *Server) handleCellReport(ctx context.Context, report *metadata.CellReport) (*metadata.CellResponse, error) {
	command := catalog.Command{Kind: catalog.KindRegisterCell, Cell: report.Cell}
	if err := command.Validate(); err != nil {
		return nil, badRequest(err)
	}
	if len(report.Topology.Hosts) > catalog.HostsMax {
		return nil, badRequest(fmt.Errorf("%s has %d hosts, at most %d are possible", report.Cell.ID,
			len(report.Topology.Hosts), catalog.HostsMax))
	}
	if err := s.checkManager(ctx, report); err != nil {
		return nil, err
	}
	if !s.reports.record(*report, s.host.Clock.Now()) {
		return nil, &rpc.RemoteError{Code: rpc.CodeOverloaded,
			Message: fmt.Sprintf("there are %d cells, no more are possible", catalog.CellsMax)}
	}
	answer := metadata.CellResponse{Level: s.level()}
	if report.Cell.Founded || s.barrier(ctx) == nil {
		if answer.Cell = findCell(s.presentCells(), report.Cell.ID); answer.Cell != nil {
			s.machine.read(func(c *catalog.Catalog) {
				load := c.SlotLoad()
				for _, slot := range answer.Cell.Numbers() {
					answer.Partitions = append(answer.Partitions, load[slot])
				}
			})
		}
	}
	if s.replica.Status().Leader != "" {
		s.machine.read(func(c *catalog.Catalog) { answer.Latest = c.LastVersion() })
	}
	return &answer, nil
}

// checkManager returns an error if the sender of a report does not manage the cell. An impostor would receive the
// messages of the cell's queues.
func (s *Server) checkManager(ctx context.Context, report *metadata.CellReport) error {
	if err := checkSender(ctx, report.Manager); err != nil {
		return err
	}
	managers := report.Cell.Managers
	if known := findCell(s.allCells(), report.Cell.ID); known != nil {
		managers = known.Managers
	}
	if !slices.ContainsFunc(managers, func(m replicas.Member) bool { return m.ID == report.Manager }) {
		return &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%s does not manage %s", report.Manager,
			report.Cell.ID)}
	}
	return nil
}

// wholeTopology returns the topology of all cells, without slots that cannot have partitions yet.
func (s *Server) wholeTopology() *metadata.Topology {
	t, now := s.topology(), s.host.Clock.Now()
	cells := s.allCells()
	if s.cfg.Cell != "" || !hasSeveralCells(cells) && !anyCellHasGrown(cells) {
		return t
	}
	first := cells[0].Used()
	t.Slots = slices.DeleteFunc(t.Slots, func(slot metadata.SlotAssignment) bool {
		return !slices.Contains(first, slot.Slot)
	})
	for _, cell := range cells {
		view := metadata.CellView{Cell: cell}
		if cell.ID != catalog.FirstCell && cell.State != catalog.CellRemoved {
			last, heard := s.reports.of(cell.ID)
			if view.AgeMs = -1; heard {
				view.AgeMs, view.Version = now.Sub(last.at).Milliseconds(), last.Topology.Version
			}
			t.Hosts = append(t.Hosts, last.Topology.Hosts...)
			t.Slots = append(t.Slots, slotsOf(&cell, &last.Topology)...)
		}
		t.Cells = append(t.Cells, view)
	}
	slices.SortFunc(t.Slots, func(a, b metadata.SlotAssignment) int { return cmp.Compare(a.Slot, b.Slot) })
	return t
}

// slotsOf returns the slots of a cell. Those that its own topology lacks are there without members, because a caller
// that queries all slots must not leave any out.
func slotsOf(cell *catalog.Cell, own *metadata.Topology) []metadata.SlotAssignment {
	numbers := cell.Used()
	slots := make([]metadata.SlotAssignment, len(numbers))
	for i := range slots {
		slots[i].Slot = numbers[i]
		if known := own.Slot(numbers[i]); known != nil {
			slots[i] = *known
		}
	}
	return slots
}

// cellDecisions registers, opens and closes cells while this host leads. Its state is not passed to the next leader.
type cellDecisions struct {
	server *Server
	// tried is when the leader last proposed each reported cell record, keyed by the record's text.
	tried map[string]time.Time
	// since is when each cell began to meet the condition for its next state.
	since map[string]time.Time
}

func newCellDecisions(s *Server) *cellDecisions {
	return &cellDecisions{server: s, tried: map[string]time.Time{}, since: map[string]time.Time{}}
}

// decide proposes what the catalog should know of cells.
func (d *cellDecisions) decide(ctx context.Context) {
	s := d.server
	all, now := s.allCells(), s.host.Clock.Now()
	for _, last := range s.reports.all() {
		reported, known := last.Cell, findCell(all, last.Cell.ID)
		if known != nil && last.Level < s.level() { // a new cell begins with an early level, and gets queues after that
			reported.Founded = false
		}
		text := fmt.Sprint(reported)
		if known != nil && known.Covers(&reported) || now.Sub(last.at) >= silentAfter || now.Sub(d.tried[text]) <
			registerAgain {
			continue
		}
		d.tried[text] = now
		s.decide(ctx, &catalog.Command{Kind: catalog.KindRegisterCell, Cell: reported}, "registered a cell", "cell",
			reported.ID, "slots", reported.Slots, "founded", reported.Founded)
	}
	cells := s.presentCells()
	if !hasSeveralCells(cells) {
		return
	}
	for _, cell := range cells {
		to, after := d.next(&cell, cells, now)
		since, known := d.since[cell.ID]
		switch {
		case to == cell.State:
			delete(d.since, cell.ID)
		case !known && after > 0:
			d.since[cell.ID] = now
		case now.Sub(since) >= after:
			delete(d.since, cell.ID)
			use := s.useOf(&cell, now)
			s.decide(ctx, &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{ID: cell.ID,
				From: cell.State, To: to}},
				"a cell is "+to.String(), "cell", cell.ID, "used", fmt.Sprintf("%d%%", use.Percent), "most used", use.What)
			return // the next decision depends on this one
		}
	}
}

// next returns the state that a cell should have, and how long the condition must hold before the change. One reachable
// cell always stays open, however high its utilization. Otherwise new queues could go to a dead cell.
func (d *cellDecisions) next(cell *catalog.Cell, cells []catalog.Cell,
	now time.Time) (to catalog.CellState, after time.Duration) {
	s := d.server
	silent := func(c *catalog.Cell) bool { return s.silence(c, now) >= silentAfter }
	otherIsOpen := slices.ContainsFunc(cells, func(other catalog.Cell) bool {
		return other.ID != cell.ID && other.Founded && other.State == catalog.CellOpen && !silent(&other)
	})
	use := s.useOf(cell, now)
	switch {
	case cell.State == catalog.CellOpen && cell.Founded && silent(cell):
		return catalog.CellClosed, 0
	case cell.State == catalog.CellOpen && use.Percent >= closePercent && otherIsOpen:
		return catalog.CellClosed, closeAfter
	case cell.State == catalog.CellClosed && !silent(cell) && !otherIsOpen:
		return catalog.CellOpen, 0
	case cell.State == catalog.CellClosed && !silent(cell) && use.Percent <= openPercent:
		return catalog.CellOpen, openAfter
	}
	return cell.State, 0
}

// silence returns the time since this host received a report from the cell.
func (s *Server) silence(cell *catalog.Cell, now time.Time) time.Duration {
	if cell.ID == catalog.FirstCell {
		return 0
	}
	heard := s.started
	if last, ok := s.reports.of(cell.ID); ok {
		heard = last.at
	}
	return now.Sub(heard)
}

// isSilent reports whether the cell of a slot has not reported for a while.
func (s *Server) isSilent(slot uint16) bool {
	now := s.host.Clock.Now()
	return slices.ContainsFunc(s.presentCells(), func(cell catalog.Cell) bool {
		return cell.Has(slot) && s.silence(&cell, now) >= silentAfter
	})
}

// useOf returns a cell's utilization, as far as this host knows.
func (s *Server) useOf(cell *catalog.Cell, now time.Time) metadata.CellUtilization {
	if cell.ID == catalog.FirstCell {
		return s.use(now)
	}
	last, _ := s.reports.of(cell.ID)
	return last.Use
}

// cellsSupport returns the newest level that all other cells support, and which of them support none above the present
// one.
func (s *Server) cellsSupport(present int, now time.Time) (newest int, obstacles []string) {
	newest = math.MaxInt
	for _, cell := range s.presentCells() {
		if cell.ID == catalog.FirstCell {
			continue
		}
		switch last, ok := s.reports.of(cell.ID); {
		case (!ok || now.Sub(last.at) >= s.cfg.DeadAfter) && cell.State == catalog.CellEvacuating:
			// It may be lost, and only the next level may allow to remove it. Its hosts can return with this program.
		case !ok || now.Sub(last.at) >= s.cfg.DeadAfter:
			obstacles = append(obstacles, "no answer from "+cell.ID)
		case last.Supports > present:
			newest = min(newest, last.Supports)
		default:
			obstacles = append(obstacles, fmt.Sprintf("%s: %s", cell.ID, last.Obstacle))
		}
	}
	return newest, obstacles
}

// cellProblems returns the problems of other cells, and those of all cells together.
func (s *Server) cellProblems(now time.Time) (problems []health.Problem) {
	for _, last := range s.reports.all() { // a cell is registered before it has slots
		if last.Cell.Founded && findCell(s.allCells(), last.Cell.ID) == nil && now.Sub(last.at) < silentAfter &&
			s.replica.IsLeader() { // others may not have heard of it yet
			text := fmt.Sprintf("%s is new, and its managers have the data of another cell: start its hosts on empty data "+
				"folders", last.Cell.ID)
			problems = append(problems, health.Problem{Code: health.HostRefused, Subject: last.Manager, Text: text})
		}
	}
	problems = append(problems, s.managerProblems()...)
	cells := s.presentCells()
	if !hasSeveralCells(cells) {
		return problems
	}
	hasRoom := false
	for _, cell := range cells {
		hasRoom = hasRoom || cell.State == catalog.CellOpen && cell.Founded && s.useOf(&cell, now).Percent < closePercent
		if silent := s.silence(&cell, now); silent >= s.cfg.DeadAfter {
			text := "its managers do not answer; it may serve all the same, and gets no new queues"
			problems = append(problems, health.Problem{Code: health.CellSilent, Subject: cell.ID, Text: text, Age: silent})
		}
	}
	if !hasRoom {
		problems = append(
			problems,
			health.Problem{
				Code: health.CellsFull, Text: fmt.Sprintf("no open cell is used to less than %d %%", closePercent),
			},
		)
	}
	return problems
}

// managerProblems returns where the keys of hosts and the managers of cells disagree. A cell is not registered before
// all of its managers run.
func (s *Server) managerProblems() (problems []health.Problem) {
	var keys []*catalog.HostKey
	s.machine.read(func(c *catalog.Catalog) { keys, _, _ = c.HostKeys() })
	cells := s.allCells()
	for _, k := range keys {
		at := slices.IndexFunc(cells, func(c catalog.Cell) bool {
			return slices.ContainsFunc(c.Managers, func(m replicas.Member) bool { return m.ID == k.ID })
		})
		text := ""
		switch {
		case k.Fingerprint == "":
		case at < 0 && k.Role == secure.ManagerRoles:
			text = "it manages a new cell, which does not begin before its first three machines run"
		case at >= 0 && cells[at].State != catalog.CellRemoved && !(rpc.Peer{Role: k.Role}).Has(secure.Manager):
			text = fmt.Sprintf("its key is not that of a manager, so %s is silent while it leads: first run chasqui host "+
				"revoke %s", cells[at].ID, k.ID)
		}
		if text != "" {
			problems = append(problems, health.Problem{Code: health.CellIncomplete, Subject: k.ID, Text: text})
		}
	}
	return problems
}

// cellStatus describes the cells, if there are several.
func (s *Server) cellStatus(now time.Time) (all []metadata.CellStatus) {
	own := s.topology().Hosts
	for _, view := range s.wholeTopology().Cells {
		status, hosts := metadata.CellStatus{CellView: view, Use: s.useOf(&view.Cell, now)}, own
		if view.ID != catalog.FirstCell {
			last, _ := s.reports.of(view.ID)
			hosts = last.Topology.Hosts
		}
		for _, h := range hosts {
			status.Hosts++
			if h.Alive {
				status.Alive++
			}
		}
		s.machine.read(func(c *catalog.Catalog) {
			if status.Partitions = c.PartitionsIn(&view.Cell); view.State == catalog.CellEvacuating {
				status.Deleted = c.RestorableIn(&view.Cell)
			}
		})
		all = append(all, status)
	}
	return all
}
