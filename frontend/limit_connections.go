package frontend

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"chasqui/frontend/bulkhead"
	"chasqui/frontend/connlimit"
	"chasqui/frontend/consumers"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
)

// This file wraps each client connection, to protect the server from clients that are idle, slow or too many. Every
// connection holds a permit from package connlimit, and reports to it how much memory it uses and whether it is busy.
// When connections or memory run short, the limiter evicts connections that are not busy. Permit.SetBusy(d) protects a
// connection for the duration d, so SetBusy(0) marks it as evictable.

const (
	// transferChunkBytes is the unit in which the progress of a request or a response is measured.
	transferChunkBytes = 64 << 10
	// progressTimeout is how long a client may take for one chunk before it counts as slow, and can be evicted.
	progressTimeout = time.Second
	// headerLineBytes estimates the memory that net/http needs for a header line besides its text: an entry in a map.
	headerLineBytes = 128
)

// connection is one connection of a client. net/http reads and writes it.
//
// Its permit counts the memory of a request and of its response, until the response is written. The connection can be
// evicted while it is idle or slow, but not while its request is being executed.
type connection struct {
	net.Conn
	clock  node.Clock
	config *Config
	origin proxyheader.Origin
	permit *connlimit.Permit
	// writing says that a Write is in progress.
	writing atomic.Bool
	// closed says that Close was called.
	closed atomic.Bool
	// evicted is closed when the connection is evicted.
	evicted chan struct{}

	// Only the goroutine that reads uses these fields.
	unused     bool // no byte has arrived yet
	idle       bool // no byte of the next request has arrived yet
	inHeader   bool // a request's header is arriving
	chunkBytes int  // bytes read of the current chunk

	// clientStats caches the statistics that counted the client's latest request in each role (observe_consumers.go).
	// Only the goroutine that handles requests uses it.
	clientStats [clientRoles]*consumers.Consumer
}

// connect acquires a permit for conn and wraps it. It returns nil if no permit is available.
func (l *listener) connect(conn net.Conn, origin proxyheader.Origin) *connection {
	c := &connection{
		Conn: conn, clock: l.host.Clock, config: l.config, origin: origin,
		evicted: make(chan struct{}), unused: true, idle: true,
	}
	source := origin.ClientPrefix()
	if l.config.BehindHTTPProxy { // the address is that of the proxy
		source = netip.Prefix{}
	}
	c.permit = l.conns.Acquire(source, c.evict)
	if c.permit == nil {
		return nil
	}
	c.permit.SetBusy(0)
	return c
}

// evict is called by the limiter to evict the connection.
func (c *connection) evict() {
	close(c.evicted)
	if c.writing.Load() {
		_ = c.Conn.Close() // the client is not reading its response anyway
	} else {
		_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // a past deadline ends the read, but a response can still be sent
	}
}

// Read reads bytes from the client, and counts them as held by this connection.
func (c *connection) Read(p []byte) (int, error) {
	if c.permit.Evicted() {
		return 0, os.ErrDeadlineExceeded
	}
	n, err := c.Conn.Read(p)
	if n == 0 {
		return n, err
	}

	if c.unused { // the connection's first bytes: from now on ReadTimeout applies, and not the longer IdleTimeout
		c.unused = false
		if err := c.Conn.SetReadDeadline(c.clock.Now().Add(c.config.ReadTimeout)); err != nil {
			return 0, err
		}
	}
	if c.idle { // these are the first bytes of a request
		c.inHeader = true
		c.beginChunk()
	}
	c.chunkBytes += n
	if c.chunkBytes >= transferChunkBytes {
		c.beginChunk()
	}

	charge := n
	if c.inHeader {
		charge += headerLineBytes * bytes.Count(p[:n], []byte("\n"))
	}
	c.permit.AddRequestBytes(charge) // may evict this connection
	if c.permit.Evicted() {
		return 0, os.ErrDeadlineExceeded
	}
	return n, err
}

// beginChunk gives the client progressTimeout to send the next chunk. After that time, the connection can be evicted.
func (c *connection) beginChunk() {
	c.idle = false
	c.chunkBytes = 0
	c.permit.ExpectProgress(progressTimeout)
}

