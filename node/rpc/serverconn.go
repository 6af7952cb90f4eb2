package rpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// idleWorkersMax is how many tasks of a connection wait for the next call instead of ending. Starting a task costs
// more than waking one.
const idleWorkersMax = 16

// serverConn is the answering end of a connection. Its tasks are run (reads requests), flush, watch, and a worker for
// each Handle function under way.
type serverConn struct {
	link
	server     *Server
	peer       Peer
	peerLevel  int // set before the first request is read
	unanswered atomic.Int64

	// work hands calls to workers. workers counts those that exist, idle counts those that wait on work or are about
	// to.
	work    chan workItem
	workers atomic.Int64
	idle    atomic.Int64

	// atEnd is called when the connection has ended; nil for nothing. It belongs to the task that reads requests.
	atEnd func()

	// calls holds unanswered calls whose handler may still ask for a context. A cancel frame or the end of the
	// connection finds them here and ends that context. Guarded by link.mu.
	calls map[uint64]*Call
}

type workItem struct {
	call *Call
	f    func(*Call)
}

func newServerConn(s *Server, conn net.Conn) *serverConn {
	c := &serverConn{server: s, work: make(chan workItem), calls: map[uint64]*Call{}}
	c.init(s.host.With("peer", conn.RemoteAddr().String()), s.config, func() {})
	c.conn = conn
	if s.guard != nil {
		c.peer = s.guard.Peer(conn)
	}
	return c
}

// run serves the connection until it ends.
func (c *serverConn) run() {
	defer c.server.ended(c)
	err := ErrClosed
	if c.server.tasks.Go("rpc server watch", func(ctx context.Context) { c.watch(ctx, c.sweepLocked, func() {}) }) {
		err = c.serve()
	}
	c.close(err)
	c.mu.Lock()
	calls := c.calls
	c.calls = map[uint64]*Call{}
	var cancels []context.CancelCauseFunc
	for _, call := range calls {
		if call.cancel != nil {
			cancels = append(cancels, call.cancel)
		}
	}
	err = c.cause
	c.mu.Unlock()
	for _, cancel := range cancels {
		cancel(err)
	}
	if c.atEnd != nil {
		c.atEnd()
	}
	c.logEnd(err)
}

// logEnd logs the end of a connection: as a warning if the peer or the network broke the rules, and for debugging
// otherwise.
func (c *serverConn) logEnd(err error) {
	for _, bad := range []error{errForeignPeer, errVersion, errBadFrame, errSilent, errWriteStall, ErrOverloaded} {
		if errors.Is(err, bad) {
			c.host.Log.Warn("rpc connection closed", "error", err)
			return
		}
	}
	c.host.Log.Debug("rpc connection ended", "error", err)
}

// serve shakes hands and reads frames until the connection ends, and returns why it did.
func (c *serverConn) serve() error {
	r := c.reader(c.conn)
	theirs, helloErr := readHello(r)
	c.peerLevel = theirs.Newest
	if helloErr != nil && !errors.Is(helloErr, errVersion) {
		return helloErr
	}
	// A client of another version gets our hello too, so that its log can name both versions.
	if _, err := c.conn.Write(hello()); err != nil {
		return fmt.Errorf("write hello: %w", err)
	}
	if helloErr != nil {
		return helloErr
	}
	c.mu.Lock()
	c.open = true
	c.mu.Unlock()
	if !c.server.tasks.Go("rpc server flush", c.flush) {
		return ErrClosed
	}
	return c.readRequests(r)
}

func (c *serverConn) readRequests(r *bufio.Reader) error {
	for {
		c.waitForRoom()
		f, err := readFrame(r, c.config.MaxFrameBytes)
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
		switch f.kind {
		case frameRequest:
			if err := c.dispatch(f); err != nil {
				return err
			}
		case frameCancel:
			c.cancelCall(f.id)
		case framePing: // its arrival is all that it says
		default:
			return fmt.Errorf("read: %w: type %d from a client", errBadFrame, f.kind)
		}
	}
}

