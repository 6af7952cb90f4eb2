package rpc

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
)

// This file routes calls around a partial network partition, in which a host is healthy but unreachable for this
// client. The alternative route, called the detour, leads through another host.
//
// When a connection has failed, its address becomes suspect. The next call to it starts a goroutine that probes the
// direct route and the detour in rounds. Calls take the detour only while it is known to work. So calls to a dead host
// fail as quickly as they would without a detour.

// MethodEcho responds with the body of its request. Clients call it to probe a route.
const MethodEcho Method = 103

const (
	// echoBytes is the size of a probe. It exceeds an Ethernet jumbo frame, because a path with a wrong MTU drops only
	// large packets.
	echoBytes = 10 << 10
	// detourTimeout bounds one probe, and the dial of a detour.
	detourTimeout = 2 * time.Second
	// detourPause is the pause between two rounds of probes.
	detourPause = time.Second
	// directRounds is how many consecutive probes of the direct route must succeed before calls return to it.
	directRounds = 10
	// detourIdle is how long a detour is kept without new calls. It is longer than a long poll.
	detourIdle = 30 * time.Second
)

// Detour describes an alternative route to the hosts that a Client calls. All fields must be set.
type Detour struct {
	// Network dials an address through another host.
	Network node.Network
	// Carries reports whether calls of a method may take the detour.
	Carries func(Method) bool
	// Taken is called every few seconds while an address is reachable only over the detour. cause is the error of the
	// direct route.
	Taken func(address string, cause error)
}

// ServeEcho registers the handler of MethodEcho on s.
func ServeEcho(s *Server) {
	s.HandleInline(MethodEcho, func(c *Call) { c.Reply(c.Body()[:min(len(c.Body()), echoBytes)]) })
}

// SetDetour gives the client an alternative route. It must be called before the client's first call.
func (c *Client) SetDetour(route Detour) {
	host := c.host
	host.Network = route.Network
	host.Problems = nil // only the direct client reports warnings to operators
	config := c.config
	config.DialTimeout = detourTimeout
	config.IdleTimeout = detourIdle
	c.detour = &detour{Detour: route, direct: c, indirect: NewClient(host, config), probes: map[string]*routeProbe{}}
}

// detour decides for each address whether calls take the alternative route.
type detour struct {
	Detour
	direct   *Client // the client that has this detour
	indirect *Client // a second client, which dials through Detour.Network

	mu     sync.Mutex             // guards probes
	probes map[string]*routeProbe // by address
}

// routeProbe is the state that the calls to one address share with the goroutine that probes its routes.
type routeProbe struct {
	hasNewCalls atomic.Bool // there has been a call since the latest round of probes
	useDetour   atomic.Bool
}

// shouldTake reports whether a call of m to address takes the detour. If the address is suspect, it starts the probing,
// unless that is already running. d may be nil.
func (d *detour) shouldTake(address string, m Method) bool {
	if d == nil || !d.direct.isSuspect(address) || !d.Carries(m) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	probe := d.probes[address]
	if probe == nil {
		probe = new(routeProbe)
		d.probes[address] = probe
		d.direct.tasks.Go("rpc test ways", func(ctx context.Context) {
			d.probeRoutes(ctx, address, probe)
			d.mu.Lock()
			defer d.mu.Unlock()
			delete(d.probes, address)
		})
	}
	probe.hasNewCalls.Store(true)
	return probe.useDetour.Load()
}

// probeRoutes probes both routes to address in rounds, and keeps probe.useDetour up to date. It returns when calls can
// use the direct route again, or when there are no more calls to the address.
func (d *detour) probeRoutes(ctx context.Context, address string, probe *routeProbe) {
	clock := d.direct.host.Clock
	directSuccesses := 0 // consecutive
	lastCallAt := clock.Now()
	for {
		directErr := d.probeDirect(ctx, address)
		if directErr == nil {
			directSuccesses++
		} else {
			directSuccesses = 0
		}

		// Once calls take the detour, they stay on it until the direct route has proved stable.
		directIsUnproven := probe.useDetour.Load() && directSuccesses < directRounds
		useDetour := false
		if directErr != nil || directIsUnproven {
			useDetour = echo(ctx, d.indirect, address) == nil
		}
		usedDetour := probe.useDetour.Swap(useDetour)
		// Report the detour (the callback Detour.Taken) only from its second round on. The first round proves little: the
		// host may have been down during the direct probe, and have started before the probe of the detour.
		staysOnDetour := usedDetour && useDetour
		if staysOnDetour && directErr != nil {
			d.Taken(address, directErr)
		}
		if directErr == nil && !useDetour {
			d.direct.clearSuspect(address)
			return
		}

		if node.Wait(ctx, clock, detourPause) != nil {
			return
		}
		// Without a new call, stop probing: at once if the detour is not in use, and otherwise after detourIdle.
		if probe.hasNewCalls.Swap(false) {
			lastCallAt = clock.Now()
		} else if !useDetour || node.Since(clock, lastCallAt) > detourIdle {
			return
		}
	}
}

// probeDirect probes the direct route. It uses a new connection, so that lost packets of the probe do not block the
// connection that calls share.
func (d *detour) probeDirect(ctx context.Context, address string) error {
	client := d.direct.Separate()
	defer client.Close()
	return echo(ctx, client, address)
}

// echo sends one probe. It returns nil if the host responds, even with an error.
func echo(ctx context.Context, c *Client, address string) error {
	_, err := c.CallWithin(ctx, detourTimeout, address, MethodEcho, make([]byte, echoBytes))
	if _, ok := errors.AsType[*RemoteError](err); ok {
		return nil
	}
	return err
}

// isSuspect reports whether a connection to address has failed since the direct route was last found to work.
func (c *Client) isSuspect(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[address]
	return p != nil && p.suspect
}

// clearSuspect records that the direct route to address works.
func (c *Client) clearSuspect(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[address]; p != nil {
		p.suspect = false
	}
}
