package bulkhead

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"

	"chasqui/backend/queue"
	"chasqui/node"
)

// Calls to a host share a connection. Behind hundreds of large calls, all calls would time out and be sent again. So
// large calls wait in the frontend, where partitions take turns.
const (
	// smallCallBytes is the size up to which only the number of calls is limited.
	smallCallBytes = 16 << 10
	// partitionBytes is what a slot commits in a round trip. slotBytes leaves room beside one busy partition.
	partitionBytes, slotBytes = 4 << 20, 6 << 20
	// firstAnswerBytes is the expected size of an answer before a partition has given any.
	firstAnswerBytes = 128 << 10
	// idleSizesMax is how many partitions without calls a window remembers.
	idleSizesMax = 256
)

// window limits the bytes that are under way to a slot, or from it. Its methods may be called concurrently.
type window struct {
	bytes fairQueue

	mu    sync.Mutex // guards the fields below, and those of each answerSize
	sizes map[queue.PartitionID]*answerSize
	calls int
	// answers counts the calls that have succeeded. silent says that none has since a call began to wait in vain. Calls
	// then do not wait, because they would hold up the large requests for other slots (Turnstile).
	answers int
	silent  bool
}

// answerSize predicts the size of a partition's next answer.
type answerSize struct{ bytes, calls int }

// passage is a call in a window. The zero value is a call that needs no window.
type passage struct {
	window *window
	size   *answerSize
	grant  grant // zero for a small call
}

func newWindow(clock node.Clock) *window {
	return &window{bytes: fairQueue{clock: clock, capacity: slotBytes, flowMax: partitionBytes},
		sizes: map[queue.PartitionID]*answerSize{}}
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
	if p.size = w.sizes[id]; p.size == nil {
		if len(w.sizes) >= 2*w.calls+idleSizesMax {
			maps.DeleteFunc(w.sizes, func(_ queue.PartitionID, s *answerSize) bool { return s.calls == 0 })
		}
		p.size = &answerSize{bytes: firstAnswerBytes}
		w.sizes[id] = p.size
	}
	p.size.calls++
	w.calls++
	small := cmp.Or(bytes, p.size.bytes) <= smallCallBytes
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
	size := p.size
	p.grant, err = w.bytes.acquire(ctx, func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return cmp.Or(bytes, size.bytes)
	}, id)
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
	p.size.calls--
	p.window.calls--
	if result != nil {
		p.window.answers, p.window.silent = p.window.answers+1, false
		bytes := 0
		for i := range result.Messages {
			bytes += len(result.Messages[i].Body) + len(result.Messages[i].Attributes)
		}
		p.size.bytes = max(bytes, p.size.bytes-p.size.bytes/4)
	}
	p.window.mu.Unlock()
	if p.grant.flow != nil {
		p.window.bytes.release(p.grant)
	}
}