// dispatch gives a request to its handler. It blocks while MaxInFlightPerConnection handlers run. An error means that
// the connection must end.
func (c *serverConn) dispatch(f frame) error {
	call := &Call{conn: c, id: f.id, method: Method(f.method), body: f.body, bodySum: f.bodySum}
	if f.remainingMS > 0 {
		call.deadline = c.host.Clock.Now().Add(time.Duration(f.remainingMS) * time.Millisecond)
	}
	if held := c.unanswered.Add(1); held > int64(c.config.MaxUnanswered) {
		call.Fail(errorf(CodeOverloaded, "%d calls without an answer on this connection", held-1))
		return nil
	}
	if err := c.server.refuses(c.peer, call.method); err != nil {
		call.Fail(err)
		return nil
	}
	h, ok := (*c.server.handlers.Load())[call.method]
	if h.atEnd != nil {
		c.atEnd = h.atEnd
	}
	switch {
	case !ok:
		call.Fail(errorf(CodeUnknownMethod, "no handler for method %d", call.method))
		return nil
	case h.inline:
		h.f(call)
		c.track(call)
		return nil
	default:
		c.track(call)
		return c.giveToWorker(workItem{call, h.f})
	}
}

// track lets cancel frames find an unanswered call. Only the goroutine that calls track reads such frames, so none is
// missed.
func (c *serverConn) track(call *Call) {
	if call.answered.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// The answer may have come between the first look and the lock. Call.end removes the call only after it has set
	// answered.
	if !call.answered.Load() && !c.closed {
		c.calls[call.id] = call
	}
}

// giveToWorker runs the handler in a task. It takes a waiting task, a new one, or, at the limit, the next one that
// finishes its call.
func (c *serverConn) giveToWorker(item workItem) error {
	select {
	case c.work <- item:
		return nil
	default: // no waiter
	}
	if c.workers.Add(1) <= int64(c.config.MaxInFlightPerConnection) {
		if !c.server.tasks.Go("rpc handler", func(context.Context) { c.worker(item) }) {
			return ErrClosed
		}
		return nil
	}
	c.workers.Add(-1)
	c.holding.Store(true)
	defer c.holding.Store(false)
	select {
	case c.work <- item:
		return nil
	case <-c.done:
		return ErrClosed
	}
}

// worker runs handlers one after the other until enough others wait, or the connection ends.
func (c *serverConn) worker(item workItem) {
	defer c.workers.Add(-1)
	for {
		if item.call.Expired() {
			item.call.Fail(errorf(CodeExpired, "deadline passed before the call's turn came"))
		} else {
			item.f(item.call)
		}
		if c.idle.Add(1) > idleWorkersMax {
			c.idle.Add(-1)
			return
		}
		select {
		case item = <-c.work:
			c.idle.Add(-1)
		case <-c.done:
			return
		}
	}
}

// cancelCall ends the context of a call that its caller gave up.
func (c *serverConn) cancelCall(id uint64) {
	c.mu.Lock()
	call := c.calls[id]
	var cancel context.CancelCauseFunc
	if call != nil {
		call.abandoned = true
		cancel = call.cancel
	}
	c.mu.Unlock()
	if cancel != nil {
		cancel(context.Canceled)
	}
}

// sweepLocked ends the contexts of calls whose deadline has passed. watch calls it.
func (c *serverConn) sweepLocked(now time.Duration) (next time.Duration, after func()) {
	var expired []context.CancelCauseFunc
	for _, call := range c.calls {
		if call.cancel == nil || call.deadline.IsZero() {
			continue
		}
		switch at := call.deadline.Sub(c.base); {
		case at <= now:
			expired = append(expired, call.cancel)
		case next == 0 || at < next:
			next = at
		}
	}
	return next, func() {
		for _, cancel := range expired {
			cancel(context.DeadlineExceeded)
		}
	}
}

// Peer is a process that calls, as the network has proved it. Its role is the name of its command, such as "backend". A
// process that runs several roles has all of them, joined by "+". The zero Peer is an unauthenticated peer, because
// connections are plain.
type Peer struct{ Role, ID string }

// Has reports whether role is one of the peer's roles.
func (p Peer) Has(role string) bool {
	for one := range strings.SplitSeq(p.Role, "+") {
		if one == role {
			return true
		}
	}
	return false
}

// Speaks reports whether the peer may speak for the host with this id. On plain connections every peer may.
func (p Peer) Speaks(id string) bool { return p == Peer{} || p.ID == id }

// Guard authenticates peers and authorizes their calls. Its methods may be called concurrently.
type Guard interface {
	// Peer returns the identity of the other end of a connection that the server has accepted.
	Peer(conn net.Conn) Peer
	// Allows reports whether peer may call m.
	Allows(peer Peer, m Method) bool
}

// refuses returns the error for a call that peer must not make, or nil if the call is allowed.
func (s *Server) refuses(peer Peer, m Method) error {
	if s.guard == nil || s.guard.Allows(peer, m) {
		return nil
	}
	return errorf(CodeForbidden, "%s %q may not call method %d here", peer.Role, peer.ID, m)
}
