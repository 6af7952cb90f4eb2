package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/chaos/load"
)

// Keeper is a client of another product that can leave messages unacknowledged.
type Keeper interface {
	// Keep receives some messages, and returns their number. Close returns them to the queue.
	Keep() (int, error)
}

func keep(c load.Client) (int, error) {
	if keeper, ok := c.(Keeper); ok {
		return keeper.Keep()
	}
	return 0, errors.ErrUnsupported
}

// runPeerBacklog builds and drains a backlog of so many bytes in another product. It only counts the messages.
func runPeerBacklog(ctx context.Context, o Backlogs, s *shape, bytes int, peer System,
	dir string) (*backlogResult, error) {
	r := new(backlogResult)
	service, err := peer.Start(dir)
	if err != nil {
		return r, err
	}
	defer service.Stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	queues := s.queueCount(o.MaxMemory)
	// Each part of the backlog has a connection, and the same number of full batches.
	parts := max(queues, s.clientCount())
	each := max(1, bytes/s.bodyBytes/parts/s.batch()) * s.batch()
	r.messages, r.entered = int64(parts*each), int64(parts*each*s.bodyBytes)
	step := func(parts, each int, request func(load.Client) (int, error)) {
		var clients sync.WaitGroup
		for first := range s.clientCount() {
			clients.Go(func() {
				for part := first; part < parts && ctx.Err() == nil; part += s.clientCount() {
					c, err := service.Connect(fmt.Sprint("q", part%queues), part, s.batch(), randomBodies(s.bodyBytes))
					if err == nil {
						err = repeat(ctx, c, each, o.Patience, request)
						c.Close()
					}
					if err != nil {
						fail(err)
					}
				}
			})
		}
		clients.Wait()
	}
	time.Sleep(settling)
	idle, idleErr := usageOf(service.PIDs(), func() { time.Sleep(idling) })
	work, err := usageOf(service.PIDs(), func() {
		for i := 0; i < queues && ctx.Err() == nil; i++ {
			if err := service.CreateQueue(fmt.Sprint("q", i)); err != nil {
				fail(err)
			}
		}
		step(parts, each, load.Send)
		if s.held {
			step(1, parts*each, keep)
		}
		step(parts, each, load.ReceiveDelete)
	})
	r.add(work, idle)
	return r, errors.Join(idleErr, err, context.Cause(ctx))
}

// repeat repeats a request until it has handled so many messages. A consumer may get a few less, because others have
// got more.
func repeat(ctx context.Context, c load.Client, left int, patience time.Duration,
	request func(load.Client) (int, error)) error {
	const unevenMax = 100
	all := left
	for last := time.Now(); left > 0 && ctx.Err() == nil; {
		switch n, err := request(c); {
		case n > 0:
			left, last = left-n, time.Now()
		case err == nil && left < min(all/10, unevenMax):
			return nil
		case time.Since(last) > patience:
			return cmp.Or(err, fmt.Errorf("%d messages have not arrived", left))
		default:
			time.Sleep(retryPause)
		}
	}
	return nil
}
