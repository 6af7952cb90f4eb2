package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A subscription of a FIFO topic is a consumer group of the topic's log. So a replay is a seek: the subscription reads
// the log again from the StartingPoint, and reaches the new messages when it has caught up.
//
//	StartingPoint            UndeliveredMs         RequestedMs
//	      |---- delivered before ----|---- waiting ----|---- new messages ---->
//	      |<------------ marked as Replayed ---------->|
//
// A replay begins in three steps: store the policy, seek, and store that the seek is done. If the frontend stops in
// between, the client gets no response, and the ReplayStatus becomes Failed.

const (
	subscriptionReplay       = "ReplayPolicy"
	subscriptionReplayStatus = "ReplayStatus"
	// subscriptionReplayState is a replayState in JSON. It is no attribute, and stays when the policy is removed.
	subscriptionReplayState = "Replay"
)

// Values of subscriptionReplayStatus.
const (
	replayPending    = "Pending"
	replayInProgress = "In Progress"
	replayCompleted  = "Completed"
	replayFailed     = "Failed"
)

// replayStartMax is the time after which a replay that has not begun counts as failed. Its request has ended by then.
const replayStartMax = time.Minute

// replayState describes the latest replay of a subscription. The times are those of the topic's log.
type replayState struct {
	// RequestedMs is when the policy was set.
	RequestedMs int64
	// UndeliveredMs is the time of the oldest message that the subscriber was still waiting for then, or RequestedMs.
	UndeliveredMs int64
	// Begun says that the seek is done.
	Begun bool

	// The remaining fields are set from feature.KeptFailures on. Failed says that the delivery of a replayed message has
	// failed for good.
	Failed bool `json:",omitempty"`
	// MissedBefore is how many messages of the subscription had expired unread when the policy was set.
	MissedBefore *uint64 `json:",omitempty"`
}

// replay is the latest replay of a subscription.
type replay struct {
	replayState
	// policy is nil if it has been removed, which stops the replay.
	policy *sns.ReplayPolicy
}

// parseReplayPolicy is the topicAttribute.parse of subscriptionReplay. planReplay checks the times.
func parseReplayPolicy(value string, fifo bool, _ settings) (string, error) {
	policy, err := sns.ParseReplayPolicy(value)
	switch {
	case err != nil || policy == nil:
		return "", err
	case !fifo:
		return "", errors.New(subscriptionReplay + ": only the messages of a FIFO topic can be replayed")
	}
	_, err = shortText(value, fifo, nil)
	return value, err
}

// replay returns the latest replay of a subscription, or nil if it has never had one.
func (s settings) replay() (*replay, error) {
	if s[subscriptionReplayState] == "" {
		return nil, nil
	}
	policy, err := sns.ParseReplayPolicy(s[subscriptionReplay])
	if err != nil {
		return nil, err
	}
	found := &replay{policy: policy}
	return found, json.Unmarshal([]byte(s[subscriptionReplayState]), &found.replayState)
}

func (s settings) setReplayState(state replayState) error {
	text, err := json.Marshal(state)
	s[subscriptionReplayState] = string(text)
	return err
}

// replaceReplay plans a replay for the subscription of a request, and puts its state into present.
func (s *Service) replaceReplay(ctx context.Context, c *Caller, t *topic, present settings, policy string) error {
	sub, err := s.subscriptionNamed(ctx, c, c.Of)
	if err != nil {
		return err
	}
	state, err := s.planReplay(ctx, t, sub, policy)
	if err != nil {
		return err
	}
	return present.setReplayState(state)
}

