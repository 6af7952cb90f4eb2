package msgtrace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// The hosts remember the latest events of each queue in memory (package backend/history). They are all that is left of
// a deleted message if its queue does not keep it. An event names its message only by the ID, so a search for a field
// finds the events of a message only through a copy.

// tracedMax bounds cursor.Traced.
const tracedMax = 200

// traceDeparted adds the events of the messages that match the query's ID, but of which the queue has no copy.
func (s *Search) traceDeparted(ctx context.Context, at *place, record *catalog.Queue) {
	s.trace(ctx, at, *s.id)
	forwarded, err := s.Cluster.ForwardedIDs(ctx, record, s.prefixes)
	if err != nil {
		s.noteLostHistory(at, err)
	}
	for _, id := range forwarded {
		s.trace(ctx, at, id)
	}
}

// trace adds the events of a message in a queue, and in the queues between which it has moved as a dead letter.
func (s *Search) trace(ctx context.Context, at *place, id protocol.MessageID) {
	hashIn := func(name string) uint32 { return hashOf(at.Account + "/" + name + "/" + id.String()) }
	before := s.cursor.Traced // the appends below do not change it
	if slices.Contains(before, hashIn(at.Name)) {
		return
	}
	if len(before) >= tracedMax {
		s.noteOnce(Gap{Limited, "the history of", "further copies", fmt.Sprint("a search covers ", tracedMax)})
		return
	}

	timeline, forgottenMs, err := partitions.Timeline(ctx, permitted{s.Cluster}, s.Cluster, at.Account, at.Name, id)
	if err != nil {
		s.noteLostHistory(at, err)
	}
	s.cursor.ForgottenMs = max(s.cursor.ForgottenMs, forgottenMs)
	for i := range timeline {
		if timeline[i].Kind == history.Sent {
			s.noteSent(timeline[i].AtMs)
		}
		hash := hashIn(timeline[i].Queue)
		if slices.Contains(before, hash) {
			continue
		}
		if !slices.Contains(s.cursor.Traced, hash) {
			s.cursor.Traced = append(s.cursor.Traced, hash)
		}
		event := EventOf(&timeline[i], id)
		event.Queue = s.plan.nameOf(queue.Target{Account: at.Account, Name: event.Queue})
		if !namesOnlyQueuesOf(timeline, &timeline[i]) {
			event.Text = timeline[i].String()
		}
		s.page.Events = append(s.page.Events, event)
		s.cursor.Found = true
	}
}

// noteSent notes when a message that the search has found was sent. It has no earlier events.
func (s *Search) noteSent(atMs int64) {
	if s.cursor.SentMs == 0 || atMs < s.cursor.SentMs {
		s.cursor.SentMs = atMs
	}
}

// noteForgottenHistory ends a search. It adds a gap unless the hosts remember all events since the first send.
func (s *Search) noteForgottenHistory() {
	if s.cursor.ForgottenMs != 0 && s.cursor.ForgottenMs >= s.cursor.SentMs {
		s.page.Gaps = append(s.page.Gaps, ForgottenGap(s.cursor.ForgottenMs))
	}
}

// ForgottenGap says that the hosts may lack events until a time.
func ForgottenGap(untilMs int64) Gap {
	until := time.UnixMilli(untilMs).UTC().Format("2006-01-02T15:04:05.000Z")
	return Gap{Limited, "the history", "until " + until, "the hosts keep only the latest events, and only in memory"}
}

// namesOnlyQueuesOf is false if the text of an event names a dead-letter queue that has no event in the timeline. The
// caller may then lack the permission to know it.
func namesOnlyQueuesOf(timeline []partitions.TimelineEvent, e *partitions.TimelineEvent) bool {
	return e.Text == e.String() || slices.ContainsFunc(timeline, func(other partitions.TimelineEvent) bool {
		return e.Text == e.String()+" "+other.Queue
	})
}

func (s *Search) noteLostHistory(at *place, err error) {
	s.noteOnce(Gap{Failed, "the history of", at.label, reasonOf(err)})
}

// EventOf converts an event of the message with the given ID.
func EventOf(e *partitions.TimelineEvent, id protocol.MessageID) Event {
	event := Event{
		Time: time.UnixMilli(e.AtMs).UTC(), Queue: e.Queue, MessageID: id.String(), Kind: e.Name(), Text: e.Text,
	}
	if e.Request != (queue.RequestID{}) {
		event.RequestID = e.Request.String()
	}
	return event
}

// permitted is a registry that has only the queues from which the caller may receive.
type permitted struct{ Cluster }

// GetQueue implements partitions.Registry.
func (p permitted) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	record, err := p.Cluster.GetQueue(ctx, account, name)
	if err == nil {
		err = p.Authorize("ReceiveMessage", record)
	}
	if errors.Is(err, ErrDenied) {
		return nil, metadata.ErrNoSuchQueue
	}
	return record, err
}
