package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// feed gives messages of a topic to its subscriber. After an error they come again at the end of their visibility
// timeout.
func (q *queue) feed(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage, until time.Time) {
	post := func(ctx context.Context, header http.Header, body []byte) (int, error) {
		status, err := q.postTopic(ctx, record, header, body)
		if err != nil && !IsFrontendFault(err) && q.isCutOff(ctx, messages, &until) {
			err = fmt.Errorf("%w: %w", errCutOff, err)
		}
		return status, err
	}
	fates, err := q.deliver(ctx, record, messages, post)
	for wait := pause; ; wait = min(2*wait, recognisedWaitMax) {
		var held, others []protocol.ReceivedMessage
		var ofHeld, ofOthers []Disposition
		for i, fate := range fates {
			if fate.NotAnAttempt {
				held, ofHeld = append(held, messages[i]), append(ofHeld, fate)
			} else {
				others, ofOthers = append(others, messages[i]), append(ofOthers, fate)
			}
		}
		if len(held) == 0 {
			break
		}
		q.settle(ctx, others, ofOthers, until)
		messages, fates = held, ofHeld
		q.waits(fates[0].Cause, wait)
		if held, _ := q.keep(ctx, record, messages, wait, &until); !held {
			break
		}
		if latest, err := q.records.Queue(ctx, q.key.Account, q.key.Name); err == nil && latest.ID == record.ID {
			record = latest // the subscription may have got a dead-letter queue
		}
		fates, err = q.deliver(ctx, record, messages, post)
	}
	q.waits(err, holdOf(record))
	result := served
	if err != nil || slices.ContainsFunc(fates, func(fate Disposition) bool { return fate.RetryAfter > 0 }) {
		result = failed
	}
	q.end(result, err, record)
	q.settle(ctx, messages, fates, until)
}

// deliver makes one attempt, and tells the duty whether chasqui has failed in it.
func (q *queue) deliver(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
	post Post) ([]Disposition, error) {
	began := q.host.Clock.Now()
	fates, err := q.topics.Deliver(ctx, record, messages, post)
	own := err
	for _, fate := range fates {
		// Probes judge the way to a server.
		if _, ofServer := errors.AsType[*ApplicationError](fate.Cause); !ofServer && !fate.Throttled &&
			!IsFrontendFault(fate.Cause) {
			own = cmp.Or(own, fate.Cause)
		}
	}
	q.duty.Record(Writing, began, own)
	return fates, err
}

// settle deletes messages of a topic or puts them off, as their fates say.
func (q *queue) settle(ctx context.Context, messages []protocol.ReceivedMessage, fates []Disposition, until time.Time) {
	var letters []DeadLetter
	var taken, kept, dead, givenUp []protocol.ReceivedMessage
	var failures []string
	var waits []time.Duration
	for i, fate := range fates {
		switch {
		case fate.DeadLetter != nil:
			dead, letters = append(dead, messages[i]), append(letters, fate.DeadLetter)
		case fate.Failure != "":
			givenUp, failures = append(givenUp, messages[i]), append(failures, fate.Failure)
		case fate.RetryAfter == 0:
			taken = append(taken, messages[i])
		default:
			kept, waits = append(kept, messages[i]), append(waits, fate.RetryAfter)
		}
		q.waits(fate.Cause, cmp.Or(fate.RetryAfter, fate.ReportFor))
	}
	q.putOff(ctx, kept, waits)
	q.delete(ctx, taken, until)
	q.deleteFailed(ctx, givenUp, failures, until)
	q.deadLetter(ctx, dead, letters, until)
}

// allOverdue reports whether messages for an HTTP subscriber are all about to expire. Then the next ones may be too.
func (q *queue) allOverdue(record *catalog.Queue, messages []protocol.ReceivedMessage) bool {
	return record.Attributes.PushFormat == catalog.PushTopic && !isFeed(record.Name) && len(messages) > 0 &&
		!slices.ContainsFunc(messages, func(m protocol.ReceivedMessage) bool { return !q.topics.Overdue(&m) })
}

// shed gives up the messages that are about to expire, and returns the others.
func (q *queue) shed(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
	until time.Time) (others []protocol.ReceivedMessage) {
	var overdue []protocol.ReceivedMessage
	for i := range messages {
		if q.topics.Overdue(&messages[i]) {
			overdue = append(overdue, messages[i])
		} else {
			others = append(others, messages[i])
		}
	}
	defer q.release(record, sizeOf(overdue))
	fates, err := q.topics.GiveUp(ctx, record, overdue)
	q.waits(err, holdOf(record))
	q.settle(ctx, overdue, fates, until)
	return others
}

// expiryInterval is how often one of the frontends asks which messages of subscriptions have expired.
const expiryInterval = time.Minute

// watchExpiry has expired messages of subscriptions reported while that falls to this frontend, until ctx ends.
func (p *Pusher) watchExpiry(ctx context.Context) {
	var outage node.Outage
	for node.Wait(ctx, p.host.Clock, expiryInterval) == nil {
		if !p.reportsExpiry.Load() {
			continue
		}
		round, cancel := context.WithTimeout(ctx, expiryInterval)
		err := p.topics.ReportExpired(round)
		if cancel(); ctx.Err() == nil {
			outage.Record(p.host, err, "cannot count expired topic messages",
				"expired topic messages can be counted again")
		}
	}
}
