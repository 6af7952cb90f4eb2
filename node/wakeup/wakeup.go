// Package wakeup wakes a background task when it may have work.
package wakeup

import "context"

// Signal wakes one task. Notifications that arrive while the task is busy count as one, and none is lost. A task that
// also waits for other events receives from the Signal in a select, or with node.WaitFor.
type Signal chan struct{}

// New returns a Signal without a pending notification.
func New() Signal { return make(Signal, 1) }

// Notify wakes the task, or makes its next wait return at once. It never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default: // a notification is already pending
	}
}

// Wait blocks until the next notification. It returns false if ctx ends first.
func (s Signal) Wait(ctx context.Context) bool {
	select {
	case <-s:
		return true
	case <-ctx.Done():
		return false
	}
}
