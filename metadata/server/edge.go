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
	"chasqui/node/level/feature"
	"chasqui/node/rpc"
)

// edgeHosts remembers the last heartbeat of every frontend and balancer for metadata.EdgeKeep, in memory only. It is
// safe for concurrent use.
type edgeHosts struct {
	mu    sync.Mutex // guards heard
	heard map[edgeKey]edgeHeartbeat
	// logouts collects the logouts that frontends have reported. The views omit them.
	logouts metadata.Logouts
}

// edgeKey identifies a frontend or a balancer. One machine can be both, under one id.
type edgeKey struct{ role, id string }

// edgeHeartbeat is the last heartbeat of a host, and the time of its arrival by this host's clock.
type edgeHeartbeat struct {
	info metadata.EdgeInfo
	at   time.Time
}

// recordHeartbeat stores a heartbeat. It returns false if there are too many hosts.
func (f *edgeHosts) recordHeartbeat(info metadata.EdgeInfo, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forget(now)
	key := edgeKey{info.Role, info.ID}
	if _, known := f.heard[key]; !known && len(f.heard) >= metadata.EdgeMax {
		return false
	}
	if info.Role == metadata.RoleFrontend {
		f.logouts.Add(info.Logouts...)
	}
	info.Logouts = nil
	f.heard[key] = edgeHeartbeat{info, now}
	return true
}

// forget drops hosts that have been silent for too long. The caller holds f.mu.
func (f *edgeHosts) forget(now time.Time) {
	maps.DeleteFunc(f.heard, func(_ edgeKey, h edgeHeartbeat) bool { return now.Sub(h.at) >= metadata.EdgeKeep })
}

// demand returns the number of frontends with a heartbeat after the given time, and each account's total demand on
// them.
func (f *edgeHosts) demand(after time.Time) (count int, total map[string]float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	total = map[string]float64{}
	for _, h := range f.heard {
		if h.info.Role == metadata.RoleFrontend && h.at.After(after) {
			count++
			for _, demand := range h.info.Demands {
				total[demand.Account] += demand.Amount
			}
		}
	}
	return count, total
}

// decliners returns the frontends, besides the asker, that have declined duties in a heartbeat after the given time.
func (f *edgeHosts) decliners(asker string, after time.Time) (found []metadata.Decliner) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, h := range f.heard {
		if key.role == metadata.RoleFrontend && key.id != asker && h.at.After(after) && h.info.Declines.Any() {
			found = append(found, metadata.Decliner{ID: key.id, Declines: h.info.Declines})
		}
	}
	slices.SortFunc(found, func(a, b metadata.Decliner) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// views returns the known hosts in order of id.
func (f *edgeHosts) views(now time.Time) metadata.EdgeViews {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forget(now)
	views := make(metadata.EdgeViews, 0, len(f.heard))
	for _, h := range f.heard {
		h.info.Declines = metadata.Declines{}
		views = append(views, metadata.EdgeView{EdgeInfo: h.info, AgeMs: now.Sub(h.at).Milliseconds()})
	}
	slices.SortFunc(views, func(a, b metadata.EdgeView) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Role, b.Role))
	})
	return views
}

// edgeMembers returns the known frontends and balancers, except those whose keys were revoked: they have left the
// cluster.
func (s *Server) edgeMembers(now time.Time) metadata.EdgeViews {
	return slices.DeleteFunc(s.edge.views(now), func(f metadata.EdgeView) bool {
		return s.isLockedOut(f.ID, f.Role)
	})
}

// isLockedOut reports whether the cluster accepts no key of a host.
func (s *Server) isLockedOut(id, role string) bool {
	return s.cfg.Network != nil && len(s.cfg.Network.Addresses(rpc.Peer{Role: role, ID: id})) == 0
}

// listed returns the known hosts, with what balancers need of them. Those without a key are among them, because
// balancers must send their clients away.
func (f *edgeHosts) listed(now time.Time) metadata.EdgeViews {
	found := f.views(now)
	for i := range found {
		found[i].Problems, found[i].Demands = nil, nil
	}
	return found
}

// announce records the heartbeat of a frontend or a balancer. Every metadata host receives it.
func (s *Server) announce(ctx context.Context, info *metadata.EdgeInfo) (*metadata.EdgeResponse, error) {
	if info.ID == "" || info.Role != metadata.RoleFrontend && info.Role != metadata.RoleBalancer {
		return nil, badRequest(fmt.Errorf("%s %q is neither a frontend nor a balancer with an id", info.Role, info.ID))
	}
	if err := checkSender(ctx, info.ID); err != nil {
		return nil, err
	}
	// an impostor would be sent clients
	if peer, _ := ctx.Value(peerKey{}).(rpc.Peer); peer.Role != "" && !peer.Has(info.Role) {
		return nil, &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%s %q is no %s", peer.Role,
			peer.ID, info.Role)}
	}
	if err := s.refuseEdge(info); err != nil {
		return nil, err
	}
	if !s.edge.recordHeartbeat(*info, s.host.Clock.Now()) {
		return nil, &rpc.RemoteError{Code: rpc.CodeOverloaded,
			Message: fmt.Sprintf("there are %d frontends and balancers, no more are possible", metadata.EdgeMax)}
	}
	s.restarts.observe(hostInRole{info.ID, info.Role}, uint64(info.StartedMs), s.host.Clock.Now())
	answer := s.answerFrontend(info)
	if info.Role == metadata.RoleFrontend {
		answer.Decliners = s.edge.decliners(info.ID, s.host.Clock.Now().Add(-s.cfg.DeadAfter))
	}
	return answer, nil
}

// leaderAfter is how long a metadata host must have run before it divides limits. By then it has a heartbeat from every
// live frontend.
const leaderAfter = 3 * metadata.EdgeInterval

// answerFrontend divides the limits of accounts among the frontends. Only the leader does so. Otherwise a host that is
// cut off from some frontends would give the others too much.
func (s *Server) answerFrontend(info *metadata.EdgeInfo) *metadata.EdgeResponse {
	now := s.host.Clock.Now()
	if !s.replica.IsLeader() || now.Sub(s.started) < leaderAfter {
		return &metadata.EdgeResponse{}
	}
	count, total := s.edge.demand(now.Add(-s.cfg.DeadAfter))
	answer := &metadata.EdgeResponse{Leads: true, Frontends: count, Logouts: s.edge.logouts.Latest()}
	if count > 1 && info.Vitals.Level >= feature.WholeCopies { // the last frontend keeps its clients
		answer.Gap = s.gaps.of(info.ID)
	}
	s.machine.read(func(c *catalog.Catalog) {
		for _, own := range info.Demands {
			account, ok := c.Identity(catalog.IdentityID{Account: own.Account})
			if ok && account.Limits.Rate > 0 {
				share := shareOf(own.Amount, total[own.Account], float64(account.Limits.Rate), count)
				answer.Shares = append(answer.Shares, metadata.Demand{Account: own.Account, Amount: share})
			}
		}
	})
	return answer
}

// shareOf returns a frontend's fraction of an account's rate limit. own is the account's demand on that frontend, and
// total its demand on all frontends. Below the limit, each frontend gets its demand plus an equal part of the
// remainder, as headroom for bursts.
func shareOf(own, total, limit float64, frontends int) float64 {
	if total >= limit {
		return own / total
	}
	return (own + (limit-total)/float64(frontends)) / limit
}
