package linearizability

import (
	"math"
	"slices"
)

// Does a paused queue keep its messages?

// pausedAttribute is the attribute that pauses a queue while it is "true".
const pausedAttribute = "ChasquiPaused"

// checkPauses applies paused-delivers. A pause holds from its acknowledgement until a client calls for its end.
func (c *checker) checkPauses(q *queue) {
	if !c.options.StrictMetadata || len(q.pauses) == 0 {
		return
	}
	for i, pause := range q.pauses {
		until := q.pausedUntil(i)
		first, _ := slices.BinarySearchFunc(q.receives, pause.Return, func(op *Operation, from int64) int {
			return boolCompare(op.Call <= from)
		})
		for _, op := range q.receives[first:] {
			if op.Call >= until {
				break
			}
			if op.Return >= until {
				continue
			}
			c.judged(PausedDelivers)
			if len(op.Messages) > 0 {
				c.broken(PausedDelivers, []int{pause.ID, op.ID},
					"%s was paused at %s, and a receive from %s to %s got %d messages",
					q.name, at(pause.Return), at(op.Call), at(op.Return), len(op.Messages))
			}
		}
	}
}

// pausedUntil returns until when the queue was certainly paused from the end of its i-th change on, 0 if that did not
// pause it.
func (q *queue) pausedUntil(i int) int64 {
	pause, until := q.pauses[i], int64(forever)
	if pause.Outcome != OK || pause.Attributes[pausedAttribute] != "true" {
		return 0
	}
	for j, other := range q.pauses {
		if other.Attributes[pausedAttribute] != "true" && (j > i || other.reach().to >= pause.Call) {
			until = min(until, max(other.Call, pause.Call))
		}
	}
	return until
}

// retry is how long a message that comes back to the queue is away at least after so many receives.
func (q *queue) retry(receives int) int64 {
	if q.retryFirst == 0 || receives == 0 {
		return 0
	}
	return int64(min(float64(q.retryFirst)*math.Pow(2, float64(receives-1)), float64(q.retryMost)))
}
