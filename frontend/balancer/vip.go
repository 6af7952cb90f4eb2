package balancer

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/wakeup"
)

// Two balancers share each virtual IP. The one that listens on it is the holder, and the other stands by. Each calls
// the other its peer. This file has the state of one virtual IP and the loop that manages it. Every round pings the
// peer (vip_peer.go), calls decide (decide.go), and takes or releases the address (vip_address.go).

// VIP is a virtual IP that two balancers share.
type VIP struct {
	// Name identifies the virtual IP in pings. It is "" for a virtual IP from the command line, for which the two
	// balancers may even have different addresses.
	Name string
	// Address is the address that clients connect to and the holder listens on, "host:port".
	Address string
	// Priority is this balancer's rank. The primary takes a free virtual IP at once. The secondary first gives the primary
	// Config.SecondaryWait to take it.
	Priority Priority
	// Peer is the other balancer, or nil if there is none.
	Peer Peer
	// PeerID is the peer's ID, or "" if that is unknown. If it is set, pings from other balancers, such as a former peer,
	// get a response but are otherwise ignored.
	PeerID string
}

// vip is a virtual IP that this balancer holds or stands by for.
type vip struct {
	b             *Balancer
	name, address string
	// ip is the IP in address. It is not valid if address has a host name or a wildcard. Then the balancer only listens,
	// and does not add the IP to the machine.
	ip    netip.Addr
	tasks *node.Tasks // the loop, and the connections through this address
	// peerReleased wakes the loop when the peer has released the address.
	peerReleased wakeup.Signal
	// requestsPaused says that the address is about to be released; see finishRequests.
	requestsPaused atomic.Bool

	mu       sync.Mutex // guards the fields below
	retired  bool       // the address must never be claimed again
	priority Priority
	peer     Peer
	peerID   string

	// The peer.
	condition       peerCondition
	peerState       State
	respondingSince time.Time // since when the peer has responded without a break
	missedPings     int       // failed pings in a row; the count restarts when keyRejected changes
	keyRejected     bool      // these pings have failed because the peer rejects this balancer's key
	firstMissedAt   time.Time // when the first of these pings was sent
	// freeSince is when the address became free, or when the peer started to respond if that was later. It has a meaning
	// only while neither balancer holds the address.
	freeSince time.Time
	// failbackDelay is how long the primary must respond before a secondary returns the address to it.
	failbackDelay time.Duration

	// The address.
	listener          net.Listener // nil while this balancer does not hold the address
	heldSince         time.Time    // when this balancer last took it
	claimError        error        // of the last claim; nil if that has succeeded
	announcementsLeft int          // how many more rounds announce the address to the network
	// mustReannounce says that the peer may have announced the address while this balancer held it: the peer has reported
	// that it holds the address too, or was unreachable for a while.
	mustReannounce bool

	// The decisions.
	decidedAt   time.Time // the time of the latest decision
	resumedAt   time.Time // the time of the first decision after the latest pause of this process
	cannotServe bool      // at the latest decision, no frontend of this balancer could serve a queue
	// asGoodAsPeerAt is the time of the latest decision at which this balancer could serve clients at least as well as its
	// peer. That is the case if this balancer can serve, or if the peer prefers standby.
	asGoodAsPeerAt time.Time
}

func newVIP(b *Balancer, wanted VIP) *vip {
	v := &vip{
		b:            b,
		name:         wanted.Name,
		address:      wanted.Address,
		tasks:        b.host.Tasks.Group(),
		peerReleased: wakeup.New(),
	}
	if at, err := netip.ParseAddrPort(wanted.Address); err == nil && !at.Addr().IsUnspecified() {
		v.ip = at.Addr()
	}
	v.pairWith(wanted)
	return v
}

// pairWith sets the priority and the peer. A new peer resets all knowledge about the old one.
func (v *vip) pairWith(wanted VIP) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.priority = wanted.Priority
	v.peerID = wanted.PeerID
	// A new vip has a nil peer too, but its condition must still be set. So nil always counts as a change.
	if wanted.Peer != nil && wanted.Peer == v.peer {
		return
	}
	v.peer = wanted.Peer
	v.peerState = State{}
	v.missedPings = 0
	v.mustReannounce = false
	v.failbackDelay = failbackDelayMin
	v.condition = peerUnknown
	if wanted.Peer == nil {
		v.condition = peerAbsent
	}
}

func (v *vip) start() { v.tasks.Go("balancer-vip", v.run) }

// retire releases the virtual IP permanently, and closes its connections.
func (v *vip) retire() {
	v.mu.Lock()
	v.retired = true
	v.mu.Unlock()
	v.stopHolding()
}

// stop retires the virtual IP and waits for its tasks.
func (v *vip) stop() {
	v.retire()
	v.tasks.Stop()
}

// state returns what this balancer tells its peer.
func (v *vip) state() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.stateLocked()
}

func (v *vip) stateLocked() State {
	return State{
		VIP:            v.name,
		ID:             v.b.cfg.ID,
		Priority:       v.priority,
		Holding:        v.listener != nil,
		PrefersStandby: v.b.draining.Load() || v.cannotServe,
	}
}

