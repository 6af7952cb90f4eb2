package workloads

import "chasqui/sim/internal/workloads/shortage"

// pressureEvery is one in how many runs of the workload "replays" end in a shortage of disk space. That ending moves
// more bytes than all clients of a small seed.
const pressureEvery = 2

// Finale lets the kept messages of another queue run short of disk space.
func (w *replays) Finale() error {
	if w.World.Stream("kept-pressure").IntN(pressureEvery) > 0 || len(w.Result.Violations) > 0 {
		return nil
	}
	return shortage.PressKept(w.Base)
}
