package messages

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/node"
)

const (
	// replayPatience is how long a replay retries without progress, for example during a failover. It pauses for
	// replayPause after each failure.
	replayPatience = time.Minute
	replayPause    = 500 * time.Millisecond
	// capPatience replaces replayPatience at the cap of the destination. It is short, because consumers are often stopped
	// for a replay.
	capPatience = 3 * time.Second
	// arrivalPatience is how long a replay finally waits for the messages that are still on their way.
	arrivalPatience = 5 * time.Second
)

// replayer takes kept messages in order. A take can be repeated safely, so it retries after any temporary failure.
type replayer struct {
	queue taker
	clock node.Clock
	to    string
	// rate bounds the messages per second, unless it is 0.
	rate int
	show func(replayed int) error

	// gone counts the messages that were no longer kept.
	replayed, gone int
	// inDoubt has the messages that an attempt with an unknown outcome may have replayed.
	inDoubt map[peek.Address]bool
}

func (r *replayer) run(ctx context.Context, untried []peek.Address) error {
	r.inDoubt = map[peek.Address]bool{}
	most := peek.TakeMax
	if r.rate > 0 {
		most = min(most, max(1, r.rate/batchesPerSecond))
	}
	lastProgress := r.clock.Now()
	var rest []peek.Address // of the previous batch
	for hasMore := len(untried) > 0; hasMore; {
		began := r.clock.Now()
		added := min(len(untried), most-len(rest))
		batch := slices.Concat(rest, untried[:added])
		untried = untried[added:]
		var err error
		rest, err = r.take(context.WithoutCancel(ctx), batch) // see errInterrupted
		settled := len(batch) - len(rest)
		hasMore = len(rest)+len(untried) > 0
		if showErr := r.show(r.replayed); showErr != nil {
			return showErr
		}

		var pause time.Duration
		if r.rate > 0 && hasMore {
			pause = time.Duration(settled)*time.Second/time.Duration(r.rate) - node.Since(r.clock, began)
		}
		if settled > 0 {
			lastProgress = r.clock.Now()
		}
		if err != nil {
			if node.Since(r.clock, lastProgress) >= patienceAfter(err) {
				return err
			}
			pause = max(pause, replayPause)
		}
		if hasMore && (ctx.Err() != nil || (pause > 0 && node.Wait(ctx, r.clock, pause) != nil)) {
			return errInterrupted
		}
	}
	return nil
}

// patienceAfter returns for how long a replay without progress retries after an error.
func patienceAfter(err error) time.Duration {
	switch code := cli.ExitCode(err, 0); {
	case access.HasCause(err, access.CapReached):
		return capPatience
	case code == cli.ExitUnavailable, code == cli.ExitUnknown:
		return replayPatience
	default:
		return 0
	}
}

// take replays one batch, and returns those of its messages that are still pending, in their order.
func (r *replayer) take(ctx context.Context, batch []peek.Address) (rest []peek.Address, err error) {
	outcomes, err := r.queue.Take(ctx, &peek.Take{Addresses: batch, Action: peek.Move, State: peek.Deleted, To: r.to})
	if err != nil {
		for _, address := range batch {
			r.inDoubt[address] = r.inDoubt[address] || cli.ExitCode(err, 0) == cli.ExitUnknown
		}
		return batch, err
	}
	for i, outcome := range outcomes {
		address := batch[i]
		switch outcome.Status {
		case peek.Done, peek.Gone:
			if outcome.Status == peek.Done || r.inDoubt[address] {
				r.replayed++
			} else {
				r.gone++
			}
			delete(r.inDoubt, address)
			continue
		case peek.Unknown:
			r.inDoubt[address] = true
			err = cli.Unknown("message %s may or may not have been replayed: %s", address.ID, outcome.Reason)
		case peek.Failed:
			err = cli.Unavailable("message %s was not replayed: %s", address.ID, outcome.Reason)
		case peek.Refused, peek.Skipped:
			return append(rest, batch[i:]...), fmt.Errorf("message %s cannot be replayed: %s", address.ID, outcome.Reason)
		}
		rest = append(rest, address)
	}
	return rest, err
}

// awaitArrival waits until the replayed messages have reached their destination, and returns how many have not. A take
// only begins their moves. selected are all messages of the replay.
func (r *replayer) awaitArrival(ctx context.Context, selected []peek.Address) (waiting int, err error) {
	if r.replayed == 0 {
		return 0, nil
	}
	for began := r.clock.Now(); ; {
		waiting, err = r.countWaiting(context.WithoutCancel(ctx), selected)
		if err == nil && waiting == 0 {
			return 0, nil
		}
		if node.Since(r.clock, began) >= arrivalPatience || node.Wait(ctx, r.clock, replayPause) != nil {
			return min(waiting, r.replayed), err
		}
	}
}

// countWaiting returns how many of the selected messages are between the deleted ones and their destination.
func (r *replayer) countWaiting(ctx context.Context, selected []peek.Address) (waiting int, err error) {
	request := peek.Scan{Filter: peek.Filter{State: peek.Moving}, Brief: true}
	moving, _, err := (&search{queue: r.queue}).collect(ctx, request, peek.ReplayMax)
	if err != nil {
		return 0, err
	}
	isReplaying := map[protocol.MessageID]bool{}
	for i := range moving {
		isReplaying[moving[i].Address.ID] = moving[i].Replaying
	}
	for _, address := range selected {
		if isReplaying[address.ID] {
			waiting++
		}
	}
	return waiting, nil
}
