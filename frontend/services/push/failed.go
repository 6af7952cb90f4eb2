package push

import (
	"context"
	"errors"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node"
)

// The queue of a subscription keeps the messages whose delivery has failed for good. The frontend that delivers its
// messages also tells operators about these.

const (
	// failedInterval is how often a subscription that has failed deliveries is checked. After it had none, the next check
	// comes with the next failure, or after noFailedInterval, in case another frontend has delivered meanwhile.
	failedInterval   = 10 * time.Second
	noFailedInterval = 2 * time.Minute
)

// deleteFailed deletes messages so that their queue keeps them. failures says why each has failed.
func (q *queue) deleteFailed(ctx context.Context, messages []protocol.ReceivedMessage, failures []string,
	until time.Time) {
	for len(messages) > 0 {
		n := 1 // one command has one reason
		for n < len(messages) && failures[n] == failures[0] {
			n++
		}
		q.deleteAs(ctx, messages[:n], failures[0], until)
		messages = messages[n:]
		failures = failures[n:]
		q.beginWatching()
		select {
		case q.failed <- struct{}{}:
		default:
		}
	}
}

// beginWatching runs watchFailed for as long as this frontend has the duty, unless it is running.
func (q *queue) beginWatching() {
	q.watching.Do(func() {
		q.loops.Go("watch "+q.key.Name, func(context.Context) { q.watchFailed(q.duty.ctx) })
	})
}

// watchFailed has the failed deliveries of a subscription reported, until ctx ends.
func (q *queue) watchFailed(ctx context.Context) {
	var outage node.Outage
	for {
		found, err := q.reportFailed(ctx)
		if ctx.Err() != nil {
			return
		}
		outage.Record(q.host, err, "cannot look for failed deliveries", "failed deliveries can be looked for again",
			"account", q.key.Account, "queue", q.key.Name)

		interval, wake := noFailedInterval, q.failed
		if found || err != nil {
			interval, wake = failedInterval, nil
		}
		timer := q.host.Clock.NewTimer(interval)
		select {
		case <-timer.C():
		case <-wake:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (q *queue) reportFailed(ctx context.Context) (found bool, err error) {
	if q.duty.Elsewhere() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	record, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
	if err == nil {
		found, err = q.topics.ReportFailed(ctx, record)
	}
	if errors.Is(err, metadata.ErrNoSuchQueue) || errors.Is(err, partitions.ErrReplaced) { // the subscription has ended
		return false, nil
	}
	return found, err
}
