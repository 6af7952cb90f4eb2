package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/node"
	"chasqui/node/health"
)

// This file warns operators about a client whose requests are rejected repeatedly, for example because it lacks a
// permission or uses a deleted queue. The warning is a "notice": an entry in the host's list of problems, which
// "chasqui status" shows. A notice has a subject (here the client, action and queue), and expires unless it is renewed.
//
// A notice is caused by a streak: a series of rejections of one client's requests of one kind.
//
// Strangers must not be able to create notices. So a request counts in only two cases. Either its sender is
// authenticated. Or its authentication has failed, but it names a real access key: one that exists or was deleted. In
// the second case the notice contains no text that the sender chose.

const (
	// A notice appears when a client has been rejected at least noticeAfterCount times, over at least noticeAfter.
	noticeAfterCount = 3
	noticeAfter      = 5 * time.Second
	// noticeAfterForReads replaces noticeAfter for read-only actions, because tools such as Terraform poll a deleted queue
	// until they are sure that it is gone.
	noticeAfterForReads = time.Minute
	// A notice stays for twice the gap between a client's rejections, within these bounds. So the notice persists if a
	// client tries once a minute, and ends soon after a busy client has stopped.
	noticeLifetimeMin = 15 * time.Second
	noticeLifetimeMax = 15 * time.Minute
	// streakRetention is how long a streak is remembered after its last rejection.
	streakRetention = time.Hour
	// trackedClientsMax bounds the clients that are remembered, and streaksPerClientMax the streaks of each.
	trackedClientsMax   = 1000
	streaksPerClientMax = 8
	// noticeSubjectsMax bounds the notices with a subject of their own, because the list of problems is limited. Further
	// notices share overflowSubject.
	noticeSubjectsMax = 16
	overflowSubject   = "other clients"
)

// clientID identifies a client: by account and user if it is authenticated, and otherwise by the access key ID that it
// claims.
type clientID struct{ account, user, claimedKeyID string }

// requestKind is an action on a target, such as a queue.
type requestKind struct{ action, target string }

// anyRequest is the kind of a streak that is not about one action, such as a streak of failed authentications.
var anyRequest = requestKind{}

// rejection describes one rejected request.
type rejection struct {
	code health.Code
	// client is the name of the client, and reason says why it was rejected.
	client, reason string
	// isFailedRead marks a read-only request that was neither denied nor throttled, such as the lookup of a missing
	// queue. Correct clients cause such errors too.
	isFailedRead bool
}

// noticeDelay returns how long such rejections must continue before they cause a notice.
func (r rejection) noticeDelay() time.Duration {
	if r.isFailedRead {
		return noticeAfterForReads
	}
	return noticeAfter
}

// streak is a series of rejections of one client, with the same kind of request and the same problem code.
type streak struct {
	requestKind
	code        health.Code
	subject     string // of the notice
	count       int
	first, last time.Time // of the first and the latest rejection
	// longGap is the latest gap of at least noticeAfter between two rejections, or 0. It determines noticeLifetime.
	longGap    time.Duration
	longGapEnd time.Time
	// someSucceeded says that some requests of this kind have succeeded during the streak.
	someSucceeded bool
}

// noticeLifetime returns how long the notice stays after the latest rejection.
func (st *streak) noticeLifetime() time.Duration {
	return min(max(2*st.longGap, noticeLifetimeMin), noticeLifetimeMax)
}

// add counts a rejection that has happened at now.
func (st *streak) add(now time.Time) {
	// Remember a long gap, so that the notice lasts from one run of a periodic job to the next. Each run may cause several
	// rejections in quick succession, because an SDK retries. So the long gap is forgotten only after short gaps have
	// continued for noticeAfter.
	if gap := now.Sub(st.last); gap >= noticeAfter {
		st.longGap = gap
		st.longGapEnd = now
	} else if now.Sub(st.longGapEnd) >= noticeAfter {
		st.longGap = 0
	}
	st.count++
	st.last = now
}

// rejectedClients tracks the streaks of all clients. It is safe for concurrent use.
type rejectedClients struct {
	host node.Host
	// clientCount is len(streaks). It lets successful requests skip the lock while no client has a streak.
	clientCount atomic.Int32

	mu           sync.Mutex // guards the fields below
	streaks      map[clientID][]*streak
	noticeExpiry map[string]time.Time // when each current notice expires, by subject
	lastSweep    time.Time            // when sweep last ran
}

func newRejectedClients(host node.Host) *rejectedClients {
	return &rejectedClients{host: host, streaks: map[clientID][]*streak{}, noticeExpiry: map[string]time.Time{}}
}

