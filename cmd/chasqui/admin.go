package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/metrics"
)

// adminFlags are flags of every command that runs one role.
type adminFlags struct {
	Admin string `help:"Address of /livez, /readyz, /metrics, /metrics/queues and, for this machine only, /debug/pprof/; off if empty. Keep it in your own network." placeholder:"HOST:PORT"`
}

const (
	// adminAddress is where "dev" and "up" can be looked at.
	adminAddress = "127.0.0.1:9325"
	// adminHeaderTimeout bounds how long the header of a request may take to arrive, adminReadTimeout all of it, and
	// adminIdleTimeout the pause between two of them. What is streamed as an answer may take longer.
	adminHeaderTimeout = 5 * time.Second
	adminReadTimeout   = 10 * time.Second
	adminIdleTimeout   = 5 * time.Second
	// adminConnectionsMax bounds the connections, which take file descriptors from the service. One more is closed at
	// once. Pages of the console that are shown live take 100 at most, so there is always room for those who ask whether
	// the process lives.
	adminConnectionsMax = 200
	// adminConnectionsShare is which part of the files that the process can have open they may take at most.
	adminConnectionsShare = 8
)

// admin is the HTTP server for those who run the system. It speaks without TLS. Clients of the service never need it. A
// nil admin serves no requests.
type admin struct {
	listener net.Listener
	pages    *http.ServeMux
	roles    int // that the operating system process runs

	mu        sync.Mutex       // guards the fields below
	processes []*role          // the first role of each process that has started
	queues    http.HandlerFunc // answers with the series of queues; nil without a backend host
}

// openAdmin serves on an address, which came from the given flag, for a number of roles. Without roles it shows only
// Go's profiles. stop ends it. The result is nil if there is no address.
func openAdmin(host node.Host, address, flag string, roles int) (a *admin, stop func(), err error) {
	if address == "" {
		return nil, func() {}, nil
	}
	listener, err := cli.Listen(host, address, flag)
	if err != nil {
		return nil, nil, err
	}
	a = &admin{listener: listener, pages: http.NewServeMux(), roles: roles}
	if roles > 0 {
		a.handle("GET /livez", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, "ok\n") })
		a.handle("GET /readyz", a.showReady)
		a.handle("GET /metrics", a.showMetrics)
		a.handle("GET /metrics/queues", a.showQueues)
	}
	a.handle("/debug/pprof/", onlyHere(pprof.Index))
	a.handle("/debug/pprof/profile", onlyHere(pprof.Profile))
	a.handle("/debug/pprof/symbol", onlyHere(pprof.Symbol))
	a.handle("/debug/pprof/trace", onlyHere(pprof.Trace))
	most := adminConnectionsMax
	if host.OpenFilesMax > 0 {
		most = min(most, max(1, host.OpenFilesMax/adminConnectionsShare))
	}
	server := &http.Server{Handler: a.pages, ReadHeaderTimeout: adminHeaderTimeout, ReadTimeout: adminReadTimeout,
		IdleTimeout: adminIdleTimeout}
	host.Tasks.Go("admin", func(context.Context) {
		if err := server.Serve(&boundedListener{Listener: listener, most: int64(most)}); !errors.Is(err,
			http.ErrServerClosed) {
			host.Log.Error("the admin address is not served any more", "address", address, "error", err)
		}
	})
	return a, func() {
		if err := server.Close(); err != nil {
			host.Log.Warn("closing the admin address", "error", err)
		}
	}, nil
}

// handle adds a page. A pattern is as for http.ServeMux. At an address that only this machine reaches, the page answers
// only under a name of this machine: a foreign web page in a browser here may have a name that leads here, and could
// read it.
func (a *admin) handle(pattern string, page http.HandlerFunc) {
	if a == nil {
		return
	}
	a.pages.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if isLoopback(a.address()) && !isLoopback(r.Host) {
			answer(w, http.StatusForbidden, "This address answers only as localhost or by a loopback address, with its port.\n")
			return
		}
		page(w, r)
	})
}

