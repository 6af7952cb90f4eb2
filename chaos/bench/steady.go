package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chasqui/chaos/load"
)

const (
	// steadyReceivers keep up with a steady load, also over a slow network.
	steadyReceivers = 30
	// machines is how many servers a replicated system has. Clients take them in turn, by their numbers.
	machines = 3
	// leaderProbes is how many sends show how fast a machine answers.
	leaderProbes = 20
)

// findLeader returns the number of the machine that answers a send soonest. It leaves the queue empty.
func findLeader(ctx context.Context, service Service, queue string) (leader int, err error) {
	var best time.Duration
	for machine := range machines {
		client, err := service.Connect(queue, machine, 1, load.Bodies{Bytes: bodyBytes})
		if err != nil {
			return 0, err
		}
		o, clients := load.Options{Messages: leaderProbes, Duration: directionMax}, []load.Client{client}
		sent := load.Run(ctx, "send", o, clients, load.Send)
		received := load.Run(ctx, "receive", o, clients, load.ReceiveDelete)
		client.Close()
		if received.Messages < leaderProbes {
			return 0, errors.Join(errors.New("cannot find the leader"), sent.Err, received.Err)
		}
		if machine == 0 || sent.P50 < best {
			leader, best = machine, sent.P50
		}
	}
	return leader, nil
}

// doSteady sends at a steady rate while consumers keep up, and returns the figures of sends, arrivals and the probe.
func (w work) doSteady(ctx context.Context, service Service, queue string, clients []load.Client,
	progress io.Writer) ([]figures, error) {
	before, err := readCPUTimes(service)
	if err != nil {
		return nil, err
	}
	var sent, received load.Result
	synced, probeErr := withProbes(ctx, w.duration, clients[steadyReceivers:], progress, func(senders []load.Client) {
		sent, received = load.Steady(ctx, w.every, w.duration, senders, clients[:steadyReceivers])
	})
	after, err := readCPUTimes(service)
	if err := errors.Join(ctx.Err(), probeErr, err); err != nil {
		return nil, err
	}
	fmt.Fprintf(progress, "  %v\n  %v\n", sent, received)
	if sent.Messages == 0 {
		return nil, fmt.Errorf("no message was acknowledged: %w", sent.Err)
	}
	of, err := figuresOf(sent, before, after, service)
	arrival := timesOf(received)
	arrival[failures] = float64(max(0, sent.Messages-received.Messages)) / float64(sent.Messages)
	return []figures{of, arrival, timesOf(synced)}, err
}
