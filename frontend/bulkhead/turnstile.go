package bulkhead

import (
	"context"
	"math"
	"time"

	"chasqui/node"
)

const (
	// turnstileBytes is the size of the large requests that have a turn at the same time.
	turnstileBytes = 8 << 20
	// turnMax ends the turn of a request that waits for a dead slot.
	turnMax = time.Second
	// turnWaitMax is longer than the turns of all requests that a frontend has room for by default.
	turnWaitMax = 20 * time.Second
)

// Turnstile lets large requests take turns. To verify and encrypt a MiB takes some 10 ms of processor time. Behind
// hundreds of such requests, small requests and raft's heartbeats would wait for seconds.
type Turnstile struct{ bytes Pool }

// NewTurnstile returns a Turnstile. Its caller must limit the memory of the requests that wait.
func NewTurnstile(clock node.Clock) *Turnstile {
	return &Turnstile{Pool{clock: clock, timeout: turnWaitMax, capacity: turnstileBytes, waitingMax: math.MaxInt}}
}

// Pass waits for the turn of a request, which lasts until ctx ends. The error is ErrFull, or that of ctx.
func (t *Turnstile) Pass(ctx context.Context, bytes int) error {
	if bytes <= smallCallBytes {
		return nil
	}
	if _, err := t.bytes.acquire(ctx, func() int { return bytes }); err != nil {
		return err
	}
	turn, end := context.WithTimeout(ctx, turnMax)
	context.AfterFunc(turn, func() {
		end()
		t.bytes.release(bytes)
	})
	return nil
}
