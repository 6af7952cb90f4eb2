package bulkhead

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/node"
)

// fairQueue admits a number of bytes at a time. While requests wait, it divides the bytes equally among their flows.
// Flows nest: a flow divides its share among the flows below it. Its methods may be called concurrently.
type fairQueue struct {
	clock node.Clock
	// capacity bounds the admitted bytes, and flowMax those of one innermost flow. The last request may exceed both.
	capacity, flowMax int

	mu   sync.Mutex // guards root and all flows below it
	root flow
}

// flow exists while it has requests that wait or are admitted.
type flow struct {
	name     any
	parent   *flow
	children map[any]*flow
	requests int
	taken    int // bytes that are admitted

	// backlog has the children with waiting requests. The child with the least served bytes is next. A child joins with
	// mostServed, so that it saves no credit while it is idle.
	backlog            []*flow
	served, mostServed int64

	// Only an innermost flow has waiters. lastCancel is as in Pool, and never changes the order of flows: a flood would
	// always be the last comer.
	waiters    []*waiter
	lastCancel time.Time
}

// waiter is a request that waits for bytes.
type waiter struct {
	wanted func() int
	// granted is closed when taken is set.
	granted chan struct{}
	taken   int
}

// grant is the bytes of an admitted request.
type grant struct {
	flow  *flow
	bytes int
}

// acquire waits for the turn of a request, and then takes as many bytes as wanted returns. path names its flow, the
// outermost first, and has the same length in all calls. After nil the caller must call release.
func (q *fairQueue) acquire(ctx context.Context, wanted func() int, path ...any) (grant, error) {
	w := &waiter{wanted: wanted, granted: make(chan struct{})}
	q.mu.Lock()
	own := &q.root
	for _, name := range path {
		own = own.join(name)
	}
	own.waiters = append(own.waiters, w)
	q.admit()
	q.mu.Unlock()
	select {
	case <-w.granted:
		return grant{own, w.taken}, nil
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(own.waiters, w)
	if at < 0 {
		return grant{own, w.taken}, nil // it was admitted at the last moment
	}
	if errors.Is(context.Cause(ctx), context.Canceled) {
		own.lastCancel = q.clock.Now()
	}
	own.dequeue(at)
	own.leave(0)
	return grant{}, context.Cause(ctx)
}

func (q *fairQueue) release(g grant) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.root.taken -= g.bytes
	g.flow.leave(g.bytes)
	q.admit()
}

// admit gives free bytes to waiting requests. The caller holds q.mu.
func (q *fairQueue) admit() {
	for q.root.taken < q.capacity {
		own, at := q.next(&q.root), 0
		if own == nil {
			return
		}
		if hurries(q.clock, own.lastCancel) {
			at = len(own.waiters) - 1
		}
		w := own.waiters[at]
		own.dequeue(at)
		w.taken = w.wanted()
		q.root.taken += w.taken
		for f := own; f.parent != nil; f = f.parent {
			f.taken, f.served = f.taken+w.taken, f.served+int64(w.taken)
			f.parent.mostServed = max(f.parent.mostServed, f.served)
		}
		close(w.granted)
	}
}

// next returns the innermost flow below f whose turn it is, or nil.
func (q *fairQueue) next(f *flow) (innermost *flow) {
	if len(f.waiters) > 0 && f.taken < q.flowMax {
		return f
	}
	var least int64
	for _, child := range f.backlog {
		if innermost != nil && child.served >= least {
			continue
		}
		if found := q.next(child); found != nil {
			innermost, least = found, child.served
		}
	}
	return innermost
}

func (f *flow) waits() bool { return len(f.waiters) > 0 || len(f.backlog) > 0 }

// join counts a waiting request in a child, and returns the child.
func (f *flow) join(name any) *flow {
	child := f.children[name]
	if child == nil {
		if f.children == nil {
			f.children = map[any]*flow{}
		}
		child = &flow{name: name, parent: f}
		f.children[name] = child
	}
	if child.requests++; !child.waits() {
		child.served, f.backlog = f.mostServed, append(f.backlog, child)
	}
	return child
}

// dequeue removes a waiter.
func (f *flow) dequeue(at int) {
	f.waiters = slices.Delete(f.waiters, at, at+1)
	for ; f.parent != nil && !f.waits(); f = f.parent {
		f.parent.backlog = slices.DeleteFunc(f.parent.backlog, func(other *flow) bool { return other == f })
	}
}

// leave ends a request that has taken some bytes.
func (f *flow) leave(bytes int) {
	for ; f.parent != nil; f = f.parent {
		if f.taken, f.requests = f.taken-bytes, f.requests-1; f.requests == 0 {
			delete(f.parent.children, f.name)
		}
	}
}
