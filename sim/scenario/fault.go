package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Fault is one thing that breaks. Hosts are named, or described by their part at the moment of the fault: "leader:NAME"
// is the host that leads that raft group ("slot-0", "catalog"), "holder" the balancer that has the virtual IP.
type Fault struct {
	At   time.Duration `json:"at"`
	Kind FaultKind     `json:"kind"`
	// For is how long it lasts; 0 for what has no duration.
	For time.Duration `json:"for,omitempty"`
	// On are the hosts it happens to; And the other side of a fault between hosts: everybody else if empty.
	On  []string `json:"on,omitempty"`
	And []string `json:"and,omitempty"`
	// Stays means that it is never lifted: it goes on while the rest of the cluster recovers.
	Stays bool `json:"stays,omitempty"`
	// Arg is a number whose meaning depends on the kind: see the kind.
	Arg int64 `json:"arg,omitempty"`
	// Aim, if not nil, lets the fault wait from At on for an operation of the cluster.
	Aim *Aim `json:"aim,omitempty"`
}

// FaultKind is the name of a kind of fault; FaultKinds says what each does.
type FaultKind string

// How a fault describes a host by its part at that moment: the leader of a raft group, whose name follows the prefix,
// and the balancer that holds the virtual IP.
const (
	LeaderPrefix = "leader:"
	VIPHolder    = "holder"
)

// IsPart reports whether name describes a host by its part.
func IsPart(name string) bool {
	return name == VIPHolder || takesPart(name) || strings.HasPrefix(name, LeaderPrefix)
}

func (f *Fault) validate(names map[string]bool) error {
	if f.Kind.row().kind == "" {
		return fmt.Errorf("unknown fault %q; the faults are: %s", f.Kind, strings.Join(faultNames(), ", "))
	}
	if f.At < 0 || f.For < 0 || f.At > PhaseMax || f.For > PhaseMax {
		return fmt.Errorf("%s at %v for %v: times must be from 0 to %v", f.Kind, f.At, f.For, PhaseMax)
	}
	if f.Stays && !f.Kind.is(lasts) {
		return fmt.Errorf("%s has no duration and cannot last for ever", f.Kind)
	}
	if len(f.On) == 0 && !f.Kind.is(everywhere) {
		return fmt.Errorf("%s needs at least one host", f.Kind)
	}
	for _, name := range append(slices.Clone(f.On), f.And...) {
		if !names[name] && !IsPart(name) {
			return fmt.Errorf("%s: %w", f.Kind, noSuchHost(name, names))
		}
	}
	for _, name := range f.On {
		if strings.HasPrefix(name, RoleClient+"-") && f.Kind.is(endsPrograms) {
			return fmt.Errorf(
				"%s %s: clients must live until the end, because they record the history. Partition the client instead",
				f.Kind, name,
			)
		}
	}
	return f.validateAim()
}

// String tells the fault in a few words.
func (f *Fault) String() string {
	text := string(f.Kind)
	if len(f.On) > 0 {
		text += " " + strings.Join(f.On, ",")
	}
	if len(f.And) > 0 {
		text += " / " + strings.Join(f.And, ",")
	}
	if f.Arg != 0 {
		text += fmt.Sprintf(" (%d)", f.Arg)
	}
	if f.Aim != nil {
		text += " during " + string(f.Aim.During)
	}
	if f.Stays {
		text += " for ever"
	}
	return text
}

