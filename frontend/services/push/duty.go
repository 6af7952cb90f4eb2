package push

import (
	"context"
	"errors"
	"sync"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/metadata"
	"chasqui/node"
)

// A frontend that cannot do a duty declines it in its heartbeats, and the next frontend stands in (share.go):
//
//	cause                                    the decline ends          if all frontends decline
//	a probe of the server fails (probe.go)   when a probe succeeds     the usual frontend keeps the duty
//	a Stage keeps failing                    after declineTime         each frontend tries, until one succeeds
//
// A stand-in probes before it takes a message, so the duty stays where it is if the server is down. An answer of the
// server moves nothing, whatever its status.

const (
	// declineTime is how long a frontend declines a duty after the last failure of a Stage.
	declineTime = 45 * time.Second
	// handOverTime is enough for a stand-in to hear of a decline, to fail its own probe, and to tell the others.
	handOverTime = 15 * time.Second
)

// Stage is a part of a duty that no probe can test.
type Stage int

// The stages.
const (
	Reading Stage = iota // getting messages, and the keys for them
	Writing              // storing them in a queue, or preparing their request
	stageCount
)

// Duty decides whether this frontend does the pushes of one queue, or the fetches from its source. Its methods may be
// called concurrently.
type Duty struct {
	pusher *Pusher
	key    dutyKey
	// ctx ends when the duty falls to a frontend that comes before this one. Requests in flight go on.
	ctx  context.Context
	stop context.CancelFunc

	mu sync.Mutex // guards the fields below
	claim
	// offered is since when claim.next could know that the duty falls to it. It is zero if the duty does not.
	offered time.Time
	// offeredFor says for how long other frontends have been claim.next during this decline. They continue from there if
	// they become next again, because two frontends with bad links may take turns for ever.
	offeredFor map[string]time.Duration
	stages     [stageCount]stageFailure
	probes
}

// stageFailure is a series of failures.
type stageFailure struct {
	since, last time.Time // last is zero after a success
	cause       error
	until       time.Time // the end of the decline
}

// dutyState is the result of all that a Duty knows.
type dutyState struct {
	claim
	// cause is why this frontend declines the duty, or nil.
	cause error
	// standsBy says that this frontend must take no messages.
	standsBy bool
	// moved says that this frontend fails, and that another frontend does the duty.
	moved bool
}

func (d *Duty) state() dutyState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stateLocked()
}

func (d *Duty) stateLocked() dutyState {
	cause := d.cause()
	offers := d.offers()
	nextIsNoWorse := d.behindNext && d.unreached != nil
	handedOver := offers && !d.offered.IsZero() && node.Since(d.pusher.host.Clock, d.offered) >= handOverTime
	endedFailing := d.ctx.Err() != nil && (cause != nil || d.doubted())
	return dutyState{
		claim:    d.claim,
		cause:    cause,
		standsBy: offers || nextIsNoWorse || d.untested(),
		moved:    handedOver || endedFailing,
	}
}

// cause returns why this frontend declines the duty, or nil. d.mu is held.
func (d *Duty) cause() error {
	if d.unreached != nil {
		return d.unreached
	}
	now := d.pusher.host.Clock.Now()
	for _, f := range d.stages {
		if now.Before(f.until) {
			return f.cause
		}
	}
	return nil
}

// offers reports whether this frontend declines the duty, and another frontend could take it. d.mu is held.
func (d *Duty) offers() bool { return d.next != "" && d.nextFitness == fit && d.cause() != nil }

// trackOffer starts the time of a handover when an offer has begun, and resets it when that has ended. d.mu is held.
func (d *Duty) trackOffer() {
	if d.cause() == nil || d.nextFitness != fit {
		d.offeredFor = nil
	}
	switch {
	case !d.offers():
		d.offered = time.Time{}
	case d.offered.IsZero():
		d.offered = d.pusher.host.Clock.Now().Add(-d.offeredFor[d.next])
	}
}

// untested reports whether a stand-in has still to make its first probe. d.mu is held.
func (d *Duty) untested() bool { return d.standsIn && d.next != "" && d.probedAt.IsZero() }

// setClaim takes the result of a round.
func (d *Duty) setClaim(c claim) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.next != d.next && !d.offered.IsZero() {
		if d.offeredFor == nil {
			d.offeredFor = map[string]time.Duration{}
		}
		d.offeredFor[d.next] = node.Since(d.pusher.host.Clock, d.offered)
		d.offered = time.Time{}
	}
	d.claim = c
	d.trackOffer()
}

// Elsewhere reports whether the duty is with another frontend. While that is uncertain, it stays with its usual
// frontend.
func (d *Duty) Elsewhere() bool {
	s := d.state()
	return s.moved || s.standsBy && s.standsIn
}

// Record notes the result of an attempt that began at a time. Failures that outlast an election make this frontend
// decline the duty.
func (d *Duty) Record(stage Stage, began time.Time, err error) {
	if err != nil && d.failsEverywhere(err) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	f, now := &d.stages[stage], d.pusher.host.Clock.Now()
	switch {
	case err != nil:
		if began.Sub(f.last) > declineTime {
			f.since = began
		}
		f.last = now
		if now.Sub(f.since) >= node.OutageLogDelay {
			f.cause, f.until = err, now.Add(declineTime)
		}
	case d.stateLocked().standsBy: // a late success of a small message does not take the duty back
		f.last = time.Time{}
	default:
		*f = stageFailure{}
	}
}

// failsEverywhere reports whether an error comes from the queue's settings or limits, and not from this frontend.
func (d *Duty) failsEverywhere(err error) bool {
	if errors.Is(err, metadata.ErrNoSuchQueue) || errors.Is(err, extension.ErrQueueChanged) {
		return true
	}
	kind := d.pusher.frontend.Rules.ErrorOf(err).Kind
	return kind == apierror.Throttled || kind == apierror.OverLimit
}
