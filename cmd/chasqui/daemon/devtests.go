package daemon

import (
	"context"
	"fmt"
	"io"
	"os"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/testcontrol"
	"chasqui/cmd/chasqui/testrun"
	"chasqui/frontend"
	"chasqui/metadata"
	"chasqui/node"
)

// What "chasqui dev" does for tests: a temporary server, its address as JSON, and the requests that control it.

// runTemporary runs a server until the test command exits, or until ctx ends if there is none. What was not chosen in
// the command line is as tests need it.
func (c *DevCommand) runTemporary(ctx context.Context, g *cli.Global, chosen func(flag string) bool) error {
	if len(c.Tests) > 0 {
		if err := testrun.Check(c.Tests); err != nil {
			return err
		}
	}
	if !chosen("data") {
		c.Data = ""
	}
	if !chosen("listen") {
		c.Listen = ""
	}
	if !chosen("admin") {
		c.Admin = "127.0.0.1:0"
	}
	if !chosen("cooldown") {
		c.Cooldown = 0
	}
	if len(c.Tests) == 0 {
		return testrun.Serve(ctx, g, c.forTests(), func(local *cli.Context) error { return c.announceTemporary(g, local) })
	}
	return testrun.WithSystem(ctx, g, c.forTests(), func(local *cli.Context, contexts string) error {
		return testrun.Run(testrun.Command(ctx, g, c.Tests, local, contexts))
	})
}

// forTests returns a system with the flags of the command.
func (c *DevCommand) forTests() testrun.System {
	run := func(ctx context.Context, g *cli.Global, listen, data string, ready func(*cli.Context)) error {
		system := *c
		system.Listen, system.Data, system.ready = listen, data, ready
		system.hasTemporaryData = c.Data == ""
		return system.RunUntil(ctx, g)
	}
	return testrun.System{Listen: c.Listen, Data: c.Data, Run: run}
}

func (c *DevCommand) announceTemporary(g *cli.Global, local *cli.Context) error {
	if c.JSON {
		return printEndpointJSON(g, local)
	}
	_, err := fmt.Fprintf(g.Stdout, "chasqui is ready at %s\nCommands need --endpoint %[1]s. "+
		"Ctrl-C stops the server, and deletes its data.\n", local.Endpoint)
	return err
}

// printEndpointJSON prints how to reach a server, on one line.
func printEndpointJSON(g *cli.Global, local *cli.Context) error {
	return cli.WriteJSON(g.Stdout, struct {
		*cli.Context
		PID int `json:"pid"`
	}{local, os.Getpid()}, "")
}

// controlRejection returns why tests may not control the server, or "" if they may.
func (c *DevCommand) controlRejection() string {
	switch {
	case c.Exam != nil: // its verdicts compare real times, and follow each message from its send to its delete
		return `tests cannot control the server of "chasqui exam": run this test with "chasqui dev"`
	case c.hasTemporaryData || c.TestControl:
		return ""
	}
	return "this server keeps its data, so tests may not advance its time or reset it: start it with --temporary, " +
		"or allow the loss of its messages with --test-control"
}

// loadTimeOffset prepares the time of the queues. host has the data directory.
func (d *devSystem) loadTimeOffset(host node.Host) error {
	offset, err := testcontrol.LoadOffset(host.Disk)
	if err != nil {
		return err
	}
	d.timeOffset.Add(offset)
	if offset > 0 {
		host.Log.Warn("tests have advanced the time of these queues", "ahead", offset)
	}
	return nil
}

// installControl lets a frontend serve the requests of tests.
func (d *devSystem) installControl(server *frontend.Server, client *metadata.Client, queues *partitions.Client) {
	c := d.flags
	d.catalog = client
	host := d.host
	host.TimeOffset = &d.timeOffset
	cfg := testcontrol.Config{
		Host: host, Rejection: c.controlRejection(), Ready: d.complete.Load, Backend: d.backend.service,
		Partitions: queues, Cooldown: c.Cooldown,
		OpenAdmin: func() (*access.Admin, error) { return access.Open(d.global, &cli.ClusterFlags{Data: c.Data}) },
		Declare: func(ctx context.Context) error {
			quiet := *d.global
			quiet.Stdout, quiet.Stderr = io.Discard, io.Discard // the start has shown the same lines
			encrypted := c.Certificate != ""
			return c.tryApplyQueues(ctx, host, &quiet, d.clientsAt, encrypted, d.trusted, *d.local, c.newStart(client))
		},
	}
	if !c.hasTemporaryData {
		cfg.Disk = host.Disk
	}
	testcontrol.Install(server, cfg)
}
