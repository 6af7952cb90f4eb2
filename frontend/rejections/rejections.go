// Package rejections warns operators about a client whose requests are rejected repeatedly, for example because it
// lacks a permission or uses a deleted queue. The warning is a "notice": an entry in the host's list of problems, which
// "chasqui status" shows. A notice has a subject (here the client, action and queue), and expires unless it is renewed.
//
// A notice is caused by a streak: a series of rejections of one client's requests of one kind.
package rejections

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/health"
)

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
	// recoveredAfter is how long after the last rejection a successful request ends the streak.
	recoveredAfter = 5 * time.Second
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

// Client identifies a client: by account and user if it is authenticated, and otherwise by the access key ID that it
// claims.
type Client struct{ Account, User, ClaimedKeyID string }

// Request is an action on a target, such as a queue.
type Request struct{ Action, Target string }

// AnyRequest is the kind of a streak that is not about one action, such as a streak of failed authentications.
var AnyRequest = Request{}

// Rejection describes one rejected request.
type Rejection struct {
	Code health.Code
	// Client is the name of the client, and Reason says why it was rejected.
	Client, Reason string
	// IsFailedRead marks a read-only request that was neither denied nor throttled, such as the lookup of a missing
	// queue. Correct clients cause such errors too.
	IsFailedRead bool
}

// noticeDelay returns how long such rejections must continue before they cause a notice.
func (r Rejection) noticeDelay() time.Duration {
	if r.IsFailedRead {
		return noticeAfterForReads
	}
	return noticeAfter
}

// streak is a series of rejections of one client, with the same kind of request and the same problem code.
type streak struct {
	Request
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

// Tracker tracks the streaks of all clients. It is safe for concurrent use.
type Tracker struct {
	host node.Host
	// clientCount is len(streaks). It lets successful requests skip the lock while no client has a streak.
	clientCount atomic.Int32

	mu           sync.Mutex // guards the fields below
	streaks      map[Client][]*streak
	noticeExpiry map[string]time.Time // when each current notice expires, by subject
	lastSweep    time.Time            // when sweep last ran
}

// New returns a Tracker that reports to the problems of a host.
func New(host node.Host) *Tracker {
	return &Tracker{host: host, streaks: map[Client][]*streak{}, noticeExpiry: map[string]time.Time{}}
}

// IsEmpty reports whether no client has a streak. NoteSuccess then has nothing to do. IsEmpty takes no lock.
func (r *Tracker) IsEmpty() bool { return r.clientCount.Load() == 0 }

// NoteSuccess records a successful request. It ends the client's streaks for this kind of request, and their notices.
// But a streak continues if its latest rejection was less than recoveredAfter (a few seconds) ago.
func (r *Tracker) NoteSuccess(client Client, kind Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.host.Clock.Now()
	r.sweep(now)
	r.removeStreaks(client, func(st *streak) bool {
		matches := st.Action == kind.Action && (st.Target == "" || st.Target == kind.Target)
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

// NoteRejection adds a rejected request to its streak, and shows or renews the notice if the streak is long enough.
func (r *Tracker) NoteRejection(client Client, kind Request, rejected Rejection) {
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
func (r *Tracker) showNotice(st *streak, rejected Rejection, now time.Time) {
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
	requests := cmp.Or(st.Action, "Its") + " requests"
	if st.someSucceeded {
		requests = strings.TrimSpace("Some "+st.Action) + " requests"
	}
	text := fmt.Sprintf("%s are rejected: %s", requests, rejected.Reason)
	r.host.Problems.NoteFor(lifetime, rejected.Code, subject, text)
}

// streakOf returns the streak to which a rejection belongs, and starts one if needed. It returns nil if the limits
// allow no new streak. The caller holds r.mu.
func (r *Tracker) streakOf(client Client, kind Request, rejected Rejection, now time.Time) *streak {
	streaks := r.streaks[client]
	if streaks == nil && len(r.streaks) >= trackedClientsMax {
		return nil
	}
	find := func() int {
		return slices.IndexFunc(streaks, func(st *streak) bool { return st.Request == kind && st.code == rejected.Code })
	}

	// A new streak is needed, but the client is at its limit. Replace a streak whose notice has expired, if there is one.
	if find() < 0 && len(streaks) >= streaksPerClientMax {
		expired := slices.IndexFunc(streaks, func(st *streak) bool { return now.Sub(st.last) > st.noticeLifetime() })
		switch {
		case expired >= 0:
			streaks = slices.Delete(streaks, expired, expired+1)
		case rejected.IsFailedRead: // applications look up each new queue before they create it
			return nil
		default:
			kind = AnyRequest
		}
	}
	if i := find(); i >= 0 {
		return streaks[i]
	}

	kind.Target = strings.Clone(kind.Target) // so that the streak does not keep the request's body in memory
	st := &streak{Request: kind, code: rejected.Code, subject: rejected.Client, first: now, last: now}
	if kind.Action != "" {
		st.subject += " " + strings.TrimSpace(kind.Action+" "+kind.Target)
	}
	r.streaks[client] = append(streaks, st)
	r.clientCount.Store(int32(len(r.streaks)))
	return st
}

// sweep forgets old streaks, at most once a minute. The caller holds r.mu.
func (r *Tracker) sweep(now time.Time) {
	if now.Sub(r.lastSweep) < time.Minute {
		return
	}
	r.lastSweep = now
	for client := range r.streaks {
		r.removeStreaks(client, func(st *streak) bool { return now.Sub(st.last) > streakRetention })
	}
}

// removeStreaks removes those streaks of a client for which ended returns true. The caller holds r.mu.
func (r *Tracker) removeStreaks(client Client, ended func(*streak) bool) {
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
