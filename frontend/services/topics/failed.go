package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// A message that its subscriber has rejected, and that no dead-letter queue takes, is a failed delivery. The internal
// queue of the subscription keeps it as it would keep a deleted message (backend/queue/kept.go), while it keeps no
// delivered one. Kept messages make way when space is short, so they never stop publishers. "chasqui msg trace" finds
// them, and "chasqui msg replay" returns them to the internal queue.

const (
	// keepFailedSeconds is how long failed deliveries are kept.
	keepFailedSeconds = 14 * 24 * 60 * 60
	// failedNamedMax bounds the subscriptions whose failed deliveries are notices at a time, because a host has a limit of
	// problems. The others share the subject furtherMissed. A notice stays for failedNoticeKeep unless it is renewed.
	failedNamedMax   = 16
	failedNoticeKeep = 30 * time.Second
	// deadLetterRetry is the retry delay after a dead-letter queue was unavailable.
	deadLetterRetry = 10 * time.Second
)

// failOrRetry returns the outcome of a message whose subscriber has rejected it, or whose retries are used up. While
// the dead-letter queue of the subscription is missing, the message is delivered again, as that of a queue would be.
func (s *Service) failOrRetry(ctx context.Context, sub *subscription, m *published, reason string) push.Outcome {
	const includeDeleted = false
	target := sub.deadLetterQueue()
	if target.Name == "" || s.hasWaitedTooLong(m) || !s.guaranteeOf(ctx, target, includeDeleted).missing {
		return s.deadLetter(ctx, sub, m, reason)
	}
	text := "dead-letter queue " + target.Name + " does not exist, so this delivery is retried: " + reason
	wait := push.Backoff(m.received, s.host.Random)
	if sub.settings[subscriptionProtocol] == protocolSQS {
		return push.Outcome{Status: push.Throttled, RetryAfter: wait, Cause: errors.New(text)}
	}
	return push.Outcome{Status: push.Failed, RetryAfter: wait, Cause: &push.ApplicationError{Reason: text}}
}

// deadLetter sends a message to the dead-letter queue of a subscription. If none takes it, the subscription keeps it.
// reason says why delivery failed.
func (s *Service) deadLetter(ctx context.Context, sub *subscription, m *published, reason string) push.Outcome {
	return s.deadLetters(ctx, sub, []*published{m}, reason)[0]
}

// deadLetters is deadLetter for several messages.
func (s *Service) deadLetters(
	ctx context.Context, sub *subscription, messages []*published, reason string,
) []push.Outcome {
	if err := s.noteReplayFailed(ctx, sub, messages); err != nil {
		return slices.Repeat([]push.Outcome{{Status: push.Failed, RetryAfter: deadLetterRetry, Cause: err}}, len(messages))
	}
	outcomes := make([]push.Outcome, len(messages))
	target := sub.deadLetterQueue()
	if target.Name == "" {
		for i := range outcomes {
			outcomes[i] = s.keepFailed(ctx, sub, reason)
		}
		return outcomes
	}
	includeDeleted := !s.keepsFailed() // a deleted queue keeps them only while it can be restored
	g := s.guaranteeOf(ctx, target, includeDeleted)
	g.failure = withoutQuote(reason)
	if g.atMostOnce {
		// Such a dead letter is deleted before it is sent, and can then no longer be kept.
		refusal := s.refusalOfPolicy(ctx, sub, target)
		for i, m := range messages {
			if refusal != "" {
				outcomes[i] = s.keepFailed(ctx, sub, reason+"; dead-letter "+refusal)
				continue
			}
			letter := &onceLetter{Service: s, sub: sub, m: m, to: target, guarantee: g, reason: reason,
				expires: s.host.Clock.Now().Add(retentionSeconds * time.Second)}
			outcomes[i] = push.Outcome{Status: push.Rejected, DeadLetter: letter}
		}
		return outcomes
	}
	statuses, refusal := s.sendIfKnown(ctx, sub, target, g, messages)
	for i, status := range statuses {
		switch {
		case status == push.Rejected:
			outcomes[i] = s.keepFailed(ctx, sub, reason+"; dead-letter "+refusal)
		case status.IsRetried():
			outcomes[i] = push.Outcome{Status: status, RetryAfter: deadLetterRetry, Cause: errors.New("dead-letter " + refusal)}
		default:
			s.countFailed(sub, 1, target.Name, reason)
		}
	}
	return outcomes
}

