package sim

import (
	"fmt"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// Some runs end with troubles between a healthy cluster and the application. They must not cost a message an attempt:
// see workload/calm.go.

const (
	// portlessTime is how long the frontends have no free ports for connections to the application.
	portlessTime = 4 * time.Second
	// pollPause is the time after which a frontend has asked a source again, or has seen its new key.
	pollPause = 1500 * time.Millisecond
	// calmTime bounds all of it. A source and a push may wait for a minute.
	calmTime = 3 * time.Minute
)

// checkCalm sends messages while the frontends lack ports, and again after the keys of the sources have changed.
func (r *run) checkCalm() error {
	if !r.scenario.Has(scenario.MishapCalm) || !r.workload.Drained() || len(r.result.Violations) > 0 {
		return nil
	}
	if err := r.completeUpgrade(); err != nil { // which would restart hosts meanwhile
		return err
	}
	done := false
	r.operator.Go("calm", func() {
		r.awaitThreads()
		var key func() *workload.Key
		if r.scenario.Topology.Protected {
			key = always(r.createKey(r.operator, time.Hour))
		}
		r.workload.EndPolls()
		r.operator.Sleep(pollPause)
		r.world.After(0, r.exhaustPorts)
		r.operator.Sleep(keyRetry)
		r.workload.SendCalmly(key)
		r.operator.Sleep(portlessTime)
		r.awaitThreads()
		r.workload.EndPolls()
		if r.workload.ChangeSourceKeys(pollPause) {
			r.awaitThreads()
			r.operator.Sleep(pollPause)
			r.workload.SendCalmly(key)
			r.awaitThreads()
			r.workload.EndPolls()
			r.workload.SendBacklogs(pollPause)
			r.awaitThreads()
		}
		r.workload.EndCalm()
		done = true
	})
	err := r.world.Run(r.world.Now()+calmTime, func() bool { return done })
	if r.checked[outcome.RuleDrains]++; err == nil && !done {
		r.reportViolation(outcome.RuleDrains, fmt.Sprintf("messages have not arrived within %v, although the frontends "+
			"lacked ports only for %v: %+v", calmTime, portlessTime, r.workload.Outstanding()))
	}
	return err
}

// awaitThreads waits until the threads of the workload have ended. The caller bounds the time.
func (r *run) awaitThreads() {
	for r.workload.Running() > 0 {
		r.operator.Sleep(consoleLook)
	}
}

// exhaustPorts resets the frontends' connections to the application, and lets new ones fail for portlessTime.
func (r *run) exhaustPorts() {
	frontends, application := r.ofRole(scenario.RoleFrontend), r.ofRole(scenario.RoleApplication)[0].host
	r.addTimelineEvent(frontends, "phase", "the frontends have no ports for connections to the application")
	for _, m := range frontends {
		r.world.ResetConnections(m.host, application, false)
		r.world.ExhaustPorts(m.host, application, true)
		r.world.After(portlessTime, func() { r.world.ExhaustPorts(m.host, application, false) })
	}
}
