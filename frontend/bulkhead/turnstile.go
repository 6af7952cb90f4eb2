package bulkhead

import (
	"context"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

const (
	// turnBytes is the size of the large requests that have a turn at the same time, for each core.
	turnBytes = 1 << 20
	// A request that waits for a slow or dead slot loses its turn after turnFactor times the fastest recent request.
	turnFactor, turnMin, turnMax = 8, 50 * time.Millisecond, time.Second
	// turnWaitMax is below the timeouts of SDKs.
	turnWaitMax = 20 * time.Second
)

// cores follows the limit of a container. It is read at the start, because an idle process lowers GOMAXPROCS.
var cores = max(2, runtime.GOMAXPROCS(0))

// Turnstile lets large requests take turns. To verify and encrypt a MiB takes some 10 ms of processor time. Behind
// hundreds of such requests, small requests and raft's heartbeats would wait for seconds.
//
// A request passes three lanes: one for its queue, one for its access key, and one for its address. Each lane admits
// only a few requests at a time, so a flood waits in its own lane. The key is not verified yet, so all keys of an
// address share the last lane.
type Turnstile struct {
	bytes *Pool
	// turn is the longest turn. It falls at once with a fast request, and at most doubles with a slow one.
	turn atomic.Int64

	mu    sync.Mutex // guards lanes, and the calls of each
	lanes map[laneName]*lane
}

// laneName names a lane by an address, an access key and a queue. depth says how many of these names are set.
type laneName struct {
	names [3]string
	depth int
}

// NewTurnstile returns a Turnstile. Its caller must limit the memory of the requests that wait.
func NewTurnstile(clock node.Clock) *Turnstile {
	t := &Turnstile{bytes: newTurnPool(clock, turnBytes*cores, true), lanes: map[laneName]*lane{}}
	t.turn.Store(int64(turnMax))
	return t
}

// newTurnPool returns a pool. A shared pool serves in order, because a flood would always be the last comer.
func newTurnPool(clock node.Clock, capacity int, shared bool) *Pool {
	return &Pool{clock: clock, timeout: turnWaitMax, capacity: capacity, waitingMax: math.MaxInt, inOrder: shared}
}

// Pass waits for the turn of a request, which lasts until ctx ends. It calls names only for a large request. The error
// is ErrFull, or that of ctx.
func (t *Turnstile) Pass(ctx context.Context, bytes int, names func() (address, key, queue string)) error {
	if bytes <= smallCallBytes {
		return nil
	}
	address, key, queue := names()
	waiting, cancel := context.WithTimeoutCause(ctx, turnWaitMax, ErrFull)
	defer cancel()
	if err := t.wait(waiting, bytes, []string{address, key, queue}); err != nil {
		return err
	}
	began := t.bytes.clock.Now()
	context.AfterFunc(ctx, func() {
		took := node.Since(t.bytes.clock, began)
		t.turn.Store(int64(max(turnMin, min(turnFactor*took, 2*time.Duration(t.turn.Load()), turnMax))))
	})
	turn, end := context.WithTimeout(ctx, time.Duration(t.turn.Load()))
	context.AfterFunc(turn, func() {
		end()
		t.bytes.release(bytes)
	})
	return nil
}

// wait passes through the lanes, and takes bytes of the pool.
func (t *Turnstile) wait(ctx context.Context, bytes int, names []string) error {
	wanted := func() int { return bytes }
	if len(names) == 0 {
		_, err := t.bytes.acquire(ctx, wanted)
		return err
	}
	var name laneName
	name.depth = copy(name.names[:], names)
	t.mu.Lock()
	own := t.lanes[name]
	if own == nil {
		own = &lane{bytes: newTurnPool(t.bytes.clock, turnBytes, name.depth < len(name.names))}
		t.lanes[name] = own
	}
	own.calls++
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if own.calls--; own.calls == 0 {
			delete(t.lanes, name)
		}
	}()
	if _, err := own.bytes.acquire(ctx, wanted); err != nil {
		return err
	}
	defer own.bytes.release(bytes)
	return t.wait(ctx, bytes, names[:len(names)-1])
}
