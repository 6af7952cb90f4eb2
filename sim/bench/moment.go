package bench

import (
	"fmt"
	"os"
	"time"

	"chasqui/node/real"
)

// moment is a point of the measuring: the processor time that this process has used so far, and the time.
type moment struct {
	cpu  time.Duration
	wall time.Time
}

func now() moment { return moment{cpu: real.ProcessorTime(), wall: time.Now()} }

// residentBytes is the memory that this process has in use, or 0 where there is no /proc.
func residentBytes() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, resident int64
	if _, err := fmt.Sscan(string(text), &size, &resident); err != nil {
		return 0
	}
	return resident * int64(os.Getpagesize())
}
