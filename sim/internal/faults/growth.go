package faults

import (
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

const (
	// loneNewcomerTime is how long one newcomer outlives the other: long enough for a vote that it must not get.
	loneNewcomerTime = 15 * time.Second
	// growthPause is the time between two looks at the status.
	growthPause = 4 * time.Second
)

func (effects) Growth() effect { return effect{begin: grow} }

// grow has an operator follow "Grow to three" in docs/cluster.md. The operator stays busy until the status says that a
// loss is survived, or until both newcomers are removed.
func grow(in *Injector, a *Active) bool {
	c := in.cluster
	newcomers := c.OfRole(scenario.RoleServe)[1:]
	if c.OperatorBusy || newcomers[0].Presence != cluster.Spare {
		return false
	}
	c.OperatorBusy = true
	in.Operator.Go("operator of the growth", func() {
		for _, m := range newcomers {
			in.join(m, in.insist("host", "invite", m.Spec.Name, "--role=all"))
		}
		want := `"any_host": true`
		if a.Arg > 0 {
			in.abandon(newcomers, time.Duration(a.Arg)*time.Millisecond)
			want = "has one copy of its data"
		}
		for !strings.Contains(c.HostOperator().Status(), want) {
			in.Operator.Sleep(growthPause)
		}
		in.World.After(0, func() {
			c.OperatorBusy = false
			in.Effective[a.Kind]++
			c.PublishFrontends()
			c.Tell(newcomers, "operator", "the growth has ended")
		})
	})
	return false
}

// abandon destroys the second newcomer after a time, and later the first. Then the operator removes both.
func (in *Injector) abandon(newcomers []*cluster.Member, after time.Duration) {
	for _, m := range []*cluster.Member{newcomers[1], newcomers[0]} {
		in.Operator.Sleep(after)
		in.lose(m)
		after = loneNewcomerTime
	}
	for _, m := range newcomers {
		in.insist("host", "remove", m.Spec.Name, "--wait="+adviceWait.String())
	}
}

// join starts a new machine with the token in the output of its invitation. Like lose, it is for an operator's thread.
func (in *Injector) join(m *cluster.Member, invitation string) {
	in.World.After(0, func() {
		m.Token, m.Presence = cluster.TokenIn(invitation), cluster.Present
		in.cluster.BootAfter(m, 0)
	})
}

// lose destroys a machine.
func (in *Injector) lose(m *cluster.Member) {
	in.World.After(0, func() {
		m.Presence, m.Removing = cluster.Removed, true
		m.Host.Crash(world.CrashPower)
	})
}

// insist repeats a command of the operator of hosts until it succeeds, and returns its output.
func (in *Injector) insist(command ...string) string {
	for {
		if end := in.cluster.HostOperator().Run(in.Operator, command, cluster.RemovePatience); cluster.Succeeded(end) {
			return end.Said
		}
		in.Operator.Sleep(cluster.RetryPause)
	}
}
