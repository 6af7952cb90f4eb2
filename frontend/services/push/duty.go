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

// A duty is the pushes of one queue, or the fetches from its source. Each duty has a usual frontend (share.go). If that
// frontend cannot do the duty, it declines it in its heartbeats, and the next frontend takes over as a stand-in:
//
//	cause                                    the decline ends          if all frontends decline
//	a probe of the server fails (probe.go)   when a probe succeeds     the usual frontend keeps the duty
//	a Stage keeps failing                    after declineTime         each frontend tries, until one succeeds
//
// A stand-in probes before it takes a message, so the duty stays where it is if the server is down. A response of the
// server never moves a duty, whatever its status.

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

// Duty decides whether this frontend does a duty. Its methods may be called concurrently.
type Duty struct {
	pusher *Pusher
	key    dutyKey
	// ctx ends when the duty is assigned to another frontend. Requests in flight continue.
	ctx  context.Context
	stop context.CancelFunc

	mu sync.Mutex // guards the fields below
	claim
	// offeredAt is when this frontend began to offer the duty to claim.next, or zero while it makes no offer.
	offeredAt time.Time
	// offeredFor has the duration of the earlier offers to each frontend during this decline. A new offer continues from
	// there, so that a handover completes even if two frontends with bad links keep alternating as claim.next.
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
	// mustWait says that this frontend must take no messages.
	mustWait bool
	// moved says that this frontend fails, and that another frontend does the duty.
	moved bool
}

func (d *Duty) state() dutyState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stateLocked()
}

func (d *Duty) stateLocked() dutyState {
	s := dutyState{claim: d.claim, cause: d.cause()}

	// If this frontend cannot reach the server, the duty stays with a frontend that ranks before it.
	yieldsToNext := d.behindNext && d.unreached != nil
	isOffering := d.offers()
	s.mustWait = isOffering || yieldsToNext || d.untested()

	// The duty has moved if an offer is old enough to have been taken up, or if it was reassigned during a failure.
	isOfferOld := !d.offeredAt.IsZero() && node.Since(d.pusher.host.Clock, d.offeredAt) >= handOverTime
	isReassigned := d.ctx.Err() != nil
	isFailing := s.cause != nil || d.doubted()
	s.moved = (isOffering && isOfferOld) || (isReassigned && isFailing)
	return s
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
		d.offeredAt = time.Time{}
	case d.offeredAt.IsZero():
		d.offeredAt = d.pusher.host.Clock.Now().Add(-d.offeredFor[d.next])
	}
}

// untested reports whether a stand-in has still to make its first probe. d.mu is held.
func (d *Duty) untested() bool { return d.standsIn && d.next != "" && d.probedAt.IsZero() }

// setClaim stores the latest assignment of the duty.
func (d *Duty) setClaim(c claim) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.next != d.next && !d.offeredAt.IsZero() {
		if d.offeredFor == nil {
			d.offeredFor = map[string]time.Duration{}
		}
		d.offeredFor[d.next] = node.Since(d.pusher.host.Clock, d.offeredAt)
		d.offeredAt = time.Time{}
	}
	d.claim = c
	d.trackOffer()
}

// Elsewhere reports whether the duty is with another frontend. While that is uncertain, it stays with its usual
// frontend.
func (d *Duty) Elsewhere() bool {
	s := d.state()
	return s.moved || (s.mustWait && s.standsIn)
}

// Record notes the result of an attempt, and when it began. Failures that outlast an election make this frontend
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
			f.cause = err
			f.until = now.Add(declineTime)
		}
	case d.stateLocked().mustWait: // a late success of a small message does not take the duty back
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