func (s *Service) keepsFailed() bool { return s.records.Level() >= feature.KeptFailures }

// keepFailed returns the outcome of a failed delivery. Below feature.KeptFailures, the message is lost.
func (s *Service) keepFailed(ctx context.Context, sub *subscription, reason string) push.Outcome {
	if !s.keepsFailed() {
		s.countFailed(sub, 1, "", reason)
		return push.Outcome{}
	}
	if err := s.enableKeeping(ctx, sub); err != nil {
		cause := fmt.Errorf("cannot keep a failed delivery: %w", err)
		return push.Outcome{Status: push.Failed, RetryAfter: deadLetterRetry, Cause: cause}
	}
	s.countKept(sub)
	return push.Outcome{Status: push.Rejected, Failure: withoutQuote(reason)}
}

// withoutQuote returns the part of a reason that is stored with a message. The error for a malformed response quotes
// that response.
func withoutQuote(reason string) string {
	stored, _, _ := strings.Cut(reason, ` "`)
	return stored
}

// enableKeeping sets KeepDeleted on the internal queue of a subscription. Doing that at the first failure also covers
// the subscriptions of earlier releases and of their backups, and costs the others nothing.
func (s *Service) enableKeeping(ctx context.Context, sub *subscription) error {
	if sub.record.Attributes.KeepDeleted > 0 {
		return nil
	}
	for range changesMax {
		record, err := s.records.Renew(ctx, sub.record.Account, sub.record.Name)
		if err != nil {
			return err
		}
		if record.Attributes.KeepDeleted == 0 {
			record, err = s.catalog.SetAttributes(metadata.WithActor(ctx, nil), metadata.SetRequest{
				Account: record.Account, Name: record.Name, IfVersion: record.Version,
				Given: []string{"KeepDeleted"}, Attributes: catalog.Attributes{KeepDeleted: keepFailedSeconds},
			})
		}
		if errors.Is(err, metadata.ErrConflict) { // several deliveries often fail at once
			continue
		}
		if err != nil {
			return err
		}
		s.records.Store(record)
		sub.record = record
		return nil
	}
	return metadata.ErrUnavailable
}

// ReportFailed implements push.Subscriptions. It reads the kept messages themselves, so the notice outlasts a restart,
// and ends when they are replayed.
func (s *Service) ReportFailed(ctx context.Context, record *catalog.Queue) (found bool, err error) {
	query := queue.ScanQuery{Limit: 1, Newest: true, NoBodies: true, States: queue.OnlyDeleted}
	latest, err := s.partitions.First(ctx, record, partitions.Cursor{}, query)
	if err != nil {
		return false, err
	}
	sub := &subscription{record: record, arn: s.ARN(record)}
	if len(latest) == 0 {
		s.namedFailed.remove(sub)
		s.host.Problems.Clear(health.TopicKept, sub.arn.String())
		return false, nil
	}

	subject := sub.arn.String()
	if !s.namedFailed.add(sub, s.host.Clock.Now()) {
		subject = furtherMissed
	}
	trail := latest[0].Trail.Value()
	failedAt := time.UnixMilli(trail.Deletion.AtMs).UTC().Format("2006-01-02 15:04:05 UTC")
	s.host.Problems.NoteFor(failedNoticeKeep, health.TopicKept, subject, fmt.Sprintf(
		"failed deliveries are kept for 14 days. The latest failed at %s: %s. To send them again, run chasqui msg replay %s",
		failedAt, strings.TrimSuffix(trail.Consumer.Failure, "."), sub.arn))
	return true, nil
}
