package rpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/node/health"
	"chasqui/node/level"
)

// This file is the client's end of one connection. It matches responses to calls by their request ids. Its main duty is
// to give every call exactly one outcome, and to distinguish two kinds of failure: ErrNotSent if the request certainly
// never left this process, and ErrUnknown otherwise. For that, it remembers at which position of the outgoing byte
// stream each request starts.

// errConnClosed means that the connection was closed before it accepted a call. The call can be retried on a new
// connection.
var errConnClosed = errors.New("connection is closed")

// clientConn is the client's end of a connection. It is created for the first call to an address, accepts calls while
// it dials, and exists until the last outcome is delivered. It has three goroutines: run dials and then reads
// responses, link.writeLoop writes requests, and link.timerLoop sends pings and enforces deadlines.
type clientConn struct {
	link
	client  *Client
	address string
	lastID  atomic.Uint64 // the latest request id

	// Guarded by link.mu.
	calls map[uint64]pendingCall // by request id
	// dialQueue holds the requests that were accepted during the dial, in order. dialQueueBytes is their total size. A
	// call that ends during the dial is removed only from calls, and its request is then not sent.
	dialQueue      []queuedRequest
	dialQueueBytes int
	serverLevels   level.Range // the protocol versions of the server, once the connection is established
	receivedFrame  bool        // at least one frame has arrived from the server
	callCount      uint64      // number of calls so far, to detect an idle connection
}

// pendingCall is a call without an outcome. Exactly one of done and waiter is set.
type pendingCall struct {
	done   func([]byte, error) // the callback of Client.Go
	waiter *waiter             // the channel of Client.Call
	// expiresAt is the link age at which a sweep fails the call. It is noSweep if the call has no deadline, or if only its
	// context has one, because a blocking caller watches its context itself.
	expiresAt time.Duration
	start     int64 // the position of the request in the outgoing stream, or inDialQueue
}

// inDialQueue is the value of pendingCall.start while the call waits for the dial. It is greater than any real
// position, so such a call counts as not sent.
const inDialQueue = math.MaxInt64

// queuedRequest is a request that waits for the dial.
type queuedRequest struct {
	id       uint64
	method   Method
	body     []byte // a copy of the caller's body
	deadline time.Time
}

// finish delivers the call's outcome.
func (p pendingCall) finish(body []byte, err error) {
	if p.waiter != nil {
		p.waiter.result <- callResult{body: body, err: err} // does not block: the channel buffers the one outcome
		return
	}
	p.done(body, err)
}

// newClientConn returns a connection that is being dialled, or nil if the client is closing.
func newClientConn(client *Client, address string) *clientConn {
	c := &clientConn{client: client, address: address, calls: map[uint64]pendingCall{}}
	ctx, cancel := context.WithCancel(client.tasks.Context())
	c.init(client.host.With("peer", address), client.config, cancel)
	c.nextSweep = c.config.DialTimeout // sweepLocked enforces this timeout
	if !client.tasks.Go("rpc client connection", func(context.Context) { c.run(ctx) }) {
		cancel()
		return nil
	}
	return c
}

// run dials, reads responses until the connection closes, and then fails all calls that are left.
func (c *clientConn) run(ctx context.Context) {
	err := ErrClosed
	timerLoop := func(ctx context.Context) { c.timerLoop(ctx, c.sweepLocked, c.newIdleCheck()) }
	if c.client.tasks.Go("rpc client watch", timerLoop) {
		var r *bufio.Reader
		r, err = c.connect(ctx)
		if err == nil {
			err = c.readResponses(r)
		}
	}
	c.close(err)
	c.client.removeConn(c)
	c.failRemainingCalls()
}

// connect dials, exchanges hello messages with the server, and starts to write the requests that have waited. It
// returns the reader for the responses.
func (c *clientConn) connect(ctx context.Context) (*bufio.Reader, error) {
	conn, err := c.host.Network.Dial(ctx, c.address)
	c.recordLookup(err)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	if err := c.attach(conn); err != nil {
		return nil, err
	}
	if _, err := conn.Write(hello()); err != nil {
		return nil, fmt.Errorf("write hello: %w", err)
	}
	r := c.reader(conn)
	serverLevels, err := readHello(r)
	if err != nil {
		return nil, err
	}
	if err := c.drainDialQueue(serverLevels); err != nil {
		return nil, err
	}
	if !c.client.tasks.Go("rpc client flush", c.writeLoop) {
		return nil, ErrClosed
	}
	return r, nil
}