// Write sends response bytes to the client. Config.WriteTimeout applies to each chunk, not to the whole of p.
func (c *connection) Write(p []byte) (n int, err error) {
	c.writing.Store(true)
	defer c.writing.Store(false)
	// During a write, the connection is protected for only one chunk at a time, so that a slow reader can be evicted.
	// SetBusy returns the previous protection, which is restored afterwards.
	busyBefore := c.permit.SetBusy(progressTimeout)
	defer func() { c.permit.SetBusy(busyBefore) }()
	for n < len(p) && err == nil {
		c.permit.SetBusy(progressTimeout)
		if err := c.Conn.SetWriteDeadline(c.clock.Now().Add(c.config.WriteTimeout)); err != nil {
			return n, err
		}
		var written int
		written, err = c.Conn.Write(p[n:min(len(p), n+transferChunkBytes)])
		n += written
	}
	return n, err
}

// SetReadDeadline implements net.Conn. net/http gives a new connection only the short timeout for a header. Until the
// first byte arrives, SetReadDeadline uses Config.IdleTimeout instead, so that a new connection may be idle for as long
// as a used one.
func (c *connection) SetReadDeadline(t time.Time) error {
	if c.unused {
		t = c.clock.Now().Add(c.config.IdleTimeout)
	}
	return c.Conn.SetReadDeadline(t)
}

// RemoteAddr returns the client's address.
func (c *connection) RemoteAddr() net.Addr {
	if c.origin.Client == nil {
		return c.Conn.RemoteAddr()
	}
	return c.origin.Client
}

// CloseWrite closes the sending side, so that the client gets the last response even if it is still sending.
func (c *connection) CloseWrite() error {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	return half.CloseWrite()
}

// Close closes the connection and releases its permit.
func (c *connection) Close() error {
	defer c.permit.Release()
	c.closed.Store(true)
	return c.Conn.Close()
}

// onConnState is called by net/http when the state of a connection changes. Once a response has been written, it
// releases the memory that was counted for the request, and marks the connection as evictable.
func onConnState(conn net.Conn, state http.ConnState) {
	c := conn.(*connection)
	if state == http.StateIdle {
		c.idle = true
		c.inHeader = false
		c.permit.ReleaseBytes()
		c.permit.SetBusy(0)
	}
}

// The receiver of the methods below is nil for a request without a connection: one from within this process, or from a
// test.

// clientOrigin returns where the connection comes from.
func (c *connection) clientOrigin() proxyheader.Origin {
	if c == nil {
		return proxyheader.Origin{}
	}
	return c.origin
}

// setBodyDeadline must be called when a request's header is complete. The body must then arrive within
// Config.ReadTimeout.
func (c *connection) setBodyDeadline() {
	if c == nil {
		return
	}
	c.inHeader = false
	if c.idle { // the header was pipelined: it was read together with the previous request
		c.beginChunk()
	}
	// An error means that the connection is closed. The next read fails then too.
	_ = c.Conn.SetReadDeadline(c.clock.Now().Add(c.config.ReadTimeout))
}

// suspendReading must be called before the server postpones reading a body. The client does not count as slow until
// resume is called.
func (c *connection) suspendReading() (resume func()) {
	if c == nil {
		return func() {}
	}
	c.permit.SetBusy(bulkhead.TurnWaitMax) // the server postpones a body for at most this time
	return func() {
		c.beginChunk()
		c.setBodyDeadline()
	}
}

// markRequestRead must be called when a request has arrived completely. It protects the connection from eviction, and
// returns false if it has been evicted already.
func (c *connection) markRequestRead() bool {
	if c == nil {
		return true
	}
	c.permit.SetBusy(connlimit.Forever)
	return !c.permit.Evicted()
}

// markAuthenticated moves the request's bytes to the memory budget of authenticated requests, and returns false if they
// do not fit.
func (c *connection) markAuthenticated() bool { return c == nil || c.permit.Accept() }

// addResponseBytes counts n bytes of a response against the memory budget.
func (c *connection) addResponseBytes(n int) {
	if c != nil {
		c.permit.AddResponseBytes(n)
	}
}

// pause delays the response to a rejected request by d. The connection can be evicted meanwhile, which ends the pause.
func (c *connection) pause(ctx context.Context, d time.Duration) {
	if c == nil {
		return
	}
	c.permit.SetBusy(0)
	node.WaitFor(ctx, c.clock, c.evicted, d)
}

// connectionKey is the context key of a request's connection.
type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, conn)
}

// connectionOf returns the connection of a request, or nil if it has none.
func connectionOf(r *http.Request) *connection {
	c, _ := r.Context().Value(connectionKey{}).(*connection)
	return c
}

// clientSourceOf returns the limiter's entry for the client address of the request that ctx belongs to. A request
// without a connection gets a new, empty entry.
func clientSourceOf(ctx context.Context) *connlimit.Source {
	if c, ok := ctx.Value(connectionKey{}).(*connection); ok {
		return c.permit.Source()
	}
	return new(connlimit.Source)
}
