package bulkhead

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/metrics"
)

// This file admits the calls of a frontend to slots. A slot is a Raft group that stores partitions of many queues. Each
// slot has its own limits, so an unresponsive slot delays only its own calls. A call must pass four checks, in this
// order: the slot's circuit breaker (breaker.go), a limit on the slot's pending requests, a window that limits the
// bytes of large calls (window.go), and a semaphore with an adaptive number of permits (adaptivelimit.go).

const (
	// slotPermitsMax is how many commands a frontend may have in flight to one fast slot. It is meant to exceed the number
	// of the frontend's clients, because a command that waits for a permit misses the batch of the slot's next Raft entry.
	slotPermitsMax = 4096
	// slotAcquireTimeout bounds the wait for a permit, and also the wait for a window before that. Together with
	// TurnWaitMax and callTimeout, these waits stay below 30 s, which is the shortest timeout among the AWS SDKs.
	slotAcquireTimeout = 2 * time.Second
	// If a client cancels a call after more than lateCancelAfter, the slot counts as too slow, and gets fewer permits.
	// Earlier cancellations have other causes.
	lateCancelAfter = 200 * time.Millisecond
	// callTimeout bounds one call to a slot. The request of a long poll has a much later deadline, and must not hold a
	// permit that long.
	callTimeout = 5 * time.Second
	// A slot that has responded within responsiveWindow may use a larger share of the frontend's capacity.
	responsiveWindow = 250 * time.Millisecond
)

// Leaders knows the address of the host that leads a slot. *metadata.Cache implements it.
type Leaders interface {
	SlotLeader(slot uint16) (address string, ok bool)
}

// Slots wraps the client of the backend hosts, and applies each slot's limits to its calls. Its methods may be called
// concurrently.
type Slots struct {
	partitions.Backend // Wait is not wrapped: a waiting long poll needs no permit

	host         node.Host
	leaders      Leaders
	freeCapacity func() int // see SetCapacityFunc; nil means no limit

	mu    sync.Mutex // guards slots
	slots map[uint16]*slotLimits
}

var _ partitions.Backend = (*Slots)(nil)

// NewSlots returns a Slots that passes admitted calls to next. leaders is used to reset a slot's circuit breaker when
// the slot gets a new leader.
func NewSlots(host node.Host, next partitions.Backend, leaders Leaders) *Slots {
	return &Slots{Backend: next, host: host, leaders: leaders, slots: make(map[uint16]*slotLimits)}
}

// SetCapacityFunc limits the pending (waiting or in-flight) requests of each slot. freeCapacity returns how many more
// requests the frontend could accept. SetCapacityFunc must be called before the first command.
//
// A slot may have as many pending requests as the frontend has free capacity. So an unresponsive slot occupies at most
// half of the frontend, and even all slots of a dead host together leave some capacity to the others. A slot that has
// just responded may have twice as many, which is two thirds of the frontend. So a burst of requests is delayed instead
// of rejected.
func (s *Slots) SetCapacityFunc(freeCapacity func() int) { s.freeCapacity = freeCapacity }

// slotLimits holds the limits of one slot.
type slotLimits struct {
	pending     atomic.Int64 // requests that are queued or in flight, without long polls
	permits     *Pool
	permitLimit *adaptiveLimit // decides the size of permits
	// sends and receives limit the bytes of large calls.
	sends, receives *window
	// lastResponseMs is the time of the latest response, by the host's clock.
	lastResponseMs atomic.Int64
	// leaderAtTrip is the address of the slot's leader at the time when the breaker last opened.
	leaderAtTrip atomic.Pointer[string]
	trips        atomic.Uint64 // how often the breaker has changed from closed to open

	mu      sync.Mutex // guards breaker
	breaker *gobreaker.TwoStepCircuitBreaker[any]
}

// Do sends a command to the slot with the given number, through the wrapped Backend. If the call is not admitted, the
// error wraps backend.ErrUnavailable, and the command was not sent.
func (s *Slots) Do(ctx context.Context, call backend.Call, number uint16,
	command *queue.Command) (*queue.Result, error) {
	return limited{s.Backend, s}.Do(ctx, call, number, command)
}

