package balancer

import (
	"context"
	"errors"
	"time"

	"chasqui/node/health"
	"chasqui/node/rpc"
)

// This file tracks the peer: the other balancer that shares a virtual IP. Pings in both directions update its last
// reported State, and its condition (responding, silent, or rejecting this balancer's key). The rules in decide.go use
// both to decide which balancer holds the address.

// pingPeer pings the peer once and records the outcome.
func (v *vip) pingPeer(ctx context.Context) {
	v.mu.Lock()
	peer := v.peer
	self := v.stateLocked()
	v.mu.Unlock()
	if peer == nil {
		return
	}

	sentAt := v.b.host.Clock.Now()
	pingCtx, cancel := context.WithTimeout(ctx, v.b.cfg.PingTimeout)
	defer cancel()
	peerState, err := peer.Ping(pingCtx, self)
	if err == nil {
		v.notePeerState(peerState)
	} else if ctx.Err() == nil {
		v.noteMissedPing(sentAt, err)
	}
}

// noteMissedPing counts a failed ping. After Config.SilentAfter in a row, the peer counts as silent, or as rejecting
// this balancer's key.
func (v *vip) noteMissedPing(sentAt time.Time, err error) {
	keyRejected := errors.Is(err, rpc.ErrKeyRefused)
	v.mu.Lock()
	if v.keyRejected != keyRejected { // another kind of failure starts a new count
		v.keyRejected = keyRejected
		v.missedPings = 0
	}
	if v.missedPings == 0 {
		v.firstMissedAt = sentAt
	}
	v.missedPings++
	justReachedLimit := v.missedPings == v.b.cfg.SilentAfter
	hasPeer := v.condition != peerAbsent // the peer may have been removed during the ping
	if hasPeer && v.missedPings >= v.b.cfg.SilentAfter {
		v.condition = peerSilent
		if keyRejected {
			v.condition = peerRejects
		}
	}
	id := v.peerState.ID
	v.mu.Unlock()
	if !justReachedLimit {
		return
	}

	log := v.b.host.Log
	switch {
	case keyRejected:
		log.Warn("this balancer is locked out, and is leaving the virtual IP to the others", "vip", v.address, "error", err)
	case id == "": // the peer has never responded, and may be about to start
		log.Info("no other balancer has responded yet", "vip", v.address, "error", err)
	default:
		log.Warn("the peer balancer is not responding", "vip", v.address, "peer", id, "missed", v.b.cfg.SilentAfter,
			"error", err)
	}
}

// reportPeer tells operators that the peer is down, while it is silent. It returns the ID that it has reported, or "".
//
// previousID is the result of the previous call. If that report no longer applies, reportPeer clears it. This matters
// when the peer was replaced: the former peer is never heard again, so nothing else would clear its report.
func (v *vip) reportPeer(previousID string) (silentID string) {
	v.mu.Lock()
	if v.condition == peerSilent && !v.retired {
		silentID = v.peerState.ID
	}
	v.mu.Unlock()
	if previousID != "" && previousID != silentID {
		v.b.host.Problems.Clear(health.HostDown, previousID)
	}
	if silentID != "" {
		v.b.host.Problems.Set(health.HostDown, silentID, "it is not responding to the other balancer")
	}
	return silentID
}

// notePeerState records the state that the peer has reported, in a response or in a ping of its own. Using both means
// that a balancer notices two holders even if the network passes packets in only one direction.
func (v *vip) notePeerState(peer State) {
	host := v.b.host
	v.mu.Lock()
	if v.condition == peerAbsent { // the sender still takes this balancer for its peer
		v.mu.Unlock()
		return
	}

	now := host.Clock.Now()
	wasResponding := v.condition == peerResponds
	changed := !wasResponding || v.peerState != peer
	peerReleased := wasResponding && v.peerState.Holding && !peer.Holding
	if !wasResponding {
		v.respondingSince = now
	}
	if !wasResponding || v.peerState.Holding != peer.Holding {
		v.freeSince = now // if the peer does not hold the address, it counts as free from now on
	}
	// If both balancers may have held the address at once, this one must later announce it again (see renew).
	holding := v.listener != nil
	peerMayHaveHeld := peer.Holding || v.missedPings > 0
	v.mustReannounce = holding && (v.mustReannounce || peerMayHaveHeld)
	v.condition = peerResponds
	v.peerState = peer
	v.missedPings = 0
	// The failback delay grows whenever the peer fails to take the address (see becomeHolder). Now it has succeeded.
	if peer.Holding {
		v.failbackDelay = failbackDelayMin
	}
	v.mu.Unlock()

	if peerReleased { // wake the loop, so that it takes the released address at once
		v.peerReleased.Notify()
	}
	if changed {
		host.Problems.Clear(health.HostDown, peer.ID)
		host.Log.Info("the peer balancer is responding",
			"vip", v.address, "peer", peer.ID, "priority", peer.Priority.String(),
			"holding", peer.Holding)
	}
}
