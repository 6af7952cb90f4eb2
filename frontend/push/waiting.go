package push

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

// shownMax bounds the queues whose waiting messages are problems by themselves, because a host has a limit of problems.
// The others are shown together, as furtherShown.
const (
	shownMax     = 16
	furtherShown = "further queues and subscriptions"
)

// IsOwn reports whether a request has failed because of this frontend: it stops, lacks a resource, or may not connect.
// Such a request counts against no message.
func IsOwn(err error) bool {
	return errors.Is(err, errForbidden) || errors.Is(err, node.ErrShortage) || errors.Is(err, context.Canceled)
}

// waits notes why messages wait until their next attempt, unless cause is nil. The application that is to get them is
// not at fault.
func (q *queue) waits(cause error, next time.Duration) {
	if cause == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cause = cause
	if until := q.host.Clock.Now().Add(next + roundInterval); until.After(q.causeUntil) {
		q.causeUntil = until
	}
}

// waiting returns why messages wait, or nil.
func (q *queue) waiting() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.host.Clock.Now().After(q.causeUntil) {
		return nil
	}
	return q.cause
}

// showWaiting tells operators whose messages wait, and why.
func (p *Pusher) showWaiting(queues map[metadata.QueueKey]*queue) {
	causes := map[string]error{}
	for key, q := range queues {
		cause := q.waiting()
		if cause == nil {
			continue
		}
		if topic, id := catalog.ParseTopicRecord(key.Name); topic != "" {
			causes["arn:aws:sns:"+p.config.Region+":"+key.Account+":"+topic+":"+id] = cause
		} else {
			causes[key.Account+"/"+key.Name] = cause
		}
	}
	for i, subject := range slices.Sorted(maps.Keys(causes)) {
		text := "messages wait: " + causes[subject].Error()
		if i == shownMax {
			p.host.Problems.Note(health.DeliveryWaits, furtherShown, text)
			return
		}
		p.host.Problems.Note(health.DeliveryWaits, subject, text)
	}
}