// The kinds of faults.
const (
	Cut         FaultKind = "cut"
	CutOneWay   FaultKind = "cut-one-way"
	Ring        FaultKind = "ring"
	ZoneOutage  FaultKind = "zone-outage"
	ResetAll    FaultKind = "reset"
	HalfOpen    FaultKind = "half-open"
	OneWayClose FaultKind = "one-way-close"
	Lag         FaultKind = "lag"
	Clog        FaultKind = "clog"
	SmallOnly   FaultKind = "small-only"
	ClosedPort  FaultKind = "closed-port"
	Kill        FaultKind = "kill"
	KillAtCall  FaultKind = "kill-at-call"
	Power       FaultKind = "power"
	PowerAtCall FaultKind = "power-at-call"
	PowerAll    FaultKind = "power-all"
	Wipe        FaultKind = "wipe"
	OldDisk     FaultKind = "old-disk"
	Stop        FaultKind = "stop"
	Exchange    FaultKind = "exchange"
	Pause       FaultKind = "pause"
	SlowCPU     FaultKind = "slow-cpu"
	FsyncError  FaultKind = "fsync-error"
	WriteError  FaultKind = "write-error"
	SlowDisk    FaultKind = "slow-disk"
	HungReads   FaultKind = "hung-reads"
	SlowSync    FaultKind = "slow-sync"
	HungDisk    FaultKind = "hung-disk"
	FullDisk    FaultKind = "full-disk"
	BitRot      FaultKind = "bit-rot"
	Misdirected FaultKind = "misdirected-write"
	StaleRead   FaultKind = "stale-read"
	LyingDisk   FaultKind = "lying-disk"
	BacklogRot  FaultKind = "backlog-rot"
	FolderRot   FaultKind = "folder-rot"
	FlakyDisk   FaultKind = "flaky-disk"
	WallJump    FaultKind = "wall-jump"
	ClockDrift  FaultKind = "clock-drift"
	StaleVIP    FaultKind = "stale-vip"
	NoPeer      FaultKind = "no-peer"
	HostAdded   FaultKind = "host-added"
	HostDrained FaultKind = "host-drained"
	HostRemoved FaultKind = "host-removed"
	CellRemoved FaultKind = "cell-removed"
	Growth      FaultKind = "growth"
	SlotsAdded  FaultKind = "slots-added"

	NoNewConnections FaultKind = "no-new-connections"
	MetadataReplaced FaultKind = "metadata-replaced"
	SubscriberDown   FaultKind = "subscriber-down"

	DestinationHung    FaultKind = "destination-hung"
	DestinationFull    FaultKind = "destination-full"
	DestinationEmptied FaultKind = "destination-emptied"

	// Failpoint is counted like a fault: a program stopped or slept at a marked place of its code. Scenario.Failpoints has
	// them.
	Failpoint FaultKind = "failpoint"
)

// RoomLeast is the free space in bytes with which a host continues. It is small, because hosts keep a reserve.
const RoomLeast = 200 << 10

// FaultSort describes a kind of fault.
type FaultSort struct {
	Kind FaultKind
	// Description is what a fault of the kind does, for readers. For, On and Arg are the fields of Fault.
	Description string
	// Lasts: the fault goes on until it is lifted. Everywhere: it needs no hosts to happen to.
	Lasts, Everywhere bool
}

// FaultStory describes a fault to a reader who does not know the simulator. In Begins and Ends, the first %s stands for
// the hosts, and a second one for the other side. Ends is empty if the end is not worth mentioning.
type FaultStory struct{ Begins, Means, Ends string }

// row returns the row of a kind, or an empty row if there is no such kind.
func (k FaultKind) row() faultRow {
	if i := slices.IndexFunc(faultRows, func(row faultRow) bool { return row.kind == k }); i >= 0 {
		return faultRows[i]
	}
	return faultRow{}
}

func (k FaultKind) is(t trait) bool { return k.row().traits&t != 0 }

// kindsWith returns the kinds that have the first trait, then those with the second, and so on.
func kindsWith(traits ...trait) (kinds []FaultKind) {
	for _, t := range traits {
		for _, row := range faultRows {
			if row.traits&t != 0 {
				kinds = append(kinds, row.kind)
			}
		}
	}
	return kinds
}

// damagesVictim reports whether the kind's own draw damages the disk of a victim.
func (k FaultKind) damagesVictim() bool { return k.is(damagesData) && k.row().draw != nil }

// Everywhere reports whether a fault of this kind needs no hosts to happen to.
func (k FaultKind) Everywhere() bool { return k.is(everywhere) }

// Term returns the common name for faults of this kind, such as "network partition". Related kinds share a term.
func (k FaultKind) Term() string { return cmp.Or(k.row().term, string(k)) }

// Story returns how reports describe the kind. known is false if the simulator has no such kind.
func (k FaultKind) Story() (story FaultStory, known bool) {
	row := k.row()
	return row.story, row.kind != ""
}

// FaultKinds returns all kinds of faults, in order of their names.
func FaultKinds() (sorts []FaultSort) {
	for _, row := range faultRows {
		sorts = append(sorts, FaultSort{row.kind, row.about, row.kind.is(lasts), row.kind.is(everywhere)})
	}
	slices.SortFunc(sorts, func(a, b FaultSort) int { return cmp.Compare(a.Kind, b.Kind) })
	return sorts
}

func faultNames() []string {
	var names []string
	for _, sort := range FaultKinds() {
		names = append(names, string(sort.Kind))
	}
	return names
}
