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

// promise is what a queue promises about repeats. err says why that is not known.
type promise struct {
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

func (s *Service) promiseOf(ctx context.Context, to queue.Target, includeDeleted bool) promise {
	record, err := s.records.Queue(ctx, to.Account, to.Name)
	var deleted *catalog.Queue
	if includeDeleted && errors.Is(err, metadata.ErrNoSuchQueue) {
		deleted, err = s.findDeleted(ctx, to)
		record = deleted
	}
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return promise{missing: true}
	case err != nil:
		return promise{err: err}
	}
	return promise{
		atMostOnce:       record.Attributes.Delivery == catalog.DeliverAtMostOnce,
		deduplicates:     record.FIFO || record.Attributes.Delivery == catalog.DeliverExactlyOnce,
		outlivesDeletion: includeDeleted && deleted == nil,
		deleted:          deleted,
	}
}

// allowsDirectSend reports whether Publish may try a send that is repeated if it takes too long.
func (p promise) allowsDirectSend() bool { return p.err == nil && !p.atMostOnce }

// forbidsRepeats reports whether a send with an unknown outcome is the last one.
func (p promise) forbidsRepeats() bool { return p.atMostOnce && !p.deduplicates }

// wouldRepeat reports whether a send could break the promise, because an earlier one may have stored the message.
func (s *Service) wouldRepeat(p promise, m *published) bool {
	if !p.atMostOnce || push.ReceiveCount(m.received) <= 1 {
		return false
	}
	return !p.deduplicates || s.queueTime(m.received).Sub(firstReceive(m.received)) > recognisedFor
}

// feedQueue sends messages from the queue of a subscription to the subscriber's queue, and returns their fates.
func (s *Service) feedQueue(ctx context.Context, sub *subscription, messages []*published) []push.Disposition {
	if len(messages) == 0 {
		return nil
	}
	to := sub.queue()
	p := s.subscriberPromise(ctx, sub)
	sent := slices.DeleteFunc(slices.Clone(messages), func(m *published) bool { return s.wouldRepeat(p, m) })
	given, failure := s.sendIfKnown(ctx, sub, to, p, sent)
	// A held message must not overtake a message of its group that goes back.
	holds := p.err != nil || p.forbidsRepeats() || p.atMostOnce && !slices.Contains(given, outcomeUnknown)
	// blockedFor has the retry delays of FIFO groups whose dead-letter queue is unavailable.
	blockedFor := map[string]time.Duration{}
	fates := make([]push.Disposition, len(messages))
	for i, m := range messages {
		outcome, reason := outcomeRejected, "queue "+to.Name+" delivers at most once, and may have received the message"
		if at := slices.Index(sent, m); at >= 0 && (given[at] != outcomeUnknown || !p.forbidsRepeats()) {
			outcome, reason = given[at], failure
		}
		switch {
		case outcome == outcomeDelivered:
			s.count(sub, backend.Deliveries{Delivered: 1})
		case blockedFor[m.GroupID] > 0:
			fates[i].RetryAfter = blockedFor[m.GroupID]
		case outcome.retryable() && !s.hasWaitedTooLong(m):
			fates[i] = s.retryLater(m.received, errors.New(reason))
			fates[i].NotAnAttempt = holds
			fates[i].Throttled = slices.Contains(given, outcomeThrottled)
			if sub.record.FIFO || p.deduplicates {
				fates[i].RetryAfter = min(fates[i].RetryAfter, dedupRetryMax)
			}
		default:
			giveUp := s.failOrRetry
			if p.missing || p.atMostOnce { // another attempt would be in vain, or is not allowed
				giveUp = s.deadLetter
			}
			fates[i] = giveUp(ctx, sub, m, reason)
			if sub.record.FIFO {
				blockedFor[m.GroupID] = fates[i].RetryAfter
			}
		}
	}
	return fates
}

// sendIfKnown is sendToQueue, but fails without a send if the promise of the queue is not known.
func (s *Service) sendIfKnown(
	ctx context.Context, sub *subscription, to queue.Target, p promise, messages []*published,
) (outcomes []deliveryOutcome, reason string) {
	if p.err != nil {
		return slices.Repeat([]deliveryOutcome{outcomeFailed}, len(messages)), "queue " + to.Name + ": " + p.err.Error()
	}
	return s.sendToQueue(ctx, sub, to, p, messages)
}

// onceLetter implements push.DeadLetter. The receive count cannot record the doubt about a dead letter, because it
// counts the attempts at the subscriber.
type onceLetter struct {
	*Service
	sub     *subscription
	m       *published
	to      queue.Target
	promise promise
	reason  string
	// doubted is when the first send with an unknown outcome began.
	doubted time.Time
	expires time.Time
}

func (b *onceLetter) Try(ctx context.Context) error {
	began := b.host.Clock.Now()
	if !b.doubted.IsZero() && (b.promise.forbidsRepeats() || began.Sub(b.doubted) > recognisedFor) {
		b.Abandon("dead-letter queue " + b.to.Name + " delivers at most once, and may have received the message")
		return nil
	}
	if b.m.err != nil { // the signature may succeed this time
		b.m.once, b.m.err = sync.Once{}, nil
	}
	outcomes, refusal := b.sendToQueue(ctx, b.sub, b.to, b.promise, []*published{b.m})
	switch outcome := outcomes[0]; {
	case outcome == outcomeDelivered:
		b.countFailed(b.sub, 1, b.to.Name, b.reason)
		return nil
	case outcome == outcomeRejected, began.After(b.expires):
		b.Abandon("dead-letter " + refusal)
		return nil
	case outcome == outcomeUnknown:
		b.doubted = cmp.Or(b.doubted, began)
	}
	return errors.New("dead-letter " + refusal)
}

func (b *onceLetter) Abandon(cause string) {
	b.countFailed(b.sub, 1, "", b.reason+"; "+cause)
}
