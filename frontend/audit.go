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

// The metadata service records every change of a queue with the actor that the frontend names. Changes that are refused
// never get there, so the frontend itself writes them to its log.

// actor returns who asks for an action, for the audit trail.
func (c *caller) actor(action string) *catalog.Actor {
	return &catalog.Actor{ARN: c.principal.ARN(), KeyID: c.principal.KeyID(), Operator: c.operator, Address: c.address(),
		RequestID: c.requestID, Action: action}
}

// scheduleEvent is the name of the event that creates or replaces a schedule.
const scheduleEvent = "PutSchedule"

// auditAttempt logs an action before it begins, because the log is its only record. After an error it must not begin.
func (s *Server) auditAttempt(ctx context.Context, event *catalog.Event) error {
	if s.host.Audit(ctx, "attempt", "", metadata.RecordOf(event)) != nil { // the host reports its log
		return apierror.ErrNoAudit
	}
	return nil
}

func (s *Server) eventOfSchedule(c *caller, queue *catalog.Queue, rule string) *catalog.Event {
	return &catalog.Event{TimeMs: s.host.Clock.Now().UnixMilli(), Name: scheduleEvent,
		Queue: queue.Name, IdentityID: catalog.IdentityID{Account: queue.Account}, Actor: *c.actor(scheduleEvent).Bounded(),
		Changed: map[string]string{"schedule": ShownSchedule(rule)}}
}

// auditSchedule logs who has created or replaced a schedule, or may have if the outcome of the send is unknown. The
// stored trail does not get the event: any sender could push all other events out of it.
func (s *Server) auditSchedule(ctx context.Context, c *caller, queue *catalog.Queue, rule string, failure error) {
	if failure != nil && apiErrorOf(failure) != apierror.ErrUnknownOutcome {
		return
	}
	record := metadata.RecordOf(s.eventOfSchedule(c, queue, rule))
	if failure != nil {
		record.ErrorCode = apierror.ErrUnknownOutcome.Kind.Type
	}
	s.host.Log.Log(ctx, node.LevelAudit, "audit", "", record)
}

// address returns the IP address of the client, or "" if it is not known.
func (c *caller) address() string { return addressOf(c.remote) }

// addressOf returns an address without its port, in the one form that policies can match. Otherwise a Deny for
// 203.0.113.0/24 would let ::ffff:203.0.113.7 pass, and one for fe80::/10 would let fe80::1%eth0 pass.
func addressOf(remote string) string {
	from, err := netip.ParseAddrPort(remote)
	if err != nil {
		return ""
	}
	return from.Addr().Unmap().WithZone("").String()
}

// queueNamer returns the account and the name of the queue that a request is about. The name is "" if there is none, or
// if it is not valid. Most requests do without.
type queueNamer func() (account, name string)

// queueNamed is a queueNamer for what a client has sent.
func (c *caller) queueNamed() (account, name string) {
	if !c.decoded {
		return c.account, ""
	}
	if validQueueName(c.name) {
		return c.account, c.name
	}
	account, name, err := c.parseQueueURL(c.url)
	if err != nil {
		return c.account, ""
	}
	return account, name
}

// targetNamed is queueNamed, but it also names what a request to the API of a service is about.
func (c *caller) targetNamed() (account, name string) {
	if c.operation != nil {
		if account, name = c.operation.Target(); name != "" {
			return account, name
		}
	}
	return c.queueNamed()
}

// isKeyID reports whether a text has the form of an access key's id. Anything else in its place could be long, or a
// secret.
func isKeyID(text string) bool {
	return len(text) <= catalog.KeyBytesMax && onlyBytes(text, func(c byte) bool { return isWordByte(c) || c == '.' })
}

// A server logs at most refusalsMax refusals of each access key within refusalsTime, and as many of all senders that it
// cannot identify. So no client can fill a disk with them, and an attacker cannot hide those of a stolen key.
const (
	refusalsMax  = 100
	refusalsTime = time.Minute
)

