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

const (
	// slotPermitsMax is how many commands a frontend may have in flight to one fast slot. It exceeds the number of clients
	// of a frontend, because a command that waits here misses the slot's next log entry.
	slotPermitsMax = 4096
	// slotAcquireTimeout is how long a request waits for a permit, and a large call for its window before that. With
	// TurnWaitMax and callTimeout, these waits stay below the 30 s after which the first SDKs give up.
	slotAcquireTimeout = 2 * time.Second
	// A client that cancels after lateCancelAfter has waited too long. Earlier cancellations have other causes.
	lateCancelAfter = 200 * time.Millisecond
	// callTimeout bounds one call. A long poll's request has a far later deadline, and must not hold a permit so long.
	callTimeout = 5 * time.Second
	// A breaker opens when half of at least breakerCalls that began within breakerWindow got no answer. The window must
	// be longer than a call, because a failure is known only when the call ends. The breaker lets a call through after
	// breakerOpenTime.
	breakerCalls    = 20
	breakerWindow   = 2 * callTimeout
	breakerOpenTime = time.Second
	// A slot that has responded within responsiveWindow may use a larger share of the frontend's capacity.
	responsiveWindow = 250 * time.Millisecond
	// A healthy slot responds within slowResponse. A client that gives up later counts as a failure of the slot.
	slowResponse = time.Second
)

// Leaders knows the address of the host that leads a slot. *metadata.Cache implements it.
type Leaders interface {
	SlotLeader(slot uint16) (address string, ok bool)
}

// Slots wraps a Backend. Each slot has its own semaphore and circuit breaker, so an unresponsive slot delays only its
// own commands. Its methods may be called concurrently.
type Slots struct {
	partitions.Backend // Wait is not wrapped: a waiting long poll needs no permit

	host         node.Host
	leaders      Leaders
	freeCapacity func() int // see SetCapacityFunc; nil means no limit

	mu    sync.Mutex // guards slots
	slots map[uint16]*slot
}

var _ partitions.Backend = (*Slots)(nil)

// NewSlots returns a Slots that passes commands on to next.
func NewSlots(host node.Host, next partitions.Backend, leaders Leaders) *Slots {
	return &Slots{Backend: next, host: host, leaders: leaders, slots: make(map[uint16]*slot)}
}

// SetCapacityFunc limits the pending requests of each slot, queued or in flight, to the frontend's free capacity, which
// freeCapacity returns. So an unresponsive slot takes at most half of the frontend, and the slots of a dead host leave
// a part to the others. A responsive slot may take two thirds, so a burst of clients is delayed and not rejected. It
// must be called before the first command.
func (s *Slots) SetCapacityFunc(freeCapacity func() int) { s.freeCapacity = freeCapacity }

// slot holds the semaphore and the circuit breaker of one slot.
type slot struct {
	pending atomic.Int64 // requests that are queued or in flight, without long polls
	permits *Pool
	limit   *adaptiveLimit
	// sends and receives limit the bytes of large calls.
	sends, receives *window
	// lastResponseMs is the time of the latest response, by the host's clock.
	lastResponseMs atomic.Int64
	// trippedLeader is the address of the leader for which the breaker opened last.
	trippedLeader atomic.Pointer[string]
	trips         atomic.Uint64 // how often the breaker has opened after it was closed

	mu      sync.Mutex // guards breaker
	breaker *gobreaker.TwoStepCircuitBreaker[any]
}

// The outcomes of unsuccessful calls, as reported to a breaker. These errors do not leave the package.
var (
	errNoResponse   = errors.New("no answer")
	errInconclusive = errors.New("the call says nothing about the slot")
)

// Do sends a command through the wrapped Backend. If the slot has no free permit or its breaker is open, the error is
// backend.ErrUnavailable, and the command was not sent.
func (s *Slots) Do(ctx context.Context, call backend.Call, number uint16,
	command *queue.Command) (*queue.Result, error) {
	p, err := s.acquire(ctx, number, command, call.LongPoll)
	if err != nil {
		return nil, err
	}
	defer p.release()
	p.result, err = s.Backend.Do(p.ctx, call, number, command)
	p.recordResult(err)
	return p.result, err
}

