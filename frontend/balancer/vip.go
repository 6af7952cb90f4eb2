package balancer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// announceTimes is how many times in a row a new holder announces the address, because some machines may miss it. A
// holder must not go on forever: while two balancers that cannot see each other both hold the address, each
// announcement breaks connections.
const announceTimes = 5

// VIP is a virtual IP that two balancers share.
type VIP struct {
	// Name tells virtual IPs apart when the two balancers talk. It is "" for that of the command line, for which each
	// balancer may have an address of its own.
	Name string
	// Address is the address that clients connect to and the holder listens on, "host:port".
	Address string
	// Priority ranks the two balancers. The primary takes a free virtual IP at once. The secondary first waits a second
	// for the primary to take it.
	Priority Priority
	// Peer is the other balancer; nil if there is none.
	Peer Peer
	// PeerID is its id, "" if that is not known. Others that still take this balancer for their peer get answers, and no
	// more.
	PeerID string
}

// vip is a virtual IP that this balancer holds or stands by for.
type vip struct {
	b             *Balancer
	name, address string
	ip            netip.Addr  // of the address; not valid if that is a name, or all addresses of this machine
	tasks         *node.Tasks // those that decide about it, and those of its connections
	// freed has a value after the peer has let go of the address.
	freed chan struct{}

	mu        sync.Mutex // guards the fields below
	ended     bool       // it is not to be claimed any more
	priority  Priority
	peer      Peer
	peerID    string
	listener  net.Listener // listens on the address; nil while this balancer does not hold it
	condition peerCondition
	peerState State
	missed    int  // pings in a row that the peer has not answered, all for the same reason
	refused   bool // the reason is that the peer does not accept this balancer's key
	// heardSince is when the peer began to answer. freeSince is when it last reported a change of Holding, or when this
	// balancer released the address, if that was later. heldSince is when this balancer last took the address.
	heardSince, freeSince, heldSince time.Time
	// missedSince is when the first of the missed pings was sent.
	missedSince time.Time
	// returnWait is how long the peer must answer before it is offered the address as its primary; see returnAfter.
	returnWait time.Duration
	// contested says that the peer may have announced the address while this balancer held it: the peer has reported
	// that it holds the address too, or was out of reach for a while.
	contested bool
	// unannounced is how many times the address is still to be announced.
	unannounced int
	// looked is when this balancer last decided about the address. wentOn is when it last did so after its own process
	// had been paused. It could not hear any frontend during the pause.
	looked, wentOn time.Time
	// stranded is Balancer.stranded at the last decision. matchedAt is the last decision at which this balancer could
	// serve, or its peer could not take over.
	stranded  bool
	matchedAt time.Time
	// claimError is the error of the last claim, nil if it succeeded.
	claimError error
}

func newVIP(b *Balancer, wanted VIP) *vip {
	v := &vip{b: b, name: wanted.Name, address: wanted.Address, tasks: b.host.Tasks.Group(), freed: make(chan struct{}, 1)}
	if at, err := netip.ParseAddrPort(wanted.Address); err == nil && !at.Addr().IsUnspecified() {
		v.ip = at.Addr()
	}
	v.pairWith(wanted)
	return v
}

// pairWith gives the virtual IP the priority and the peer that it shall have.
func (v *vip) pairWith(wanted VIP) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.priority, v.peerID = wanted.Priority, wanted.PeerID
	if v.peer == wanted.Peer && v.peer != nil {
		return
	}
	v.peer, v.peerState, v.missed, v.contested, v.returnWait = wanted.Peer, State{}, 0, false, returnAfter
	if v.condition = peerUnknown; wanted.Peer == nil {
		v.condition = peerAbsent
	}
}

func (v *vip) start() { v.tasks.Go("balancer-vip", v.hold) }

// end releases the virtual IP for good, and closes its connections.
func (v *vip) end() {
	v.mu.Lock()
	v.ended = true
	v.mu.Unlock()
	v.letGo()
}

