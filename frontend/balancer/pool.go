package balancer

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/connlimit"
	"chasqui/frontend/reach"
)

// pool knows the frontends, their health, and the connections through each. All methods may be called concurrently.
type pool struct {
	log            *slog.Logger
	unhealthyAfter int
	zone           string // of this balancer

	mu        sync.Mutex // guards the fields below and those of every upstream
	upstreams []*upstream
	next      int // index at which the next search starts, so that equal frontends take turns
	sessions  map[*clientConn]struct{}
	// agreedAhead is how far the clocks of most frontends were ahead of this host's when they agreed last.
	agreedAhead time.Duration
}

// upstream is one frontend as the balancer sees it. The pool's mu guards it, except for address, which never changes.
type upstream struct {
	address  string
	healthy  bool
	failures int // failed checks and dials since the last success
	// busy says that the frontend still answers clients, and is not healthy only because it is late with checks.
	busy bool
	// reach is what it reached at its last successful check, and outdone for how many checks others have reached more.
	reach   reach.Reach
	outdone int
	// removed says that the frontend is not in the pool any more.
	removed  bool
	sessions map[*clientConn]struct{}
	zone     string
	// others is how many connections it has through other balancers, as far as is known.
	others int
	// clockAhead is how far its clock was ahead of this host's at the latest check, or nil if that is not known.
	clockAhead *time.Duration
	// sentData says that the frontend has sent bytes since its health was last reported. It needs no lock.
	sentData atomic.Bool
	// drained says that the frontend was draining when it last answered a check. It needs no lock.
	drained atomic.Bool
	// dialFailed says that a client could not reach the frontend since the latest check began. It needs no lock.
	dialFailed atomic.Bool
}

// markAlive notes that the frontend has sent bytes. If its health checks are late then, it is busy, not dead.
func (u *upstream) markAlive() {
	if !u.sentData.Load() { // a write is slower, because all connections share the flag, and mostly it is set already
		u.sentData.Store(true)
	}
}

// clientConn is one client connection and, once a frontend has been reached, the connection to it. The pool's mu guards
// server, closed and silent.
type clientConn struct {
	vip    *vip // through which the client came
	permit *connlimit.Permit
	client net.Conn
	server net.Conn
	closed bool
	// moved says that bytes have moved since the last search for idle connections. silent is how many searches in a
	// row have found that none had.
	moved  atomic.Bool
	silent int
	// halfClosed says that one direction has ended.
	halfClosed atomic.Bool
}

// markActive notes that bytes have moved, so that the connections are not taken for idle ones.
func (s *clientConn) markActive() {
	s.moved.Store(true)
	s.permit.MarkActive()
}

func newPool(log *slog.Logger, cfg Config) *pool {
	p := &pool{
		log:            log,
		unhealthyAfter: cfg.UnhealthyAfter,
		zone:           cfg.Zone,
		sessions:       map[*clientConn]struct{}{},
	}
	for _, address := range cfg.Frontends {
		p.add(address)
	}
	return p
}

// add adds a frontend. It returns nil if the pool has it already, or if there are FrontendsMax.
func (p *pool) add(address string) *upstream {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := slices.ContainsFunc(p.upstreams, func(u *upstream) bool { return u.address == address })
	if known || len(p.upstreams) >= FrontendsMax {
		return nil
	}
	u := &upstream{address: address, sessions: map[*clientConn]struct{}{}}
	p.upstreams = append(p.upstreams, u)
	return u
}

// remove removes a frontend and closes its connections. It returns false if there is none.
func (p *pool) remove(address string) (removed bool) {
	p.mu.Lock()
	var doomed []net.Conn
	p.upstreams = slices.DeleteFunc(p.upstreams, func(u *upstream) bool {
		if u.address != address {
			return false
		}
		u.removed, u.healthy, u.busy = true, false, false
		doomed, removed = u.closeSessions(), true
		return true
	})
	p.mu.Unlock()
	closeConns(doomed)
	return removed
}

// isHealthy reports whether the frontend at an address is in the pool and healthy.
func (p *pool) isHealthy(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.upstreams, func(u *upstream) bool { return u.address == address && u.healthy })
}

// isRemoved reports whether a frontend was removed from the pool.
func (p *pool) isRemoved(u *upstream) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return u.removed
}

// size returns the number of frontends.
func (p *pool) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.upstreams)
}

// open registers a client connection that has a permit.
func (p *pool) open(client net.Conn, place *connlimit.Permit, through *vip) *clientConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &clientConn{client: client, permit: place, vip: through}
	s.markActive()
	p.sessions[s] = struct{}{}
	return s
}

// acquire reserves a place for s on a healthy frontend that is not in tried. It prefers those of this
// balancer's zone (zone.go). Then it chooses the one with the fewest connections, and frontends with equally few take
// turns. If no frontend is healthy, it chooses among the busy ones. It returns nil if there is none.
func (p *pool) acquire(s *clientConn, tried map[*upstream]bool) *upstream {
	p.mu.Lock()
	defer p.mu.Unlock()
	candidate, preferred := p.candidates(), p.prefersOwnZone()
	var best *upstream
	bestAt := 0
	for i := range p.upstreams {
		at := (p.next + i) % len(p.upstreams)
		u := p.upstreams[at]
		if !candidate(u) || tried[u] || s.closed {
			continue
		}
		if best == nil || p.before(u, best, preferred) {
			best, bestAt = u, at
		}
	}
	if best != nil {
		p.next = bestAt + 1
		best.sessions[s] = struct{}{}
	}
	return best
}

