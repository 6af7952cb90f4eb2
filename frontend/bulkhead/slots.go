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
	// slotPlaces is how many commands of a frontend can be under way to one slot that answers fast. It is above the
	// number of clients that one frontend serves, because a command that waits here is not in the slot's next log
	// entry.
	slotPlaces = 4096
	// slotPatience is how long a request waits for a place. With the time of a call it is less than the time for which
	// any SDK waits by default.
	slotPatience = 2 * time.Second
	// hasty is the time after which a client that hangs up has waited too long. Others end for reasons of their own.
	hasty = 200 * time.Millisecond
	// callTimeout bounds one call, so that a long poll does not hold its place for as long as it may wait.
	callTimeout = 5 * time.Second
	// A breaker opens when half of at least breakerCalls that began within breakerWindow got no answer. The window must
	// be longer than a call, because a failure is known only when the call ends. The breaker lets a call through after
	// breakerPause.
	breakerCalls  = 20
	breakerWindow = 2 * callTimeout
	breakerPause  = time.Second
	// lately is how long after its latest answer a slot may use more of the frontend than one that does not answer.
	lately = 250 * time.Millisecond
	// A healthy slot answers sooner than slowAnswer. If a client gives up after that time, the slot is to blame.
	slowAnswer = time.Second
)

// Leaders knows the address of the host that leads a slot. *metadata.Cache is one.
type Leaders interface {
	SlotLeader(slot uint16) (address string, ok bool)
}

// Slots passes commands on to slots. Each slot has places and a breaker of its own, so a slot that does not answer
// delays only its own commands. Its methods may be called concurrently.
type Slots struct {
	partitions.Backend // whose Wait is used as it is: a long poll that waits needs no place

	host    node.Host
	leaders Leaders
	room    func() int // see Share; nil is no limit

	mu    sync.Mutex // guards slots
	slots map[uint16]*slot
}

var _ partitions.Backend = (*Slots)(nil)

// NewSlots returns a Slots that passes commands on to next.
func NewSlots(host node.Host, next partitions.Backend, leaders Leaders) *Slots {
	return &Slots{Backend: next, host: host, leaders: leaders, slots: make(map[uint16]*slot)}
}

// Share bounds the requests that wait for one slot, under way or not, to what room returns: how many more requests the
// frontend can answer now. So a slot that does not answer takes half of the frontend at most, and the slots of a dead
// host leave a part to the others. A slot that answers may take two thirds: a crowd of clients is then answered later,
// and not refused. It must be called before the first command.
func (s *Slots) Share(room func() int) { s.room = room }

// slot has the places and the breaker of one slot.
type slot struct {
	waiting atomic.Int64 // requests but long polls, those that are under way included
	places  *Pool
	pace    *pace
	// answeredMs is when the latest answer came, by the host's clock.
	answeredMs atomic.Int64
	// openedFor is the address of the leader for which the breaker opened last.
	openedFor atomic.Pointer[string]
	trips     atomic.Uint64 // how often the breaker has opened after it was closed

	mu      sync.Mutex // guards breaker
	breaker *gobreaker.TwoStepCircuitBreaker[any]
}

// What a breaker is told about a call that was no success. These errors do not leave the package.
var (
	errNoAnswer  = errors.New("no answer")
	errNoVerdict = errors.New("the call says nothing about the slot")
)

// Do passes a command on to the next Backend, which sends it. If the slot has no place, or has not answered for a
// while, the error is backend.ErrUnavailable, and the command was not sent.
func (s *Slots) Do(ctx context.Context, call backend.Call, number uint16,
	command *queue.Command) (*queue.Result, error) {
	finishes := command.Kind == queue.KindDelete || command.Kind == queue.KindVisibility
	p, err := s.enter(ctx, number, finishes, call.LongPoll)
	if err != nil {
		return nil, err
	}
	defer p.leave()
	result, err := s.Backend.Do(p.ctx, call, number, command)
	p.answered(err)
	return result, err
}

// Stats is like that of the next Backend, with the errors of Do.
func (s *Slots) Stats(ctx context.Context, number uint16, partition queue.PartitionID) (queue.Stats, error) {
	return look(ctx, s, number, func(ctx context.Context) (queue.Stats, error) {
		return s.Backend.Stats(ctx, number, partition)
	})
}

// List is like that of the next Backend, with the errors of Do.
func (s *Slots) List(ctx context.Context, number uint16, query *queue.Query) (*backend.ListResponse, error) {
	return look(ctx, s, number, func(ctx context.Context) (*backend.ListResponse, error) {
		return s.Backend.List(ctx, number, query)
	})
}

// Peek is like that of the next Backend, with the errors of Do.
func (s *Slots) Peek(ctx context.Context, number uint16, partition queue.PartitionID, after uint64,
	most int) ([]queue.Peeked, error) {
	return look(ctx, s, number, func(ctx context.Context) ([]queue.Peeked, error) {
		return s.Backend.Peek(ctx, number, partition, after, most)
	})
}

