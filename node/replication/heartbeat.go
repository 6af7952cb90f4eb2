package replication

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// This file makes Raft's heartbeats cheap and robust. Leaders send the heartbeats of all their groups at the same
// moment, and followers respond to heartbeats even while Raft's main loop waits for a slow disk.

// heartbeatBatcher coalesces the heartbeats of all groups of a process. Each separate heartbeat wakes both hosts, and
// an idle cluster would spend most of its CPU time on these wakeups. Sending separate heartbeats half as often would
// still cost 25 % more than coalescing them. The methods of heartbeatBatcher may be called concurrently.
type heartbeatBatcher struct {
	mu   sync.Mutex    // guards next
	next chan struct{} // closed when the waiting heartbeats may be sent; nil if none waits
}

// The first heartbeat of a batch waits for HeartbeatTimeout/heartbeatDelayDivisor. Raft starts the next heartbeat 0.1
// to 0.2 timeouts after the last response, so a wait of 0.1 timeouts lets all groups join the batch. A follower thus
// hears from its leader every 0.2 to 0.3 timeouts.
const heartbeatDelayDivisor = 10

// wait blocks until the current batch is released, or until done is closed. The first caller starts a batch, and
// releases it after delay.
func (h *heartbeatBatcher) wait(clock node.Clock, delay time.Duration, done <-chan struct{}) {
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

	node.WaitFor(context.Background(), clock, done, delay)
	h.mu.Lock()
	h.next = nil
	h.mu.Unlock()
	close(next)
}

// isHeartbeat reports whether a request is a heartbeat. Raft also sends other requests without entries, to pass on the
// commit index. Those must not be delayed, because Raft sends no entries to the follower while one is in flight.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}

// On a follower, a heartbeat waits at most HeartbeatTimeout/heartbeatWaitDivisor for Raft's main loop.
const heartbeatWaitDivisor = 5

// deliverHeartbeat passes a heartbeat of the current term to Raft. If Raft is busy, deliverHeartbeat responds in its
// place, because a slow disk may block Raft for longer than the leader waits. That is safe because the response
// acknowledges no entry. It only says that this replica has not voted in a later term.
func (r *Replica) deliverHeartbeat(ctx context.Context, instance *raftInstance,
	req *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.HeartbeatTimeout/heartbeatWaitDivisor)
	defer cancel()
	result, err := instance.transport.deliver(ctx, raft.RPC{Command: req})
	switch {
	case err == nil:
		return result.(*raft.AppendEntriesResponse), nil
	case ctx.Err() != nil && req.Term == instance.raft.CurrentTerm(): // Raft is busy, and the term is still the same
		return &raft.AppendEntriesResponse{RPCHeader: req.RPCHeader, Term: req.Term, Success: true}, nil
	default:
		return nil, err
	}
}
