package bulkhead

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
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
	// slotPermitsMax is how many commands of a frontend can be under way to one slot that answers fast. It is above the
	// number of clients that one frontend serves, because a command that waits here is not in the slot's next log
	// entry.
	slotPermitsMax = 4096
	// slotAcquireTimeout is how long a request waits for a place. With the time of a call it is less than the time for
	// which any SDK waits by default.
	slotAcquireTimeout = 2 * time.Second
	// impatientAfter is the time after which a client that hangs up has waited too long. Others end for reasons of their
	// own.
	impatientAfter = 200 * time.Millisecond
	// callTimeout bounds one call, so that a long poll does not hold its place for as long as it may wait.
	callTimeout = 5 * time.Second
	// A breaker opens when half of at least breakerCalls that began within breakerWindow got no answer. The window must
	// be longer than a call, because a failure is known only when the call ends. The breaker lets a call through after
	// breakerOpenTime.
	breakerCalls    = 20
	breakerWindow   = 2 * callTimeout
	breakerOpenTime = time.Second
	// responsiveWindow is how long after its latest answer a slot may use more of the frontend than one that does not
	// answer.
	responsiveWindow = 250 * time.Millisecond
	// A healthy slot answers sooner than slowResponse. If a client gives up after that time, the slot is to blame.
	slowResponse = time.Second
)

// Leaders knows the address of the host that leads a slot. *metadata.Cache is one.
type Leaders interface {
	SlotLeader(slot uint16) (address string, ok bool)
}

// Slots passes commands on to slots. Each slot has places and a breaker of its own, so a slot that does not answer
// delays only its own commands. Its methods may be called concurrently.
type Slots struct {
	partitions.Backend // whose Wait is used as it is: a long poll that waits needs no place

	host         node.Host
	leaders      Leaders
	freeCapacity func() int // see Share; nil is no limit

	mu    sync.Mutex // guards slots
	slots map[uint16]*slot
}

var _ partitions.Backend = (*Slots)(nil)

// NewSlots returns a Slots that passes commands on to next.
func NewSlots(host node.Host, next partitions.Backend, leaders Leaders) *Slots {
	return &Slots{Backend: next, host: host, leaders: leaders, slots: make(map[uint16]*slot)}
}

// SetCapacityFunc bounds the requests that wait for one slot, under way or not, to what room returns: how many more
// requests the frontend can answer now. So a slot that does not answer takes half of the frontend at most, and the
// slots of a dead host leave a part to the others. A slot that answers may take two thirds: a crowd of clients is then
// answered later, and not refused. It must be called before the first command.
func (s *Slots) SetCapacityFunc(room func() int) { s.freeCapacity = room }

// slot has the places and the breaker of one slot.
type slot struct {
	pending atomic.Int64 // requests but long polls, those that are under way included
	permits *Pool
	limit   *adaptiveLimit
	// lastResponseMs is when the latest answer came, by the host's clock.
	lastResponseMs atomic.Int64
	// trippedLeader is the address of the leader for which the breaker opened last.
	trippedLeader atomic.Pointer[string]
	trips         atomic.Uint64 // how often the breaker has opened after it was closed

	mu      sync.Mutex // guards breaker
	breaker *gobreaker.TwoStepCircuitBreaker[any]
}

// What a breaker is told about a call that was no success. These errors do not leave the package.
var (
	errNoResponse   = errors.New("no answer")
	errInconclusive = errors.New("the call says nothing about the slot")
)

// Do passes a command on to the next Backend, which sends it. If the slot has no place, or has not answered for a
// while, the error is backend.ErrUnavailable, and the command was not sent.
func (s *Slots) Do(ctx context.Context, call backend.Call, number uint16,
	command *queue.Command) (*queue.Result, error) {
	finishes := command.Kind == queue.KindDelete || command.Kind == queue.KindVisibility
	p, err := s.acquire(ctx, number, finishes, call.LongPoll)
	if err != nil {
		return nil, err
	}
	defer p.release()
	result, err := s.Backend.Do(p.ctx, call, number, command)
	p.recordResult(err)
	return result, err
}

// Stats is like that of the next Backend, with the errors of Do.
func (s *Slots) Stats(ctx context.Context, number uint16, partition queue.PartitionID) (queue.Stats, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) (queue.Stats, error) {
		return s.Backend.Stats(ctx, number, partition)
	})
}

// List is like that of the next Backend, with the errors of Do.
func (s *Slots) List(ctx context.Context, number uint16, query *queue.Query) (*backend.ListResponse, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) (*backend.ListResponse, error) {
		return s.Backend.List(ctx, number, query)
	})
}