// look makes a call that changes nothing.
func look[T any](ctx context.Context, s *Slots, number uint16,
	call func(context.Context) (T, error)) (found T, err error) {
	p, err := s.enter(ctx, number, false, false)
	if err != nil {
		return found, err
	}
	defer p.leave()
	found, err = call(p.ctx)
	p.answered(err)
	return found, err
}

// passage is a call to a slot.
type passage struct {
	slot   *slot
	clock  node.Clock
	ctx    context.Context // with which the call must be made
	cancel context.CancelFunc
	began  time.Time
	// report tells the breaker the verdict, which is errNoVerdict until there is another: the call may panic.
	report  func(error)
	verdict error
	// counts says that the call counts for Share, and placed that it has a place.
	counts, placed bool
}

// enter begins a call if the slot's breaker allows it and there is a place. So a slot that does not answer cannot hold
// all requests of a frontend. The caller must call leave in the end, and answered before if there was no panic.
//
// finishes says that the call finishes work. It needs no place: if sends kept deletes out, messages that were processed
// would be delivered again. polls says that it belongs to a long poll. It does not count for Share: the frontend has
// other places for long polls, and many of them look for messages at the same moment.
func (s *Slots) enter(ctx context.Context, number uint16, finishes, polls bool) (p passage, err error) {
	own := s.slot(number)
	p = passage{slot: own, clock: s.host.Clock, ctx: ctx, verdict: errNoVerdict}
	if p.report, err = s.allow(own, number); err != nil {
		return p, fmt.Errorf("%w: slot %d has not answered for a while: %w", backend.ErrUnavailable, number, err)
	}
	if p.counts = !polls && s.count(own, finishes); !p.counts && !polls {
		p.leave()
		return p, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, ErrFull)
	}
	if !finishes {
		if err := own.places.Enter(ctx); err != nil {
			p.leave()
			return p, fmt.Errorf("%w: slot %d: %w", backend.ErrUnavailable, number, err)
		}
		p.placed = true
	}
	p.began = p.clock.Now()
	if until, ok := ctx.Deadline(); !ok || until.Sub(p.began) > callTimeout {
		p.ctx, p.cancel = context.WithTimeout(ctx, callTimeout)
	}
	return p, nil
}

// count counts a request that waits for a slot, and returns false if there are too many. Then it counts no more.
func (s *Slots) count(own *slot, finishes bool) bool {
	waiting := own.waiting.Add(1)
	if s.room == nil {
		return true
	}
	share := s.room()
	if s.host.Clock.Now().UnixMilli()-own.answeredMs.Load() < lately.Milliseconds() {
		share *= 2
	}
	if finishes { // sends must not keep it out
		share *= 2
	}
	if waiting <= int64(max(1, share)) {
		return true
	}
	own.waiting.Add(-1)
	return false
}

// answered takes the end of a call into account.
func (p *passage) answered(err error) {
	now := p.clock.Now()
	took := now.Sub(p.began)
	if p.verdict = judge(p.ctx, err, took); p.verdict == nil {
		p.slot.answeredMs.Store(now.UnixMilli())
	}
	if !p.placed {
		return
	}
	late := errors.Is(err, context.Canceled) && took > hasty
	if late {
		p.slot.places.hangUp()
		took = max(took, slowCall+1)
	}
	if p.verdict != errNoVerdict || late {
		p.slot.places.Resize(p.slot.pace.placesAfter(now, took, p.verdict == nil))
	}
}

// leave makes room for the next call.
func (p *passage) leave() {
	if p.cancel != nil {
		p.cancel()
	}
	if p.placed {
		p.slot.places.Leave()
	}
	p.report(p.verdict)
	if p.counts {
		p.slot.waiting.Add(-1)
	}
}

// judge says what a call means for the breaker. A refusal is an answer, and so a success.
func judge(ctx context.Context, err error, took time.Duration) error {
	switch {
	case errors.Is(err, context.Canceled) && took < slowAnswer:
		return errNoVerdict // the client has gone
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil && took < slowAnswer:
		return errNoVerdict // the request has used up its time elsewhere, for example at another slot
	case errors.Is(err, backend.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded),
		errors.Is(err, context.Canceled):
		return errNoAnswer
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
	if own.openedFor.Load() == nil || s.leader(number) == *own.openedFor.Load() {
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
			places: &Pool{clock: s.host.Clock, patience: slotPatience, places: slotPlaces, waitingMax: math.MaxInt},
			pace:   newPace(s.host.Clock.Now()),
		}
		own.breaker = s.newBreaker(own, number)
		s.slots[number] = own
	}
	return own
}

func (s *Slots) newBreaker(own *slot, number uint16) *gobreaker.TwoStepCircuitBreaker[any] {
	return gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
		MaxRequests: 1, Interval: breakerWindow, BucketPeriod: breakerWindow / 10, Timeout: breakerPause,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			return c.TotalFailures+c.TotalSuccesses >= breakerCalls && c.TotalFailures >= c.TotalSuccesses
		},
		IsExcluded: func(err error) bool { return errors.Is(err, errNoVerdict) },
		OnStateChange: func(_ string, from, to gobreaker.State) {
			if to == gobreaker.StateOpen {
				leader := s.leader(number)
				own.openedFor.Store(&leader)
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
		own.places.Metrics(page, target)
	}
}
