package load

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// drainMax bounds how long receivers go on after the last send.
const drainMax = 30 * time.Second

var errOverdue = errors.New("no client was free for the send")

// Steady sends a request every so often, whether earlier ones are answered or not, and lets receivers take the
// messages. All times count from the moment at which a send was due, so a stall counts for each send that it delays.
// It returns the times until the answer to a send, and until the receive of a message.
func Steady(ctx context.Context, every, duration time.Duration, senders, receivers []Client) (sent, received Result) {
	sends, receives := recorder{start: time.Now()}, recorder{start: time.Now()}
	receiving, stop := context.WithCancel(ctx)
	defer stop()
	var sending, all sync.WaitGroup
	var next atomic.Int64
	for _, client := range senders {
		sending.Go(func() {
			for ctx.Err() == nil {
				after := time.Duration(next.Add(1)) * every
				if after > duration {
					return
				}
				if time.Since(sends.start) > duration+drainMax {
					sends.failed(errOverdue)
					continue
				}
				due := sends.start.Add(after)
				if pause(ctx, time.Until(due)); ctx.Err() != nil {
					return
				}
				if messages, err := client.Send(due); err != nil {
					sends.failed(err)
				} else {
					sends.done(due, messages)
				}
			}
		})
	}
	for _, client := range receivers {
		all.Go(func() {
			for receiving.Err() == nil {
				if _, err := client.ReceiveDelete(func(due time.Time) { receives.done(due, 1) }); err != nil {
					receives.failed(err)
					pause(receiving, retryPause)
				}
			}
		})
	}
	sending.Wait()
	sent = sends.result("send")
	for end := time.Now().Add(drainMax); receives.total() < sent.Messages && time.Now().Before(end) && ctx.Err() == nil; {
		pause(ctx, retryPause)
	}
	stop()
	all.Wait()
	return sent, receives.result("from send to receive")
}
