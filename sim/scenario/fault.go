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
func IsPart(name string) bool { return name == VIPHolder || strings.HasPrefix(name, LeaderPrefix) }

func (f *Fault) validate(names map[string]bool) error {
	sort, ok := sortOf(f.Kind)
	if !ok {
		return fmt.Errorf("there is no fault called %q; there are: %s", f.Kind, strings.Join(faultNames(), ", "))
	}
	if f.At < 0 || f.For < 0 || f.At > PhaseMax || f.For > PhaseMax {
		return fmt.Errorf("%s at %v for %v: times are from 0 to %v", f.Kind, f.At, f.For, PhaseMax)
	}
	if f.Stays && !sort.Lasts {
		return fmt.Errorf("%s has no duration and cannot stay", f.Kind)
	}
	if len(f.On) == 0 && !sort.Everywhere {
		return fmt.Errorf("%s needs hosts to happen to", f.Kind)
	}
	for _, name := range append(slices.Clone(f.On), f.And...) {
		if !names[name] && !IsPart(name) {
			return fmt.Errorf("%s: there is no host %q", f.Kind, name)
		}
	}
	for _, name := range f.On {
		if strings.HasPrefix(name, RoleClient+"-") && slices.Contains(ending, f.Kind) {
			return fmt.Errorf(
				"%s %s: clients must live until the end, because they know what was answered. Cut the client off "+
					"instead",
				f.Kind, name,
			)
		}
	}
	return nil
}

// ending are the kinds of faults that end programs.
var ending = []FaultKind{Kill, KillAtCall, Power, PowerAtCall, Stop, Exchange, Wipe, OldDisk, FolderRot}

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
	SlotsAdded  FaultKind = "slots-added"

	NoNewConnections FaultKind = "no-new-connections"
	MetadataReplaced FaultKind = "metadata-replaced"
	// Failpoint is counted like a fault: a program stopped or slept at a marked place of its code. Scenario.Failpoints has
	// them.
	Failpoint FaultKind = "failpoint"
)

const (
	// RoomEnough is the room in bytes that a disk must have left for a host of e4df03bc, or of an earlier version, to
	// go on with: its segments are of a MiB at most.
	RoomEnough = 8 << 20
	// RoomLeast is the same for this version. It is hardly any, because hosts keep what they need.
	RoomLeast = 200 << 10
)

// FaultSort describes a kind of fault.
type FaultSort struct {
	Kind FaultKind
	// Description is what a fault of the kind does, for readers. For, On and Arg are the fields of Fault.
	Description string
	// Lasts: the fault goes on until it is lifted. Everywhere: it needs no hosts to happen to.
	Lasts, Everywhere bool
}

