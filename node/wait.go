package node

import (
	"context"
	"time"
)

// UntilAligned returns how long periodic work with an interval must wait: until the next multiple of the interval by
// the wall clock, or the one after it if that is less than half an interval away. So all periodic work of a process is
// due at the same moments. A process that wakes up for all of it at once spends half as much on an idle cluster as one
// that wakes up for each part.
func UntilAligned(clock Clock, interval time.Duration) time.Duration {
	wait := interval - time.Duration(clock.Now().UnixNano())%interval
	if wait < interval/2 {
		wait += interval
	}
	return wait
}

// WaitAligned waits as long as UntilAligned says, or until ctx ends; it then returns ctx's error.
func WaitAligned(ctx context.Context, clock Clock, interval time.Duration) error {
	return Wait(ctx, clock, UntilAligned(clock, interval))
}

// Since returns the time elapsed on clock since start.
func Since(clock Clock, start time.Time) time.Duration { return clock.Now().Sub(start) }

// Wait blocks for d on clock, or until ctx ends; it then returns ctx's error.
func Wait(ctx context.Context, clock Clock, d time.Duration) error {
	timer := clock.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