// Stats implements partitions.Backend. It can fail like Do.
func (s *Slots) Stats(ctx context.Context, number uint16, partition queue.PartitionID) (queue.Stats, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) (queue.Stats, error) {
		return s.Backend.Stats(ctx, number, partition)
	})
}

// List implements partitions.Backend. It can fail like Do.
func (s *Slots) List(ctx context.Context, number uint16, query *queue.Query) (*backend.ListResponse, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) (*backend.ListResponse, error) {
		return s.Backend.List(ctx, number, query)
	})
}

// Peek implements partitions.Backend. It can fail like Do.
func (s *Slots) Peek(ctx context.Context, number uint16, partition queue.PartitionID, after uint64,
	most int) ([]queue.Peeked, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) ([]queue.Peeked, error) {
		return s.Backend.Peek(ctx, number, partition, after, most)
	})
}

// readOnlyCall runs a read-only call under the slot's breaker and semaphore.
func readOnlyCall[T any](ctx context.Context, s *Slots, number uint16,
	call func(context.Context) (T, error)) (found T, err error) {
	p, err := s.acquire(ctx, number, &queue.Command{}, false)
	if err != nil {
		return found, err
	}
	defer p.release()
	found, err = call(p.ctx)
	p.recordResult(err)
	return found, err
}

// slotCall is one admitted call to a slot.
type slotCall struct {
	slot   *slot
	clock  node.Clock
	ctx    context.Context // with which the call must be made
	cancel context.CancelFunc
	began  time.Time
	// report passes outcome to the breaker. outcome starts as errInconclusive, in case the call panics.
	report  func(error)
	outcome error
	// counted says that the call is included in slot.pending, and hasPermit that it holds a permit.
	counted, hasPermit bool

	passage passage
	result  *queue.Result
}

// acquire admits a call if the slot's breaker allows it and a permit is free. So an unresponsive slot cannot tie up all
// requests of a frontend. The caller must call recordResult, unless the call panics, and then release.
//
// A delete or a visibility change needs no permit: if sends starved deletes, processed messages would
// be delivered again. longPoll marks a call of a long poll. It does not count as pending: the frontend limits long
// polls separately, and many of them wake up at the same moment.
func (s *Slots) acquire(ctx context.Context, number uint16, command *queue.Command, longPoll bool) (p slotCall,
	err error) {
	isAck := command.Kind == queue.KindDelete || command.Kind == queue.KindVisibility
	own := s.slot(number)
	p = slotCall{slot: own, clock: s.host.Clock, ctx: ctx, outcome: errInconclusive}
	if p.report, err = s.allow(own, number); err != nil {
		return p, fmt.Errorf("%w: slot %d has not answered for a while: %w", backend.ErrUnavailable, number, err)
	}
	if p.counted = !longPoll && s.tryAddPending(own, isAck); !p.counted && !longPoll {
		p.release()
		return p, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, ErrFull)
	}
	if !isAck {
		if p.passage, err = own.enterWindow(ctx, command); err == nil {
			err = own.permits.Acquire(ctx)
		}
		if err != nil {
			p.release()
			return p, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, err)
		}
		p.hasPermit = true
	}
	p.began = p.clock.Now()
	if until, ok := ctx.Deadline(); !ok || until.Sub(p.began) > callTimeout {
		p.ctx, p.cancel = context.WithTimeout(ctx, callTimeout)
	}
	return p, nil
}

// tryAddPending increments the slot's pending requests. It returns false and changes nothing if the slot has used its
// share of the frontend.
func (s *Slots) tryAddPending(own *slot, isAck bool) bool {
	waiting := own.pending.Add(1)
	if s.freeCapacity == nil {
		return true
	}
	share := s.freeCapacity()
	if s.host.Clock.Now().UnixMilli()-own.lastResponseMs.Load() < responsiveWindow.Milliseconds() {
		share *= 2
	}
	if isAck { // sends must not starve it
		share *= 2
	}
	if waiting <= int64(max(1, share)) {
		return true
	}
	own.pending.Add(-1)
	return false
}