// Peek is like that of the next Backend, with the errors of Do.
func (s *Slots) Peek(ctx context.Context, number uint16, partition queue.PartitionID, after uint64,
	most int) ([]queue.Peeked, error) {
	return readOnlyCall(ctx, s, number, func(ctx context.Context) ([]queue.Peeked, error) {
		return s.Backend.Peek(ctx, number, partition, after, most)
	})
}

// readOnlyCall makes a call that changes nothing.
func readOnlyCall[T any](ctx context.Context, s *Slots, number uint16,
	call func(context.Context) (T, error)) (found T, err error) {
	p, err := s.acquire(ctx, number, false, false)
	if err != nil {
		return found, err
	}
	defer p.release()
	found, err = call(p.ctx)
	p.recordResult(err)
	return found, err
}

// slotCall is a call to a slot.
type slotCall struct {
	slot   *slot
	clock  node.Clock
	ctx    context.Context // with which the call must be made
	cancel context.CancelFunc
	began  time.Time
	// report tells the breaker the verdict, which is errInconclusive until there is another: the call may panic.
	report  func(error)
	outcome error
	// counted says that the call counts for Share, and placed that it has a place.
	counted, hasPermit bool
}

// acquire begins a call if the slot's breaker allows it and there is a place. So a slot that does not answer cannot
// hold all requests of a frontend. The caller must call leave in the end, and answered before if there was no panic.
//
// finishes says that the call finishes work. It needs no place: if sends kept deletes out, messages that were processed
// would be delivered again. polls says that it belongs to a long poll. It does not count for Share: the frontend has
// other places for long polls, and many of them look for messages at the same moment.
func (s *Slots) acquire(ctx context.Context, number uint16, finishes, polls bool) (p slotCall, err error) {
	own := s.slot(number)
	p = slotCall{slot: own, clock: s.host.Clock, ctx: ctx, outcome: errInconclusive}
	if p.report, err = s.allow(own, number); err != nil {
		return p, fmt.Errorf("%w: slot %d has not answered for a while: %w", backend.ErrUnavailable, number, err)
	}
	if p.counted = !polls && s.tryAddPending(own, finishes); !p.counted && !polls {
		p.release()
		return p, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, ErrFull)
	}
	if !finishes {
		if err := own.permits.Acquire(ctx); err != nil {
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

// tryAddPending counts a request that waits for a slot, and returns false if there are too many. Then it counts no
// more.
func (s *Slots) tryAddPending(own *slot, finishes bool) bool {
	waiting := own.pending.Add(1)
	if s.freeCapacity == nil {
		return true
	}
	share := s.freeCapacity()
	if s.host.Clock.Now().UnixMilli()-own.lastResponseMs.Load() < responsiveWindow.Milliseconds() {
		share *= 2
	}
	if finishes { // sends must not keep it out
		share *= 2
	}
	if waiting <= int64(max(1, share)) {
		return true
	}
	own.pending.Add(-1)
	return false
}

// recordResult takes the end of a call into account.
func (p *slotCall) recordResult(err error) {
	now := p.clock.Now()
	took := now.Sub(p.began)
	if p.outcome = breakerOutcome(p.ctx, err, took); p.outcome == nil {
		p.slot.lastResponseMs.Store(now.UnixMilli())
	}
	if !p.hasPermit {
		return
	}
	late := errors.Is(err, context.Canceled) && took > impatientAfter
	if late {
		p.slot.permits.recordCancel()
		took = max(took, slowCall+1)
	}
	if p.outcome != errInconclusive || late {
		p.slot.permits.Resize(p.slot.limit.update(now, took, p.outcome == nil))
	}
}

// release makes room for the next call.
func (p *slotCall) release() {
	if p.cancel != nil {
		p.cancel()
	}
	if p.hasPermit {
		p.slot.permits.Release()
	}
	p.report(p.outcome)
	if p.counted {
		p.slot.pending.Add(-1)
	}
}

// breakerOutcome says what a call means for the breaker. A refusal is an answer, and so a success.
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
			// Share bounds how many requests wait for a place.
			permits: &Pool{clock: s.host.Clock, timeout: slotAcquireTimeout, capacity: slotPermitsMax, waitingMax: math.MaxInt},
			limit:   newAdaptiveLimit(s.host.Clock.Now()),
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

// Metrics adds the breakers and places of all slots to a page. It leaves out the places of commands that finish work.
func (s *Slots) Metrics(page *metrics.Page) {
	s.mu.Lock()
	slots := maps.Clone(s.slots)
	s.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(slots)) {
		own, target := slots[number], fmt.Sprintf("slot-%d", number)
		own.mu.Lock()
		state := own.breaker.State() // its numbers are those of the metric
		own.mu.Unlock()
		page.Add("chasqui_breaker_state", float64(state), target)
		page.Add("chasqui_breaker_trips_total", float64(own.trips.Load()), target)
		own.permits.Metrics(page, target)
	}
}
