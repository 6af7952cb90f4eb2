package push

import (
	"context"
	"slices"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Shedder gives up messages that would expire while they wait for a slow or throttled destination.
type Shedder interface {
	// Overdue reports whether a message is about to expire.
	Overdue(m *protocol.ReceivedMessage) bool
	// GiveUp returns the outcomes of overdue messages that the destination cannot take now.
	GiveUp(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage) ([]Outcome, error)
}

// allOverdue reports whether messages are all about to expire. Then the next ones may be too.
func allOverdue(shedder Shedder, messages []protocol.ReceivedMessage) bool {
	hasTime := func(m protocol.ReceivedMessage) bool { return !shedder.Overdue(&m) }
	return shedder != nil && len(messages) > 0 && !slices.ContainsFunc(messages, hasTime)
}

// shed gives up the messages that are about to expire, and returns the others.
func (q *queue) shed(ctx context.Context, to route, messages []protocol.ReceivedMessage,
	until time.Time) (others []protocol.ReceivedMessage) {
	overdue := q.newRequest(to, nil, until)
	for i := range messages {
		if to.plan.Shedder.Overdue(&messages[i]) {
			overdue.Messages = append(overdue.Messages, messages[i])
		} else {
			others = append(others, messages[i])
		}
	}
	defer q.release(to.Record, sizeOf(overdue.Messages))
	var err error
	overdue.outcomes, err = to.plan.Shedder.GiveUp(ctx, to.Record, overdue.Messages)
	q.noteWait(err, to.visibility())
	overdue.settle(ctx, false)
	return others
}