// recordLookup reports DNS failures, so that an operator does not mistake an unresponsive DNS server for a dead peer.
// err is the result of the dial. A failed lookup raises a warning for "chasqui status", with the code health.Shortage.
// Any other result clears that warning. So does the response that the name is unknown, because the DNS server then
// works.
func (c *clientConn) recordLookup(err error) {
	lookup, ok := errors.AsType[*net.DNSError](err)
	if !ok || lookup.IsNotFound {
		c.host.Problems.Clear(health.Shortage, c.address)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeCause == errDialTimeout { // the dial has timed out during the lookup
		c.closeCause = fmt.Errorf("%w: %w", errDialTimeout, err)
	}
	if c.closeCause != ErrClosed { // otherwise this client has cancelled the lookup itself
		c.host.Problems.Note(health.Shortage, c.address, "the DNS lookup of another host fails here: "+Reason(err))
	}
}

// drainDialQueue marks the connection as established, and appends the requests that have waited for the dial to the
// write buffer. serverLevels are the protocol versions from the server's hello.
func (c *clientConn) drainDialQueue(serverLevels level.Range) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.closeCause
	}
	c.established = true
	c.serverLevels = serverLevels
	for _, request := range c.dialQueue {
		call, ok := c.calls[request.id]
		if !ok {
			continue // its caller has been told that it was not sent, so it must not be sent
		}
		// If the deadline has just passed, the request stays unsent, and the next sweepLocked fails the call.
		remainingMS, _, err := c.remaining(request.deadline)
		if err != nil {
			continue
		}
		body := Part{Data: request.body, Immutable: true}
		h := makeHeader(frameRequest, request.id, uint16(request.method), remainingMS, body)
		call.start = c.streamEnd
		if err := c.appendLocked(&h, body); err != nil {
			return err
		}
		c.calls[request.id] = call
	}
	c.dialQueue = nil
	c.dialQueueBytes = 0
	return nil
}

// remaining converts a deadline into two forms. remainingMS is the time left, rounded up to milliseconds, for the
// request's header. expiresAt is the deadline as a link age, for the sweep. A deadline that has passed is an error.
func (c *clientConn) remaining(deadline time.Time) (remainingMS uint32, expiresAt time.Duration, err error) {
	if deadline.IsZero() {
		return noDeadline, noSweep, nil
	}
	now := c.host.Clock.Now()
	left := deadline.Sub(now)
	if left <= 0 {
		return 0, 0, context.DeadlineExceeded
	}
	ms := min((left+time.Millisecond-1)/time.Millisecond, math.MaxUint32)
	return uint32(ms), c.ageAt(now) + left, nil
}

// begin queues a request, and returns its id. deadline is sent to the server, which need not respond after it. If
// enforce is true, the connection also fails the call at that time. If begin returns an error, the request was not
// queued, and call never gets an outcome.
func (c *clientConn) begin(m Method, body []Part, deadline time.Time, enforce bool, call pendingCall) (uint64, error) {
	remainingMS, expiresAt, err := c.remaining(deadline)
	if err != nil {
		return 0, err
	}
	if enforce {
		call.expiresAt = expiresAt
	}
	id := c.lastID.Add(1)
	h := makeHeader(frameRequest, id, uint16(m), remainingMS, body...)

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, errConnClosed
	}
	if len(c.calls) >= c.config.MaxUnanswered {
		return 0, fmt.Errorf("%w: %d calls without a response", ErrOverloaded, len(c.calls))
	}
	if c.established {
		call.start = c.streamEnd
		err = c.appendLocked(&h, body...)
	} else {
		call.start = inDialQueue
		err = c.addToDialQueueLocked(queuedRequest{id: id, method: m, body: concatParts(body), deadline: deadline})
	}
	if err != nil {
		return 0, err
	}
	c.calls[id] = call
	c.callCount++
	if call.expiresAt != noSweep {
		c.scheduleSweepLocked(call.expiresAt)
	}
	return id, nil
}

// addToDialQueueLocked keeps a request until the connection is established.
func (c *clientConn) addToDialQueueLocked(request queuedRequest) error {
	size := headerBytes + len(request.body)
	if c.dialQueueBytes+size > c.config.MaxPendingBytes {
		return fmt.Errorf("%w: %d bytes wait for the dial, the limit is %d", ErrOverloaded, c.dialQueueBytes,
			c.config.MaxPendingBytes)
	}
	c.dialQueue = append(c.dialQueue, request)
	c.dialQueueBytes += size
	return nil
}

// abandon ends a call whose caller has stopped waiting because of cause, and notifies the server. It returns the error
// for the caller. It returns nil if the call already has another outcome, which is being delivered.
func (c *clientConn) abandon(id uint64, cause error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	call, ok := c.calls[id]
	if !ok {
		return nil
	}
	delete(c.calls, id)
	return c.giveUpLocked(id, call, cause)
}

