package checkers

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
)

// ruleReady: when no fault is left, each host becomes ready within readyWithin. Clients do not notice a single host
// that never comes back, but the next failure would stop them.
const ruleReady, readyWithin = "hosts-ready", time.Minute

// Ready checks that all hosts become ready.
type Ready struct{ harness.Base }

// Check asks each host, unless its removal has begun or its disk may be damaged.
func (c *Ready) Check() error {
	if !c.Clients.Drained() || c.Cluster.Versions.OpensRelease() {
		return nil
	}
	ails := func(m *cluster.Member) bool {
		return len(c.Faults.Active) > 0 || m.Removing || m.Harm == cluster.Damaged
	}
	hosts := slices.DeleteFunc(c.Cluster.Servers(), (*cluster.Member).Off)
	if slices.ContainsFunc(hosts, ails) {
		c.Excuse(outcome.BrokenHosts, c.World.Now(), outcome.Never, false)
	}
	if hosts = slices.DeleteFunc(hosts, ails); len(hosts) == 0 {
		return nil
	}
	var last error
	c.Operator.Go("ready", func() {
		for until := c.Operator.Now() + readyWithin; len(hosts) > 0 && c.Operator.Now() < until; {
			if _, last = c.Cluster.AskAdmin(hosts[0], "/readyz"); last != nil {
				c.Operator.Sleep(time.Second)
				continue
			}
			c.Checked[ruleReady]++
			hosts = hosts[1:]
		}
	})
	return c.Await(ruleReady, readyWithin, func() bool { return len(hosts) == 0 }, func() string {
		return fmt.Sprintf("%s is not ready %v after the clients were done: %v", hosts[0].Spec.Name,
			readyWithin, last)
	})
}
