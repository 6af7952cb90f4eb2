package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

type runCommand struct {
	Chosen   []uint64      `arg:"" optional:"" name:"seed" help:"Run these seeds twice each, without a time limit, instead of a range that starts at --first."`
	First    uint64        `help:"First seed of the range." default:"1"`
	Small    int           `help:"Percentage of small seeds. Their numbers start at 1000000000000000 + the first seed." placeholder:"PERCENT"`
	Storms   int           `help:"Percentage of storms. Their numbers start at 2000000000000000 + the first seed." placeholder:"PERCENT"`
	Mixed    bool          `help:"Use the percentages of storms and small seeds that make sim uses."`
	Scenario string        `help:"Run this scenario (see: sim explain) with each seed, instead of a random scenario." placeholder:"NAME"`
	Seeds    int           `help:"Number of seeds, or 0 for as many as the time allows." default:"0"`
	For      time.Duration `help:"Time after which no new seed starts, or 0 for no limit." default:"3m"`
	Workers  int           `help:"Number of seeds that run in parallel." default:"2"`
	Once     bool          `help:"Run each seed only once, which skips the determinism check."`
	StopAt   int           `help:"Stop after this many failures, or 0 for no limit." default:"0"`
	Keep     string        `help:"Directory for failed runs." default:"sim-failures"`
	Output   string        `help:"Output format." enum:"text,json" default:"text" short:"o"`

	Details    bool `help:"Print the hash and the times of each seed, and tables of all faults, rules and checkers."`
	QuickStart bool `help:"Print seeds as they finish, and postpone those that need another version by a minute."`

	progress *progress
	// replay returns the command that repeats a seed. judged, if not nil, is called after each seed that has a verdict.
	replay func(seed uint64) string
	judged func(seed uint64) error
}

// Help is shown by sim run --help.
func (*runCommand) Help() string {
	return `Prints one line per seed: the verdict, the injected faults, and how many client operations porcupine has checked.
The batch exits with code 8 if that is less than 90 % of the operations with an effect in any seed.

A failure leaves a directory with story.md, timeline.html, porcupine.html, history.jsonl, config.json and replay.sh. If
--for ends a batch before it has run all --seeds, a line names the seeds that were skipped.

A run ends soon after its first violation, whereas "sim replay" continues to the end. To check determinism, one seed in
ten and each failing seed run a second time.

Examples:

    sim run --seeds 20
    sim run --mixed
    sim run --small 100 --once
    sim run 7 20 76 --details
    sim run --for 8h --first 1000000 --once
    sim run --seeds 1 --first 7 -o json`
}

// Run runs a batch.
func (c *runCommand) Run(cli *commands) error {
	if len(c.Chosen) > 0 {
		if c.Seeds != 0 || c.First != 1 {
			return &exitError{exitUsage, "give either a list of seeds or --first and --seeds, but not both"}
		}
		c.First, c.Seeds, c.For = c.Chosen[0], len(c.Chosen), 0
	}
	if c.Seeds < 0 || c.For < 0 || c.StopAt < 0 || c.Workers < 1 {
		return &exitError{exitUsage, "--seeds, --for and --stop-at must be at least 0, and --workers at least 1"}
	}
	if err := c.validateMix(); err != nil {
		return &exitError{exitUsage, err.Error()}
	}
	if c.Seeds == 0 && c.For == 0 {
		return &exitError{exitUsage, "give --seeds or --for, so that the batch ends"}
	}
	program, stop, err := cli.load()
	if err != nil {
		return err
	}
	defer stop()
	c.replay = func(seed uint64) string { return cli.replayOf(c.Scenario, seed, "") }
	c.progress = cli.progress
	return c.batch(program)
}

// mix returns the mix that the flags name. Without any, all seeds count from --first.
func (c *runCommand) mix() scenario.Mix {
	if c.Mixed {
		return scenario.DefaultMix()
	}
	return scenario.Mix{Storms: c.Storms, Small: c.Small}
}

