package adminserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// One port serves both TLS and plain HTTP: people need TLS for the web console, while probes and scrapers are set up
// for plain HTTP. The first byte of a connection tells the two apart.

// handshakeRecord is the first byte that a TLS client sends. No HTTP method begins with it.
const handshakeRecord = 0x16

// EnableTLS makes the server accept TLS too. Handlers find it in http.Request.TLS.
func (s *Server) EnableTLS(config *tls.Config) { s.tls.Store(config) }

// HasTLS reports whether EnableTLS was called.
func (s *Server) HasTLS() bool { return s != nil && s.tls.Load() != nil }

// dualListener accepts connections with and without TLS.
type dualListener struct {
	net.Listener
	config *atomic.Pointer[tls.Config]
}

// Accept does not wait for the first byte, so that a silent client delays no other.
func (l dualListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &dualConn{Conn: conn, stream: sync.OnceValue(func() net.Conn { return detectTLS(conn, l.config) })}, nil
}

// dualConn is a connection of a dualListener.
type dualConn struct {
	net.Conn
	// stream returns what carries HTTP. Its first call waits for a byte, until the read deadline of the connection.
	stream func() net.Conn
}

func (c *dualConn) Read(p []byte) (int, error)  { return c.stream().Read(p) }
func (c *dualConn) Write(p []byte) (int, error) { return c.stream().Write(p) }

// detectTLS returns conn, within TLS if the client begins a handshake.
func detectTLS(conn net.Conn, config *atomic.Pointer[tls.Config]) net.Conn {
	peeked := &peekedConn{Conn: conn, reader: bufio.NewReader(conn)}
	first, err := peeked.reader.Peek(1) // after an error, the next read fails in the same way
	if current := config.Load(); err == nil && first[0] == handshakeRecord && current != nil {
		return tls.Server(peeked, current)
	}
	return peeked
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// connKey is the key of a request's *dualConn in its context.
type connKey struct{}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// serveHTTP sets Request.TLS, which net/http does only for a *tls.Conn, and passes the request to its page.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if secure, ok := r.Context().Value(connKey{}).(*dualConn).stream().(*tls.Conn); ok {
		r = r.WithContext(r.Context()) // a copy, because a handler must not change its request
		r.TLS = new(secure.ConnectionState())
	}
	s.pages.ServeHTTP(w, r)
}
