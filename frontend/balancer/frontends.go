package balancer

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/node"
)

const (
	// directoryInterval is the pause between two questions to the Directory, and directoryTimeout is how long it may
	// take to answer.
	directoryInterval = time.Second
	directoryTimeout  = 3 * time.Second
	// forgetAfter is how long a frontend must have been silent before it leaves the pool.
	forgetAfter = 5 * time.Minute
)

// LockedOut is what a Directory says of a frontend that must not get clients any more.
const LockedOut time.Duration = -1

// Directory knows which frontends and virtual IPs there are. The metadata service is one.
type Directory interface {
	// List returns what is known now. With an error it returns nil, or what is known all the same. As far as virtual IPs
	// go, an answer must not be older than the one before it.
	List(ctx context.Context) (*Listing, error)
}

// Listing is an answer of a Directory.
type Listing struct {
	// Frontends has the known frontends by address.
	Frontends map[string]Frontend
	// VIPs are the virtual IPs of this balancer. They have no meaning if Config has one.
	VIPs []VIP
}

// Frontend is what a Directory knows of a frontend.
type Frontend struct {
	// Silent is how long ago the frontend was last heard of, or LockedOut.
	Silent time.Duration
	Zone   string
	// Connections is the number of its connections, of all balancers together.
	Connections int
}

// follow keeps the frontends and virtual IPs up to date with the directory until ctx ends. Health checks decide which
// of the frontends get clients.
//
// An answer without a frontend does not mean much: the host that answered may have started a moment ago, or may be cut
// off from the frontend. So a frontend leaves the pool only if it fails its health checks, and no answer has told
// anything of it for forgetAfter. Time without answers does not count. If the directory knows no frontend at all, the
// pool stays as it is.
func (b *Balancer) follow(ctx context.Context) {
	silent := map[string]time.Duration{}
	for _, address := range b.cfg.Frontends {
		silent[address] = 0
	}
	var outage node.Outage
	for {
		asked := b.host.Clock.Now()
		listing, err := b.ask(ctx)
		if ctx.Err() != nil {
			return
		}
		outage.Record(b.host, err, "the list of frontends is not refreshed; the known one stays in use",
			"the list of frontends is refreshed again")
		if listing != nil && len(listing.Frontends) > 0 {
			b.update(silent, listing.Frontends, node.Since(b.host.Clock, asked)+directoryInterval)
		}
		if listing != nil && b.cfg.VIP == (VIP{}) {
			b.setVIPs(listing.VIPs)
		}
		if node.WaitAligned(ctx, b.host.Clock, directoryInterval) != nil {
			return
		}
	}
}

func (b *Balancer) ask(ctx context.Context) (*Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, directoryTimeout)
	defer cancel()
	return b.cfg.Directory.List(ctx)
}

// update changes the pool after an answer of the directory. silent has how long each frontend has been silent, and
// passed is the time since the answer before.
func (b *Balancer) update(silent map[string]time.Duration, known map[string]Frontend, passed time.Duration) {
	for address := range silent {
		silent[address] += passed
	}
	for address, told := range known {
		if before, ok := silent[address]; !ok || told.Silent < before {
			silent[address] = told.Silent
		}
	}
	for _, address := range slices.Sorted(maps.Keys(silent)) {
		if silent[address] != LockedOut && (silent[address] < forgetAfter || b.pool.isHealthy(address)) {
			b.addFrontend(address)
			continue
		}
		if b.pool.remove(address) { // with its connections; the directory still names a frontend that is locked out
			b.host.Log.Warn("frontend is forgotten", "frontend", address, "locked_out", silent[address] == LockedOut,
				"silent", silent[address])
		}
		delete(silent, address)
	}
	for address, told := range known {
		b.pool.note(address, told.Zone, told.Connections)
	}
}

// addFrontend puts a frontend into the pool and starts to check its health, unless it is there already.
func (b *Balancer) addFrontend(address string) {
	u := b.pool.add(address)
	if u == nil {
		return
	}
	b.host.Log.Info("frontend is known", "frontend", address)
	b.host.Tasks.Go("balancer-check", func(ctx context.Context) { b.watch(ctx, u) })
}
