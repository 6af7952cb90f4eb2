package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
)

const (
	// stopMax is how long the tests may take to end after Ctrl-C.
	stopMax = 10 * time.Second
	// startTries is how often the system is started if another process takes the free port that was chosen for it.
	startTries = 5
)

// forTests runs a system for as long as use takes. contexts is the folder with the way to it. If the settings have no
// folder for data or no address, they get an empty folder and a free port.
func forTests(
	ctx context.Context, g *cli.Global, settings *devCommand, use func(local *cli.Context, contexts string) error,
) (err error) {
	folder, err := os.MkdirTemp("", "chasqui-tests-")
	if err != nil {
		return fmt.Errorf("make a data folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	host, err := cli.OpenHost(g, "tests", "")
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	ready, ended := make(chan *cli.Context, 1), make(chan error, 1)
	inside := *g
	inside.Stdout, inside.Contexts = io.Discard, filepath.Join(folder, "contexts") // the user's own stay as they are
	inside.Stderr, inside.LogLevel, inside.LogFormat = withoutAudit{g.Stderr}, slog.LevelError, node.LogText
	running, stop := context.WithCancel(context.Background())
	start := func() error {
		system := *settings
		if system.Listen == "" {
			free, err := cli.Listen(host, "127.0.0.1:0", "--listen")
			if err != nil {
				return err
			}
			system.Listen = free.Addr().String()
			if err := free.Close(); err != nil {
				return fmt.Errorf("free a port: %w", err)
			}
		}
		system.Data = cmp.Or(system.Data, filepath.Join(folder, "data"))
		system.ready = func(local *cli.Context) { ready <- local }
		host.Tasks.Go("system", func(context.Context) { ended <- system.run(running, &inside) })
		return nil
	}
	if err := start(); err != nil {
		stop()
		return err
	}
	defer func() {
		stop()
		err = errors.Join(err, <-ended)
	}()
	for try := 1; ; try++ {
		select {
		case local := <-ready:
			return use(local, inside.Contexts)
		case <-ctx.Done():
			return exitCode(cli.ExitFailed)
		case err := <-ended:
			if settings.Listen == "" && errors.Is(err, node.ErrAddressInUse) && try < startTries {
				if err = start(); err == nil {
					continue
				}
			}
			ended <- nil
			return fmt.Errorf("start a system for the tests: %w", err)
		}
	}
}

// checkTests refuses a command that cannot be run.
func checkTests(command []string) error {
	if _, err := exec.LookPath(command[0]); err != nil {
		return cli.Misused("there is no program %s to run the tests with: %w", command[0], err)
	}
	return nil
}

// misleading are variables by which an SDK, or this program, would find another service than that of the tests, or
// another key.
var misleading = []string{
	"AWS_CA_BUNDLE",
	"CHASQUI_ENDPOINT", "CHASQUI_REGION", "CHASQUI_ACCESS_KEY", "CHASQUI_SECRET_KEY", "CHASQUI_SESSION_TOKEN",
	"CHASQUI_CA",
	"CHASQUI_CONFIG", "CHASQUI_CONTEXT", "CHASQUI_DATA", "CHASQUI_METADATA", "CHASQUI_HOST_KEY",
}

// test runs tests with the address of a system, and returns their exit code if that is not 0.
func test(ctx context.Context, g *cli.Global, command []string, local *cli.Context, contexts string) error {
	return runTests(testCommand(ctx, g, command, local, contexts))
}

// testCommand returns the command that runs tests with the address of a system.
func testCommand(
	ctx context.Context, g *cli.Global, command []string, local *cli.Context, contexts string,
) *exec.Cmd {
	tests := exec.CommandContext(ctx, command[0], command[1:]...)
	tests.Stdin, tests.Stdout, tests.Stderr = g.Stdin, g.Stdout, g.Stderr
	tests.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(misleading, name) || slices.Contains(access.OtherKeys, name)
	})
	tests.Env = append(tests.Env, access.OwnEndpoint...)
	tests.Env = append(tests.Env, "AWS_ENDPOINT_URL_SQS="+local.Endpoint, "AWS_ENDPOINT_URL_SNS="+local.Endpoint,
		"AWS_REGION="+local.Region, "AWS_DEFAULT_REGION="+local.Region, "AWS_ACCESS_KEY_ID=test",
		"AWS_SECRET_ACCESS_KEY=test", "CHASQUI_CONTEXTS="+contexts)
	// CI jobs often have a proxy, which does not reach this machine.
	if direct := cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy")); direct != "*" {
		direct = strings.TrimSuffix("127.0.0.1,"+direct, ",")
		tests.Env = append(tests.Env, "NO_PROXY="+direct, "no_proxy="+direct)
	}
	tests.WaitDelay = stopMax
	tests.Cancel = func() error {
		if g.Typed() {
			return nil // Ctrl-C has reached the tests too
		}
		return tests.Process.Signal(os.Interrupt)
	}
	return tests
}

// runTests returns the exit code of tests if that is not 0.
func runTests(tests *exec.Cmd) error {
	err := tests.Run()
	var ended *exec.ExitError
	switch {
	case errors.As(err, &ended) && ended.ExitCode() > 0:
		return exitCode(ended.ExitCode())
	case err != nil:
		return fmt.Errorf("run the tests: %w", err)
	}
	return nil
}

// withoutAudit is the log of a system whose audit trail tells nothing new. Each record comes in one piece.
type withoutAudit struct{ io.Writer }

// Write passes on all other records.
func (w withoutAudit) Write(record []byte) (int, error) {
	if bytes.Contains(record, []byte(" level=AUDIT ")) {
		return len(record), nil
	}
	return w.Writer.Write(record)
}
