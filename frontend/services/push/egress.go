package push

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"chasqui/metadata"
	"chasqui/node"
)

const (
	// ResponseBytesMax is how much of a response is read.
	ResponseBytesMax = 64 << 10
	// reachTimeout bounds the attempt to connect to a server, and idleTimeout how long a connection is kept for the next
	// request.
	reachTimeout = 5 * time.Second
	idleTimeout  = 30 * time.Second
	// idleMax bounds the connections that are kept.
	idleMax = 1000
)

// Egress is the way of a frontend's requests to servers outside the cluster. Pushes and sources share its rules for
// addresses, and its memory. The methods may be called concurrently.
type Egress struct {
	client   *http.Client
	memory   *memory
	requests *node.Tasks
}

// Client returns the client that reaches only what the operator allows.
func (e *Egress) Client() *http.Client { return e.client }

// Response is the response of an HTTP server.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
	// Truncated says that the body has ended too early, or is longer than ResponseBytesMax.
	Truncated bool
}

// Do sends a request. It always reads the body, because only then can the connection serve the next request.
func (e *Egress) Do(request *http.Request) (Response, error) {
	response, err := e.client.Do(request)
	if err != nil {
		return Response{}, WithoutURL(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, ResponseBytesMax+1))
	truncated := err != nil || len(body) > ResponseBytesMax
	return Response{Status: response.StatusCode, Header: response.Header, Body: body, Truncated: truncated}, nil
}

// WithoutURL returns an error of a request without the URL, in which there may be a secret.
func WithoutURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// Go starts a request whose messages Pusher.Close waits for. It returns false if this frontend stops.
func (e *Egress) Go(name string, request func(ctx context.Context)) bool {
	return e.requests.Go(name, request)
}

// AcquireBytes waits until there is room for an answer to a queue, and takes it until ReleaseBytes. It returns false if
// ctx ends.
func (e *Egress) AcquireBytes(ctx context.Context, queue metadata.QueueKey, bytes int) bool {
	return e.memory.take(ctx, holder{QueueKey: queue, answers: true}, bytes, 1) > 0
}

// ReleaseBytes returns room.
func (e *Egress) ReleaseBytes(queue metadata.QueueKey, bytes int) {
	e.memory.give(holder{QueueKey: queue, answers: true}, bytes)
}

// newClient returns a client that opens connections with dial. It follows no redirects and no settings of the
// environment: both could lead it where the operator does not allow it.
func newClient(dial func(ctx context.Context, address string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext:  func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
			MaxIdleConns: idleMax, MaxIdleConnsPerHost: idleMax, IdleConnTimeout: idleTimeout,
			DisableCompression: true, MaxResponseHeaderBytes: ResponseBytesMax,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// dial connects to a server, if it is allowed.
func (p *Pusher) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.host.External.Dial(ctx, address, p.guard.check)
	if err != nil {
		return nil, err
	}
	if toItself(conn) {
		return nil, errors.Join(errForbidden, conn.Close())
	}
	return conn, nil
}

// toItself reports whether a connection leads to this machine, by an address that the cluster need not know. Loopback
// addresses do not count, because the operator must have named them.
func toItself(conn net.Conn) bool {
	here, errHere := netip.ParseAddrPort(conn.LocalAddr().String())
	there, errThere := netip.ParseAddrPort(conn.RemoteAddr().String())
	return errHere == nil && errThere == nil && here.Addr() == there.Addr() && !here.Addr().IsLoopback()
}

// hostPort returns the address of a URL's server.
func hostPort(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}
