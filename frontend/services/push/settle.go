package push

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node"
)

// settle returns the messages of a request to their queue or deletes them, as their outcomes say. With shareDelete, a
// single message is deleted together with those of other requests.
func (r *Request) settle(ctx context.Context, shareDelete bool) {
	q := r.queue
	r.report()
	q.giveBack(ctx, r.retryEntries())

	var done []string
	for i, outcome := range r.outcomes {
		if outcome.Status == Done {
			done = append(done, r.Messages[i].ReceiptHandle)
		}
	}
	if shareDelete {
		q.deleteTogether(ctx, done, r.until)
	} else {
		q.delete(ctx, done, "", r.until)
	}

	if slices.ContainsFunc(r.outcomes, isRejected) {
		rejected := r.takeOut(isRejected)
		dead := rejected.takeOut(func(o Outcome) bool { return o.DeadLetter != nil })
		rejected.deleteFailed(ctx)
		dead.deadLetter(ctx)
	}
}

func isRejected(o Outcome) bool { return o.Status == Rejected }

// report notes why the messages wait.
func (r *Request) report() {
	for i, outcome := range r.outcomes {
		wait := max(outcome.RetryAfter, outcome.ReportFor)
		if outcome.Failure != "" {
			wait = max(wait, retryDelay(r.Record, &r.Messages[i]))
		}
		r.queue.noteWait(outcome.Cause, wait)
	}
}

// retryEntries returns the entries that make the retried messages visible again. The queue remembers each failure, as
// the cause of a dead letter.
func (r *Request) retryEntries() (entries []protocol.VisibilityEntry) {
	for i, outcome := range r.outcomes {
		if outcome.Status.IsRetried() {
			entry := hide(r.Messages[i].ReceiptHandle, outcome.RetryAfter)
			entry.Failed, entry.Failure = outcome.AtFault, outcome.Failure
			entries = append(entries, entry)
		}
	}
	return entries
}

// deleteFailed deletes the messages of a request so that their queue keeps them as failed deliveries.
func (r *Request) deleteFailed(ctx context.Context) {
	handles, outcomes := r.handles(), r.outcomes
	for len(handles) > 0 {
		failure := outcomes[0].Failure
		n := 1 // one command has one failure
		for n < len(handles) && outcomes[n].Failure == failure {
			n++
		}
		r.queue.delete(ctx, handles[:n], failure, r.until)
		handles, outcomes = handles[n:], outcomes[n:]
		r.queue.beginWatching()
		r.queue.failed.Notify()
	}
}

// delete deletes messages by their receipt handles. If failure is not empty, the queue keeps them as failed deliveries.
// It retries until their visibility timeout expires, and then returns false: they will be pushed again.
func (q *queue) delete(ctx context.Context, handles []string, failure string, until time.Time) (ok bool) {
	var entries []protocol.DeleteEntry
	for i, handle := range handles {
		entries = append(entries, protocol.DeleteEntry{ID: strconv.Itoa(i), ReceiptHandle: handle, Failure: failure})
	}
	for len(entries) > 0 {
		failed, err := q.queues.Delete(ctx, q.key, entries)
		if err == nil {
			mayRetry := map[string]bool{}
			for i := range failed {
				mayRetry[failed[i].ID] = !extension.IsPermanent(&failed[i].Fault)
			}
			entries = slices.DeleteFunc(entries, func(entry protocol.DeleteEntry) bool { return !mayRetry[entry.ID] })
		}
		tooLate := errors.Is(err, metadata.ErrNoSuchQueue) || q.host.Clock.Now().After(until)
		if len(entries) > 0 && (tooLate || node.Wait(ctx, q.host.Clock, pause) != nil) {
			return false
		}
	}
	return true
}

// hide returns the entry that makes a message visible after a timeout.
func hide(handle string, timeout time.Duration) protocol.VisibilityEntry {
	return protocol.VisibilityEntry{ReceiptHandle: handle, VisibilityTimeout: protocol.Some(int64(timeout / time.Second))}
}

// changeVisibility executes entries that have no IDs yet, and reports whether all have succeeded.
func (q *queue) changeVisibility(ctx context.Context, entries []protocol.VisibilityEntry) (ok bool, err error) {
	if len(entries) == 0 {
		return true, nil
	}
	for i := range entries {
		entries[i].ID = strconv.Itoa(i)
	}
	failed, err := q.queues.ChangeVisibility(ctx, q.key, entries)
	return err == nil && len(failed) == 0, err
}

// giveBack returns messages to their queue. If it fails, they are visible when their visibility timeout ends.
func (q *queue) giveBack(ctx context.Context, entries []protocol.VisibilityEntry) (ok bool) {
	ok, err := q.changeVisibility(ctx, entries)
	if err != nil {
		q.host.Log.Debug("messages that could not be pushed will be retried after their visibility timeout", "queue",
			q.key.Name, "error", err)
	}
	return ok
}

const backoffMax = 15 * time.Minute

// Backoff returns the delay before a message that could not be pushed is retried.
func Backoff(m *protocol.ReceivedMessage, random node.Random) time.Duration {
	return backoff(ReceiveCount(m), float64(random.Uint64()>>11)/(1<<53))
}

// backoff returns the delay after n receives: 2^n seconds, up to backoffMax. jitter, from 0 to 1, scales it to between
// half and all of that.
func backoff(n int, jitter float64) time.Duration {
	whole := backoffMax
	if n < 10 {
		whole = min(backoffMax, time.Second<<max(1, n))
	}
	return whole/2 + time.Duration(jitter*float64(whole/2))
}

// SystemAttribute returns a system attribute of a message, or "".
func SystemAttribute(m *protocol.ReceivedMessage, name string) string {
	i := slices.IndexFunc(m.SystemAttributes, func(p protocol.Pair) bool { return p.Name == name })
	if i < 0 {
		return ""
	}
	return m.SystemAttributes[i].Value
}

// ReceiveCount returns how often a message has been received.
func ReceiveCount(m *protocol.ReceivedMessage) int {
	n, _ := strconv.Atoi(SystemAttribute(m, "ApproximateReceiveCount")) // which is a number
	return n
}