// trackClientErrors updates the caller's streaks after a request. apiErr is the error that the client got for the
// request or for an entry of its batch, and nil after a success. err is the internal error of the request.
func (s *Server) trackClientErrors(c *caller, action *protocol.Action, apiErr *apierror.Error, err error) {
	if apiErr == nil && s.rejectedClients.clientCount.Load() == 0 {
		return // a success, and no streak that it could end
	}
	isServerError := apiErr != nil && !apiErr.Kind.Sender
	if isServerError || c.isOperator() {
		return
	}
	if err != nil {
		apiErr = apiErrorOf(err) // the SQS form of the error, even if the client has used another API
	}
	if authErr, ok := errors.AsType[*auth.Error](err); ok && s.identities != nil {
		s.noteFailedAuth(c, authErr)
		return
	}
	if !c.decoded { // decoding has failed, but may have found out the action
		action = c.undecodedAction
	}
	// A stranger has proven neither an access key nor another credential. A service that accepts another credential, such
	// as a web identity token, sets c.clientName.
	isStranger := s.identities != nil && c.principal.Anonymous() && c.clientName == ""
	if action == nil || isStranger {
		return
	}

	client := clientID{account: c.account, user: cmp.Or(c.clientName, c.principal.User())}
	_, target := c.namedTarget()
	kind := requestKind{action: strings.TrimSuffix(action.Name, "Batch"), target: target}
	if apiErr == nil {
		s.rejectedClients.noteSuccess(client, kind)
		// Failed authentications are tracked under the access key, for any request. This success shows that the key works.
		s.rejectedClients.noteSuccess(clientID{claimedKeyID: c.principal.KeyID()}, anyRequest)
		return
	}

	r := rejection{
		code:   health.ClientRefused,
		client: c.nameInNotices(),
		reason: reasonForOperators(c.api, kind, apiErr),
	}
	switch {
	case apiErr.Kind == apierror.AccessDenied:
		r.code = health.ClientDenied
	case apiErr.Kind == apierror.Throttled || apiErr.Kind == apierror.OverLimit:
		r.code = health.ClientThrottled
	case strings.HasPrefix(apiErr.Kind.Code, "KMS."): // not the client's fault, and reported as another problem
		return
	case isReadOnly(action):
		r.isFailedRead = true
	}
	s.rejectedClients.noteRejection(client, kind, r)
}

// nameInNotices returns the name under which notices show the caller.
func (c *caller) nameInNotices() string {
	switch {
	case c.clientName != "":
		return c.clientName
	case c.principal.KeyID() != "":
		return c.principal.Name()
	default: // the client has used a secret of the queue, or authentication is off
		return c.account + "/client"
	}
}

// authFailureReasons explain to operators why a request with a known access key has failed authentication.
var authFailureReasons = map[auth.Kind]string{
	auth.WrongSignature: "the signature is wrong, so the client probably has the wrong secret",
	auth.UnknownKey:     "the key or its owner is disabled or deleted, or the session token belongs to another key",
	auth.ExpiredKey:     "the key has expired",
	auth.OutOfTime:      "the client's clock is wrong, or its presigned URL has expired",
}

// noteFailedAuth counts a failed authentication, if the request names an access key that exists or was deleted.
func (s *Server) noteFailedAuth(c *caller, err *auth.Error) {
	id := c.claimedKeyID
	token := c.httpRequest.Header.Get("X-Amz-Security-Token")
	if id == "" { // a presigned URL
		query := c.httpRequest.URL.Query()
		id, _, _ = strings.Cut(query.Get("X-Amz-Credential"), "/")
		token = query.Get("X-Amz-Security-Token")
	}
	owner := s.identities.KeyOwnerName(id, token)
	if owner == "" {
		return
	}
	reason := cmp.Or(authFailureReasons[err.Kind], string(err.Kind))
	if address := c.address(); address != "" {
		reason += ". The latest request came from " + address
	}
	s.rejectedClients.noteRejection(clientID{claimedKeyID: strings.Clone(id)}, anyRequest,
		rejection{code: health.ClientKeyRefused, client: owner + " with key " + id, reason: reason})
}

// reasonForOperators returns an error's code, and as much of its text as is safe to show. Some texts quote values of
// the request, which operators must not see. api is nil for SQS.
func reasonForOperators(api *extension.API, kind requestKind, apiErr *apierror.Error) string {
	safeKinds := []*apierror.Kind{
		apierror.AccessDenied, apierror.QueueDoesNotExist, apierror.Throttled, apierror.OverLimit,
		apierror.MissingParameter, apierror.BatchTooLong, apierror.InvalidContents, apierror.TooManyEntries,
		apierror.QueueNameExists, apierror.Serialization, apierror.QueueDeletedRecently, apierror.PurgeInProgress,
		apierror.EmptyBatch, apierror.InvalidEntryID,
	}
	code := apiErr.Kind.Code
	hasFixedText := apiErr == errNoDeduplication || apiErr == errNeedsDeduplication || apiErr == errSendToConsumerGroup
	if hasFixedText || slices.Contains(safeKinds, apiErr.Kind) {
		return code + ": " + apiErr.Message
	}
	if api != nil && api.IsSafeToLog != nil && api.IsSafeToLog(kind.action, code) {
		return code + ": " + apiErr.Message
	}
	if apiErr.Reason != "" {
		return code + ": " + apiErr.Reason
	}
	return code
}

