package replication

import (
	"context"
	"errors"
	"sync"
	"time"

	"chasqui/node"
)

// snapshotBytesPerSecond limits how fast a host writes snapshots and reads them back, for all its groups together. At
// the disk's full speed, a snapshot of a gigabyte would keep the disk and one CPU from appending entries for seconds.
const snapshotBytesPerSecond = 64 << 20

// errAbandoned means that a snapshot was not finished because the replica is closing.
var errAbandoned = errors.New("snapshot abandoned: the replica is closing")

// rateLimiter spreads bulk I/O over time. Each call reserves an interval, as long as its bytes take at the given rate.
// The interval comes after those of all earlier calls, and the call waits until its own interval begins. The methods
// may be called concurrently.
type rateLimiter struct {
	clock node.Clock

	mu     sync.Mutex // guards nextAt
	nextAt time.Time  // when the next bytes may be written or read
}

// take waits until n bytes may be written or read, at the rate snapshotBytesPerSecond. The first call after an idle
// period does not wait. If stop is closed during the wait, take returns errAbandoned.
func (l *rateLimiter) take(n int, stop <-chan struct{}) error {
	return l.takeAt(snapshotBytesPerSecond, n, stop)
}

// takeAt is take with the given rate.
func (l *rateLimiter) takeAt(bytesPerSecond int64, n int, stop <-chan struct{}) error {
	l.mu.Lock()
	now := l.clock.Now()
	if l.nextAt.Before(now) {
		l.nextAt = now
	}
	wait := l.nextAt.Sub(now)
	l.nextAt = l.nextAt.Add(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
	l.mu.Unlock()

	if wait > 0 && node.WaitFor(context.Background(), l.clock, stop, wait) {
		return errAbandoned
	}
	return nil
}
