package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// Frontends and load balancers are the "edge" hosts. They store no data, so they are not registered in the replicated
// catalog. They just send heartbeats to every metadata host, which keeps them in memory. From these heartbeats,
// balancers learn which frontends exist.
//
// The responses also coordinate the frontends. Above all, the leader divides each account's rate limit among them,
// according to their demand: the rate of requests that each frontend gets from that account.

// warmUpTime is how long a metadata host must have run before it relies on the heartbeats that it has received. By then
// it has one from every live host.
const warmUpTime = 3 * metadata.EdgeInterval

// handleEdgeHeartbeat records the heartbeat of a frontend or a balancer.
func (s *Server) handleEdgeHeartbeat(ctx context.Context, info *metadata.EdgeInfo) (*metadata.EdgeResponse, error) {
	isEdgeRole := info.Role == metadata.RoleFrontend || info.Role == metadata.RoleBalancer
	if info.ID == "" || !isEdgeRole {
		return nil, badRequest(fmt.Errorf("%s %q is neither a frontend nor a balancer with an id", info.Role, info.ID))
	}
	if err := checkSender(ctx, info.ID); err != nil {
		return nil, err
	}
	// The sender's TLS key must have the claimed role. Otherwise any host could pose as a frontend, and would be sent
	// clients.
	if peer := peerOf(ctx); peer.Role != "" && !peer.Has(info.Role) { // without TLS, peers have no role
		message := fmt.Sprintf("%s %q is not a %s", peer.Role, peer.ID, info.Role)
		return nil, &rpc.RemoteError{Code: rpc.CodeForbidden, Message: message}
	}
	if err := s.checkEdgeLevel(info); err != nil {
		return nil, err
	}

	if !s.edge.recordHeartbeat(*info, s.host.Clock.Now()) {
		message := fmt.Sprintf("there are %d frontends and balancers, which is the maximum", metadata.EdgeMax)
		return nil, &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: message}
	}
	if info.Role == metadata.RoleFrontend && s.logouts.Add(info.Logouts...) { // this host has missed MethodLogouts
		s.storeLogouts(ctx)
	}
	// The start time identifies the sender's process, for the detection of crash loops.
	s.restarts.observe(hostInRole{id: info.ID, role: info.Role}, uint64(info.StartedMs), s.host.Clock.Now())

	response := s.leaderResponse(info)
	if info.Role == metadata.RoleFrontend {
		// Decliners are the other live frontends that ask for some of their background work to be taken over.
		response.Decliners = s.edge.decliners(info.ID, s.host.Clock.Now().Add(-s.cfg.DeadAfter))
	}
	return response, nil
}

// leaderResponse returns the part of the response to a heartbeat that only the leader provides, or an empty response on
// other hosts. A follower must not divide rate limits: if it is partitioned from some frontends, it would give the
// others too much.
func (s *Server) leaderResponse(info *metadata.EdgeInfo) *metadata.EdgeResponse {
	now := s.host.Clock.Now()
	if !s.replica.IsLeader() || now.Sub(s.started) < warmUpTime {
		return &metadata.EdgeResponse{}
	}
	frontends, totalDemand := s.edge.demand(now.Add(-s.cfg.DeadAfter))
	response := &metadata.EdgeResponse{FromLeader: true, Frontends: frontends, Logouts: s.logouts.Latest()}

	// If a replica on the frontend's machine is out of sync, Gap is a text that says why. The frontend then fails its
	// readiness probe (outofsync.go). If there is only one frontend, it gets no Gap, because clients would
	// have no frontend left.
	if frontends > 1 {
		response.Gap = s.outOfSync.of(info.ID)
	}

	s.machine.read(func(c *catalog.Catalog) {
		for _, demand := range info.Demands {
			account, ok := c.Identity(catalog.IdentityID{Account: demand.Account})
			if ok && account.Limits.Rate > 0 { // 0 means that the account has no rate limit
				share := rateLimitShare(demand.Amount, totalDemand[demand.Account], float64(account.Limits.Rate), frontends)
				response.Shares = append(response.Shares, metadata.AccountAmount{Account: demand.Account, Amount: share})
			}
		}
	})
	return response
}

