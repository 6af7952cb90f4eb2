package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"chasqui/sim/reach"
	"chasqui/sim/scenario"
)

// reachName is the program that marks what it runs, beside this program.
const reachName = "chasqui-reach.wasm"

type reachCommand struct {
	Chosen  []uint64 `arg:"" optional:"" name:"seed" help:"Run these seeds instead of a range that starts at --first."`
	First   uint64   `help:"First seed of the range." default:"1"`
	Seeds   int      `help:"Number of seeds of each size. With --add it may be 0." default:"50"`
	Add     bool     `help:"Add to the coverage profile of earlier runs. The code must not have changed since."`
	Workers int      `help:"Number of seeds that run in parallel." default:"2"`
	Out     string   `help:"Directory for the coverage profile and the HTML report." default:"bin/reach"`
	Keep    string   `help:"Directory for failed runs." default:"sim-failures"`
	Source  string   `help:"Source directory of chasqui." default:"." type:"existingdir"`
}

// Help is shown by sim reach --help.
func (*reachCommand) Help() string {
	return `Builds chasqui with coverage instrumentation, runs random seeds once each, and checks them as "sim run" does. Then
prints the coverage of each package, and the functions that the seeds should have entered but did not.
"make reach" runs this command.

Examples:

    sim reach --seeds 100
    sim reach 7 20 76
    sim reach --first 101 --seeds 200 --add`
}

// seeds returns the seeds to run. A range has each of its numbers in all sizes, unless --first names a size.
func (c *reachCommand) seeds() (seeds []uint64) {
	if len(c.Chosen) > 0 {
		return c.Chosen
	}
	for i := range uint64(c.Seeds) {
		if c.First >= scenario.SmallSeeds {
			seeds = append(seeds, c.First+i)
			continue
		}
		for _, size := range scenario.Sizes() {
			seeds = append(seeds, size.Seed(c.First+i))
		}
	}
	return seeds
}

// Run measures what seeds run.
func (c *reachCommand) Run(cli *commands) error {
	if len(c.Chosen) > 0 {
		c.First, c.Seeds = c.Chosen[0], len(c.Chosen)
	}
	switch {
	case c.Seeds < 0 || c.Seeds == 0 && !c.Add:
		return &exitError{exitUsage, "--seeds must be at least 1"}
	case cli.Program != "":
		return &exitError{exitUsage, "reach builds its own binary: use --source instead of --program"}
	}
	wasm, err := beside(reachName)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "building chasqui with coverage instrumentation ...")
	profile, err := inWorkDirectory(func(work string) (*reach.Profile, error) {
		return reach.Build(c.Source, work, wasm)
	})
	if err != nil {
		return err
	}
	file := filepath.Join(c.Out, "profile.json")
	if c.Add {
		if err := profile.Load(file); err != nil {
			return &exitError{exitUsage, fmt.Sprintf("%v: start again without --add", err)}
		}
	}
	if err := os.MkdirAll(c.Out, 0o755); err != nil {
		return err
	}
	var verdict error
	if c.Seeds > 0 {
		marked := *cli
		marked.Program = wasm
		program, stop, err := marked.load()
		if err != nil {
			return err
		}
		defer stop()
		program.Ended = profile.Collect
		seeds := c.seeds()
		run := runCommand{Chosen: seeds, First: c.First, Seeds: len(seeds), Workers: c.Workers, Once: true, Keep: c.Keep,
			Output: "text", Details: true, progress: cli.progress}
		run.replay = func(seed uint64) string { return marked.replayOf("", seed, "") }
		run.judged = func(seed uint64) error { profile.AddSeed(seed); return profile.Save(file) }
		verdict = run.batch(program)
		fmt.Println()
	}
	if err := errors.Join(profile.Report(os.Stdout), profile.Write(c.Out)); err != nil {
		return err
	}
	fmt.Printf("\nOpen %s in a browser: code that did not run is red. %s lists the functions of all packages.\n",
		filepath.Join(c.Out, reach.PageFile), filepath.Join(c.Out, reach.FunctionsFile))
	return verdict
}
