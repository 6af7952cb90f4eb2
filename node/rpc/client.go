package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/node"
)

// Method identifies a remote procedure. Each package has its own range of numbers. Package cmd/chasqui/rights lists all
// methods of chasqui, and the roles that may call them.
type Method uint16

// Client makes calls. It keeps one connection per address, dialled when first needed and redialled with exponential
// backoff after it is lost. All methods may be called concurrently.
type Client struct {
	host   node.Host
	config Config
	tasks  *node.Tasks
	// waiters holds *waiter values for reuse. Each Client has its own pool, because under testing/synctest a channel may
	// be used only in the test bubble that created it.
	waiters sync.Pool
	metrics *callMetrics
	detour  *detour // an alternative route through another host; nil without SetDetour

	mu     sync.Mutex // guards the fields below; never acquired while a connection's mu is held
	closed bool
	peers  map[string]*peerState // by address
}

// NewClient returns a client that uses the network and the clock of host. It panics if config is invalid. The caller
// must call Close.
func NewClient(host node.Host, config Config) *Client {
	if err := config.Validate(); err != nil {
		panic(err)
	}
	return &Client{
		host:    host,
		config:  config,
		tasks:   host.Tasks.Group(),
		peers:   map[string]*peerState{},
		metrics: new(callMetrics),
	}
}

// Call calls the method m of the server at address, and waits until the response arrives or ctx is done. body is not
// retained, and the returned slice belongs to the caller.
//
// The error is either a *RemoteError from the handler, or it wraps exactly one of ErrNotSent and ErrUnknown. If ctx is
// done first, the server is notified, and cancels the handler's context too.
func (c *Client) Call(ctx context.Context, address string, m Method, body []byte) ([]byte, error) {
	return c.call(ctx, nil, time.Time{}, address, m, Part{Data: body})
}

// CallWithin is like Call, with a timeout in addition to ctx. This is cheaper than a context with a timeout, but the
// call may end up to 5 ms late.
func (c *Client) CallWithin(ctx context.Context, timeout time.Duration, address string, m Method,
	body []byte) ([]byte, error) {
	return c.CallParts(ctx, timeout, address, m, Part{Data: body})
}

// CallParts is like CallWithin, but the body is the concatenation of the parts. The client may retain immutable parts
// until they are written or the connection closes, even after CallParts has returned.
func (c *Client) CallParts(ctx context.Context, timeout time.Duration, address string, m Method,
	body ...Part) ([]byte, error) {
	return c.CallWhile(ctx, nil, timeout, address, m, body...)
}

// CallWhile is like CallParts, but the caller can also end the call by closing the channel unresponsive. It does so
// when it considers the server dead or unreachable. The channel may be nil.
func (c *Client) CallWhile(
	ctx context.Context, unresponsive <-chan struct{}, timeout time.Duration, address string, m Method, body ...Part,
) ([]byte, error) {
	return c.call(ctx, unresponsive, c.host.Clock.Now().Add(timeout), address, m, body...)
}

// call sends a request and waits for its response. It gives up when ctx is done, when the channel unresponsive is
// closed, or at deadline. A zero deadline means none.
func (c *Client) call(
	ctx context.Context, unresponsive <-chan struct{}, deadline time.Time, address string, m Method, body ...Part,
) (response []byte, err error) {
	if c.recordsMetrics() {
		began := c.host.Clock.Now()
		defer func() { c.recordCall(m, began, err) }()
	}
	// The outcome of the call will arrive on the channel w.result.
	w, ok := c.waiters.Get().(*waiter)
	if !ok {
		w = &waiter{result: make(chan callResult, 1)}
	}
	conn, id, err := c.begin(ctx, deadline, address, m, pendingCall{waiter: w}, body...)
	if err != nil {
		c.waiters.Put(w)
		return nil, err
	}

	var result callResult
	var cause error // why this caller stops waiting
	select {
	case result = <-w.result:
	case <-ctx.Done():
		cause = ctx.Err()
	case <-unresponsive:
		cause = errSilent
	}
	if cause != nil {
		if err := conn.abandon(id, cause); err != nil {
			c.waiters.Put(w)
			return nil, callError(address, m, err)
		}
		result = <-w.result // too late to abandon the call: its outcome is already being delivered
	}
	c.waiters.Put(w)
	if result.err != nil {
		return nil, callError(address, m, result.err)
	}
	return result.body, nil
}

