package linearizability

import (
	"cmp"
	"slices"
	"time"
)

// This file follows messages between queues, for the porcupine models. A message can move to a dead-letter queue, and a
// move task can bring it back. Each stay in a queue is a track of its own. The functions here tell the stays apart, and
// derive from when each can begin and end (moveBounds).

// stayOf returns the track of a delivered message, adding it if it is new.
func (q *trackedQueue) stayOf(out *Message) *track {
	for _, t := range slices.Backward(q.stays[out.MessageID]) {
		if q.inSameStay(t.receipts[0].returned, out) {
			if t.isOverBefore(out) {
				break
			}
			return t
		}
	}
	return q.addStay(out.MessageID)
}

func (q *trackedQueue) addStay(id string) *track {
	t := &track{id: id, queue: q}
	q.stays[id] = append(q.stays[id], t)
	q.tracks = append(q.tracks, t)
	return t
}

// inSameStay reports whether two deliveries of a message look as if they belong to one stay. Each stay in a FIFO queue
// has its own sequence number. In a standard queue the timestamp shows the stay, because a move task renews it.
func (q *trackedQueue) inSameStay(a, b *Message) bool {
	switch {
	case len(q.upstream) == 0:
		return true
	case q.fifo:
		return canonicalNumber(a.SequenceNumber) == canonicalNumber(b.SequenceNumber)
	}
	return a.SentMs == b.SentMs
}

// isOverBefore reports whether a delivery begins the stay after t, although it has the same timestamp. That is possible
// because the service's time stands still after a clock was ahead. The sign is a receive count that repeats, in a queue
// to which the message can come again.
func (t *track) isOverBefore(out *Message) bool {
	q := t.queue
	if q.fifo || !q.canBeRevisited() {
		return false
	}
	repeatsCount := func(r trackReceipt) bool {
		return r.returned.Handle != out.Handle && r.returned.ReceiveCount == out.ReceiveCount
	}
	countKnown := out.ReceiveCount > 0
	return countKnown && slices.ContainsFunc(t.receipts, repeatsCount) && t.receiveCount() >= q.settings.MaxReceives
}

// canBeRevisited reports whether a message can come to q more than once, because q lies on or after a cycle of moves.
func (q *trackedQueue) canBeRevisited() bool {
	return slices.ContainsFunc(q.upstream, func(origin *trackedQueue) bool {
		return slices.Contains(origin.upstream, origin)
	})
}

// receiveCount returns how often the message was certainly received.
func (t *track) receiveCount() int {
	count := 0
	handles := map[string]bool{}
	for _, r := range t.receipts {
		handles[r.returned.Handle] = true
		count = max(count, r.returned.ReceiveCount)
	}
	return max(count, len(handles))
}

// attachAcks gives each acknowledged send to the first stay of its message. If no client received the message during
// that stay, it adds the stay.
func (q *trackedQueue) attachAcks() {
	for _, op := range q.acks {
		candidates := slices.DeleteFunc(slices.Clone(q.stays[op.MessageID]), func(t *track) bool {
			return !t.mayBeginWith(op)
		})
		if len(candidates) == 0 {
			candidates = append(candidates, q.addStay(op.MessageID))
		}
		first := slices.MinFunc(candidates, func(a, b *track) int {
			return cmp.Compare(a.firstReceived(), b.firstReceived())
		})
		first.acks = append(first.acks, op)
	}
}

// mayBeginWith reports whether t can be the stay that an acknowledged send of its message began. In a standard queue,
// the response to a send does not show the stay. But a stay that outlasts a purge after the send must be a later one.
func (t *track) mayBeginWith(send *Operation) bool {
	q := t.queue
	switch {
	case len(q.upstream) == 0 || len(t.receipts) == 0:
		return true
	case q.fifo:
		return canonicalNumber(t.receipts[0].returned.SequenceNumber) == canonicalNumber(send.SequenceNumber)
	}
	lastSeen := t.lastReceiveCall()
	for _, op := range t.changes {
		if op.Outcome == OK {
			lastSeen = max(lastSeen, op.Call)
		}
	}
	return !slices.ContainsFunc(q.clears, func(op *Operation) bool {
		return op.Outcome == OK && op.Call > send.Return && op.Return < lastSeen
	})
}

// firstSend returns the earliest Call of a send of body to q, or to a queue from which messages can reach q. It returns
// forever if there is no such send.
func (q *trackedQueue) firstSend(body string) int64 {
	first := forever
	for _, origin := range append([]*trackedQueue{q}, q.upstream...) {
		if sends := origin.sendsByBody[body]; len(sends) > 0 {
			first = min(first, sends[0].Call)
		}
	}
	return first
}

