package cpu

import (
	"context"
	"runtime"
	"time"

	"chasqui/node/wakeup"
)

// After each cycle of the garbage collector, a goroutine of the runtime sweeps the heap. It is always ready to run, and
// the scheduler looks at the network only when no goroutine is (go.dev/issue/56060). So a process with one thread reads
// no request until the sweep is over, or for 10 ms. This file makes the scheduler look meanwhile.

const (
	// sweepTimePerMiB is more than twice the processor time that a sweep takes, because requests run in between.
	sweepTimePerMiB = 150 * time.Microsecond
	// pollInterval is the time between two looks at the network during a sweep.
	pollInterval = 250 * time.Microsecond
)

// sentinel is among the first objects of a sweep, which begins with those that have pointers and more than 32 KiB.
type sentinel struct {
	_ *byte
	_ [32 << 10]byte
}

// sweeps returns a channel that gets a signal at the beginning of each sweep, until ctx ends.
func sweeps(ctx context.Context) <-chan struct{} {
	began := wakeup.New()
	var swept func(*sentinel)
	swept = func(s *sentinel) {
		began.Notify()
		if ctx.Err() == nil {
			runtime.SetFinalizer(s, swept) // a cleanup would run at the end of the sweep
		}
	}
	runtime.SetFinalizer(new(sentinel), swept)
	return began
}

// pollDuringSweeps looks at the network for about as long as each sweep takes, while the process has one thread.
func pollDuringSweeps(ctx context.Context) {
	needed := func() bool { return ctx.Err() == nil && runtime.GOMAXPROCS(0) == 1 }
	for began := sweeps(ctx); ; {
		select {
		case <-ctx.Done():
			return
		case <-began:
		}
		if !needed() {
			continue
		}
		end := time.Now().Add(time.Duration(pollNetwork()>>20) * sweepTimePerMiB)
		for needed() && time.Now().Before(end) {
			time.Sleep(pollInterval)
			pollNetwork()
		}
	}
}

// pollNetwork wakes the goroutines whose connections are ready, and returns the bytes of the heap. The runtime has no
// function for that, but does it after each stop of the world.
func pollNetwork() (heapBytes uint64) {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapInuse
}
