// Package app is the command line of chasqui. [CommandLine] lists the commands, from which help, the manual page and
// configuration files are made. [Main] is the program, and [Run] carries out one command line.
//
// Flags of the commands that run a server can also be given as environment variables (CHASQUI_ and the flag's name in
// capitals, with underscores) or in a YAML file named by --config. A flag takes precedence over a variable, and a
// variable over the file. Other commands take only their connection and output settings from variables and the file:
// see settings.go.
package app

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/cpu"
	"chasqui/cmd/chasqui/daemon"
	"chasqui/node"
)

// exitCode is the error of a command that has reported its failure already.
type exitCode = cli.Reported

// exitDamaged has the name under which releases/testdata/released.txt records the code.
const exitDamaged = cli.ExitDamaged

// gcPercent lets the heap of a command grow to three times what is in use before it is collected, because it makes much
// short-lived garbage and keeps little. GOGC overrides it. A server adapts it to its heap (cpu.FitHeap).
const gcPercent = 200

// beforeServing prepares the process for a command that runs a server, before anything is read that can be read only
// once. Tests run servers within their own process, and leave that as it is.
var beforeServing = func() *cli.Restarter { return nil }

// queueOutput keeps the readers of a server's output from holding the server up. Tests leave that as it is too.
var queueOutput = func(*cli.Global, *cli.Restarter) {}

// entrypoint is the first argument of the -compat image's entry point. The other arguments are written for ElasticMQ,
// so they do not pass the parser.
const entrypoint = "compat-entrypoint"

// Main runs the command line of the process. If the command fails, it ends the process with the exit code.
func Main() {
	if len(os.Args) > 1 && os.Args[1] == entrypoint {
		fmt.Fprintln(os.Stderr, "chasqui:", daemon.Entrypoint(os.Args[2:])) // it returns only if it fails
		os.Exit(cli.ExitFailed)
	}
	if err := daemon.JoinServerUser(); err != nil {
		fmt.Fprintln(os.Stderr, "chasqui:", err)
		os.Exit(cli.ExitFailed)
	}
	var stdout, stderr io.Writer = os.Stdout, os.Stderr
	queueOutput = func(g *cli.Global, restarter *cli.Restarter) {
		stdout, stderr = cli.Queued(stdout), cli.Queued(stderr)
		g.Stdout, g.Stderr = stdout, stderr
		log.SetOutput(stderr) // for libraries
		if restarter != nil {
			restarter.Log = stderr
		}
	}
	beforeServing = func() *cli.Restarter {
		cpu.QuietMonitor()
		return cli.NewRestarter()
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	err := Run(os.Args[1:], os.Stdout, os.Stderr, os.Exit)
	var code exitCode
	if err != nil && !errors.As(err, &code) {
		fmt.Fprintf(stderr, "chasqui: %s\n", cli.Plain(err.Error()))
		code = exitCode(CodeOf(err))
	}
	cli.Flush(stdout)
	cli.Flush(stderr)
	if err != nil {
		os.Exit(int(code))
	}
}

// CodeOf returns the exit code for an error.
func CodeOf(err error) int {
	var wrong *kong.ParseError
	switch {
	case errors.Is(err, node.ErrDamaged):
		return exitDamaged
	case errors.As(err, &wrong):
		return cli.ExitCode(err, cli.ExitMisused)
	}
	return cli.ExitCode(err, cli.ExitFailed)
}
