package topics

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

// expiryMarginSeconds is how long before the end of its retention a message goes to the dead-letter queue.
const expiryMarginSeconds = 60 * 60

// expiresSoon reports whether the retention of a message ends soon. A message waits for one retention in the log of a
// FIFO topic, and for one in the queue of its subscription. If it seems older, a clock is wrong, and one failed
// attempt would lose a new message.
func (s *Service) expiresSoon(m *protocol.ReceivedMessage) bool { return isNearRetention(s.ageOf(m)) }

// hasWaitedTooLong is expiresSoon for a message that may be replayed. Its time in the archive does not count.
func (s *Service) hasWaitedTooLong(m *published) bool {
	if m.replayedAt.IsZero() || m.wasKept() {
		return s.expiresSoon(m.received)
	}
	return isNearRetention(s.queueTime(m.received).Sub(m.replayedAt))
}

func isNearRetention(age time.Duration) bool {
	return age > (retentionSeconds-expiryMarginSeconds)*time.Second && age < 2*retentionSeconds*time.Second
}

// ageOf returns how long a message has waited for its subscriber. For a failed delivery that was sent again, the wait
// and the retention have begun again.
func (s *Service) ageOf(m *protocol.ReceivedMessage) time.Duration {
	sent := cmp.Or(m.ReturnedAt, sentTime(m))
	if sent.IsZero() {
		return 0
	}
	return s.queueTime(m).Sub(sent)
}

// sentTime returns when a message was published, by the time of its queue. It is zero if the message does not say.
func sentTime(m *protocol.ReceivedMessage) time.Time {
	ms, err := strconv.ParseInt(push.SystemAttribute(m, "SentTimestamp"), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// queueTime returns the present time of the queue that a message is from. The clock of this frontend may be wrong or
// jump, so it only measures how long the message was held.
func (s *Service) queueTime(m *protocol.ReceivedMessage) time.Time {
	return m.QueueTime.Add(min(node.Since(s.host.Clock, m.LocalTime), queue.VisibilityMsMax*time.Millisecond))
}

// firstReceive returns when a message was first received, by the time of its queue.
func firstReceive(m *protocol.ReceivedMessage) time.Time {
	ms, _ := strconv.ParseInt(push.SystemAttribute(m, "ApproximateFirstReceiveTimestamp"), 10, 64) // every message has it
	return time.UnixMilli(ms)
}

// Overdue implements push.Shedder. A message that is older than the retention is from a backup, and its retention has
// begun again.
func (s *Service) Overdue(m *protocol.ReceivedMessage) bool {
	return s.expiresSoon(m) && s.ageOf(m) <= (retentionSeconds+feedVisibility)*time.Second
}

// GiveUp implements push.Shedder. The messages go to the dead-letter queue, or are kept as failed deliveries.
func (s *Service) GiveUp(
	ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
) ([]push.Outcome, error) {
	sub, err := s.subscriptionOf(record)
	if err != nil {
		return nil, err
	}
	outcomes := make([]push.Outcome, len(messages))
	var batch []*published
	var indexes []int
	for i := range messages {
		m, err := sub.decode(&messages[i])
		if err != nil {
			outcomes[i] = s.retryLater(&messages[i], err)
		} else if m.kind == "" && !sub.isPending() {
			batch, indexes = append(batch, m), append(indexes, i)
		}
	}
	reason := redactEndpoint(sub.settings[subscriptionEndpoint]) +
		" is too slow or too throttled to get its messages before they expire"
	for i, outcome := range s.deadLetters(ctx, sub, batch, reason) {
		outcomes[indexes[i]] = outcome
	}
	return outcomes, nil
}

// ReportExpired implements push.Subscriptions. Messages expire if no frontend can give them up in time, for example
// because they cannot be decrypted, or the dead-letter queue is unavailable.
func (s *Service) ReportExpired(ctx context.Context) error {
	found, err := s.frontend.Partitions.AllQueues(ctx, s.records.Slots(),
		partitions.Selection{Prefix: catalog.SubscriptionRecord("", "")})
	if err != nil {
		return err
	}
	counts := map[uint64]uint64{}
	for i := range found {
		if found[i].Missed > 0 {
			counts[found[i].ID] = found[i].Missed
		}
	}
	before := s.undelivered.swapExpired(counts)
	for i := range found {
		q := &found[i]
		topic, id := catalog.ParseTopicRecord(q.Name)
		recent := node.Since(s.host.QueueClock(), time.UnixMilli(q.ExpiredMs)) < health.TopicLost.Keep()
		if id != "" && q.Missed > before[q.ID] && recent {
			arn := sns.ARN{Region: s.frontend.Region, Account: q.Account, Topic: topic, Subscription: id}
			s.undelivered.add(int(q.Missed-before[q.ID]), arn.String(), "", "they expired before they could be delivered")
		}
	}
	return nil
}
