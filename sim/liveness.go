package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Some runs have an ending that judges liveness without healing (scenario.Liveness), as TigerBeetle's simulator does.
// Healing, elections and snapshots free a replica that is stuck, so the faulty phase cannot show such a fault.
//
//	all replicas   faults anywhere,   the core heals,      frontends serve, and   all heals, and all
//	catch up       under load         other faults stay    leaders stay           replicas catch up
//	-------------|------------------|--- servesWithin ---|------ staysFor ------|------------------>
//
// livenessprobes.go has the clients, livenessgroups.go looks at replicas and leaders, and livenesscore.go says what the
// staying faults leave to demand.

const (
	// servesWithin is the time that DESIGN.md promises.
	servesWithin = 10 * time.Second
	// staysFor covers two rounds of the balancing of leaders.
	staysFor = 22 * time.Second
	// startedWithin bounds the time in which a program stops, and is started again.
	startedWithin = 30 * time.Second
	// preparedWithin bounds the making of the access key and the queues.
	preparedWithin = time.Minute
	// livenessTime bounds the ending, without the time of its first faults.
	livenessTime = 4 * placedTime
)

// liveness is such an ending. Its methods run on threads of the operator.
type liveness struct {
	run    *run
	plan   *scenario.Liveness
	env    workload.Env
	key    *workload.Key
	queues map[string]string    // by raft group: a queue that needs the group
	groups map[string][]*member // by raft group: the hosts of its replicas
}

// checkMajority carries the ending out.
func (r *run) checkMajority() error {
	if r.scenario.Liveness == nil || !r.workload.Drained() || len(r.result.Violations) > 0 {
		return nil
	}
	r.liftAll()
	if r.release.Level > 0 { // it does not keep the rules
		if err := r.completeUpgrade(); err != nil {
			return err
		}
	}
	l := &liveness{run: r, plan: r.scenario.Liveness, env: r.operator}
	done := false
	l.env.Go("liveness", func() {
		l.happen()
		done = true
	})
	err := r.world.Run(r.world.Now()+l.plan.At+livenessTime, func() bool { return done })
	if err == nil && !done {
		l.holds(outcome.RuleServes, fmt.Errorf("the operator's commands have not ended within %v", livenessTime))
	}
	return err
}

func (l *liveness) happen() {
	if !l.holds(outcome.RuleCatchesUp, l.awaitReplicas()) || !l.holds(outcome.RuleServes, l.prepare()) {
		return
	}
	l.disturb()
	if l.plan.CatchUp {
		if l.inWorld(l.heal); !l.holds(outcome.RuleCatchesUp, l.awaitReplicas()) {
			return
		}
	}
	l.inWorld(func() {
		l.heal()
		l.run.addTimelineEvent(nil, "operator", "a majority of each group is healthy, and the next faults stay")
		for _, f := range l.plan.Staying {
			f.For = scenario.PhaseMax
			l.inject(f)
		}
	})
	kept := l.holds(outcome.RuleServes, l.awaitCore()) && l.judge()
	if l.inWorld(l.heal); kept {
		l.holds(outcome.RuleCatchesUp, l.awaitReplicas())
	}
}

// holds counts a check of a rule, and reports an error as its violation.
func (l *liveness) holds(rule string, err error) bool {
	if l.run.checked[rule]++; err != nil {
		l.run.reportViolation(rule, excerpt(err.Error()))
	}
	return err == nil
}

// inWorld does something to hosts, which no thread of a host may do.
func (l *liveness) inWorld(do func()) {
	l.run.world.After(0, do)
	l.env.Sleep(time.Millisecond)
}

// inject lets a fault begin. A pause can be lifted here, like the other faults.
func (l *liveness) inject(f scenario.Fault) {
	e := effects[f.Kind]
	if f.Kind == scenario.Pause {
		e.lift = resume
	}
	l.run.inject(&f, e)
}

// heal ends all faults.
func (l *liveness) heal() {
	l.run.liftAll()
	l.run.balancerFaultsEnd = max(l.run.balancerFaultsEnd, l.run.world.Now())
}

// disturb lets the first faults happen. The load makes replicas fall behind, and snapshots due.
func (l *liveness) disturb() {
	for _, f := range l.plan.Before {
		if f.At+f.For >= l.plan.At { // heal ends it, so there is no gap before a staying fault
			f.For = scenario.PhaseMax
		}
		l.run.world.After(f.At, func() { l.inject(f) })
	}
	l.startProbes(l.frontends(), busyPause, l.env.Now()+l.plan.At)
	l.env.Sleep(l.plan.At + time.Millisecond)
}

// frontends returns those that belong to the cluster, and can check the time of a signature.
func (l *liveness) frontends() []*member {
	return slices.DeleteFunc(l.run.present(scenario.RoleFrontend), func(m *member) bool {
		return m.removing || l.run.scenario.Topology.Protected && l.run.scenario.ClockLeapsOn(m.spec.Name)
	})
}

// awaitCore waits until the programs of the core have been started. One may still be stopping, or have just ended.
func (l *liveness) awaitCore() error {
	until := l.env.Now() + startedWithin
	for _, m := range l.run.servers() {
		for !m.off() && !m.removing && stayingFaults(l.plan.Staying).healthy(m) && (!m.host.Running() || m.stopRequested) {
			if l.env.Sleep(leaderLook); l.env.Now() > until {
				return fmt.Errorf("%s has not started again within %v", m.spec.Name, startedWithin)
			}
		}
	}
	return nil
}

// judge watches frontends and leaders under the staying faults, and reports whether they have kept the rules.
func (l *liveness) judge() bool {
	began, faults := l.env.Now(), stayingFaults(l.plan.Staying)
	groups := slices.Collect(maps.Values(l.groups))
	frontends := slices.DeleteFunc(l.frontends(), func(m *member) bool {
		return slices.ContainsFunc(groups, func(group []*member) bool { return !faults.mustServe(m, group) })
	})
	l.run.addTimelineEvent(frontends, "operator", "these frontends must serve: "+orNone(namesOf(frontends)))
	end := began + servesWithin + staysFor
	probes := l.startProbes(frontends, lowPause, end)
	if !l.plan.Still {
		l.env.Sleep(servesWithin)
	}
	moved := l.watchLeaders(end)
	for slices.ContainsFunc(probes, func(p *probe) bool { return !p.ended }) {
		l.env.Sleep(leaderLook)
	}
	var failures []string
	for _, p := range probes {
		if l.run.checked[outcome.RuleServes]++; p.verdict(began) != "" {
			failures = append(failures, p.verdict(began))
		}
	}
	served := len(failures) == 0 ||
		l.holds(outcome.RuleServes, faults.explain(errors.New(strings.Join(failures, "; "))))
	return l.holds(outcome.RuleLeaders, faults.explain(moved)) && served
}

func namesOf(hosts []*member) (names []string) {
	for _, m := range hosts {
		names = append(names, m.spec.Name)
	}
	return names
}
