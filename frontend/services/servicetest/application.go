package servicetest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/push"
	"chasqui/node"
)

var _ push.Catalog = (*World)(nil)

// Application is an HTTP server that only pushers reach, over pipes. It has the address 10.0.0.1, whatever name is
// asked for.
type Application struct {
	conns chan net.Conn
	Ended chan struct{}
	end   func()
	Short *atomic.Bool
}

var (
	_ node.ExternalDialer = (*Application)(nil)
	_ net.Listener        = (*Application)(nil)
)

func (a *Application) Dial(_ context.Context, _ string, check func(netip.AddrPort) error) (net.Conn, error) {
	if err := check(netip.MustParseAddrPort("10.0.0.1:80")); err != nil {
		return nil, err
	}
	if a.Short.Load() {
		return nil, &net.OpError{Op: "dial", Source: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7)}, Err: node.ErrLocalResource}
	}
	here, there := net.Pipe()
	select {
	case a.conns <- there:
		return here, nil
	case <-a.Ended:
		return nil, io.ErrClosedPipe
	}
}

func (a *Application) Accept() (net.Conn, error) {
	select {
	case conn := <-a.conns:
		return conn, nil
	case <-a.Ended:
		return nil, net.ErrClosed
	}
}

func (a *Application) Close() error {
	a.end()
	return nil
}

func (a *Application) Addr() net.Addr { return new(net.TCPAddr) }

// PushTo starts an application, and a pusher that reaches it.
func (s *Server) PushTo(w *World, handler http.HandlerFunc) *push.Pusher {
	s.T.Helper()
	targets, err := push.ParseTargets([]string{"10.0.0.0/8"})
	require.NoError(s.T, err)
	return s.PushWithin(w, targets, handler)
}

// PushWithin is PushTo with a pusher that may reach only some addresses.
func (s *Server) PushWithin(w *World, targets push.Targets, handler http.HandlerFunc) *push.Pusher {
	s.T.Helper()
	a := &Application{conns: make(chan net.Conn), Ended: make(chan struct{}), Short: &w.Short}
	a.end = sync.OnceFunc(func() { close(a.Ended) })
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(a) }() // returns ErrServerClosed
	s.T.Cleanup(func() { require.NoError(s.T, server.Close()) })
	host := w.Host
	host.External = a
	pusher := s.Installed.StartWorkers(host,
		push.Config{Region: frontendtest.Region, Targets: targets, Draining: func() bool { return false }}, w,
		s.ForServices().Records)
	s.T.Cleanup(pusher.Close)
	return pusher
}

// AllowPush lets services connect to servers outside.
func AllowPush(c *Setup) { c.Services.Push = true }
