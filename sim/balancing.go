package sim

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// Promises about balancers that clients do not notice the breach of: they only wait longer, or have requests cut off.
const (
	// ruleOneHolder: two balancers that can see each other do not both hold the virtual IP.
	ruleOneHolder = "one-vip-holder"
	// ruleHeld: each virtual IP has a holder as long as a balancer is up.
	ruleHeld = "vip-held"
	// ruleOwnZone: a balancer sends clients to the frontends of its own zone if those are well and have little to do.
	ruleOwnZone = "own-zone"
	// ruleDrained: a frontend that has said that it is about to stop gets no more new connections.
	ruleDrained = "drained-gets-nothing"
)

const (
	// drainWait is how long a frontend that is told to stop goes on, so that balancers notice.
	drainWait = "4s"
	// drainNotice is how long that may take them: an interval of checks, and the time that a check may take.
	drainNotice = 2500 * time.Millisecond
	// holdersNotice is how long two holders may take to find that out: some questions to the peer. If one was killed, its
	// machine keeps the address for 5 seconds.
	holdersNotice = 8 * time.Second
	// heldNotice is how long a virtual IP may have no holder: five seconds until others are to take it, and some for
	// heartbeats and questions.
	heldNotice = 9 * time.Second
	// handoverTime is how long one may have no holder while a balancer gives it back to its primary.
	handoverTime = time.Second
	// zoneNotice is how long a balancer may take to learn that a frontend is well, and where it is.
	zoneNotice = 6 * time.Second
	// fewConnections is what a frontend may have before a balancer looks for others, less some that the simulator counts
	// longer.
	fewConnections = 8
)

// disturbs notes for how long a fault that has begun may keep balancers from what they are to do.
func (r *run) disturbs(a *activeFault, explicit []*member) {
	touched := a.Kind.Everywhere()
	inOrder := a.Kind == scenario.Stop || a.Kind == scenario.Exchange || a.Kind == scenario.HostDrained
	for _, m := range append(explicit, a.on...) {
		touched = touched || m.spec.Has(scenario.RoleBalancer) || m.spec.Role == scenario.RoleFrontend && !inOrder
	}
	if !touched {
		return
	}
	until := r.world.Now() + a.For
	r.edgeFaultsEnd = max(r.edgeFaultsEnd, until)
	if a.Stays || a.Kind == scenario.KillAtCall || a.Kind == scenario.PowerAtCall {
		until = 2 * scenario.PhaseMax
	}
	r.balancerFaultsEnd = max(r.balancerFaultsEnd, until)
}

// checkVIPHolders looks, at the end of a run, who holds each virtual IP.
func (r *run) checkVIPHolders() {
	balancers := r.present(scenario.RoleBalancer)
	for _, m := range balancers {
		for _, other := range balancers {
			if !m.host.Running() || r.cuts[[2]int{m.index, other.index}] > 0 {
				return
			}
		}
	}
	if len(balancers) < 2 || r.world.Now()-max(r.scenario.FaultyPhase, r.edgeFaultsEnd) < holdersNotice {
		return
	}
	for _, ip := range vipsOf(&r.scenario.Topology) {
		r.checked[ruleOneHolder]++
		if holders := r.world.Holders(ip); len(holders) > 1 {
			r.reportViolation(ruleOneHolder,
				fmt.Sprintf("%s and %s both hold the virtual IP %s, and nothing keeps them from seeing each other",
					holders[0].Name(), holders[1].Name(), ip))
		}
	}
}

// checkAllVIPsHeld looks, at the end of a run, whether a balancer holds each virtual IP of the catalog.
func (r *run) checkAllVIPsHeld() error {
	if r.scenario.Topology.VIPs == 0 || r.world.Now()-max(r.scenario.FaultyPhase, r.edgeFaultsEnd) < heldNotice {
		return nil
	}
	for _, cuts := range r.cuts {
		if cuts > 0 {
			return nil
		}
	}
	for _, m := range r.ofRole(scenario.RoleMetadata) {
		if !m.host.Running() {
			return nil
		}
	}
	gone := func(h *world.Host) bool { return !h.Running() }
	var balancers []*world.Host
	for _, m := range r.ofRole(scenario.RoleBalancer) {
		balancers = append(balancers, m.host)
	}
	if balancers = slices.DeleteFunc(balancers, gone); len(balancers) == 0 {
		return nil
	}
	for _, ip := range vipsOf(&r.scenario.Topology) {
		r.checked[ruleHeld]++
		held := func() bool { return len(slices.DeleteFunc(r.world.Holders(ip), gone)) > 0 }
		if held() {
			continue
		}
		if err := r.world.Run(r.world.Now()+handoverTime, held); err != nil {
			return err
		}
		if !held() {
			r.reportViolation(ruleHeld, fmt.Sprintf("no balancer holds the virtual IP %s, though %s is there", ip,
				balancers[0].Name()))
		}
	}
	return nil
}

// crowd is when a frontend had many clients.
type crowd struct {
	at    time.Duration // when it may last have had them
	there bool          // it had them at the latest look
}

// checkZone is told that a balancer has given a client to a frontend. During the faults a balancer may not know the
// zones yet.
func (r *run) checkZone(chosen, balancer *member) {
	t, now := &r.scenario.Topology, r.world.Now()
	for _, m := range r.ofRole(scenario.RoleFrontend) {
		busy := m.host.Accepted(m.spec.HTTP()) > fewConnections
		if busy || m.crowd.there { // there was no look in between
			m.crowd.at = now
		}
		m.crowd.there = busy
	}
	if !t.Zoned || !r.healed || now-max(r.scenario.FaultyPhase, balancer.startedAt, r.balancerFaultsEnd) < zoneNotice {
		return
	}
	for _, near := range r.ofRole(scenario.RoleFrontend) {
		if edgeZone(t, near.spec) != edgeZone(t, balancer.spec) || !near.host.Running() || near.stopRequested ||
			now-max(near.startedAt, near.crowd.at) < zoneNotice {
			continue
		}
		r.checked[ruleOwnZone]++
		if edgeZone(t, chosen.spec) != edgeZone(t, balancer.spec) {
			r.reportViolation(ruleOwnZone, fmt.Sprintf("%s gave a client to %s in another zone, while %s was well",
				balancer.spec.Name,
				chosen.spec.Name, near.spec.Name))
		}
		return
	}
}

// A balancer begins each connection with a PROXY header. Its 13th byte says whether a client is behind it, or the
// balancer checks the frontend's health.
const (
	commandAt    = 12
	commandProxy = 0x21
)

// greeted is told of the first bytes on a connection that a frontend has accepted.
func (r *run) greeted(m *member, from *world.Host, bytes []byte) {
	now, balancer := r.world.Now(), r.member(from.Name())
	if balancer.spec.Role != scenario.RoleBalancer {
		return
	}
	forClient := len(bytes) > commandAt && bytes[commandAt] == commandProxy
	if forClient {
		r.checkZone(m, balancer)
	}
	if !m.stopRequested || now-max(m.stopRequestedAt, r.balancerFaultsEnd) < drainNotice {
		return
	}
	r.checked[ruleDrained]++
	if forClient {
		r.reportViolation(ruleDrained, fmt.Sprintf("%s gave %s a new connection %v after that had been told to stop",
			from.Name(), m.spec.Name, now-m.stopRequestedAt))
	}
}