// rateLimitShare returns a frontend's fraction of an account's rate limit. demand is the account's request rate on that
// frontend, and total is its rate on all frontends. If the total reaches the limit, the shares are proportional to the
// demands. Otherwise each frontend gets its demand plus an equal part of the unused rate, as headroom for bursts.
func rateLimitShare(demand, total, limit float64, frontends int) float64 {
	if total >= limit {
		return demand / total
	}
	headroom := (limit - total) / float64(frontends)
	return (demand + headroom) / limit
}

// edgeMembers returns the known frontends and balancers. It omits those whose TLS keys were revoked, because they have
// left the cluster.
func (s *Server) edgeMembers(now time.Time) metadata.EdgeViews {
	return slices.DeleteFunc(s.edge.views(now), func(host metadata.EdgeView) bool {
		return s.isLockedOut(host.ID, host.Role)
	})
}

// edgeHosts remembers the latest heartbeat of every frontend and balancer for metadata.EdgeKeep. It is safe for
// concurrent use.
type edgeHosts struct {
	mu     sync.Mutex // guards latest
	latest map[edgeKey]edgeHeartbeat
}

// edgeKey identifies a frontend or a balancer. One machine can be both, under the same ID.
type edgeKey struct{ role, id string }

// edgeHeartbeat is the latest heartbeat of a host, and the time of its arrival by this host's clock.
type edgeHeartbeat struct {
	info      metadata.EdgeInfo
	arrivedAt time.Time
}

// recordHeartbeat stores a heartbeat. It returns false if the host is new, and there are too many hosts.
func (e *edgeHosts) recordHeartbeat(info metadata.EdgeInfo, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetSilent(now)
	key := edgeKey{role: info.Role, id: info.ID}
	if _, known := e.latest[key]; !known && len(e.latest) >= metadata.EdgeMax {
		return false
	}
	info.Logouts = nil // they are kept only in Server.logouts
	e.latest[key] = edgeHeartbeat{info: info, arrivedAt: now}
	return true
}

// forgetSilent drops the hosts that have been silent for metadata.EdgeKeep. The caller holds e.mu.
func (e *edgeHosts) forgetSilent(now time.Time) {
	maps.DeleteFunc(e.latest, func(_ edgeKey, h edgeHeartbeat) bool { return now.Sub(h.arrivedAt) >= metadata.EdgeKeep })
}

// demand returns the number of frontends whose latest heartbeat arrived after the given time, and each account's total
// demand on these frontends.
func (e *edgeHosts) demand(after time.Time) (frontends int, total map[string]float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	total = map[string]float64{}
	for _, h := range e.latest {
		if h.info.Role == metadata.RoleFrontend && h.arrivedAt.After(after) {
			frontends++
			for _, demand := range h.info.Demands {
				total[demand.Account] += demand.Amount
			}
		}
	}
	return frontends, total
}

// decliners returns the frontends that cannot do some of their background work, such as pushing messages. Other
// frontends must take that work over. It considers only heartbeats that arrived after the given time, and omits the
// frontend whose ID is exceptID.
func (e *edgeHosts) decliners(exceptID string, after time.Time) (found []metadata.Decliner) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, h := range e.latest {
		isOtherFrontend := key.role == metadata.RoleFrontend && key.id != exceptID
		if isOtherFrontend && h.arrivedAt.After(after) && h.info.Declines.Any() {
			found = append(found, metadata.Decliner{ID: key.id, Declines: h.info.Declines})
		}
	}
	slices.SortFunc(found, func(a, b metadata.Decliner) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// views returns the known hosts, sorted by ID and role.
func (e *edgeHosts) views(now time.Time) metadata.EdgeViews {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetSilent(now)
	views := make(metadata.EdgeViews, 0, len(e.latest))
	for _, h := range e.latest {
		view := metadata.EdgeView{EdgeInfo: h.info, AgeMs: now.Sub(h.arrivedAt).Milliseconds()}
		view.Declines = metadata.Declines{} // only frontends need them, and get them from decliners
		views = append(views, view)
	}
	slices.SortFunc(views, func(a, b metadata.EdgeView) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Role, b.Role))
	})
	return views
}

// forTopology returns the known hosts, without the fields that balancers do not need. Unlike edgeMembers, it includes a
// frontend whose key was revoked. Balancers must see that this frontend is silent, so that they move its clients away.
func (e *edgeHosts) forTopology(now time.Time) metadata.EdgeViews {
	views := e.views(now)
	for i := range views {
		views[i].Problems = nil
		views[i].Demands = nil
		views[i].Vitals.BootID = "" // commands of earlier releases read the topology too
	}
	return views
}
