package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/health"
)

// vipFreeFor is how long a leader must see that no balancer holds a virtual IP before it asks other balancers to take
// it. It counts from when the holder is known to be silent. Heartbeats that were held up come meanwhile, for example
// after a pause of this host.
const vipFreeFor = 2 * metadata.EdgeInterval

// vipManager gives each virtual IP a pair of balancers while this host leads. Its state is not passed to the next
// leader.
type vipManager struct {
	server *Server
	// freeSince has the addresses that no balancer holds, and since when.
	freeSince map[string]time.Time
	// failed has the balancers that did not take an address, and when their processes started. As long as there are
	// others, such a process is not asked again.
	failed map[vipAttempt]int64
}

// vipAttempt identifies the assignment of an address to a balancer.
type vipAttempt struct{ address, balancer string }

func newVIPManager(s *Server) *vipManager {
	return &vipManager{server: s, freeSince: map[string]time.Time{}, failed: map[vipAttempt]int64{}}
}

// assign gives each virtual IP a pair of balancers of its zone, and others in place of those that are gone or cannot
// have it.
func (m *vipManager) assign(ctx context.Context) {
	s := m.server
	var vips catalog.VIPs
	s.machine.read(func(c *catalog.Catalog) { vips = c.VIPs() })
	now := s.host.Clock.Now()
	if len(vips.List) == 0 || now.Sub(s.started) < leaderAfter {
		return
	}
	balancers := s.vipBalancers(vips.List, now)
	spread := placement.SpreadVIPs(vips.List, func(v *catalog.VIP) (able []string, holder string) {
		return m.eligibleBalancers(v, balancers, now), holderOf(v, balancers)
	})
	if !slices.Equal(spread, vips.List) {
		command := &catalog.Command{Kind: catalog.KindSetVIPs, IfVersion: vips.Version, VIPs: catalog.VIPs{List: spread}}
		s.decide(ctx, command, "assigned the virtual IPs to balancers", "vips", spread)
	}
}

// eligibleBalancers returns the balancers that can have an address. The pair keeps it as long as one of the two has it
// or is about to take it. Otherwise balancers that are silent, or did not take it, come last. None is returned if the
// pair must stay as it is.
func (m *vipManager) eligibleBalancers(v *catalog.VIP, balancers []vipBalancer, now time.Time) []string {
	free := m.isFree(v, balancers, now)
	// one of the pair may hold it while only its peer can reach it
	if !free && v.Primary != "" && holderOf(v, balancers) == "" {
		return nil
	}
	var able, draining, others []string
	for _, b := range balancers {
		switch {
		case b.Zone != v.Zone:
		case (free || !b.shares(v)) && (b.silent || m.hasFailed(&b, v)):
			others = append(others, b.ID)
		case b.Draining:
			draining = append(draining, b.ID)
		default:
			able = append(able, b.ID)
		}
	}
	for _, ids := range [][]string{able, draining} {
		if len(ids) > 0 {
			return ids
		}
	}
	return others
}

// isFree reports whether no balancer has held an address for vipFreeFor, although its pair had the time to take it. If
// both of the pair live, it notes that they have failed.
func (m *vipManager) isFree(v *catalog.VIP, balancers []vipBalancer, now time.Time) bool {
	pair, abandoned := pairOf(v, balancers)
	if !abandoned {
		delete(m.freeSince, v.Address)
		return false
	}
	since, known := m.freeSince[v.Address]
	if !known {
		m.freeSince[v.Address] = now
	}
	if !known || now.Sub(since) < vipFreeFor {
		return false
	}
	if !slices.ContainsFunc(pair, func(b vipBalancer) bool { return b.silent }) {
		for _, b := range pair {
			m.failed[vipAttempt{v.Address, b.ID}] = b.StartedMs
		}
	}
	return true
}

func (m *vipManager) hasFailed(b *vipBalancer, v *catalog.VIP) bool {
	startedMs, failed := m.failed[vipAttempt{v.Address, b.ID}]
	return failed && startedMs == b.StartedMs
}

