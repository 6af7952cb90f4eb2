package daemon

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/cmd/chasqui/adminserver"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/node"
	"chasqui/node/drain"
	"chasqui/node/hoststatus"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
)

// The names of the roles.
const (
	metadataHost = localcluster.Metadata
	managerHost  = localcluster.Manager
	backendHost  = localcluster.Backend
	frontendHost = localcluster.Frontend
	balancerHost = localcluster.Balancer
	tlsHost      = localcluster.TLS
	// everyRole is the role of hosts that run all roles (chasqui serve).
	everyRole = localcluster.AllRoles
)

// keyringFile is the name of the keyring in a data directory.
const keyringFile = identity.KeyringName

// role is one role of a process. The process stops it before its own parts, and its own stop leaves the process as it
// is.
type role struct {
	*process
	name string
	host node.Host // that of the process, with the role's share of it
	stops
	// health says whether the role does what it is for, and something about it; set by serve.
	health func(ctx context.Context) (healthy bool, detail string)
	// ready is like health, for /readyz. It is health unless it is set before serve.
	ready func(ctx context.Context) (ready bool, detail string)
	// serves says whether a role that is ready can serve something at the moment; nil if readiness says all.
	serves func(ctx context.Context) (serves bool, detail string)
	// entrancesLost has a test for each address of clients; see watchEntrance.
	entrancesLost []func() bool
	// drain takes the role out of service, or back; nil if that changes nothing.
	drain func(draining bool) drain.State
}

// rolesMax is how many roles share the files that a process can have open.
const rolesMax = 4

// as returns a role of the process.
func (p *process) as(name string) *role {
	r := &role{process: p, name: name, host: p.host}
	if p.role == everyRole {
		r.host.OpenFilesMax /= rolesMax
	}
	p.atStop(r.stops.stop)
	return r
}

// serve says that the role has started. health says whether it does what it is for, and something about it. The first
// role of a process speaks for the process: then RPCs are answered until that role stops.
func (r *role) serve(address string, health func(ctx context.Context) (healthy bool, detail string)) {
	r.health = health
	if r.ready == nil {
		r.ready = health
	}
	p := r.process
	p.mu.Lock()
	p.roles = append(p.roles, r)
	first := len(p.roles) == 1
	p.mu.Unlock()
	if !first {
		return
	}
	p.admin.Add(adminserver.Process{Name: r.host.Name, Ready: r.ready, Serving: r.serving, Gap: p.lacks,
		Metrics: p.show})
	hoststatus.Serve(p.server, func(ctx context.Context) hoststatus.Status {
		healthy, detail := health(ctx)
		return hoststatus.Status{
			Role: p.role, ID: p.host.Name, Address: address, PID: os.Getpid(), StartedMs: p.started.UnixMilli(),
			Healthy: healthy, Detail: detail, Problems: p.host.Problems.Problems(),
			Admin: p.admin.AdvertisedAddress(p.control),
		}
	})
	hostsetup.Serve(p.server, p.describeSetup)
	p.run("rpc-server", func() error { return p.server.Serve(p.rpcAt) })
	r.atStop(p.closeServer)
}

// serving answers /servingz. It includes readiness, so that a rolling restart can wait for this check alone.
func (r *role) serving(ctx context.Context) (serving bool, detail string) {
	if r.unreachable() {
		return false, "this machine no longer has the address that clients use"
	}
	if ready, detail := r.ready(ctx); !ready || r.serves == nil {
		return ready, detail
	}
	return r.serves(ctx)
}

// reportedGap is a metadata.EdgeResponse.Gap with the time of its arrival.
type reportedGap struct {
	text string
	at   time.Time
}

// gapLapses is how long such a report counts. Without a metadata leader, all machines keep their clients.
const gapLapses = 10 * time.Second

// lacks answers /readyz?whole.
func (p *process) lacks() string {
	if gap := p.gap.Load(); gap != nil && node.Since(p.host.Clock, gap.at) < gapLapses {
		return gap.text
	}
	return ""
}

// judged takes the judgement of a role that stores data, and returns the health for serve. Such a role is ready when it
// has been healthy once since its start, and stays so as long as it is whole. If it loses a leader it can do nothing
// about that, and clients need it for all that still works.
func (r *role) judged(judge func() (healthy, whole bool, detail string)) (health func(context.Context) (bool, string)) {
	var once atomic.Bool
	look := func() (healthy, ready bool, detail string) {
		healthy, whole, detail := judge()
		if healthy {
			once.Store(true)
		}
		return healthy, whole && once.Load(), detail
	}
	r.ready = func(context.Context) (bool, string) {
		_, ready, detail := look()
		return ready, detail
	}
	r.serves = func(context.Context) (bool, string) {
		knows, detail := knowsLeader(r.replicas.Replicas())
		return knows || r.process.role == everyRole, detail // a frontend beside the role may serve through other hosts
	}
	return func(context.Context) (bool, string) {
		healthy, _, detail := look()
		return healthy, detail
	}
}

// knowsLeader reports whether a host takes part in some group that works, or has no replica.
func knowsLeader(groups []replicas.Status) (knows bool, detail string) {
	led := 0
	for _, group := range groups {
		if group.Leader != "" {
			led++
		}
	}
	return led > 0 || len(groups) == 0, fmt.Sprintf("%d of %d replicas have a leader", led, len(groups))
}

// stops are what undoes a start.
type stops []func()

// atStop adds something to do at the stop, before everything that was added earlier.
func (s *stops) atStop(f func()) { *s = append(*s, f) }

// stop undoes the start in reverse order. Stopping twice is harmless.
func (s *stops) stop() {
	all := *s
	*s = nil
	for _, stop := range slices.Backward(all) {
		stop()
	}
}
