package sim

import (
	"fmt"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

const (
	// eventsMax bounds what happens in the world (packets, disk operations, outputs, boots) in one interval. In a hundred
	// sound seeds no second had more than some 7,000, and programs that try again without a pause make many times that. So
	// do consumers that empty a backlog, and there may be eventsPerDone more for each thing that clients get done.
	eventsMax     = 25_000
	eventsPerDone = 50
	trafficTime   = time.Second
)

// monitorEventRate looks at every second of the run how much has happened in it.
func (r *run) monitorEventRate() {
	// A host that starts reads each entry of its logs, so these reads grow with the length of the run.
	events := func() uint64 { return r.world.Trace().Count() - r.world.StartupReads() }
	last, before, calls := events(), r.recorder.Done(), uint64(0)
	var look func()
	look = func() {
		now := events()
		done := r.recorder.Done()
		most := uint64(eventsMax*max(1, r.scenario.Topology.Cells) + eventsPerDone*(done-before))
		r.checked[outcome.RuleStorm]++
		if now-last > most && !r.eventStormReported {
			r.eventStormReported = true // told once
			r.reportViolation(outcome.RuleStorm, fmt.Sprintf("%d events in the second before %v; %d are plenty", now-last,
				r.world.Now(), most))
		}
		last, before = now, done
		all := uint64(0)
		for _, m := range r.members {
			if m.spec.Role == scenario.RoleFrontend {
				all += m.host.Calls()
			}
		}
		r.result.Calls, calls = append(r.result.Calls, all-calls), all
		r.world.After(trafficTime, look)
	}
	r.world.After(trafficTime, look)
}