// attach gives s its connection to u. If s was closed or u became unhealthy in the meantime, it closes server and
// returns false.
func (p *pool) attach(u *upstream, s *clientConn, server net.Conn) bool {
	p.mu.Lock()
	usable := (u.healthy || u.busy) && !s.closed
	if usable {
		s.server = server
	}
	p.mu.Unlock()
	if !usable {
		closeConn(server)
	}
	return usable
}

// detach removes s from u after a dial that failed, so that another frontend can be tried.
func (p *pool) detach(u *upstream, s *clientConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(u.sessions, s)
}

// finish closes both connections of s, forgets it and frees its permit. u is nil if no frontend was found.
func (p *pool) finish(u *upstream, s *clientConn) {
	p.mu.Lock()
	delete(p.sessions, s)
	if u != nil {
		delete(u.sessions, s)
	}
	conns := s.markClosed()
	p.mu.Unlock()
	closeConns(conns)
	s.permit.Release()
}

// markClosed marks s as closed and returns its connections. The caller must close them after it has released the
// pool's mu.
func (s *clientConn) markClosed() []net.Conn {
	if s.closed {
		return nil
	}
	s.closed = true
	conns := []net.Conn{s.client}
	if s.server != nil {
		conns = append(conns, s.server)
	}
	return conns
}

// report updates a frontend's health after a check, or after a dial for a client. It reports whether this frontend is
// healthy, and how many frontends are.
//
// When a frontend becomes unhealthy, its connections are closed, because its requests would otherwise hang until the
// clients' timeouts. There are two exceptions. A frontend that is draining gets no new connections but finishes the
// old ones. A frontend that answers clients but is late with checks keeps its connections: it is overloaded, and new
// connections for all its clients would make that worse.
func (p *pool) report(u *upstream, err error) (healthy bool, left int) {
	p.mu.Lock()
	was, before := u.healthy, p.healthyLocked()
	doomed := p.updateHealth(u, err)
	is, after, failures := u.healthy, p.healthyLocked(), u.failures
	p.mu.Unlock()
	closeConns(doomed)
	if !was && is {
		p.log.Info("frontend is healthy", "frontend", u.address, "healthy", after)
	}
	if was && !is || failures == p.unhealthyAfter && errors.Is(err, errSettings) { // that does not end by itself
		p.log.Warn("frontend is unhealthy", "frontend", u.address, "healthy", after, "connections_closed",
			len(doomed)/2, "error", err)
	}
	if before > 0 && after == 0 {
		p.log.Error("no healthy frontend is left: new connections are closed at once, unless a frontend is only busy")
	}
	return is, after
}

// updateHealth updates u and returns the connections to close. The caller holds mu.
func (p *pool) updateHealth(u *upstream, err error) (doomed []net.Conn) {
	if u.removed {
		return nil
	}
	spoke := u.sentData.Swap(false)
	u.busy = false
	if err == nil {
		u.healthy, u.failures = true, 0
		return nil
	}
	if errors.Is(err, errDraining) {
		u.healthy, u.failures = false, 0
		return nil
	}
	u.failures++
	if u.failures < p.unhealthyAfter {
		return nil
	}
	u.healthy = false
	if spoke && errors.Is(err, errLate) {
		u.busy = !u.drained.Load() // one that is about to stop gets no new connections all the same
		return nil
	}
	return u.closeSessions()
}

// closeSessions marks the sessions of u as closed and returns their connections. The caller must close them after it
// has released the pool's mu.
func (u *upstream) closeSessions() (doomed []net.Conn) {
	for s := range u.sessions {
		if s.server != nil { // a session that is still dialling tries another frontend
			doomed = append(doomed, s.markClosed()...)
		}
	}
	return doomed
}

// closeIdle looks for idle sessions. It closes those on which no byte has moved in the given number of searches,
// this one included. For a half-closed session one search is enough: either an answer is on its way and moves bytes,
// or the client has forgotten to close its side.
func (p *pool) closeIdle(looks int) {
	p.mu.Lock()
	var doomed []net.Conn
	for s := range p.sessions {
		if s.moved.Swap(false) {
			s.silent = 0
			continue
		}
		if s.silent++; s.silent >= looks || s.halfClosed.Load() {
			doomed = append(doomed, s.markClosed()...)
		}
	}
	p.mu.Unlock()
	closeConns(doomed)
}

// closeAll closes every session that came through a virtual IP, including those that have not reached a frontend yet.
func (p *pool) closeAll(through *vip) {
	p.mu.Lock()
	var doomed []net.Conn
	for s := range p.sessions {
		if s.vip == through {
			doomed = append(doomed, s.markClosed()...)
		}
	}
	p.mu.Unlock()
	closeConns(doomed)
}

// counts returns the number of healthy frontends and of client connections.
func (p *pool) counts() (healthy, sessions int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.healthyLocked(), len(p.sessions)
}

// anyBusy reports whether any frontend is late with checks but answers clients.
func (p *pool) anyBusy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.upstreams, func(u *upstream) bool { return u.busy })
}

func (p *pool) healthyLocked() int {
	n := 0
	for _, u := range p.upstreams {
		if u.healthy {
			n++
		}
	}
	return n
}

func closeConns(conns []net.Conn) {
	for _, conn := range conns {
		closeConn(conn)
	}
}

// closeConn closes a connection that is no longer used. An error of Close would mean that some bytes did not reach
// the other side. That is expected when a proxied connection is closed early.
func closeConn(conn net.Conn) { _ = conn.Close() }
