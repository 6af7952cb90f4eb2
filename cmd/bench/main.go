// Command bench measures clusters of real processes on this machine. "make bench" and "make compare" run it.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"chasqui/chaos/bench"
)

const description = `Measure clusters of real processes on this machine.

Examples:

    bench
    bench bin/chasqui ../before/bin/chasqui --rounds 5 --only "one by one"
    bench bin/chasqui "GOMAXPROCS=1 bin/chasqui --slots=4"      # environment variables, a binary, and flags of serve`

type run struct {
	Commands      []string `arg:"" optional:"" name:"command" help:"Commands to measure alternately." default:"bin/chasqui"`
	bench.Options `embed:""`
}

// Run measures.
func (r *run) Run() error {
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	var systems []bench.System
	for _, command := range r.Commands {
		system, err := bench.Chasqui(command)
		if err != nil {
			return err
		}
		systems = append(systems, system)
	}
	return bench.Run(ctx, r.Options, systems, os.Stdout, os.Stderr)
}

type growth struct {
	bench.Growth
}

// Run measures clusters of several sizes.
func (g *growth) Run() error { return bench.Grow(g.Growth, os.Stdout, os.Stderr) }

type queues struct {
	bench.ManyQueues
}

// Run measures an installation with many queues.
func (q *queues) Run() error { return bench.MeasureManyQueues(q.ManyQueues, os.Stdout, os.Stderr) }

type kinds struct {
	bench.Kinds
}

// Run compares queues of different kinds.
func (k *kinds) Run() error { return bench.MeasureKinds(k.Kinds, os.Stdout) }

type backlogs struct {
	Binary string `help:"The chasqui binary." default:"bin/chasqui"`
	bench.Backlogs
}

// Run builds and drains backlogs.
func (b *backlogs) Run() error {
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	return bench.MeasureBacklogs(ctx, b.Backlogs, b.Binary, nil, os.Stdout)
}

type recovery struct {
	Command string `arg:"" optional:"" help:"The command to measure." default:"bin/chasqui"`
	bench.Recovery
	bench.Options
}

// Run lets a host fail and return.
func (r *recovery) Run() error {
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	system, err := bench.Chasqui(r.Command)
	if err != nil {
		return err
	}
	return bench.MeasureRecovery(ctx, r.Options, r.Recovery, []bench.System{system}, os.Stdout)
}

type footprint struct {
	Commands []string `arg:"" optional:"" name:"command" help:"Commands to measure. The first must meet the targets." default:"bin/chasqui"`
	bench.Footprint
}

// Run measures memory, writes and restarts.
func (f *footprint) Run() error {
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	return bench.MeasureFootprint(ctx, f.Footprint, f.Commands, os.Stdout, os.Stderr)
}

type features struct {
	bench.Features
}

// Run measures the features.
func (f *features) Run() error {
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	return bench.MeasureFeatures(ctx, f.Features, newSDKClient, os.Stdout, os.Stderr)
}

func main() {
	var c struct {
		Run    run    `cmd:"" default:"withargs" help:"Measure one command, or several alternately. This is the default."`
		Growth growth `cmd:"" help:"Measure the cost per message in clusters of several sizes."`
		Queues queues `cmd:"" help:"Measure a cluster with a million queues."`
		Kinds  kinds  `cmd:"" help:"Compare queues with and without a leader while hosts are killed."`

		Backlogs backlogs `cmd:"" help:"Check that backlogs of all shapes spill to disk, and do not affect other queues."`
		Recovery recovery `cmd:"" help:"Measure the time until three replicas are in sync again after a failure."`
		Features features `cmd:"" help:"Compare FIFO queues, topics, pushes, backups and other features with plain queues."`

		Footprint footprint `cmd:"" help:"Check the memory use, disk writes and restart time of hosts with default settings."`
	}
	if err := kong.Parse(&c, kong.Name("bench"), kong.Description(description)).Run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}
