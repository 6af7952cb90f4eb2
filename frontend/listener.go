package frontend

import (
	"context"
	"errors"
	"net"
	"sync"

	"chasqui/frontend/proxyheader"
)

// listener is a listener for net/http. It counts connections, and finds out where each comes from. While it waits for
// the PROXY header of one connection, others are accepted.
type listener struct {
	net.Listener
	server *Server
	// ready passes connections to Accept.
	ready  chan acceptResult
	closed chan struct{}
	close  sync.Once
}

// acceptResult is what an Accept returns.
type acceptResult struct {
	conn *connection
	err  error
}

// newListener begins to accept the connections of a listener.
func (s *Server) newListener(l net.Listener) net.Listener {
	a := &listener{Listener: l, server: s, ready: make(chan acceptResult), closed: make(chan struct{})}
	s.tasks.Go("accept", func(context.Context) { a.run() })
	return a
}

// run accepts connections until the listener is closed.
func (a *listener) run() {
	for {
		conn, err := a.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			a.pass(acceptResult{err: err})
			return
		case err != nil: // probably because there are no more file descriptors
			a.server.conns.EvictOne()
			a.pass(acceptResult{err: err}) // net/http waits before it accepts again
		case a.server.config.TrustedProxies.Includes(conn.RemoteAddr()):
			a.readHeader(conn)
		default:
			a.admit(conn, proxyheader.DirectOrigin(conn))
		}
	}
}

// readHeader has the PROXY header of a connection read by a task. Until then the connection belongs to the proxy, and
// is the first to give its place to others.
func (a *listener) readHeader(conn net.Conn) {
	place := a.server.conns.Acquire(proxyheader.DirectOrigin(conn).ClientPrefix(), func() { _ = conn.Close() })
	if place == nil {
		_ = conn.Close()
		return
	}
	place.SetBusy(0)
	started := a.server.tasks.Go("read-header", func(ctx context.Context) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // ends the read of the header
		origin, err := a.server.config.TrustedProxies.ReadOrigin(a.server.host.Clock, conn, a.server.config.IdleTimeout)
		if err != nil {
			a.server.host.Log.Debug("connection refused", "from", conn.RemoteAddr().String(), "error", err)
			_ = conn.Close()
		}
		place.Release()
		if err == nil {
			a.admit(conn, origin)
		}
	})
	if !started {
		_ = conn.Close()
		place.Release()
	}
}

// admit passes a connection on if there is room for it.
func (a *listener) admit(conn net.Conn, origin proxyheader.Origin) {
	if c := a.server.connect(conn, origin); c == nil {
		_ = conn.Close()
	} else if !a.pass(acceptResult{conn: c}) {
		_ = c.Close()
	}
}

// pass waits until Accept returns an arrival. It returns false if the listener was closed before.
func (a *listener) pass(next acceptResult) bool {
	select {
	case a.ready <- next:
		return true
	case <-a.closed:
		return false
	}
}

// Accept waits for the next connection for which there is room.
func (a *listener) Accept() (net.Conn, error) {
	select {
	case next := <-a.ready:
		if next.err != nil {
			return nil, next.err
		}
		return next.conn, nil
	case <-a.closed:
		return nil, net.ErrClosed
	}
}

// Close ends the listener. Connections that Accept has returned live on.
func (a *listener) Close() error {
	a.close.Do(func() { close(a.closed) })
	return a.Listener.Close()
}
