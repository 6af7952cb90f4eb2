package balancer

import (
	"context"
	"net"
	"slices"
	"time"

	"chasqui/frontend/proxyheader"
	"chasqui/frontend/reach"
	"chasqui/node"
)

// A frontend that is cut off from the backend hosts passes its health checks, and says in them what it reaches. Clients
// go to the frontends that reach most. If none reaches anything, all stay in use, so that clients get an error of SQS.

const (
	// outdoneChecks is for how many checks in a row other frontends must reach more before a frontend loses its
	// connections. Frontends notice the start and the end of a general outage at different moments.
	outdoneChecks = 12
	// startGrace is how long a new balancer has to find a frontend before it counts as stranded.
	startGrace = 5 * time.Second
)

// noteReach notes what a frontend has said in a successful check.
func (p *pool) noteReach(u *upstream, r reach.Reach) {
	p.mu.Lock()
	before := u.reach
	u.reach = r
	if u.outdone++; r <= p.bestReach() {
		u.outdone = 0
	}
	var doomed []net.Conn
	if u.outdone >= outdoneChecks {
		doomed = u.closeSessions()
	}
	p.mu.Unlock()
	closeConns(doomed)
	if r != before {
		p.log.Info("frontend "+r.DescribeHeard(), "frontend", u.address)
	}
}

// bestReach returns the most that a frontend in use reaches. The caller holds mu.
func (p *pool) bestReach() reach.Reach {
	best := reach.Nothing
	for _, u := range p.upstreams {
		if u.healthy || u.busy {
			best = min(best, u.reach)
		}
	}
	return best
}

// candidates returns a test for the frontends that may get a new client: those that reach most, and of these the busy
// ones only if none is healthy. The caller holds mu.
func (p *pool) candidates() func(*upstream) bool {
	best := p.bestReach()
	healthy := func(u *upstream) bool { return u.healthy && u.reach == best }
	if slices.ContainsFunc(p.upstreams, healthy) {
		return healthy
	}
	return func(u *upstream) bool { return u.busy && u.reach == best }
}

// Serving reports whether the balancer has a frontend that can serve some queue.
func (b *Balancer) Serving() bool {
	b.pool.mu.Lock()
	defer b.pool.mu.Unlock()
	return b.pool.bestReach() != reach.Nothing
}

// stranded reports whether the balancer should leave its virtual IPs to others, because it can serve nothing.
func (b *Balancer) stranded() bool {
	return node.Since(b.host.Clock, b.created) >= startGrace && !b.Serving()
}

// AskReach checks the health of a frontend once, as a proxy in front of it, and returns what the frontend reaches.
func AskReach(ctx context.Context, network node.Network, address string) (reach.Reach, error) {
	conn, err := dialWithHeader(ctx, network, address, proxyheader.ForCheck)
	if err != nil {
		return reach.Nothing, err
	}
	c := checkConn{conn: conn, reach: reach.Nothing}
	defer c.close()
	err = c.begin(ctx, address, nil, true)
	return c.reach, err
}
