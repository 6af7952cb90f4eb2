package bulkhead

import (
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

	mu       sync.Mutex // guards the fields below
	capacity int
	taken    int // may be above places after a Resize
	// waiting has each request that waits for a permit, the oldest first, and at most waitingMax.
	waiting    []chan struct{}
	waitingMax int
	// lastCancel is when a client did not wait any longer. Such clients need the last comer to be served first: the
	// requests before it have less time left, and would all be answered too late. All others need their turn.
	lastCancel time.Time
}

// NewPool returns a pool with the given number of permits. As many requests can wait for one, for up to 100 ms.
func NewPool(clock node.Clock, places int) *Pool {
	return &Pool{clock: clock, timeout: acquireTimeout, capacity: places, waitingMax: places}
}

// newSlotPool returns a pool for which any number of requests may wait. Slots.SetCapacityFunc bounds them.
func newSlotPool(clock node.Clock, capacity int) *Pool {
	return &Pool{clock: clock, timeout: slotAcquireTimeout, capacity: capacity, waitingMax: math.MaxInt}
}

// Acquire takes a permit, or waits for one. After nil the caller must call Release. The error is ErrFull, or that of
// ctx.
func (p *Pool) Acquire(ctx context.Context) error {
	granted, err := p.tryAcquire()
	if granted == nil {
		return err
	}
	timer := p.clock.NewTimer(p.timeout)
	defer timer.Stop()
	select {
	case <-granted:
		return nil
	case <-timer.C():
		err = ErrFull
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiting, granted)
	if at < 0 {
		return nil // it got its permit at the last moment
	}
	p.waiting = slices.Delete(p.waiting, at, at+1)
	if errors.Is(err, context.Canceled) {
		p.lastCancel = p.clock.Now()
	}
	return err
}

// tryAcquire takes a permit, or returns a channel that is closed when the permit is taken.
func (p *Pool) tryAcquire() (granted chan struct{}, err error) {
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
	hurry := hurries(p.clock, p.lastCancel)
	for len(p.waiting) > 0 && p.taken < p.capacity {
		next := 0
		if hurry {
			next = len(p.waiting) - 1
		}
		p.taken++
		close(p.waiting[next])
		p.waiting = slices.Delete(p.waiting, next, next+1)
	}
}

// hurries reports whether the last comer is served first.
func hurries(clock node.Clock, lastCancel time.Time) bool {
	return !lastCancel.IsZero() && node.Since(clock, lastCancel) < lifoPeriod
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