// Close closes all connections, and waits until every call's outcome has been delivered. It must not be called from a
// callback that was passed to Client.Go, the asynchronous form of Call. Closing twice is harmless.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	for _, p := range c.peers {
		if p.conn != nil {
			p.conn.close(ErrClosed)
		}
	}
	c.mu.Unlock()
	c.tasks.Stop()
	if c.detour != nil {
		c.detour.indirect.Close()
	}
}

// callError wraps err with the method and address of the call. A handler's RemoteError is returned unchanged.
func callError(address string, m Method, err error) error {
	if _, ok := errors.AsType[*RemoteError](err); ok {
		return err
	}
	return fmt.Errorf("call method %d of %s: %w", m, address, err)
}

// begin queues a request on the connection to address, and returns the connection and the request's id. The parameter
// call says where the outcome is later delivered: to the waiter of a blocking call, or to the callback of an
// asynchronous one. If deadline is not zero, the connection fails the call at that time. An error from begin always
// wraps ErrNotSent.
func (c *Client) begin(ctx context.Context, deadline time.Time, address string, m Method, call pendingCall,
	body ...Part) (*clientConn, uint64, error) {
	if c.detour.shouldTake(address, m) { // only the route through another host works
		return c.detour.indirect.begin(ctx, deadline, address, m, call, body...)
	}
	notSent := func(cause error) (*clientConn, uint64, error) {
		return nil, 0, callError(address, m, fmt.Errorf("%w: %w", ErrNotSent, cause))
	}
	if err := ctx.Err(); err != nil {
		return notSent(err)
	}
	if size := headerBytes + totalBytes(body); size > c.config.MaxFrameBytes {
		return notSent(fmt.Errorf("frame of %d bytes, the limit is %d", size, c.config.MaxFrameBytes))
	}

	// There may be two deadlines: the call's own (the parameter deadline), and that of ctx. The server is told the earlier
	// one. If the call has its own deadline, the connection's timer also enforces that earlier time. If it has none, no
	// timer is needed, because a blocking caller watches ctx itself.
	hasOwnDeadline := !deadline.IsZero()
	earliest := earlierDeadline(ctx, deadline)
	for {
		conn, err := c.connection(address)
		if err != nil {
			return notSent(err)
		}
		id, err := conn.begin(m, body, earliest, hasOwnDeadline, call)
		if err == nil {
			return conn, id, nil
		}
		if !errors.Is(err, errConnClosed) {
			return notSent(err)
		}
		// The connection closed before it accepted the call. Remove it, and retry on a new connection.
		c.removeConn(conn)
	}
}

// earlierDeadline returns the earlier of deadline and the deadline of ctx. A zero time means no deadline.
func earlierDeadline(ctx context.Context, deadline time.Time) time.Time {
	ctxDeadline, ok := ctx.Deadline()
	if !ok {
		return deadline
	}
	if deadline.IsZero() || !deadline.Before(ctxDeadline) {
		return ctxDeadline
	}
	return deadline
}

// connection returns the connection to address. If there is none, it starts to dial one and does not wait for the dial.
// It returns an error during the backoff after a failed connection.
func (c *Client) connection(address string) (*clientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, fmt.Errorf("rpc client: %w", ErrClosed)
	}
	p := c.peers[address]
	if p == nil {
		if err := c.evictIfFullLocked(); err != nil {
			return nil, err
		}
		p = &peerState{}
		c.peers[address] = p
	}
	if p.conn != nil {
		return p.conn, nil
	}
	if p.failures > 0 && c.host.Clock.Now().Before(p.retryAt) {
		return nil, fmt.Errorf("%w (failure %d): %w", errBackoff, p.failures, p.lastErr)
	}
	conn := newClientConn(c, address)
	if conn == nil {
		return nil, fmt.Errorf("rpc client: %w", ErrClosed)
	}
	p.conn = conn
	return conn, nil
}

// callResult is the outcome of a call.
type callResult struct {
	body []byte
	err  error
}

// waiter is the channel on which a blocking call receives its outcome. It may be reused only after the outcome was
// received, or if it is certain that none will be sent.
type waiter struct{ result chan callResult }