// planReplay checks a ReplayPolicy against the archive, and returns the state with which the replay begins. sub is the
// subscription before the change, or nil if it is new.
func (s *Service) planReplay(ctx context.Context, t *topic, sub *subscription, text string) (replayState, error) {
	refuse := func(format string, at time.Time) (replayState, error) {
		return replayState{}, sns.Invalid(subscriptionReplay + ": " + fmt.Sprintf(format, sns.FormatTimestamp(at)))
	}
	if t.settings[topicArchive] == "" {
		return replayState{}, sns.Invalid(subscriptionReplay + ": the topic has no " + topicArchive)
	}
	policy, err := sns.ParseReplayPolicy(text)
	if err != nil {
		return replayState{}, err
	}
	now, err := s.partitions.Time(ctx, t.record)
	if err != nil {
		return replayState{}, err
	}
	switch {
	case policy.Start.Before(t.archiveStart(now.Add(-archiveStartGrace))):
		return refuse("StartingPoint is before the topic's BeginningArchiveTime, %s", t.archiveStart(now))
	case policy.Start.After(now):
		return refuse("StartingPoint is in the future: it is now %s", now)
	case policy.End.After(now):
		return refuse("EndingPoint is in the future: it is now %s", now)
	}

	state := replayState{RequestedMs: now.UnixMilli(), UndeliveredMs: now.UnixMilli()}
	if s.keepsFailed() {
		state.MissedBefore = new(uint64)
	}
	if sub == nil {
		return state, nil
	}
	if state.MissedBefore != nil {
		stats, err := s.partitions.OneQueue(ctx, sub.record)
		if err != nil {
			return replayState{}, err
		}
		*state.MissedBefore = stats.Missed
	}
	// A seek discards the messages that wait for the subscriber. That loses those which it does not read again.
	for partition := range sub.record.Slots {
		if err := s.checkOnlyFromLog(ctx, sub.record, partition); err != nil {
			return replayState{}, err
		}
		oldest, err := s.partitions.First(ctx, sub.record, partitions.PartitionCursor(sub.record, partition),
			sub.replay.undeliveredQuery())
		if err != nil {
			return replayState{}, err
		}
		if len(oldest) > 0 {
			state.UndeliveredMs = min(state.UndeliveredMs, oldest[0].SentMs)
		}
	}
	if state.UndeliveredMs < policy.Start.UnixMilli() {
		return refuse("the replay would skip messages that the subscriber has not got yet. "+
			"Wait until they are delivered, or begin at %s", time.UnixMilli(state.UndeliveredMs))
	}
	return state, nil
}

// undeliveredQuery selects the oldest waiting message that the subscriber must still get, and has not got before. r may
// be nil.
func (r *replay) undeliveredQuery() queue.ScanQuery {
	query := queue.ScanQuery{Limit: 1, NoBodies: true}
	if r == nil {
		return query
	}
	query.FromMs = r.UndeliveredMs
	if r.policy != nil && !r.policy.End.IsZero() {
		query.UntilMs = r.policy.End.UnixMilli()
	}
	return query
}

// checkOnlyFromLog returns an error if a message waits in a partition of a subscription, and is no copy from the log.
func (s *Service) checkOnlyFromLog(ctx context.Context, record *catalog.Queue, partition int) error {
	cursor := partitions.PartitionCursor(record, partition)
	for done := false; !done; {
		page, err := s.partitions.Scan(ctx, record, cursor, queue.ScanQuery{Limit: queue.ScanMax, NoBodies: true})
		if err != nil {
			return err
		}
		for i := range page.Messages {
			switch m := &page.Messages[i]; {
			case m.IsOnlyInLog(): // a scan lists such messages last
				return nil
			case m.LogSeq == 0:
				return sns.Invalid(subscriptionReplay + ": the replay would discard messages that have returned from a " +
					"dead-letter queue or a backup. Wait until they are delivered")
			}
		}
		cursor, _, done = page.After(len(page.Messages))
	}
	return nil
}

// beginReplay seeks, if a confirmed subscription has a replay that has not begun. The policy is already stored, so any
// error means that the request was partly executed.
func (s *Service) beginReplay(ctx context.Context, arn sns.ARN) error {
	if err := s.seekToReplay(ctx, arn); err != nil {
		return partitions.WrapPartial(err)
	}
	return nil
}

func (s *Service) seekToReplay(ctx context.Context, arn sns.ARN) error {
	record, err := s.catalog.GetQueue(ctx, arn.Account, catalog.SubscriptionRecord(arn.Topic, arn.Subscription))
	if err != nil {
		return err
	}
	sub, err := s.subscriptionOf(record)
	if err != nil || sub.replay == nil || sub.replay.policy == nil || sub.replay.Begun || sub.isPending() {
		return err
	}
	if err := s.partitions.Seek(ctx, record, sub.replay.policy.Start.UnixMilli()); err != nil {
		return err
	}
	return s.changeReplay(ctx, sub, func(state *replayState) { state.Begun = true })
}