// address returns where the server listens, or "" if it does not.
func (a *admin) address() string {
	if a == nil {
		return ""
	}
	return a.listener.Addr().String()
}

// reachedBeside returns where other machines reach the server, or "" if it does not listen. If it listens on all
// addresses of this machine, that is at the host of beside, another address of the process.
func (a *admin) reachedBeside(beside string) string {
	at := a.address()
	listens, err := netip.ParseAddrPort(at)
	host, _, unclear := net.SplitHostPort(beside)
	if err != nil || unclear != nil || !listens.Addr().IsUnspecified() {
		return at
	}
	return net.JoinHostPort(host, strconv.Itoa(int(listens.Port())))
}

// add shows a process that has started, for which its first role speaks.
func (a *admin) add(p *role) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.processes = append(a.processes, p)
}

// started returns the processes that have started, and whether these are all.
func (a *admin) started() (processes []*role, all bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.processes), len(a.processes) == a.roles
}

// showReady answers 200 if every role can do its work, and 503 otherwise, with a line for each.
func (a *admin) showReady(w http.ResponseWriter, r *http.Request) {
	processes, ready := a.started()
	var text bytes.Buffer
	if !ready {
		text.WriteString("starting\n")
	}
	for _, p := range processes {
		able, detail := p.ready(r.Context())
		ready = ready && able
		fmt.Fprintf(&text, "%s: %s\n", p.host.Name, detail)
	}
	status := http.StatusOK
	if !ready {
		status = http.StatusServiceUnavailable
	}
	answer(w, status, text.String())
}

// showMetrics answers with the numbers of all roles.
func (a *admin) showMetrics(w http.ResponseWriter, _ *http.Request) {
	page := metrics.NewPage()
	addRuntime(page)
	processes, _ := a.started()
	for _, p := range processes {
		if a.roles > 1 {
			page.Of(p.host.Name)
		}
		p.show(page)
	}
	var text bytes.Buffer
	if _, err := page.WriteTo(&text); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, _ = w.Write(text.Bytes()) // an error means that the client is gone
}

// withQueues has the series of queues answered by page.
func (a *admin) withQueues(page http.HandlerFunc) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queues = page
}

// showQueues answers with the series of the queues that a backend host leads. Other roles have none, so that Prometheus
// can ask all hosts alike.
func (a *admin) showQueues(w http.ResponseWriter, r *http.Request) {
	_, all := a.started()
	a.mu.Lock()
	page := a.queues
	a.mu.Unlock()
	switch {
	case page != nil:
		page(w, r)
	case !all:
		answer(w, http.StatusServiceUnavailable, "starting\n")
	default:
		answer(w, http.StatusOK, "")
	}
}

func answer(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // an error means that the client is gone
}

// onlyHere lets only programs on this machine use a page. A web page in a browser on this machine may have a name that
// leads here, so the name must be one of this machine too.
func onlyHere(page http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, err := netip.ParseAddrPort(r.RemoteAddr)
		if err != nil || !from.Addr().Unmap().IsLoopback() || !isLoopback(r.Host) {
			answer(w, http.StatusForbidden, "This page is only for programs on the same machine, by a loopback address.\n")
			return
		}
		page(w, r)
	}
}

// boundedListener closes new connections while there are most.
type boundedListener struct {
	net.Listener
	most int64
	open atomic.Int64
}

// Accept waits for a connection that there is room for.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.open.Add(1) <= l.most {
			return &countedConn{Conn: conn, open: &l.open}, nil
		}
		l.open.Add(-1)
		_ = conn.Close()
	}
}

// countedConn is a connection of a boundedListener.
type countedConn struct {
	net.Conn
	open *atomic.Int64
	once sync.Once
}

// Close closes the connection. net/http may do so twice.
func (c *countedConn) Close() error {
	c.once.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}
