package partitions

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// An operator can ask what has happened to a message. The hosts remember recent events for each partition (package
// history). A message may have passed through several queues, so this file follows it along their redrive policies.

// TimelineEvent is an event in the life of a message, in one of its queues.
type TimelineEvent struct {
	history.Event
	Queue string
	// Text says what happened, with the name of the dead-letter queue if the message went there.
	Text string
}

// Registry looks up queues in the catalog. *metadata.Client implements it.
type Registry interface {
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// ListSources lists the queues whose dead-letter queue is deadLetter.
	ListSources(ctx context.Context, account, deadLetter, after string,
		limit int) (names []string, next string, err error)
}

// timelineQueuesMax is the largest number of queues that are searched for one message.
const timelineQueuesMax = 20

// Timeline returns those events of a message that the hosts still remember, in order of time. It may lack events until
// forgottenMs, which is 0 if the message was sent later. If some hosts are unreachable, it may return both events and
// an error.
//
// The search begins in the named queue, and spreads in two directions: to the queue's dead-letter queue, and to the
// queues that use it as their dead-letter queue.
func Timeline(
	ctx context.Context, queues Registry, hosts HistoryReader, account, name string, message [16]byte,
) (timeline []TimelineEvent, forgottenMs int64, err error) {
	names := []string{name} // the queues to search, to which the loop appends
	for i := 0; i < len(names) && i < timelineQueuesMax; i++ {
		record, queueErr := queues.GetQueue(ctx, account, names[i])
		if i > 0 && errors.Is(queueErr, metadata.ErrNoSuchQueue) {
			continue // a related queue was deleted
		}
		if queueErr != nil {
			return timeline, forgottenMs, errors.Join(err, queueErr)
		}
		events, queueForgottenMs, queueErr := History(ctx, hosts, record, message)
		forgottenMs = max(forgottenMs, queueForgottenMs)
		err = errors.Join(err, queueErr)
		deadLetter := SettingsOf(record).Redrive.Target.Name
		for _, e := range events {
			event := TimelineEvent{Event: e, Queue: record.Name, Text: e.String()}
			if e.Kind == history.DeadLettered {
				event.Text += " " + deadLetter
			}
			timeline = append(timeline, event)
		}

		// If the message has arrived from another queue, search the queues that use this queue as their dead-letter queue.
		var related []string
		if indexOfKind(events, history.Arrived) >= 0 {
			const firstPage = ""
			related, _, queueErr = queues.ListSources(ctx, account, record.Name, firstPage, timelineQueuesMax)
			err = errors.Join(err, queueErr)
		}
		// If the message has been in this queue, it may have gone on to the dead-letter queue.
		if len(events) > 0 && deadLetter != "" {
			related = append(related, deadLetter)
		}
		for _, other := range related {
			if !slices.Contains(names, other) {
				names = append(names, other)
			}
		}
	}
	slices.SortStableFunc(timeline, func(a, b TimelineEvent) int { return cmp.Compare(a.AtMs, b.AtMs) })
	if len(timeline) > 0 && timeline[0].Kind == history.Sent && timeline[0].AtMs > forgottenMs {
		forgottenMs = 0
	}
	return timeline, forgottenMs, err
}

// Histories returns the HistoryReader of the client.
func (c *Client) Histories() HistoryReader { return c.backend }

// ForwardedIDs returns the IDs that begin with one of the prefixes, of the messages of a queue whose events the hosts
// still remember. It may return both IDs and an error.
func (c *Client) ForwardedIDs(ctx context.Context, record *catalog.Queue,
	prefixes []queue.ForwardedPrefix) (all [][16]byte, err error) {
	if len(prefixes) == 0 {
		return nil, nil
	}
	for partition, slot := range record.Slots {
		ids, partitionErr := c.backend.Forwarded(ctx, slot, IDOf(record, partition), prefixes)
		all = append(all, ids...)
		err = errors.Join(err, partitionErr)
	}
	return all, err
}

// MessageOutcomes counts what has become of some messages of a queue.
type MessageOutcomes struct {
	// Deleted counts the messages that were processed, and Dead those that went to the dead-letter queue. The others are
	// still in the queue.
	Deleted, Dead int
	// DeadMs is when the first of them was dead-lettered, in milliseconds since 1970, or 0.
	DeadMs int64
}

// OutcomesSince counts how many of the messages, given by their IDs, were deleted or dead-lettered since sinceMs.
func OutcomesSince(
	ctx context.Context, hosts HistoryReader, record *catalog.Queue, messages [][16]byte, sinceMs int64,
) (outcomes MessageOutcomes, err error) {
	for _, message := range messages {
		events, _, err := History(ctx, hosts, record, message)
		if err != nil {
			return MessageOutcomes{}, err
		}
		events = slices.DeleteFunc(events, func(e history.Event) bool { return e.AtMs < sinceMs })
		deadLettered := indexOfKind(events, history.DeadLettered)
		if deadLettered >= 0 {
			outcomes.Dead++
			if atMs := events[deadLettered].AtMs; outcomes.DeadMs == 0 || atMs < outcomes.DeadMs {
				outcomes.DeadMs = atMs
			}
		} else if indexOfKind(events, history.Deleted) >= 0 {
			outcomes.Deleted++
		}
	}
	return outcomes, nil
}

// indexOfKind returns the index of the first event of a kind, or -1.
func indexOfKind(events []history.Event, kind history.Kind) int {
	return slices.IndexFunc(events, func(e history.Event) bool { return e.Kind == kind })
}
