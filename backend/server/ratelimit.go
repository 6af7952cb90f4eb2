package server

import (
	"maps"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/meter"
)

// metersMax is how many meters a host keeps. When there are more, it forgets those that are idle, or all.
const metersMax = 20_000

// rateLimits count the commands for partitions that have a limit. They are in memory only, so a new leader begins with
// new ones. It is safe for concurrent use.
type rateLimits struct {
	mu    sync.Mutex // guards known
	known map[meterKey]*meter.Meter
}

// meterKey names a meter. Sends and receives have meters of their own, so that producers do not keep consumers from
// their work.
type meterKey struct {
	partition queue.PartitionID
	kind      queue.Kind
}

// allow reports whether a command with a limit may be executed now. It says yes if the command was sent before and
// may have been executed: its client must learn what became of it. It also says yes if this host does not lead,
// because another one counts then.
func (m *rateLimits) allow(request *backend.Execute, leads func() bool, now time.Time) bool {
	return request.Retry || !leads() || m.of(request, now).Allow(now, meter.Cost(len(request.Command)))
}

// recordResult takes the result of a command with a limit into account.
func (m *rateLimits) recordResult(request *backend.Execute, result *queue.Result, now time.Time) {
	if result.Code.Rejected() {
		m.refund(request, now)
	} else if len(result.Messages) > 0 {
		m.charge(request, result.Messages, now)
	}
}

// refund undoes allow for a command that the state machine has refused. Its sender tells the partition the queue's
// settings, or loads them, and sends the command again.
func (m *rateLimits) refund(request *backend.Execute, now time.Time) {
	m.of(request, now).Return(now, meter.Cost(len(request.Command)))
}

// charge counts the size of the messages that a receive has taken. It was not known before.
func (m *rateLimits) charge(request *backend.Execute, taken []queue.Message, now time.Time) {
	size := 0
	for i := range taken {
		size += len(taken[i].Body)
	}
	m.of(request, now).Charge(now, meter.Cost(size)-1)
}

func (m *rateLimits) of(request *backend.Execute, now time.Time) *meter.Meter {
	key := meterKey{request.Limit.Partition, request.Kind}
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.known[key]; known != nil {
		known.SetRate(now, request.Limit.PerSecond)
		return known
	}
	if len(m.known) >= metersMax {
		maps.DeleteFunc(m.known, func(_ meterKey, other *meter.Meter) bool { return other.Idle(now) })
	}
	if len(m.known) >= metersMax || m.known == nil {
		m.known = make(map[meterKey]*meter.Meter)
	}
	fresh := meter.New(request.Limit.PerSecond)
	m.known[key] = fresh
	return fresh
}