// Stats implements partitions.Backend. It can fail like Do.
func (s *Slots) Stats(ctx context.Context, number uint16, partition queue.PartitionID) (queue.Stats, error) {
	return limited{s.Backend, s}.Stats(ctx, number, partition)
}

// Scan implements partitions.Backend. It can fail like Do.
func (s *Slots) Scan(ctx context.Context, number uint16, partition queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	return limited{s.Backend, s}.Scan(ctx, number, partition, query)
}

// List implements partitions.Backend. It can fail like Do.
func (s *Slots) List(ctx context.Context, number uint16, query *queue.Query) (*backend.ListResponse, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) (*backend.ListResponse, error) {
		return s.Backend.List(ctx, number, query)
	})
}

// Leaderless implements partitions.Backend. All queues of a slot share its limits.
func (s *Slots) Leaderless() backend.Partitions { return limited{s.Backend.Leaderless(), s} }

// limited applies the limits of the slots to the calls of a backend.Partitions.
type limited struct {
	backend.Partitions
	slots *Slots
}

// Do implements backend.Partitions.
func (l limited) Do(ctx context.Context, call backend.Call, number uint16,
	command *queue.Command) (*queue.Result, error) {
	admitted, err := l.slots.acquire(ctx, number, command, call.LongPoll)
	if err != nil {
		return nil, err
	}
	defer admitted.release()
	admitted.result, err = l.Partitions.Do(admitted.ctx, call, number, command)
	admitted.recordResult(err)
	return admitted.result, err
}

// Stats implements backend.Partitions.
func (l limited) Stats(ctx context.Context, number uint16, partition queue.PartitionID) (queue.Stats, error) {
	return readOnlyCall(ctx, l.slots, number, func(ctx context.Context) (queue.Stats, error) {
		return l.Partitions.Stats(ctx, number, partition)
	})
}

// Scan implements backend.Partitions.
func (l limited) Scan(ctx context.Context, number uint16, partition queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	return readOnlyCall(ctx, l.slots, number, func(ctx context.Context) (*queue.ScanPage, error) {
		return l.Partitions.Scan(ctx, number, partition, query)
	})
}

// readOnlyCall runs a read-only call under the slot's breaker and semaphore.
func readOnlyCall[T any](ctx context.Context, s *Slots, number uint16,
	call func(context.Context) (T, error)) (found T, err error) {
	const longPoll = false
	admitted, err := s.acquire(ctx, number, &queue.Command{}, longPoll)
	if err != nil {
		return found, err
	}
	defer admitted.release()
	found, err = call(admitted.ctx)
	admitted.recordResult(err)
	return found, err
}

// slotCall is one admitted call to a slot.
type slotCall struct {
	limits *slotLimits
	clock  node.Clock
	ctx    context.Context // with which the call must be made
	cancel context.CancelFunc
	began  time.Time
	// report passes outcome to the breaker, when the call is released. outcome starts as errInconclusive, in case the call
	// is never made or panics.
	report  func(error)
	outcome error

	isPending bool          // the call is included in limits.pending
	hasPermit bool          // the call holds a permit of limits.permits
	window    windowCall    // the call's share of a window
	result    *queue.Result // nil unless a command has succeeded; the window learns response sizes from it
}

// acquire admits a call to a slot, or rejects it with backend.ErrUnavailable. So an unresponsive slot cannot tie up all
// requests of a frontend. After a successful acquire, the caller must call recordResult, unless the call panics, and
// then release.
//
// An acknowledgement (a delete or a visibility change) needs neither a window nor a permit. If sends could starve
// deletes, messages that were already processed would be delivered again.
//
// longPoll is true for a call of a long poll. Such a call does not count as pending, because the frontend limits long
// polls separately, and many of them wake up at the same moment.
func (s *Slots) acquire(ctx context.Context, number uint16, command *queue.Command, longPoll bool) (slotCall, error) {
	isAck := command.Kind.Has(queue.Acknowledges)
	limits := s.limitsOf(number)
	call := slotCall{limits: limits, clock: s.host.Clock, ctx: ctx, outcome: errInconclusive}

	var err error
	call.report, err = s.allow(limits, number)
	if err != nil {
		return call, fmt.Errorf("%w: slot %d has not responded for a while: %w", backend.ErrUnavailable, number, err)
	}

	if !longPoll {
		if !s.tryAddPending(limits, isAck) {
			call.release()
			return call, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, ErrFull)
		}
		call.isPending = true
	}

	if !isAck {
		call.window, err = limits.enterWindow(ctx, command)
		if err == nil {
			err = limits.permits.Acquire(ctx)
		}
		if err != nil {
			call.release()
			return call, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, err)
		}
		call.hasPermit = true
	}

	call.began = call.clock.Now()
	if until, ok := ctx.Deadline(); !ok || until.Sub(call.began) > callTimeout {
		call.ctx, call.cancel = context.WithTimeout(ctx, callTimeout)
	}
	return call, nil
}

