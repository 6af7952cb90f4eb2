package queue

import "chasqui/node/msgpack"

// This file measures how long consumers hold messages, from receive to delete. A delete after the visibility timeout is
// late: the message may have been processed twice. The measurements only go into the result of the delete, from which
// frontends compute metrics and warnings. They do not affect the state.

// Lateness describes late deletes.
type Lateness struct {
	// Late counts the deletes of messages that had become visible again. Refused counts those of them that were rejected.
	Late, Refused uint64
	// Gone counts the deletes of messages that had already left the queue. It is not known how long they were held.
	Gone uint64
	// LongestMs is the longest time from a receive to its late delete.
	LongestMs int64
}

// Add adds the deletes that other describes.
func (l *Lateness) Add(other Lateness) {
	l.Late += other.Late
	l.Refused += other.Refused
	l.Gone += other.Gone
	l.LongestMs = max(l.LongestMs, other.LongestMs)
}

// Fields implements msgpack.Record.
func (l *Lateness) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&l.Late)
	f.Uint64(&l.Refused)
	f.Uint64(&l.Gone)
	f.Int64(&l.LongestMs)
}

// Deliveries is what a message remembers of its receives: their count, the times of the first and the last, and the end
// of the current visibility timeout. It is zero for a message that has left the queue.
type Deliveries struct {
	Count                        uint32
	FirstMs, LastMs, VisibleAtMs int64
}

func (m *message) deliveries() Deliveries {
	return Deliveries{Count: m.receives, FirstMs: m.firstReceiveMs, LastMs: m.lastReceiveMs, VisibleAtMs: m.visibleAtMs}
}

// timeoutMs returns the visibility timeout of the last receive.
func (d Deliveries) timeoutMs() int64 { return d.VisibleAtMs - d.LastMs }

// heldMs returns the time from the receive that issued the handle until nowMs.
func (d Deliveries) heldMs(handle Handle, nowMs int64) int64 {
	switch handle.Receive {
	case 1:
		return nowMs - d.FirstMs
	case d.Count:
		return nowMs - d.LastMs
	}
	// The time of this handle's receive is not stored. Estimate it from the average interval between receives. The
	// interval is capped at the timeout, so that a night without consumers does not count as processing time.
	laterReceives := int64(d.Count - handle.Receive)
	averageIntervalMs := (d.LastMs - d.FirstMs) / int64(d.Count-1)
	return nowMs - d.LastMs + laterReceives*min(d.timeoutMs(), averageIntervalMs)
}

// TimeDelete adds one delete at nowMs to the result's HeldMs and Lateness. code is the outcome of the delete, and d
// describes the message as it was before the delete.
func (res *Result) TimeDelete(handle Handle, code Code, d Deliveries, nowMs int64) {
	if code != OK && code != HandleExpired {
		return
	}
	if handle.FromPeek() {
		return // an operator has deleted the message, not a consumer
	}
	// A handle has the number of the receive that issued it, counted from 1. A message that has left the queue has a
	// d.Count of 0, which is below that number. An invalid handle with the number 0 gets here only for such a message too.
	hasLeftQueue := d.Count < handle.Receive || handle.Receive == 0
	if hasLeftQueue {
		res.Lateness.Gone++
		return
	}

	heldMs := d.heldMs(handle, nowMs)
	res.HeldMs += max(0, heldMs)

	receivedAgain := d.Count > handle.Receive
	timedOut := d.timeoutMs() > 0 && nowMs >= d.VisibleAtMs // the end of a timeout of 0 says nothing about the consumer
	if receivedAgain || code != OK || timedOut {
		late := Lateness{Late: 1, LongestMs: heldMs}
		if code != OK {
			late.Refused = 1
		}
		res.Lateness.Add(late)
	}
}
