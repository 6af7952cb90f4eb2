package bulkhead

import (
	"context"
	"errors"
	"maps"
	"sync"

	"chasqui/backend/queue"
	"chasqui/node"
)

// This file limits the bytes in flight between a frontend and a slot (a Raft group that stores partitions of many
// queues). All calls to a host share one connection. If hundreds of large calls were queued on it, all calls would time
// out and be retried. So large calls wait in the frontend instead, where a fair queue divides the bytes among the
// partitions.
//
// Each slot has two such flow-control windows. One limits the size of commands, such as sends. The other limits the
// size of the responses to receives, which it predicts from the earlier responses of the same partition.

const (
	// smallCallBytes is the size up to which a call never waits for a window. Only the number of such calls is limited.
	smallCallBytes = 16 << 10
	// partitionBytes bounds the bytes in flight for one partition. It is as much as a slot commits in one round trip.
	partitionBytes = 4 << 20
	// slotBytes is the size of a window. It exceeds partitionBytes, so that one busy partition leaves space for others.
	slotBytes = 6 << 20
	// firstResponseBytes is the predicted response size of a partition that has not responded yet.
	firstResponseBytes = 128 << 10
	// idleEstimatesMax is roughly how many predictions a window keeps for partitions that have no call in progress.
	idleEstimatesMax = 256
)

// window limits the bytes in flight in one direction, to a slot or from it. Its methods may be called concurrently.
type window struct {
	semaphore fairQueue

	mu        sync.Mutex // guards the fields below, and those of each sizeEstimate
	estimates map[queue.PartitionID]*sizeEstimate
	calls     int // calls that are waiting or in flight
	successes int // calls that have succeeded so far
	// stalled is true if a call timed out waiting for the window, and no call has succeeded since it began to wait.
	// Calls are then rejected at once if the window is full. If they waited, they would keep their share of the
	// Turnstile, and delay the large requests for other slots.
	stalled bool
}

// sizeEstimate predicts the size of a partition's next response.
type sizeEstimate struct {
	bytes int // the prediction
	calls int // the partition's calls that are waiting or in flight
}

// windowCall is one call that has entered a window. The zero value stands for a call that needs no window.
type windowCall struct {
	window   *window
	estimate *sizeEstimate
	grant    grant // zero for a small call
}

func newWindow(clock node.Clock) *window {
	return &window{
		semaphore: fairQueue{clock: clock, capacity: slotBytes, flowMax: partitionBytes},
		estimates: map[queue.PartitionID]*sizeEstimate{},
	}
}

// enterWindow waits until there is space for a command, or for the response if the command is a receive. The caller
// must call leave on the result, even after an error. Receives have their own window, so that sends cannot starve them.
func (s *slotLimits) enterWindow(ctx context.Context, command *queue.Command) (windowCall, error) {
	if command.Kind == queue.KindReceive {
		return s.receives.enter(ctx, command.Partition, predictSize)
	}
	if bytes := command.SizeHint(); bytes > smallCallBytes {
		return s.sends.enter(ctx, command.Partition, bytes)
	}
	return windowCall{}, nil
}

// predictSize, as the size of a call, makes enter use the partition's predicted response size.
const predictSize = 0

// enter waits until the window has space for a call of the given size to the partition id. It returns ErrFull if that
// takes too long.
func (w *window) enter(ctx context.Context, id queue.PartitionID, bytes int) (call windowCall, err error) {
	call.window = w
	w.mu.Lock()
	call.estimate = w.estimateOf(id)
	call.estimate.calls++
	w.calls++
	isSmall := call.estimate.sizeOfCall(bytes) <= smallCallBytes
	successesBefore := w.successes
	timeout := slotAcquireTimeout
	if w.stalled {
		timeout = 0
	}
	w.mu.Unlock()
	if isSmall {
		return call, nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrFull)
	defer cancel()
	estimate := call.estimate
	sizeAtAdmission := func() int { // the prediction may change while the call waits
		w.mu.Lock()
		defer w.mu.Unlock()
		return estimate.sizeOfCall(bytes)
	}
	call.grant, err = w.semaphore.acquire(ctx, sizeAtAdmission, id)
	if errors.Is(err, ErrFull) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.stalled = w.successes == successesBefore
	}
	return call, err
}

// estimateOf returns the estimate of a partition, and creates it if there is none. The caller holds w.mu.
func (w *window) estimateOf(id queue.PartitionID) *sizeEstimate {
	if estimate := w.estimates[id]; estimate != nil {
		return estimate
	}
	// Drop the idle estimates only when they are the majority, so that the cost of the scan is amortized.
	if len(w.estimates) >= 2*w.calls+idleEstimatesMax {
		maps.DeleteFunc(w.estimates, func(_ queue.PartitionID, e *sizeEstimate) bool { return e.calls == 0 })
	}
	estimate := &sizeEstimate{bytes: firstResponseBytes}
	w.estimates[id] = estimate
	return estimate
}

// sizeOfCall returns bytes, or the prediction if bytes is predictSize. The caller holds window.mu.
func (e *sizeEstimate) sizeOfCall(bytes int) int {
	if bytes == predictSize {
		return e.bytes
	}
	return bytes
}

// leave releases the call's bytes, and updates the prediction from result. result is nil if the call has failed.
func (call windowCall) leave(result *queue.Result) {
	if call.window == nil {
		return
	}
	call.window.mu.Lock()
	call.estimate.calls--
	call.window.calls--
	if result != nil {
		call.window.successes++
		call.window.stalled = false
		bytes := 0
		for i := range result.Messages {
			m := &result.Messages[i]
			bytes += max(len(m.Body)+len(m.Attributes), m.ExpandedBytes) // the window also bounds what is expanded at once
		}
		// The prediction rises at once, and falls by at most a quarter with each response.
		call.estimate.bytes = max(bytes, call.estimate.bytes-call.estimate.bytes/4)
	}
	call.window.mu.Unlock()
	if call.grant != (grant{}) { // a small call has no grant
		call.window.semaphore.release(call.grant)
	}
}
