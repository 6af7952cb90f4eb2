package linearizability

import "slices"

// How long a receipt hides its message: certainly at least until, and certainly no longer than.

// changes are the visibility changes of one message that may have taken effect, in order of Call.
type changes struct {
	settled []*Operation
	// returned is the latest Return among settled up to an index.
	returned []int64
	// wildFrom is the first Call of a change that may take effect at any later time; forever if there is none. wildLeast
	// is the shortest timeout among those.
	wildFrom  int64
	wildLeast int64
	wild      bool
}

func (s *changes) add(op *Operation) {
	if !op.settled() {
		if !s.wild {
			s.wild, s.wildFrom, s.wildLeast = true, op.Call, timeout(op)
		}
		s.wildLeast = min(s.wildLeast, timeout(op))
		return
	}
	latest := op.Return
	if n := len(s.returned); n > 0 {
		latest = max(latest, s.returned[n-1])
	}
	s.settled, s.returned = append(s.settled, op), append(s.returned, latest)
}

// wildBefore reports whether an unsettled change may take effect by a moment.
func (s *changes) wildBefore(moment int64) bool { return s.wild && s.wildFrom <= moment }

// during returns the settled changes that may have taken effect in [from, to], and perhaps some earlier ones.
func (s *changes) during(from, to int64) []*Operation {
	first, _ := slices.BinarySearchFunc(s.returned, from, func(a, from int64) int { return boolCompare(a < from) })
	last, _ := slices.BinarySearchFunc(s.settled, to, func(a *Operation, to int64) int {
		return boolCompare(a.Call <= to)
	})
	return s.settled[min(first, last):last]
}

// timeout is the visibility timeout that a receive or a change sets, in nanoseconds.
func timeout(op *Operation) int64 { return int64(op.VisibilitySeconds) * second }

// hides is how long a receive or a change hides the message of the receipt: at least so long, and at most. The receive
// count of a message that came from another queue has its receives there too, which do not delay it here.
func (r *receipt) hides(op *Operation) (least, most int64) {
	q := r.message.queue
	least = q.retry(r.out.ReceiveCount)
	most = least
	if len(q.from) > 0 {
		least, most = min(least, q.retryFirst), q.retryMost
	}
	return max(timeout(op), least), max(timeout(op), most)
}

// heldUntilAtLeast returns until when r certainly kept its message from other receives, if it was received next by next
// and not deleted. It is on the recorder's clock; the service's may come slack earlier.
func (r *receipt) heldUntilAtLeast(next *Operation, slack int64) int64 {
	hides, _ := r.hides(r.op)
	until := r.op.Call + hides
	retry, _ := r.hides(&Operation{})
	if attempt := r.message.queue.attempts[r.op.AttemptID]; len(attempt) > 0 {
		// A repeated attempt begins the visibility timeout again, but not the retry delay.
		until = max(r.op.Call+timeout(r.op), attempt[0].Call+retry)
	}
	if r.message.changes.wildBefore(next.Return) {
		until = min(until, r.op.Call+max(r.message.changes.wildLeast, retry))
	}
	orderly := !r.message.changes.wildBefore(next.Return)
	returned := r.op.Return
	for _, change := range r.message.changes.during(r.op.Call, next.Return) {
		// Only changes that came one after the other between the receives, by this receipt's handle, while it still held
		// the message, tell for certain which of them counted.
		orderly = orderly && change.Handle == r.out.Handle && change.Call >= returned && change.Return <= next.Call
		hides, _ = r.hides(change)
		deadline := change.Call + hides
		if orderly && change.Return+slack < until {
			until = deadline
		} else {
			until = min(until, deadline)
		}
		returned = change.Return
	}
	return until
}

// heldUntilAtMost returns when r certainly no longer hides its message, as far as what was called by limit says;
// forever if that is not certain. It is on the recorder's clock; the service's may come slack later.
func (r *receipt) heldUntilAtMost(limit int64) int64 {
	if r.message.changes.wildBefore(limit) {
		return forever
	}
	_, hides := r.hides(r.op)
	until := r.op.Return + hides
	for _, change := range r.message.changes.during(r.op.Call, limit) {
		_, hides = r.hides(change)
		until = max(until, change.Return+hides)
	}
	for _, repeat := range r.repeats {
		if repeat.op.Call <= limit {
			_, hides = r.hides(repeat.op)
			until = max(until, repeat.op.Return+hides)
		}
	}
	// Each request with the attempt ID starts the timeout again, also one whose answer was lost.
	for _, op := range r.message.queue.attempts[r.op.AttemptID] {
		if op.Call > limit {
			break
		}
		if !op.settled() {
			return forever
		}
		_, hides = r.hides(op)
		until = max(until, op.Return+hides)
	}
	return until
}
