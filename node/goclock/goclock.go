// Package goclock is the clock of the Go runtime. It is the system's clock, or in the simulator that of the virtual
// machine. Components must use the clock of their node.Host, which tests can replace.
package goclock

import (
	"time"

	"chasqui/node"
)

// Clock implements node.Clock.
type Clock struct{}

// Now returns the wall clock's time with a monotonic reading.
func (Clock) Now() time.Time { return time.Now() }

// NewTimer returns a timer of the Go runtime.
func (Clock) NewTimer(d time.Duration) node.Timer { return timer{time.NewTimer(d)} }

// timer gives time.Timer's channel a method.
type timer struct{ *time.Timer }

// C returns the channel on which the time arrives.
func (t timer) C() <-chan time.Time { return t.Timer.C }
