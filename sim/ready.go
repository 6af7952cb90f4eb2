package sim

import (
	"fmt"
	"slices"
	"time"
)

// ruleReady: when no fault is left, each host becomes ready within readyWithin. Clients do not notice a single host
// that never comes back, but the next failure would stop them.
const ruleReady, readyWithin = "hosts-ready", time.Minute

// checkReady asks all hosts but those whose removal has begun, and those that may have wrong bytes on their disks.
func (r *run) checkReady() error {
	if !r.workload.Drained() || len(r.active) > 0 || r.opensRelease() {
		return nil
	}
	hosts := slices.DeleteFunc(r.servers(), func(m *member) bool {
		return m.off() || m.removing || m.harm == damaged
	})
	var last error
	r.operator.Go("ready", func() {
		for until := r.operator.Now() + readyWithin; len(hosts) > 0 && r.operator.Now() < until; {
			if _, last = r.askAdmin(hosts[0], "/readyz"); last != nil {
				r.operator.Sleep(time.Second)
				continue
			}
			r.checked[ruleReady]++
			hosts = hosts[1:]
		}
	})
	err := r.world.Run(r.world.Now()+readyWithin, func() bool { return len(hosts) == 0 })
	if err == nil && len(hosts) > 0 {
		r.reportViolation(ruleReady, fmt.Sprintf("%s is not ready %v after the clients were done: %v", hosts[0].spec.Name,
			readyWithin, last))
	}
	return err
}
