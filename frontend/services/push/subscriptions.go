package push

import (
	"context"
	"errors"
	"time"

	"chasqui/backend/partitions"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Subscriptions has the upkeep of subscriptions, which needs one frontend for each. *topics.Service implements it.
type Subscriptions interface {
	// SealSecrets encrypts the password and the endpoint of a subscription, if they are in plain text. It ignores other
	// records.
	SealSecrets(ctx context.Context, record *catalog.Queue) error
	// ReportExpired tells operators of the messages that have expired in any subscription.
	ReportExpired(ctx context.Context) error
	// ReportFailed tells operators of the failed deliveries that a subscription keeps, and reports whether it has any.
	ReportFailed(ctx context.Context, record *catalog.Queue) (found bool, err error)
}

const (
	// failedInterval is how often a subscription that has failed deliveries is checked. After it had none, the next check
	// comes with the next failure, or after noFailedInterval, in case another frontend has delivered meanwhile.
	failedInterval   = 10 * time.Second
	noFailedInterval = 2 * time.Minute
	// expiryInterval is how often one of the frontends asks which messages of subscriptions have expired.
	expiryInterval = time.Minute
)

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

		if found || err != nil {
			_ = node.Wait(ctx, q.host.Clock, failedInterval) // the next pass notices the end of ctx
		} else {
			node.WaitFor(ctx, q.host.Clock, q.failed, noFailedInterval)
		}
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
		found, err = q.workers.Subscriptions.ReportFailed(ctx, record)
	}
	if errors.Is(err, metadata.ErrNoSuchQueue) || errors.Is(err, partitions.ErrReplaced) { // the subscription has ended
		return false, nil
	}
	return found, err
}

// watchExpiry has expired messages of subscriptions reported while that falls to this frontend, until ctx ends.
func (p *Pusher) watchExpiry(ctx context.Context) {
	var outage node.Outage
	for node.Wait(ctx, p.host.Clock, expiryInterval) == nil {
		if !p.reportsExpiry.Load() {
			continue
		}
		round, cancel := context.WithTimeout(ctx, expiryInterval)
		err := p.workers.Subscriptions.ReportExpired(round)
		cancel()
		if ctx.Err() == nil {
			outage.Record(p.host, err, "cannot count expired topic messages",
				"expired topic messages can be counted again")
		}
	}
}
