package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// hosts returns a group of three hosts that are asked in turn.
func hosts(t *testing.T) *Group {
	return &Group{Host: nodetest.RealHost(t), Candidate: func(attempt int) string { return string("abc"[attempt%3]) }}
}

func redirectTo(address string) error {
	hint := rpc.Hint{HostID: "host-" + address, Address: address}
	return fmt.Errorf("call: %w", &rpc.RemoteError{Code: rpc.CodeNotLeader, Leader: hint})
}

func refusal(code rpc.Code, message string) error {
	return fmt.Errorf("call: %w", &rpc.RemoteError{Code: code, Message: message})
}

// ask lets a search go on until a host answers, and returns who was asked. answers[host] are the errors with which it
// answers, one after the other; nil is an answer.
func ask(ctx context.Context, s *Search, answers map[string][]error) (asked string) {
	for s.Next(ctx) {
		asked += s.Address
		var err error
		if left := answers[s.Address]; len(left) > 0 {
			err, answers[s.Address] = left[0], left[1:]
		}
		if err == nil {
			s.Answered()
			return asked
		}
		s.Failed(err)
	}
	return asked
}

func TestAnOutcomeOnceUnknownStaysUnknown(t *testing.T) {
	for _, c := range []struct {
		err              error
		unknown, refused bool
	}{
		{err: fmt.Errorf("x: %w", rpc.ErrNotSent)},
		{err: fmt.Errorf("x: %w", rpc.ErrUnknown), unknown: true},
		{err: errors.New("anything else"), unknown: true},
		{err: refusal(rpc.CodeNotLeader, "")},
		{err: refusal(rpc.CodeExpired, "")},
		{err: refusal(rpc.CodeUnavailable, "")},
		{err: refusal(rpc.CodeUnknownMethod, "")},
		{err: refusal(rpc.CodeOverloaded, ""), refused: true},
		{err: refusal(rpc.CodeBadRequest, ""), refused: true},
		{err: refusal(rpc.CodeUnknownOutcome, ""), unknown: true},
		{err: refusal(rpc.CodeInternal, ""), unknown: true},
		{err: refusal(500, ""), unknown: true},
	} {
		s := hosts(t).Search()
		require.True(t, s.Choose())
		s.Failed(c.err)
		require.Equal(t, []bool{c.unknown, c.refused}, []bool{s.Unknown, s.Refused}, "%v", c.err)
		s.Failed(rpc.ErrNotSent)
		require.Equal(t, c.unknown, s.Unknown, "%v", c.err)
		if c.refused {
			require.False(t, s.Next(t.Context()))
			require.ErrorIs(t, s.Err(), rpc.ErrNotSent)
		}
	}
	patient := hosts(t)
	patient.Patient = true
	s := patient.Search()
	s.Failed(refusal(rpc.CodeOverloaded, ""))
	require.False(t, s.Refused)
}

func TestHintsAreFollowedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := hosts(t)
		start := g.Host.Clock.Now()
		since := func() time.Duration { return node.Since(g.Host.Clock, start) }
		s := g.Search()
		require.Equal(t, "ac", ask(t.Context(), &s, map[string][]error{"a": {redirectTo("c")}}))
		require.Zero(t, since())
		s = g.Search()
		require.Equal(t, "c", ask(t.Context(), &s, nil), "who led last is asked first")

		// Two hosts that take each other for the leader do not make a busy loop.
		toA, toC := redirectTo("a"), redirectTo("c")
		s = g.Search()
		require.Equal(t, "cacac", ask(t.Context(), &s, map[string][]error{"a": {toC, toC}, "c": {toA, toA}}))
		require.GreaterOrEqual(t, since(), pauseMin/2)

		// A host that names itself, and an address that is not trusted, are no hints.
		start = g.Host.Clock.Now()
		g.Trusts = func(address string) bool { return address != "x" }
		s = g.Search()
		require.Equal(t, "cbc",
			ask(t.Context(), &s, map[string][]error{"c": {toC}, "b": {redirectTo("x")}}))
		require.GreaterOrEqual(t, since(), pauseMin/2+pauseMin)
	})
}

// What one request learns of a host must not undo what another has learnt of the leader since.
func TestALateFailureLeavesTheLeader(t *testing.T) {
	g := hosts(t)
	late := g.Search()
	require.True(t, late.Choose())
	require.Equal(t, "a", late.Address)
	other := g.Search()
	require.Equal(t, "ab", ask(t.Context(), &other, map[string][]error{"a": {redirectTo("b")}}))
	late.Failed(rpc.ErrUnknown)
	next := g.Search()
	require.Equal(t, "b", ask(t.Context(), &next, nil))
}

func TestASearchEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refreshed := 0
		g := &Group{Host: nodetest.RealHost(t), Candidate: func(int) string { return "" }, Refresh: func(context.Context) {
			refreshed++
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s := g.Search()
		require.False(t, s.Next(ctx))
		require.ErrorIs(t, s.Err(), context.DeadlineExceeded)
		require.ErrorIs(t, s.Err(), errNoMembers)
		require.InDelta(t, 10, refreshed, 5, "pauses grow to a fifth of a second")
	})
}

// While no leader is known, one search looks for it often, and the others go on as soon as it has found one.
func TestOneSearchFindsTheLeaderForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := hosts(t)
		elected := time.Now().Add(600 * time.Millisecond)
		var attempts atomic.Int64
		var searches sync.WaitGroup
		for range 100 {
			searches.Go(func() {
				for s := g.Search(); s.Next(t.Context()); {
					attempts.Add(1)
					if time.Now().After(elected) && s.Address == "b" {
						s.Answered()
						return
					}
					s.Failed(refusal(rpc.CodeNotLeader, ""))
				}
			})
		}
		searches.Wait()
		require.Less(t, time.Since(elected), 4*pollPause)
		require.Less(t, attempts.Load(), int64(1200))
	})
}

// giveUp makes a request that no host answers, and that ends with ctx.
func giveUp(ctx context.Context, s Search) {
	for s.Next(ctx) {
		<-ctx.Done()
		s.Failed(fmt.Errorf("%w: %w", rpc.ErrUnknown, ctx.Err()))
	}
}

// ledByC returns a group whose leader is known, and is not the first candidate.
func ledByC(t *testing.T) *Group {
	g := hosts(t)
	s := g.Search()
	require.Equal(t, "ac", ask(t.Context(), &s, map[string][]error{"a": {redirectTo("c")}}))
	g.Refresh = func(context.Context) { t.Error("a request without a caller has refreshed the group") }
	return g
}

func TestACallerThatGivesUpIsNoFailureOfTheLeader(t *testing.T) {
	const short = unansweredMax / 5
	for name, test := range map[string]struct {
		after           time.Duration
		rounds, callers int
		waits, answers  bool
		next            string
	}{
		"before it was sent":              {rounds: 100, callers: 1, next: "c"},
		"once":                            {after: short, rounds: 1, callers: 1, next: "c"},
		"many at the same time":           {after: short, rounds: 1, callers: 100, next: "c"},
		"long polls":                      {after: time.Minute, rounds: 3, callers: 1, waits: true, next: "c"},
		"while others get answers":        {after: time.Minute, rounds: 3, callers: 1, answers: true, next: "c"},
		"after a long time":               {after: unansweredMax, rounds: 1, callers: 1, next: "a"},
		"again and again, with no answer": {after: short, rounds: 5, callers: 1, next: "a"},
	} {
		for _, how := range []string{"cancelled", "timed out"} {
			t.Run(how+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := ledByC(t)
					for range test.rounds {
						ctx, cancel := context.WithCancel(t.Context())
						if how == "cancelled" {
							time.AfterFunc(test.after, cancel)
						} else {
							defer cancel()
							ctx, cancel = context.WithTimeout(ctx, test.after)
						}
						s := g.Search()
						s.Waits = test.waits
						var wg sync.WaitGroup
						for range test.callers {
							wg.Go(func() { giveUp(ctx, s) })
						}
						if synctest.Wait(); test.answers {
							ask(t.Context(), &s, nil)
						}
						wg.Wait()
						cancel()
						time.Sleep(time.Minute) // time in which no caller waits does not count
					}
					s := g.Search()
					require.Equal(t, test.next, ask(t.Context(), &s, nil))
				})
			})
		}
	}
}

// lateContext has a deadline that has come, but does not know it yet.
type lateContext struct{ context.Context }

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

func TestOnlyAHintCountsAtTheDeadline(t *testing.T) {
	for next, err := range map[string]error{
		"c": fmt.Errorf("%w: %w", rpc.ErrUnknown, context.DeadlineExceeded), "b": redirectTo("b"),
	} {
		synctest.Test(t, func(t *testing.T) {
			g := ledByC(t)
			s := g.Search()
			require.True(t, s.Next(lateContext{t.Context()}))
			s.Failed(err)
			s = g.Search()
			require.Equal(t, next, ask(t.Context(), &s, nil))
		})
	}
}

func TestAnAttemptAtTheDeadlineDoesNotHideTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s, revoked := hosts(t).Search(), fmt.Errorf("%w: the key was revoked", rpc.ErrNotSent)
		require.True(t, s.Next(ctx))
		s.Failed(revoked)
		require.True(t, s.Next(ctx))
		<-ctx.Done()
		s.Failed(fmt.Errorf("%w: %w", rpc.ErrNotSent, ctx.Err()))
		require.False(t, s.Next(ctx))
		require.ErrorIs(t, s.Err(), revoked)
		require.ErrorIs(t, s.Err(), context.DeadlineExceeded)
	})
}
