// Command chaos injects faults into a cluster of real processes, and checks what its clients observed. "make chaos"
// builds and runs it.
//
// This directory has only flags and output. Package chaos/suite does the work.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/chaos/suite"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
)

// The exit codes of a run without a verdict, as in command sim. [outcome.Verdict.ExitCode] has the others.
const (
	exitUsage   = 1
	exitHarness = 6
)

// flags is the command line.
type flags struct {
	Binary   string        `help:"The chasqui binary, built with failpoints (as make chaos does)." default:"bin/chasqui-chaos" type:"path"`
	Seed     uint64        `help:"Seed for the plan: the workload, and the time and target of each fault. 0 picks a random seed."`
	Duration time.Duration `help:"How long to inject faults, excluding the recovery and the checks." default:"3m"`
	Only     []string      `help:"Kinds of faults to inject. Default: all." placeholder:"KIND"`
	Keep     string        `help:"Directory for the report, timeline, history and logs of each run, and for the data after a failure." default:"chaos-runs" type:"path"`
	Output   string        `help:"Output format." enum:"text,json" default:"text" short:"o"`
	Kinds    bool          `help:"List the kinds of faults and exit."`
}

const description = `Inject faults into a cluster of real processes, and check what its clients saw.

The processes run on 127.0.0.0/8, and each connection between two of them goes through a proxy. Real time is not
deterministic, so the same seed gives the same plan but not the same run.

Exit codes: 0 all guarantees held, 1 usage error, 2 a guarantee was violated, 3 no recovery in time, 4 a process
crashed, 6 the suite itself failed.

Examples:

    chaos
    chaos --seed 7 --duration 30s
    chaos --only cut --only kill --duration 10m
    chaos --kinds
    chaos --seed 7 -o json`

func main() {
	var f flags
	parser := kong.Must(&f, kong.Name("chaos"), kong.Description(description), kong.UsageOnError())
	if _, err := parser.Parse(os.Args[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "chaos: %v (see: chaos --help)\n", err)
		os.Exit(exitUsage)
	}
	if f.Kinds {
		for _, k := range suite.Kinds() {
			fmt.Printf("%-20s %s\n", k.Kind, k.Description)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code, err := f.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "chaos: %v\n", err)
	}
	os.Exit(code)
}

// run carries out one plan and returns the exit code.
func (f *flags) run(ctx context.Context) (int, error) {
	if f.Seed == 0 {
		f.Seed = suite.NewSeed()
	}
	plan, err := suite.Draw(f.Seed, f.Duration, f.Only)
	if err != nil {
		return exitUsage, err
	}
	build, err := suite.BuildOf(f.Binary)
	if err != nil {
		return exitUsage, err
	}
	if plan.Failpoints && !build.Failpoints {
		return exitUsage,
			fmt.Errorf("%s was built without failpoints, which the plan needs: make chaos builds a binary with them", f.Binary)
	}
	dir, err := suite.Folder(f.Keep, f.Seed)
	if err != nil {
		return exitHarness, err
	}
	result, err := suite.Run(ctx, plan, suite.Options{Binary: f.Binary, Dir: dir, Progress: func(text string) {
		fmt.Fprintf(os.Stderr, "chaos: seed %d: %s\n", f.Seed, text)
	}})
	if err != nil {
		return exitHarness, err
	}
	if err := f.show(result, build, dir); err != nil {
		return exitHarness, err
	}
	if result.Verdict() == outcome.Pass {
		return 0, suite.Tidy(dir)
	}
	return result.Verdict().ExitCode(), nil
}

// show keeps what a run has shown and prints it: its story if it failed, and the summary.
func (f *flags) show(result *suite.Result, build suite.Build, dir string) error {
	replay := f.replay(build)
	if err := report.Write(dir, result.Result, replay); err != nil {
		return err
	}
	summary := suite.Summarise(result, build, replay, dir)
	if f.Output == "json" {
		e := json.NewEncoder(os.Stdout)
		e.SetIndent("", "  ")
		return e.Encode(summary)
	}
	if result.Verdict() == outcome.Pass {
		return summary.Write(os.Stdout)
	}
	return errors.Join(report.Story(os.Stdout, result.Result, replay), suite.WriteErrorLines(os.Stdout, dir),
		summary.Write(os.Stdout))
}

// replay is the command that carries out the same plan again.
func (f *flags) replay(build suite.Build) string {
	command := fmt.Sprintf("make chaos SEED=%d DURATION=%v", f.Seed, f.Duration)
	if len(f.Only) > 0 {
		command += " ONLY=" + strings.Join(f.Only, ",")
	}
	if build.Race {
		command += " RACE=1"
	}
	return command
}
