package push

import (
	"context"
	"slices"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/node"
)

// If many requests in a row get an answer such as 500, the server is broken, or all those messages are bad. Only other
// messages can tell. But failed messages come back before the others, and each receive brings them nearer to the
// dead-letter queue. So they are parked: they stay hidden, and only one comes back in each probeInterval. All come back
// when the server works, or after parkedLease if this frontend stops. While an overloaded server is only probed, the
// other messages get the probes first.

const (
	// parkedMax bounds the parked messages of a queue. Beyond it, the server is only probed. A message that gets no turn
	// comes back after the 12 hours for which a queue can hide it.
	parkedMax = 1000
	// parkedLease is the visibility timeout of a parked message, which is renewed after half of it.
	parkedLease = 2 * time.Minute
)

// parked is the messages of a failed request.
type parked struct {
	// entries have their receipt handles, and say which of them are at fault.
	entries []protocol.VisibilityEntry
	// due is when their backoff ends, and renew when they must be hidden again.
	due, renew time.Time
}

// hiddenFor returns the entries that hide the messages for some time. They can become dead letters only if released.
func (p *parked) hiddenFor(timeout time.Duration, released bool) []protocol.VisibilityEntry {
	entries := make([]protocol.VisibilityEntry, len(p.entries))
	for i, entry := range p.entries {
		entries[i] = hide(entry.ReceiptHandle, timeout)
		entries[i].Failed = released && entry.Failed
	}
	return entries
}

// mustPark reports whether the messages of a request that has just ended must be parked.
func (r *Request) mustPark(server ServerState) bool {
	suspect := server == ServerFailed || server == ServerOverloaded || server == serverOverloadedAgain
	if !suspect || r.plan.FixedConcurrency || r.wantsHold() {
		return false
	}
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.pace.failures >= failuresMax && q.parkedMessages < parkedMax
}

// park hides the messages of a request, which have all failed, and leaves them to tendParked.
func (r *Request) park(ctx context.Context) {
	q := r.queue
	now, wait := q.host.Clock.Now(), r.longestRetry()
	hidden := max(wait, parkedLease)
	p := parked{entries: r.retryEntries(), due: now.Add(wait), renew: now.Add(hidden - parkedLease/2)}
	entries := p.hiddenFor(hidden, false)
	for i := range entries {
		entries[i].Failure = p.entries[i].Failure // the queue remembers it, so later commands need not
	}
	if !q.giveBack(ctx, entries) {
		return
	}
	q.mu.Lock()
	first := q.parkedMessages == 0
	q.newlyParked = append(q.newlyParked, p)
	q.parkedMessages += len(entries)
	q.mu.Unlock()
	if first {
		q.loops.Go("park "+q.key.Name, q.tendParked)
	}
}

// tendParked keeps parked messages hidden and lets them come back, until none is left.
func (q *queue) tendParked(ctx context.Context) {
	var all []parked
	turn := q.host.Clock.Now().Add(probeInterval)
	for more := true; more && node.Wait(ctx, q.host.Clock, pause) == nil; {
		elsewhere := q.duty.Elsewhere()
		q.mu.Lock()
		all, q.newlyParked = append(all, q.newlyParked...), nil
		over := q.pace.failures < failuresMax || q.stopped || elsewhere
		yields := q.parkedMessages < parkedMax && q.pace.probesAreTaken(q.host.Clock.Now())
		q.mu.Unlock()

		var changes []protocol.VisibilityEntry
		now, left, released := q.host.Clock.Now(), all[:0], 0
		for _, p := range all {
			hasTurn := !yields && !now.Before(turn) && !now.Before(p.due)
			if over || hasTurn {
				changes = append(changes, p.hiddenFor(max(0, p.due.Sub(now)), true)...)
				turn = now.Add(probeInterval)
				released += len(p.entries)
				continue
			}
			if !now.Before(p.renew) {
				changes = append(changes, p.hiddenFor(parkedLease, false)...)
				p.renew = now.Add(parkedLease / 2)
			}
			left = append(left, p)
		}
		for batch := range slices.Chunk(changes, batchMax) {
			q.giveBack(ctx, batch)
		}

		q.mu.Lock()
		q.parkedMessages -= released
		all, more = left, q.parkedMessages > 0
		q.mu.Unlock()
	}
}
