package bulkhead

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/metrics"
)

const (
	// acquireTimeout is how long a request waits for a permit of a pool from NewPool.
	acquireTimeout = 100 * time.Millisecond
	// lifoPeriod is how long a pool serves its newest request first after a client has cancelled a request.
	lifoPeriod = 10 * time.Second
)

// ErrFull means that a request was rejected because no capacity became free in time. The request was not executed.
var ErrFull = errors.New("too many requests are waiting for the same component")

// Pool is a semaphore that limits the concurrent requests to one part of the cluster. A request that finds no free
// permit waits for a limited time. Waiting requests are normally served in FIFO order, and in LIFO order under overload
// (see useLIFO). The methods may be called concurrently.
type Pool struct {
	clock   node.Clock
	timeout time.Duration // how long a request waits for a permit

	mu       sync.Mutex // guards the fields below
	capacity int        // number of permits
	taken    int        // permits in use; may exceed capacity after Resize
	// waiting has a channel for each waiting request, the oldest first, and at most waitingMax. Closing a channel grants a
	// permit to its request.
	waiting    []chan struct{}
	waitingMax int
	// lastCancel is when a client last cancelled a request instead of waiting for it.
	lastCancel time.Time
}

// NewPool returns a pool with the given number of permits. The same number of requests can wait for a permit, each for
// up to 100 ms.
func NewPool(clock node.Clock, permits int) *Pool {
	return &Pool{clock: clock, timeout: acquireTimeout, capacity: permits, waitingMax: permits}
}

// newSlotPool returns the pool for the calls to one slot (a Raft group of backend hosts). The pool does not limit the
// number of waiting requests, because Slots does that itself (see Slots.SetCapacityFunc).
func newSlotPool(clock node.Clock, capacity int) *Pool {
	return &Pool{clock: clock, timeout: slotAcquireTimeout, capacity: capacity, waitingMax: math.MaxInt}
}

// Acquire takes a permit, and waits for one if necessary. If it returns nil, the caller must call Release. It returns
// ErrFull if too many requests are waiting or the wait times out, and the cause of ctx if that is done first.
func (p *Pool) Acquire(ctx context.Context) error {
	granted, err := p.acquireOrEnqueue()
	if granted == nil { // the request has its permit, or was rejected
		return err
	}
	if node.WaitFor(ctx, p.clock, granted, p.timeout) {
		return nil
	}
	err = cmp.Or(context.Cause(ctx), ErrFull)

	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiting, granted)
	if at < 0 {
		return nil // the permit was granted just as the wait ended
	}
	p.waiting = slices.Delete(p.waiting, at, at+1)
	if errors.Is(err, context.Canceled) {
		p.lastCancel = p.clock.Now()
	}
	return err
}

// acquireOrEnqueue takes a free permit and returns a nil channel. If no permit is free, it enqueues the request, and
// returns a channel that is closed once the request has a permit. It returns ErrFull if the queue is full.
func (p *Pool) acquireOrEnqueue() (granted chan struct{}, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.taken < p.capacity:
		p.taken++
		return nil, nil
	case len(p.waiting) >= p.waitingMax:
		return nil, ErrFull
	}
	granted = make(chan struct{})
	p.waiting = append(p.waiting, granted)
	return granted, nil
}

// Release gives a permit back.
func (p *Pool) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken--
	p.wakeWaiters()
}

// recordCancel records that a client has cancelled a request that already had its permit. This switches the pool to
// LIFO order.
func (p *Pool) recordCancel() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastCancel = p.clock.Now()
}

// Resize changes the number of permits. If the number shrinks, the permits in use stay valid.
func (p *Pool) Resize(permits int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.capacity = permits
	p.wakeWaiters()
}

// wakeWaiters gives free permits to requests that wait. The caller holds p.mu.
func (p *Pool) wakeWaiters() {
	if len(p.waiting) == 0 {
		return
	}
	lifo := useLIFO(p.clock, p.lastCancel)
	for len(p.waiting) > 0 && p.taken < p.capacity {
		next := 0
		if lifo {
			next = len(p.waiting) - 1
		}
		p.taken++
		close(p.waiting[next])
		p.waiting = slices.Delete(p.waiting, next, next+1)
	}
}

// useLIFO reports whether the newest waiting request is served first, given the time of the latest cancellation.
//
// Cancellations show that requests wait longer than their clients are willing to. In FIFO order, every request would
// then get its response too late. In LIFO order, at least the newest requests succeed. If no client cancels, FIFO is
// better, because it starves nobody.
func useLIFO(clock node.Clock, lastCancel time.Time) bool {
	return !lastCancel.IsZero() && node.Since(clock, lastCancel) < lifoPeriod
}

// Metrics adds the number of used permits and the limit to page. target is the metric label, and names the part of the
// cluster that the pool protects.
func (p *Pool) Metrics(page *metrics.Page, target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	page.Add("chasqui_bulkhead_used", float64(p.taken), target)
	page.Add("chasqui_bulkhead_limit", float64(p.capacity), target)
}
