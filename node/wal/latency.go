package wal

import (
	"slices"
	"time"

	"chasqui/node"
)

// recentOperations is how many operations a diskMonitor remembers. At most two writes lie between two syncs.
const recentOperations = 3

// Latency returns how slow the disk is: the longest of the writer's latest operations, the one in progress included.
func (j *Journal) Latency() time.Duration {
	w := j.writerWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := slices.Max(w.recent[:])
	if w.operation != "" {
		longest = max(longest, node.Since(j.host.Clock, w.began))
	}
	return longest
}

// Measure makes the journal write and sync its watermark again, so that Latency describes the present. The journal
// skips that if it has written a frame since the previous call. Measure does not wait for the disk.
func (j *Journal) Measure() {
	select {
	case j.measure <- struct{}{}:
	default: // the writer is busy, which measures the disk too
	}
}

// Dir returns the folder of the journal.
func (j *Journal) Dir() string { return j.dir }
