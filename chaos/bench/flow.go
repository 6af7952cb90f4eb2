package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"chasqui/chaos/load"
)

// flowRequestsAhead is how many requests each producer of a flow may be ahead of the consumers.
const flowRequestsAhead = 4

// doFlow lets half of the clients send while the others receive and delete, as fast as the queue stays almost empty.
// The results are those of the consumers.
func (w work) doFlow(ctx context.Context, service Service, clients []load.Client,
	progress io.Writer) ([]figures, error) {
	producers, consumers := clients[:len(clients)/2], clients[len(clients)/2:]
	before, err := readCPUTimes(service)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, directionMax)
	defer cancel()
	// waiting has a token for each message in the queue, and unsent has one for each request that is still to be made.
	waiting := make(chan struct{}, flowRequestsAhead*len(producers)*w.batch)
	unsent := make(chan struct{}, w.messages/w.batch)
	for range cap(unsent) {
		unsent <- struct{}{}
	}
	close(unsent)
	options := load.Options{Messages: cap(unsent) * w.batch, Duration: directionMax}
	var sent, received load.Result
	var after cpuTimes
	var running sync.WaitGroup
	running.Go(func() {
		sent = load.Run(ctx, "send", options, producers, func(c load.Client) (int, error) {
			return sendAhead(ctx, c, w.batch, unsent, waiting)
		})
	})
	consuming := options
	consuming.Ended = func() { after, err = readCPUTimes(service) }
	received = load.Run(ctx, "receive and delete", consuming, consumers, func(c load.Client) (int, error) {
		n, err := load.ReceiveDelete(c)
		for range n {
			select {
			case <-waiting:
			default: // a duplicate
			}
		}
		return n, err
	})
	running.Wait()
	fmt.Fprintf(progress, "  %v\n  %v\n", sent, received)
	if err := errors.Join(err, ctx.Err(), sent.Err); err != nil {
		return nil, err
	}
	of, err := figuresOf(received, before, after, service)
	return []figures{of}, err
}

// sendAhead sends a batch as soon as the queue has room for it. It sends nothing once all requests have been made.
func sendAhead(ctx context.Context, c load.Client, batch int, unsent <-chan struct{},
	waiting chan<- struct{}) (int, error) {
	if _, more := <-unsent; !more {
		return 0, pause(ctx, time.Millisecond)
	}
	for range batch {
		select {
		case waiting <- struct{}{}:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return load.Send(c)
}
