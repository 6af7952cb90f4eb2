package faults

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
)

// adviceWait is how long the operator waits for a removal before reading what the command says.
const adviceWait = 20 * time.Second

func (effects) MetadataReplaced() effect { return effect{begin: replaceMetadata} }

// replaceMetadata has an operator replace metadata hosts, one after the other. None is lost before the cluster can do
// without it, as far as its command says. If the fault has an Arg, the first replacement dies too.
func replaceMetadata(in *Injector, a *Active) bool {
	if in.cluster.OperatorBusy {
		return false
	}
	in.cluster.OperatorBusy = true
	next := slices.DeleteFunc(in.cluster.OfRole(scenario.RoleMetadata),
		func(m *cluster.Member) bool { return m.Presence != cluster.Spare })
	in.Operator.Go("operator of metadata hosts", func() {
		until := func(command ...string) (said string) {
			for {
				end := in.cluster.HostOperator().Run(in.Operator, command, cluster.RemovePatience)
				if cluster.Succeeded(end) {
					return end.Said
				}
				in.cluster.RemoveAsAdvised(in.cluster.HostOperator(), end)
				in.Operator.Sleep(cluster.RetryPause)
			}
		}
		invite := func() *cluster.Member {
			joins := next[0]
			next = next[1:]
			in.join(joins, until(cluster.InviteLine(joins.Spec)...))
			return joins
		}
		for i, lost := range a.Hosts {
			until("host", "may-stop", lost.Spec.Name)
			in.lose(lost)
			joins, gone := invite(), []*cluster.Member{lost}
			if i == 0 && a.Arg > 0 {
				dies := joins
				in.Operator.Go("death of a replacement", func() {
					in.Operator.Sleep(time.Duration(a.Arg) * time.Millisecond)
					in.lose(dies)
				})
				// With an odd Arg, the replacement dies before the operator comes to the removal.
				remove := []string{"host", "remove", lost.Spec.Name, fmt.Sprintf("--wait=%dms", a.Arg)}
				for waits := a.Arg%2 == 1; dies.Presence != cluster.Removed; in.Operator.Sleep(cluster.RetryPause) {
					waits = waits || cluster.Succeeded(in.cluster.HostOperator().Run(in.Operator, remove, cluster.RemovePatience))
				}
				joins, gone = invite(), append(gone, dies)
			}
			for _, m := range gone[1:] { // replicas that move to a dead host wait until it is removed too
				in.cluster.HostOperator().Run(in.Operator, []string{"host", "remove", m.Spec.Name, "--wait=1s"},
					cluster.RemovePatience)
			}
			for _, m := range gone {
				until("host", "remove", m.Spec.Name, "--wait="+adviceWait.String())
			}
			in.World.After(0, func() {
				in.Effective[a.Kind]++
				in.cluster.PublishFrontends()
				in.cluster.Tell([]*cluster.Member{joins}, "operator", fmt.Sprintf("%s has replaced %s", joins.Spec.Name,
					lost.Spec.Name))
			})
		}
		in.World.After(0, func() { in.cluster.OperatorBusy = false })
	})
	return false
}