// firstTask returns the time from which a move task can take messages out of q, or forever. A history may omit the
// requests about tasks altogether, and then a task can run at any time.
func (q *trackedQueue) firstTask() int64 {
	if len(q.settings.MovesTo) == 0 {
		return forever
	}
	if len(q.taskOperations) == 0 {
		return 0
	}
	for _, op := range q.taskOperations {
		if op.Kind == StartMoveTask && op.mayHaveEffect() {
			return op.Call
		}
	}
	return forever
}

// findArrival sets arrivesFrom, leaderless and weak. A message can arrive from another queue only after it was sent
// there. A move task must also have been started.
func (t *track) findArrival() {
	q := t.queue
	body := t.body()
	t.leaderless = q.settings.Leaderless || slices.ContainsFunc(q.upstream, func(origin *trackedQueue) bool {
		return origin.settings.Leaderless && origin.firstSend(body) < forever
	})
	t.weak = t.leaderless && q.options.hasFaultBetween(q.firstSend(body), forever)

	t.arrivesFrom = forever
	if len(t.acks) > 0 {
		return
	}
	for _, source := range q.deadLetterSources {
		t.arrivesFrom = min(t.arrivesFrom, source.firstSend(body))
	}
	for _, source := range q.taskSources {
		t.arrivesFrom = min(t.arrivesFrom, max(source.firstSend(body), source.firstTask()))
	}
	if t.arrivesFrom == forever {
		return
	}
	// Nothing shows whether a move began the stay, or a send without a response. An arrival can stand for both.
	for _, op := range t.creators {
		t.arrivesFrom = min(t.arrivesFrom, op.Call)
	}
	t.creators = nil
}

// findDeparture sets leavesFrom, vanishesFrom, movesOn and seenElsewhere. queues are all queues.
func (t *track) findDeparture(queues []*trackedQueue) {
	q := t.queue
	unseenFrom := q.unseenReceives.earliestStart(t.storedFrom)
	t.vanishesFrom = min(t.storedFrom+q.retention-q.options.slack(), forever)
	if q.settings.Delivery == DeliveredAtMostOnce {
		t.vanishesFrom = min(t.vanishesFrom, unseenFrom)
	}
	t.leavesFrom = q.firstTask()
	if q.settings.FetchesDeadLetters && len(t.receipts) == 0 {
		t.vanishesFrom = 0 // it may have become a dead letter at the other service, and never have been here
		return
	}

	laterStays := t.laterStays(queues)
	for _, later := range laterStays {
		if t.seenElsewhere == nil || later.firstReceived() < t.seenElsewhere.Return {
			t.seenElsewhere = later.firstReceive()
		}
	}
	t.movesOn = t.seenElsewhere != nil

	// The message can become a dead letter once it has used up its receives. Receives that no client saw may have done
	// that, unless the receive count of the dead letter shows that they have not.
	switch {
	case q.settings.DeadLetter == "":
	case t.receiveCount() >= q.settings.MaxReceives:
		t.leavesFrom = 0
	case !slices.ContainsFunc(laterStays, q.isPrematureDeadLetter):
		t.leavesFrom = min(t.leavesFrom, unseenFrom)
	}
}

// isPrematureDeadLetter reports whether t is a dead letter of q whose receive count is too low for that.
func (q *trackedQueue) isPrematureDeadLetter(t *track) bool {
	return slices.ContainsFunc(t.receipts, func(r trackReceipt) bool {
		count := r.returned.ReceiveCount
		return r.returned.Source == q.name && count > 0 && count <= q.settings.MaxReceives
	})
}

// laterStays returns the stays of the same message that certainly came after t, and in which it was received.
func (t *track) laterStays(queues []*trackedQueue) []*track {
	if t.weak {
		return nil // it may have been duplicated
	}
	var later []*track
	for _, q := range queues {
		for _, other := range q.stays[t.id] {
			related := q == t.queue || slices.Contains(q.upstream, t.queue)
			if related && other != t && len(other.receipts) > 0 && t.precedes(other) {
				later = append(later, other)
			}
		}
	}
	return later
}

// precedes reports whether t certainly came before other, another stay of its message that has been received. A message
// is in one queue at a time, so any evidence about their order will do.
func (t *track) precedes(other *track) bool {
	q := t.queue
	sentHere := len(t.acks) > 0
	if len(q.upstream) == 0 || (q.fifo && sentHere) {
		return true // t is the first stay
	}
	if len(t.receipts) == 0 {
		return false
	}
	if t.firstReceived() < other.lastReceiveCall() {
		return true
	}
	// Long polls overlap, so the times of the receives often prove nothing. Then the timestamps may: a dead letter keeps
	// its timestamp, and a move task renews it.
	here := t.receipts[0].returned
	there := other.receipts[0].returned
	if here.SentMs == 0 {
		return false
	}
	isItsDeadLetter := sentHere && there.Source == q.name && there.SentMs == here.SentMs
	return isItsDeadLetter || there.SentMs-here.SentMs > q.options.slack()/int64(time.Millisecond)
}
