package servicetest

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/push"
	"chasqui/node"
	"chasqui/node/nodetest"
)

var _ push.Catalog = (*World)(nil)

// Application is an HTTP server that only pushers reach, over pipes. It has the address 10.0.0.1, whatever name is
// asked for.
type Application struct {
	*nodetest.PipeListener
	Short *atomic.Bool
}

var _ node.ExternalDialer = (*Application)(nil)

func (a *Application) Dial(ctx context.Context, _ string, check func(netip.AddrPort) error) (net.Conn, error) {
	if err := check(netip.MustParseAddrPort("10.0.0.1:80")); err != nil {
		return nil, err
	}
	if a.Short.Load() {
		return nil, &net.OpError{Op: "dial", Source: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7)}, Err: node.ErrLocalResource}
	}
	return a.PipeListener.Dial(ctx, "")
}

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
	a := &Application{PipeListener: nodetest.NewPipeListener("10.0.0.1:80"), Short: &w.Short}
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
