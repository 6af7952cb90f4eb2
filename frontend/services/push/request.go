package push

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// If an attempt must not count against a message, the loop holds the message: it keeps it in flight, and retries it
// without another receive.

// holdWaitMax caps the time between two attempts for held messages. A destination that deduplicates then recognises a
// retry.
const holdWaitMax = time.Minute

// Request is one batch of messages on its way to the destination. A sink may use it until Deliver returns, and must
// not change its fields.
type Request struct {
	route    // has Record
	Messages []protocol.ReceivedMessage
	// Egress is the way to the destination, and Duty hears of the failures of this frontend.
	Egress *Egress
	Duty   *Duty

	queue    *queue
	outcomes []Outcome // of the last attempt
	until    time.Time // when other consumers get the messages
}

func (q *queue) newRequest(to route, messages []protocol.ReceivedMessage, until time.Time) *Request {
	return &Request{route: to, Messages: messages, Egress: q.through, Duty: q.duty, queue: q, until: until}
}

// Timeout returns how long a destination has to respond.
func Timeout(record *catalog.Queue) time.Duration {
	return time.Duration(record.Attributes.PushSeconds()) * time.Second
}

// URL returns the complete URL of the destination.
func (r *Request) URL(ctx context.Context) (string, error) { return r.queue.urlOf(ctx, r.Record) }

// NewPost returns a POST to the destination.
func (r *Request) NewPost(ctx context.Context, header http.Header, body []byte) (*http.Request, error) {
	address, err := r.URL(ctx)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the server's URL is invalid")
	}
	request.Header = header
	return request, nil
}

// run delivers the messages. It makes further attempts for those that must be held, and settles the others.
func (r *Request) run(ctx context.Context) {
	q := r.queue
	defer q.release(r.Record, sizeOf(r.Messages))
	result := r.attempt(ctx)
	heldSince := q.host.Clock.Now()
	for wait := pause; r.wantsHold(); wait = min(2*wait, holdWaitMax) {
		heldAfterNext := node.Since(q.host.Clock, heldSince) + wait + Timeout(r.Record)
		if r.plan.HoldMax > 0 && heldAfterNext >= r.plan.HoldMax {
			break
		}
		if result.Err != nil {
			q.outcomes.Of(result.Server.label()).Add(1)
		}
		notHeld := r.takeOut(func(o Outcome) bool { return !o.Hold })
		notHeld.settle(ctx, false)
		q.noteWait(r.outcomes[0].Cause, wait)
		if !r.hold(ctx, wait) {
			break
		}
		result = r.attempt(ctx)
	}
	r.finish(ctx, result)
}

// attempt gives the messages to the sink, and notes their outcomes.
func (r *Request) attempt(ctx context.Context) Result {
	result := r.sink.Deliver(ctx, r)
	for i := range min(len(r.outcomes), len(result.Outcomes)) {
		if r.outcomes[i].Status == InDoubt && result.Outcomes[i].Status.IsRetried() {
			result.Outcomes[i].Status = InDoubt // the earlier attempt may still have arrived
		}
	}
	r.outcomes = result.Outcomes
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	r.queue.failure = result.Err
	return result
}

func (r *Request) wantsHold() bool {
	return slices.ContainsFunc(r.outcomes, func(o Outcome) bool { return o.Hold })
}

// takeOut moves the messages whose outcomes match to a request of their own.
func (r *Request) takeOut(matches func(Outcome) bool) *Request {
	taken := r.queue.newRequest(r.route, nil, r.until)
	messages, outcomes := r.Messages, r.outcomes
	r.Messages, r.outcomes = nil, nil
	for i, outcome := range outcomes {
		to := r
		if matches(outcome) {
			to = taken
		}
		to.Messages = append(to.Messages, messages[i])
		to.outcomes = append(to.outcomes, outcome)
	}
	return taken
}

// hold keeps the messages hidden, waits, and reports whether they can be sent again. If they went back to their queue,
// the next receive would bring them nearer to the dead-letter queue. They would also come after the backlog, too late
// for a FIFO queue to deduplicate them. A queue lets no consumer hold a message for more than 12 hours.
func (r *Request) hold(ctx context.Context, wait time.Duration) bool {
	q := r.queue
	q.countHeld(1)
	defer q.countHeld(-1)
	timeout := min(r.visibility(), max(holdWaitMax, 2*Timeout(r.Record)))
	for {
		if r.Duty.state().moved && !r.plan.KeepsHeld {
			return false
		}
		// The second command notices a purge during the wait, and renews the cached record if the queue was changed.
		if !r.extend(ctx, wait+timeout) || node.Wait(ctx, q.host.Clock, wait) != nil || !r.extend(ctx, timeout) {
			return false
		}
		latest, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
		switch {
		case err != nil || !r.fits(latest):
			return false
		case !latest.Attributes.Paused:
			if r.plan.FollowsRecord && latest.ID == r.Record.ID {
				r.Record = latest
			}
			return true
		case r.plan.ReleasesOnPause:
			return r.keepOnlyInDoubt(ctx)
		}
		wait = awaitTime
	}
}

