package checkers

import (
	"fmt"
	"slices"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
)

// ruleGrowth: a single machine grows to three, or goes on alone if a newcomer is lost before both have kept up.
const ruleGrowth = "growth-ends"

// Growth checks that the growth of a single machine completes, or can be abandoned.
type Growth struct{ harness.Base }

// Check waits for the operator of the growth.
func (c *Growth) Check() error {
	if !slices.Contains(c.Scenario.Kinds(), scenario.Growth) {
		return nil
	}
	c.Checked[ruleGrowth]++
	return c.Await(ruleGrowth, cluster.PlacedTime, func() bool { return !c.Cluster.OperatorBusy }, func() string {
		return fmt.Sprintf("%v after the clients were done, the cluster has neither three machines nor one",
			cluster.PlacedTime)
	})
}
