package main

import (
	"fmt"
	"os"

	"chasqui/node/real"
	"chasqui/sim"
	"chasqui/sim/report"
)

type shrinkCommand struct {
	From string `arg:"" optional:"" help:"A scenario: its name (see: sim explain), a file, or the directory of a saved failure."`
	Seed uint64 `help:"The seed to shrink. With a named scenario, it overrides the scenario's seed."`
	Bug  string `help:"Build the source in the current directory with this bug injected (see: sim bugs --list)."`
	Rule string `help:"The rule that must still be violated. Default: the first violated rule."`
	Runs int    `help:"Maximum number of runs." default:"200"`
	Keep string `help:"Directory for the smallest failure." default:"sim-failures/shrunk"`
}

// Help is shown by sim shrink --help.
func (*shrinkCommand) Help() string {
	return `Example:

    sim shrink sim-failures/seed-7 --keep small`
}

// Run shrinks a failure.
func (c *shrinkCommand) Run(cli *commands) error {
	s, err := loadScenario(c.Seed, c.From)
	if err != nil {
		return err
	}
	program, stop, err := cli.loadWith(c.Bug)
	if err != nil {
		return err
	}
	defer stop()
	rule := c.Rule
	if rule == "" {
		result, err := sim.Run(s, program.Program, sim.Options{Stuck: stuck})
		if err != nil {
			return err
		}
		if len(result.Rules()) == 0 {
			return &exitError{exitUsage, "this scenario violates no rule with this binary"}
		}
		rule = result.Rules()[0]
	}
	fmt.Printf("looking for the smallest scenario that violates %s, starting with %d faults\n", rule, len(s.Faults))
	runs, started := 0, real.ProcessorTime()
	best, err := sim.Shrink(s, rule, program.Program, c.Runs, func(run, faults int, failed bool) {
		runs = run
		what := "passes"
		if failed {
			what = "still fails"
		}
		fmt.Fprintf(os.Stderr, "run %d: %d faults: %s\n", run, faults, what)
	}, stuck)
	if err != nil {
		return err
	}
	if best == nil {
		return &exitError{exitUsage, fmt.Sprintf("this scenario does not violate %s with this binary", rule)}
	}
	replay := cli.replayOf(c.Keep, 0, "")
	if c.Bug != "" {
		replay += " --bug " + c.Bug
	}
	if err := report.Write(c.Keep, best, replay); err != nil {
		return err
	}
	if err := report.Story(os.Stdout, best, replay); err != nil {
		return err
	}
	fmt.Printf("%d of %d faults remain after %d runs and %.0f s of CPU time; saved in %s\n",
		len(best.Scenario.Faults), len(s.Faults), runs, (real.ProcessorTime() - started).Seconds(), c.Keep)
	return nil
}
