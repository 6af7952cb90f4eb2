package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

type runCommand struct {
	Chosen   []uint64      `arg:"" optional:"" name:"seed" help:"Run these seeds, however long it takes, instead of those from --first on."`
	First    uint64        `help:"First seed; the others follow it." default:"1"`
	Small    int           `help:"Percentage of small seeds. They count from 1000000000000000 + the first seed." placeholder:"PERCENT"`
	Scenario string        `help:"Run this scenario (see: sim explain) with the seeds, instead of what they draw." placeholder:"NAME"`
	Seeds    int           `help:"Number of seeds; as many as the time allows if 0." default:"0"`
	For      time.Duration `help:"Time after which no seed is started; 0 for no bound." default:"3m"`
	Workers  int           `help:"Seeds that run side by side." default:"2"`
	Once     bool          `help:"Run each seed once, without the proof that it repeats itself."`
	StopAt   int           `help:"End after that many failures; 0 for never." default:"0"`
	Keep     string        `help:"Folder for what fails." default:"sim-failures"`
	Output   string        `help:"Form of the output." enum:"text,json" default:"text" short:"o"`

	// replay returns the command that repeats a seed. judged, if not nil, is called after each seed that has a verdict.
	replay func(seed uint64) string
	judged func(seed uint64) error
}

// Help is shown by sim run --help.
func (*runCommand) Help() string {
	return `One line per seed: verdict, virtual and real time, operations of the clients, faults, the hash over every event,
and the command that replays it. A failure leaves a folder with story.md, timeline.html, porcupine.html, history.jsonl,
config.json and replay.sh.

Examples:

    sim run --seeds 20
    sim run --small 100 --once
    sim run 7 20 76
    sim run --for 8h --first 1000000 --once
    sim run --seeds 1 --first 7 -o json`
}

// Run runs a batch.
func (c *runCommand) Run(cli *commands) error {
	if len(c.Chosen) > 0 {
		if c.Seeds != 0 || c.First != 1 {
			return &exitError{exitUsage, "name seeds, or give --first and --seeds, but not both"}
		}
		c.First, c.Seeds, c.For = c.Chosen[0], len(c.Chosen), 0
	}
	if c.Seeds < 0 || c.For < 0 || c.StopAt < 0 || c.Workers < 1 {
		return &exitError{exitUsage, "--seeds, --for and --stop-at must be at least 0, and --workers at least 1"}
	}
	if c.Small < 0 || c.Small > 100 {
		return &exitError{exitUsage, "--small must be from 0 to 100"}
	}
	if c.Small > 0 && (len(c.Chosen) > 0 || c.Scenario != "" || c.First >= scenario.SmallSeeds) {
		return &exitError{exitUsage, "--small excludes named seeds, --scenario, and a --first of more than 15 digits"}
	}
	if c.Seeds == 0 && c.For == 0 {
		return &exitError{exitUsage, "give --seeds or --for: a batch needs an end"}
	}
	program, stop, err := cli.load()
	if err != nil {
		return err
	}
	defer stop()
	c.replay = func(seed uint64) string { return cli.replayOf(c.Scenario, seed, "") }
	return c.batch(program)
}

// batch runs the seeds with a program, and prints what they show.
func (c *runCommand) batch(program *loaded) (err error) {
	out := json.NewEncoder(os.Stdout)
	if c.Output == "text" {
		fmt.Printf("program %s, seeds from %d, %d workers%s\n", program.hash, c.First, c.Workers,
			map[bool]string{true: ", once each", false: ", twice each"}[c.Once])
	}
	code := 0
	var broken error
	var failures []string
	batch := sim.Batch{Seeds: c.Seeds, For: c.For, Workers: c.Workers, Once: c.Once,
		StopAt: c.StopAt, Stuck: stuck, Draw: scenario.Draw}
	if c.Scenario != "" {
		if batch.Draw, err = scenario.NamedDraw(c.Scenario); err != nil {
			return &exitError{exitUsage, err.Error()}
		}
	}
	draw := batch.Draw
	batch.Draw = func(place uint64) *scenario.Scenario {
		if len(c.Chosen) > 0 {
			return draw(c.Chosen[place])
		}
		return draw(scenario.MixedSeed(c.First, c.Small, place))
	}
	summary := batch.Run(program.Program, func(seed uint64, result *outcome.Result, err error) {
		if err == nil {
			err = c.show(out, result)
		}
		if err == nil && c.judged != nil {
			err = c.judged(seed)
		}
		if err != nil {
			broken = fmt.Errorf("seed %d: %w", seed, err)
			fmt.Fprintf(os.Stderr, "sim: %v\n", broken)
			return
		}
		code = max(code, exitOf(result.Verdict()))
		rules := result.Rules()
		if result.Verdict() == outcome.Inconclusive {
			rules = []string{result.Unprepared[0].Rule}
		}
		if result.Verdict() != outcome.Pass {
			failures = append(failures, fmt.Sprintf("seed %d: %s: %s: %s",
				seed, result.Verdict(), strings.Join(rules, ", "), c.replay(seed)))
		}
	})
	if c.Output == "json" {
		err = out.Encode(struct {
			sim.Summary
			Starved []string `json:"starved"`
		}{summary, summary.Starved(report.RulesOfSeeds())})
	} else {
		err = printSummary(os.Stdout, summary)
	}
	// Once more at the end, which is what people see of a long log.
	for _, failure := range failures {
		fmt.Fprintln(os.Stderr, failure)
	}
	switch {
	case err != nil:
		return err
	case broken != nil:
		return &exitError{code: exitHarness}
	case code != 0:
		return &exitError{code: code}
	case summary.TooUndecided():
		return &exitError{exitSafety, "porcupine gave up on more than half a percent of the windows: the batch is not judged"}
	case summary.TooInconclusive():
		return &exitError{exitInconclusive, fmt.Sprintf("%d of %d seeds are inconclusive, and %d %% may be",
			summary.Verdicts[outcome.Inconclusive], summary.Seeds, sim.InconclusivePercent)}
	}
	return nil
}

