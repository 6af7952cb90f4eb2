package rpc

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

// A host may be healthy, and unreachable only for this client. When a connection has failed and calls want its address,
// a task tests the direct way and a detour in turn. Calls take the detour only while it is known to work, so a dead
// host fails them as quickly as without it.

// MethodEcho returns its request. It tests a connection.
const MethodEcho Method = 103

const (
	// echoBytes is more than a jumbo frame, because a wrong MTU spares small packets.
	echoBytes = 10 << 10
	// detourTimeout bounds a test, and the dial of a detour. detourPause lies between two rounds of tests.
	detourTimeout, detourPause = 2 * time.Second, time.Second
	// directRounds is how often in a row the direct way must work before calls return to it.
	directRounds = 10
	// detourIdle is how long a detour stays without new calls. It is longer than a long poll.
	detourIdle = 30 * time.Second
)

// Detour is a second way to the hosts that a Client calls.
type Detour struct {
	// Network dials an address through another host.
	Network node.Network
	// Carries reports whether calls of a method may take the detour.
	Carries func(Method) bool
	// Taken is called every few seconds while only the detour reaches an address. cause is the error of the direct way.
	Taken func(address string, cause error)
}

// ServeEcho makes a server answer MethodEcho.
func ServeEcho(s *Server) {
	s.HandleInline(MethodEcho, func(c *Call) { c.Reply(c.Body()[:min(len(c.Body()), echoBytes)]) })
}

// SetDetour gives the client a second way. It must be called before the first call.
func (c *Client) SetDetour(way Detour) {
	host, config := c.host, c.config
	host.Network, host.Problems = way.Network, nil
	config.DialTimeout, config.IdleTimeout = detourTimeout, detourIdle
	c.detour = &detour{Detour: way, direct: c, client: NewClient(host, config), tests: map[string]*wayTest{}}
}

type detour struct {
	Detour
	direct, client *Client

	mu    sync.Mutex          // guards tests
	tests map[string]*wayTest // by address
}

// wayTest is shared by the calls to an address and the task that tests its ways.
type wayTest struct {
	wanted atomic.Bool // a call has come since the latest round
	taken  atomic.Bool // calls take the detour
}

// takes reports whether a call takes the detour. d may be nil.
func (d *detour) takes(address string, m Method) bool {
	if d == nil || !d.direct.isSuspect(address) || !d.Carries(m) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	test := d.tests[address]
	if test == nil {
		test = new(wayTest)
		d.tests[address] = test
		d.direct.tasks.Go("rpc test ways", func(ctx context.Context) {
			d.testWays(ctx, address, test)
			d.mu.Lock()
			defer d.mu.Unlock()
			delete(d.tests, address)
		})
	}
	test.wanted.Store(true)
	return test.taken.Load()
}

// testWays returns when the direct way works, or no calls want the address.
func (d *detour) testWays(ctx context.Context, address string, test *wayTest) {
	clock := d.direct.host.Clock
	for worked, wantedAt := 0, clock.Now(); ; {
		fresh := d.direct.Separate() // a lost echo must not block the connection that other calls share
		cause := echo(ctx, fresh, address)
		fresh.Close()
		if worked++; cause != nil {
			worked = 0
		}
		taken := (cause != nil || test.taken.Load() && worked < directRounds) && echo(ctx, d.client, address) == nil
		// In its first round the detour may have worked only because the host has just started.
		if test.taken.Swap(taken) && taken && cause != nil {
			d.Taken(address, cause)
		}
		if cause == nil && !taken {
			d.direct.trust(address)
			return
		}
		if node.Wait(ctx, clock, detourPause) != nil {
			return
		}
		if test.wanted.Swap(false) {
			wantedAt = clock.Now()
		} else if !taken || node.Since(clock, wantedAt) > detourIdle {
			return
		}
	}
}

// echo returns nil if a host answers, if only with a refusal.
func echo(ctx context.Context, c *Client, address string) error {
	_, err := c.CallWithin(ctx, detourTimeout, address, MethodEcho, make([]byte, echoBytes))
	if refusal := (*RemoteError)(nil); errors.As(err, &refusal) {
		return nil
	}
	return err
}

func (c *Client) isSuspect(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[address]
	return p != nil && p.suspect
}

func (c *Client) trust(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[address]; p != nil {
		p.suspect = false
	}
}
