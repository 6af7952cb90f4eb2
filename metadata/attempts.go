package metadata

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/node"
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
		if len(addresses) == 0 { // a metadata host asks the others, and the last one was removed meanwhile
			return ""
		}
		return addresses[(next.Add(1)-1)%uint64(len(addresses))]
	}
}

// callAny tries the hosts in turn until one responds. It begins with a random host: with a shared position, a periodic
// request could hit the same unresponsive host every time.
func (c *Client) callAny(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	group := c.newGroup(roundRobin(c.hosts, c.host.Random.Uint64()%uint64(max(1, len(c.hosts())))))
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
	attempt := func(ctx context.Context, address string) ([]byte, error) {
		return c.attempt(ctx, address, method, body)
	}
	if c.forwards {
		hedged, cancel := context.WithCancel(ctx)
		defer cancel()
		ctx, attempt = hedged, hedge(c.host, attempt, &search)
	}
	var waiting time.Time // the first rejection because of the level
	for search.Next(ctx) {
		answer, err := attempt(ctx, search.Address)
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

func (c *Client) attempt(ctx context.Context, address string, method rpc.Method, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return c.caller.Call(ctx, address, method, body)
}

type attemptFunc = func(ctx context.Context, address string) ([]byte, error)

// hedge returns attempts that fail after hedgeDelay, so that the search asks another host. The silent host may be a
// slow leader, so its call goes on: it gets no second call meanwhile, and its answer ends any later attempt.
func hedge(host node.Host, attempt attemptFunc, search *leader.Search) attemptFunc {
	type outcome struct {
		address string
		answer  []byte
		err     error
	}
	running, outcomes := map[string]bool{}, make(chan outcome)
	return func(ctx context.Context, address string) ([]byte, error) {
		running[address] = running[address] || host.Tasks.Go("forward a request", func(context.Context) {
			answer, err := attempt(ctx, address)
			select {
			case outcomes <- outcome{address, answer, err}:
			case <-ctx.Done():
			}
		})
		if !running[address] { // the host stops
			return attempt(ctx, address)
		}
		timer := host.Clock.NewTimer(hedgeDelay)
		defer timer.Stop()
		for {
			select {
			case o := <-outcomes:
				if delete(running, o.address); o.err == nil || o.address == address {
					search.Address = o.address
					return o.answer, o.err
				}
			case <-timer.C():
				return nil, context.DeadlineExceeded
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
}
