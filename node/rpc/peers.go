package rpc

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/node/level"
)

// peer is the client's connection and backoff state for one address.
type peer struct {
	conn     *clientConn // nil while there is none
	failures int         // consecutive connections that received no frame
	retryAt  time.Time   // no dial before this
	lastErr  error       // why the last connection ended
	suspect  bool        // a connection has failed since the direct way was last tested (detour.go)
}

// Supports returns the levels that the program at address supports (package level). ok is false while there is no
// connection to it.
func (c *Client) Supports(address string) (supports level.Range, ok bool) {
	c.mu.Lock()
	var conn *clientConn
	if p := c.peers[address]; p != nil {
		conn = p.conn
	}
	c.mu.Unlock()
	if conn == nil {
		return supports, false
	}
	conn.mu.Lock()
	defer conn.mu.Unlock()
	return conn.theirs, conn.open && !conn.closed
}

// NewestLevel returns the highest level that a connected program supports, 0 without connections.
func (c *Client) NewestLevel() (newest int) {
	c.mu.Lock()
	addresses := slices.Sorted(maps.Keys(c.peers))
	c.mu.Unlock()
	for _, address := range addresses {
		supports, _ := c.Supports(address)
		newest = max(newest, supports.Newest)
	}
	return newest
}

const useTheirs = "Use the version of chasqui that the hosts run"

// Unreadable explains err, a failure to decode a response: it returns ErrTooOld if client is connected to a host of a
// later version, and err otherwise.
func Unreadable(client any, err error) error {
	if c, ok := client.(interface{ NewestLevel() int }); ok && c.NewestLevel() > level.Newest {
		return fmt.Errorf("%w: it has level %d, and cannot read the answer of a host of level %d. %s", ErrTooOld,
			level.Newest, c.NewestLevel(), useTheirs)
	}
	return err
}

// Heard returns a counter that changes whenever bytes arrive from address. It is 0 while there is no connection.
func (c *Client) Heard(address string) (reads uint64) {
	if c.detour != nil {
		reads = c.detour.client.Heard(address)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[address]; p != nil && p.conn != nil {
		reads += p.conn.reads.Load()
	}
	return reads
}

// Separate returns a client with the same host and limits, and with connections of its own. The caller must close it.
func (c *Client) Separate() *Client { return NewClient(c.host, c.config) }

// SeparateCounted is like Separate, but the calls of the new client count in the metrics of c.
func (c *Client) SeparateCounted() *Client {
	separate := c.Separate()
	separate.numbers = c.numbers
	return separate
}

// Drop closes the connection to address, if there is one, and forgets everything about the address. Its calls fail with
// ErrUnknown or ErrNotSent. A later call dials at once.
func (c *Client) Drop(address string) {
	c.mu.Lock()
	p := c.peers[address]
	delete(c.peers, address)
	c.mu.Unlock()
	if p != nil && p.conn != nil {
		p.conn.close(ErrClosed)
	}
}

// EndBackoff lets the next call to address dial at once. Use it when the program there has shown that it is back.
func (c *Client) EndBackoff(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[address]; p != nil {
		p.retryAt = time.Time{}
	}
}

// makeRoomLocked ensures that c.peers can hold one more address. At the limit, it evicts an address that has no
// connection and is not in backoff.
func (c *Client) makeRoomLocked() error {
	if len(c.peers) < c.config.MaxConnections {
		return nil
	}
	now := c.host.Clock.Now()
	for address, p := range c.peers {
		if p.conn == nil && !now.Before(p.retryAt) {
			delete(c.peers, address)
			return nil
		}
	}
	return fmt.Errorf("%w: connections to %d addresses", ErrOverloaded, len(c.peers))
}

// ended records that a closed connection is gone. It may be called several times for the same one.
func (c *Client) ended(conn *clientConn) {
	cause, useful := conn.outcome()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[conn.address]
	if p == nil || p.conn != conn {
		return // dropped, replaced, or noted before
	}
	p.conn, p.lastErr = nil, cause
	p.suspect = p.suspect || cause != errIdle
	if useful {
		p.failures, p.retryAt = 0, time.Time{}
		return
	}
	p.failures++
	p.retryAt = c.host.Clock.Now().Add(c.backoff(p.failures))
}

// backoff returns the delay after the given number of consecutive failures. It doubles from BackoffMin to BackoffMax,
// minus up to one half as jitter, so that the clients of a restarted host do not all dial at once.
func (c *Client) backoff(failures int) time.Duration {
	full := c.config.BackoffMin
	for i := 1; i < failures && full < c.config.BackoffMax; i++ {
		full *= 2
	}
	full = min(full, c.config.BackoffMax)
	return full/2 + time.Duration(float64(full/2)*(float64(c.host.Random.Uint64())/math.MaxUint64))
}

// Go sends a request and returns. done is called exactly once with what Call would return, at most sweepInterval after
// ctx's deadline. Go respects only the deadline of ctx: if ctx is cancelled after Go has returned, the call goes on.
// body is not retained. done runs on a goroutine that also serves the other calls of the connection, so it must not
// block. It never runs on the caller's goroutine before Go returns, unless the client was closed.
func (c *Client) Go(ctx context.Context, address string, m Method, body []byte, done func([]byte, error)) {
	deadline, _ := ctx.Deadline()
	c.goUntil(ctx, deadline, address, m, done, Part{Data: body})
}

// GoWithin is Go with a timeout besides ctx. The timeout may end the call up to sweepInterval late. The client may
// retain an immutable body until it is written or the connection ends, even after done was called.
func (c *Client) GoWithin(ctx context.Context, timeout time.Duration, address string, m Method, body Part,
	done func([]byte, error)) {
	c.GoParts(ctx, timeout, address, m, done, body)
}

// GoParts is like GoWithin, but the body is the concatenation of the parts.
func (c *Client) GoParts(ctx context.Context, timeout time.Duration, address string, m Method,
	done func([]byte, error), body ...Part) {
	c.goUntil(ctx, c.host.Clock.Now().Add(timeout), address, m, done, body...)
}

// goUntil is Go with a deadline in addition to ctx's; zero means none.
func (c *Client) goUntil(ctx context.Context, deadline time.Time, address string, m Method, done func([]byte, error),
	body ...Part) {
	if c.config.Describe != nil {
		began, told := c.host.Clock.Now(), done
		done = func(body []byte, err error) {
			c.count(m, began, err)
			told(body, err)
		}
	}
	wrapped := func(body []byte, err error) {
		if err != nil {
			err = callError(address, m, err)
		}
		done(body, err)
	}
	_, _, err := c.begin(ctx, deadline, address, m, pendingCall{done: wrapped}, body...)
	if err == nil {
		return
	}
	if !c.tasks.Go("rpc refuse", func(context.Context) { done(nil, err) }) {
		done(nil, err)
	}
}
