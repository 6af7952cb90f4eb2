package metadata

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/msgpack"
)

const (
	// HeartbeatInterval is how often a backend host sends its heartbeat to every metadata host.
	HeartbeatInterval = 500 * time.Millisecond
	// pendingInterval is the pause between heartbeats while this host is being registered.
	pendingInterval = 50 * time.Millisecond
)

// Registrar sends a backend host's heartbeats to every metadata host twice a second, and passes the topology in the
// responses to its callbacks.
//
// Invariants: onTopology sees strictly increasing versions, and no callback runs before the host is accepted or after
// it is refused.
type Registrar struct {
	host       node.Host
	caller     Caller
	hosts      Hosts
	info       func() HeartbeatInfo
	onTopology func(Topology)
	onAnswer   func(*Topology)

	mu       sync.Mutex // guards the fields below; held while onTopology runs, so that calls come one at a time
	version  uint64     // of the topology that was passed on last
	accepted bool
	refused  error
}

// NewRegistrar returns a Registrar that sends the result of info to the metadata hosts. info may be
// called concurrently.
//
// onTopology is called with every topology that has a higher version than the one before and has assigned slots.
// Members and addresses of slots may have changed. The calls come one at a time, and only after the host was
// accepted. Heartbeats wait for onTopology, so it should start long work elsewhere.
//
// onAnswer is called in the same way, but with the topology of every answer, and first. Latest and Level change without
// a new version.
func NewRegistrar(host node.Host, caller Caller, hosts Hosts, info func() HeartbeatInfo,
	onTopology func(Topology), onAnswer func(*Topology)) *Registrar {
	return &Registrar{
		host: host.With("part", "registrar"), caller: caller, hosts: hosts, info: info, onTopology: onTopology,
		onAnswer: onAnswer,
	}
}

// Run sends heartbeats until ctx ends, and then returns nil. If a metadata host refuses this host, Run returns an
// ErrRefused that says why. The host must not serve then.
func (r *Registrar) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks := r.host.Tasks.Group()
	defer tasks.Stop()
	info := func() msgpack.Record {
		info := r.info()
		info.Accepted = r.Accepted()
		return &info
	}
	startHeartbeats(heartbeat{
		host: r.host, tasks: tasks, caller: r.caller, hosts: r.hosts, method: MethodHeartbeat,
		interval: HeartbeatInterval, info: info,
	}, func(address string, answer *HeartbeatResponse, err error) time.Duration {
		switch {
		case err != nil:
		case !r.handleResponse(address, answer):
			cancel()
		case answer.Registration == RegistrationPending:
			return pendingInterval // the host waits for its registration, which takes only a moment
		}
		return 0
	})
	select {
	case <-ctx.Done():
	case <-tasks.Context().Done():
	}
	tasks.Stop()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}

// handleResponse processes a response. It returns false if the host is refused.
func (r *Registrar) handleResponse(address string, answer *HeartbeatResponse) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refused != nil { // a refusal is final, whatever other metadata hosts respond
		return false
	}
	switch answer.Registration {
	case RegistrationRefused:
		r.refused = fmt.Errorf("%w: %s: %s", ErrRefused, address, answer.Message)
		return false
	case RegistrationOutdated:
		r.refused = fmt.Errorf("%w: %s: %s", ErrOutdated, address, answer.Message)
		return false
	case RegistrationAccepted:
		if !r.accepted {
			r.accepted = true
			r.host.Log.Info("the metadata service has accepted this host", "address", address)
		}
		r.onAnswer(&answer.Topology)
		if len(answer.Topology.Slots) > 0 && answer.Topology.Version > r.version {
			r.version = answer.Topology.Version
			r.onTopology(answer.Topology)
		}
	}
	return true
}

// Accepted reports whether a metadata host has said that this host is registered.
func (r *Registrar) Accepted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.accepted
}