// stop is end, and waits for the tasks.
func (v *vip) stop() {
	v.end()
	v.tasks.Stop()
}

// state returns what this balancer tells its peer.
func (v *vip) state() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.stateLocked()
}

func (v *vip) stateLocked() State {
	return State{VIP: v.name, ID: v.b.cfg.ID, Priority: v.priority, Holding: v.listener != nil,
		Draining: v.b.draining.Load() || v.stranded}
}

// hold pings the peer, and acts on what is known of it, until ctx ends.
func (v *vip) hold(ctx context.Context) {
	// After ctx has ended no task can start. So no new connection can come after closeAll and keep stop waiting.
	defer v.b.pool.closeAll(v)
	defer v.letGo()
	defer v.b.host.Problems.Clear(health.VIPNotTaken, v.address)
	clock, interval, reported := v.b.host.Clock, v.b.cfg.PingInterval, ""
	defer func() { v.reportPeer(reported) }()
	for {
		started, pause := clock.Now(), node.UntilAligned(clock, interval)
		v.askPeer(ctx)
		if ctx.Err() != nil {
			return
		}
		reported = v.reportPeer(reported)
		v.act()
		if v.await(ctx, pause-node.Since(clock, started)) != nil {
			return
		}
	}
}

// await is node.Wait, but acts at once when the peer lets go of the address. Clients would otherwise reach no balancer
// for most of a round.
func (v *vip) await(ctx context.Context, d time.Duration) error {
	timer := v.b.host.Clock.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
			return nil
		case <-v.freed:
			v.act()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// act takes or releases the virtual IP as decide says.
func (v *vip) act() {
	action, why := decide(v.view())
	switch action {
	case claim:
		if err := v.claim(); err != nil {
			why = err.Error()
		}
	case release:
		v.b.host.Log.Warn("releasing the virtual IP", "vip", v.address, "reason", why)
		v.letGo()
	default:
		v.keep()
	}
	if why == "" {
		v.b.host.Problems.Clear(health.VIPNotTaken, v.address)
	} else {
		v.b.host.Problems.Set(health.VIPNotTaken, v.address, why)
	}
}

// askPeer pings the peer once and notes the outcome.
func (v *vip) askPeer(ctx context.Context) {
	v.mu.Lock()
	peer, self := v.peer, v.stateLocked()
	v.mu.Unlock()
	if peer == nil {
		return
	}
	host := v.b.host
	asked := host.Clock.Now()
	pingCtx, cancel := context.WithTimeout(ctx, v.b.cfg.PingTimeout)
	defer cancel()
	answer, err := peer.Ping(pingCtx, self)
	if err == nil {
		v.heard(answer)
		return
	}
	if ctx.Err() != nil {
		return
	}
	refused := errors.Is(err, rpc.ErrKeyRefused)
	v.mu.Lock()
	if v.refused != refused {
		v.refused, v.missed = refused, 0
	}
	if v.missed == 0 {
		v.missedSince = asked
	}
	v.missed++
	lost := v.missed == v.b.cfg.SilentAfter
	if v.missed >= v.b.cfg.SilentAfter && v.condition != peerAbsent { // it may have lost its peer during the question
		if v.condition = peerSilent; refused {
			v.condition = peerRefuses
		}
	}
	id := v.peerState.ID
	v.mu.Unlock()
	if !lost {
		return
	}
	if refused {
		host.Log.Warn("this balancer is locked out, and leaves the virtual IP to others", "vip", v.address, "error", err)
		return
	}
	if id == "" { // it was never heard: perhaps it is about to start
		host.Log.Info("no other balancer answers yet", "vip", v.address, "error", err)
		return
	}
	host.Log.Warn("the peer balancer does not answer", "vip", v.address, "peer", id, "missed",
		v.b.cfg.SilentAfter, "error", err)
}

// reportPeer reports the peer as down while it is silent. before is the peer that was reported last, and the result is
// the one that is reported now. Both may be "". A host that is no longer the peer would never be heard again.
func (v *vip) reportPeer(before string) (silent string) {
	v.mu.Lock()
	if v.condition == peerSilent && !v.ended {
		silent = v.peerState.ID
	}
	v.mu.Unlock()
	if before != "" && before != silent {
		v.b.host.Problems.Clear(health.HostDown, before)
	}
	if silent != "" {
		v.b.host.Problems.Set(health.HostDown, silent, "it does not answer the other balancer")
	}
	return silent
}

// heard notes the state that the peer has reported, in an answer or in its own ping. So if the network passes
// messages in one direction only, a balancer still notices that both hold the virtual IP.
func (v *vip) heard(peer State) {
	host := v.b.host
	v.mu.Lock()
	if v.condition == peerAbsent { // another balancer still takes this one for its peer
		v.mu.Unlock()
		return
	}
	changed, now := v.condition != peerAnswers || v.peerState != peer, host.Clock.Now()
	freed := v.condition == peerAnswers && v.peerState.Holding && !peer.Holding
	if v.condition != peerAnswers {
		v.heardSince = now
	}
	if v.condition != peerAnswers || v.peerState.Holding != peer.Holding {
		v.freeSince = now
	}
	v.contested = v.listener != nil && (v.contested || peer.Holding || v.missed > 0)
	v.condition, v.peerState, v.missed = peerAnswers, peer, 0
	if peer.Holding {
		v.returnWait = returnAfter
	}
	v.mu.Unlock()
	if freed {
		select {
		case v.freed <- struct{}{}:
		default: // it has a value already
		}
	}
	if changed {
		host.Problems.Clear(health.HostDown, peer.ID)
		host.Log.Info("the peer balancer answers", "vip", v.address, "peer", peer.ID, "priority", peer.Priority.String(),
			"holding", peer.Holding)
	}
}

func (v *vip) view() view {
	b, several := v.b, len(v.b.HeldVIPs()) > 1
	stranded := b.stranded()
	b.mu.Lock()
	frontendAsked, shortSince := b.frontendAsked, b.shortSince
	b.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if b.longAgo(v.looked) {
		v.wentOn = b.host.Clock.Now()
	}
	v.looked = b.host.Clock.Now()
	if v.stranded = stranded; !stranded || v.condition == peerAnswers && v.peerState.Draining {
		v.matchedAt = v.looked
	}
	seen := view{
		stranded:      stranded,
		outdone:       v.looked.Sub(v.matchedAt),
		self:          v.stateLocked(),
		several:       several,
		condition:     v.condition,
		peer:          v.peerState,
		secondaryWait: b.cfg.SecondaryWait,
		returnWait:    v.returnWait,
		heard:         frontendAsked.After(v.missedSince),
		deaf:          b.longAgo(frontendAsked) && b.longAgo(shortSince) && !b.pool.anyBusy(),
		paused:        !b.longAgo(v.wentOn),
	}
	if v.condition == peerAnswers {
		seen.steady = min(node.Since(b.host.Clock, v.heardSince), node.Since(b.host.Clock, v.heldSince))
		if !v.peerState.Holding {
			seen.free = node.Since(b.host.Clock, v.freeSince)
		}
	}
	return seen
}

// longAgo reports whether at is so long ago that a silent frontend would have become unhealthy since.
func (b *Balancer) longAgo(at time.Time) bool {
	return node.Since(b.host.Clock, at) > time.Duration(b.cfg.UnhealthyAfter)*(b.cfg.CheckInterval+b.cfg.CheckTimeout)
}

// claim tries to listen on the virtual IP. If the peer is silent but alive, the claim is expected to fail, because
// another process holds the address. Such errors are logged once, not five times a second.
func (v *vip) claim() error {
	host := v.b.host
	listener, err := v.listen()
	if err != nil {
		v.mu.Lock()
		first := v.claimError == nil || errors.Is(v.claimError, node.ErrAddressInUse) != errors.Is(err, node.ErrAddressInUse)
		v.claimError = err
		v.mu.Unlock()
		if first {
			host.Log.Warn("the virtual IP cannot be taken over: standing by", "vip", v.address, "error", err)
		}
		return err
	}
	v.mu.Lock()
	ended := v.ended
	if !ended {
		v.listener, v.claimError, v.unannounced, v.heldSince = listener, nil, announceTimes, host.Clock.Now()
		if v.condition == peerAnswers && !v.peerState.Draining { // the peer could have taken it
			v.returnWait = min(2*v.returnWait, returnMax)
		}
	}
	v.mu.Unlock()
	if ended {
		_ = listener.Close() // no client has connected yet
		v.release()
		return nil
	}
	v.b.counters.vipChanges.Add(1)
	host.Log.Info("holding the virtual IP", "vip", listener.Addr().String())
	v.tasks.Go("balancer-accept", func(ctx context.Context) { v.accept(ctx, listener) })
	v.keep()
	return nil
}

// listen gives the address to this machine and listens on it.
func (v *vip) listen() (net.Listener, error) {
	host := v.b.host
	if v.ip.IsValid() {
		if err := host.VirtualIPs.Hold(v.ip); err != nil {
			return nil, err
		}
	}
	listener, err := host.Network.Listen(v.address)
	if err != nil && !errors.Is(err, node.ErrAddressInUse) { // otherwise another process of this machine needs the address
		v.release()
	}
	return listener, err
}

// keep sees to it that the address stays on this machine as long as this balancer holds it, and that others know. After
// both balancers have held the address, clients may have followed the announcement of the peer, if that came later. So
// the one that keeps the address announces it again, once the peer has let go of it or is silent.
func (v *vip) keep() {
	v.mu.Lock()
	if v.contested && (v.condition == peerSilent || v.condition == peerAnswers && !v.peerState.Holding) {
		v.contested, v.unannounced = false, announceTimes
	}
	holding, announce := v.listener != nil, v.unannounced > 0
	v.unannounced = max(0, v.unannounced-1)
	v.mu.Unlock()
	if !holding || !v.ip.IsValid() {
		return
	}
	host := v.b.host
	if err := host.VirtualIPs.Hold(v.ip); err != nil {
		host.Log.Warn("releasing the virtual IP", "vip", v.address, "reason", "this machine cannot keep the address", "error",
			err)
		v.letGo()
		return
	}
	if !v.state().Holding { // it was released in this moment, and would stay here for some seconds
		v.release()
		return
	}
	if announce {
		if err := host.VirtualIPs.Announce(v.ip); err != nil {
			host.Log.Warn("the virtual IP was not announced: clients may find it late", "vip", v.address, "error", err)
		}
	}
}

// release takes the address from this machine.
func (v *vip) release() {
	if !v.ip.IsValid() {
		return
	}
	if err := v.b.host.VirtualIPs.Release(v.ip); err != nil {
		v.b.host.Log.Warn("the virtual IP stays on this machine for some seconds", "vip", v.address, "error", err)
	}
}

// letGo stops listening on the virtual IP and closes the connections that came through it. It does nothing if this
// balancer does not hold it.
func (v *vip) letGo() {
	v.mu.Lock()
	listener := v.listener
	if listener != nil {
		v.listener, v.freeSince = nil, v.b.host.Clock.Now()
	}
	v.mu.Unlock()
	if listener == nil {
		return
	}
	v.b.counters.vipChanges.Add(1)
	if err := listener.Close(); err != nil {
		v.b.host.Log.Warn("closing the virtual IP's listener", "vip", v.address, "error", err)
	}
	v.b.pool.closeAll(v)
	v.release()
	v.b.host.Log.Info("released the virtual IP", "vip", v.address)
}
