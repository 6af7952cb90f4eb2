// Package adminserver is the HTTP server at the address of --admin: liveness, readiness, metrics and Go's profiles.
// Roles add pages of their own, such as the web console.
package adminserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	library "github.com/VictoriaMetrics/metrics"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/webpage"
	"chasqui/node"
	"chasqui/node/metrics"
)

const (
	// headerTimeout bounds how long the header of a request may take to arrive, readTimeout all of it, and
	// idleTimeout the pause between two of them. What is streamed as an answer may take longer.
	headerTimeout = 5 * time.Second
	readTimeout   = 10 * time.Second
	idleTimeout   = 5 * time.Second
	// connectionsMax bounds the connections, which take file descriptors from the service. One more is closed at
	// once. Pages of the console that are shown live take 100 at most, so there is always room for those who ask whether
	// the process lives.
	connectionsMax = 200
	// connectionsShare is which part of the files that the process can have open they may take at most.
	connectionsShare = 8
)

// Process is a chasqui process as the server shows it. "dev" runs several in one operating system process.
type Process struct {
	Name string
	// Ready reports whether the process can do its work, with a line of detail for /readyz.
	Ready func(ctx context.Context) (ready bool, detail string)
	// Serving is like Ready, for /servingz: the process is ready, and can serve some queue at the moment.
	Serving func(ctx context.Context) (serving bool, detail string)
	// Gap returns why the process fails /readyz?whole although it is ready, or "".
	Gap func() string
	// Metrics adds the metrics of the process to a page.
	Metrics func(page *metrics.Page)
}

// Server is the HTTP server for operators. Clients of the service never need it. A nil Server serves no requests, and
// all its methods but Mux and EnableTLS may be called.
type Server struct {
	listener net.Listener
	clock    node.Clock
	pages    *http.ServeMux
	roles    int                        // that the operating system process runs
	tls      atomic.Pointer[tls.Config] // nil without a certificate

	mu        sync.Mutex       // guards the fields below
	processes []Process        // that have started
	scraped   time.Time        // when /metrics was last read
	hosts     webpage.Hosts    // the names under which browsers may read pages
	queues    http.HandlerFunc // answers with the series of queues; nil without a backend host
}

// Open serves on an address, which came from the given flag, for a number of roles. Without roles it shows only
// Go's profiles. stop ends it. The result is nil if there is no address.
func Open(host node.Host, address, flag string, roles int) (s *Server, stop func(), err error) {
	if address == "" {
		return nil, func() {}, nil
	}
	listener, err := cli.Listen(host, address, flag)
	if err != nil {
		return nil, nil, err
	}
	s = &Server{listener: listener, clock: host.Clock, pages: http.NewServeMux(), roles: roles}
	if roles > 0 {
		s.HandlePublic("GET /livez", func(w http.ResponseWriter, _ *http.Request) { WriteText(w, http.StatusOK, "ok\n") })
		s.HandlePublic("GET /readyz", s.showReady)
		s.HandlePublic("GET /servingz", s.showServing)
		s.Handle("GET /metrics", s.showMetrics)
		s.Handle("GET /metrics/queues", s.showQueues)
	}
	s.Handle("/debug/pprof/", onlyHere(pprof.Index))
	s.Handle("/debug/pprof/profile", onlyHere(pprof.Profile))
	s.Handle("/debug/pprof/symbol", onlyHere(pprof.Symbol))
	s.Handle("/debug/pprof/trace", onlyHere(pprof.Trace))
	most := connectionsMax
	if host.OpenFilesMax > 0 {
		most = min(most, max(1, host.OpenFilesMax/connectionsShare))
	}
	server := &http.Server{Handler: http.HandlerFunc(s.serveHTTP), ConnContext: withConn,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(host.Log.Handler(), slog.LevelWarn)}
	host.Tasks.Go("admin", func(context.Context) {
		bounded := &boundedListener{Listener: listener, most: int64(most)}
		if err := server.Serve(dualListener{bounded, &s.tls}); !errors.Is(err, http.ErrServerClosed) {
			host.Log.Error("the admin server has stopped", "address", address, "error", err)
		}
	})
	return s, func() {
		if err := server.Close(); err != nil {
			host.Log.Warn("closing the admin address", "error", err)
		}
	}, nil
}

// Handle adds a page. A pattern is as for http.ServeMux. A browser gets the page only under a host name that no foreign
// web page can have, because such a page could read it (DNS rebinding).
func (s *Server) Handle(pattern string, page http.HandlerFunc) {
	s.HandlePublic(pattern, func(w http.ResponseWriter, r *http.Request) {
		if webpage.IsFromBrowser(r) && s.AllowedHosts().MayBeRebound(r.Host) {
			WriteText(w, http.StatusForbidden, "To prevent DNS rebinding attacks, browsers must open this page by the "+
				"server's IP address, or by a name in --allow-host.\n")
			return
		}
		page(w, r)
	})
}

// AllowHosts sets the names under which browsers may read the pages of Handle.
func (s *Server) AllowHosts(hosts webpage.Hosts) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts = hosts
}

// AllowedHosts returns what AllowHosts has set.
func (s *Server) AllowedHosts() webpage.Hosts {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts
}

