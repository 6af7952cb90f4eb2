package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A queue that delivers at most once must not get a message that it may have already. The receive count in the queue
// of the subscription records this doubt, also across the death of a frontend. So every message goes through that
// queue, and is held there after an attempt that has certainly failed. A message in doubt is a dead letter.

const (
	// dedupRetryMax caps the retry delay for a queue that deduplicates, so that it recognises the repeat.
	dedupRetryMax = time.Minute
	// recognisedFor is how long such a queue certainly does so, with time for the send.
	recognisedFor = queue.DedupMs*time.Millisecond - time.Minute
)

// guarantee is what a queue guarantees about repeats. err says why that is not known.
type guarantee struct {
	// failure is set for dead letters, and says why their delivery has failed.
	failure                  string
	atMostOnce, deduplicates bool
	err                      error
	// outlivesDeletion says that the queue exists, and would still get the messages if it were deleted.
	outlivesDeletion bool
	// missing says that no queue would get the messages.
	missing bool
	// deleted is the last record of the queue, if the queue is deleted but still gets messages (deleted.go).
	deleted *catalog.Queue
}

func (s *Service) guaranteeOf(ctx context.Context, to queue.Target, includeDeleted bool) guarantee {
	record, err := s.records.Queue(ctx, to.Account, to.Name)
	var deleted *catalog.Queue
	if includeDeleted && errors.Is(err, metadata.ErrNoSuchQueue) {
		deleted, err = s.findDeleted(ctx, to)
		record = deleted
	}
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return guarantee{missing: true}
	case err != nil:
		return guarantee{err: err}
	}
	return guarantee{
		atMostOnce:       record.Attributes.Delivery == catalog.DeliverAtMostOnce,
		deduplicates:     record.FIFO || record.Attributes.Delivery == catalog.DeliverExactlyOnce,
		outlivesDeletion: includeDeleted && deleted == nil,
		deleted:          deleted,
	}
}

// allowsDirectSend reports whether Publish may try a send that is repeated if it takes too long.
func (g guarantee) allowsDirectSend() bool { return g.err == nil && !g.atMostOnce }

// forbidsRepeats reports whether a send with an unknown outcome is the last one.
func (g guarantee) forbidsRepeats() bool { return g.atMostOnce && !g.deduplicates }

// wouldRepeat reports whether a send could break the guarantee, because an earlier one may have stored the message.
func (s *Service) wouldRepeat(g guarantee, m *published) bool {
	if !g.atMostOnce || push.ReceiveCount(m.received) <= 1 {
		return false
	}
	return !g.deduplicates || s.queueTime(m.received).Sub(firstReceive(m.received)) > recognisedFor
}

// feedQueue sends messages from the queue of a subscription to the subscriber's queue, and returns their outcomes.
func (s *Service) feedQueue(ctx context.Context, sub *subscription, messages []*published) []push.Outcome {
	if len(messages) == 0 {
		return nil
	}
	to := sub.queue()
	g := s.subscriberGuarantee(ctx, sub)
	sent := slices.DeleteFunc(slices.Clone(messages), func(m *published) bool { return s.wouldRepeat(g, m) })
	given, failure := s.sendIfKnown(ctx, sub, to, g, sent)
	// A held message must not overtake a message of its group that goes back.
	holds := g.err != nil || g.forbidsRepeats() || g.atMostOnce && !slices.Contains(given, push.InDoubt)
	throttled := slices.Contains(given, push.Throttled)
	statuses := map[*published]push.Status{}
	for i, m := range sent {
		statuses[m] = given[i]
	}

	// blockedFor has the retry delays of FIFO groups whose dead-letter queue is unavailable.
	blockedFor := map[string]time.Duration{}
	outcomes := make([]push.Outcome, len(messages))
	for i, m := range messages {
		status, wasSent := statuses[m]
		reason := failure
		if !wasSent || status == push.InDoubt && g.forbidsRepeats() {
			status, reason = push.Rejected, "queue "+to.Name+" delivers at most once, and may have received the message"
		}
		switch {
		case status == push.Done:
			s.count(sub, backend.Deliveries{Delivered: 1})
		case blockedFor[m.GroupID] > 0:
			outcomes[i] = push.Outcome{Status: push.Failed, RetryAfter: blockedFor[m.GroupID]}
		case status.IsRetried() && !s.hasWaitedTooLong(m):
			outcomes[i] = s.retryLater(m.received, errors.New(reason))
			outcomes[i].Hold = holds
			if throttled {
				outcomes[i].Status = push.Throttled
			}
			if sub.record.FIFO || g.deduplicates {
				outcomes[i].RetryAfter = min(outcomes[i].RetryAfter, dedupRetryMax)
			}
		default:
			giveUp := s.failOrRetry
			if g.missing || g.atMostOnce { // another attempt would be in vain, or is not allowed
				giveUp = s.deadLetter
			}
			outcomes[i] = giveUp(ctx, sub, m, reason)
			if sub.record.FIFO {
				blockedFor[m.GroupID] = outcomes[i].RetryAfter
			}
		}
	}
	return outcomes
}

// sendIfKnown is sendToQueue, but fails without a send if the guarantee of the queue is not known.
func (s *Service) sendIfKnown(
	ctx context.Context, sub *subscription, to queue.Target, g guarantee, messages []*published,
) (statuses []push.Status, reason string) {
	if g.err != nil {
		return slices.Repeat([]push.Status{push.Failed}, len(messages)), "queue " + to.Name + ": " + g.err.Error()
	}
	return s.sendToQueue(ctx, sub, to, g, messages)
}

// onceLetter implements push.DeadLetter. The receive count cannot record the doubt about a dead letter, because it
// counts the attempts at the subscriber.
type onceLetter struct {
	*Service
	sub       *subscription
	m         *published
	to        queue.Target
	guarantee guarantee
	reason    string
	// doubted is when the first send with an unknown outcome began.
	doubted time.Time
	expires time.Time
}

func (b *onceLetter) Try(ctx context.Context) error {
	began := b.host.Clock.Now()
	if !b.doubted.IsZero() && (b.guarantee.forbidsRepeats() || began.Sub(b.doubted) > recognisedFor) {
		b.Abandon("dead-letter queue " + b.to.Name + " delivers at most once, and may have received the message")
		return nil
	}
	if b.m.err != nil { // the signature may succeed this time
		b.m.once, b.m.err = sync.Once{}, nil
	}
	statuses, refusal := b.sendToQueue(ctx, b.sub, b.to, b.guarantee, []*published{b.m})
	switch status := statuses[0]; {
	case status == push.Done:
		b.countFailed(b.sub, 1, b.to.Name, b.reason)
		return nil
	case status == push.Rejected, began.After(b.expires):
		b.Abandon("dead-letter " + refusal)
		return nil
	case status == push.InDoubt:
		b.doubted = cmp.Or(b.doubted, began)
	}
	return errors.New("dead-letter " + refusal)
}

func (b *onceLetter) Abandon(cause string) {
	b.countFailed(b.sub, 1, "", b.reason+"; "+cause)
}
