package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/metrics"
)

// Method identifies a remote procedure. Each package has its own range of numbers. cmd/chasqui/rights lists all
// methods of the product and the roles that may call them.
type Method uint16

// Client makes calls. It keeps one connection per address, dialled when first needed and redialled with exponential
// backoff after it is lost. All methods may be called concurrently.
type Client struct {
	host   node.Host
	config Config
	tasks  *node.Tasks
	// waiters holds *waiter for reuse. Clients do not share it, because a channel belongs to one synctest bubble.
	waiters sync.Pool
	numbers *numbers
	detour  *detour // nil without SetDetour

	mu     sync.Mutex // guards all below; never taken while a link's mu is held
	closed bool
	peers  map[string]*peer
}

// NewClient returns a client that reaches the network through host. It panics if config does not validate.
func NewClient(host node.Host, config Config) *Client {
	if err := config.Validate(); err != nil {
		panic(err)
	}
	return &Client{host: host, config: config, tasks: host.Tasks.Group(), peers: map[string]*peer{},
		numbers: new(numbers)}
}

// Call sends a request and waits for its response or for ctx. body is not retained. The slice returned belongs to the
// caller. The error is a *RemoteError, or has exactly one of ErrNotSent and ErrUnknown in its chain. If ctx ends first,
// the server is notified, and cancels the handler's context too.
func (c *Client) Call(ctx context.Context, address string, m Method, body []byte) ([]byte, error) {
	return c.call(ctx, nil, time.Time{}, address, m, Part{Data: body})
}

// CallWithin is Call with a timeout besides ctx. The timeout may end the call up to sweepInterval late. It costs less
// than a context with that timeout.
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

// CallWhile is like CallParts, but also gives up when gone is closed. The caller closes gone when it considers the host
// unresponsive.
func (c *Client) CallWhile(
	ctx context.Context, gone <-chan struct{}, timeout time.Duration, address string, m Method, body ...Part,
) ([]byte, error) {
	return c.call(ctx, gone, c.host.Clock.Now().Add(timeout), address, m, body...)
}

// call sends a request and waits for its response, for the deadline if it is not zero, for ctx and for gone.
func (c *Client) call(
	ctx context.Context, gone <-chan struct{}, deadline time.Time, address string, m Method, body ...Part,
) (answered []byte, err error) {
	if c.config.Describe != nil {
		began := c.host.Clock.Now()
		defer func() { c.count(m, began, err) }()
	}
	w, ok := c.waiters.Get().(*waiter)
	if !ok {
		w = &waiter{answer: make(chan answer, 1)}
	}
	conn, id, err := c.begin(ctx, deadline, address, m, pendingCall{waiter: w}, body...)
	if err != nil {
		c.waiters.Put(w)
		return nil, err
	}
	var a answer
	var cause error
	select {
	case a = <-w.answer:
	case <-ctx.Done():
		cause = ctx.Err()
	case <-gone:
		cause = errSilent
	}
	if cause != nil {
		if err := conn.abandon(id, cause); err != nil {
			c.waiters.Put(w)
			return nil, callError(address, m, err)
		}
		a = <-w.answer // the outcome is already being delivered
	}
	c.waiters.Put(w)
	if a.err != nil {
		return nil, callError(address, m, a.err)
	}
	return a.body, nil
}

// Close ends all connections and waits until every call's outcome has been delivered. It must not be called from a done
// callback. Closing twice is harmless.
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
		c.detour.client.Close()
	}
}

// callError wraps err with the method and address of the call. A handler's RemoteError is returned unchanged.
func callError(address string, m Method, err error) error {
	var remote *RemoteError
	if errors.As(err, &remote) {
		return err
	}
	return fmt.Errorf("call method %d of %s: %w", m, address, err)
}

// begin enqueues the request on the connection to address, which fails the call at the deadline; zero means none. An
// error of begin has ErrNotSent in its chain.
func (c *Client) begin(ctx context.Context, deadline time.Time, address string, m Method, call pendingCall,
	body ...Part) (*clientConn, uint64, error) {
	if c.detour.takes(address, m) {
		return c.detour.client.begin(ctx, deadline, address, m, call, body...)
	}
	refuse := func(cause error) (*clientConn, uint64, error) {
		return nil, 0, callError(address, m, fmt.Errorf("%w: %w", ErrNotSent, cause))
	}
	if err := ctx.Err(); err != nil {
		return refuse(err)
	}
	if size := headerBytes + totalBytes(body); size > c.config.MaxFrameBytes {
		return refuse(fmt.Errorf("frame of %d bytes, the limit is %d", size, c.config.MaxFrameBytes))
	}
	until, bounded := ctx.Deadline()
	if !bounded || !deadline.IsZero() && deadline.Before(until) {
		until = deadline
	}
	for {
		conn, err := c.connection(address)
		if err != nil {
			return refuse(err)
		}
		id, err := conn.begin(m, body, until, !deadline.IsZero(), call)
		if err == nil {
			return conn, id, nil
		}
		// If the connection closed before it accepted the call, record that and retry on a new connection.
		if !errors.Is(err, errRefusedClosed) {
			return refuse(err)
		}
		c.ended(conn)
	}
}

// connection returns the connection to address, dialling it if there is none.
func (c *Client) connection(address string) (*clientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, fmt.Errorf("rpc client: %w", ErrClosed)
	}
	p := c.peers[address]
	if p == nil {
		if err := c.makeRoomLocked(); err != nil {
			return nil, err
		}
		p = &peer{}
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

// answer is the outcome of a call.
type answer struct {
	body []byte
	err  error
}

// waiter is where Call waits. It may be reused only after its answer was received, or if it is certain that none will
// be sent.
type waiter struct{ answer chan answer }

// numbers holds a client's call metrics.
type numbers struct {
	durations metrics.By[metrics.Histogram]
	failures  metrics.By[atomic.Uint64]
}

// count records a finished call in the metrics.
func (c *Client) count(m Method, began time.Time, err error) {
	name, peerRole, waits := c.config.Describe(m)
	c.numbers.durations.Of(name).AddTime(node.Since(c.host.Clock, began))
	if reason := failureOf(err); reason != "" && !(waits && reason == timeout) {
		c.numbers.failures.Of(peerRole, reason).Add(1)
	}
}

// timeout is the reason of calls that got no answer in time.
const timeout = "timeout"

// failureOf says in a word why a call got no answer. It returns "" if there was one, or if the caller did not wait for
// it.
func failureOf(err error) string {
	var remote *RemoteError
	switch {
	case err == nil, errors.As(err, &remote), errors.Is(err, context.Canceled), errors.Is(err, ErrClosed):
		return ""
	case errors.Is(err, ErrOverloaded):
		return "overloaded"
	case errors.Is(err, context.DeadlineExceeded):
		return timeout
	case errors.Is(err, ErrNotSent):
		return "unreachable"
	default:
		return "lost"
	}
}

// Metrics adds the client's numbers to a page.
func (c *Client) Metrics(page *metrics.Page) {
	page.AddHistograms("chasqui_rpc_duration_seconds", &c.numbers.durations)
	page.AddCounters("chasqui_rpc_failures_total", &c.numbers.failures)
}
