// Command sim is the deterministic simulator. It runs whole clusters of chasqui, one for each seed, and checks what
// they did. "sim run" finds failures, "sim replay" reproduces one, "sim shrink" minimizes it, and "sim explain"
// describes what happened.
//
// It runs the product's own binary, built for wasip1. By default this is the file chasqui.wasm beside the simulator,
// and "make sim" builds both. This directory has only flags and output. Package sim does the work.
package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/alecthomas/kong"
)

// commands is the command line.
type commands struct {
	Program string `help:"The chasqui binary for wasip1. Default: chasqui.wasm in the directory of sim." placeholder:"FILE" type:"path"`
	Cache   string `help:"Directory that caches compiled machine code between runs. Default: sim-cache next to the binary." placeholder:"DIR" type:"path"`

	VersionsFrom string `help:"Build other versions of chasqui from this source directory when a seed first needs them." placeholder:"DIR" type:"existingdir"`
	// passingCache keeps the compiled Program, and no other version, unless there is a Cache.
	passingCache string
	progress     *progress

	Lesson  lessonCommand  `cmd:"" help:"Show what goes wrong in distributed systems, one failure at a time."`
	Run     runCommand     `cmd:"" help:"Run a batch of seeds, and save the failures."`
	Replay  replayCommand  `cmd:"" help:"Run one seed or scenario, and print its measurements and its report."`
	Compare compareCommand `cmd:"" help:"Run two scenarios, and show their measurements side by side."`
	Shrink  shrinkCommand  `cmd:"" help:"Find the smallest scenario that violates the same rule."`
	Build   buildCommand   `cmd:"" help:"Build the chasqui binary for the simulator."`
	Bugs    bugsCommand    `cmd:"" help:"Inject known bugs into chasqui, and check that the simulator catches them."`
	Reach   reachCommand   `cmd:"" help:"Measure the code coverage of random seeds."`
	Explain explainCommand `cmd:"" help:"Print the report of a saved failure, or list the scenarios, faults and features."`
	Bench   benchCommand   `cmd:"" help:"Measure the speed of the simulator."`
	Mix     mixCommand     `cmd:"" help:"Measure how much CPU time a mix of seeds needs to find injected bugs."`
	Choices choicesCommand `cmd:"" help:"Measure the alternatives of each choice in the system design interview."`
	Review  reviewCommand  `cmd:"" help:"Measure the answers to the design review checklist."`
	Growth  growthCommand  `cmd:"" help:"Measure how throughput scales with the number of backend hosts."`

	Tour       tourCommand       `cmd:"" help:"Generate pages that follow a message through the code."`
	Playground playgroundCommand `cmd:"" help:"Generate a page on which you break a cluster in your browser."`
}

// The exit codes, for scripts, besides those of outcome.Verdict.ExitCode. A failed check counts as a violation.
const (
	exitUsage        = 1
	exitSafety       = 2
	exitHarness      = 6
	exitInconclusive = 7
	exitLowCoverage  = 8
)

// exitError ends the program with a code. Its message, if any, is printed.
type exitError struct {
	code int
	text string
}

// Error returns the message.
func (e *exitError) Error() string { return e.text }

func main() {
	cli := commands{progress: &progress{out: os.Stderr}}
	parser := kong.Must(&cli,
		kong.Name("sim"),
		kong.Description("Deterministic simulation of chasqui clusters.\n\nExit codes: 0 all passed, 1 usage error, 2 a "+
			"guarantee was violated, 3 no recovery in time, 4 a process crashed, 5 two runs of a seed differed, "+
			"6 simulator error, 7 too many seeds were inconclusive, 8 porcupine checked too few operations of a "+
			"seed.\n\nStart with: sim run --for 1m"),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.UsageOnError(),
	)
	ctx, err := parser.Parse(os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "sim: %v (see: sim --help)\n", err)
		os.Exit(exitUsage)
	}
	err = ctx.Run(&cli)
	var exit *exitError
	switch {
	case err == nil:
	case errors.As(err, &exit):
		if exit.text != "" {
			fmt.Fprintf(os.Stderr, "sim: %s\n", exit.text)
		}
		os.Exit(exit.code)
	default:
		fmt.Fprintf(os.Stderr, "sim: %v\n", err)
		os.Exit(exitHarness)
	}
}
