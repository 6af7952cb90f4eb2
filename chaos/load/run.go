package load

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Client is one of the clients of a phase. It sends the next request when the last one is answered.
type Client interface {
	// Send sends the messages of one request, and returns how many were acknowledged. It passes due to a Source.
	Send(due time.Time) (messages int, err error)
	// ReceiveDelete receives the messages of one answer and deletes them. It returns 0 if there was none for a second.
	// It passes each body and arrived to ReadStamp, before it deletes.
	ReceiveDelete(arrived func(due time.Time)) (messages int, err error)
	Close()
}

// Send is a request for Run.
func Send(c Client) (messages int, err error) { return c.Send(time.Now()) }

// ReceiveDelete is a request for Run.
func ReceiveDelete(c Client) (messages int, err error) { return c.ReceiveDelete(nil) }

// Options say when a phase ends, and how fast it is.
type Options struct {
	// Messages is the number of acknowledged messages that end the phase, 0 for no such end.
	Messages int
	// Duration ends it in any case.
	Duration time.Duration
	// Attempts is how often a client tries a request before it has failed. Between two attempts it waits like AWS's
	// SDKs. 0 is one attempt.
	Attempts int
	// Every is the time from one request of a client to its next one, if the first is answered by then. 0 is no pause.
	Every time.Duration
	// Ended is called when the phase ends, if it is not nil. Clients may still wait for their last answers then.
	Ended func()
}

// retryPause is how long a client waits after an error.
const retryPause = 5 * time.Millisecond

// Run lets clients work side by side, each with one request after the other, until the phase ends.
func Run(
	ctx context.Context, name string, o Options, clients []Client, request func(Client) (messages int, err error),
) Result {
	ctx, cancel := context.WithTimeout(ctx, o.Duration)
	defer cancel()
	all := recorder{start: time.Now()}
	var running sync.WaitGroup
	running.Go(func() {
		<-ctx.Done()
		if o.Ended != nil {
			o.Ended()
		}
	})
	for _, client := range clients {
		running.Go(func() {
			for ctx.Err() == nil {
				begin := time.Now()
				messages, err := request(client)
				for attempt := 1; err != nil && attempt < o.Attempts && ctx.Err() == nil; attempt++ {
					pause(ctx, backoff(attempt))
					messages, err = request(client)
				}
				if err != nil {
					all.failed(err)
					pause(ctx, retryPause)
					continue
				}
				if messages == 0 {
					continue
				}
				if total := all.done(begin, messages); o.Messages > 0 && total >= o.Messages {
					cancel()
				}
				pause(ctx, time.Until(begin.Add(o.Every)))
			}
		})
	}
	running.Wait()
	return all.result(name)
}

// backoff returns how long an SDK waits after a failed attempt: a random part of two seconds, and of four after the
// next one (aws-sdk-go-v2, aws/retry).
func backoff(attempt int) time.Duration {
	return time.Duration(rand.Int64N(int64(time.Second) << attempt))
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