// countHeld counts a request that begins or ends to wait in hold.
func (q *queue) countHeld(by int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pace.overloadedAt = q.host.Clock.Now()
	q.held += by
}

// fits reports whether the latest record of the queue has the destination of the request, and allows its size.
func (r *Request) fits(latest *catalog.Queue) bool {
	is, was := &latest.Attributes, &r.Record.Attributes
	sameDestination := is.PushUrl == was.PushUrl && is.PushFormat == was.PushFormat && is.PushKey == was.PushKey
	return sameDestination && len(r.Messages) <= max(1, r.sink.Plan(latest).BatchSize)
}

// keepOnlyInDoubt is for a paused queue. It keeps holding the messages that may have arrived, because the destination
// may no longer deduplicate them after the pause. It returns the others to the queue. If none is in doubt, it does
// nothing and returns false.
func (r *Request) keepOnlyInDoubt(ctx context.Context) bool {
	if !slices.ContainsFunc(r.outcomes, func(o Outcome) bool { return o.Status == InDoubt }) {
		return false
	}
	others := r.takeOut(func(o Outcome) bool { return o.Status != InDoubt })
	r.queue.giveBack(ctx, others.hiddenFor(0))
	return true
}

// extend hides the messages for some more time, and reports whether they are still held. If the queue is unavailable,
// it retries until their current visibility timeout expires.
func (r *Request) extend(ctx context.Context, timeout time.Duration) bool {
	clock := r.queue.host.Clock
	entries := r.hiddenFor(timeout)
	for {
		began := clock.Now()
		held, err := r.queue.changeVisibility(ctx, entries)
		if err == nil {
			r.until = began.Add(timeout)
			return held
		}
		if errors.Is(err, metadata.ErrNoSuchQueue) || node.Wait(ctx, clock, pause) != nil || clock.Now().After(r.until) {
			return false
		}
	}
}

func (r *Request) hiddenFor(timeout time.Duration) (entries []protocol.VisibilityEntry) {
	for i := range r.Messages {
		entries = append(entries, hide(r.Messages[i].ReceiptHandle, timeout))
	}
	return entries
}

func (r *Request) handles() (handles []string) {
	for i := range r.Messages {
		handles = append(handles, r.Messages[i].ReceiptHandle)
	}
	return handles
}

// finish tells the pace how the last attempt has ended, and settles or parks the messages.
func (r *Request) finish(ctx context.Context, result Result) {
	q, server := r.queue, result.Server
	q.mu.Lock()
	if result.Gone {
		q.goneMs = r.Record.ModifiedMs
	}
	if server == ServerOverloaded && !r.wantsHold() {
		server = q.pace.overloadedWith(r.Messages[0].MessageID)
	}
	q.mu.Unlock()
	q.end(server, result.Err, r.Record)
	if r.outcomes == nil {
		q.noteWait(result.Err, r.visibility())
		return
	}

	for i, outcome := range r.outcomes {
		if outcome.Status.IsRetried() && outcome.RetryAfter == 0 {
			r.outcomes[i].RetryAfter = min(Backoff(&r.Messages[i], q.host.Random), cmp.Or(r.plan.BackoffMax, backoffMax))
		}
	}
	if r.plan.AllOrNothing && len(r.Messages) > 1 && (server == ServerFailed || server == ServerRefused) {
		comeBack := max(r.longestRetry(), retryDelay(r.Record, &r.Messages[0]))
		q.mu.Lock()
		q.isolateUntil = q.host.Clock.Now().Add(comeBack + r.visibility())
		q.mu.Unlock()
	}
	if r.mustPark(server) {
		r.report()
		r.park(ctx)
		return
	}
	r.settle(ctx, r.plan.SharesDeletes)
}

func (r *Request) longestRetry() (longest time.Duration) {
	for _, outcome := range r.outcomes {
		longest = max(longest, outcome.RetryAfter)
	}
	return longest
}