// tryAddPending increments the slot's pending requests. It returns false and changes nothing if the slot has used up
// its share of the frontend (see SetCapacityFunc).
func (s *Slots) tryAddPending(limits *slotLimits, isAck bool) bool {
	pending := limits.pending.Add(1)
	if s.freeCapacity == nil {
		return true
	}
	share := s.freeCapacity()
	sinceResponseMs := s.host.Clock.Now().UnixMilli() - limits.lastResponseMs.Load()
	if sinceResponseMs < responsiveWindow.Milliseconds() {
		share *= 2
	}
	if isAck { // leave headroom, so that sends cannot starve acknowledgements
		share *= 2
	}
	if pending <= int64(max(1, share)) {
		return true
	}
	limits.pending.Add(-1)
	return false
}

// recordResult records the outcome of the call for the breaker, and adjusts the slot's concurrency limit.
func (call *slotCall) recordResult(err error) {
	now := call.clock.Now()
	took := now.Sub(call.began)
	call.outcome = breakerOutcome(call.ctx, err, took)
	responded := call.outcome == nil
	if responded {
		call.limits.lastResponseMs.Store(now.UnixMilli())
	}
	if !call.hasPermit {
		return
	}

	cancelledLate := errors.Is(err, context.Canceled) && took > lateCancelAfter
	if cancelledLate {
		call.limits.permits.recordCancel()
		const tooSlow = latencyTarget + time.Nanosecond // shrinks the adaptive limit
		took = max(took, tooSlow)
	}
	if call.outcome != errInconclusive || cancelledLate {
		limit := call.limits.permitLimit.update(now, took, responded)
		call.limits.permits.Resize(limit)
	}
}

// release returns everything that the call has acquired, and reports its outcome to the breaker.
func (call *slotCall) release() {
	if call.cancel != nil {
		call.cancel()
	}
	if call.hasPermit {
		call.limits.permits.Release()
	}
	call.window.leave(call.result)
	call.report(call.outcome)
	if call.isPending {
		call.limits.pending.Add(-1)
	}
}

// limitsOf returns the limits of a slot, and creates them on first use.
func (s *Slots) limitsOf(number uint16) *slotLimits {
	s.mu.Lock()
	defer s.mu.Unlock()
	limits := s.slots[number]
	if limits == nil {
		limits = &slotLimits{
			permits:     newSlotPool(s.host.Clock, slotPermitsMax),
			permitLimit: newAdaptiveLimit(s.host.Clock.Now()),
			sends:       newWindow(s.host.Clock),
			receives:    newWindow(s.host.Clock),
		}
		limits.breaker = s.newBreaker(limits, number)
		s.slots[number] = limits
	}
	return limits
}

// Metrics adds the breaker state and the permits of all slots to a page. Deletes and visibility changes hold no permit.
func (s *Slots) Metrics(page *metrics.Page) {
	s.mu.Lock()
	slots := maps.Clone(s.slots)
	s.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(slots)) {
		limits := slots[number]
		target := fmt.Sprintf("slot-%d", number)
		limits.mu.Lock()
		state := limits.breaker.State() // the metric uses gobreaker's numbering
		limits.mu.Unlock()
		page.Add("chasqui_breaker_state", float64(state), target)
		page.Add("chasqui_breaker_trips_total", float64(limits.trips.Load()), target)
		limits.permits.Metrics(page, target)
	}
}
