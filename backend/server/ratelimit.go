package server

import (
	"maps"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/meter"
)

// A queue can have a rate limit. The frontend divides it among the queue's partitions, and attaches a partition's part
// to each command. The slot's leader sees all commands of the partition, so it enforces the limit with a leaky bucket
// (a meter.Meter).

// metersMax limits the number of meters on a host. At the limit, the host evicts its idle meters. If none is idle, it
// evicts all of them.
const metersMax = 20_000

// rateLimits has the meters of the partitions that have a rate limit. They are in memory only, so a new leader starts
// with fresh ones. It is safe for concurrent use.
type rateLimits struct {
	mu     sync.Mutex // guards meters
	meters map[meterKey]*meter.Meter
}

// meterKey identifies a meter. Sends and receives have separate meters, so that producers cannot starve consumers.
type meterKey struct {
	partition queue.PartitionID
	kind      queue.Kind
}

// allow reports whether a rate-limited command may be executed now, and counts it if so. A retry is always allowed,
// because the first attempt may have been executed, and the client must learn its outcome. A follower allows
// everything, because it only redirects the client to the leader.
func (m *rateLimits) allow(request *backend.Execute, isLeader func() bool, now time.Time) bool {
	if request.Retry || !isLeader() {
		return true
	}
	return m.meterFor(request, now).Allow(now, meter.Cost(len(request.Command)))
}

// recordResult adjusts the meter for the result of a rate-limited command.
func (m *rateLimits) recordResult(request *backend.Execute, result *queue.Result, now time.Time) {
	if result.Code.Rejected() {
		m.refund(request, now)
	} else if len(result.Messages) > 0 {
		m.charge(request, result.Messages, now)
	} else if request.Kind == queue.KindSend {
		m.chargeExpanded(request, now)
	}
}

// chargeExpanded counts the bytes of a send that compression has saved, which allow could not know.
func (m *rateLimits) chargeExpanded(request *backend.Execute, now time.Time) {
	command, err := request.Decode()
	if err != nil {
		return // the state machine has stored nothing
	}
	size := 0
	for i := range command.Sends {
		size += command.Sends[i].CountedSize()
	}
	if uncounted := meter.Cost(size) - meter.Cost(len(request.Command)); uncounted > 0 {
		m.meterFor(request, now).Charge(now, uncounted)
	}
}

// refund takes back what allow has counted, for example because the state machine has rejected the command. The client
// retries a rejected command, and the retry is counted again.
func (m *rateLimits) refund(request *backend.Execute, now time.Time) {
	m.meterFor(request, now).Return(now, meter.Cost(len(request.Command)))
}

// charge counts the size of the messages that a receive has returned, which allow could not know.
func (m *rateLimits) charge(request *backend.Execute, messages []queue.Message, now time.Time) {
	size := 0
	for i := range messages {
		size += max(len(messages[i].Body), int(messages[i].SizeBytes)) // the body may be compressed, or still on disk
	}
	// The cost is one unit for the request, plus one for each 64 KiB. allow has already counted the unit for the request.
	m.meterFor(request, now).Charge(now, meter.Cost(size)-1)
}

// meterFor returns the meter for a request, set to the request's rate. It creates the meter if needed.
func (m *rateLimits) meterFor(request *backend.Execute, now time.Time) *meter.Meter {
	key := meterKey{request.Limit.Partition, request.Kind}
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.meters[key]; known != nil {
		known.SetRate(now, request.Limit.PerSecond)
		return known
	}
	if len(m.meters) >= metersMax {
		maps.DeleteFunc(m.meters, func(_ meterKey, other *meter.Meter) bool { return other.Idle(now) })
	}
	if len(m.meters) >= metersMax || m.meters == nil {
		m.meters = make(map[meterKey]*meter.Meter)
	}
	fresh := meter.New(request.Limit.PerSecond)
	m.meters[key] = fresh
	return fresh
}
