package cpu

import (
	"context"
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// GOGC gives garbage a fixed multiple of the live heap. A server makes much garbage and keeps little, so a multiple
// that is fast with a small heap wastes gigabytes with a large one. This file gives garbage a fixed amount instead.

const (
	// The heap may grow by garbageBytes between two collections, or by garbagePercentMin of the live heap if that is
	// more. Half of garbageBytes would cost 4 to 13 % more CPU time.
	garbageBytes      = 32 << 20
	garbagePercentMin = 33
	// garbagePercentMax bounds the growth of a tiny heap. The runtime multiplies its minimum of 4 MiB by it.
	garbagePercentMax = 400
	// Each collection visits all queues, so a host with many of them should collect rarely. Its heap may grow by
	// queueHeapBytes for each queue. That is what remains of the 10 KiB in docs/performance.md after the runtime's
	// overhead. An idle queue leaves more than half of it to garbage.
	queueHeapBytes = 9 << 10
	// While clients use all queues at once, the live heap can exceed that allowance by more than garbageBytes. Garbage
	// then gives up the excess, but at most 1/cutParts of the allowance, and 1/cutParts of its own room.
	cutParts = 3

	// A process is quiet if it allocates less than quietBytes in quietTime. That allows for an idle host of a cluster. A
	// quiet process returns its free memory after each releaseBytes. A busy one would pay for that with page faults.
	quietTime    = 2 * time.Second
	quietBytes   = 4 << 20
	releaseBytes = 8 << 20
	// Returning memory takes a collection, whose cost grows with the live heap. So a large heap waits until the process
	// has allocated 1/releaseParts of it, and has been quiet for another quietTime for each liveBytesPerTick. For each of
	// these it may also exceed quietBytes once, because its periodic tasks allocate more.
	releaseParts     = 4
	liveBytesPerTick = 64 << 20
)

// queueCount is the argument of the latest SetQueueCount. Like the heap, it belongs to the whole process.
var queueCount atomic.Int64

// SetQueueCount tells FitHeap how many queues this process stores.
func SetQueueCount(queues int) { queueCount.Store(int64(queues)) }

// fitHeap sets the room for garbage after each collection, and returns free memory to the operating system after a
// burst, until ctx ends.
func fitHeap(ctx context.Context) {
	ticks := time.NewTicker(quietTime)
	defer ticks.Stop()
	var percent int
	var releases releaser
	for collected := sweeps(ctx); ; {
		select {
		case <-ctx.Done():
			return
		case <-collected:
			next := garbagePercent(readBytes("/gc/heap/live:bytes"), queueCount.Load())
			if change := max(next-percent, percent-next); change > percent/10 { // each change stops the world
				percent = next
				debug.SetGCPercent(percent)
			}
		case <-ticks.C:
			if releases.isDue(readBytes("/gc/heap/allocs:bytes"), readBytes("/gc/heap/live:bytes")) {
				debug.FreeOSMemory()
			}
		}
	}
}

func readBytes(metric string) int64 {
	samples := []metrics.Sample{{Name: metric}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}

// garbagePercent returns the GOGC for a live heap of so many bytes, in a process that stores so many queues.
func garbagePercent(liveBytes, queues int64) int {
	allowance := queues * queueHeapBytes
	room := max(garbageBytes+max(0, allowance-liveBytes), liveBytes*garbagePercentMin/100)
	if excess := liveBytes - allowance - garbageBytes; excess > 0 {
		room -= min(excess, allowance/cutParts, room/cutParts)
	}
	return int(min(math.Round(100*float64(room)/float64(max(1, liveBytes))), garbagePercentMax))
}

// releaser decides when free memory is returned.
type releaser struct {
	atLastTick, atLastRelease int64 // totals of allocated bytes
	quietTicks                int64 // for how many ticks in a row the process has been quiet
	excess                    int64 // what it has allocated beyond quietBytes per tick, and not yet made up for
}

// isDue must be called once per quietTime, with the bytes that the process has allocated since its start.
func (r *releaser) isDue(allocated, liveBytes int64) bool {
	extraTicks := liveBytes / liveBytesPerTick
	r.quietTicks++
	r.excess = max(0, r.excess+allocated-r.atLastTick-quietBytes)
	if r.excess > extraTicks*quietBytes {
		r.quietTicks = 0
		r.excess = 0
	}
	r.atLastTick = allocated
	quiet := r.quietTicks > extraTicks && r.excess == 0
	if !quiet || allocated-r.atLastRelease < max(releaseBytes, liveBytes/releaseParts) {
		return false
	}
	r.atLastRelease = allocated
	return true
}
