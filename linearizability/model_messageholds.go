package linearizability

// This file computes how long a hold hides its message. A hold is a delivery delay, or the visibility timeout of a
// receive or a visibility change. A retry delay lengthens the latter.

// holdLength bounds the length of a hold, in nanoseconds on the service's clock.
type holdLength struct{ shortest, longest int64 }

// newHold adds a hold of message i that begins in the given period. It returns noHold if the hold hides nothing.
func (w *messageWindow) newHold(i int, begins span, length holdLength) holdID {
	if length.longest == 0 {
		return noHold
	}
	ends := span{begins.from + length.shortest - w.slack, min(begins.to+length.longest+w.slack, forever)}
	w.holds = append(w.holds, hold{message: i, ends: ends})
	return holdID(len(w.holds) - 1)
}

// newDelay adds the hold for the delivery delay of message i. A FIFO message has the delay of its queue, and a standard
// message that of its send. If there are several candidates, the shortest one applies.
func (w *messageWindow) newDelay(i int, t *track) holdID {
	delay := w.queue.delay
	if !w.fifo {
		delay = forever
		for _, op := range t.creators {
			delay = min(delay, int64(op.DelaySeconds)*second)
		}
	}
	if delay == forever { // the history does not show it
		return noHold
	}
	return w.newHold(i, span{t.storedFrom, forever}, holdLength{delay, delay})
}

// holdLength returns for how long op, a receive or a visibility change, hides the message of the delivery out: for its
// visibility timeout, or for the retry delay if that is longer.
//
// A change with an outdated handle may meet a higher receive count, and so a longer delay. That does no harm. Only an
// exactly-once queue needs the upper bound, and such a queue rejects the change.
func (q *trackedQueue) holdLength(op *Operation, out *Message) holdLength {
	delay := q.retryDelayAfter(out)
	if op.AttemptID != "" {
		delay.shortest = 0 // op may be a retry, and the delay counts from the first request of the attempt
	}
	return holdLength{max(timeout(op), delay.shortest), max(timeout(op), delay.longest)}
}

// retryDelayAfter returns the retry delay that follows a delivery. It doubles with each receive from this queue. That
// number is not known for a dead letter, whose receive count includes the receives from its source.
func (q *trackedQueue) retryDelayAfter(out *Message) holdLength {
	delay := int64(q.settings.RetryDelay)
	if delay == 0 {
		return holdLength{}
	}
	limit := max(delay, int64(q.settings.MaximumRetryDelay))
	if out.ReceiveCount == 0 || len(q.deadLetterSources) > 0 {
		return holdLength{delay, limit}
	}
	for count := 1; count < out.ReceiveCount && delay < limit; count++ {
		delay = min(2*delay, limit)
	}
	return holdLength{delay, delay}
}
