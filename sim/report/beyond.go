package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// excess says how the faults of a run go beyond the promises (DESIGN.md). It changes the words of a report, and never
// the verdict.
type excess struct {
	why string
	// recovery is a section of the manual.
	recovery string
	// harmsData says that messages may be lost. Otherwise the cluster may only stop.
	harmsData bool
}

const (
	recoverSlot     = "docs/disaster.md#most-copies-of-a-slot-are-gone"
	recoverCatalog  = "docs/disaster.md#the-catalog-is-lost"
	recoverMachines = "docs/disaster.md#move-what-is-left-to-a-new-cluster"
	recoverAll      = "docs/backup.md#restore-a-backup"
	recoverHost     = "docs/cluster.md#add-replace-and-remove-hosts"
	recoverCell     = "docs/cells.md#cells"
	recoverAny      = "docs/disaster.md#disaster-recovery"

	// refillTime is how long a host with an empty disk counts as lost after its start.
	refillTime = 5 * time.Second
	// wrongClock is a jump that the judges do not allow for.
	wrongClock = 10 * time.Second
)

// peers are hosts that stand in for each other.
type peers struct {
	name  string
	hosts []int
	// spared is how many of them may be lost at a time.
	spared int
	// wrongClocks is how many of their clocks may jump ahead: any number that is no majority.
	wrongClocks int
	recovery    string
}

// founders returns the hosts of a role with which a cell begins.
func (f *facts) founders(role string, cell int) (hosts []int) {
	if f.result.Real || f.foreign() {
		return nil
	}
	for _, h := range f.result.Scenario.Topology.InCell(role, cell) {
		if i, ok := f.index[h.Name]; ok && !h.Spare {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

func (f *facts) peers() (all []peers) {
	t := &f.result.Scenario.Topology
	voters := func(name string, hosts []int, most int, recovery string) {
		count := min(len(hosts), most)
		all = append(all, peers{name, hosts, (count - 1) / 2, count / 2, recovery})
	}
	metadata := f.founders(scenario.RoleMetadata, 0)
	if t.Together {
		voters("machines", metadata, len(metadata), recoverMachines)
	}
	for cell := range max(1, t.Cells) {
		managers := f.founders(scenario.RoleManager, cell)
		voters("backend hosts", f.founders(scenario.RoleBackend, cell), t.ReplicaCount(), recoverSlot)
		voters("managers", managers, len(managers), recoverCell)
	}
	voters("metadata hosts", metadata, len(metadata), recoverCatalog)
	for _, role := range []string{scenario.RoleFrontend, scenario.RoleBalancer} {
		hosts := f.founders(role, 0)
		all = append(all, peers{role + "s", hosts, len(hosts) - 1, len(hosts), recoverHost})
	}
	return slices.DeleteFunc(all, func(p peers) bool { return len(p.hosts) == 0 })
}

// findExcess returns nil if the cluster must survive the faults.
func (f *facts) findExcess() (found *excess) {
	faults := f.faultsUnderLoad()
	for _, p := range f.peers() {
		e := f.tooManyClocks(p, faults)
		for _, s := range faults {
			e = cmp.Or(f.tooManyLost(p, faults, s.from), e)
		}
		if found == nil {
			found = e
		} else if e != nil && !f.result.Scenario.Topology.Together { // machines would count once for each role
			found = &excess{found.why + "; " + e.why, recoverAny, found.harmsData || e.harmsData}
		}
	}
	if found == nil && slices.ContainsFunc(faults, func(s span) bool { return s.kind == scenario.StaleRead }) {
		return &excess{"a disk returns stale data", recoverAny, true}
	}
	return found
}

// tooManyLost counts the hosts that lack their data at a moment, or are permanently gone.
func (f *facts) tooManyLost(p peers, faults []span, at time.Duration) *excess {
	faults = slices.DeleteFunc(slices.Clone(faults), func(s span) bool { return s.from > at })
	where := func(is func(s span, h int) bool) []int {
		return slices.DeleteFunc(slices.Clone(p.hosts), func(h int) bool {
			return !slices.ContainsFunc(faults, func(s span) bool { return is(s, h) })
		})
	}
	lacksData := func(s span, h int) bool {
		return slices.Contains([]scenario.FaultKind{scenario.Wipe, scenario.OldDisk, scenario.LyingDisk}, s.kind) &&
			at <= s.to+refillTime && slices.Contains(s.on, h) && p.recovery != recoverHost
	}
	lost := p.hosts
	for _, viewer := range p.hosts { // the host that misses the fewest others counts
		missed := where(func(s span, h int) bool { return lacksData(s, h) || s.stays && s.removes(h, viewer) })
		if len(missed) < len(lost) && !slices.Contains(missed, viewer) {
			lost = missed
		}
	}
	if len(lost) <= p.spared {
		return nil
	}
	e := &excess{recovery: p.recovery, why: fmt.Sprintf("%d of %d %s are lost at the same time (%s), "+
		"but this cluster tolerates the loss of only %d", len(lost), len(p.hosts), p.name, f.names(lost), p.spared)}
	empty := len(where(lacksData))
	if e.harmsData = empty > p.spared; empty == len(p.hosts) && (e.recovery == recoverSlot ||
		e.recovery == recoverMachines) {
		e.recovery = recoverAll
	}
	return e
}

// removes reports whether a fault makes a host useless for another host.
func (s *span) removes(h, viewer int) bool {
	on, and := slices.Contains(s.on, h), slices.Contains(s.and, h)
	switch s.kind {
	case scenario.Power, scenario.PowerAll, scenario.Stop, scenario.HungDisk:
		return on
	case scenario.Cut, scenario.CutOneWay, scenario.Clog, scenario.ZoneOutage:
		if s.rest != restNone {
			return s.isolates(h)
		}
		return h != viewer && (on && slices.Contains(s.and, viewer) || and && slices.Contains(s.on, viewer))
	}
	return false
}

func (f *facts) tooManyClocks(p peers, faults []span) *excess {
	wrong := slices.DeleteFunc(slices.Clone(p.hosts), func(h int) bool {
		return !slices.ContainsFunc(faults, func(s span) bool {
			return s.kind == scenario.WallJump && s.arg >= wrongClock.Milliseconds() && slices.Contains(s.on, h)
		})
	})
	if len(wrong) <= p.wrongClocks {
		return nil
	}
	return &excess{"the clocks of a majority jump ahead (" + f.names(wrong) + "), so timeouts and retention end early",
		recoverAll, true}
}

// excused reports whether faults beyond the promises explain all rules that were broken.
func (f *facts) excused() bool {
	verdict := f.result.Verdict()
	return f.excess != nil && (verdict == outcome.Liveness || verdict == outcome.Safety && f.excess.harmsData)
}

func (e *excess) sentence() string { return "This scenario is beyond the guarantees: " + e.why + "." }

// tellBeyond returns one line, or none.
func (f *facts) tellBeyond() []string {
	if f.excess == nil {
		return nil
	}
	return []string{f.excess.sentence() + " [How to recover](" + f.excess.recovery + ")."}
}
