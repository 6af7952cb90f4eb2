package workloads

import (
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
)

const (
	transitName = "transit"
	// transitPause is the time between two moves, and between two looks at whether a backup has begun.
	transitPause = 40 * time.Millisecond
)

// transit moves the messages of a FIFO queue one by one while an operator makes a backup. The backup then has messages
// in transit, and its restore must put them after those that had arrived. It has the requests and the final check of
// the workload "takes", and runs in the seeds that have both takes and backups.
type transit struct{ *takes }

func newTransit(b harness.Base) harness.Workload {
	if b.Scenario.BackupEvery == 0 || !slices.Contains(b.Scenario.Workloads, takesName) {
		return b
	}
	return &transit{&takes{Base: b, random: b.World.Stream(transitName),
		from: cluster.TakesPrefix + "transit-from.fifo", to: cluster.TakesPrefix + "transit-to.fifo"}}
}

// Start works for as long as hosts fail.
func (w *transit) Start() {
	w.working = true
	w.Go(ruleTaken, transitName, func() {
		defer func() { w.working = false }()
		w.createQueues()
		for !w.Healed && w.sent < takesSentMax {
			w.sendRound()
			w.moveRound(w.scanWaiting())
		}
	})
}

// moveRound moves the first messages at once, so that each group has some in the target, and the others during backups.
func (w *transit) moveRound(pending []scannedMessage) {
	const early = 2 // one for each group
	for count := min(early, len(pending)); len(pending) > 0 && !w.Healed; count = 1 {
		w.take(map[string]any{"action": "move", "to": w.to}, pending[:count], moved)
		pending = pending[count:]
		for w.Operator.Sleep(transitPause); !w.BackingUp && !w.Healed; {
			w.Operator.Sleep(transitPause)
		}
	}
}
