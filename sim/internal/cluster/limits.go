package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"chasqui/sim/knobs"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// With Scenario.SmallLimits an account keeps SmallTrail audit records, and a slot keeps its copy of a partition that
// has left for shortKeep.
const SmallTrail, shortKeep = 24, 3 * time.Second

// knobs returns the environment that shrinks limits of the product.
func (c *Cluster) knobs() []string {
	s := c.Scenario
	var env []string
	if slices.Contains(s.Workload.Episodes, workload.EmptyCheck) {
		env = append(env, knobs.EmptyCheckTime.Set(int64(workload.EmptyCheckTime)))
	}
	if s.Topology.Rebalances {
		env = append(env, knobs.HotRate.Set(2), knobs.HotFor.Set(int64(time.Second)),
			knobs.BalanceInterval.Set(int64(2*time.Second)))
	}
	if s.SmallLimits {
		env = append(env, knobs.Heard.Set(int64(len(s.Topology.InCell(scenario.RoleBackend, 0))+1)),
			knobs.ReleasedKeep.Set(int64(shortKeep)))
	}
	if divisor := s.Topology.SpillDivisor; divisor > 0 {
		env = append(env, knobs.SpillDivisor.Set(int64(divisor)))
	}
	if ahead := s.Topology.HeadersAhead; ahead > 0 {
		env = append(env, knobs.HeadersAhead.Set(int64(ahead)))
	}
	if receives := s.Topology.BusyReceives; receives > 0 {
		env = append(env, knobs.BusyReceives.Set(int64(receives)))
	}
	if s.BackupSchedule != nil {
		env = append(env, scheduleKnobs()...)
	}
	if c.ShortensTrail() {
		env = append(env, knobs.Events.Set(SmallTrail))
	}
	return env
}

// memoryVariables returns the settings that keep messages out of a host's memory. A release may not know the flags.
func (c *Cluster) memoryVariables(m *Member) (env []string) {
	t := &c.Scenario.Topology
	open := t.OpenMessages
	if m.NextIsOther && c.Versions.OpensRelease() {
		open = t.AmpleOpenMessages()
	} else if t.MaxMemory > 0 {
		env = append(env, fmt.Sprint("CHASQUI_MAX_MEMORY=", t.MaxMemory))
	}
	if t.OpenMessages > 0 {
		env = append(env, fmt.Sprint("CHASQUI_OPEN_MESSAGES=", open), fmt.Sprint("CHASQUI_RUN_MESSAGES=", t.RunMessages),
			"CHASQUI_OPEN_AHEAD=100ms") // the delays of the workload are a few seconds
	}
	return env
}

// searchesMax is among how many partitions the hosts of a seed may divide their allowance for searches.
const searchesMax = 16

// searchHadRoom reports whether the log says that a stopped search has filled its part of the allowance: a quarter of
// the limit, whatever other queues hold. Releases, low levels and splits have no allowance, and count no headers.
func (c *Cluster) searchHadRoom(fields map[string]string) bool {
	headers, _ := strconv.Atoi(fields["headerBytes"])    // 0 if the field is missing
	resident, _ := strconv.Atoi(fields["residentBytes"]) // the same
	return headers == 0 || resident >= c.Scenario.Topology.MaxMemory<<20/4/searchesMax
}

// ShortensTrail reports whether the oldest audit records go. With shards, no rule can tell which ones are due.
func (c *Cluster) ShortensTrail() bool {
	return c.Scenario.SmallLimits && c.Scenario.Topology.Shards == 0
}
