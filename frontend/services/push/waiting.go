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

// errNoPusher is why the messages of stranded queues wait.
var errNoPusher = errors.New("pushes, HTTP subscriptions and sources need a frontend with --push-allow, and none works")

// subjectOf returns the name by which operators know a queue or a subscription.
func (p *Pusher) subjectOf(key metadata.QueueKey) string {
	if topic, id := catalog.ParseTopicRecord(key.Name); topic != "" {
		return "arn:aws:sns:" + p.config.Region + ":" + key.Account + ":" + topic + ":" + id
	}
	return key.Account + "/" + key.Name
}

// showWaiting tells operators whose messages wait, and why. No frontend serves the stranded queues.
func (p *Pusher) showWaiting(queues map[metadata.QueueKey]*queue, stranded []metadata.QueueKey) {
	causes := map[string]error{}
	for key, q := range queues {
		if cause := q.waiting(); cause != nil {
			causes[p.subjectOf(key)] = cause
		}
	}
	for _, key := range stranded {
		causes[p.subjectOf(key)] = errNoPusher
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
