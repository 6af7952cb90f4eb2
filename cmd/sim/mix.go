package main

import (
	"os"
	"time"

	"chasqui/sim/bench"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

type mixCommand struct {
	Names  []string      `arg:"" optional:"" help:"Bugs to inject. Default: a fixed sample."`
	Bugs   int           `help:"Number of bugs in that sample." default:"15"`
	Storms *int          `help:"Percentage of storms. Default: as in make sim, or 0 with --small." placeholder:"PERCENT"`
	Small  *int          `help:"Percentage of small seeds. Default: as in make sim, or 0 with --storms." placeholder:"PERCENT"`
	Rounds int           `help:"Number of searches for each bug, each with another first seed." default:"5"`
	First  uint64        `help:"First seed of the first search." default:"1"`
	CPU    time.Duration `name:"cpu" help:"CPU time after which a search gives up." default:"6m"`
	Source string        `help:"Source directory of chasqui, into which the bugs are injected." default:"." type:"existingdir"`
}

// Help is shown by sim mix --help.
func (*mixCommand) Help() string {
	return `Builds chasqui with the bugs behind switches. For each bug and round, it then runs the batch of "make sim" on one core,
until a seed fails that passes without the bug. It prints the CPU time of each search, which includes the second runs
and excludes the build. Unlike "sim bugs", it skips no seed, and accepts a violation of any rule.

Examples:

    sim mix --bugs 5 --rounds 1
    sim mix --storms 100 snapshot-not-synced unknown-taken-for-done`
}

// Run measures a mix.
func (c *mixCommand) Run(cli *commands) error {
	if c.Bugs < 1 || c.Rounds < 1 || c.CPU <= 0 || c.First >= scenario.SmallSeeds/10 {
		return &exitError{exitUsage, "--bugs, --rounds and --cpu must be above 0, and --first can have at most 14 digits"}
	}
	seeds := c.mix()
	if err := seeds.Validate(); err != nil {
		return &exitError{exitUsage, err.Error()}
	}
	chosen, err := c.chosen()
	if err != nil {
		return err
	}
	program, stop, err := cli.loadSwitched(c.Source, "chasqui-mix.wasm", chosen)
	if err != nil {
		return err
	}
	defer stop()
	mix := bench.Mix{Program: program.Program, Bugs: chosen, Seeds: seeds, Rounds: c.Rounds, First: c.First, CPU: c.CPU,
		Stuck: stuck, Log: os.Stderr}
	return mix.Run(os.Stdout)
}

func (c *mixCommand) mix() (mix scenario.Mix) {
	if c.Storms == nil && c.Small == nil {
		return scenario.DefaultMix()
	}
	if c.Storms != nil {
		mix.Storms = *c.Storms
	}
	if c.Small != nil {
		mix.Small = *c.Small
	}
	return mix
}

func (c *mixCommand) chosen() (chosen []bugs.Bug, err error) {
	for _, name := range c.Names {
		bug, err := bugs.Named(name)
		if err != nil {
			return nil, &exitError{exitUsage, err.Error()}
		}
		chosen = append(chosen, bug)
	}
	if len(chosen) > 0 {
		return chosen, nil
	}
	return inWorkDirectory(func(work string) ([]bugs.Bug, error) { return bugs.Sample(c.Source, work, c.Bugs) })
}
