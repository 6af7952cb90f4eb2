// Package liveness checks that a healthy majority serves while other hosts and links stay broken.
package liveness

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/checkers"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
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
// probes.go has the clients, groups.go looks at replicas and leaders, and core.go says what the
// staying faults leave to demand. Afterwards moves.go takes the majority from one slot, and judges the others.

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
	livenessTime = 4 * cluster.PlacedTime
)

// Liveness judges a cluster whose faults do not heal. Its methods run on threads of the operator.
type Liveness struct {
	harness.Base
	Applied   *checkers.Applied
	Balancing *checkers.Balancing

	plan   *scenario.Liveness
	key    *workload.Key
	queues map[string]string            // by raft group: a queue that needs the group
	groups map[string][]*cluster.Member // by raft group: the hosts of its replicas
}

// Finale injects the faults of the ending, and judges the cluster under them.
func (l *Liveness) Finale() error {
	if l.Scenario.Liveness == nil && l.Scenario.Relapse == nil || !l.Clients.Drained() || len(l.Result.Violations) > 0 {
		return nil
	}
	l.Faults.LiftAll()
	l.plan = cmp.Or(l.Scenario.Liveness, &scenario.Liveness{})
	return l.Do(outcome.RuleServes, "liveness", l.plan.At+livenessTime, l.run, func() string {
		return fmt.Sprintf("the operator's commands have not finished within %v", livenessTime)
	})
}

func (l *Liveness) run() {
	if !l.holds(outcome.RuleCatchesUp, l.AwaitReplicas()) {
		return
	}
	if len(l.frontends()) == 0 {
		l.FailPreparation(outcome.RuleServes, "no frontend is left for the probes", l.Cluster.Ailment())
		return
	}
	if l.holds(outcome.RuleServes, l.prepare()) && l.Scenario.Liveness != nil {
		l.leaveFaults()
	}
	if l.Scenario.Relapse != nil && len(l.Result.Violations) == 0 {
		l.relapse(l.Scenario.Relapse)
	}
	if len(l.Result.Violations) == 0 {
		l.stallAMove()
	}
}

// leaveFaults carries out the scenario's Liveness.
func (l *Liveness) leaveFaults() {
	backlog, err := l.prepareBacklog()
	if err != nil {
		l.holds(outcome.RuleServes, err)
		return
	}
	pushed, err := l.preparePushes()
	if !l.holds(outcome.RuleServes, err) {
		return
	}
	defer pushed.end()
	l.disturb()
	if l.plan.CatchUp {
		if l.inWorld(l.Heal); !l.holds(outcome.RuleCatchesUp, l.AwaitReplicas()) {
			return
		}
	}
	l.inWorld(l.beginStaying)
	flowed := backlog.start()
	kept := l.holds(outcome.RuleServes, l.awaitStart(stayingFaults.healthy))
	if kept {
		awaitPushes := pushed.start()
		kept = l.judge(staysFor)
		awaitPushes()
	}
	kept = l.holds(outcome.RuleServes, flowed()) && kept
	if l.inWorld(l.Heal); kept {
		l.holds(outcome.RuleCatchesUp, l.AwaitReplicas())
	}
}

func (l *Liveness) beginStaying() {
	l.Heal()
	l.Cluster.Tell(nil, "operator", "a majority of each Raft group is healthy, and the next faults persist")
	for _, f := range l.plan.Staying {
		f.For = scenario.PhaseMax
		l.Faults.BeginLate(f)
	}
}

// holds counts a check of a rule, and reports an error as its violation.
func (l *Liveness) holds(rule string, err error) bool {
	if l.Checked[rule]++; err != nil {
		l.Violate(rule, cluster.Excerpt(err.Error()))
	}
	return err == nil
}

// inWorld calls do in an event of the world, because a host's thread must not touch other hosts.
func (l *Liveness) inWorld(do func()) {
	l.World.After(0, do)
	l.Operator.Sleep(time.Millisecond)
}

