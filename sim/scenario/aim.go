package scenario

import (
	"fmt"
	"math"
	"slices"
	"time"

	"chasqui/sim/world"
)

// Many operations take a few milliseconds, so a fault at a random time seldom meets them. And a host that has survived
// a fault may fail at the second occurrence. So seeds aim faults at operations, and repeat faults.

// Aim lets a fault begin After a step of an operation. When the fault has ended it waits for the next step, until it
// has happened so many Times or the faulty phase is over.
type Aim struct {
	During Operation     `json:"during"`
	After  time.Duration `json:"after,omitempty"`
	Times  int           `json:"times"`
	// SameHosts lets each repetition hit the hosts of the first time, whichever hosts have their parts by then.
	SameHosts bool `json:"same_hosts,omitempty"`
}

// Operation is something that the cluster does.
type Operation string

// The operations, with their Actor and their Partner. Without a remark, the leader of the slot or the group is both.
const (
	Election    Operation = "election"
	Handover    Operation = "handover"    // the old and the new leader
	Replacement Operation = "replacement" // the slot's leader, and the host that gets a replica
	Transfer    Operation = "transfer"    // the leaders of the slots that messages leave and enter
	Backup      Operation = "backup"
	Migration   Operation = "migration"
	Spill       Operation = "spill"   // messages move between memory and disk
	Intake      Operation = "intake"  // of messages from a source, a schedule or a topic
	Change      Operation = "change"  // a queue is configured, purged, deleted or rewound
	Command     Operation = "command" // an operator types a change; the leader of the catalog
	Upgrade     Operation = "upgrade" // the level rises

	BackupWrite Operation = "backup-write" // the machine that creates a file of a scheduled backup
	Rotation    Operation = "rotation"     // the machine that marks such a backup as good, or deletes a file
)

// The parts that hosts have in an operation. Only Fault.On of an aimed fault can name them.
const Actor, Partner = "actor", "partner"

func takesPart(name string) bool { return name == Actor || name == Partner }

// operationRows says which features and faults lead to each operation.
var operationRows = []struct {
	name     Operation
	features []string
	faults   []FaultKind
}{
	{name: Election},
	{name: Handover, faults: []FaultKind{Stop, Exchange, HostDrained, HostRemoved}},
	{name: Replacement, faults: []FaultKind{HostAdded, HostRemoved, Wipe, OldDisk, Growth}},
	{name: Transfer, features: []string{"dead-letters", "redrive-command", "subscription-redrive"}},
	{name: Backup, features: []string{"backups"}},
	{name: Migration, features: []string{"migrations"}, faults: []FaultKind{CellRemoved}},
	{name: Spill, features: []string{"backlog", earlySpillName}},
	{name: Intake, features: []string{"source", "schedule", "subscription"}},
	{name: Change, features: []string{"purge", "pause", "seek", "restored-queues", "changed-delay", "receive-rate",
		"deleted-topic", "deleted-subscriber", "episodes"}},
	{name: Command, features: []string{"admin-tasks", "restored-queues", "apply-command", "move-command"},
		faults: []FaultKind{SlotsAdded, MetadataReplaced}},
	{name: Upgrade, features: []string{"next-version"}},
	{name: BackupWrite, features: []string{scheduledBackupsName}},
	{name: Rotation, features: []string{scheduledBackupsName}},
}

// Operations returns all operations at which a fault can aim.
func Operations() (all []Operation) {
	for _, row := range operationRows {
		all = append(all, row.name)
	}
	return all
}

// aimedKinds need no preparation and damage nothing, so they may hit any host at any moment.
var aimedKinds = []FaultKind{Kill, Power, Pause, Cut, CutOneWay, ResetAll}

// aimableKinds may have an aim. Only pair seeds aim HalfOpen.
var aimableKinds = append(slices.Clone(aimedKinds), HalfOpen)

func (f *Fault) validateAim() error {
	switch a := f.Aim; {
	case slices.ContainsFunc(f.And, takesPart), a == nil && slices.ContainsFunc(f.On, takesPart):
		return fmt.Errorf("%s: only a fault with an aim can target the %s or the %s", f.Kind, Actor, Partner)
	case a == nil:
	case !slices.Contains(Operations(), a.During):
		return fmt.Errorf("%s aims at %q: must be one of %q", f.Kind, a.During, Operations())
	case !slices.Contains(aimableKinds, f.Kind) || f.Stays:
		return fmt.Errorf("%s cannot have an aim: only %q can, and not if they last for ever", f.Kind, aimableKinds)
	case a.Times < 1 || a.Times > faultsMax || a.After < 0 || a.After > PhaseMax:
		return fmt.Errorf("%s: an aim needs 1 to %d times, and a delay of 0 to %v", f.Kind, faultsMax, PhaseMax)
	}
	return nil
}

