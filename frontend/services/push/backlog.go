package push

import (
	"context"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
)

// A queue has one receive in flight at a time, and each receive and each delete is a Raft commit. A fast server would
// therefore wait for chasqui most of the time, unless these commands carry whole batches.

// gatherTime is how long a receive or a delete waits for further requests to end. It is about the time of a commit, so
// a slow server loses little.
const gatherTime = 2 * time.Millisecond

// awaitBatch waits briefly until enough requests may begin for a whole batch of a backlog. Otherwise the next receive
// would begin with the first response, and ask for a single message.
func (q *queue) awaitBatch(ctx context.Context, to route) {
	if !q.backlogged || to.plan.BatchSize > 0 { // then each request has a batch
		return
	}
	clock := q.host.Clock
	end := clock.Now().Add(gatherTime)
	for {
		q.mu.Lock()
		busy := q.pace.busy
		q.mu.Unlock()
		mayBeginBatch := busy == 0 || to.Record.Attributes.PushConcurrency-busy >= batchMax
		if mayBeginBatch || !node.WaitFor(ctx, clock, q.ended, end.Sub(clock.Now())) {
			return
		}
	}
}

// awaitMessages long-polls the queue, unless it probably has a backlog.
func (q *queue) awaitMessages(ctx context.Context, record *catalog.Queue) (polled bool, err error) {
	if q.backlogged {
		q.backlogged = false
		return false, nil
	}
	return true, q.frontend.Partitions.Await(ctx, record, awaitTime)
}

// deletion is a batch of messages that several requests have delivered. queue.mu guards it while it is queue.deleting.
type deletion struct {
	handles  []string      // their receipt handles
	until    time.Time     // when the last of their visibility timeouts ends
	complete chan struct{} // closed if the batch need not wait for more
}

// deleteTogether is delete for a request that has ended. A single message shares a command with those of the requests
// that end within gatherTime. The first of these requests sends the command, and keeps its memory until then, so that
// Close waits for it.
func (q *queue) deleteTogether(ctx context.Context, handles []string, until time.Time) {
	if len(handles) != 1 {
		q.delete(ctx, handles, "", until)
		return
	}
	d, isFirst := q.joinDeletion(handles[0], until)
	if !isFirst {
		return
	}
	node.WaitFor(context.WithoutCancel(ctx), q.host.Clock, d.complete, gatherTime)
	q.mu.Lock()
	if q.deleting == d {
		q.deleting = nil
	}
	q.mu.Unlock()
	q.delete(ctx, d.handles, "", d.until)
}

// joinDeletion adds a message to the open batch, or begins one.
func (q *queue) joinDeletion(handle string, until time.Time) (d *deletion, isFirst bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	isFirst = q.deleting == nil
	if isFirst {
		q.deleting = &deletion{complete: make(chan struct{})}
	}
	d = q.deleting
	d.handles = append(d.handles, handle)
	if until.After(d.until) {
		d.until = until
	}
	if len(d.handles) == batchMax || q.pace.busy == 0 {
		q.deleting = nil
		close(d.complete)
	}
	return d, isFirst
}
