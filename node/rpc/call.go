package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chasqui/node/msgpack"
)

// This file is the handler's view of a call: the request, its context, and the ways to respond. A response is appended
// to the connection's write buffer (outbox.go), so responding never waits for the network.

// Call is one request that a Server has received. The handler must complete it exactly once, with Reply, ReplyWhenRoom
// or Fail, even if the call's context is done. It may do so from any goroutine. A second response panics. A call that
// never gets a response counts against Config.MaxUnanswered until the connection closes.
type Call struct {
	conn     *serverConn
	id       uint64
	method   Method
	body     []byte
	bodyCRC  uint32
	deadline time.Time // zero if the caller set none
	answered atomic.Bool

	// Guarded by conn.mu.
	abandoned bool                    // the client sent a cancel frame
	ctx       context.Context         // nil until Context is called
	cancel    context.CancelCauseFunc // ends ctx
}

// Method returns the requested method.
func (c *Call) Method() Method { return c.method }

// Address returns the address that the call came from.
func (c *Call) Address() string { return c.conn.conn.RemoteAddr().String() }

// Peer returns the caller's authenticated identity. It is the zero Peer if the server has no Guard.
func (c *Call) Peer() Peer { return c.conn.peer }

// CallerLevel returns the newest level (protocol version, see package level) that the caller's binary supports.
func (c *Call) CallerLevel() int { return c.conn.peerLevel }

// Allows reports whether this server's Guard would also let the caller call the method m.
func (c *Call) Allows(m Method) bool { return c.conn.server.authorize(c.conn.peer, m) == nil }

// Body returns the request's body. It belongs to the handler: nothing else uses or reuses it.
func (c *Call) Body() []byte { return c.body }

// BodyChecksum returns the CRC-32C of the body. It was checked when the body arrived.
func (c *Call) BodyChecksum() uint32 { return c.bodyCRC }

// Deadline returns when the caller stops waiting, by this host's clock. It is the time of arrival plus the remaining
// time that the request states. It is zero if the caller set no deadline.
func (c *Call) Deadline() time.Time { return c.deadline }

// Expired reports whether the caller has stopped waiting because of its deadline.
func (c *Call) Expired() bool {
	return !c.deadline.IsZero() && !c.conn.host.Clock.Now().Before(c.deadline)
}

// Context returns a context that is cancelled at the caller's deadline (up to 5 ms late), when the caller cancels the
// call, when the connection or the server closes, and when the call gets its response. The context is created on first
// use, so it costs nothing in handlers that do not need it.
func (c *Call) Context() context.Context {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.ctx != nil {
		return c.ctx
	}
	ctx, cancel := context.WithCancelCause(c.conn.server.tasks.Context())
	c.ctx = callContext{Context: ctx, deadline: c.deadline}
	c.cancel = cancel
	switch {
	case c.answered.Load():
		cancel(errAnswered)
	case c.abandoned:
		cancel(context.Canceled)
	case c.conn.closed:
		cancel(c.conn.closeCause)
	default:
		// To cancel the context later, the connection must find the call in conn.calls. serverConn.track normally adds the
		// call there. But for an inline handler, which runs on the goroutine that reads the connection, track runs only after
		// the handler has returned. So add the call now.
		c.conn.calls[c.id] = c
		if !c.deadline.IsZero() {
			c.conn.scheduleSweepLocked(c.conn.ageAt(c.deadline))
		}
	}
	return c.ctx
}

// errAnswered is the cause with which a call's context is cancelled once the call has its response.
var errAnswered = errors.New("call was answered")

// callContext makes a cancellable context behave like one with a deadline, without a timer for each call. At the
// deadline, the connection's sweep cancels the context with the cause context.DeadlineExceeded.
type callContext struct {
	context.Context
	deadline time.Time
}

