package daemon

import (
	"context"
	"fmt"
	"os"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
)

const (
	// stopTimeout is how long a process may take to stop, besides --drain-wait. Kubernetes waits for 30 s.
	stopTimeout = 25 * time.Second
	// lastLineTimeout is how long the process may then take to log why it ends.
	lastLineTimeout = time.Second
	// stopStep is the step in which both times are counted.
	stopStep = time.Second
)

// stop stops all parts of the process. Stopping twice is harmless.
func (p *process) stop() {
	p.limitStop()
	p.stops.stop()
	p.stopping.Stop()
}

// limitStop ends the process unless stop returns in time. That is as safe as a crash: all that was acknowledged is on
// the disk.
func (p *process) limitStop() {
	if p.stopping != nil {
		return
	}
	p.stopping = node.NewTasks(context.Background()) // the tasks of the host are among the parts that stop
	limit := stopTimeout + time.Duration(p.drainWait.Load())
	p.stopping.Go("limit the stop", func(ctx context.Context) {
		if waitWhileRunning(ctx, p.host.Clock, limit) == nil {
			p.host.Fail(fmt.Errorf("the process has not stopped within %s", limit))
		}
	})
	p.stopping.Go("limit the last line of the log", func(ctx context.Context) {
		if waitWhileRunning(ctx, p.host.Clock, limit+lastLineTimeout) == nil {
			os.Exit(cli.ExitFailed)
		}
	})
}

// waitWhileRunning waits in steps, so a pause of the machine counts as one step at most.
func waitWhileRunning(ctx context.Context, clock node.Clock, d time.Duration) error {
	for ; d > 0; d -= stopStep {
		if err := node.Wait(ctx, clock, min(d, stopStep)); err != nil {
			return err
		}
	}
	return nil
}