// faultSorts are all kinds that a scenario can have.
var faultSorts = []FaultSort{
	// The network.
	{Kind: Cut, Lasts: true, Description: "no packets pass between two groups of hosts"},
	{Kind: CutOneWay, Lasts: true, Description: "packets pass in one direction only"},
	{Kind: Ring, Lasts: true, Description: "each host reaches only its two neighbours"},
	{Kind: ZoneOutage, Lasts: true, Everywhere: true, Description: "a data center is cut off"},
	{Kind: NoPeer, Lasts: true, Everywhere: true,
		Description: "the balancers cannot see each other: both take the virtual IP"},
	{Kind: StaleVIP, Lasts: true, Description: "clients hear nothing of a new holder of the virtual IP"},
	{Kind: ResetAll, Description: "all connections between hosts are reset, and then Arg times more within For"},
	{Kind: HalfOpen, Description: "a middlebox forgets connections: both sides believe in them, packets vanish"},
	{Kind: OneWayClose, Description: "connections are closed in one direction"},
	{Kind: Lag, Lasts: true, Description: "packets take Arg milliseconds longer"},
	{Kind: Clog, Lasts: true, Description: "packets are held back and let go in another order"},
	{Kind: SmallOnly, Lasts: true, Description: "packets of more than Arg bytes are lost, as with a wrong MTU"},
	{Kind: ClosedPort, Lasts: true, Description: "a firewall drops incoming connections, and outgoing ones work"},
	{Kind: NoNewConnections, Lasts: true, Description: "a firewall drops new incoming connections, and open ones work"},
	// Machines and their programs.
	{Kind: Kill, Description: "a process is killed and started again"},
	{Kind: KillAtCall, Description: "a process is killed at its Arg-th system call"},
	// By chance some of what was not synced survives. With an Arg nothing does.
	{Kind: Power, Lasts: true,
		Description: "a machine loses power, and with it what was not synced; it comes back after For"},
	{Kind: PowerAtCall, Description: "a machine loses power at its program's Arg-th system call, for a second"},
	{Kind: PowerAll, Lasts: true, Everywhere: true, Description: "all machines lose power at once"},
	{Kind: Stop, Lasts: true, Description: "an operator stops a process in order and starts it again after For"},
	{Kind: Exchange, Description: "an operator ends a program in order and starts that of the other version instead; if " +
		"there is a For, the first one comes back after it"},
	{Kind: Pause, Description: "a machine stands still"},
	{Kind: SlowCPU, Lasts: true, Description: "everything takes a program Arg times as long"},
	{Kind: WallJump, Description: "the wall clock jumps by Arg milliseconds"},
	{Kind: ClockDrift, Lasts: true, Description: "the clocks run faster by Arg millionths"},
	// Operators.
	{Kind: HostAdded, Description: "a backend host joins the running cluster"},
	{Kind: HostDrained, Lasts: true,
		Description: "an operator drains a host, stops it when that is safe, and starts it again after For"},
	{Kind: HostRemoved, Description: "an operator removes a backend host for good, when its replicas have moved away"},
	{Kind: CellRemoved, Everywhere: true,
		Description: "an operator evacuates the last cell, and its machines are switched off for good"},
	{Kind: SlotsAdded, Everywhere: true, Description: "an operator gives each cell Arg more slots"},
	{Kind: MetadataReplaced, Description: "metadata hosts are lost one after the other, with their names, and an " +
		"operator lets others take their places; with an Arg, the first of these dies after Arg milliseconds"},
	// Disks.
	{Kind: Wipe, Lasts: true, Description: "a machine dies and comes back with an empty disk, to rejoin"},
	{Kind: OldDisk, Lasts: true, Description: "a machine comes back with the disk it had Arg milliseconds into the run"},
	{Kind: FsyncError, Description: "the next sync fails"},
	{Kind: WriteError, Description: "the next write fails"},
	{Kind: SlowDisk, Lasts: true, Description: "the disk is Arg times as slow"},
	{Kind: SlowSync, Lasts: true, Description: "each sync takes Arg milliseconds longer"},
	{Kind: HungDisk, Lasts: true, Description: "the disk does not answer; with an Arg, from its next snapshot on"},
	{Kind: FlakyDisk, Lasts: true, Description: "one in Arg calls fails that read, list, make, rename or remove files"},
	{Kind: FullDisk, Lasts: true, Description: "Arg bytes are free on the disk"},
	// With an Arg, so many bits flip among those that the journal got last.
	{Kind: BitRot, Description: "a bit of the disk flips"},
	{Kind: BacklogRot, Description: "the latest Arg parts of long backlogs rot on all disks, on each at other bytes"},
	// Arg is a disk.Decay.
	{Kind: FolderRot, Lasts: true, Description: "two machines are off, and their data rots in different places, so " +
		"that an operator must repair one; on a single machine, the newest snapshot of a replica rots"},
	{Kind: Misdirected, Description: "the next write goes elsewhere"},
	{Kind: StaleRead, Description: "the next Arg reads return what was there before the last write: beyond the model"},
	{Kind: LyingDisk, Lasts: true, Description: "syncs succeed without doing anything: beyond the model"},
}

// sortOf returns the description of a kind; false if there is no such kind.
func sortOf(kind FaultKind) (FaultSort, bool) {
	i := slices.IndexFunc(faultSorts, func(s FaultSort) bool { return s.Kind == kind })
	if i < 0 {
		return FaultSort{}, false
	}
	return faultSorts[i], true
}

// Everywhere reports whether a fault of this kind needs no hosts to happen to.
func (k FaultKind) Everywhere() bool {
	sort, _ := sortOf(k)
	return sort.Everywhere
}

// FaultKinds returns all kinds of faults, in order of their names.
func FaultKinds() []FaultSort {
	return slices.SortedFunc(slices.Values(faultSorts), func(a, b FaultSort) int { return cmp.Compare(a.Kind, b.Kind) })
}

func faultNames() []string {
	var names []string
	for _, sort := range FaultKinds() {
		names = append(names, string(sort.Kind))
	}
	return names
}
