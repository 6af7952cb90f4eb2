// Package leader finds the host that leads a group, for clients outside the group.
//
// A client may ask any member. A member that does not lead refuses, and names the leader if it knows it: that is a
// hint. A [Group] is what a client knows of one group. A [Search] takes one request from host to host:
//
//	for s := group.Search(); s.Next(ctx); {
//		answer, err := call(ctx, s.Address, request)
//		if err == nil {
//			s.Answered()
//			return answer, nil
//		}
//		s.Failed(err)
//	}
//	return nil, s.Err()
//
// The request may arrive more than once, so it must be safe to repeat. If an attempt may have been executed,
// Search.Unknown is true from then on, however later attempts end.
//
// A failed attempt makes the group forget its leader, for all requests. An attempt that ends because its caller has
// gone, or has no time left, is no failure of the host.
package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/rpc"
)

const (
	// pauseMin is the first pause between two attempts. It doubles up to pauseMax.
	pauseMin = 10 * time.Millisecond
	pauseMax = 200 * time.Millisecond
	// lookPause is the longest pause of one search while no leader is known. The others wait for what it finds.
	lookPause = 25 * time.Millisecond
	// looksMax is after how many attempts a search makes longer pauses all the same. An election is over by then.
	looksMax = 50
	// hopsMax is how many hints are followed without a pause. There must be a limit because two hosts may each take the
	// other for the leader.
	hopsMax = 2
	// skipsMax is how often Candidate is asked again when it names the host that has just not answered.
	skipsMax = 3
	// unansweredMax is how long callers that gave up may have waited for a leader that answers no request. Without a
	// limit, callers whose time ends before that of an attempt would never leave a dead host.
	unansweredMax = 500 * time.Millisecond
)

// Group is what a client knows of a group. The exported fields must not change after the first Search. Its searches may
// run concurrently.
type Group struct {
	// Host provides the clock and the random numbers for pauses.
	Host node.Host
	// Candidate returns the address of the member to ask while the leader is not known, or "" if no member is known.
	// attempt is the number of the attempt within one request, from 0, or a later number if the search skips a host.
	Candidate func(attempt int) string
	// Trusts reports whether a hint to an address may be followed. If it is nil, all hints are followed.
	Trusts func(address string) bool
	// Patient says that an overloaded host is asked again. Otherwise the request ends there.
	Patient bool
	// Refresh loads what Candidate needs. It is called before pauses, and its ctx ends after pauseMax. It may be nil.
	Refresh func(ctx context.Context)

	mu     sync.Mutex    // guards the fields below
	leader string        // the address that led last; "" if not known
	looks  bool          // a search makes short pauses
	found  chan struct{} // closed when a leader is known again; nil if no search waits for that
	// answers counts the answers. Since the latest, callers have waited for unanswered in all, the last one until gaveUp.
	answers    uint64
	unanswered time.Duration
	gaveUp     time.Time
}

// Search returns a new search, for one request.
func (g *Group) Search() Search { return Search{group: g, pause: pauseMin, last: errNobody} }

// Forget makes the next search begin with a Candidate, and not with the member that answered last.
func (g *Group) Forget() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = ""
}

// ForgetHost is Forget if the member that answered last has this address.
func (g *Group) ForgetHost(address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader == address {
		g.leader = ""
	}
}

var errNobody = errors.New("no member of the group is known")

// Search takes one request from host to host.
type Search struct {
	// Address is the host to ask, after Choose or Next has returned true.
	Address string
	// Unknown says that the request may have been executed, or may yet be.
	Unknown bool
	// Refused says that a host has refused the request, and that another attempt makes no sense.
	Refused bool
	// End, if it is not zero, is when the search ends although ctx has not, unless the outcome is unknown.
	End time.Time
	// Waits says that a healthy host may leave the request without an answer for any time, as it does a long poll.
	Waits bool

	group    *Group
	ctx      context.Context // of the latest Next; nil before
	began    time.Time       // of the latest attempt
	answers  uint64          // Group.answers at that time
	attempts int
	silent   string        // the host of the latest attempt, if it has not answered
	hops     int           // hints followed without a pause
	tired    bool          // there must be a pause before the next attempt
	pause    time.Duration // the length of that pause, unless this search looks for the leader for all
	// refreshed is when Group.Refresh was called last.
	refreshed time.Time
	last      error // why the latest attempt failed
}

// Next chooses the host to ask next. It waits first, unless this is the first attempt or follows a hint. It returns
// false if the request was refused, or if its time is over.
func (s *Search) Next(ctx context.Context) bool {
	s.ctx = ctx
	if s.attempts > 0 && !s.End.IsZero() && !s.Unknown && !s.Refused && !s.group.Host.Clock.Now().Before(s.End) {
		s.last = fmt.Errorf("%w: %w", context.DeadlineExceeded, s.last)
		return false
	}
	for !s.Refused {
		if s.tired {
			if s.rest(ctx) != nil {
				s.last = fmt.Errorf("%w; last attempt: %w", context.Cause(ctx), s.last)
				return false
			}
		}
		if s.Choose() {
			return true
		}
	}
	return false
}