// A client that sends wrong signatures makes the server work for nothing: it must read and hash each body. When an
// address has failed failuresMax times within refusalsTime, its further failures are answered after failurePause, and
// are not logged. Correct signatures from the same address are served as always.
const (
	failuresMax  = 20
	failurePause = 2 * time.Second
	// failingMax bounds the addresses whose failures are counted.
	failingMax = 10_000
)

// refusals counts refused requests. It is safe for concurrent use.
type refusals struct {
	mu       sync.Mutex // guards the fields below
	since    time.Time
	logged   map[string]int       // by access key, "" for senders that are not identified
	failures map[netip.Prefix]int // of senders that are not identified
	unlogged int
}

// next counts a refusal and reports whether it may be logged. The key is "" if the sender is not identified. often says
// that such senders have failed too often from this source. unlogged is how many refusals were not logged, of the time
// before.
func (r *refusals) next(now time.Time, key string, source netip.Prefix) (ok, often bool, unlogged int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.since) >= refusalsTime || r.logged == nil {
		unlogged = r.unlogged
		r.since, r.logged, r.failures, r.unlogged = now, map[string]int{}, map[netip.Prefix]int{}, 0
	}
	if key == "" && source.IsValid() && (r.failures[source] > 0 || len(r.failures) < failingMax) {
		r.failures[source]++
		often = r.failures[source] > failuresMax
	}
	if often || r.logged[key] == refusalsMax {
		r.unlogged++
		return false, often, unlogged
	}
	r.logged[key]++
	return true, false, unlogged
}

// auditRejection logs a refused change, every error with a reason for the log, and every request whose sender could not
// be identified. It does not log the text of the error, which may quote the request, but only a reason. It returns
// after a pause if unidentified requests come too often from one address.
func (s *Server) auditRejection(r *http.Request, c *caller, action *protocol.Action, known *apierror.Error, err error) {
	var unidentified *auth.Error
	changes := action != nil && action.Priority == protocol.PriorityAdministration && !reads(action)
	schedules := c.conditions[policy.KeySchedule] != nil
	reason := apierror.Reason(err)
	if !known.Kind.Sender || !changes && !schedules && reason == "" && !errors.As(err, &unidentified) {
		return
	}
	now, guesses := s.host.Clock.Now(), netip.Prefix{}
	if errors.As(err, &unidentified) { // not if the server asks for no signatures
		guesses = sourceIn(r.Context()).Prefix
	}
	ok, often, unlogged := s.refusals.next(now, c.principal.KeyID(), guesses)
	if unlogged > 0 {
		s.host.Log.Warn("more requests were refused than are logged", "unlogged", unlogged)
	}
	if often {
		connectionOf(r).pause(r.Context(), failurePause)
		c.waited += failurePause
	}
	if !ok {
		return
	}
	event := catalog.Event{TimeMs: now.UnixMilli(), Queue: c.changedQueue,
		IdentityID: catalog.IdentityID{Account: c.changedQueueOwner}}
	if action != nil {
		event.Name = action.Name
	}
	if schedules {
		event.Name = scheduleEvent
		event.Account, event.Queue = c.queueNamed()
	}
	event.Actor = *c.actor(event.Name).Bounded()
	if event.Actor.KeyID == "" && isKeyID(c.claimedKeyID) {
		event.Actor.KeyID = c.claimedKeyID
	}
	record := metadata.RecordOf(&event)
	record.EventSource, record.ErrorCode = metadata.QueueEventSource, known.Kind.Type
	if c.api != nil {
		record.EventSource = c.api.EventSource
	}
	attributes := append([]any{"", record}, c.logAttributes...)
	if reason != "" {
		attributes = append(attributes, "reason", apierror.Shorten(reason))
	}
	s.host.Log.Log(context.Background(), node.LevelAudit, "refused", attributes...)
	// its text shows what should have been signed, and hashes in place of what may be secret
	if known.Kind == apierror.WrongSignature {
		s.host.Log.Debug("refused a signature", "request_id", c.requestID, "reason", known.Message)
	}
}
