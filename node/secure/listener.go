package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

const (
	// greetingsMax limits a listener's "greetings": connections that are in their handshake or wait for Accept. A
	// further connection closes the oldest. A legitimate handshake takes milliseconds, so it completes before it
	// becomes the oldest.
	greetingsMax = 256
	// greetingsShare limits greetings to 1/greetingsShare of the host's file descriptors.
	greetingsShare = 8
	// greetingTimeout bounds a handshake. It is longer than the time for which rpc waits for it at the other end.
	greetingTimeout = 2 * time.Second
)

// listener accepts connections in one task and runs each handshake in its own task, so that a slow or idle peer blocks
// no other peer.
type listener struct {
	net.Listener
	network  *Network
	most     int // limit on concurrent greetings
	tasks    *node.Tasks
	accepted chan accepted

	mu        sync.Mutex       // guards the fields below
	greetings []net.Conn       // the oldest first
	tunnels   map[rpc.Peer]int // by caller
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

// Listen starts accepting connections on address. Accept returns them after their handshake.
func (n *Network) Listen(address string) (net.Listener, error) {
	inner, err := n.host.Network.Listen(address)
	if err != nil {
		return nil, err
	}
	most := greetingsMax
	if n.host.OpenFilesMax > 0 {
		most = min(most, max(1, n.host.OpenFilesMax/greetingsShare))
	}
	l := &listener{Listener: inner, network: n, most: most, tasks: n.host.Tasks.Group(), accepted: make(chan accepted),
		tunnels: map[rpc.Peer]int{}}
	if !l.tasks.Go("accept TLS connections", l.run) {
		return nil, errors.Join(net.ErrClosed, inner.Close())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.own = l
	return l, nil
}

// Accept waits for a connection from an authenticated peer.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.tasks.Context().Done():
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

// Close stops listening, and ends the handshakes under way.
func (l *listener) Close() error {
	err := l.Listener.Close()
	l.tasks.Stop()
	return err
}

// run accepts connections until the listener is closed.
func (l *listener) run(ctx context.Context) {
	for ctx.Err() == nil {
		raw, err := l.Listener.Accept()
		if err != nil {
			l.deliver(ctx, accepted{err: err}) // the caller of Accept decides when to retry
			continue
		}
		l.begin(raw)
		if !l.tasks.Go("TLS handshake", func(ctx context.Context) { l.handshake(ctx, raw) }) {
			l.end(raw)
			l.close(raw)
		}
	}
}

// deliver hands a result to Accept and reports whether it was taken.
func (l *listener) deliver(ctx context.Context, a accepted) bool {
	select {
	case l.accepted <- a:
		return true
	case <-ctx.Done():
		return false
	}
}

// begin counts a connection among the greetings, and closes the oldest if there are too many.
func (l *listener) begin(raw net.Conn) {
	l.mu.Lock()
	var oldest net.Conn
	if len(l.greetings) >= l.most {
		oldest = l.greetings[0]
		l.greetings = slices.Delete(l.greetings, 0, 1)
	}
	l.greetings = append(l.greetings, raw)
	l.mu.Unlock()
	if oldest != nil {
		l.close(oldest)
	}
}

func (l *listener) end(raw net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.Index(l.greetings, raw); at >= 0 {
		l.greetings = slices.Delete(l.greetings, at, at+1)
	}
}

func (l *listener) close(raw net.Conn) {
	if err := raw.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		l.network.host.Log.Debug("close a connection", "error", err)
	}
}

// handshake authenticates a peer and dispatches the connection by its ALPN protocol.
func (l *listener) handshake(ctx context.Context, raw net.Conn) {
	defer l.end(raw)
	host := l.network.host
	err := raw.SetDeadline(host.Clock.Now().Add(greetingTimeout))
	encrypted := tls.Server(newWire(raw), l.network.config)
	protocol := ""
	if err == nil && encrypted.HandshakeContext(ctx) == nil {
		protocol = encrypted.ConnectionState().NegotiatedProtocol
	}
	if protocol == joinProtocol || protocol == foundProtocol {
		if err := l.network.answer(ctx, encrypted); err != nil {
			host.Log.Debug("cannot respond to a host that wants to join", "from", raw.RemoteAddr().String(), "error", err)
		}
		l.close(raw)
		return
	}
	var c net.Conn
	if err == nil {
		c, err = l.network.handshake(ctx, raw, encrypted, "") // returns the same error, if the handshake had one
	}
	if err == nil && protocol == relayedProtocol {
		c, err = l.network.acceptRelayed(ctx, c)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err != nil {
		l.refused(raw, err)
		return
	}
	if protocol == relayProtocol {
		l.end(raw)
		err := l.relay(ctx, c.(*conn))
		host.Log.Debug("a tunnel has ended", "peer", c.(*conn).peer.ID, "error", err)
		l.close(c)
		return
	}
	if protocol == clientsProtocol {
		l.end(raw) // it is no greeting any more
		l.network.deliverClientConn(ctx, c.(*conn))
		return
	}
	if !l.deliver(ctx, accepted{conn: c}) {
		l.close(c)
	}
}

// refused reports a peer with an unpinned key as a problem, because it may be one of the operators' own hosts. A
// revoked key is no problem: operators want it refused. Any peer can cause the other handshake errors, so reporting
// them would flood the log.
func (l *listener) refused(raw net.Conn, err error) {
	l.network.host.Log.Debug("rejected a connection", "from", raw.RemoteAddr().String(), "error", err)
	stranger, ok := errors.AsType[*unknownKeyError](err)
	if ok && !stranger.revoked {
		from, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
		l.network.host.Problems.Note(health.KeyRefused, "", "a host at "+from+" was rejected: "+stranger.Error())
		l.network.reportStranger(Stranger{IP: from, Fingerprint: stranger.key})
	}
}
