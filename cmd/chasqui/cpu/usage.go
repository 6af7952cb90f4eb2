package cpu

import (
	"runtime"
	"sync"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
)

// busyTime is over how much time the use of the processors is averaged.
const busyTime = 10 * time.Second

// Usage measures how much of the machine's processors this process uses. It is safe for concurrent use.
type Usage struct {
	clock node.Clock

	mu    sync.Mutex // guards the fields below
	at    time.Time
	used  time.Duration // until at
	share int
}

// NewUsage starts to measure.
func NewUsage(clock node.Clock) *Usage {
	return &Usage{clock: clock, at: clock.Now(), used: cli.ProcessorTime()}
}

// Percent returns the share of all processors that was used in the last busyTime that is over.
func (u *Usage) Percent() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	if passed := node.Since(u.clock, u.at); passed >= busyTime {
		used := cli.ProcessorTime()
		u.share = min(100, int(100*(used-u.used)/(passed*time.Duration(runtime.NumCPU()))))
		u.at, u.used = u.clock.Now(), used
	}
	return u.share
}
