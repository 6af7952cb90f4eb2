package push

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// shownMax bounds the queues whose waiting messages are problems by themselves, because a host has a limit of problems.
// The others are shown together, as furtherShown.
const (
	shownMax     = 16
	furtherShown = "other queues and subscriptions"
)

// IsFrontendFault reports whether a request has failed because of this frontend: it stops, lacks a resource, may not
// connect, or is cut off from the server. Such a request counts against no message.
func IsFrontendFault(err error) bool {
	return errors.Is(err, errForbidden) || errors.Is(err, node.ErrLocalResource) || errors.Is(err, context.Canceled) ||
		errors.Is(err, errCutOff)
}

// ApplicationError says why an application has not taken a message that it got by HTTP, or did not answer.
type ApplicationError struct{ Reason string }

// Error returns the reason.
func (e *ApplicationError) Error() string { return e.Reason }

// ServerOf returns how operators see the server of a URL, whose path may be a secret.
func ServerOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "its server"
	}
	return u.Scheme + "://" + u.Host
}

// unreachable blames the server of a URL for the error of a connection, unless this frontend is at fault.
func unreachable(address string, err error) error {
	if err == nil || IsFrontendFault(err) {
		return err
	}
	return &ApplicationError{ServerOf(address) + " cannot be reached: " + rpc.Reason(err)}
}

// retryDelay returns how long the queue itself holds a message back that has just failed.
func retryDelay(record *catalog.Queue, m *protocol.ReceivedMessage) time.Duration {
	first, most := int64(record.Attributes.RetryDelay), int64(record.Attributes.MaximumRetryDelay)
	return time.Duration(min(first<<min(max(ReceiveCount(m)-1, 0), 32), max(first, most))) * time.Second
}

// noteWait notes why messages wait until their next attempt, unless cause is nil. Of several causes, the one that holds
// its message longest is shown.
func (q *queue) noteWait(cause error, next time.Duration) {
	if cause == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if until := q.host.Clock.Now().Add(next + roundInterval); !until.Before(q.causeUntil) {
		q.cause, q.causeUntil = cause, until
	}
}

// noteRecord notes the queue's present record. Another destination may have ended the cause for which messages wait.
func (q *queue) noteRecord(present route) {
	to := destination{url: present.Record.Attributes.PushUrl, key: present.Record.Attributes.PushKey}
	if present.plan.FollowsRecord {
		to.version = present.Record.Version
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.causeAt != to {
		q.causeAt, q.causeUntil = to, time.Time{}
		q.pace.failures, q.pace.outages, q.pace.suspects, q.pace.limit = 0, 0, nil, 0
	}
}

// destination says where the messages of a queue go. version is that of the record, if the plan follows it.
type destination struct {
	url, key string
	version  uint64
}

// waiting returns why messages wait, or nil. The cause lasts while attempts are in flight or messages are parked.
func (q *queue) waiting() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.host.Clock.Now().After(q.causeUntil) && (q.failure == nil || q.pace.busy+q.parkedMessages == 0) {
		q.cause = nil
	}
	return q.cause
}

func (q *queue) holdsMessages() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.held > 0
}

// errNoPusher is why the messages of stranded queues wait.
var errNoPusher = errors.New("pushes, HTTP subscriptions and sources need a frontend with --push-allow, " +
	"and none is available")

// subjectOf returns the name by which operators know a queue or a subscription.
func (p *Pusher) subjectOf(key metadata.QueueKey) string {
	if topic, id := catalog.ParseTopicRecord(key.Name); topic != "" {
		return "arn:aws:sns:" + p.config.Region + ":" + key.Account + ":" + topic + ":" + id
	}
	return key.Account + "/" + key.Name
}

// showWaiting tells operators whose messages wait, and why. No frontend serves the stranded queues.
func (p *Pusher) showWaiting(queues map[dutyKey]*queue, stranded []metadata.QueueKey) {
	causes := map[string]error{}
	for key, q := range queues {
		if s := q.duty.state(); s.moved { // the application is not at fault
			p.host.Problems.Clear(health.DeliveryFails, p.subjectOf(key.QueueKey))
		} else if s.mustWait && !s.standsIn {
			q.noteWait(s.cause, 0)
		}
		if cause := q.waiting(); cause != nil && (!q.duty.Elsewhere() || q.holdsMessages()) {
			causes[p.subjectOf(key.QueueKey)] = cause
		}
	}
	for _, key := range stranded {
		causes[p.subjectOf(key)] = errNoPusher
	}
	for i, subject := range slices.Sorted(maps.Keys(causes)) {
		code, text := health.DeliveryWaits, "messages are waiting: "+causes[subject].Error()
		if failed, ok := errors.AsType[*ApplicationError](causes[subject]); ok {
			code, text = health.DeliveryFails, failed.Reason
		}
		if i == shownMax {
			p.host.Problems.Note(code, furtherShown, text)
			return
		}
		p.host.Problems.Note(code, subject, text)
	}
}

// showMoved tells operators why other frontends do duties of this frontend. The problem has no subject, so that
// customers do not see the names of hosts.
func (p *Pusher) showMoved(duties map[dutyKey]*Duty) {
	var texts []string
	for key, d := range duties {
		if s := d.state(); s.moved && s.cause != nil {
			verb := "delivers"
			if key.fetches {
				verb = "fetches"
			}
			texts = append(texts, fmt.Sprintf("%s %s the messages of %s, because this fails on %s: %v", s.next, verb,
				p.subjectOf(key.QueueKey), p.host.Name, s.cause))
		}
	}
	switch len(texts) {
	case 0:
		p.host.Problems.Clear(health.DeliveryMoved, "")
	case 1:
		p.host.Problems.Note(health.DeliveryMoved, "", texts[0])
	default:
		p.host.Problems.Note(health.DeliveryMoved, "", fmt.Sprintf("%s (and %d more)", slices.Min(texts), len(texts)-1))
	}
}
