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

// This file gets one request to a metadata host that can serve it. A leader.Group remembers which host of a Raft group
// responded last. For each request, a leader.Search chooses the next host to try: it follows hints about the leader,
// and backs off between attempts.

// newGroup returns a group of metadata hosts with no known leader. candidate returns the address to try while the
// leader is unknown.
func (c *Client) newGroup(candidate func(attempt int) string) *leader.Group {
	return &leader.Group{
		Host:      c.host,
		Patient:   true, // retry if a host is overloaded
		Candidate: candidate,
		// Follow only hints to configured addresses. The hosts may know one another under addresses that clients cannot
		// reach.
		Trusts: func(address string) bool { return slices.Contains(c.hosts(), address) },
	}
}

// roundRobin returns a function that cycles through the addresses, starting at firstIndex. All requests that use this
// function share one position in the cycle. Otherwise every request would begin with the same host. If that host hung,
// no request would have time left for another host.
func roundRobin(hosts Hosts, firstIndex uint64) func(int) string {
	next := new(atomic.Uint64)
	next.Store(firstIndex)
	return func(int) string {
		addresses := hosts()
		if len(addresses) == 0 {
			return "" // the caller is itself a metadata host, and its last peer was removed
		}
		position := next.Add(1) - 1 // the value before the increment
		return addresses[position%uint64(len(addresses))]
	}
}

// callAny tries the hosts in turn until one responds. Each call has its own cycle, which begins with a random host.
// With a shared cycle, a periodic request could fall into step with other requests, and begin with the same
// unresponsive host every time.
func (c *Client) callAny(ctx context.Context, method rpc.Method, body []byte) ([]byte, error) {
	first := c.host.Random.Uint64() % uint64(max(1, len(c.hosts())))
	group := c.newGroup(roundRobin(c.hosts, first))
	return c.callGroup(ctx, group, method, body, isWrite(method))
}

// levelWaitMax is how long a write is retried while the cluster's feature level (the protocol version on which all
// hosts agree) is too low for it. A new cluster raises its level at once, but after an upgrade that takes minutes.
const levelWaitMax = 2 * time.Second

// callGroup sends a request to the leader of a group, and retries until it gets a response or ctx ends. write is true
// if the request changes the catalog. Only a write can fail with ErrUnknownOutcome.
func (c *Client) callGroup(ctx context.Context, group *leader.Group, method rpc.Method, body []byte,
	write bool) ([]byte, error) {
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		ctx = limited
	}
	search := group.Search()
	attempt := func(ctx context.Context, address string) ([]byte, error) {
		return c.attempt(ctx, address, method, body)
	}
	if c.hedges { // this client tries a second host while a slow attempt is still in flight
		hedged, cancel := context.WithCancel(ctx)
		defer cancel() // ends the calls that are still in flight
		ctx = hedged
		attempt = hedge(c.host, attempt, &search)
	}

	var firstLevelErrorAt time.Time
	for search.Next(ctx) {
		response, err := attempt(ctx, search.Address)
		if err == nil {
			search.Answered()
			return response, nil
		}
		search.Failed(fmt.Errorf("%s: %w", search.Address, err))

		// If the cluster's level is still too low after levelWaitMax, give up with a LevelError. That error guarantees that
		// nothing was changed. So it is not returned if an earlier attempt may have been executed (search.Unknown).
		if needed := NeededLevel(err); needed != 0 && !search.Unknown {
			now := c.host.Clock.Now()
			if firstLevelErrorAt.IsZero() {
				firstLevelErrorAt = now
			} else if now.Sub(firstLevelErrorAt) >= levelWaitMax {
				return nil, &LevelError{Level: needed}
			}
		}
	}

	outcome := ErrUnavailable
	switch {
	case search.Unknown && write:
		outcome = ErrUnknownOutcome
	case search.Refused: // a host has rejected the request, and a retry would be pointless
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

// hedge wraps the function attempt for hedged requests. The returned function reports a timeout after only hedgeDelay,
// which is much shorter than the timeout of the call, so that the search tries another host. But the slow host may be
// the leader, so its call continues in the background:
//   - If the search returns to that host, it waits for the same call, and sends no second one.
//   - If that call succeeds during an attempt at another host, its response is returned, and search.Address is set to
//     the host that has responded.
func hedge(host node.Host, attempt attemptFunc, search *leader.Search) attemptFunc {
	type outcome struct {
		address  string
		response []byte
		err      error
	}
	inFlight := map[string]bool{} // by address
	outcomes := make(chan outcome)
	return func(ctx context.Context, address string) ([]byte, error) {
		if !inFlight[address] {
			started := host.Tasks.Go("forward a request", func(context.Context) {
				response, err := attempt(ctx, address)
				select {
				case outcomes <- outcome{address, response, err}:
				case <-ctx.Done():
				}
			})
			if !started { // this process is shutting down, and starts no more goroutines
				return attempt(ctx, address)
			}
			inFlight[address] = true
		}

		timer := host.Clock.NewTimer(hedgeDelay)
		defer timer.Stop()
		for {
			select {
			case o := <-outcomes:
				delete(inFlight, o.address)
				if o.err == nil || o.address == address { // the failure of an earlier attempt is ignored
					search.Address = o.address
					return o.response, o.err
				}
			case <-timer.C():
				return nil, context.DeadlineExceeded
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
}
