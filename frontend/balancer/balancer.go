package balancer

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/connlimit"
	"chasqui/node"
)

// Balancer is a TCP proxy between clients and frontends. It shares each of its virtual IPs with another balancer. Its
// methods may be called concurrently.
type Balancer struct {
	host    node.Host
	cfg     Config
	pool    *pool
	created time.Time
	// connLimit has connectionsMax places for clients.
	connLimit      *connlimit.Limiter
	connectionsMax int
	// checkTLS is for health checks; nil without TLS.
	checkTLS *tls.Config
	// refusing has a value for each client that is being told why it is refused.
	refusing chan struct{}
	// short says that this host lacks a resource, such as file descriptors, and that this was logged.
	short    atomic.Bool
	counters numbers
	// draining says that this balancer is about to stop, and leaves its virtual IPs to others.
	draining atomic.Bool

	mu   sync.Mutex      // guards the fields below
	vips map[string]*vip // by VIP.Name; nil after Stop
	// frontendAsked is when the latest health check began that a frontend answered, with any answer.
	frontendAsked time.Time
	// shortSince is when this host last lacked a resource that a health check needs.
	shortSince time.Time
}

// New returns a balancer that does nothing until Start.
func New(host node.Host, cfg Config) (*Balancer, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	connectionsMax, err := cfg.connectionsFit(host.OpenFilesMax)
	if err != nil {
		return nil, err
	}
	host.Tasks = host.Tasks.Group()
	b := &Balancer{
		host: host, cfg: cfg, pool: newPool(host.Log, cfg), connLimit: connlimit.New(host.Clock, connectionsMax),
		connectionsMax: connectionsMax, refusing: make(chan struct{}, refusalsMax), vips: map[string]*vip{},
		created: host.Clock.Now(),
	}
	if cfg.TLS {
		b.checkTLS = newCheckTLS()
	}
	if cfg.VIP != (VIP{}) {
		b.vips[cfg.VIP.Name] = newVIP(b, cfg.VIP)
	}
	return b, nil
}

// Start begins to check the frontends and to decide about the virtual IPs. It returns at once, and must be called only
// once.
func (b *Balancer) Start() {
	for _, u := range b.pool.upstreams {
		b.host.Tasks.Go("balancer-check", func(ctx context.Context) { b.watch(ctx, u) })
	}
	for _, v := range b.all() {
		v.start()
	}
	if b.cfg.Directory != nil {
		b.host.Tasks.Go("balancer-directory", b.follow)
	}
	b.host.Tasks.Go("balancer-idle", b.closeIdleLoop)
}

// Stop hands the virtual IPs over to the other balancers, closes all connections and waits for the balancer's tasks. It
// takes up to Config.PingTimeout longer if another one does not answer. Stopping twice is harmless.
func (b *Balancer) Stop() {
	b.draining.Store(true)
	b.mu.Lock()
	vips := b.vips
	b.vips = nil
	b.mu.Unlock()
	for _, v := range vips { // so that none waits for the tasks of another
		v.end()
	}
	b.tellPeers(vips)
	for _, v := range vips {
		v.stop()
	}
	b.host.Tasks.Stop()
}

// tellPeers tells the other balancers that this one has let go of the virtual IPs, so that they need not find out by
// themselves.
func (b *Balancer) tellPeers(vips map[string]*vip) {
	for _, v := range vips { // before the first ping, because several addresses can have the same peer
		v.mu.Lock()
		peer, remote := v.peer.(remotePeer)
		v.mu.Unlock()
		if remote {
			peer.dialAtOnce()
		}
	}
	var told sync.WaitGroup
	for _, v := range vips {
		told.Add(1)
		if !b.host.Tasks.Go("balancer-farewell", func(ctx context.Context) {
			defer told.Done()
			v.askPeer(ctx)
		}) {
			told.Done()
		}
	}
	told.Wait()
}

// Drain makes the balancer leave its virtual IPs to the others, or take part again. It keeps one as long as no peer
// can take it.
func (b *Balancer) Drain(draining bool) {
	if b.draining.Swap(draining) != draining {
		b.host.Log.Info("the virtual IPs are left to other balancers", "draining", draining)
	}
}

// Draining reports whether the balancer is about to stop.
func (b *Balancer) Draining() bool { return b.draining.Load() }

// setVIPs makes list the virtual IPs of this balancer. Those that stay keep their connections.
func (b *Balancer) setVIPs(list []VIP) {
	var gone, added []*vip
	b.mu.Lock()
	if b.vips == nil {
		b.mu.Unlock()
		return
	}
	for name, v := range b.vips {
		if !slices.ContainsFunc(list, func(wanted VIP) bool { return wanted.Name == name }) {
			gone = append(gone, v)
			delete(b.vips, name)
		}
	}
	for _, wanted := range list {
		if known := b.vips[wanted.Name]; known != nil {
			known.pairWith(wanted)
			continue
		}
		v := newVIP(b, wanted)
		b.vips[wanted.Name] = v
		added = append(added, v)
	}
	b.mu.Unlock()
	for _, v := range gone {
		b.host.Log.Info("the virtual IP belongs to other balancers", "vip", v.address)
		v.stop()
	}
	for _, v := range added {
		v.start()
	}
}

// all returns the virtual IPs in order of their names.
func (b *Balancer) all() []*vip {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.vips), func(a, b *vip) int { return cmp.Compare(a.name, b.name) })
}

// HeldVIPs returns the addresses of the virtual IPs that this balancer has at the moment.
func (b *Balancer) HeldVIPs() (addresses []string) {
	for _, v := range b.all() {
		if v.state().Holding {
			addresses = append(addresses, v.address)
		}
	}
	return addresses
}

// VIPCount returns the number of virtual IPs that this balancer holds or stands by for.
func (b *Balancer) VIPCount() int { return len(b.all()) }

// Counts returns the number of healthy frontends and of client connections.
func (b *Balancer) Counts() (healthyFrontends, connections int) { return b.pool.counts() }

// FrontendCount returns the number of frontends, healthy or not.
func (b *Balancer) FrontendCount() int { return b.pool.size() }

// ConnectionsMax returns how many client connections the balancer can serve at a time.
func (b *Balancer) ConnectionsMax() int { return b.connectionsMax }
