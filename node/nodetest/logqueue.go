package nodetest

import (
	"context"
	"errors"
	"sync/atomic"
)

// LogQueue is a node.LogQueue that a test can stall. The zero value works.
type LogQueue struct{ Stalled atomic.Bool }

// Confirm implements node.LogQueue.
func (q *LogQueue) Confirm(_ context.Context, log func()) error {
	_, err := q.Health()
	if err == nil {
		log()
	}
	return err
}

// Health implements node.LogQueue.
func (q *LogQueue) Health() (dropped uint64, trouble error) {
	if q.Stalled.Load() {
		trouble = errors.New("the test has stalled the log")
	}
	return 0, trouble
}
