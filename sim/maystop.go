package sim

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/scenario"
)

// At the end of some runs (Scenario.Restarts) an operator asks whether a host may stop, and stops it if so. Then the
// operator asks the same about another host of its role.

// ruleMayStop: all slots and the catalog work without the hosts that "chasqui host may-stop" has let stop. One host may
// stop if nothing is wrong.
const ruleMayStop = "may-stop-true"

const (
	// stopNoticed is how long the cluster may take a stopped host for one that follows its leaders.
	stopNoticed = 7 * time.Second
	// worksWithin is how long the cluster may take until it works without a host, or can spare one.
	worksWithin = 30 * time.Second
)

func (r *run) checkMayStop() error {
	// The command cannot know that two followers do not reach each other, or that the disk of one hangs now and then.
	hidden := func(a *activeFault) bool { return a.Kind != scenario.Power }
	if r.scenario.Restarts == "" || r.lastOperator() == nil || !r.workload.Drained() ||
		slices.ContainsFunc(r.active, hidden) {
		return nil
	}
	done := false
	r.operator.Go("restarts", func() {
		r.stopHosts()
		done = true
	})
	return r.world.Run(r.world.Now()+8*worksWithin, func() bool { return done })
}

func (r *run) stopHosts() {
	hosts := slices.DeleteFunc(r.ofRole(r.scenario.Restarts), func(m *member) bool {
		return m.spec.Spare || m.removing || !m.host.Running()
	})
	r.world.Stream("restarts").Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	whole := len(r.active) == 0 && !r.scenario.MovesHosts() && r.scenario.Versions == ""
	stopped := &activeFault{}
	for i, m := range hosts[:min(len(hosts), 2)] {
		wait := time.Duration(0)
		if i == 0 && whole {
			wait = worksWithin
		}
		r.checked[ruleMayStop]++
		end := r.lastOperator().Run(r.operator, []string{"host", "may-stop", m.spec.Name, "--wait=" + wait.String()}, 0)
		if !succeeded(end) {
			if wait > 0 {
				r.reportViolation(ruleMayStop, "nothing is wrong, and the command says: "+lastLine(end.Said))
			}
			break
		}
		stopped.on = append(stopped.on, m)
		r.addTimelineEvent([]*member{m}, "operator", m.spec.Name+" is stopped")
		r.world.After(0, func() { stop(r, &activeFault{on: []*member{m}}) })
		r.operator.Sleep(stopNoticed)
		if !r.allGroupsWork() {
			r.reportViolation(ruleMayStop, fmt.Sprintf("%s may stop, says the command, and for %v without it not all slots "+
				"and metadata hosts answer", m.spec.Name, worksWithin))
			break
		}
	}
	r.world.After(0, func() { powerOn(r, stopped) })
	r.operator.Sleep(stopNoticed)
}

// allGroupsWork reports whether a command soon succeeds that needs the catalog and every slot.
func (r *run) allGroupsWork() bool {
	for until := r.operator.Now() + worksWithin; r.operator.Now() < until; r.operator.Sleep(trailRetry) {
		if succeeded(r.lastOperator().Run(r.operator, []string{"usage", "--now"}, 0)) {
			return true
		}
	}
	return false
}
