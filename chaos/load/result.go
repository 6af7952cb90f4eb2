package load

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Result is what a phase of load measured.
type Result struct {
	Name     string
	Messages int // acknowledged
	Requests int // that succeeded
	Errors   int
	Err      error         // the last one
	Elapsed  time.Duration // until the last acknowledgement
	P50      time.Duration // of a request
	P99      time.Duration
	P999     time.Duration
	Slowest  time.Duration
	// Gap is the longest time between two acknowledged requests of any clients.
	Gap time.Duration
}

// PerSecond returns acknowledged messages per second, 0 if there are none.
func (r Result) PerSecond() float64 {
	if r.Messages == 0 {
		return 0
	}
	return float64(r.Messages) / r.Elapsed.Seconds()
}

// String renders the result as one line.
func (r Result) String() string {
	text := fmt.Sprintf("%-34s %7d messages, %6.0f a second, median %7.2f ms, 99 %% %7.2f, 99.9 %% %7.2f, "+
		"slowest %7.2f", r.Name, r.Messages, r.PerSecond(), r.P50.Seconds()*1000, r.P99.Seconds()*1000,
		r.P999.Seconds()*1000, r.Slowest.Seconds()*1000)
	if r.Errors > 0 {
		text += fmt.Sprintf(", %d errors, the last: %v", r.Errors, r.Err)
	}
	return text
}

// recorder gathers the outcomes of all clients of a phase. Its methods may be called concurrently.
type recorder struct {
	start time.Time

	mu        sync.Mutex // guards the fields below
	latencies []time.Duration
	messages  int
	errors    int
	err       error
	last      time.Time
	gap       time.Duration
}

// done counts a request, and returns how many messages were acknowledged so far.
func (r *recorder) done(begin time.Time, messages int) (total int) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latencies = append(r.latencies, now.Sub(begin))
	r.messages += messages
	if !r.last.IsZero() {
		r.gap = max(r.gap, now.Sub(r.last))
	}
	r.last = now
	return r.messages
}

// total returns how many messages were acknowledged so far.
func (r *recorder) total() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.messages
}

func (r *recorder) failed(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errors++
	r.err = err
}

func (r *recorder) result(name string) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.Sort(r.latencies)
	at := func(share float64) time.Duration {
		if len(r.latencies) == 0 {
			return 0
		}
		return r.latencies[min(int(share*float64(len(r.latencies))), len(r.latencies)-1)]
	}
	return Result{
		Name: name, Messages: r.messages, Requests: len(r.latencies), Errors: r.errors, Err: r.err,
		Elapsed: r.last.Sub(r.start), P50: at(0.5), P99: at(0.99), P999: at(0.999), Slowest: at(1), Gap: r.gap,
	}
}
