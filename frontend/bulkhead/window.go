package bulkhead

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"sync"

	"chasqui/backend/queue"
	"chasqui/node"
)

// Calls to a host share a connection. Behind hundreds of large calls, all calls would time out and be sent again. So
// large calls wait in the frontend, first for those of their own partition.
const (
	// smallCallBytes is the size up to which only the number of calls is limited.
	smallCallBytes = 16 << 10
	// partitionBytes is what a slot commits in a round trip. slotBytes leaves room beside one busy partition.
	partitionBytes, slotBytes = 4 << 20, 6 << 20
	// firstAnswerBytes is the expected size of an answer before a partition has given any.
	firstAnswerBytes = 128 << 10
	// idleLanesMax is how many partitions without calls a window remembers.
	idleLanesMax = 256
)

// window limits the bytes that are under way to a slot, or from it. Its methods may be called concurrently.
type window struct {
	bytes *Pool

	mu    sync.Mutex // guards the fields below, and those of each lane
	lanes map[queue.PartitionID]*lane
	calls int
	// answers counts the calls that have succeeded. silent says that none has since a call began to wait in vain. Calls
	// then do not wait, because they would hold up the large requests for other slots (Turnstile).
	answers int
	silent  bool
}

// lane is the part of a window for one partition, or a part of a Turnstile.
type lane struct {
	bytes       *Pool
	calls       int
	answerBytes int
}

// passage is a call in a window. The zero value is a call that needs no window.
type passage struct {
	window *window
	lane   *lane
	bytes  int // that it has taken of both pools
}

// newSlotPool returns a pool for which any number of requests may wait. Slots.SetCapacityFunc bounds them.
func newSlotPool(clock node.Clock, capacity int) *Pool {
	return &Pool{clock: clock, timeout: slotAcquireTimeout, capacity: capacity, waitingMax: math.MaxInt}
}

func newWindow(clock node.Clock) *window {
	w := &window{bytes: newSlotPool(clock, slotBytes), lanes: map[queue.PartitionID]*lane{}}
	w.bytes.inOrder = true // or a busy partition would always be the last comer
	return w
}

// enterWindow waits until there is room for a command, or for its answer. The caller must call leave, also after an
// error. Receives have their own window, so that sends cannot starve them.
func (s *slot) enterWindow(ctx context.Context, command *queue.Command) (passage, error) {
	if command.Kind == queue.KindReceive {
		return s.receives.enter(ctx, command.Partition, 0)
	}
	if bytes := command.SizeHint(); bytes > smallCallBytes {
		return s.sends.enter(ctx, command.Partition, bytes)
	}
	return passage{}, nil
}

// enter takes so many bytes. With 0 it takes as many as the latest answers had.
func (w *window) enter(ctx context.Context, id queue.PartitionID, bytes int) (p passage, err error) {
	p.window = w
	w.mu.Lock()
	if p.lane = w.lanes[id]; p.lane == nil {
		if len(w.lanes) >= 2*w.calls+idleLanesMax {
			maps.DeleteFunc(w.lanes, func(_ queue.PartitionID, l *lane) bool { return l.calls == 0 })
		}
		p.lane = &lane{bytes: newSlotPool(w.bytes.clock, partitionBytes), answerBytes: firstAnswerBytes}
		w.lanes[id] = p.lane
	}
	p.lane.calls++
	w.calls++
	small := cmp.Or(bytes, p.lane.answerBytes) <= smallCallBytes
	answers, patience := w.answers, slotAcquireTimeout
	if w.silent {
		patience = 0
	}
	w.mu.Unlock()
	if small {
		return p, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, patience, ErrFull)
	defer cancel()
	own := p.lane
	taken, err := own.bytes.acquire(ctx, func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return cmp.Or(bytes, own.answerBytes)
	})
	if err == nil {
		if p.bytes, err = w.bytes.acquire(ctx, func() int { return taken }); err != nil {
			own.bytes.release(taken)
		}
	}
	if errors.Is(err, ErrFull) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.silent = w.answers == answers
	}
	return p, err
}

// leave ends a call. result is nil if it has failed.
func (p passage) leave(result *queue.Result) {
	if p.window == nil {
		return
	}
	p.window.mu.Lock()
	p.lane.calls--
	p.window.calls--
	if result != nil {
		p.window.answers, p.window.silent = p.window.answers+1, false
		bytes := 0
		for i := range result.Messages {
			bytes += len(result.Messages[i].Body) + len(result.Messages[i].Attributes)
		}
		p.lane.answerBytes = max(bytes, p.lane.answerBytes-p.lane.answerBytes/4)
	}
	p.window.mu.Unlock()
	if p.bytes > 0 {
		p.window.bytes.release(p.bytes)
		p.lane.bytes.release(p.bytes)
	}
}
