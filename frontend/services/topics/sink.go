package topics

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"chasqui/backend"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
)

// feedBatchMax is the largest number of messages in one send to a subscriber's queue.
const feedBatchMax = 10

// Plan implements push.Sink for the internal queue of a subscription. Its delivery policy says how often a message is
// tried, and a change of it, such as a new dead-letter queue, may help the messages that wait.
func (s *Service) Plan(record *catalog.Queue) push.Plan {
	plan := push.Plan{FixedConcurrency: true, FollowsRecord: true, KeepsFailures: record.Attributes.KeepDeleted > 0}
	if catalog.IsHTTPSubscription(record.Name) {
		plan.Prepare, plan.Shedder = s.deliveryRate, s
		return plan
	}
	plan.BatchSize, plan.SmallReceives = feedBatchMax, true
	plan.KeepsHeld = true // the subscriber's queue may deliver at most once
	return plan
}

// Deliver implements push.Sink.
func (s *Service) Deliver(ctx context.Context, r *push.Request) push.Result {
	began := s.host.Clock.Now()
	send := func(ctx context.Context, header http.Header, body []byte) (int, error) {
		status, err := postOnce(ctx, r, header, body)
		if err != nil {
			return 0, r.Diagnose(ctx, err)
		}
		return status, nil
	}
	outcomes, err := s.deliverQueued(ctx, r.Record, r.Messages, send)

	result := push.Result{Outcomes: outcomes, Err: err}
	ownFailure, retries := err, false
	for _, outcome := range outcomes {
		retries = retries || outcome.Status.IsRetried()
		if countsAgainstDuty(outcome) {
			ownFailure = cmp.Or(ownFailure, outcome.Cause)
		}
	}
	r.Duty.Record(push.Writing, began, ownFailure)
	if err != nil || retries {
		result.Server = push.ServerFailed
	}
	return result
}

// countsAgainstDuty reports whether the cause of an outcome may make this frontend decline its duty. The responses of a
// server and throttling would be the same at every frontend. IsFrontendFault selects the failures
// to reach a server, which are left to the probes.
func countsAgainstDuty(outcome push.Outcome) bool {
	_, ofServer := errors.AsType[*push.ApplicationError](outcome.Cause)
	return !ofServer && outcome.Status != push.Throttled && !push.IsFrontendFault(outcome.Cause)
}

// deliverQueued delivers messages from the internal queue of a subscription, and returns their outcomes.
func (s *Service) deliverQueued(
	ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, send postFunc,
) ([]push.Outcome, error) {
	sub, err := s.subscriptionOf(record)
	if err != nil {
		return nil, err
	}
	if len(messages) > 0 && confirmationExpired(record, sub.settings, s.queueTime(&messages[0])) {
		return nil, s.deleteRecord(ctx, record.Account, record.Name)
	}
	outcomes := make([]push.Outcome, len(messages))
	var batch []*published
	var indexes []int
	unreadable := map[string]push.Outcome{} // by message group; its later messages must wait too
	for i := range messages {
		m, err := sub.decode(&messages[i])
		wanted := false
		if err == nil {
			wanted, err = s.applyReplay(sub, m)
		}
		group := push.SystemAttribute(&messages[i], "MessageGroupId")
		if earlier, isBlocked := unreadable[group]; isBlocked && record.FIFO {
			outcomes[i] = earlier
			continue
		}
		if err != nil {
			outcomes[i] = s.retryLater(&messages[i], err)
			unreadable[group] = outcomes[i]
			continue
		}

		isNotification := m.kind == ""
		// A standard topic applies the filter when it publishes, and a FIFO topic only now.
		needsFilter := isNotification && record.FIFO && !m.hasReturned()
		switch {
		case sub.isPending() && m.wasKept():
			outcomes[i] = s.keepFailed(ctx, sub, "the subscription is not confirmed")
		case sub.isPending() && isNotification:
			outcomes[i].Status = push.Done // an unconfirmed subscription gets no notifications
		case !wanted || (needsFilter && !sub.matches(m)):
			s.count(sub, backend.Deliveries{Filtered: 1})
		case sub.settings[subscriptionProtocol] != protocolSQS:
			outcomes[i] = s.post(ctx, sub, m, send)
		case isNotification:
			batch = append(batch, m)
			indexes = append(indexes, i)
		default:
			if err := s.sendConfirmation(ctx, sub, m); err != nil {
				outcomes[i] = s.retryLater(&messages[i], err)
			}
		}
	}
	for i, outcome := range s.feedQueue(ctx, sub, batch) {
		outcomes[indexes[i]] = outcome
	}
	return outcomes, nil
}

// retryLater returns the outcome of a message that waits because chasqui or a key service failed. The wait is capped at
// a quarter of the message's age or a second, whichever is longer, so that a short failure causes a short delay.
func (s *Service) retryLater(m *protocol.ReceivedMessage, cause error) push.Outcome {
	wait := min(push.Backoff(m, s.host.Random), max(time.Second, s.ageOf(m)/4))
	return push.Outcome{Status: push.Failed, RetryAfter: wait, Cause: cause}
}
