package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/teaching/experiments"
)

// experimentFlags are the flags of the two commands that measure experiments.
type experimentFlags struct {
	Names []string `arg:"" optional:"" help:"Experiments to measure. Default: all."`
	Seed  uint64   `help:"Use this seed instead of 1, to see how much the results depend on chance." xor:"seed"`
	Keep  string   `help:"Directory for the report, the timeline and the history of each run." placeholder:"DIR"`
	Write bool     `help:"Also write the results whose conclusions still hold to their pages in docs." xor:"seed"`
}

type (
	choicesCommand struct{ experimentFlags }
	reviewCommand  struct{ experimentFlags }
)

// Help is shown by sim choices --help.
func (*choicesCommand) Help() string {
	return experimentsHelp(experiments.Choices, "sim choices backend replication delivery",
		`Each alternative of a design choice gets the same load and the same fault. A choice takes a few seconds. An
alternative that needs a patched binary takes another minute.`)
}

// Help is shown by sim review --help.
func (*reviewCommand) Help() string {
	return experimentsHelp(experiments.Questions, "sim review leader-dies slow-disk --seed 2",
		"Each question runs its file in examples/what-if twice: as it is, and with one change.")
}

func experimentsHelp(set experiments.Set, example, description string) string {
	return description + `

Times are virtual, so the same seed and version give the same results on every machine. The exit code is 2 if the
results contradict a conclusion. Run the command in the root of the repository.

The experiments are: ` + strings.Join(set.Names(), ", ") + ".\n\nExample:\n\n    " + example
}

// Run measures the choices of the design interview.
func (c *choicesCommand) Run(cli *commands) error {
	return c.measure(cli, "choices", experiments.Choices)
}

// Run measures the answers of the design review.
func (c *reviewCommand) Run(cli *commands) error {
	return c.measure(cli, "review", experiments.Questions)
}

// measure runs the named experiments of a command's set, and prints their results.
func (f *experimentFlags) measure(cli *commands, command string, set experiments.Set) error {
	named, err := set.Named(f.Names...)
	if err != nil {
		return &exitError{exitUsage, err.Error()}
	}
	product, stop, err := cli.load()
	if err != nil {
		return err
	}
	defer stop()

	var contradictions []error
	for _, experiment := range named {
		fmt.Printf("## %s\n\n", experiment.Name)
		results, err := experiment.Measure(os.DirFS("."), func(run experiments.Run) (*outcome.Result, error) {
			run.Scenario.Seed = cmp.Or(f.Seed, run.Scenario.Seed)
			result, err := simulateExperiment(cli, product, run)
			if err != nil || f.Keep == "" {
				return result, err
			}
			directory := filepath.Join(f.Keep, fmt.Sprintf("%s-%d", experiment.Name, run.Side))
			return result, report.Write(directory, result, "bin/sim "+command+" "+experiment.Name)
		})
		if errors.Is(err, fs.ErrNotExist) {
			return &exitError{exitUsage, err.Error()}
		}
		if err != nil {
			return err
		}
		fmt.Println(results.Markdown())
		if err := results.Check(); err != nil {
			contradictions = append(contradictions, err)
		} else if f.Write {
			if err := writeResults(results); err != nil {
				return &exitError{exitUsage, err.Error()}
			}
		}
	}
	if contradictions != nil {
		return &exitError{exitSafety, "these conclusions no longer hold:\n" + errors.Join(contradictions...).Error()}
	}
	return nil
}

// simulateExperiment makes a run with the product, or with a patched build of it.
func simulateExperiment(cli *commands, product *loaded, run experiments.Run) (*outcome.Result, error) {
	if run.Planted != nil {
		fmt.Fprintf(os.Stderr, "sim: building chasqui with %s\n", strings.Join(run.Planted, " and "))
		patched, stop, err := cli.loadBugged(".", run.Planted...)
		if err != nil {
			return nil, err
		}
		defer stop()
		product = patched
	}
	options := watched()
	options.Guest = run.Guest
	defer clearProgress()
	return sim.Run(run.Scenario, product.Program, options)
}

func writeResults(results *experiments.Results) error {
	page, text, err := results.UpdatedPage(os.DirFS("."))
	if err != nil {
		return err
	}
	return os.WriteFile(page, []byte(text), 0o644)
}
