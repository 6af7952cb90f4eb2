package frontend

import (
	"sync/atomic"
	"time"

	"chasqui/backend/queue"
)

// A response stays in memory until its client has read it. When responses have used up their memory budget
// (Config.MaxHeldBytes), the frontend rejects receives, but only for queues that have recently returned a large
// response. This file remembers those queues. Receives from other queues continue until a higher limit is reached
// (connlimit.Limiter.Overfull).

const (
	// smallResponseBytes is the total size of messages above which a response counts as large.
	smallResponseBytes = 64 << 10
	// largeResponseMarkTTL is how long a queue stays marked after a large response.
	largeResponseMarkTTL = 30 * time.Second
)

// largeResponses is a lock-free hash table of the marked queues. The index is the queue's ID modulo the table's prime
// size, and the value is the Unix time in milliseconds at which the mark expires. Queues whose IDs collide share a
// mark.
type largeResponses [4093]atomic.Int64

// markIfLarge marks a queue if the messages of one response from it are large.
func (l *largeResponses) markIfLarge(queueID uint64, messages []queue.Message, now time.Time) {
	bytes := 0
	for i := range messages {
		m := &messages[i]
		bytes += max(len(m.Body)+len(m.Attributes), m.ExpandedBytes) // Body is nil if it was compressed as JSON
	}
	if bytes > smallResponseBytes {
		l[queueID%uint64(len(l))].Store(now.Add(largeResponseMarkTTL).UnixMilli())
	}
}

// isMarked reports whether a queue is marked.
func (l *largeResponses) isMarked(queueID uint64, now time.Time) bool {
	return now.UnixMilli() < l[queueID%uint64(len(l))].Load()
}
