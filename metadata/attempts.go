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

// newGroup returns a group of metadata hosts with no known leader. candidate returns the next address to try.
func (c *Client) newGroup(candidate func(attempt int) string) *leader.Group {
	return &leader.Group{
		Host: c.host, Patient: true, Candidate: candidate,
		// The hosts may know one another under addresses that clients cannot reach.
		Trusts: func(address string) bool { return slices.Contains(c.hosts(), address) },
	}
}

// roundRobin returns a function that cycles through the addresses. All requests share the position. If every request
// began with the same host, and this host hung, no request would have time left for another host.
func roundRobin(hosts Hosts, first uint64) func(int) string {
	next := new(atomic.Uint64)
	next.Store(first)
	return func(int) string {
		addresses := hosts()
		return addresses[(next.Add(1)-1)%uint64(len(addresses))]
	}
}

// callAny tries the hosts in turn until one responds. It begins with a random host: with a shared position, a periodic
// request could hit the same unresponsive host every time.
func (c *Client) callAny(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	group := c.newGroup(roundRobin(c.hosts, c.host.Random.Uint64()%uint64(len(c.hosts()))))
	return c.callGroup(ctx, group, method, body, changes(method))
}

// levelWaitMax is how long a write waits for the feature level that it needs. The level of a new cluster rises at
// once, but after an upgrade the rise takes minutes.
const levelWaitMax = 2 * time.Second

// callGroup sends a request to the leader of a group. changes is true if the request is a write.
func (c *Client) callGroup(ctx context.Context, group *leader.Group, method rpc.Method, body []byte,
	changes bool) ([]byte, error) {
	if _, has := ctx.Deadline(); !has {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		ctx = limited
	}
	search := group.Search()
	late := ""            // the last host that timed out
	var waiting time.Time // the first rejection because of the level
	for search.Next(ctx) {
		bound := min(max(c.attemptTimeout, 3*time.Duration(group.Slowest.Load())), attemptTimeout)
		if search.Address == late { // the host may be slow rather than down
			bound = min(bound*3/2, attemptTimeout)
		}
		began := c.host.Clock.Now()
		answer, err := c.attempt(ctx, search.Address, method, body, bound)
		timedOut := errors.Is(err, context.DeadlineExceeded)
		if err == nil || timedOut && search.Address == late {
			group.Slowest.Store(max(int64(c.host.Clock.Now().Sub(began)), group.Slowest.Load()/8*7))
		}
		if timedOut {
			late = search.Address
		}
		if err == nil {
			search.Answered()
			return answer, nil
		}
		search.Failed(fmt.Errorf("%s: %w", search.Address, err))
		if needed := parseLevelError(err); needed != nil && !search.Unknown {
			if now := c.host.Clock.Now(); waiting.IsZero() {
				waiting = now
			} else if now.Sub(waiting) >= levelWaitMax {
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