// vipBalancer is a balancer that can have virtual IPs of the catalog, as its last heartbeat describes it.
type vipBalancer struct {
	metadata.EdgeView
	silent bool // the heartbeat is old
}

// vipBalancers returns these balancers in order of id. In the first minutes of this metadata host a silent balancer may
// have been heard by the leader before it, so those that have virtual IPs count.
func (s *Server) vipBalancers(assigned []catalog.VIP, now time.Time) []vipBalancer {
	found := map[string]vipBalancer{}
	if running := now.Sub(s.started); running < metadata.EdgeKeep {
		for _, v := range assigned {
			for _, id := range []string{v.Primary, v.Secondary} {
				unheard := metadata.EdgeInfo{Role: metadata.RoleBalancer, ID: id, Zone: v.Zone}
				found[id] = vipBalancer{metadata.EdgeView{EdgeInfo: unheard, AgeMs: running.Milliseconds()},
					running >= s.cfg.DeadAfter}
			}
		}
		delete(found, "")
	}
	for _, b := range s.edge.views(now) {
		if b.Role == metadata.RoleBalancer {
			found[b.ID] = vipBalancer{b, b.AgeMs >= s.cfg.DeadAfter.Milliseconds()}
		}
	}
	// A balancer with an address has only that one. A balancer without a key will not come back.
	maps.DeleteFunc(found, func(id string, b vipBalancer) bool { return b.Address != "" || s.isLockedOut(id, b.Role) })
	return slices.SortedFunc(maps.Values(found), func(a, b vipBalancer) int { return strings.Compare(a.ID, b.ID) })
}

// pairOf returns the balancers of an address's pair that are known. It is abandoned if no balancer is known to have it,
// and none of the pair is about to take it, or hears one that has it.
func pairOf(v *catalog.VIP, balancers []vipBalancer) (pair []vipBalancer, abandoned bool) {
	abandoned = holderOf(v, balancers) == ""
	for _, b := range balancers {
		if b.shares(v) {
			pair = append(pair, b)
			abandoned = abandoned && (b.silent || b.refusal(v) != "")
		}
	}
	return pair, abandoned
}

func (b *vipBalancer) shares(v *catalog.VIP) bool { return b.ID == v.Primary || b.ID == v.Secondary }

// refusal says why the balancer does not take an address that its peer does not have either; "" if that is not so.
func (b *vipBalancer) refusal(v *catalog.VIP) string {
	for _, p := range b.Problems {
		if p.Code == health.VIPNotTaken && p.Subject == v.Address {
			return p.Text
		}
	}
	return ""
}

// holderOf returns the balancer that has an address, "" if none is known.
func holderOf(v *catalog.VIP, balancers []vipBalancer) string {
	for _, b := range balancers {
		if !b.silent && slices.Contains(b.Holds, v.Address) {
			return b.ID
		}
	}
	return ""
}

// vipProblems returns the virtual IPs that no balancer holds, with what stands in the way.
func (s *Server) vipProblems(list []catalog.VIP, now time.Time) (problems []health.Problem) {
	balancers := s.vipBalancers(list, now)
	for i := range list {
		v := &list[i]
		pair, abandoned := pairOf(v, balancers)
		if !abandoned {
			continue
		}
		var reasons []string
		for _, b := range pair {
			if b.silent {
				reasons = append(reasons, b.ID+" does not answer")
			} else {
				reasons = append(reasons, b.ID+" cannot have it ("+b.refusal(v)+")")
			}
		}
		if len(pair) == 0 {
			reasons = append(reasons, fmt.Sprintf("there is no balancer with --zone %q", v.Zone))
			if len(balancers) > 0 {
				reasons = append(reasons, fmt.Sprintf("%s has --zone %q", balancers[0].ID, balancers[0].Zone))
			}
		}
		text := "no balancer has this virtual IP, so clients cannot use it: " + strings.Join(reasons, ", and ")
		problems = append(problems, health.Problem{Code: health.VIPUnheld, Subject: v.Address, Text: text})
	}
	return problems
}