const (
	// An aimed fault lasts up to aimedMax, which is enough for an election. It begins up to aimDelayMax after a step.
	aimedMax, aimDelayMin, aimDelayMax = 2 * time.Second, 100 * time.Microsecond, 100 * time.Millisecond
	// A fault comes again up to repeatsMax times, each up to repeatGap after its end.
	repeatsMax, repeatGap = 3, 3 * time.Second
)

// sharpen repeats a fault of a drawn scenario, and aims further faults at its operations.
func (s *Scenario) sharpen(bounds size) *Scenario {
	if len(s.Faults) == 0 {
		return s
	}
	d := &drawer{Scenario: s, size: bounds, random: world.Stream(s.Seed, "draw/aim")}
	if d.random.Float64() < d.sharpChance {
		d.repeat()
	}
	if d.random.Float64() < d.sharpChance {
		ofFeatures, ofFaults := s.operations()
		if len(ofFeatures) > 0 {
			d.aim(oneOf(d, ofFeatures), d.anyFaultFrom())
		}
		d.aim(oneOf(d, ofFaults), d.anyFaultFrom())
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
	return s
}

// operations returns the operations that the features lead to, and the operations that the faults lead to.
func (s *Scenario) operations() (ofFeatures, ofFaults []Operation) {
	features, kinds := s.Features(), s.Kinds()
	for _, row := range operationRows {
		if slices.ContainsFunc(row.features, func(name string) bool { return slices.Contains(features, name) }) {
			ofFeatures = append(ofFeatures, row.name)
		}
		if slices.ContainsFunc(row.faults, func(k FaultKind) bool { return slices.Contains(kinds, k) }) {
			ofFaults = append(ofFaults, row.name)
		}
	}
	return ofFeatures, append(ofFaults, Election)
}

// anyFaultFrom returns the earliest time for a further fault: see calmBeforeOldDisk.
func (s *Scenario) anyFaultFrom() time.Duration {
	if slices.Contains(s.Kinds(), OldDisk) {
		return oldDiskAt
	}
	return firstFault
}

// aim adds a fault that waits for an operation from about a time on.
func (d *drawer) aim(during Operation, from time.Duration) {
	f := Fault{Kind: oneOf(d, aimedKinds), At: d.moment(from, from+time.Second),
		On:  oneOf(d, [][]string{{Actor}, {Actor}, {Partner}, {Actor, Partner}}),
		Aim: &Aim{During: during, Times: 2 + d.random.IntN(repeatsMax), SameHosts: d.random.IntN(3) == 0}}
	if (during == Intake || during == Change) && d.random.IntN(2) == 0 { // frontends do this work
		f.On = []string{d.pick(RoleFrontend)}
	}
	if f.Kind.is(lasts | timed) {
		f.For = d.moment(lastingMin, aimedMax)
	}
	if d.random.IntN(2) == 0 {
		scale := math.Pow(float64(aimDelayMax/aimDelayMin), d.random.Float64())
		f.Aim.After = time.Duration(scale) * aimDelayMin
	}
	d.Faults = append(d.Faults, f)
}

// repeat lets a fault come again at the same hosts. Damage does not come again in a seed with a repair.
func (d *drawer) repeat() {
	candidates := slices.DeleteFunc(slices.Clone(d.Faults), func(f Fault) bool {
		return f.Kind.row().draw == nil || slices.Contains([]FaultKind{OldDisk, WallJump, HostAdded, HostRemoved}, f.Kind) ||
			f.Kind.is(damagesData) && d.twoRot() != nil || f.Stays || slices.ContainsFunc(f.On, IsPart) ||
			f.At+f.For+repeatGap >= d.FaultyPhase
	})
	if len(candidates) == 0 {
		return
	}
	f := oneOf(d, candidates)
	for range 1 + d.random.IntN(repeatsMax) {
		if f.At += f.For + d.moment(lastingMin, repeatGap); f.At < d.FaultyPhase {
			d.Faults = append(d.Faults, f)
		}
	}
}