// noteSuccess records a successful request. It ends the client's streaks for this kind of request, and their notices.
// But a streak continues if its latest rejection was less than recoveredAfter (a few seconds) ago.
func (r *rejectedClients) noteSuccess(client clientID, kind requestKind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.host.Clock.Now()
	r.sweep(now)
	r.removeStreaks(client, func(st *streak) bool {
		matches := st.action == kind.action && (st.target == "" || st.target == kind.target)
		if !matches {
			return false
		}
		st.someSucceeded = true
		if now.Sub(st.last) < recoveredAfter {
			return false
		}
		r.host.Problems.Clear(st.code, st.subject)
		delete(r.noticeExpiry, st.subject)
		return true
	})
}

// noteRejection adds a rejected request to its streak, and shows or renews the notice if the streak is long enough.
func (r *rejectedClients) noteRejection(client clientID, kind requestKind, rejected rejection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.host.Clock.Now()
	r.sweep(now)
	st := r.streakOf(client, kind, rejected, now)
	if st == nil {
		return
	}

	st.add(now)
	if st.count >= noticeAfterCount && now.Sub(st.first) >= rejected.noticeDelay() {
		r.showNotice(st, rejected, now)
	}
}

// showNotice shows or renews the notice of a streak. The caller holds r.mu.
func (r *rejectedClients) showNotice(st *streak, rejected rejection, now time.Time) {
	lifetime := st.noticeLifetime()
	maps.DeleteFunc(r.noticeExpiry, func(_ string, until time.Time) bool { return now.After(until) })
	subject := st.subject
	_, isShown := r.noticeExpiry[subject]
	if isShown || len(r.noticeExpiry) < noticeSubjectsMax {
		r.noticeExpiry[subject] = now.Add(lifetime)
	} else {
		subject = overflowSubject
	}

	// The text begins with "SendMessage requests", for example, or with "Its requests" if the streak is for any request.
	requests := cmp.Or(st.action, "Its") + " requests"
	if st.someSucceeded {
		requests = strings.TrimSpace("Some "+st.action) + " requests"
	}
	text := fmt.Sprintf("%s are rejected: %s", requests, rejected.reason)
	r.host.Problems.NoteFor(lifetime, rejected.code, subject, text)
}

// streakOf returns the streak to which a rejection belongs, and starts one if needed. It returns nil if the limits
// allow no new streak. The caller holds r.mu.
func (r *rejectedClients) streakOf(client clientID, kind requestKind, rejected rejection, now time.Time) *streak {
	streaks := r.streaks[client]
	if streaks == nil && len(r.streaks) >= trackedClientsMax {
		return nil
	}
	find := func() int {
		return slices.IndexFunc(streaks, func(st *streak) bool { return st.requestKind == kind && st.code == rejected.code })
	}

	// A new streak is needed, but the client is at its limit. Replace a streak whose notice has expired, if there is one.
	if find() < 0 && len(streaks) >= streaksPerClientMax {
		expired := slices.IndexFunc(streaks, func(st *streak) bool { return now.Sub(st.last) > st.noticeLifetime() })
		switch {
		case expired >= 0:
			streaks = slices.Delete(streaks, expired, expired+1)
		case rejected.isFailedRead: // applications look up each new queue before they create it
			return nil
		default:
			kind = anyRequest
		}
	}
	if i := find(); i >= 0 {
		return streaks[i]
	}

	kind.target = strings.Clone(kind.target) // so that the streak does not keep the request's body in memory
	st := &streak{requestKind: kind, code: rejected.code, subject: rejected.client, first: now, last: now}
	if kind.action != "" {
		st.subject += " " + strings.TrimSpace(kind.action+" "+kind.target)
	}
	r.streaks[client] = append(streaks, st)
	r.clientCount.Store(int32(len(r.streaks)))
	return st
}

// sweep forgets old streaks, at most once a minute. The caller holds r.mu.
func (r *rejectedClients) sweep(now time.Time) {
	if now.Sub(r.lastSweep) < time.Minute {
		return
	}
	r.lastSweep = now
	for client := range r.streaks {
		r.removeStreaks(client, func(st *streak) bool { return now.Sub(st.last) > streakRetention })
	}
}

// removeStreaks removes those streaks of a client for which ended returns true. The caller holds r.mu.
func (r *rejectedClients) removeStreaks(client clientID, ended func(*streak) bool) {
	streaks, ok := r.streaks[client]
	if !ok {
		return
	}
	r.streaks[client] = slices.DeleteFunc(streaks, ended)
	if len(r.streaks[client]) == 0 {
		delete(r.streaks, client)
		r.clientCount.Store(int32(len(r.streaks)))
	}
}
