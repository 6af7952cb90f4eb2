package faults

import (
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// Injector begins and lifts the faults of a run.
type Injector struct {
	*kernel.Run
	// Active has the faults that have begun and are not lifted yet.
	Active []*Active
	// OnBegin are told of each fault before it has an effect. Others is still empty if the fault names no other side.
	OnBegin []func(a *Active)
	// ByHand, if not nil, reports whether a fault lasts until Lift is called.
	ByHand func(f *scenario.Fault) bool
	// Bills must be set if a cell is removed.
	Bills Bills

	cluster  *cluster.Cluster
	repairer *repairer
	cuts     map[[2]int]int // how many faults cut a link, by the indexes of its hosts
	liftedAt time.Duration  // when the latest fault ended
	// joinsLate says that a machine was still wiped when the faults ended. It joins once the others have a leader.
	joinsLate bool
	// frontendsLate says that no frontend could serve when the faults ended, because the last one was restarting.
	frontendsLate bool
}

// Bills keeps the usage of a cell, which is gone after the cell's removal.
type Bills interface {
	// ReadBill runs "chasqui usage", keeps its output, and reports whether the command has succeeded.
	ReadBill(operator *cluster.Console, flags ...string) bool
	// DiscardBills forgets what was read.
	DiscardBills()
}

// New returns the injector of a cluster.
func New(c *cluster.Cluster) *Injector {
	in := &Injector{Run: c.Run, cluster: c, repairer: &repairer{Run: c.Run, cluster: c}, cuts: map[[2]int]int{}}
	c.Hooks.Repairs = in.repairer.repairs
	c.Hooks.FaultSince = func(at time.Duration) bool {
		return at < max(in.Scenario.FaultyPhase, in.liftedAt) || len(in.Active) > 0
	}
	return in
}

// Active is a fault that has begun, with the hosts that its names have resolved to.
type Active struct {
	scenario.Fault
	// Hosts and Others are the two sides: On and And.
	Hosts, Others  []*cluster.Member
	held           uint64 // what the world had counted of its effect before it began
	done           bool
	effect         effect
	endDisturbance func()
}

// Prepare schedules what the scenario's faults need before they begin.
func (in *Injector) Prepare() {
	for i := range in.Scenario.Faults {
		f := &in.Scenario.Faults[i]
		if prepare := effectOf(f.Kind).prepare; prepare != nil {
			prepare(in, f)
		}
	}
}

// Schedule lets all faults of the scenario happen at their times.
func (in *Injector) Schedule() {
	in.takeAim()
	for i := range in.Scenario.Faults {
		if f := &in.Scenario.Faults[i]; f.Aim == nil {
			in.scheduleAt(f.At, func() { in.beginOnceFounded(f) })
		}
	}
}

func (in *Injector) beginOnceFounded(f *scenario.Fault) {
	if !in.Healed && in.preventsFounding(f) {
		in.scheduleAt(in.World.Now()+cluster.RetryPause, func() { in.beginOnceFounded(f) })
		return
	}
	in.Begin(f)
}

// scheduleAt schedules the beginning or the end of a fault.
func (in *Injector) scheduleAt(at time.Duration, f func()) {
	if in.Scenario.Live {
		in.World.Aside(at, f)
	} else {
		in.World.At(at, f)
	}
}

// Begin lets a fault begin now, unless the faulty phase is over.
func (in *Injector) Begin(f *scenario.Fault) {
	if !in.Healed {
		in.inject(f, effectOf(f.Kind), f.On)
	}
}

// BeginLate lets a fault begin after the faulty phase. A pause can then be lifted like the other faults.
func (in *Injector) BeginLate(f scenario.Fault) {
	e := effectOf(f.Kind)
	if f.Kind == scenario.Pause {
		e.lift = liftOnHosts((*world.Host).Resume)
	}
	in.inject(&f, e, f.On)
}

func (in *Injector) inject(f *scenario.Fault, effect effect, on []string) {
	a := &Active{Fault: *f, effect: effect, Hosts: in.cluster.Resolve(on), Others: in.cluster.Resolve(f.And)}
	if len(a.Hosts) == 0 && !f.Kind.Everywhere() {
		return // no host has that role now
	}
	for _, tell := range in.OnBegin {
		tell(a)
	}
	if len(a.Others) == 0 {
		a.Others = in.cluster.Others(a.Hosts)
	}
	text := a.String() + namesNote(a)
	in.World.Fault(text)
	in.cluster.Tell(a.Hosts, "fault", text)
	in.Injected[f.Kind]++
	if effect.begin(in, a) {
		in.Effective[f.Kind]++
	}
	if effect.lift == nil {
		in.cluster.Disturb(f.For + effect.lingers)
		return
	}
	a.endDisturbance = in.cluster.BeginDisturbance()
	in.Active = append(in.Active, a)
	if !f.Stays && (in.ByHand == nil || !in.ByHand(f)) {
		in.scheduleAt(in.World.Now()+f.For, func() { in.Lift(a) })
	}
}

// namesNote names the hosts behind descriptions such as "leader:slot-0".
func namesNote(a *Active) string {
	if !slices.ContainsFunc(a.On, scenario.IsPart) {
		return ""
	}
	return " = " + strings.Join(cluster.NamesOf(a.Hosts), ",")
}

// Lift ends a fault, unless it has ended.
func (in *Injector) Lift(a *Active) {
	if a.done {
		return
	}
	a.done, in.liftedAt = true, in.World.Now()
	in.Active = slices.DeleteFunc(in.Active, func(other *Active) bool { return other == a })
	in.World.Fault("end of " + a.String())
	in.cluster.Tell(a.Hosts, "lift", "end of "+a.String())
	a.endDisturbance()
	a.effect.lift(in, a)
}

// LiftAll ends all faults, including permanent faults.
func (in *Injector) LiftAll() {
	for len(in.Active) > 0 {
		in.Lift(in.Active[0])
	}
}

// endFaults ends all faults except permanent faults.
func (in *Injector) endFaults() {
	for _, a := range slices.Clone(in.Active) {
		if !a.Stays {
			in.Lift(a)
		}
	}
}

// CountEffects counts the faults whose effect only the disks and the network have seen. It is for the end of the run.
func (in *Injector) CountEffects() {
	for _, a := range in.Active {
		in.countHeld(a)
	}
	diskProbes := map[string]scenario.FaultKind{}
	for _, sort := range scenario.FaultKinds() {
		if probe := effectOf(sort.Kind).diskProbe; probe != "" {
			diskProbes[probe] = sort.Kind
		}
	}
	for _, m := range withDisks(in.cluster.Members) {
		for _, p := range m.Disk.Probes() {
			if kind, ok := diskProbes[p.Name]; ok && p.Count > 0 {
				in.Effective[kind] += int(p.Count)
			}
		}
	}
}
