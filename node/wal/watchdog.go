package wal

import (
	"context"
	"fmt"
	"time"

	"chasqui/node"
)

// ticksPerDeadline is the number of watchdog ticks within Config.WriteDeadline.
const ticksPerDeadline = 8

// checkDeadline returns an error if the operation in progress has taken longer than the deadline.
func (w *diskMonitor) checkDeadline() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.operation == "" {
		return nil
	}
	w.ticks++
	if w.ticks <= ticksPerDeadline {
		return nil
	}
	return fmt.Errorf("the disk hangs: %s has taken longer than %v", w.operation, w.journal.cfg.WriteDeadline)
}

// watchdog terminates the host when a disk operation takes longer than Config.WriteDeadline. Without it a leader with a
// hung disk keeps sending heartbeats, and no other member can take over (hashicorp/raft #503, #614).
//
// It counts ticks instead of comparing times. A host that was paused for a minute sees one tick, and does not mistake
// the pause for a hung disk.
func watchdog(ctx context.Context, j *Journal, watches ...*diskMonitor) {
	interval := max(j.cfg.WriteDeadline/ticksPerDeadline, time.Millisecond)
	timer := j.host.Clock.NewTimer(node.UntilAligned(j.host.Clock, interval))
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
		case <-ctx.Done():
			return
		}
		for _, w := range watches {
			if err := w.checkDeadline(); err != nil {
				j.poison(err)
				return
			}
		}
		timer.Reset(node.UntilAligned(j.host.Clock, interval))
	}
}
