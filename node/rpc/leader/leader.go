// Package leader finds the leader of a Raft group, for clients outside the group. leader.go is its only file.
//
// A client may send its request to any member. A member that is not the leader rejects the request, and names the
// leader if it knows it. That name is called a hint. A [Group] caches the leader of one Raft group, for all requests of
// a client. A [Search] is the retry loop of one request:
//
//	for s := group.Search(); s.Next(ctx); {
//		response, err := call(ctx, s.Address, request)
//		if err == nil {
//			s.Answered()
//			return response, nil
//		}
//		s.Failed(err)
//	}
//	return nil, s.Err()
//
// The request may arrive more than once, so it must be idempotent. If a failed attempt may have been executed,
// Search.Unknown is true from then on, however later attempts end.
//
// A failed attempt clears the cached leader, for all requests. An attempt that the caller cancels, or that reaches the
// caller's deadline, normally does not count as a failure of the host.
//
// Searches back off exponentially. While no leader is known, one search at a time is the poller: it keeps its pauses
// short, and wakes all other searches when it finds the leader. So clients notice a new leader quickly, without a retry
// storm during the election.
package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/rpc"
)

const (
	// pauseMin is the first pause between two attempts. It doubles up to pauseMax.
	pauseMin = 10 * time.Millisecond
	pauseMax = 200 * time.Millisecond
	// pollPause is the longest pause of the poller.
	pollPause = 25 * time.Millisecond
	// pollAttemptsMax is the number of attempts after which a search can no longer be the poller. An election would be
	// over by then.
	pollAttemptsMax = 50
	// hopsMax is how many consecutive hints are followed without a pause. The limit is needed because two hosts may each
	// name the other as the leader.
	hopsMax = 2
	// skipsMax is how often Group.Candidate is called again if it returns the host that has just failed to respond.
	skipsMax = 3
	// unansweredMax bounds the total time for which callers may wait for the cached leader and then give up, while that
	// leader responds to no request. The leader is then forgotten. Without this limit, callers whose deadline is shorter
	// than the timeout of an attempt would keep calling a dead host forever.
	unansweredMax = 500 * time.Millisecond
)

// Group is a client's knowledge of one Raft group. The exported fields must not change after the first Search. Several
// searches of a group may run concurrently.
type Group struct {
	// Host provides the clock and the random numbers for pauses.
	Host node.Host
	// Candidate returns the address of a member to try while the leader is not known, or "" if no member is known. attempt
	// counts the attempts of one request from 0, so that Candidate can rotate through the members. To skip a host, a
	// search calls Candidate again with a higher number.
	Candidate func(attempt int) string
	// Trusts reports whether a hint to an address may be followed. If it is nil, all hints are followed.
	Trusts func(address string) bool
	// Patient makes a search retry after a host has responded that it is overloaded. Otherwise the search ends there. A
	// Patient group has no poller.
	Patient bool
	// Refresh reloads the list of members that Candidate uses. It is called before a pause, with a ctx that ends after
	// pauseMax. It may be nil.
	Refresh func(ctx context.Context)

	mu        sync.Mutex    // guards the fields below
	leader    string        // address of the cached leader; "" if it is not known
	hasPoller bool          // some search is the poller at the moment
	found     chan struct{} // closed when a leader is known again; nil if no search waits for that

	// These fields enforce unansweredMax.
	successes    uint64        // number of successful attempts
	unanswered   time.Duration // how long callers have waited for the cached leader in vain since the latest success
	lastGaveUpAt time.Time     // when the latest of these callers gave up
}

// Search returns a new search, for one request.
func (g *Group) Search() Search { return Search{group: g, pause: pauseMin, lastErr: errNoMembers} }

// Forget clears the cached leader, so that the next attempt goes to a Candidate.
func (g *Group) Forget() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = ""
}

// Remember replaces the cached leader, so that the next attempt goes to this address.
func (g *Group) Remember(address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader != address {
		g.leader = address
		g.unanswered = 0
	}
}

// ForgetHost clears the cached leader if it has this address.
func (g *Group) ForgetHost(address string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader == address {
		g.leader = ""
	}
}

var errNoMembers = errors.New("no member of the group is known")

