package workloads

import (
	"fmt"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// ruleOldCopy: a machine that comes back with its disk from before the growth to three machines exits when it meets the
// other two, and does not start again. Otherwise it would serve old data beside its cluster.
const ruleOldCopy = "old-copy-stops"

// oldCopyPatience is how long the old copy may run.
const oldCopyPatience = 30 * time.Second

// oldCopy ends a run by giving the first machine the disk that it had when it was alone.
type oldCopy struct {
	harness.Base
	image *disk.Image // nil if the machine was never ready before the growth began
	// starts counts the processes that have accepted the old copy, and rejections those that have exited because of it.
	starts, rejections int
}

func (named) OldCopy(b harness.Base) harness.Workload { return &oldCopy{Base: b} }

// Attach copies the disk when the machine is ready.
func (w *oldCopy) Attach() {
	w.Cluster.Hooks.Announced = append(w.Cluster.Hooks.Announced, func(m *cluster.Member) {
		isAlone := !w.Cluster.OperatorBusy && w.Cluster.OfRole(scenario.RoleServe)[1].Presence == cluster.Spare
		if isAlone {
			w.image = m.Disk.Image()
		}
	})
}

// Finale starts the old copy until it was rejected twice, and leaves the machine switched off.
func (w *oldCopy) Finale() error {
	c := w.Cluster
	hasGrown := len(c.Present(scenario.RoleServe)) == 3
	if w.image == nil || !hasGrown || !w.Clients.Drained() || len(w.Result.Violations) > 0 {
		return nil
	}
	first := c.OfRole(scenario.RoleServe)[0]
	defer c.BeginDisturbance()()
	// The old copy elects itself before it exits, which the checkers of Raft must not see.
	c.Hooks.Hide = func(m *cluster.Member, fields map[string]string) bool {
		if m == first && fields["msg"] == "the machine is starting" {
			w.starts++
		}
		return m == first
	}
	c.Hooks.ExpectsRefusal = func(m *cluster.Member) bool {
		if m == first {
			w.rejections++
		}
		return m == first
	}
	c.Tell([]*cluster.Member{first}, "operator", first.Spec.Name+" gets its disk from before the growth")
	first.Host.Crash(world.CrashPower) // the supervisor starts it again
	first.Disk.Restore(w.image)
	c.RecountCopies(first, outcome.OnDisk)

	w.Checked[ruleOldCopy]++
	err := w.Await(ruleOldCopy, oldCopyPatience, func() bool { return w.rejections == 2 }, func() string {
		return fmt.Sprintf("%s still runs on its disk from before the growth after %v", first.Spec.Name, oldCopyPatience)
	})
	if w.starts > 1 {
		w.Violate(ruleOldCopy, first.Spec.Name+" starts again on a disk that it has found to be outdated")
	}
	first.Holds++
	return err
}
