package checkers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
)

// ruleMetadata: metadata hosts whose machines are gone, with their names and addresses, are replaced within
// replacedTime. Afterwards the other hosts find the new hosts, although their command lines still name the old hosts.
const ruleMetadata = "metadata-replaced"

// replacedTime is how long the replacement of all metadata hosts may go on after the faults have ended.
const replacedTime = 3 * time.Minute

// metadataAccount is the first account that the operator tries to make.
const metadataAccount = 300_000_000_000

// MetadataHosts checks that a replacement of metadata hosts completes.
type MetadataHosts struct{ harness.Base }

// Check waits until the metadata hosts are replaced, most of them agree to a change, and their leader
// misses no backend host.
func (c *MetadataHosts) Check() error {
	if !slices.Contains(c.Scenario.Kinds(), scenario.MetadataReplaced) {
		return nil
	}
	c.Checked[ruleMetadata]++
	missing := "no operator has looked"
	c.Operator.Go("look after the replacement", func() {
		for attempt := 0; missing != ""; attempt++ {
			c.Operator.Sleep(placementInterval)
			if c.Cluster.OperatorBusy {
				missing = "an operator is still waiting"
				continue
			}
			end := c.Cluster.HostOperator().Run(c.Operator, []string{"account", "create", fmt.Sprint(metadataAccount + attempt)},
				0)
			status, ok := cluster.ReadPlacement(c.Cluster.HostOperator().Status())
			switch {
			case !cluster.Succeeded(end):
				missing = "operators cannot change anything"
			case !ok:
				missing = "the status has no slots"
			default:
				missing = strings.Join(status.Placement, "; ")
			}
		}
	})
	return c.Await(ruleMetadata, replacedTime, func() bool { return missing == "" }, func() string {
		return fmt.Sprintf("%v after the clients were done, %d metadata hosts were replaced, and %s",
			replacedTime, c.Effective[scenario.MetadataReplaced], missing)
	})
}
