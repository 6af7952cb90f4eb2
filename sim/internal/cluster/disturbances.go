package cluster

import (
	"math"
	"slices"
	"time"
)

// disturbance is a time in which requests or their answers may get lost.
type disturbance struct{ from, to time.Duration }

// Disturb notes that something fails from now on, for some time.
func (c *Cluster) Disturb(d time.Duration) {
	c.disturbances = append(c.disturbances, disturbance{c.World.Now(), c.World.Now() + d})
}

// BeginDisturbance notes that something fails until end is called.
func (c *Cluster) BeginDisturbance() (end func()) {
	i := len(c.disturbances)
	c.disturbances = append(c.disturbances, disturbance{c.World.Now(), math.MaxInt64})
	return func() { c.disturbances[i].to = c.World.Now() }
}

// Disturbed reports whether anything has failed between two times, as far as they have passed.
func (c *Cluster) Disturbed(from, to time.Duration) bool {
	stops := func(m *Member) bool { return m.StopRequested && m.Host.Running() && m.StopRequestedAt <= to }
	return c.Scenario.Yields || len(c.Scenario.Failpoints) > 0 && from <= c.Scenario.FaultyPhase ||
		slices.ContainsFunc(c.Members, stops) ||
		slices.ContainsFunc(c.disturbances, func(d disturbance) bool { return d.from <= to && from <= d.to })
}

// noteEnd notes the end of a host's program as a disturbance, from the request to stop until the restart.
func (c *Cluster) noteEnd(m *Member) {
	d := disturbance{c.World.Now(), c.World.Now() + RestartAfter}
	if m.StopRequested {
		d.from = m.StopRequestedAt
	}
	c.disturbances = append(c.disturbances, d)
}

// Ailment names a problem that outlasts the faults and that the cluster cannot solve alone, or returns "".
func (c *Cluster) Ailment() string {
	for _, m := range c.Servers() {
		switch {
		case m.Presence == Removed:
		case m.Removing:
			return "the removal of " + m.Spec.Name + " is not finished"
		case m.Harm == Damaged:
			return "the disk of " + m.Spec.Name + " is damaged"
		case c.Scenario.ClockLeapsOn(m.Spec.Name):
			return "the clock of " + m.Spec.Name + " is wrong"
		}
	}
	return ""
}