// recordResult records the outcome of the call for the breaker, and adjusts the slot's concurrency limit.
func (p *slotCall) recordResult(err error) {
	now := p.clock.Now()
	took := now.Sub(p.began)
	if p.outcome = breakerOutcome(p.ctx, err, took); p.outcome == nil {
		p.slot.lastResponseMs.Store(now.UnixMilli())
	}
	if !p.hasPermit {
		return
	}
	late := errors.Is(err, context.Canceled) && took > lateCancelAfter
	if late {
		p.slot.permits.recordCancel()
		took = max(took, latencyTarget+1) // a latency above the target shrinks the adaptive limit
	}
	if p.outcome != errInconclusive || late {
		p.slot.permits.Resize(p.slot.limit.update(now, took, p.outcome == nil))
	}
}

// release frees the permit and reports the outcome to the breaker.
func (p *slotCall) release() {
	if p.cancel != nil {
		p.cancel()
	}
	if p.hasPermit {
		p.slot.permits.Release()
	}
	p.passage.leave(p.result)
	p.report(p.outcome)
	if p.counted {
		p.slot.pending.Add(-1)
	}
}

// breakerOutcome classifies a call for the breaker. A rejection is a response, and so counts as a success.
func breakerOutcome(ctx context.Context, err error, took time.Duration) error {
	switch {
	case errors.Is(err, context.Canceled) && took < slowResponse:
		return errInconclusive // the client has gone
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil && took < slowResponse:
		return errInconclusive // the request has used up its time elsewhere, for example at another slot
	case errors.Is(err, backend.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded),
		errors.Is(err, context.Canceled):
		return errNoResponse
	default:
		return nil
	}
}

// allow asks the slot's breaker for permission. The caller must report how the call has ended. A new leader of the slot
// has not failed yet, so it gets a new breaker.
func (s *Slots) allow(own *slot, number uint16) (report func(error), err error) {
	own.mu.Lock()
	defer own.mu.Unlock()
	if report, err = own.breaker.Allow(); err == nil {
		return report, nil
	}
	if own.trippedLeader.Load() == nil || s.leader(number) == *own.trippedLeader.Load() {
		return nil, err
	}
	own.breaker = s.newBreaker(own, number)
	return own.breaker.Allow()
}

func (s *Slots) leader(number uint16) string {
	address, _ := s.leaders.SlotLeader(number)
	return address
}

func (s *Slots) slot(number uint16) *slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.slots[number]
	if own == nil {
		own = &slot{
			permits: newSlotPool(s.host.Clock, slotPermitsMax), limit: newAdaptiveLimit(s.host.Clock.Now()),
			sends: newWindow(s.host.Clock), receives: newWindow(s.host.Clock),
		}
		own.breaker = s.newBreaker(own, number)
		s.slots[number] = own
	}
	return own
}

func (s *Slots) newBreaker(own *slot, number uint16) *gobreaker.TwoStepCircuitBreaker[any] {
	return gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
		MaxRequests: 1, Interval: breakerWindow, BucketPeriod: breakerWindow / 10, Timeout: breakerOpenTime,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			return c.TotalFailures+c.TotalSuccesses >= breakerCalls && c.TotalFailures >= c.TotalSuccesses
		},
		IsExcluded: func(err error) bool { return errors.Is(err, errInconclusive) },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			if to == gobreaker.StateOpen {
				leader := s.leader(number)
				own.trippedLeader.Store(&leader)
			}
			if from == gobreaker.StateClosed {
				own.trips.Add(1)
				s.host.Log.Warn("a slot does not answer: its calls are refused until it does", "slot", number)
			} else if to == gobreaker.StateClosed {
				s.host.Log.Info("a slot answers again", "slot", number)
			}
		},
	})
}

// Metrics adds the breaker state and the permits of all slots to a page. Deletes and visibility changes hold no permit.
func (s *Slots) Metrics(page *metrics.Page) {
	s.mu.Lock()
	slots := maps.Clone(s.slots)
	s.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(slots)) {
		own, target := slots[number], fmt.Sprintf("slot-%d", number)
		own.mu.Lock()
		state := own.breaker.State() // the metric uses gobreaker's numbering
		own.mu.Unlock()
		page.Add("chasqui_breaker_state", float64(state), target)
		page.Add("chasqui_breaker_trips_total", float64(own.trips.Load()), target)
		own.permits.Metrics(page, target)
	}
}