func (c *runCommand) validateMix() error {
	if c.Mixed && (c.Small != 0 || c.Storms != 0) {
		return errors.New("give either --mixed or --small and --storms, but not both")
	}
	hasSizes := len(c.Chosen) == 0 && c.Scenario == "" && c.First < scenario.SmallSeeds
	if c.mix() != (scenario.Mix{}) && !hasSizes {
		return errors.New("--small, --storms and --mixed cannot be combined with a list of seeds, --scenario, " +
			"or a --first of more than 15 digits")
	}
	return c.mix().Validate()
}

// repetition returns which seeds run twice.
func (c *runCommand) repetition() sim.Repetition {
	switch {
	case c.Once:
		return sim.RepeatNone
	case len(c.Chosen) > 0:
		return sim.RepeatAll
	}
	return sim.RepeatSome
}

// batch runs the seeds with a program, and prints what they show.
func (c *runCommand) batch(program *loaded) error {
	order, err := c.order()
	if err != nil {
		return err
	}
	c.printHeader(program)
	started := time.Now()
	var seen tally
	order.postponing = func() bool {
		hasResult := seen.replay != ""
		return c.QuickStart && (!hasResult || time.Since(started) < quickStartTime)
	}
	running := map[uint64]func(){} // what ends the progress messages of a seed
	batch := sim.Batch{Seeds: c.Seeds, For: c.For, Workers: c.Workers, Repeat: c.repetition(), StopAt: c.StopAt,
		FailFast: true, Unordered: c.QuickStart, Stuck: stuck}
	batch.Draw = func(uint64) *scenario.Scenario {
		s := order.next()
		if running[s.Seed] == nil { // a seed may be named twice
			running[s.Seed] = c.progress.track(fmt.Sprintf("running seed %d", s.Seed))
		}
		return s
	}
	summary := batch.Run(program.Program, func(seed uint64, result *outcome.Result, err error) {
		if end := running[seed]; end != nil {
			end()
			delete(running, seed)
		}
		if err == nil {
			err = c.show(result)
		}
		if err == nil && c.judged != nil {
			err = c.judged(seed)
		}
		c.progress.printed()
		if err != nil {
			seen.broken = true
			fmt.Fprintf(os.Stderr, "sim: seed %d: %v\n", seed, err)
			return
		}
		seen.add(result, c.replay(seed))
	})
	if err := c.printEnd(&summary, &seen, order); err != nil {
		return err
	}
	return seen.exit(&summary)
}

// order returns the seeds that the flags name.
func (c *runCommand) order() (*seedOrder, error) {
	order := &seedOrder{places: uint64(c.Seeds), draw: scenario.Draw}
	order.seedAt = func(place uint64) uint64 {
		if len(c.Chosen) > 0 {
			return c.Chosen[place]
		}
		return c.mix().Seed(c.First, place)
	}
	if c.Scenario == "" {
		return order, nil
	}
	draw, err := scenario.NamedDraw(c.Scenario)
	if err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	order.draw = draw
	return order, nil
}

func (c *runCommand) printHeader(program *loaded) {
	if c.Output != "text" {
		return
	}
	times := map[sim.Repetition]string{
		sim.RepeatNone: "once each", sim.RepeatSome: "one in ten twice", sim.RepeatAll: "twice each",
	}[c.repetition()]
	if c.Details {
		fmt.Printf("binary %s, seeds from %d, %d workers, %s\n", program.hash, c.First, c.Workers, times)
	} else {
		fmt.Println("Each seed simulates a cluster, injects faults, and checks what the clients saw.")
	}
	c.progress.printed()
}

// printEnd prints the summary. The failures appear once more, because people see only the end of a long log.
func (c *runCommand) printEnd(summary *sim.Summary, seen *tally, order *seedOrder) error {
	if c.Output == "text" && c.Details {
		if err := printTables(os.Stdout, *summary); err != nil {
			return err
		}
	}
	for _, failure := range seen.failures {
		fmt.Fprintln(os.Stderr, failure)
	}
	fmt.Fprint(os.Stderr, leftOutText(order))
	if c.Output == "json" {
		return json.NewEncoder(os.Stdout).Encode(struct {
			sim.Summary
			Starved []string `json:"starved"`
		}{*summary, summary.Starved(report.RulesOfSeeds())})
	}
	text := replayHint(seen.replay)
	if !c.Details {
		text = summaryText(summary) + text
	}
	_, err := io.WriteString(os.Stdout, text)
	return err
}

