package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

type replayCommand struct {
	From string `arg:"" optional:"" help:"A scenario: its name (see: sim explain), a file, or the directory of a saved failure."`
	Seed uint64 `help:"The seed to run. With a named scenario or a text file, it overrides the scenario's seed."`
	Bug  string `help:"Build the source in the current directory with this bug injected (see: sim bugs --list)."`
	Logs bool   `help:"Print the server logs of all hosts."`
	Once bool   `help:"Skip the second run, which checks determinism."`
	Keep string `help:"Directory for the report, the timeline and the history, even if the run passes." placeholder:"DIR"`

	Queue string `help:"Measure only this queue."`

	scenario.Organisation `embed:""`
}

// Help is shown by sim replay --help.
func (*replayCommand) Help() string {
	return `Examples:

    sim replay --seed 7
    sim replay sim-failures/seed-7 --logs
    sim replay split-brain --keep out
    sim replay two-metadata-hosts-away --shards 8
    sim replay scenario.json --logs
    sim replay sim-failures/seed-7 --bug undone    the shared binary of a group, with all its bugs off

You can write your own scenario. Save this as mine.txt, and run "sim replay mine.txt --keep out":

    ` + strings.ReplaceAll(strings.TrimSpace(scenario.TextExample), "\n", "\n    ") + `

Other lines describe the cluster and its queues. docs/what-if.md lists them all, and explains the results:

    backends 5
    distance 40ms zone-3
    queue jobs ChasquiReplication=leaderless VisibilityTimeout=30
    send jobs rate=50`
}

// Run replays one run.
func (c *replayCommand) Run(cli *commands) error {
	s, err := loadMeasured(c.Seed, c.From, c.Queue, &c.Organisation)
	if err != nil {
		return err
	}
	program, stop, err := cli.loadWith(c.Bug)
	if err != nil {
		return err
	}
	defer stop()
	options := watched()
	if c.Logs {
		options.Log = func(at time.Duration, host string, p []byte) {
			for _, line := range strings.SplitAfter(string(p), "\n") {
				if line != "" {
					fmt.Printf("%10.6f %-10s %s\n", at.Seconds(), host, strings.TrimSuffix(line, "\n"))
				}
			}
		}
	}
	running, end := fmt.Sprintf("running seed %d twice", s.Seed), func() {}
	if c.Once {
		running = fmt.Sprintf("running seed %d", s.Seed)
	}
	switch {
	case c.Logs: // they show that it runs
	case options.Progress != nil:
		fmt.Fprintln(os.Stderr, running, "...")
	default:
		end = cli.progress.track(running)
	}
	result, err := sim.RunTwice(s, program.Program, c.Once, options)
	end()
	if err != nil {
		return err
	}
	name := strings.TrimSuffix(c.Bug, nightlySuffix)
	if bug, err := bugs.Named(name); err == nil { // no rule is sought without a bug, or with a group
		result.Sought = bug.Rules()
	}
	flags := c.Flags()
	if c.Bug != "" {
		flags += " --bug " + c.Bug
	}
	replay := cli.replayOf(c.From, c.Seed, flags)
	clearProgress()
	if err := report.Table(os.Stdout, result, c.Queue); err != nil {
		return err
	}
	if err := report.Story(os.Stdout, result, replay); err != nil {
		return err
	}
	fmt.Println(result.Line(replay))
	if differsFromKept(c.From, result.Hash) {
		fmt.Fprintf(os.Stderr, "sim: this run differs from the saved run: the binary or the scenario has changed. "+
			"%s has the command of the saved run\n", filepath.Join(c.From, report.ReplayFile))
	}
	if c.Keep != "" {
		if err := report.Write(c.Keep, result, replay); err != nil {
			return err
		}
		fmt.Printf("saved in %s\n", c.Keep)
	}
	if code := result.Verdict().ExitCode(); code != 0 {
		return &exitError{code: code}
	}
	return nil
}

// replayOf is the command that runs a scenario again: that of a seed, a file, or a name, which may have a seed of its
// own. Each of the flags begins with a space.
func (c *commands) replayOf(from string, seed uint64, flags string) string {
	if c.Program != "" { // a seed belongs to one binary
		flags += " --program " + quote(c.Program)
	}
	switch {
	case from == "" && flags == "":
		return fmt.Sprintf("make sim SEED=%d", seed)
	case from == "":
		return fmt.Sprintf("bin/sim replay --seed %d%s", seed, flags)
	case seed != 0:
		return fmt.Sprintf("bin/sim replay %s --seed %d%s", quote(from), seed, flags)
	}
	return "bin/sim replay " + quote(from) + flags
}

// replayWith is the command that runs a kept run again with a planted bug, or with the program of a group.
func replayWith(folder, bug string) string {
	return "bin/sim replay " + quote(folder) + " --bug " + bug
}

// differsFromKept reports whether a folder has a kept run, and that run had another hash.
func differsFromKept(folder string, hash uint64) bool {
	script, err := os.ReadFile(filepath.Join(folder, report.ReplayFile))
	return folder != "" && err == nil && !strings.Contains(string(script), fmt.Sprintf("%016x", hash))
}

// quote makes a word that shells take as it is.
func quote(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-+=:", r)
	}
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool { return !plain(r) }) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// watched returns the options of a run that shows its progress to a person.
func watched() sim.Options {
	options := sim.Options{Stuck: stuck}
	if stderrIsTerminal() {
		options.Progress = func(at time.Duration) { fmt.Fprintf(os.Stderr, "\rsimulated time: %-12v", at) }
	}
	return options
}

func clearProgress() {
	if stderrIsTerminal() {
		fmt.Fprintf(os.Stderr, "\r%28s\r", "")
	}
}

// stderrIsTerminal reports whether progress would be seen by a person.
func stderrIsTerminal() bool {
	info, err := os.Stderr.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
