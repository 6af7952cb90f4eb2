package replication

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// heartbeatBatcher lets the heartbeats of all groups of a process leave together. One by one, each wakes both hosts,
// and an idle cluster spends most of its processor time on that. Half as many heartbeats, one by one, need a quarter
// more than these. Its methods may be called concurrently.
type heartbeatBatcher struct {
	mu   sync.Mutex    // guards next
	next chan struct{} // closed when those that wait may leave; nil if none waits
}

// heartbeatDelayDivisor divides the heartbeat timeout: the first heartbeat waits for so long. raft begins the next one
// a tenth to a fifth of the timeout after the last was answered, so all are there by then. A follower hears from its
// leader every 0.2 to 0.3 of its timeout.
const heartbeatDelayDivisor = 10

// wait returns once the heartbeats leave, which is after patience for the first of them, or when done is closed.
func (h *heartbeatBatcher) wait(clock node.Clock, patience time.Duration, done <-chan struct{}) {
	h.mu.Lock()
	next := h.next
	first := next == nil
	if first {
		next = make(chan struct{})
		h.next = next
	}
	h.mu.Unlock()
	if !first {
		select {
		case <-next:
		case <-done:
		}
		return
	}
	timer := clock.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-done:
	}
	h.mu.Lock()
	h.next = nil
	h.mu.Unlock()
	close(next)
}

// isHeartbeat tells a heartbeat from other requests without entries. raft sends those to say what is committed, and
// nothing else goes to the follower meanwhile.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}
