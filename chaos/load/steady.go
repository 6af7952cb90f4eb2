package load

import (
	"context"
	"encoding/binary"
	"encoding/hex"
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

// StampBytes is the length of the time at the beginning of a body.
const StampBytes = 16

// epoch is what stamps count from, on the monotonic clock.
var epoch = time.Now()

// Stamp writes the time at which a message was due at the beginning of its body, if the body is long enough.
func Stamp(body []byte, due time.Time) {
	if len(body) >= StampBytes {
		hex.Encode(body, binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(due.Sub(epoch))))
	}
}

// ReadStamp passes the time in a body to arrived, unless arrived is nil or the body has none.
func ReadStamp(body []byte, arrived func(due time.Time)) {
	var since [8]byte
	if arrived == nil || len(body) < StampBytes {
		return
	}
	if _, err := hex.Decode(since[:], body[:StampBytes]); err == nil {
		arrived(epoch.Add(time.Duration(binary.BigEndian.Uint64(since[:]))))
	}
}