// giveUpLocked returns the error for a call that ends without a response, while its connection stays usable. If the
// request has been queued for writing, it also sends a cancel frame to the server.
func (c *clientConn) giveUpLocked(id uint64, call pendingCall, cause error) error {
	if call.start == inDialQueue {
		return fmt.Errorf("%w: %w", ErrNotSent, cause) // drainDialQueue skips it
	}
	const noMethod = 0
	h := makeHeader(frameCancel, id, noMethod, noDeadline)
	if err := c.appendLocked(&h); err != nil {
		// The cancel frame only saves the server work. The outcome is unknown with or without it.
		c.host.Log.Debug("cancel frame not sent", "error", err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, cause)
}

// readResponses delivers responses to their callers until the connection fails, and returns the reason.
func (c *clientConn) readResponses(r *bufio.Reader) error {
	for {
		f, err := readFrame(r, c.config.MaxFrameBytes)
		if err != nil {
			if errors.Is(err, errBadFrame) {
				c.host.Log.Warn("rpc server sent a bad frame", "error", err)
			}
			return fmt.Errorf("read: %w", err)
		}
		if f.kind == framePing {
			c.mu.Lock()
			c.receivedFrame = true
			c.mu.Unlock()
			continue
		}
		if f.kind != frameResponse && f.kind != frameError && f.kind != frameDetailedError {
			c.host.Log.Warn("rpc server sent a frame that only clients send", "type", f.kind)
			return fmt.Errorf("read: %w: type %d from a server", errBadFrame, f.kind)
		}
		var remote *RemoteError
		if f.kind != frameResponse {
			remote, err = f.remoteError()
			if err != nil {
				c.host.Log.Warn("rpc server sent a bad frame", "error", err)
				return fmt.Errorf("read: %w", err)
			}
		}
		c.mu.Lock()
		call, ok := c.calls[f.id]
		delete(c.calls, f.id)
		c.receivedFrame = true
		c.mu.Unlock()
		switch {
		case !ok: // the call was abandoned or has timed out
		case f.kind == frameResponse:
			call.finish(f.body, nil)
		default:
			call.finish(nil, remote)
		}
	}
}

// sweepLocked enforces the dial timeout, and fails the calls whose deadline has passed. It is the connection's
// sweepFunc: it returns the next deadline, and a function that delivers the outcomes after the lock is released.
func (c *clientConn) sweepLocked(now time.Duration) (next time.Duration, after func()) {
	if !c.established {
		if now >= c.config.DialTimeout { // the dial began at link age 0
			return noSweep, func() { c.close(errDialTimeout) }
		}
		next = c.config.DialTimeout
	}

	var expired []uint64
	for id, call := range c.calls {
		switch {
		case call.expiresAt == noSweep:
		case call.expiresAt <= now:
			expired = append(expired, id)
		case next == noSweep || call.expiresAt < next:
			next = call.expiresAt
		}
	}
	if len(expired) == 0 {
		return next, nil
	}

	slices.Sort(expired) // the order of a map is random, and the simulator needs deterministic runs
	finish := make([]func(), len(expired))
	for i, id := range expired {
		call := c.calls[id]
		delete(c.calls, id)
		err := c.giveUpLocked(id, call, context.DeadlineExceeded)
		finish[i] = func() { call.finish(nil, err) }
	}
	return next, func() {
		for _, f := range finish {
			f()
		}
	}
}

// newIdleCheck returns a function that must be called once per ping interval. The function closes the connection when
// it has had no calls for IdleTimeout.
func (c *clientConn) newIdleCheck() func() {
	var lastCallCount uint64
	idleIntervals := 0
	return func() {
		c.closeIf(errIdle, func() bool {
			idleIntervals++
			if len(c.calls) > 0 || c.callCount != lastCallCount {
				lastCallCount = c.callCount
				idleIntervals = 0
			}
			return idleIntervals >= c.config.pingIntervals(c.config.IdleTimeout)
		})
	}
}

// closeState returns why the connection was closed, and whether any frame had arrived from the server.
func (c *clientConn) closeState() (cause error, receivedFrame bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closeCause, c.receivedFrame
}

// failRemainingCalls fails the calls that have no response when the connection has closed. The outgoing stream was
// passed to the kernel up to the position passedToKernel. A request that starts at or after that position never left
// this process, so its call gets ErrNotSent. Every other call gets ErrUnknown.
func (c *clientConn) failRemainingCalls() {
	c.mu.Lock()
	calls := c.calls
	passedToKernel := c.passedToKernel
	cause := c.closeCause
	c.calls = nil // safe, because begin adds no calls to a closed connection
	c.dialQueue = nil
	c.mu.Unlock()

	for _, id := range slices.Sorted(maps.Keys(calls)) {
		call := calls[id]
		outcome := ErrUnknown
		if call.start >= passedToKernel {
			outcome = ErrNotSent
		}
		call.finish(nil, fmt.Errorf("%w: %w", outcome, cause))
	}
}
