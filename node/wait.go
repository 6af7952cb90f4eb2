package node

import (
	"context"
	"time"
)

const (
	// phaseDivisor shifts periodic work by a seventh of its interval, which keeps the usual intervals apart.
	phaseDivisor = 7
	// unshiftedInterval and its multiples are not shifted: the history of queues expects samples at multiples of 10 s.
	unshiftedInterval = 10 * time.Second
)

// UntilAligned returns how long periodic work with an interval must wait: until its next turn by the wall clock, or the
// turn after it if that is less than half an interval away. All work with the same interval has the same turns, so a
// process wakes up once for it, which makes an idle cluster cheaper. Other intervals have other turns, because all
// periodic work at once would delay requests by milliseconds.
func UntilAligned(clock Clock, interval time.Duration) time.Duration {
	phase := interval % unshiftedInterval / phaseDivisor
	wait := interval - (time.Duration(clock.Now().UnixNano())-phase)%interval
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

// WaitFor blocks until it receives from event, for at most d, or until ctx ends. It reports whether the event came.
func WaitFor(ctx context.Context, clock Clock, event <-chan struct{}, d time.Duration) bool {
	timer := clock.NewTimer(d)
	defer timer.Stop()
	select {
	case <-event:
		return true
	case <-timer.C():
	case <-ctx.Done():
	}
	return false
}
