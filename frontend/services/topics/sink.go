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
		if isOwnFailure(outcome) {
			ownFailure = cmp.Or(ownFailure, outcome.Cause)
		}
	}
	r.Duty.Record(push.Writing, began, ownFailure)
	if err != nil || retries {
		result.Server = push.ServerFailed
	}
	return result
}

// isOwnFailure reports whether the cause of an outcome may be with this frontend. Probes judge the way to a server.
func isOwnFailure(outcome push.Outcome) bool {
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
	unreadable := map[string]push.Outcome{} // by the message groups that wait behind such a message
	for i := range messages {
		m, err := sub.decode(&messages[i])
		wanted := false
		if err == nil {
			wanted, err = s.applyReplay(sub, m)
		}
		group := push.SystemAttribute(&messages[i], "MessageGroupId")
		switch before, waits := unreadable[group]; {
		case waits && record.FIFO:
			outcomes[i] = before
		case err != nil:
			outcomes[i] = s.retryLater(&messages[i], err)
			unreadable[group] = outcomes[i]
		case m.wasKept() && sub.isPending():
			outcomes[i] = s.keepFailed(ctx, sub, "the subscription is not confirmed")
		case m.kind == "" && sub.isPending():
		case !wanted, m.kind == "" && record.FIFO && !m.hasReturned() && !sub.matches(m): // FIFO topics filter on delivery
			s.count(sub, backend.Deliveries{Filtered: 1})
		case sub.settings[subscriptionProtocol] != protocolSQS:
			outcomes[i] = s.post(ctx, sub, m, send)
		case m.kind == "":
			batch, indexes = append(batch, m), append(indexes, i)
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
