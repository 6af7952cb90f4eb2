package suite

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/sim/scenario"
)

// The kinds of faults that only real processes have. The others are shared with the simulator.
const (
	KillAll    scenario.FaultKind = "kill-all"
	KillZone   scenario.FaultKind = "kill-zone"
	OldFolder  scenario.FaultKind = "old-folder"
	SlowSync   scenario.FaultKind = "slow-sync"
	StalledLog scenario.FaultKind = "stalled-log"
	// Failpoints at which processes panic: at any time, soon after their start, and while they rejoin.
	FailpointAt     scenario.FaultKind = "failpoint-panic"
	FailpointBoot   scenario.FaultKind = "failpoint-at-start"
	FailpointRejoin scenario.FaultKind = "failpoint-at-rejoin"
)

// ownKinds says what the kinds are that the simulator does not have.
var ownKinds = []scenario.FaultSort{
	{Kind: KillAll, Description: "all processes are killed at once"},
	{Kind: KillZone, Description: "all processes of a data center are killed, and started again when the fault ends"},
	{Kind: OldFolder,
		Description: "a backend that has rejoined is started on the data directory that it had lost: it must be rejected"},
	{Kind: SlowSync, Description: "three in ten syncs of a host's journal take Arg milliseconds longer"},
	{Kind: StalledLog, Description: "the reader of a host's server log stalls, and its pipe fills up"},
	{Kind: FailpointAt,
		Description: "a process panics at its next durability boundary, failpoint number Arg"},
	{Kind: FailpointRejoin, Description: "a process dies and loses its data directory, " +
		"and its successor panics at a durability boundary while it rejoins, failpoint number Arg"},
	{Kind: FailpointBoot,
		Description: "a process is killed, and panics at a durability boundary soon after its restart, failpoint number Arg"},
}

// kind is how a sort of fault is carried out and drawn.
type kind struct {
	kind scenario.FaultKind
	// lasts: it has a duration. failpoints: the binary must have them.
	lasts, failpoints bool
	// draw says to whom it happens.
	draw func(d *drawer, f *scenario.Fault)
	// begin makes it happen, lift ends it.
	begin func(r *run, a *active)
	lift  func(r *run, a *active)
}

// kinds are all of them, in the order in which they are told.
var kinds = []kind{
	{kind: scenario.Cut, lasts: true, draw: (*drawer).sides, begin: beginCut, lift: liftCut},
	{kind: scenario.CutOneWay, lasts: true, draw: (*drawer).sides, begin: beginCut, lift: liftCut},
	{kind: scenario.ZoneOutage, lasts: true, draw: func(d *drawer, f *scenario.Fault) { f.Arg = d.zone() },
		begin: beginCut, lift: liftCut},
	{kind: scenario.Lag, lasts: true, draw: func(d *drawer, f *scenario.Fault) {
		f.On, f.Arg = d.target(), d.between(2, 150)
	}, begin: beginLag, lift: liftLag},
	{kind: scenario.ResetAll, draw: func(d *drawer, f *scenario.Fault) { f.On = d.target() }, begin: beginReset},
	{kind: scenario.HalfOpen, lasts: true, draw: func(d *drawer, f *scenario.Fault) { f.On = d.target() },
		begin: beginForget, lift: liftForget},
	{kind: scenario.NoPeer, lasts: true, draw: func(_ *drawer, f *scenario.Fault) { f.For = max(f.For, noPeerMin) },
		begin: beginCut, lift: liftCut},
	{kind: scenario.Kill, draw: func(d *drawer, f *scenario.Fault) { f.On = d.target() }, begin: beginKill},
	{kind: KillAll, draw: func(*drawer, *scenario.Fault) {}, begin: beginKill},
	{kind: KillZone, lasts: true, draw: func(d *drawer, f *scenario.Fault) { f.On = serversIn(int(d.zone())) },
		begin: beginKillZone, lift: undo},
	{kind: scenario.Stop, lasts: true, draw: func(d *drawer, f *scenario.Fault) { f.On = d.target() }, begin: beginStop,
		lift: liftStop},
	{kind: scenario.Pause, lasts: true, draw: func(d *drawer, f *scenario.Fault) { f.On = d.target() },
		begin: beginPause, lift: undo},
	{kind: StalledLog, lasts: true, draw: func(d *drawer, f *scenario.Fault) {
		d.withFolder(f)
		f.For = lastingMax // so that the next fault gives the host something to log
	}, begin: beginStalledLog, lift: undo},
	{kind: scenario.Wipe, draw: func(d *drawer, f *scenario.Fault) { f.On = d.victim() }, begin: beginWipe},
	{kind: OldFolder, draw: func(d *drawer, f *scenario.Fault) { f.On = []string{d.victims[0]} }, begin: beginOldFolder},
	{kind: scenario.FsyncError, failpoints: true, lasts: true, draw: (*drawer).withFolder, begin: beginFailpoint,
		lift: liftFailpoint},
	{kind: scenario.WriteError, failpoints: true, lasts: true, draw: (*drawer).withFolder, begin: beginFailpoint,
		lift: liftFailpoint},
	{kind: scenario.HungDisk, failpoints: true, lasts: true, draw: (*drawer).withFolder, begin: beginFailpoint,
		lift: liftFailpoint},
	{kind: SlowSync, failpoints: true, lasts: true, draw: func(d *drawer, f *scenario.Fault) {
		d.withFolder(f)
		f.Arg = d.between(550, 1500)
	}, begin: beginFailpoint, lift: liftFailpoint},
	{kind: FailpointAt, failpoints: true, lasts: true, draw: func(d *drawer, f *scenario.Fault) {
		d.failpoint(f, anytimeFirst, anytimeLast)
	}, begin: beginFailpoint, lift: liftFailpoint},
	{kind: FailpointBoot, failpoints: true, draw: func(d *drawer, f *scenario.Fault) {
		d.failpoint(f, bootFirst, bootLast)
	}, begin: beginFailpointBoot},
	{kind: FailpointRejoin, failpoints: true, draw: func(d *drawer, f *scenario.Fault) {
		f.On, f.Arg = d.victim(), d.between(rejoinFirst, rejoinLast)
	}, begin: beginWipe},
}

// kindOf returns the kind of a name, nil if there is none.
func kindOf(name scenario.FaultKind) *kind {
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.kind == name })
	if i < 0 {
		return nil
	}
	return &kinds[i]
}

// Kinds returns all kinds of faults and what they do.
func Kinds() []scenario.FaultSort {
	says := append(scenario.FaultKinds(), ownKinds...)
	var all []scenario.FaultSort
	for _, k := range kinds {
		all = append(all, says[slices.IndexFunc(says, func(s scenario.FaultSort) bool { return s.Kind == k.kind })])
	}
	return all
}

// allowed returns the kinds that are in only, or all if it is empty.
func allowed(only []string) ([]*kind, error) {
	var all []*kind
	for i := range kinds {
		if len(only) == 0 || slices.Contains(only, string(kinds[i].kind)) {
			all = append(all, &kinds[i])
		}
	}
	for _, name := range only {
		if kindOf(scenario.FaultKind(name)) == nil {
			var names []string
			for _, k := range kinds {
				names = append(names, string(k.kind))
			}
			return nil, fmt.Errorf("unknown fault %q; the faults are: %s", name, strings.Join(names, ", "))
		}
	}
	return all, nil
}
