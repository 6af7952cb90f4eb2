package sim

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/scenario"
)

// growRetry is the pause before an operator repeats a command that has failed or was killed.
const growRetry = time.Second

// addSlots has an operator give each cell more slots. He repeats the command until it succeeds, but not for a cell that
// may be evacuated meanwhile.
func addSlots(r *run, a *activeFault) bool {
	if r.operatorBusy {
		return false
	}
	r.operatorBusy = true
	r.operator.Go("operator of slots", func() {
		t := &r.scenario.Topology
		cells := max(1, t.Cells)
		for cell := range cells {
			leaves := cell == cells-1 && slices.Contains(r.scenario.Kinds(), scenario.CellRemoved)
			for {
				end := r.hostOperator().Run(r.operator, []string{"cell", "grow", scenario.CellName(cell),
					fmt.Sprintf("--slots=%d", t.Slots+int(a.Arg)), "--wait=" + drainPatience.String()}, 2*drainPatience)
				if end.Exited && end.Code == exitStopped || leaves {
					break
				}
				r.upgradeFor(end)
				r.operator.Sleep(growRetry)
			}
		}
		r.world.After(0, func() {
			r.operatorBusy = false
			r.effective[a.Kind]++
			r.addTimelineEvent(nil, "operator", fmt.Sprintf("each cell has %d more slots", a.Arg))
		})
	})
	return false
}
