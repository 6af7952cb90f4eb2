package rpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

// Pauses after an Accept that failed because the host lacks file descriptors or memory.
const (
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
)

// connectionsOfPeerMax limits the connections of one authenticated peer. A host normally keeps one. A further
// connection closes the oldest, so that one peer cannot use up MaxConnections.
const connectionsOfPeerMax = 16

// Server serves calls. Register handlers before Serve. A handler that is registered later serves only the calls that
// arrive after it. All methods may be called concurrently.
type Server struct {
	host     node.Host
	config   Config
	tasks    *node.Tasks
	guard    Guard                              // nil if all calls are allowed
	handlers atomic.Pointer[map[Method]handler] // replaced as a whole, under mu

	mu        sync.Mutex // guards all below
	closed    bool
	listeners map[net.Listener]bool
	conns     map[*serverConn]uint64 // each with its sequence number of arrival
	accepted  uint64                 // connections so far
	refusing  bool                   // the last connection was refused for MaxConnections, and logged
}

// handler is a registered function and how it runs.
type handler struct {
	f      func(*Call)
	inline bool
	atEnd  func() // see Server.AtEnd; nil for most
}

// NewServer returns a server without handlers. It panics if config does not validate. Its connections use at most half
// of the host's file descriptors: the rest is for journals and for other hosts.
func NewServer(host node.Host, config Config) *Server {
	if err := config.Validate(); err != nil {
		panic(err)
	}
	if host.OpenFilesMax > 0 {
		config.MaxConnections = min(config.MaxConnections, max(1, host.OpenFilesMax/2))
	}
	s := &Server{
		host: host, config: config, tasks: host.Tasks.Group(),
		listeners: map[net.Listener]bool{}, conns: map[*serverConn]uint64{},
	}
	s.handlers.Store(&map[Method]handler{})
	return s
}

// Protect makes the server use guard to identify callers and authorize their calls. It must be called before Serve.
func (s *Server) Protect(guard Guard) { s.guard = guard }

// Handle registers f for calls of m. f runs in a task of its own, at most MaxInFlightPerConnection at once for one
// connection, and not at all for a call that has expired before its turn came. It responds to the call once, before or
// after it returns. A panic in f is not recovered: it ends the process. Registering a method twice panics.
func (s *Server) Handle(m Method, f func(c *Call)) { s.register(m, handler{f: f}) }

// HandleInline registers f for calls of m. f runs on the reader goroutine of the connection, so the calls of one client
// arrive in the order in which they were sent, and cost no task. f must not block; it may hand the call to another
// goroutine that responds.
func (s *Server) HandleInline(m Method, f func(c *Call)) { s.register(m, handler{f: f, inline: true}) }

// AtEnd registers f to run whenever a connection closes on which m was called. AtEnd must be called after m was
// registered, and before Serve. f must not block.
func (s *Server) AtEnd(m Method, f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	handlers := maps.Clone(*s.handlers.Load())
	h := handlers[m]
	h.atEnd = f
	handlers[m] = h
	s.handlers.Store(&handlers)
}

func (s *Server) register(m Method, h handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	handlers := maps.Clone(*s.handlers.Load())
	if _, ok := handlers[m]; ok {
		panic(fmt.Sprintf("rpc: method %d has a handler already", m))
	}
	handlers[m] = h
	s.handlers.Store(&handlers)
}

// Serve accepts connections on l until Close, and then returns nil. It closes l. An error means that l can accept no
// more connections for another reason. A server may serve several listeners.
func (s *Server) Serve(l net.Listener) error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		s.closeListener(l)
		return nil
	}
	s.listeners[l] = true
	s.mu.Unlock()
	pause := acceptPauseMin
	for {
		conn, err := l.Accept()
		if err == nil {
			pause = acceptPauseMin
			s.accept(conn)
			continue
		}
		if s.isClosed() {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("rpc: accept on %s: %w", l.Addr(), err)
		}
		s.host.Log.Warn("cannot accept an rpc connection", "address", l.Addr().String(), "error", err, "pause", pause)
		if node.Wait(s.tasks.Context(), s.host.Clock, pause) != nil {
			return nil // closed
		}
		pause = min(2*pause, acceptPauseMax)
	}
}

// Close ends the listeners and all connections, ends the contexts of the calls in flight and waits for the handlers to
// return. Responses that are not yet written are lost, and the outcome is unknown to their callers. It must not be
// called from a handler. Closing twice is harmless.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	listeners, conns := s.listeners, s.conns
	s.listeners, s.conns = nil, nil
	s.mu.Unlock()
	for l := range listeners {
		s.closeListener(l)
	}
	for c := range conns {
		c.close(ErrClosed)
	}
	s.tasks.Stop()
}

func (s *Server) closeListener(l net.Listener) {
	if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		s.host.Log.Warn("cannot close an rpc listener", "address", l.Addr().String(), "error", err)
	}
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed || s.tasks.Context().Err() != nil
}

// accept starts serving a connection, or closes it when there are too many.
func (s *Server) accept(conn net.Conn) {
	c := newServerConn(s, conn)
	s.mu.Lock()
	refuse := s.closed
	crowded := s.oldestOfLocked(c.peer)
	if crowded != nil {
		delete(s.conns, crowded)
	}
	if !s.closed && len(s.conns) >= s.config.MaxConnections {
		refuse = true
		if !s.refusing { // one line per shortage, not one per connection
			s.host.Log.Warn("rpc connections refused", "limit", s.config.MaxConnections)
		}
		s.refusing = true
	}
	if !refuse {
		s.refusing = false
		s.accepted++
		s.conns[c] = s.accepted
	}
	s.mu.Unlock()
	if crowded != nil {
		crowded.close(fmt.Errorf("%w: %d connections of %s %s", ErrOverloaded, connectionsOfPeerMax, c.peer.Role, c.peer.ID))
	}
	if refuse {
		c.close(ErrOverloaded)
		return
	}
	if !s.tasks.Go("rpc server connection", func(context.Context) { c.run() }) {
		c.close(ErrClosed)
	}
}

// oldestOfLocked returns the oldest connection of a peer if it has reached connectionsOfPeerMax, else nil.
func (s *Server) oldestOfLocked(peer Peer) (oldest *serverConn) {
	if peer == (Peer{}) {
		return nil
	}
	count := 0
	for c, order := range s.conns {
		if c.peer == peer {
			if count++; oldest == nil || order < s.conns[oldest] {
				oldest = c
			}
		}
	}
	if count < connectionsOfPeerMax {
		return nil
	}
	return oldest
}

// ended forgets a connection.
func (s *Server) ended(c *serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c) // a no-op on the nil map after Close
}
