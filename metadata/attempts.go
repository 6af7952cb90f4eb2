package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// newGroup returns a group of metadata hosts with no known leader. candidate returns whom to ask.
func (c *Client) newGroup(candidate func(attempt int) string) *leader.Group {
	return &leader.Group{
		Host: c.host, Patient: true, Candidate: candidate,
		// The hosts may know one another under addresses that clients cannot reach.
		Trusts: func(address string) bool { return slices.Contains(c.hosts(), address) },
	}
}

// inTurn returns a function that returns one address after the other. All requests share it. If each of them began with
// the same host, and that one was silent, none would have time for another.
func inTurn(hosts Hosts, first uint64) func(int) string {
	next := new(atomic.Uint64)
	next.Store(first)
	return func(int) string {
		addresses := hosts()
		return addresses[(next.Add(1)-1)%uint64(len(addresses))]
	}
}

// askAny sends a request to one host after the other until one answers. It begins with any of them: if all requests
// took turns, one that is made at regular intervals could meet the same silent host every time.
func (c *Client) askAny(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	group := c.newGroup(inTurn(c.hosts, c.host.Random.Uint64()%uint64(len(c.hosts()))))
	return c.ask(ctx, group, method, body, changes(method))
}

// levelPatience is how long a change waits for its level. That of a new cluster rises at once, and after an upgrade it
// takes minutes.
const levelPatience = 2 * time.Second

// ask sends a request to the leader of a group. changes says whether the request may change something.
func (c *Client) ask(ctx context.Context, group *leader.Group, method rpc.Method, body []byte,
	changes bool) ([]byte, error) {
	if _, has := ctx.Deadline(); !has {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		ctx = limited
	}
	search := group.Search()
	late := ""            // who has not answered in time
	var waiting time.Time // since when the change is refused for its level
	for search.Next(ctx) {
		bound := c.attemptFor
		if search.Address == late { // it may only be slow
			bound = min(bound*3/2, attemptTimeout)
		}
		answer, err := c.attempt(ctx, search.Address, method, body, bound)
		if errors.Is(err, context.DeadlineExceeded) {
			late = search.Address
		}
		if err == nil {
			search.Answered()
			return answer, nil
		}
		search.Failed(fmt.Errorf("%s: %w", search.Address, err))
		if needed := levelIn(err); needed != nil && !search.Unknown {
			if now := c.host.Clock.Now(); waiting.IsZero() {
				waiting = now
			} else if now.Sub(waiting) >= levelPatience {
				return nil, needed
			}
		}
	}
	outcome := ErrUnavailable
	switch {
	case search.Unknown && changes:
		outcome = ErrUnknownOutcome
	case search.Refused:
		outcome = ErrInvalidRequest
	}
	return nil, fmt.Errorf("%w: %w", outcome, search.Err())
}

func (c *Client) attempt(ctx context.Context, address string, method rpc.Method, body []byte,
	bound time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	return c.caller.Call(ctx, address, method, body)
}