// HandlePublic is Handle for a page without secrets, such as a health check, which some monitors request with the
// headers of a browser. At an address that only this machine reaches, it still needs a name of this machine.
func (s *Server) HandlePublic(pattern string, page http.HandlerFunc) {
	if s == nil {
		return
	}
	s.pages.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if cli.IsLoopback(s.Address()) && !cli.IsLoopback(r.Host) {
			WriteText(w, http.StatusForbidden,
				"This server accepts requests only for localhost or a loopback address, with its port.\n")
			return
		}
		page(w, r)
	})
}

// Mux returns the router, for a handler that does not want the check of the host name that Handle makes.
func (s *Server) Mux() *http.ServeMux { return s.pages }

// Address returns where the server listens, or "" if it does not.
func (s *Server) Address() string {
	if s == nil {
		return ""
	}
	return s.listener.Addr().String()
}

// AdvertisedAddress returns where other machines reach the server, or "" if it does not listen. If it listens on
// all addresses of this machine, that is at the host of beside, another address of the process.
func (s *Server) AdvertisedAddress(beside string) string {
	at := s.Address()
	listens, err := netip.ParseAddrPort(at)
	host, _, unclear := net.SplitHostPort(beside)
	if err != nil || unclear != nil || !listens.Addr().IsUnspecified() {
		return at
	}
	return net.JoinHostPort(host, strconv.Itoa(int(listens.Port())))
}

// Scraped returns when /metrics was last read, or the zero time.
func (s *Server) Scraped() time.Time {
	if s == nil {
		return time.Time{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scraped
}

// Add registers a process that has started.
func (s *Server) Add(p Process) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = append(s.processes, p)
}

// started returns the processes that have started, and whether these are all.
func (s *Server) started() (processes []Process, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.processes), len(s.processes) == s.roles
}

// showReady says whether every role can do its work. /readyz?servingz is /servingz for a caller that does not know the
// version of this program: releases without that check ignore the query, where the path would get 404.
// With the query "whole", the check also fails while the other machines must keep running because of this one.
func (s *Server) showReady(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	s.showCheck(w, func(p Process) (bool, string) {
		if query.Has("whole") {
			if gap := p.Gap(); gap != "" {
				return false, gap
			}
		}
		if query.Has("servingz") {
			return p.Serving(r.Context())
		}
		return p.Ready(r.Context())
	})
}

// showServing says whether clients should come here.
func (s *Server) showServing(w http.ResponseWriter, r *http.Request) {
	s.showCheck(w, func(p Process) (bool, string) { return p.Serving(r.Context()) })
}

// showCheck answers 200 if every role passes a check, and 503 otherwise, with a line for each.
func (s *Server) showCheck(w http.ResponseWriter, check func(Process) (passes bool, detail string)) {
	processes, ready := s.started()
	var text bytes.Buffer
	if !ready {
		text.WriteString("starting\n")
	}
	for _, p := range processes {
		able, detail := check(p)
		ready = ready && able
		fmt.Fprintf(&text, "%s: %s\n", p.Name, detail)
	}
	status := http.StatusOK
	if !ready {
		status = http.StatusServiceUnavailable
	}
	WriteText(w, status, text.String())
}

// showMetrics answers with the numbers of all roles.
func (s *Server) showMetrics(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	s.scraped = s.clock.Now()
	s.mu.Unlock()
	page := metrics.NewPage()
	addRuntime(page)
	processes, _ := s.started()
	for _, p := range processes {
		if s.roles > 1 {
			page.Of(p.Name)
		}
		p.Metrics(page)
	}
	var text bytes.Buffer
	if _, err := page.WriteTo(&text); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, _ = w.Write(text.Bytes()) // an error means that the client is gone
}

// addRuntime adds what Go and the operating system know about the process. The library knows more than the table has.
func addRuntime(page *metrics.Page) {
	var text bytes.Buffer
	library.WriteProcessMetrics(&text)
	library.WriteFDMetrics(&text)
	for line := range strings.Lines(text.String()) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if value, err := strconv.ParseFloat(number, 64); err == nil && page.Has(name) {
			page.Add(name, value)
		}
	}
	page.Add("go_info", 1, runtime.Version())
}

// SetQueueMetrics sets the handler of /metrics/queues.
func (s *Server) SetQueueMetrics(page http.HandlerFunc) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues = page
}

// showQueues answers with the series of the queues that a backend host leads. Other roles have none, so that Prometheus
// can ask all hosts alike.
func (s *Server) showQueues(w http.ResponseWriter, r *http.Request) {
	_, all := s.started()
	s.mu.Lock()
	page := s.queues
	s.mu.Unlock()
	switch {
	case page != nil:
		page(w, r)
	case !all:
		WriteText(w, http.StatusServiceUnavailable, "starting\n")
	default:
		WriteText(w, http.StatusOK, "")
	}
}

// WriteText writes a response in plain text.
func WriteText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // an error means that the client is gone
}

// onlyHere lets only programs on this machine use a page. A web page in a browser on this machine may have a name that
// leads here, so the name must be one of this machine too.
func onlyHere(page http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, err := netip.ParseAddrPort(r.RemoteAddr)
		if err != nil || !from.Addr().Unmap().IsLoopback() || !cli.IsLoopback(r.Host) {
			WriteText(w, http.StatusForbidden, "This page is available only from the same machine, on a loopback address.\n")
			return
		}
		if webpage.MayBeForeign(r) { // an image would be enough to start a profile
			WriteText(w, http.StatusForbidden, "Other web pages cannot request this page.\n")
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
