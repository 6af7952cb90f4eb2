package push

import (
	"context"
	"time"

	"chasqui/node"
)

// DeadLetter sends a message of a topic to a dead-letter queue that delivers at most once. The message is deleted
// first, so that no other frontend sends it again if this one dies. It is then only in memory. So a subscription sends
// one batch at a time, and its other dead letters stay in its queue.
type DeadLetter interface {
	// Try makes an attempt. After an error it is called again.
	Try(ctx context.Context) error
	// Abandon counts the message as lost.
	Abandon(cause string)
}

// deadLetterWait is how long a batch waits for its turn, and the time between two attempts.
const deadLetterWait = 10 * time.Second

// deadLetter deletes the messages of a request and sends their dead letters, or leaves them in their queue for later.
func (r *Request) deadLetter(ctx context.Context) {
	if len(r.Messages) == 0 {
		return
	}
	q := r.queue
	timer := q.host.Clock.NewTimer(deadLetterWait)
	defer timer.Stop()
	select {
	case q.deadTurn <- struct{}{}:
	case <-timer.C():
		return
	case <-ctx.Done():
		return
	}
	by, size := holder{QueueKey: q.key}, sizeOf(r.Messages)
	q.memory.force(by, size)
	end := func() {
		q.memory.give(by, size)
		<-q.deadTurn
	}
	started := q.requests.Go("dead letters", func(ctx context.Context) {
		defer end()
		r.deleteThenSend(ctx)
	})
	if !started {
		end()
	}
}

func (r *Request) deleteThenSend(ctx context.Context) {
	q := r.queue
	hiddenUntil := r.until
	if !r.extend(ctx, holdWaitMax) || q.host.Clock.Now().After(hiddenUntil) {
		return // another frontend may have them
	}
	deleted := q.delete(ctx, r.handles(), "", r.until) && q.host.Clock.Now().Before(r.until)
	for _, outcome := range r.outcomes {
		if !deleted {
			outcome.DeadLetter.Abandon("the subscription's queue did not confirm the delete in time")
		} else if !q.complete(ctx, outcome.DeadLetter) {
			outcome.DeadLetter.Abandon("the frontend stopped while the dead-letter queue was unavailable")
		}
	}
}

// complete tries a dead letter until it is sent, and returns false if ctx ends before.
func (q *queue) complete(ctx context.Context, letter DeadLetter) bool {
	for err := letter.Try(ctx); err != nil; err = letter.Try(ctx) {
		q.noteWait(err, deadLetterWait)
		if node.Wait(ctx, q.host.Clock, deadLetterWait) != nil {
			return false
		}
	}
	return true
}
