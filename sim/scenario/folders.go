package scenario

import (
	"slices"
	"time"

	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Bounds of what is drawn about data folders.
const (
	twoRotChance, oneRotChance = 0.12, 0.12
	exportChance               = 0.12 // and half of the seeds in which two folders rot
	flakyChance, hungChance    = 0.12, 0.2
	// decays is the number of kinds of damage to two folders (disk.Decay), and decayRuns the one that needs backlogs.
	decays, decayRuns = 5, 4
	// Two folders rot from firstRot on, when there are messages, and up to rotQuiet before the end of the faults.
	firstRot, rotQuiet = 7 * time.Second, 4 * time.Second
	// awayMax is for how long a host is away before: it then lacks entries, or needs a snapshot.
	awayMax = 4 * time.Second
)

// folders draws the faults that need a host's recovery at its start, or a repair.
func (d *drawer) folders() {
	if len(d.Faults) == 0 {
		return
	}
	if d.random = world.Stream(d.Seed, "draw/two-folders"); d.random.Float64() < twoRotChance {
		d.twoFolders()
	}
	snapshots := d.Topology.SnapshotEntries > 0
	if d.random = world.Stream(d.Seed, "draw/one-folder"); d.random.Float64() < oneRotChance && snapshots {
		d.damageOne(Fault{Kind: FolderRot, At: d.moment(firstRot, d.FaultyPhase), For: d.moment(lastingMin, time.Second)})
	}
	if d.random = world.Stream(d.Seed, "draw/flaky-disk"); d.random.Float64() < flakyChance {
		f := Fault{Kind: FlakyDisk, At: d.moment(firstFault, d.FaultyPhase), For: d.moment(time.Second, 2*awayMax),
			Arg: 4 << d.random.IntN(6)}
		if on := d.damageOne(f); on != nil { // most of these calls are made at the start
			d.Faults = append(d.Faults, Fault{Kind: Kill, At: f.At + d.moment(0, f.For), On: on})
		}
	}
	if d.random = world.Stream(d.Seed, "draw/hung-snapshot"); d.random.Float64() < hungChance && snapshots &&
		d.Topology.SnapshotEntries <= 40 && d.Topology.TrailingBytes > 0 {
		d.hungSnapshot()
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

func (d *drawer) moment(from, to time.Duration) time.Duration {
	return d.between(from, to).Round(time.Millisecond)
}

// withData returns the hosts of the first cell that have a role from the beginning.
func (d *drawer) withData(role string) []string {
	return namesWhere(d.Topology.InCell(role, 0), func(h Host) bool { return !h.Spare })
}

// withSpares is withData, and the hosts that may get replicas later.
func (d *drawer) withSpares(role string) []string { return Names(d.Topology.InCell(role, 0)) }

// hits reports whether a fault is for one of some hosts.
func (f *Fault) hits(hosts []string) bool {
	return len(f.On) > 0 && slices.Contains(hosts, f.On[0]) || len(f.And) == 1 && slices.Contains(hosts, f.And[0])
}

// ends reports whether a host is away in the end because of the fault.
func (f *Fault) ends() bool { return f.Stays && f.Kind != Lag || f.Kind == MetadataReplaced }

// twoFolders damages two hosts of a role, mostly while a third one lacks the latest entries. A repair needs all hosts
// of the role, so none of them stays away, and none loses anything else. Only the first one may have rejoined before.
func (d *drawer) twoFolders() {
	role, first := RoleBackend, d.victims[0]
	if d.random.IntN(3) == 0 && !slices.Contains(d.Kinds(), MetadataReplaced) {
		role, first = RoleMetadata, d.victims[1]
	}
	if slices.Contains(d.Kinds(), OldDisk) { // see calmBeforeOldDisk
		return
	}
	others := slices.DeleteFunc(d.withData(role), func(name string) bool { return name == first })
	d.random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	rot := Fault{Kind: FolderRot, At: d.moment(firstRot, d.FaultyPhase-rotQuiet), For: d.moment(lastingMin, time.Second),
		On: []string{first, others[0]}, Arg: d.random.Int64N(decays)}
	if rot.Arg == decayRuns && (role != RoleBackend || d.Topology.OpenMessages == 0) {
		rot.Arg = 0
	}
	d.Faults = slices.DeleteFunc(d.Faults, func(f Fault) bool {
		before := f.Kind == Wipe && f.At+f.For+awayMax < rot.At
		return f.hits(d.withSpares(role)) && (f.ends() || f.Kind.is(damagesData) && !before)
	})
	d.Faults = append(d.Faults, rot)
	if away := d.moment(lastingMin, awayMax); d.random.IntN(4) > 0 {
		d.Faults = append(d.Faults, Fault{Kind: Power, At: rot.At - away, For: away + rot.For, On: others[1:2]})
	}
}

// damageOne adds a fault that may cost the folder of a victim, unless other hosts of its role must do without one. It
// returns the victim, or nil.
func (d *drawer) damageOne(f Fault) []string {
	f.On = d.victim()
	others := slices.DeleteFunc(d.withSpares(d.role(f.On[0])), func(name string) bool { return name == f.On[0] })
	if slices.ContainsFunc(d.Faults, func(other Fault) bool {
		return other.Kind == OldDisk || other.Kind == MetadataReplaced || other.Kind == BacklogRot ||
			len(other.On) == 2 && other.Kind == FolderRot && other.hits(f.On) || other.ends() && other.hits(others)
	}) {
		return nil
	}
	d.Faults = append(d.Faults, f)
	return f.On
}

// hungSnapshot has a host come back that needs a snapshot. Its disk hangs once it has one, and it may be killed.
func (d *drawer) hungSnapshot() {
	if slices.Contains(d.Kinds(), OldDisk) {
		return
	}
	hosts := d.withData(RoleBackend)
	away := Fault{Kind: Power, At: d.moment(firstFault, d.FaultyPhase-2*awayMax), For: d.moment(awayMax/2, awayMax),
		On: hosts[d.random.IntN(len(hosts)):][:1]}
	hung := Fault{Kind: HungDisk, At: away.At + away.For, For: d.moment(awayMax/2, awayMax), On: away.On, Arg: 1}
	d.Faults = append(d.Faults, away, hung)
	if d.random.IntN(2) == 0 {
		d.Faults = append(d.Faults, Fault{Kind: Kill, At: hung.At + hung.For - time.Millisecond, On: away.On})
	}
}

// twoRot returns the fault that damages two folders, or nil.
func (s *Scenario) twoRot() *Fault {
	at := slices.IndexFunc(s.Faults, func(f Fault) bool { return f.Kind == FolderRot && len(f.On) == 2 })
	if at < 0 {
		return nil
	}
	return &s.Faults[at]
}

// allowsHaste reports whether two damaged hosts acknowledge nothing on empty folders, and the repaired folder is later
// than the empty one by the clock. Otherwise the manual forbids a repair from the old folders.
func (s *Scenario) allowsHaste() bool {
	rot := s.twoRot()
	if rot == nil || slices.Contains(s.Kinds(), SlotsAdded) || slices.Contains(s.Kinds(), WallJump) {
		return false
	}
	if slices.ContainsFunc(s.Topology.Of(RoleBackend), func(h Host) bool { return h.Name == rot.On[0] }) {
		return len(s.Topology.Of(RoleBackend))-s.Topology.Replacements == 3 &&
			!slices.ContainsFunc(s.Workload.Queues, func(q workload.Queue) bool { return q.Leaderless })
	}
	return s.Topology.Metadata == 3 && !slices.Contains(s.Kinds(), MetadataReplaced)
}

// export draws when an operator exports the messages in the data folders.
func (d *drawer) export() {
	if rot := d.twoRot(); d.random.IntN(2) == 0 && rot != nil {
		d.ExportAt = rot.At + lastingMin/2
	} else if d.random.Float64() < exportChance {
		d.ExportAt = d.moment(firstRot, d.FaultyPhase)
	}
}
