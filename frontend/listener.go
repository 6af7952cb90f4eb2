package frontend

import (
	"context"
	"errors"
	"net"
	"sync"

	"chasqui/frontend/connlimit"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
)

// This file accepts client connections for net/http, and finds out each client's address. A balancer begins its
// connections with a PROXY header, which has the address of the real client. Each connection also needs a permit from
// the server's connection limiter (Server.conns), which may evict idle connections to make one available.

// listener wraps a net.Listener. It reads each PROXY header in a separate task, so that a slow header does not delay
// other connections.
type listener struct {
	net.Listener
	host   node.Host
	config *Config
	conns  *connlimit.Limiter
	// ready passes connections to Accept.
	ready  chan acceptResult
	closed chan struct{} // closed by Close
	close  sync.Once
}

// acceptResult is the result of one call of Accept.
type acceptResult struct {
	conn *connection
	err  error
}

// newListener wraps inner, and starts to accept its connections.
func newListener(inner net.Listener, host node.Host, config *Config, conns *connlimit.Limiter) net.Listener {
	l := &listener{
		Listener: inner, host: host, config: config, conns: conns,
		ready: make(chan acceptResult), closed: make(chan struct{}),
	}
	host.Tasks.Go("accept", func(context.Context) { l.run() })
	return l
}

// run accepts connections until the listener is closed.
func (l *listener) run() {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			l.passToAccept(acceptResult{err: err})
			return
		case err != nil: // probably the process is out of file descriptors, so free one
			l.conns.EvictOne()
			l.passToAccept(acceptResult{err: err}) // net/http waits before it accepts again
		case l.config.TrustedProxies.Includes(conn.RemoteAddr()):
			l.readHeader(conn)
		default:
			l.admit(conn, proxyheader.DirectOrigin(conn))
		}
	}
}

// readHeader starts a task that reads a connection's PROXY header and then admits the connection. Until the client is
// known, the connection holds a temporary permit under the proxy's address.
func (l *listener) readHeader(conn net.Conn) {
	closeConn := func() { _ = conn.Close() }
	permit := l.conns.Acquire(proxyheader.DirectOrigin(conn).ClientPrefix(), closeConn)
	if permit == nil {
		closeConn()
		return
	}
	permit.SetBusy(0) // the limiter may evict the connection at any time

	started := l.host.Tasks.Go("read-header", func(ctx context.Context) {
		stop := context.AfterFunc(ctx, closeConn) // interrupts the read when the server closes
		defer stop()
		origin, err := l.config.TrustedProxies.ReadOrigin(l.host.Clock, conn, l.config.IdleTimeout)
		if err != nil {
			l.host.Log.Debug("connection refused", "from", conn.RemoteAddr().String(), "error", err)
			closeConn()
			permit.Release()
			return
		}
		permit.Release()
		l.admit(conn, origin)
	})
	if !started {
		closeConn()
		permit.Release()
	}
}

// admit passes a connection to Accept if it gets a permit, and closes it otherwise.
func (l *listener) admit(conn net.Conn, origin proxyheader.Origin) {
	c := l.connect(conn, origin)
	if c == nil {
		_ = conn.Close()
		return
	}
	if !l.passToAccept(acceptResult{conn: c}) {
		_ = c.Close()
	}
}

// passToAccept blocks until Accept has taken next. It returns false if the listener is closed first.
func (l *listener) passToAccept(next acceptResult) bool {
	select {
	case l.ready <- next:
		return true
	case <-l.closed:
		return false
	}
}

// Accept waits for the next admitted connection.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case next := <-l.ready:
		if next.err != nil {
			return nil, next.err
		}
		return next.conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener. Connections that Accept has returned stay open.
func (l *listener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