// Search is the retry loop of one request. It is not safe for concurrent use. The caller may set End and Waits before
// the first attempt, and only reads the other exported fields.
type Search struct {
	// Address is the host to send the request to, after Choose or Next has returned true.
	Address string
	// Unknown is true if a failed attempt may have been executed, or may still be.
	Unknown bool
	// Refused is true if a host has rejected the request in a way that makes a retry pointless.
	Refused bool
	// End, if it is not zero, is a deadline after which Next starts no more retries, even if ctx is not done. It is
	// ignored once Unknown is true, because only a retry can then find out the outcome.
	End time.Time
	// Waits marks a request such as a long poll, to which even a healthy host may respond arbitrarily late.
	Waits bool

	group        *Group
	ctx          context.Context // the argument of the latest Next; nil before the first
	began        time.Time       // when the latest attempt began
	successes    uint64          // Group.successes at that time
	attempts     int
	unresponsive string        // the address of the latest attempt if that got no response, and "" otherwise
	hops         int           // consecutive hints followed without a pause
	mustPause    bool          // there must be a pause before the next attempt
	pause        time.Duration // the length of that pause, unless this search is the poller
	// refreshed is when Group.Refresh was called last.
	refreshed time.Time
	lastErr   error // why the latest attempt failed
}

// Next sets Address to the host for the next attempt. It pauses first, unless this is the first attempt or it follows a
// hint. It returns false if the search is over: the request was rejected for good, ctx ended during a pause, or End has
// passed. Err then returns the reason. The first attempt is made even after End.
func (s *Search) Next(ctx context.Context) bool {
	s.ctx = ctx
	endApplies := s.attempts > 0 && !s.End.IsZero() && !s.Unknown && !s.Refused
	if endApplies && !s.group.Host.Clock.Now().Before(s.End) {
		s.lastErr = fmt.Errorf("%w: %w", context.DeadlineExceeded, s.lastErr)
		return false
	}
	for !s.Refused {
		if s.mustPause {
			if s.backOff(ctx) != nil {
				s.lastErr = fmt.Errorf("%w; last attempt: %w", context.Cause(ctx), s.lastErr)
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
	s.Address = s.group.leader
	s.successes = s.group.successes
	s.group.mu.Unlock()
	s.began = s.group.Host.Clock.Now()
	if s.Address == "" {
		s.Address = s.group.Candidate(s.attempts)
		// Skip the host that has just failed to respond, because a request has time for only a few timeouts. Another member
		// may know a new leader. If it still knows the old one, the request makes that member probe its link to the leader,
		// because clients may be unable to reach the leader.
		for skips := 1; s.unresponsive != "" && s.Address == s.unresponsive && skips <= skipsMax; skips++ {
			s.Address = s.group.Candidate(s.attempts + skips)
		}
	}
	s.attempts++
	s.mustPause = true
	return s.Address != ""
}

// backOff pauses before a retry, and may refresh the list of members first. It returns early if another search finds
// the leader. It returns an error if ctx is done.
//
// The list is refreshed at most once per s.pause, even if the actual pauses are shorter.
func (s *Search) backOff(ctx context.Context) error {
	now := s.group.Host.Clock.Now()
	refreshDue := s.group.Refresh != nil && now.Sub(s.refreshed) >= s.pause
	if refreshDue && !s.callerGaveUp() {
		s.refreshed = now
		refresh, cancel := context.WithTimeout(ctx, pauseMax)
		s.group.Refresh(refresh)
		cancel()
	}

	mayPoll := s.attempts < pollAttemptsMax
	found, isPoller := s.group.beginPause(mayPoll)
	pause := s.pause
	if isPoller {
		defer s.group.endPolling()
		pause = min(pause, pollPause)
	}
	s.pause = min(2*s.pause, pauseMax)

	// Half of the pause is random, so that the clients do not all retry at the same moment.
	half := pause / 2
	jitter := time.Duration(s.group.Host.Random.Uint64() % uint64(half+1))
	node.WaitFor(ctx, s.group.Host.Clock, found, half+jitter)
	return context.Cause(ctx)
}

// beginPause returns a channel that is closed when a leader is known again. If mayPoll is true and the group has no
// poller, the calling search becomes the poller, and must call endPolling after its pause.
//
// beginPause returns nil and false if a leader is known. It also does so if the group is Patient, because such searches
// wait for an overload to end, and not for an election.
func (g *Group) beginPause(mayPoll bool) (found <-chan struct{}, isPoller bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader != "" || g.Patient {
		return nil, false
	}
	if g.found == nil {
		g.found = make(chan struct{})
	}
	isPoller = mayPoll && !g.hasPoller
	if isPoller {
		g.hasPoller = true
	}
	return g.found, isPoller
}

// endPolling lets another search become the poller.
func (g *Group) endPolling() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hasPoller = false
}

// Answered records that the attempt has succeeded. It caches Address as the leader, and wakes the searches that wait
// for a leader.
func (s *Search) Answered() {
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	s.group.leader = s.Address
	s.group.unanswered = 0
	s.group.successes++
	if s.group.found != nil {
		close(s.group.found)
		s.group.found = nil
	}
}

// Failed records that the attempt has failed with err, an error of package rpc. It reports whether this attempt may
// have been executed.
func (s *Search) Failed(err error) (unknown bool) {
	// If the caller's deadline passed before the request was even sent, keep the error of the earlier attempt, which says
	// more. If lastErr is still its initial value, errNoMembers, there was no earlier attempt.
	tooLate := errors.Is(err, rpc.ErrNotSent) && errors.Is(err, context.DeadlineExceeded) && s.callerGaveUp()
	if !tooLate || errors.Is(s.lastErr, errNoMembers) {
		s.lastErr = err
	}

	leader := ""
	var remote *rpc.RemoteError
	s.unresponsive = ""
	if errors.As(err, &remote) {
		switch remote.Code {
		case rpc.CodeNotLeader:
			leader = s.addressOf(remote.Leader)
		case rpc.CodeOverloaded:
			s.Refused = !s.group.Patient
		case rpc.CodeBadRequest, rpc.CodeThrottled, rpc.CodeForbidden:
			s.Refused = true
		}
	} else {
		s.unresponsive = s.Address
	}
	unknown = MayBeExecuted(err)
	if unknown {
		s.Unknown = true
	}

	// Replace the cached leader if the host has said that it does not lead, or if the attempt failed while the caller was
	// still waiting. If the caller gave up, the host may be healthy. It is then replaced only when callers have waited for
	// it in vain for unansweredMax in total.
	notLeader := remote != nil && remote.Code == rpc.CodeNotLeader
	if notLeader || !s.callerGaveUp() || s.recordUnanswered() {
		s.replaceLeader(leader)
	}
	return unknown
}

// MayBeExecuted reports whether a call that has failed with err, an error of package rpc, may have been executed.
func MayBeExecuted(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	if !ok {
		return !errors.Is(err, rpc.ErrNotSent)
	}
	switch remote.Code {
	case rpc.CodeNotLeader, rpc.CodeExpired, rpc.CodeUnavailable, rpc.CodeUnknownMethod, rpc.CodeOverloaded,
		rpc.CodeBadRequest, rpc.CodeThrottled, rpc.CodeForbidden:
		return false
	default: // no other code guarantees that the request was not executed
		return true
	}
}

// callerGaveUp reports whether the caller has cancelled the request, or its deadline has passed. It also reads the
// clock, because package rpc may fail a call at the deadline a moment before the context is done.
func (s *Search) callerGaveUp() bool {
	if s.ctx == nil {
		return false
	}
	deadline, ok := s.ctx.Deadline()
	return s.ctx.Err() != nil || (ok && !s.group.Host.Clock.Now().Before(deadline))
}

// recordUnanswered is called after the caller has given up. It adds the time of the attempt to Group.unanswered, and
// reports whether the total has reached unansweredMax. Time in which several callers waited concurrently counts once.
func (s *Search) recordUnanswered() bool {
	g := s.group
	now := g.Host.Clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	// The wait does not count against the cached leader if the request may take long anyway, if another request has
	// succeeded meanwhile, or if the attempt went to another host.
	otherAttemptSucceeded := s.successes != g.successes
	if s.Waits || otherAttemptSucceeded || s.Address != g.leader {
		return false
	}
	// The time up to lastGaveUpAt has already been counted for another caller.
	g.unanswered += min(now.Sub(s.began), now.Sub(g.lastGaveUpAt))
	g.lastGaveUpAt = now
	return g.unanswered >= unansweredMax
}

// addressOf returns the address in a hint. It returns "" if there is no hint, if the host names itself, or if the
// address is not trusted.
func (s *Search) addressOf(hint rpc.Hint) string {
	address := hint.Address
	if address == s.Address {
		return ""
	}
	if s.group.Trusts != nil && !s.group.Trusts(address) {
		return ""
	}
	return address
}

// replaceLeader replaces the cached leader after a failed attempt at Address. leader is the address from a hint, or ""
// if there was none. If another request has cached a different leader meanwhile, that one stays.
func (s *Search) replaceLeader(leader string) {
	s.mustPause = leader == "" || s.hops == hopsMax
	if s.mustPause {
		s.hops = 0
	} else {
		s.hops++
	}
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	if s.group.leader == s.Address || s.group.leader == "" {
		s.group.leader = leader
		s.group.unanswered = 0
	}
}

// Err returns why the search has ended without success.
func (s *Search) Err() error { return s.lastErr }
