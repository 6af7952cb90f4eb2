package bulkhead

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"chasqui/node"
)

const (
	// turnBytes is the size of the large requests that have a turn at the same time, for each core.
	turnBytes = 1 << 20
	// A request that waits for a slow or dead slot loses its turn after turnFactor times the fastest recent request.
	turnFactor, turnMin, turnMax = 8, 50 * time.Millisecond, time.Second
	// TurnWaitMax is below the timeouts of SDKs.
	TurnWaitMax = 20 * time.Second
)

// cores follows the limit of a container. It is read at the start, because an idle process lowers GOMAXPROCS.
var cores = max(2, runtime.GOMAXPROCS(0))

// Turnstile lets large requests take turns. To verify and encrypt a MiB takes some 10 ms of processor time. Behind
// hundreds of such requests, small requests and raft's heartbeats would wait for seconds.
//
// Addresses get equal shares, then the access keys of an address, and then the queues of a key. The key is not verified
// yet, so many keys gain nothing against other addresses.
type Turnstile struct {
	bytes fairQueue
	// turn is the longest turn. It falls at once with a fast request, and at most doubles with a slow one.
	turn atomic.Int64
}

// NewTurnstile returns a Turnstile. Its caller must limit the memory of the requests that wait.
func NewTurnstile(clock node.Clock) *Turnstile { return NewTurnstileFor(clock, turnBytes*cores) }

// NewTurnstileFor returns a Turnstile at which requests with so many bytes have their turn at the same time.
func NewTurnstileFor(clock node.Clock, bytes int) *Turnstile {
	t := &Turnstile{bytes: fairQueue{clock: clock, capacity: bytes, flowMax: math.MaxInt}}
	t.turn.Store(int64(turnMax))
	return t
}

// Pass waits for the turn of a request, which lasts until ctx ends. It calls names only for a large request. The error
// is ErrFull, or that of ctx.
func (t *Turnstile) Pass(ctx context.Context, bytes int, names func() (address, key, queue string)) error {
	if bytes <= smallCallBytes {
		return nil
	}
	address, key, queue := names()
	waiting, cancel := context.WithTimeoutCause(ctx, TurnWaitMax, ErrFull)
	defer cancel()
	granted, err := t.bytes.acquire(waiting, func() int { return bytes }, address, key, queue)
	if err != nil {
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
		t.bytes.release(granted)
	})
	return nil
}