// show prints a seed's line and keeps what a failure leaves.
func (c *runCommand) show(out *json.Encoder, result *outcome.Result) error {
	replay := c.replay(result.Scenario.Seed)
	folder := ""
	if result.Verdict() != outcome.Pass {
		folder = filepath.Join(c.Keep, fmt.Sprintf("seed-%d", result.Scenario.Seed))
		if err := report.Write(folder, result, replay); err != nil {
			return fmt.Errorf("keep the failure: %w", err)
		}
	}
	if c.Output == "json" {
		return out.Encode(jsonLine(result, replay, folder))
	}
	fmt.Println(result.Line(replay))
	for _, v := range result.Violations[:min(len(result.Violations), violationsShown)] {
		fmt.Printf("    %s: %s\n", v.Rule, v.Text)
	}
	for _, u := range result.Unprepared {
		fmt.Printf("    %s is not judged: %s\n", u.Rule, u.Text)
	}
	if d := result.Difference; d != nil {
		fmt.Printf("    event %d differs: first run  %v\n", d.Index, d.Earlier)
		fmt.Printf("    %*s second run %v\n", len(fmt.Sprintf("event %d differs:", d.Index)), "", d.Repeated)
	}
	if folder != "" {
		fmt.Printf("    kept in %s: read story.md, open timeline.html\n", folder)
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
}

func jsonLine(r *outcome.Result, replay, kept string) line {
	l := line{
		Seed: r.Scenario.Seed, Verdict: r.Verdict(), Rules: r.Rules(), Violations: r.Violations,
		VirtualMs: r.VirtualTime.Milliseconds(), RealMs: r.RealTime.Milliseconds(),
		RecoveredMs: r.RecoveredAfter.Milliseconds(), Operations: len(r.History), Events: r.Events, Injected: r.Injected,
		Happened: r.Happened, Checked: r.Checked, Undecided: r.Undecided, Hash: fmt.Sprintf("%016x", r.Hash),
		Replay: replay, Kept: kept, Unprepared: r.Unprepared, Excuses: r.Excuses,
	}
	if r.Difference != nil {
		l.DiffersEvent = &r.Difference.Index
	}
	return l
}

func printSummary(w io.Writer, s sim.Summary) error {
	fmt.Fprintf(w, "\n%d seeds in %v: ", s.Seeds, s.RealTime.Round(time.Second))
	for _, v := range []outcome.Verdict{outcome.Pass, outcome.Safety, outcome.Liveness, outcome.Crashed,
		outcome.Nondeterminism, outcome.Inconclusive} {
		fmt.Fprintf(w, "%d %s, ", s.Verdicts[v], v)
	}
	fmt.Fprintf(w, "%d simulator errors\n", s.Harness)
	hours := s.RealTime.Hours()
	fmt.Fprintf(w, "%d client operations, %d events, %v of virtual time; %.0f seeds per hour\n",
		s.Operations, s.Events, s.Virtual.Round(time.Second), float64(s.Seeds)/hours)
	fmt.Fprintf(w, "porcupine gave up on %d of %d windows\n\n", s.Undecided, s.Checked(linearizability.UndecidedWindows))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FAULT\tINJECTED\tHAPPENED\t\tRULE\tCHECKED")
	for i := range max(len(s.Faults), len(s.Rules)) {
		fault, rule := "\t\t", "\t"
		if i < len(s.Faults) {
			fault = fmt.Sprintf("%s\t%d\t%d", s.Faults[i].Kind, s.Faults[i].Injected, s.Faults[i].Happened)
		}
		if i < len(s.Rules) {
			rule = fmt.Sprintf("%s\t%d", s.Rules[i].Rule, s.Rules[i].Number)
		}
		fmt.Fprintf(table, "%s\t\t%s\n", fault, rule)
	}
	fmt.Fprintln(table, "\nCHECKER\tSEEDS\tCHECKS")
	for _, c := range s.Checkers {
		fmt.Fprintf(table, "%s\t%d\t%d\n", c.Checker, c.Runs, c.Checks)
	}
	fmt.Fprintf(table, "\nthe ledger judged %d messages, %d of them strictly\n", s.Ledger.Messages, s.Ledger.Strict)
	fmt.Fprintln(table, "ALLOWANCE\tCOVERED\tEXCUSED\tMANUAL")
	for _, a := range s.Ledger.Allowances {
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\n", a.Name, a.Covered, a.Excused, a.Manual)
	}
	fmt.Fprintln(table, "\nEXCUSE\tRULE\tCOVERED\tEXCUSED\tTIME\tWHY")
	for _, e := range s.Excuses {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%v\t%s\n", e.Name, e.Rule, e.Covered, e.Excused, e.Time.Round(time.Second), e.Why)
	}
	fmt.Fprintln(table, "\nOPERATION\tAIMED FAULTS")
	for _, operation := range scenario.Operations() {
		fmt.Fprintf(table, "%s\t%d\n", operation, s.Aimed[operation])
	}
	var starved []string
	for _, rule := range s.Starved(report.RulesOfSeeds()) {
		starved = append(starved, fmt.Sprintf("%s (%d)", rule, s.RuleSeeds[rule]))
	}
	fmt.Fprintf(table, "\nstarved rules, with the seeds that they judged: %s\n", orNothing(strings.Join(starved, ", ")))
	return table.Flush()
}
