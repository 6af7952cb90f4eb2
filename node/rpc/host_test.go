package rpc

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
)

// clock is the time of the process, or of the synctest bubble.
type clock struct{}

func (clock) Now() time.Time                      { return time.Now() }
func (clock) NewTimer(d time.Duration) node.Timer { return timer{time.NewTimer(d)} }

type timer struct{ *time.Timer }

func (t timer) C() <-chan time.Time { return t.Timer.C }

// loopback is the kernel's network.
type loopback struct{ node.Network }

func (loopback) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }
func (loopback) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// pipes is a network of net.Pipe connections, for synctest: the first Listen's listener takes every dial.
type pipes struct {
	dial func(ctx context.Context, address string) (net.Conn, error)
}

func (p *pipes) Listen(string) (net.Listener, error)   { panic("not used") }
func (p *pipes) Copy(net.Conn, net.Conn, func()) error { panic("not used") }
func (p *pipes) Dial(ctx context.Context, address string) (net.Conn, error) {
	return p.dial(ctx, address)
}

type random struct{}

func (random) Read(p []byte) (int, error) { panic("not used") }
func (random) Uint64() uint64             { return rand.Uint64() }

func testHost(t testing.TB, network node.Network) (node.Host, *nodetest.Output) {
	t.Helper()
	log := new(nodetest.Output)
	host := node.Host{
		Name: "test", Clock: clock{}, Network: network, Random: random{},
		Log:   slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Tasks: node.NewTasks(context.Background()),
		Fail:  func(err error) { panic(err) },
	}
	t.Cleanup(host.Tasks.Stop)
	return host, log
}

const (
	methodEcho   Method = 1 // inline: answers with the body
	methodTask   Method = 2 // in a task: answers with the body
	methodHold   Method = 3 // in a task: sends the call to held and leaves it there
	methodRefuse Method = 4 // fails with CodeConflict
)

// pair is a client and a server that reach each other.
type pair struct {
	server  *Server
	client  *Client
	address string
	log     *nodetest.Output
	held    chan *Call
	serve   chan error
}

// newPair starts a server on l with the handlers above, and a client.
func newPair(t testing.TB, network node.Network, l net.Listener, config Config) *pair {
	t.Helper()
	host, log := testHost(t, network)
	p := &pair{server: NewServer(host, config), client: NewClient(host, config), address: l.Addr().String(), log: log,
		held: make(chan *Call, 1000), serve: make(chan error, 1)}
	p.server.HandleInline(methodEcho, func(c *Call) { c.Reply(c.Body()) })
	p.server.Handle(methodTask, func(c *Call) { c.Reply(c.Body()) })
	p.server.Handle(methodHold, func(c *Call) { p.held <- c })
	p.server.HandleInline(methodRefuse, func(c *Call) { c.Fail(&RemoteError{Code: CodeConflict, Message: "no"}) })
	go func() { p.serve <- p.server.Serve(l) }()
	t.Cleanup(func() {
		p.client.Close()
		p.server.Close()
		require.NoError(t, <-p.serve)
	})
	return p
}

// loopbackConfig is DefaultConfig with the patience that a busy machine needs. Silence has tests in virtual time.
func loopbackConfig() Config {
	config := DefaultConfig()
	config.DialTimeout, config.PingInterval, config.WriteTimeout = time.Minute, time.Minute, 5*time.Minute
	return config
}

func newLoopbackPair(t testing.TB, config Config) *pair {
	t.Helper()
	l, err := net.Listen("tcp", ports.ForTest(t)) // some tests dial it after the server has closed
	require.NoError(t, err)
	return newPair(t, loopback{}, l, config)
}
