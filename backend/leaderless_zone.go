package backend

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// Any host of a slot serves a leaderless queue, so a frontend prefers a local host: one in its own zone (data center).
// That saves a round trip between zones.
//
// A send tries the local host first. If that host does not execute it, the send goes to the host that hostFinder has
// cached, as all other commands do.
//
// A receive makes the local host the cached one. Long polls and deletes thus follow the receives. But the local host
// may be partitioned from the hosts that have messages. So after an empty receive, the client still tries the next host
// in turn, once per switchHostInterval. Such a visit ends with its first empty receive, or after that interval.

// avoidInterval is the time from the failure of a local host to its first probe, and between further probes.
const avoidInterval = 5 * time.Second

// Zones knows the zones of the backend hosts. metadata.Cache implements it.
type Zones interface {
	// SlotMembersIn returns the addresses of those hosts of a slot that are in a zone.
	SlotMembersIn(slot uint16, zone string) []string
}

// localHosts chooses among the hosts in the client's zone.
type localHosts struct {
	client *Client
	zone   string // "" if the client prefers no zone
	zones  Zones
	offset uint64 // random, so that the clients of a zone spread over its hosts

	mu sync.Mutex // guards the fields below
	// probeAt has the addresses of the hosts that have failed, each with the time from which it may be probed.
	probeAt map[string]time.Time
	// visitEnds has for each slot the time until which receives may use a host in another zone.
	visitEnds map[uint16]time.Time
}

func newLocalHosts(c *Client) *localHosts {
	return &localHosts{client: c, probeAt: map[string]time.Time{}, visitEnds: map[uint16]time.Time{}}
}

// PreferZone makes the client use a host in the given zone for leaderless queues, if their slot has one. An empty
// zone has no effect. It must be called before the first command.
func (c *Client) PreferZone(zone string, zones Zones) {
	if zone == "" {
		return
	}
	local := c.leaderless.local
	local.zone = zone
	local.zones = zones
	local.offset = c.host.Random.Uint64()
}

// sendLocally tries a send on a host in the client's zone. If it returns neither a result nor an error, the send was
// not executed, and another host may get it.
func (l *leaderlessClient) sendLocally(ctx context.Context, call Call, slot uint16,
	command *queue.Command) (*queue.Result, error) {
	address := l.local.choose(slot)
	if address == "" {
		return nil, nil
	}
	response, err := l.attempt(ctx, address, leaderlessMethod(call, command), call.encode(slot, command))
	if err == nil {
		result, err := decodeResult(slot, response)
		if err == nil && result.Code == queue.NeedSettings {
			// The caller would send the settings to the cached host, and a partition could keep them from this host.
			return nil, nil
		}
		return result, err
	}

	l.local.recordFailure(ctx, address, err)
	mayBeExecuted := leader.MayBeExecuted(err)
	// Another host would store the message again, or would double the rate limit.
	if mayBeExecuted || isThrottled(err) {
		return nil, outcomeError(slot, mayBeExecuted, err)
	}
	return nil, nil
}

// returnToZone makes a local host the cached host of a slot, if there is a healthy one.
func (l *leaderlessClient) returnToZone(slot uint16) {
	if address := l.local.choose(slot); address != "" {
		l.finder(slot).Remember(address)
	}
}

// choose returns the address of a healthy host of a slot in the client's zone. It returns "" if there is none, or if
// the whole slot is in the zone, so that no host is nearer than another.
func (h *localHosts) choose(slot uint16) string {
	if h.zone == "" {
		return ""
	}
	local := h.zones.SlotMembersIn(slot, h.zone)
	if len(local) == 0 || len(local) >= len(h.client.topology.SlotMembers(slot)) {
		return ""
	}
	first := (h.offset + uint64(slot)) % uint64(len(local))
	for _, address := range slices.Concat(local[first:], local[:first]) {
		avoided, probeIsDue := h.check(address)
		if !avoided {
			return address
		}
		if probeIsDue {
			h.probe(address)
		}
	}
	return ""
}

// check reports whether a host is avoided, and whether the caller must probe it now.
func (h *localHosts) check(address string) (avoided, probeIsDue bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	probeAt, avoided := h.probeAt[address]
	if !avoided {
		return false, false
	}
	now := h.client.host.Clock.Now()
	if now.Before(probeAt) {
		return true, false
	}
	h.probeAt[address] = now.Add(avoidInterval)
	return true, true
}

// recordFailure makes the client avoid a host at which a command has failed, until the host responds to a probe.
func (h *localHosts) recordFailure(ctx context.Context, address string, err error) {
	concernsQueue := IsOverloaded(err) || isThrottled(err) // the host may still serve other queues
	if concernsQueue || errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.probeAt[address] = h.client.host.Clock.Now().Add(avoidInterval)
}

// probe checks in the background whether a host responds again. A send cannot serve as the probe, because its producer
// would get an unknown outcome if the host is still down.
func (h *localHosts) probe(address string) {
	h.client.probeHost(h.client.host.Tasks.Context(), address, func(_ []byte, err error) {
		responded := err == nil || errors.As(err, new(*rpc.RemoteError))
		if !responded {
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.probeAt, address)
	})
}

func (h *localHosts) beginVisit(slot uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.visitEnds[slot] = h.client.host.Clock.Now().Add(switchHostInterval)
}

func (h *localHosts) isVisiting(slot uint16) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.client.host.Clock.Now().Before(h.visitEnds[slot])
}

func (h *localHosts) endVisit(slot uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.visitEnds, slot)
}