// Choose is like Next but never waits. It returns false if no member of the group is known.
func (s *Search) Choose() bool {
	s.group.mu.Lock()
	s.Address, s.answers = s.group.leader, s.group.answers
	s.group.mu.Unlock()
	s.began = s.group.Host.Clock.Now()
	if s.Address == "" {
		s.Address = s.group.Candidate(s.attempts)
		// A request has time for few unanswered attempts. Another member may know a new leader, and otherwise learns
		// from the request that clients may not reach the present leader.
		for skips := 1; s.silent != "" && s.Address == s.silent && skips <= skipsMax; skips++ {
			s.Address = s.group.Candidate(s.attempts + skips)
		}
	}
	s.attempts++
	s.tired = true
	return s.Address != ""
}

// rest refreshes what is known of the group, and waits.
func (s *Search) rest(ctx context.Context) error {
	if now := s.group.Host.Clock.Now(); s.group.Refresh != nil && now.Sub(s.refreshed) >= s.pause && !s.callerGone() {
		s.refreshed = now
		refresh, cancel := context.WithTimeout(ctx, pauseMax)
		s.group.Refresh(refresh)
		cancel()
	}
	found, looks := s.group.await(s.attempts < looksMax)
	pause := s.pause
	if looks {
		defer s.group.looked()
		pause = min(pause, lookPause)
	}
	s.pause = min(2*s.pause, pauseMax)
	// Half of the pause is random, so that the clients do not all try again at the same moment.
	half := pause / 2
	timer := s.group.Host.Clock.NewTimer(half + time.Duration(s.group.Host.Random.Uint64()%uint64(half+1)))
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-found:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// await returns what closes when a leader is known again, and whether the caller, if it may, is the search that looks
// for it. Both are zero if a leader is known, or if the group is Patient: its searches wait for room, and not for a
// leader.
func (g *Group) await(may bool) (found <-chan struct{}, looks bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader != "" || g.Patient {
		return nil, false
	}
	if g.found == nil {
		g.found = make(chan struct{})
	}
	if looks = may && !g.looks; looks {
		g.looks = true
	}
	return g.found, looks
}

// looked lets another search make short pauses.
func (g *Group) looked() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.looks = false
}

// Answered notes that the host at Address leads the group.
func (s *Search) Answered() {
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	s.group.leader, s.group.unanswered = s.Address, 0
	s.group.answers++
	if s.group.found != nil {
		close(s.group.found)
		s.group.found = nil
	}
}

// Failed notes that the attempt at Address ended with an error of package rpc. It reports whether this attempt may have
// been executed.
func (s *Search) Failed(err error) (unknown bool) {
	// An attempt that had no time left must not hide why the earlier ones failed.
	tooLate := errors.Is(err, rpc.ErrNotSent) && errors.Is(err, context.DeadlineExceeded) && s.callerGone()
	if !tooLate || errors.Is(s.last, errNobody) {
		s.last = err
	}
	leader := ""
	var remote *rpc.RemoteError
	if s.silent = ""; errors.As(err, &remote) {
		switch remote.Code {
		case rpc.CodeNotLeader:
			leader = s.named(remote)
		case rpc.CodeExpired, rpc.CodeUnavailable, rpc.CodeUnknownMethod: // not done, and worth another attempt
		case rpc.CodeOverloaded:
			s.Refused = !s.group.Patient
		case rpc.CodeBadRequest, rpc.CodeThrottled, rpc.CodeForbidden:
			s.Refused = true
		default:
			unknown = true
		}
	} else {
		s.silent, unknown = s.Address, !errors.Is(err, rpc.ErrNotSent)
	}
	s.Unknown = s.Unknown || unknown
	if notLeader := remote != nil && remote.Code == rpc.CodeNotLeader; notLeader || !s.callerGone() || s.waitedInVain() {
		s.follow(leader)
	}
	return unknown
}

// callerGone reports whether the caller has cancelled the request, or its time is over. Package rpc may end a call at
// the deadline a moment before the context ends.
func (s *Search) callerGone() bool {
	if s.ctx == nil {
		return false
	}
	deadline, ok := s.ctx.Deadline()
	return s.ctx.Err() != nil || ok && !s.group.Host.Clock.Now().Before(deadline)
}

// waitedInVain notes how long a caller that has gone has waited, and reports whether the leader has now been without an
// answer for unansweredMax. Time in which several callers waited counts once.
func (s *Search) waitedInVain() bool {
	g, now := s.group, s.group.Host.Clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.Waits || s.answers != g.answers || s.Address != g.leader {
		return false
	}
	g.unanswered += min(now.Sub(s.began), now.Sub(g.gaveUp))
	g.gaveUp = now
	return g.unanswered >= unansweredMax
}

// named returns the address in a hint ("hostID address"), or "" if there is none to follow.
func (s *Search) named(e *rpc.RemoteError) string {
	_, address, _ := strings.Cut(e.Message, " ")
	if address == s.Address || s.group.Trusts != nil && !s.group.Trusts(address) {
		return ""
	}
	return address
}

// follow notes that the host at Address does not lead. leader is the host that does, or "" if it is not known. If
// another request has found another leader meanwhile, that one stays.
func (s *Search) follow(leader string) {
	if s.tired = leader == "" || s.hops == hopsMax; s.tired {
		s.hops = 0
	} else {
		s.hops++
	}
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	if s.group.leader == s.Address || s.group.leader == "" {
		s.group.leader, s.group.unanswered = leader, 0
	}
}

// Err returns why the search has ended without an answer.
func (s *Search) Err() error { return s.last }