// show prints a seed's line and keeps what a failure leaves.
func (c *runCommand) show(result *outcome.Result) error {
	replay := c.replay(result.Scenario.Seed)
	folder := ""
	if result.Verdict() != outcome.Pass {
		folder = filepath.Join(c.Keep, fmt.Sprintf("seed-%d", result.Scenario.Seed))
		if err := report.Write(folder, result, replay); err != nil {
			return fmt.Errorf("save the failure: %w", err)
		}
	}
	if c.Output == "json" {
		return json.NewEncoder(os.Stdout).Encode(jsonLine(result, replay, folder))
	}
	if c.Details {
		fmt.Println(result.Line(replay))
	} else {
		fmt.Println(seedLine(result))
	}
	for _, v := range result.Violations[:min(len(result.Violations), violationsShown)] {
		fmt.Printf("    %s: %s\n", v.Rule, v.Text)
	}
	for _, u := range result.Unprepared {
		fmt.Printf("    %s was not checked: %s\n", u.Rule, u.Text)
	}
	if d := result.Difference; d != nil {
		fmt.Printf("    event %d differs: first run  %v\n", d.Index, d.Earlier)
		fmt.Printf("    %*s second run %v\n", len(fmt.Sprintf("event %d differs:", d.Index)), "", d.Repeated)
	}
	if folder != "" {
		fmt.Printf("    saved in %s: read story.md, open timeline.html\n", folder)
	}
	return nil
}

// violationsShown is how many violations of a seed are printed; all are kept.
const violationsShown = 3

// line is the JSON twin of a seed's line.
type line struct {
	Seed         uint64               `json:"seed"`
	Verdict      outcome.Verdict      `json:"verdict"`
	Rules        []string             `json:"rules"`
	Violations   []outcome.Violation  `json:"violations"`
	VirtualMs    int64                `json:"virtual_ms"`
	RealMs       int64                `json:"real_ms"`
	RecoveredMs  int64                `json:"recovered_ms"`
	Operations   int                  `json:"operations"`
	Events       uint64               `json:"events"`
	Injected     []outcome.FaultCount `json:"faults_injected"`
	Happened     []outcome.FaultCount `json:"faults_happened"`
	Checked      []outcome.RuleCount  `json:"checked"`
	Undecided    int                  `json:"undecided_windows"`
	Hash         string               `json:"hash"`
	Replay       string               `json:"replay"`
	Kept         string               `json:"kept,omitempty"`
	DiffersEvent *uint64              `json:"differs_at_event,omitempty"`
	Unprepared   []outcome.Violation  `json:"unprepared,omitempty"`
	Excuses      []outcome.Excuse     `json:"excuses,omitempty"`
	Pairs        []scenario.StatePair `json:"pairs,omitempty"`
	outcome.Coverage
}

func jsonLine(r *outcome.Result, replay, kept string) line {
	l := line{
		Seed: r.Scenario.Seed, Verdict: r.Verdict(), Rules: r.Rules(), Violations: r.Violations,
		VirtualMs: r.VirtualTime.Milliseconds(), RealMs: r.RealTime.Milliseconds(),
		RecoveredMs: r.RecoveredAfter.Milliseconds(), Operations: len(r.History), Events: r.Events, Injected: r.Injected,
		Happened: r.Happened, Checked: r.Checked, Undecided: r.Undecided, Hash: fmt.Sprintf("%016x", r.Hash),
		Replay: replay, Kept: kept, Unprepared: r.Unprepared, Excuses: r.Excuses, Coverage: r.Coverage,
		Pairs: r.Pairs,
	}
	if r.Difference != nil {
		l.DiffersEvent = &r.Difference.Index
	}
	return l
}
