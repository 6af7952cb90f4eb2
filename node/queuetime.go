package node

import (
	"sync/atomic"
	"time"
)

// A test can advance the time of the queues in "chasqui dev". Everything else must keep the real time: signatures,
// certificates, heartbeats and the deadlines of connections. So a host has two clocks. Host.QueueClock is for the
// timestamps of messages and queues, and for what is compared with them. Outside of tests, it is Host.Clock.

// TimeOffset is how far the time of the queues is ahead of the real time. The zero value is no offset. It is safe for
// concurrent use.
type TimeOffset struct{ nanoseconds atomic.Int64 }

// Add advances the time of the queues by d, which must not be negative.
func (o *TimeOffset) Add(d time.Duration) { o.nanoseconds.Add(int64(d)) }

// Get returns the sum of all advances.
func (o *TimeOffset) Get() time.Duration { return time.Duration(o.nanoseconds.Load()) }

// QueueClock returns the clock of the queues. An advance moves its wall clock and its monotonic clock alike, as if the
// time had really passed. So it is not mistaken for a wall clock that jumps, against which replicas protect their
// messages. The timers of this clock run in real time.
func (h Host) QueueClock() Clock {
	if h.TimeOffset == nil {
		return h.Clock
	}
	return offsetClock{Clock: h.Clock, offset: h.TimeOffset}
}

// QueueTimeAhead returns how far QueueClock is ahead of Clock.
func (h Host) QueueTimeAhead() time.Duration {
	if h.TimeOffset == nil {
		return 0
	}
	return h.TimeOffset.Get()
}

type offsetClock struct {
	Clock
	offset *TimeOffset
}

// Now implements Clock.
func (c offsetClock) Now() time.Time { return c.Clock.Now().Add(c.offset.Get()) }
