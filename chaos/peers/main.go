// Command peers benchmarks chasqui and other message queues with the same load, in alternating rounds. It is a separate
// Go module, so that chasqui does not depend on those products. "make peers" runs it.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/alecthomas/kong"

	"chasqui/chaos/bench"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run() error {
	var o struct {
		Chasqui       string `help:"The chasqui binary." default:"bin/chasqui"`
		NATSServer    string `name:"nats-server" help:"The NATS server." default:"bin/nats-server"`
		RabbitMQ      string `name:"rabbitmq" help:"Its server." default:"/usr/lib/rabbitmq/bin/rabbitmq-server"`
		Fauxqs        string `help:"This emulator of SQS." default:"bin/.npm/node_modules/fauxqs/dist/app.js"`
		ServeNothing  string `hidden:""`
		bench.Options `embed:""`

		Backlogs bool           `help:"Measure the shapes of backlogs instead."`
		Backlog  bench.Backlogs `embed:"" group:"With --backlogs"`

		Recovery bool           `help:"Measure the time back to three whole copies instead."`
		Sizes    bench.Recovery `embed:"" group:"With --recovery"`
	}
	const description = "Give chasqui and other message queues the same work in turns."
	kong.Parse(&o, kong.Name("peers"), kong.Description(description))
	if o.ServeNothing != "" {
		return serveNothing(o.ServeNothing)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	chasqui, err := bench.Chasqui(o.Chasqui)
	if err != nil {
		return err
	}
	systems := []bench.System{chasqui}
	for _, peer := range []struct {
		name, program string
		start         func(program string, s *servers) (bench.Service, error)
		isPeer        bool
	}{
		{"NATS JetStream", o.NATSServer, startJetStream, true},
		{"RabbitMQ", o.RabbitMQ, startRabbitMQ, true},
		{"JetStream with prefetch", o.NATSServer, startStreamingJetStream, false},
		{"fauxqs", o.Fauxqs, startFauxqs, false},
		{"a server that does nothing", self, startNothing, false},
	} {
		if (o.Backlogs || o.Recovery) && !peer.isPeer {
			continue
		}
		program, err := filepath.Abs(peer.program)
		if err != nil {
			return err
		}
		if _, err := os.Stat(program); err != nil {
			fmt.Fprintf(os.Stderr, "%s is left out, because it is not installed: %v\n", peer.name, err)
			continue
		}
		start := func(dir string) (bench.Service, error) {
			s := &servers{dir: dir}
			service, err := peer.start(program, s)
			if err != nil {
				s.Stop()
				return nil, err
			}
			return service, nil
		}
		systems = append(systems, bench.System{Name: peer.name, IsPeer: peer.isPeer, Start: start})
	}
	if o.Backlogs {
		return bench.MeasureBacklogs(ctx, o.Backlog, o.Chasqui, systems[1:], os.Stdout)
	}
	if o.Recovery {
		return bench.MeasureRecovery(ctx, o.Options, o.Sizes, systems, os.Stdout)
	}
	return bench.Run(ctx, o.Options, systems, os.Stdout, os.Stderr)
}
