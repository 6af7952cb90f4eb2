package main

import (
	"fmt"
	"strings"

	"chasqui/sim"
	"chasqui/sim/outcome"
)

// tally is what the end of a batch needs to know of its seeds, besides the sim.Summary.
type tally struct {
	code     int      // the highest exit code of a verdict
	broken   bool     // the simulator itself has failed
	failures []string // one line for each seed that has not passed
	replay   string   // the command that replays the first such seed, or else the first seed
	// lowCoverage has one line for each seed in which porcupine has checked too few operations.
	lowCoverage []string
}

// add counts a seed. replay is the command that replays it.
func (t *tally) add(result *outcome.Result, replay string) {
	verdict := result.Verdict()
	t.code = max(t.code, verdict.ExitCode())
	firstFailure := verdict != outcome.Pass && len(t.failures) == 0
	if t.replay == "" || firstFailure {
		t.replay = replay
	}
	if !result.Coverage.Sufficient() {
		t.lowCoverage = append(t.lowCoverage,
			fmt.Sprintf("seed %d: porcupine %s: %s", result.Scenario.Seed, result.Coverage.Text(), replay))
	}
	if verdict == outcome.Pass {
		return
	}
	rules := result.Rules()
	if verdict == outcome.Inconclusive {
		rules = []string{result.Unprepared[0].Rule}
	}
	t.failures = append(t.failures,
		fmt.Sprintf("seed %d: %s: %s: %s", result.Scenario.Seed, verdict, strings.Join(rules, ", "), replay))
}

// exit returns the error that gives a batch its exit code, or nil.
func (t *tally) exit(summary *sim.Summary) error {
	switch {
	case t.broken:
		return &exitError{code: exitHarness}
	case t.code != 0:
		return &exitError{code: t.code}
	case summary.TooUndecided():
		return &exitError{exitSafety, "porcupine gave up on more than 0.5% of the windows, so the batch has no verdict"}
	case summary.TooInconclusive():
		return &exitError{exitInconclusive, fmt.Sprintf("%d of %d seeds are inconclusive, and the limit is %d %%",
			summary.Verdicts[outcome.Inconclusive], summary.Seeds, sim.InconclusivePercent)}
	case len(t.lowCoverage) > 0:
		return &exitError{exitLowCoverage, fmt.Sprintf(
			"porcupine must check %d %% of the operations with an effect in each seed, but checked less in %s:\n%s",
			outcome.CoveragePercentMin, counted(len(t.lowCoverage), "seed"), strings.Join(t.lowCoverage, "\n"))}
	}
	return nil
}
