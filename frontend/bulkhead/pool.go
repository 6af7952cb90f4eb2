package bulkhead

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/metrics"
)

const (
	// acquireTimeout is how long a request waits for a permit.
	acquireTimeout = 100 * time.Millisecond
	// lifoPeriod is how long a pool serves the last comer first after a client has hung up.
	lifoPeriod = 10 * time.Second
)

// ErrFull means that a pool had no permit in time. Nothing was done.
var ErrFull = errors.New("too many requests wait for the same part of the system")

// Pool is a number of permits for requests. Its methods may be called concurrently.
type Pool struct {
	clock   node.Clock
	timeout time.Duration
	inOrder bool // lastCancel does not count

	mu       sync.Mutex // guards the fields below
	capacity int
	taken    int // may be above places after a Resize
	// waiting has each request that waits for a permit, the oldest first, and at most waitingMax.
	waiting    []*waiter
	waitingMax int
	// lastCancel is when a client did not wait any longer. Such clients need the last comer to be served first: the
	// requests before it have less time left, and would all be answered too late. All others need their turn.
	lastCancel time.Time
}

// NewPool returns a pool with the given number of permits. As many requests can wait for one, for up to 100 ms.
func NewPool(clock node.Clock, places int) *Pool {
	return &Pool{clock: clock, timeout: acquireTimeout, capacity: places, waitingMax: places}
}

// Acquire takes a permit, or waits for one. After nil the caller must call Release. The error is ErrFull, or that of
// ctx.
func (p *Pool) Acquire(ctx context.Context) error {
	_, err := p.acquire(ctx, func() int { return 1 })
	return err
}

// waiter is a request that waits for permits.
type waiter struct {
	wanted func() int
	// granted is closed when taken is set.
	granted chan struct{}
	taken   int
}

// acquire waits until a permit is free, and then takes as many as wanted returns. They may exceed the capacity.
func (p *Pool) acquire(ctx context.Context, wanted func() int) (taken int, err error) {
	taken, w, err := p.tryAcquire(wanted)
	if w == nil {
		return taken, err
	}
	timer := p.clock.NewTimer(p.timeout)
	defer timer.Stop()
	select {
	case <-w.granted:
		return w.taken, nil
	case <-timer.C():
		err = ErrFull
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiting, w)
	if at < 0 {
		return w.taken, nil // it got its permits at the last moment
	}
	p.waiting = slices.Delete(p.waiting, at, at+1)
	if errors.Is(err, context.Canceled) {
		p.lastCancel = p.clock.Now()
	}
	return 0, err
}

// tryAcquire takes permits, or returns a waiter.
func (p *Pool) tryAcquire(wanted func() int) (taken int, w *waiter, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.taken < p.capacity:
		taken = wanted()
		p.taken += taken
		return taken, nil, nil
	case len(p.waiting) >= p.waitingMax:
		return 0, nil, ErrFull
	}
	w = &waiter{wanted: wanted, granted: make(chan struct{})}
	p.waiting = append(p.waiting, w)
	return 0, w, nil
}

// Release gives a permit back.
func (p *Pool) Release() { p.release(1) }

func (p *Pool) release(permits int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken -= permits
	p.wakeWaiters()
}

// recordCancel notes that a client did not wait for the end of its request.
func (p *Pool) recordCancel() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastCancel = p.clock.Now()
}

// Resize changes the number of permits. If there are fewer than before, permits that are held stay valid.
func (p *Pool) Resize(places int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.capacity = places
	p.wakeWaiters()
}

// wakeWaiters gives free permits to requests that wait. The caller holds p.mu.
func (p *Pool) wakeWaiters() {
	if len(p.waiting) == 0 {
		return
	}
	hurry := !p.inOrder && !p.lastCancel.IsZero() && p.clock.Now().Sub(p.lastCancel) < lifoPeriod
	for len(p.waiting) > 0 && p.taken < p.capacity {
		next := 0
		if hurry {
			next = len(p.waiting) - 1
		}
		w := p.waiting[next]
		w.taken = w.wanted()
		p.taken += w.taken
		close(w.granted)
		p.waiting = slices.Delete(p.waiting, next, next+1)
	}
}

// Metrics adds the permits of the pool to a page. target says what the requests wait for.
func (p *Pool) Metrics(page *metrics.Page, target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	page.Add("chasqui_bulkhead_used", float64(p.taken), target)
	page.Add("chasqui_bulkhead_limit", float64(p.capacity), target)
}

const (
	// latencyTarget is how long a call to a slot may take, including queueing. Without such a bound, a slot
	// that gets more than it can do works only on calls whose clients are about to give up. It is longer than a slot with
	// slow disks needs: that one executes all commands that wait at once, so fewer permits would not make it faster.
	latencyTarget = time.Second
	// fastCall is the time below which a slot gets more permits.
	fastCall = 750 * time.Millisecond
	// queueTime is how long calls should take when there were too many.
	queueTime = 500 * time.Millisecond
	// slotPermitsMin is left for a slot that answers nothing, to notice when it does again.
	slotPermitsMin = 32
	// rateWindow is the time over which the answers of a slot are counted.
	rateWindow = time.Second
)

// adaptiveLimit finds how many calls can be in flight to a slot. It is safe for concurrent use.
//
// When calls become slow, the slot gets as many permits as it has answered calls in queueTime. While they are fast,
// each answer adds a permit.
type adaptiveLimit struct {
	mu      sync.Mutex // guards the fields below
	permits int
	// responses came since began. perSecond is their rate in the window before.
	responses int
	began     time.Time
	perSecond float64
}

func newAdaptiveLimit(now time.Time) *adaptiveLimit {
	return &adaptiveLimit{permits: slotPermitsMax, began: now}
}

// update takes the end of a call into account, and returns the number of permits from now on.
func (p *adaptiveLimit) update(now time.Time, took time.Duration, answered bool) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if answered {
		p.responses++
	}
	if passed := now.Sub(p.began); passed >= rateWindow {
		p.perSecond, p.responses, p.began = float64(p.responses)/passed.Seconds(), 0, now
	}
	switch {
	case took > latencyTarget:
		enough := max(p.perSecond, float64(p.responses)) * queueTime.Seconds()
		p.permits = min(p.permits, max(slotPermitsMin, int(enough)))
	case answered && took < fastCall:
		p.permits = min(slotPermitsMax, p.permits+1)
	}
	return p.permits
}