// run pings the peer and acts on the result, once per Config.PingInterval, until ctx ends.
func (v *vip) run(ctx context.Context) {
	// Close the client connections at the end, because the method stop waits for their tasks. No task can start after ctx
	// has ended, so closeAll misses none.
	defer v.b.pool.closeAll(v)
	defer v.stopHolding()
	defer v.b.host.Problems.Clear(health.VIPNotTaken, v.address)
	// reportedDown is the ID of the peer, while it is reported to operators as down.
	reportedDown := ""
	defer func() { v.reportPeer(reportedDown) }() // clears that report once the virtual IP is retired

	clock := v.b.host.Clock
	for {
		started := clock.Now()
		untilNextRound := node.UntilAligned(clock, v.b.cfg.PingInterval)
		v.pingPeer(ctx)
		if ctx.Err() != nil {
			return
		}
		reportedDown = v.reportPeer(reportedDown)
		v.applyDecision()
		if v.waitForNextRound(ctx, untilNextRound-node.Since(clock, started)) != nil {
			return
		}
	}
}

// waitForNextRound waits for d, or until ctx ends. If the peer releases the address meanwhile, it acts at once, because
// clients would otherwise reach no balancer for most of a round.
func (v *vip) waitForNextRound(ctx context.Context, d time.Duration) error {
	clock := v.b.host.Clock
	end := clock.Now().Add(d)
	for node.WaitFor(ctx, clock, v.peerReleased, end.Sub(clock.Now())) {
		v.applyDecision()
	}
	return ctx.Err()
}

// applyDecision takes, keeps or releases the virtual IP, as decide says. If there is a reason not to hold it, it
// reports that to operators.
func (v *vip) applyDecision() {
	known := v.collectFacts()
	do, why := decide(known)
	switch do {
	case claim:
		if err := v.claim(); err != nil {
			why = err.Error()
		}
	case release:
		v.b.host.Log.Warn("releasing the virtual IP", "vip", v.address, "reason", why)
		if known.isPlannedMove() {
			v.b.finishRequests(v.tasks.Context(), v)
			defer v.requestsPaused.Store(false)
		}
		v.stopHolding()
	default:
		v.renew() // a holder extends the address's lease on this machine, and announces it if that is due
	}
	if why == "" {
		v.b.host.Problems.Clear(health.VIPNotTaken, v.address)
	} else {
		v.b.host.Problems.Set(health.VIPNotTaken, v.address, why)
	}
}

// collectFacts collects the inputs of decide. It must be called once per decision, because it also tracks the time
// between decisions.
func (v *vip) collectFacts() facts {
	b := v.b
	holdsSeveral := len(b.HeldVIPs()) > 1
	cannotServe := b.cannotServe()
	b.mu.Lock()
	frontendRespondedAt := b.frontendRespondedAt
	shortageAt := b.shortageAt
	b.mu.Unlock()

	v.mu.Lock()
	defer v.mu.Unlock()
	if b.isLongAgo(v.decidedAt) { // a long gap between two decisions means that this process was paused
		v.resumedAt = b.host.Clock.Now()
	}
	v.decidedAt = b.host.Clock.Now()
	v.cannotServe = cannotServe
	peerPrefersStandby := v.condition == peerResponds && v.peerState.PrefersStandby
	if !cannotServe || peerPrefersStandby {
		v.asGoodAsPeerAt = v.decidedAt
	}

	// Silent frontends suggest that this balancer is partitioned. Two other explanations must be ruled out. This host may
	// have lacked the resources to check the frontends (shortageAt). Or a frontend may only be busy: late with its checks,
	// but responding to clients.
	frontendsSilent := b.isLongAgo(frontendRespondedAt) && b.isLongAgo(shortageAt) && !b.pool.anyBusy()
	f := facts{
		cannotServe:       cannotServe,
		worseThanPeerFor:  v.decidedAt.Sub(v.asGoodAsPeerAt),
		self:              v.stateLocked(),
		holdsSeveral:      holdsSeveral,
		condition:         v.condition,
		peer:              v.peerState,
		secondaryWait:     b.cfg.SecondaryWait,
		failbackDelay:     v.failbackDelay,
		frontendResponded: frontendRespondedAt.After(v.firstMissedAt),
		frontendsSilent:   frontendsSilent,
		wasPaused:         !b.isLongAgo(v.resumedAt),
	}
	if v.condition == peerResponds {
		f.heldWithPeerUpFor = min(node.Since(b.host.Clock, v.respondingSince), node.Since(b.host.Clock, v.heldSince))
		if !v.peerState.Holding {
			f.freeFor = node.Since(b.host.Clock, v.freeSince)
		}
	}
	return f
}

// isLongAgo reports whether more time has passed since at than it takes for a silent frontend to become unhealthy.
// With the default configuration, that is 1.4 s.
func (b *Balancer) isLongAgo(at time.Time) bool {
	return node.Since(b.host.Clock, at) > time.Duration(b.cfg.UnhealthyAfter)*(b.cfg.CheckInterval+b.cfg.CheckTimeout)
}