// Heal ends all faults.
func (l *Liveness) Heal() {
	l.Faults.LiftAll()
	l.Balancing.Disturbed()
}

// disturb lets the first faults happen. The load makes replicas fall behind, and snapshots due.
func (l *Liveness) disturb() {
	for _, f := range l.plan.Before {
		if f.At+f.For >= l.plan.At { // Heal ends it, so there is no gap before a staying fault
			f.For = scenario.PhaseMax
		}
		l.World.After(f.At, func() { l.Faults.BeginLate(f) })
	}
	l.startProbes(l.frontends(), busyPause, l.Operator.Now()+l.plan.At)
	l.Operator.Sleep(l.plan.At + time.Millisecond)
}

// frontends returns the frontends that belong to the cluster, and can check the time of a signature.
func (l *Liveness) frontends() []*cluster.Member {
	return slices.DeleteFunc(l.Cluster.Present(scenario.RoleFrontend), func(m *cluster.Member) bool {
		return m.Removing || l.Scenario.Topology.Protected && l.Scenario.ClockLeapsOn(m.Spec.Name)
	})
}

// awaitStart waits until the programs of some hosts have been started. One may still be stopping, or have just ended.
func (l *Liveness) awaitStart(awaited func(stayingFaults, *cluster.Member) bool) error {
	until := l.Operator.Now() + startedWithin
	for _, m := range l.Cluster.Servers() {
		for !m.Off() && !m.Removing && awaited(l.plan.Staying, m) && (!m.Host.Running() || m.StopRequested) {
			if l.Operator.Sleep(leaderInterval); l.Operator.Now() > until {
				return fmt.Errorf("%s has not started again within %v", m.Spec.Name, startedWithin)
			}
		}
	}
	return nil
}

// judge watches frontends and leaders under the staying faults, and reports whether they have kept the rules.
func (l *Liveness) judge(watched time.Duration) bool {
	began, faults := l.Operator.Now(), stayingFaults(l.plan.Staying)
	groups := slices.Collect(maps.Values(l.groups))
	frontends := slices.DeleteFunc(l.frontends(), func(m *cluster.Member) bool {
		return slices.ContainsFunc(groups, func(group []*cluster.Member) bool {
			tunnels := l.Scenario.Topology.HasHostKeys() && faults.reachesMajority(m, group)
			return !tunnels && !faults.mustServe(m, group)
		})
	})
	l.Cluster.Tell(frontends, "operator", "these frontends must serve: "+cluster.OrNone(cluster.NamesOf(frontends)))
	probes := l.startProbes(frontends, lowPause, began+livenessTime)
	// A host with a slow disk stops slowly. Until its next start it cannot serve, and no leader can see its links.
	l.holds(outcome.RuleServes, l.awaitStart(stayingFaults.works))
	allStarted := l.Operator.Now()
	end := allStarted + servesWithin + watched
	for range len(l.frontends()) - len(frontends) {
		l.Excuse(outcome.CutOffFrontend, began, end, false)
	}
	for _, p := range probes {
		p.end = end
	}
	if !l.plan.Still {
		l.Operator.Sleep(servesWithin)
	}
	moved := l.watchLeaders(end)
	for slices.ContainsFunc(probes, func(p *probe) bool { return !p.ended }) {
		l.Operator.Sleep(leaderInterval)
	}
	var failures []string
	for _, p := range probes {
		since := began
		if !faults.healthy(l.Cluster.Member(p.frontend)) && allStarted > began {
			since = allStarted
			l.Excuse(outcome.SlowRestart, began, since, p.verdict(began) != "" && p.verdict(since) == "")
		}
		if l.Checked[outcome.RuleServes]++; p.verdict(since) != "" {
			failures = append(failures, p.verdict(since))
		}
	}
	served := len(failures) == 0 ||
		l.holds(outcome.RuleServes, faults.explain(errors.New(strings.Join(failures, "; "))))
	return l.holds(outcome.RuleLeaders, faults.explain(moved)) && served
}
