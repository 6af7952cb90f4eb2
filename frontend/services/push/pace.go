package push

import "time"

const (
	// failuresMax is how many requests in a row may fail before a queue's messages are only probed.
	failuresMax = 20
	// probeInterval is the time between two probes. Without it, a server that is away for long would have the whole
	// backlog received often enough for the dead-letter queue.
	probeInterval = 30 * time.Second
)

// outcome says what a request has shown about the server.
type outcome int

const (
	served  outcome = iota // the server has taken the request, though perhaps not every message of it
	failed                 // the server refuses the request, or cannot be reached
	crowded                // the server has too much to do
)

// String returns the outcome as metrics show it.
func (o outcome) String() string { return [...]string{"served", "failed", "crowded"}[o] }

// pace decides how many requests of a queue may be in flight at a time. It begins with one, adds one for each that is
// served, and halves their number if the server is crowded. The owner guards it.
type pace struct {
	limit    int
	busy     int
	failures int       // in a row
	probed   time.Time // when the last request began
}

// proven reports whether the server has served the last request.
func (p *pace) proven() bool { return p.limit > 0 && p.failures == 0 }

// free returns how many requests may begin, of which at most most may be in flight. If it is none, wait is the time
// until one may begin; it is 0 if another one must end first.
func (p *pace) free(now time.Time, most int) (n int, wait time.Duration) {
	if p.failures < failuresMax {
		return max(0, min(max(1, p.limit), most)-p.busy), 0
	}
	if p.busy > 0 {
		return 0, 0
	}
	if wait = p.probed.Add(probeInterval).Sub(now); wait > 0 {
		return 0, wait
	}
	return 1, 0
}

// begin notes that a request begins.
func (p *pace) begin(now time.Time) {
	p.busy++
	p.probed = now
}

// end notes how a request has ended.
func (p *pace) end(o outcome, most int) {
	p.busy--
	if o == served {
		p.failures, p.limit = 0, min(p.limit+1, most)
		return
	}
	p.failures++
	if o == crowded {
		p.limit /= 2
	}
	if p.failures >= failuresMax {
		p.limit = 0
	}
}
