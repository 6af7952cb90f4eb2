package main

import (
	"fmt"
	"os"
	"path/filepath"

	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

type compareCommand struct {
	A     string `arg:"" help:"A scenario: its name (see: sim explain), a file, or the directory of a saved run."`
	B     string `arg:"" help:"The scenario to compare it with."`
	Seed  uint64 `help:"Override the seed of a named scenario or a text file."`
	Queue string `help:"Measure only this queue."`
	Keep  string `help:"Directory for the reports and timelines, in the subdirectories a and b." placeholder:"DIR"`
}

// Help is shown by sim compare --help.
func (*compareCommand) Help() string {
	return `Example:

    sim compare near.txt far.txt --keep out

"sim replay --help" shows such a file. The exit code is that of the first scenario that does not pass.`
}

// Run runs each scenario once.
func (c *compareCommand) Run(cli *commands) (err error) {
	names := [2]string{c.A, c.B}
	var scenarios [2]*scenario.Scenario
	for i, name := range names {
		if scenarios[i], err = loadMeasured(c.Seed, name, c.Queue, &scenario.Organisation{}); err != nil {
			return err
		}
	}
	program, stop, err := cli.load()
	if err != nil {
		return err
	}
	defer stop()
	var results [2]*outcome.Result
	for i, s := range scenarios {
		if results[i], err = sim.Run(s, program.Program, watched()); err != nil {
			return fmt.Errorf("%s: %w", names[i], err)
		}
	}
	clearProgress()
	if err := report.Compare(os.Stdout, names, results, c.Queue); err != nil {
		return err
	}
	for i := 0; c.Keep != "" && i < len(results); i++ {
		folder := filepath.Join(c.Keep, string(rune('a'+i)))
		if err := report.Write(folder, results[i], cli.replayOf(names[i], c.Seed, "")); err != nil {
			return err
		}
		fmt.Printf("saved in %s\n", folder)
	}
	for _, r := range results {
		if code := r.Verdict().ExitCode(); code != 0 {
			return &exitError{code: code}
		}
	}
	return nil
}