func (c callContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

func (c callContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Reply responds with body, which is copied before Reply returns. Reply does not wait for the network. If the caller or
// the connection is gone, the response is dropped.
func (c *Call) Reply(body []byte) { c.respond(c.successResponse(body)) }

// ReplyWhenRoom responds with the result of encode, as soon as the connection's write buffer has free space. It does
// not block. Use it for large responses of which many may be ready at once, and which could overflow the buffer.
//
// If the buffer has space, encode is called at once. Otherwise the response is deferred, and encode is called later on
// another goroutine. encode is never called if the caller's deadline has passed by then. A deferred response holds no
// memory except what encode refers to. Config.MaxUnanswered bounds the number of deferred responses.
//
// encode gets an empty writer from the pool. It may return the writer's body, which saves an allocation.
func (c *Call) ReplyWhenRoom(encode func(scratch *msgpack.Writer) []byte) {
	// The call still counts against Config.MaxUnanswered until its response is in the write buffer, or has been dropped.
	congested := false
	c.markAnswered(func() { congested = c.conn.congestedLocked() })
	if congested {
		c.conn.deferFrame(func() deferredFrame { return c.encodeAndAppend(encode) })
		return
	}
	if retry := c.encodeAndAppend(encode); retry != nil {
		c.conn.deferFrame(retry)
	}
}

// ReplyBodyWhenRoom is ReplyWhenRoom for a body that is encoded already. The caller must not change it afterwards.
func (c *Call) ReplyBodyWhenRoom(body []byte) {
	c.ReplyWhenRoom(func(*msgpack.Writer) []byte { return body })
}

// encodeAndAppend encodes the response, and tries to append it to the write buffer. If the buffer is full, it returns
// the function for the next attempt. It returns nil if the response was appended or dropped.
func (c *Call) encodeAndAppend(encode func(*msgpack.Writer) []byte) (retry deferredFrame) {
	if c.Expired() {
		c.conn.unanswered.Add(-1)
		return nil
	}
	scratch := msgpack.NewWriter()
	r := c.successResponse(encode(scratch))
	part := Part{Data: r.body}
	h := makeHeader(r.kind, c.id, r.code, noDeadline, part)
	var tryAppend deferredFrame
	tryAppend = func() deferredFrame {
		c.conn.mu.Lock()
		err := c.conn.appendLocked(&h, part)
		c.conn.mu.Unlock()
		if errors.Is(err, ErrOverloaded) {
			return tryAppend
		}
		c.conn.unanswered.Add(-1) // the frame was appended, or the connection is closed
		scratch.Discard()
		return nil
	}
	return tryAppend()
}

// responseFrame is the content of the frame that responds to a call.
type responseFrame struct {
	kind frameType // frameResponse, frameError or frameDetailedError
	code uint16    // the Code of an error; otherwise 0
	body []byte
}

// successResponse returns the frame that responds with body. If body is too large, this is an error frame.
func (c *Call) successResponse(body []byte) responseFrame {
	size := headerBytes + len(body)
	limit := c.conn.config.MaxFrameBytes
	if size > limit {
		return errorResponse(errorf(CodeInternal, "response of %d bytes, the limit is %d", size, limit))
	}
	return responseFrame{kind: frameResponse, body: body}
}

// Fail responds with an error. If err wraps a *RemoteError, the caller gets that error with all its fields. Any other
// error is sent as CodeInternal, with its text.
func (c *Call) Fail(err error) { c.respond(errorResponse(err)) }

// respond completes the call, and appends its response to the write buffer. If the buffer overflows, the client is not
// reading its responses, and the connection is closed.
func (c *Call) respond(r responseFrame) {
	part := Part{Data: r.body}
	h := makeHeader(r.kind, c.id, r.code, noDeadline, part)
	var err error
	c.markAnswered(func() { err = c.conn.appendLocked(&h, part) })
	c.conn.unanswered.Add(-1)
	if errors.Is(err, ErrOverloaded) {
		c.conn.close(fmt.Errorf("responses are not being read: %w", err))
	}
}

// markAnswered marks the call as answered, calls whileLocked with conn.mu held, and cancels the call's context. It
// panics if the call was already answered.
func (c *Call) markAnswered(whileLocked func()) {
	if !c.answered.CompareAndSwap(false, true) {
		panic(fmt.Sprintf("rpc: call %d of method %d answered twice", c.id, c.method))
	}
	conn := c.conn
	conn.mu.Lock()
	if conn.calls[c.id] == c { // a faulty client may have reused the id for another call
		delete(conn.calls, c.id)
	}
	whileLocked()
	cancel := c.cancel
	conn.mu.Unlock()
	if cancel != nil {
		cancel(errAnswered)
	}
}