// changeReplay changes the stored state of a subscription's replay, unless another request has replaced or stopped that
// replay meanwhile.
func (s *Service) changeReplay(ctx context.Context, sub *subscription, change func(*replayState)) error {
	return s.changeSettings(ctx, sub.arn, func(present settings) error {
		r, err := present.replay()
		if err != nil || r == nil {
			return err
		}
		if r.RequestedMs != sub.replay.RequestedMs || present[subscriptionReplay] != sub.settings[subscriptionReplay] {
			return nil
		}
		change(&r.replayState)
		return present.setReplayState(r.replayState)
	})
}

// noteReplayFailed stores that a replay has failed, if one of the messages belongs to it. The subscriber will not get
// them. They must stay in the subscription until this has succeeded, or the replay would seem complete.
func (s *Service) noteReplayFailed(ctx context.Context, sub *subscription, messages []*published) error {
	isOfReplay := func(m *published) bool { return !m.replayedAt.IsZero() && !m.wasKept() }
	if !s.keepsFailed() || !slices.ContainsFunc(messages, isOfReplay) || sub.replay.Failed {
		return nil
	}
	err := s.changeReplay(metadata.WithActor(ctx, nil), sub, func(state *replayState) { state.Failed = true })
	if err != nil {
		return fmt.Errorf("cannot store that a replay has failed: %w", err)
	}
	sub.replay.Failed = true
	return nil
}

// replayStatus returns the ReplayStatus of a subscription that has a ReplayPolicy.
func (s *Service) replayStatus(ctx context.Context, sub *subscription) (string, error) {
	r := sub.replay
	if !r.Begun {
		if sub.isPending() || s.host.QueueClock().Now().Sub(time.UnixMilli(sub.record.ModifiedMs)) < replayStartMax {
			return replayPending, nil
		}
		return replayFailed, nil
	}
	query := queue.ScanQuery{Limit: 1, NoBodies: true, FromMs: r.policy.Start.UnixMilli(), UntilMs: r.RequestedMs + 1}
	if !r.policy.End.IsZero() {
		query.UntilMs = r.policy.End.UnixMilli()
	}
	waiting, err := s.partitions.First(ctx, sub.record, partitions.Cursor{}, query)
	switch {
	case err != nil:
		return "", err
	case len(waiting) > 0:
		return replayInProgress, nil
	}
	return s.replayOutcome(ctx, sub)
}

// replayOutcome returns the ReplayStatus of a replay of which no message waits any more.
func (s *Service) replayOutcome(ctx context.Context, sub *subscription) (string, error) {
	// The last message may have failed since the caller has read the record.
	record, err := s.catalog.GetQueue(ctx, sub.record.Account, sub.record.Name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return "", errNoSubscription
	}
	if err != nil {
		return "", err
	}
	latest, err := s.subscriptionOf(record)
	switch {
	case err != nil:
		return "", err
	case latest.replay.RequestedMs != sub.replay.RequestedMs:
		return replayPending, nil // another replay has just been requested
	case latest.replay.Failed:
		return replayFailed, nil
	case latest.replay.MissedBefore == nil:
		return replayCompleted, nil
	}

	// Messages can leave the archive before the subscription has read them.
	stats, err := s.partitions.OneQueue(ctx, record)
	switch {
	case err != nil:
		return "", err
	case stats.Missed > *latest.replay.MissedBefore:
		return replayFailed, nil
	}
	return replayCompleted, nil
}

// applyReplay prepares a message from the log for a subscription that has had a replay. It returns false if the
// subscriber must not get the message.
func (s *Service) applyReplay(sub *subscription, m *published) (wanted bool, err error) {
	r := sub.replay
	if r == nil || m.redriven {
		return true, nil
	}
	// Each seek gives the subscription new copies of the messages, with new sequence numbers. So with that number in the
	// deduplication scope, the subscriber's queue drops a retried delivery, but never a replayed message.
	handle, err := s.frontend.Rules.ParseReceipt(sub.record, m.received.ReceiptHandle)
	if err != nil {
		return false, err
	}
	m.copySeq = handle.Seq

	sent := sentTime(m.received)
	if sent.UnixMilli() <= r.RequestedMs {
		m.replayedAt = time.UnixMilli(r.RequestedMs)
	}
	if m.wasKept() { // it was wanted when it failed
		return true, nil
	}
	if r.policy == nil { // the replay was stopped
		return sent.UnixMilli() >= r.UndeliveredMs, nil
	}
	return r.policy.End.IsZero() || sent.Before(r.policy.End), nil
}
