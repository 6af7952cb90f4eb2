package frontend

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file writes rejected requests to the audit log, which is part of this frontend's log. (The metadata service
// audits only the changes that succeed.) Attackers can cause rejections at will, so the lines are rate-limited, and an
// address that keeps failing authentication is slowed down.

// Within each rejectionWindow, a server logs at most loggedRejectionsMax rejections per access key. All unauthenticated
// senders together count as one key. The limit keeps a client from filling a disk with these lines. Because each key
// has its own limit, an attacker cannot hide the rejections of a stolen key among others.
const (
	loggedRejectionsMax = 100
	rejectionWindow     = time.Minute
)

// Wrong signatures waste CPU time, because the server must read and hash each body. Once an address has failed
// authentication authFailuresMax times within a rejectionWindow, the responses to its further failures are delayed by
// authFailureDelay, and these failures are not logged. Correctly signed requests from the same address are not
// affected.
const (
	authFailuresMax  = 20
	authFailureDelay = 2 * time.Second
	// failingAddressesMax bounds the addresses whose failures are counted.
	failingAddressesMax = 10_000
)

// rejectionCounter counts the rejected requests of the current rejectionWindow. It is safe for concurrent use.
type rejectionCounter struct {
	mu          sync.Mutex           // guards the fields below
	windowStart time.Time            // when the window began
	logged      map[string]int       // logged rejections by access key ID; "" for unauthenticated senders
	failures    map[netip.Prefix]int // failed authentications by client address
	unlogged    int                  // rejections that were not logged because of the limits
}

// count counts a rejection. keyID is the verified access key, or "" if the sender is not authenticated. source is the
// client's address if the request has failed authentication, and otherwise zero.
//
// The result mayLog is true if the limits allow this rejection to be logged. mustDelay is true if source has failed too
// often. unloggedInLastWindow is 0 unless this call starts a new window.
func (r *rejectionCounter) count(now time.Time, keyID string,
	source netip.Prefix) (mayLog, mustDelay bool, unloggedInLastWindow int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.windowStart) >= rejectionWindow || r.logged == nil {
		unloggedInLastWindow = r.unlogged
		r.windowStart = now
		r.logged = map[string]int{}
		r.failures = map[netip.Prefix]int{}
		r.unlogged = 0
	}

	// If the table of failures is full, it takes no new address, but those in it are still counted.
	canTrackSource := source.IsValid() && (r.failures[source] > 0 || len(r.failures) < failingAddressesMax)
	if keyID == "" && canTrackSource {
		r.failures[source]++
		mustDelay = r.failures[source] > authFailuresMax
	}
	if mustDelay || r.logged[keyID] == loggedRejectionsMax {
		r.unlogged++
		return false, mustDelay, unloggedInLastWindow
	}
	r.logged[keyID]++
	return true, false, unloggedInLastWindow
}

// auditRejection writes a rejected request to the audit log in these cases:
//   - The request has failed authentication.
//   - It has tried to change a queue, or to create a schedule.
//   - Its error carries a reason for the log.
//
// err is the internal error, and apiErr is the form in which the client gets it. action may be nil.
//
// auditRejection blocks for authFailureDelay if the client's address has failed authentication too often.
func (o *observer) auditRejection(r *http.Request, c *caller, action *protocol.Action, apiErr *apierror.Error,
	err error) {
	if !apiErr.Kind.Sender { // the server has failed, which is not a rejection
		return
	}
	_, failedAuth := errors.AsType[*auth.Error](err)
	changesQueue := action != nil && action.Priority == protocol.PriorityAdministration && !isReadOnly(action)
	reason := apierror.Reason(err) // "" unless the error carries a reason for the audit log, as few do
	isAudited := failedAuth || changesQueue || c.setsSchedule() || reason != ""
	if !isAudited {
		return
	}

	now := o.host.Clock.Now()
	var failedSource netip.Prefix
	if failedAuth {
		failedSource = clientSourceOf(r.Context()).Prefix // the client's IPv4 address, or its IPv6 /64
	}
	mayLog, mustDelay, unlogged := o.rejectionCounter.count(now, c.principal.KeyID(), failedSource)
	if unlogged > 0 {
		o.host.Log.Warn("too many rejected requests to log them all", "unlogged", unlogged)
	}
	if mustDelay {
		connectionOf(r).pause(r.Context(), authFailureDelay)
		c.waited += authFailureDelay // so that the pause does not count as latency
	}
	if mayLog {
		o.logRejection(now, c, action, apiErr, reason)
	}
}

// setsSchedule reports whether the request is a send that creates a schedule (a message that is sent repeatedly).
func (c *caller) setsSchedule() bool { return c.conditions[policy.KeySchedule] != nil }

// logRejection writes the audit line of a rejected request. The line has the error's type and the given reason, but not
// the error's text, which may quote the request.
func (o *observer) logRejection(now time.Time, c *caller, action *protocol.Action, apiErr *apierror.Error,
	reason string) {
	event := catalog.Event{TimeMs: now.UnixMilli(), Queue: c.auditQueue,
		IdentityID: catalog.IdentityID{Account: c.auditAccount}}
	if action != nil {
		event.Name = action.Name
	}
	if c.setsSchedule() {
		event.Name = scheduleEvent
		event.Account, event.Queue = c.namedQueue()
	}
	event.Actor = *c.actor(event.Name).Bounded()
	if event.Actor.KeyID == "" && isKeyID(c.claimedKeyID) { // no key was verified, so log the one that the client named
		event.Actor.KeyID = c.claimedKeyID
	}

	record := metadata.RecordOf(&event)
	record.EventSource = metadata.QueueEventSource
	record.ErrorCode = apiErr.Kind.Type
	if c.api != nil { // the request is for a service's API, such as SNS
		record.EventSource = c.api.EventSource
	}
	attributes := append([]any{"", record}, c.logAttributes...) // with an empty key, slog inlines the record's fields
	if reason != "" {
		attributes = append(attributes, "reason", apierror.Shorten(reason))
	}
	o.host.Log.Log(context.Background(), node.LevelAudit, "refused", attributes...)

	// The text of this error helps to debug a client, and is safe to log: it shows what should have been signed, with
	// hashes in place of the parts that may be secret.
	if apiErr.Kind == apierror.WrongSignature {
		o.host.Log.Debug("rejected a signature", "request_id", c.requestID, "reason", apiErr.Message)
	}
}

// isKeyID reports whether text has the form of an access key ID. Other text in that place is not logged, because it
// could be long, or a secret.
func isKeyID(text string) bool {
	return len(text) <= catalog.KeyBytesMax && onlyBytes(text, func(c byte) bool { return isWordByte(c) || c == '.' })
}
