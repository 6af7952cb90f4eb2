package partitions

import (
	"time"

	"chasqui/backend/queue"
)

const (
	// Late deletes are reported from a count of lateMin and a fraction lateShareMin of all deletes.
	lateMin, lateShareMin = 3, 0.05
	// A timeout that would do is timeoutMargin times the longest work. If only the present timeout is known, it is
	// timeoutGuess times that.
	timeoutMargin, timeoutGuess = 2, 6
)

// LateDeletes describes consumers that need longer than the visibility timeout.
type LateDeletes struct {
	// Longest is the longest time from a receive to its delete, 0 if the messages were dead letters by then.
	Longest time.Duration
	// Timeout is the queue's visibility timeout, and Enough a timeout that would do.
	Timeout, Enough time.Duration
}

// LateDeletes reports whether the deletes of a queue come late.
func (c *QueueTrend) LateDeletes() (late LateDeletes, ok bool) {
	l := c.Work.Lateness
	many := func(n uint64) bool { return n >= lateMin && float64(n) >= lateShareMin*float64(c.Work.Deleted) }
	late = LateDeletes{Longest: time.Duration(l.LongestMs) * time.Millisecond, Timeout: c.Work.Timeout}
	switch {
	case many(l.Late), l.Refused > 0 && c.Stuck.Receive >= lateMin: // the message comes back because of the refusals
		late.Enough = timeoutMargin * max(late.Longest, time.Second).Round(time.Second)
	case many(l.Gone) && c.DeadLetters >= lateMin && !c.Recovered:
		late.Longest, late.Enough = 0, timeoutGuess*max(late.Timeout, time.Second)
	default:
		return LateDeletes{}, false
	}
	late.Enough = min(late.Enough, queue.VisibilityMsMax*time.Millisecond)
	return late, true
}

// OwnTimeout reports whether the queue's timeout is long enough, so that consumers must have asked for a shorter one.
func (l LateDeletes) OwnTimeout() bool { return l.Longest > 0 && l.Longest < l.Timeout }

// String says how late the deletes are.
func (l LateDeletes) String() string {
	if l.Longest == 0 {
		return "deletes come after the visibility timeout, when the messages are already dead letters"
	}
	return "deletes come after the visibility timeout, because consumers need up to " + short(l.Longest) +
		" for a message"
}
