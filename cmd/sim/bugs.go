package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

type bugsCommand struct {
	Names     []string      `arg:"" optional:"" help:"Bugs to inject. Default: all."`
	Group     string        `help:"Search for the bugs of this group with random seeds, including bugs that have a test." placeholder:"NAME"`
	Day       *uint64       `help:"Run only the bugs that are due on the day with this number. Any 14 consecutive days cover all bugs."`
	EverySeed bool          `help:"Also run the seeds that lack a feature or a fault that the bug needs."`
	Porcupine bool          `help:"Count a bug as found only if porcupine catches it, and ignore all other checkers."`
	List      bool          `help:"Only list the bugs, each with its component and the rule or test that must catch it."`
	Markdown  bool          `help:"Only print a table of the bugs in Markdown."`
	Source    string        `help:"Source directory of chasqui, into which the bugs are injected." default:"." type:"existingdir"`
	First     uint64        `help:"First seed." default:"1"`
	CPU       time.Duration `name:"cpu" help:"CPU time per bug after which no new seed starts." default:"10m"`
	Workers   int           `help:"Number of seeds that run in parallel." default:"2"`
	Keep      string        `help:"Directory for the runs that caught a bug." default:"sim-failures/bugs"`
	SkipFound string        `help:"Skip the bugs that an earlier search found, according to this file with its output (-o json)." type:"existingfile" placeholder:"FILE"`
	Output    string        `help:"Output format." enum:"text,json" default:"text" short:"o"`

	For time.Duration `help:"Time after which no new search starts, or 0 for no limit. The output names the bugs that were skipped."`

	// grouped is the program of the Group, once it is loaded.
	grouped *loaded
	// nightly is the program of the Day, once it is loaded, and shared are the bugs that it has.
	nightly *loaded
	shared  []bugs.Bug
}

// Help is shown by sim bugs --help.
func (*bugsCommand) Help() string {
	return `Builds chasqui with one injected bug, and runs seeds until the expected rule catches it. This shows that the
simulator's checks can fail. If a bug needs certain features or faults, only the seeds that have them are run.
The reported times are the CPU time of the seeds, excluding the build.

With --group, all bugs share one build, and a seed counts only if it passes the rule without the bug. A bug of the
group that only a test catches counts as not found.

With --day, the bugs of that day share one build, except those that change more than function bodies.

Examples:

    sim bugs --list
    sim bugs acknowledge-before-fsync
    sim bugs --cpu 3m -o json > hunt.jsonl
    sim bugs --group undone
    sim bugs --group model --porcupine
    sim bugs --skip-found hunt.jsonl`
}

// hunted is what became of one bug, as JSON shows it.
type hunted struct {
	Bug   string `json:"bug"`
	Part  string `json:"part"`
	Found bool   `json:"found"`
	// Rules were broken by the run that found it, or if none did by others; Meant is the one that should be.
	Rules []string `json:"rules"`
	Meant string   `json:"meant"`
	// Faults lists the kinds of faults that the bug needs and that occurred in the run that found it.
	Faults []string `json:"faults,omitempty"`
	// Unplanted says that this run breaks the rule without the bug too, so it does not count. Only groups are checked.
	Unplanted bool `json:"unplanted,omitempty"`
	// Breach is the first violation of that run that counts as finding the bug.
	Breach string `json:"breach,omitempty"`
	Seeds  int    `json:"seeds"`
	Seed   uint64 `json:"seed,omitempty"` // that found it
	CPUMs  int64  `json:"cpu_ms"`
	Shows  string `json:"shows_in"`
	Replay string `json:"replay,omitempty"`
	// Others are the folders of the runs that broke other rules only.
	Others []string `json:"others,omitempty"`
}

// Run hunts bugs.
func (c *bugsCommand) Run(cli *commands) error {
	if c.Markdown {
		page, err := bugs.Markdown()
		if err != nil {
			return err
		}
		_, err = io.WriteString(os.Stdout, page)
		return err
	}
	if c.For < 0 {
		return &exitError{exitUsage, "--for must be at least 0"}
	}
	started := time.Now()
	chosen, err := c.chosen()
	if err != nil {
		return err
	}
	if c.List {
		for i := 0; i < len(chosen) && c.Group != ""; i++ {
			chosen[i].Test = "" // only rules count
		}
		return listBugs(os.Stdout, chosen)
	}
	if c.Group != "" {
		var stop func()
		if c.grouped, stop, err = cli.loadGroup(c.Source, c.Group); err != nil {
			return err
		}
		defer stop()
	}
	chosen = slices.DeleteFunc(chosen, func(bug bugs.Bug) bool { return bug.Aid() })
	stop, err := c.loadDay(cli, chosen)
	if err != nil {
		return err
	}
	defer stop()
	all, missed := []hunted{}, 0
	for i, bug := range chosen {
		if c.For > 0 && time.Since(started) > c.For {
			fmt.Fprint(os.Stderr, unhuntedText(chosen[i:], len(chosen)))
			break
		}
		fmt.Fprintf(os.Stderr, "searching for %s (%d of %d): %s\n", bug.Name, i+1, len(chosen), bug.Description)
		cli.progress.printed()
		end := cli.progress.track("searching for " + bug.Name)
		h, err := c.hunt(cli, bug)
		end()
		if errors.Is(err, bugs.ErrSkipped) {
			fmt.Fprintf(os.Stderr, "without %s, because %v\n", bug.Name, err)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", bug.Name, err)
		}
		fmt.Fprintf(os.Stderr, "    found: %s, after %d seeds and %.0f s\n", yesOrNo(h.Found), h.Seeds, h.cpu().Seconds())
		if h.Breach != "" {
			fmt.Fprintf(os.Stderr, "    seed %d: %.300s\n", h.Seed, h.Breach)
		}
		if h.Unplanted {
			fmt.Fprintf(os.Stderr, "    seed %d also fails without the injected bug, so it shows a real bug\n", h.Seed)
		}
		for _, folder := range h.Others {
			fmt.Fprintf(os.Stderr, "    %s violated another rule, which may be a real bug\n", folder)
		}
		if !h.Found {
			missed++
		}
		all = append(all, *h)
		if c.Output == "json" {
			if err := json.NewEncoder(os.Stdout).Encode(h); err != nil {
				return err
			}
		}
	}
	if c.Output == "text" {
		if err := printHunts(os.Stdout, all); err != nil {
			return err
		}
	}
	if missed > 0 {
		return &exitError{exitSafety, fmt.Sprintf("%d of %d bugs were not found", missed, len(all))}
	}
	return nil
}

// loadDay loads the program of the Day, if it has one of the chosen bugs.
func (c *bugsCommand) loadDay(cli *commands, chosen []bugs.Bug) (stop func(), err error) {
	if c.Day == nil || c.Group != "" {
		return func() {}, nil
	}
	c.shared, err = sharedOn(c.Source, *c.Day)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(chosen, func(bug bugs.Bug) bool { return includes(c.shared, bug) }) {
		return func() {}, nil
	}
	c.nightly, stop, err = cli.loadNightly(c.Source, c.shared)
	return stop, err
}

// unhuntedText names the bugs for which no time was left. .ci/long repeats lines that begin with "without".
func unhuntedText(left []bugs.Bug, total int) string {
	var names []string
	for _, bug := range left {
		names = append(names, bug.Name)
	}
	return fmt.Sprintf("without %d of %d bugs, because the time ran out: %s\n", len(left), total, strings.Join(names, " "))
}

// listBugs prints what each bug breaks, and the rule or the test that must find it. An aid has neither.
func listBugs(w io.Writer, all []bugs.Bug) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, bug := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", bug.Name, bug.Part(), orNothing(bug.Finder()), bug.Description)
	}
	return table.Flush()
}

func (h *hunted) cpu() time.Duration { return time.Duration(h.CPUMs) * time.Millisecond }

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func printHunts(w io.Writer, all []hunted) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BUG\tPART\tFOUND\tSEEDS\tCPU S\tRULE\tEXPECTED\tFAULTS\tSHOWS IN\tREPLAY")
	for i := range all {
		h := &all[i]
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%.0f\t%s\t%s\t%s\t%s\t%s\n", h.Bug, h.Part, yesOrNo(h.Found), h.Seeds,
			h.cpu().Seconds(),
			orNothing(strings.Join(h.Rules, ",")), h.Meant, orNothing(strings.Join(h.Faults, ",")), h.Shows, orNothing(h.Replay))
	}
	return table.Flush()
}

// chosen returns the bugs to hunt, or to list.
func (c *bugsCommand) chosen() ([]bugs.Bug, error) {
	all, err := bugs.All()
	if err != nil {
		return nil, err
	}
	if c.Group != "" {
		if all, err = bugs.InGroup(c.Group); err != nil {
			return nil, &exitError{exitUsage, err.Error()}
		}
	}
	if len(c.Names) > 0 {
		all = nil
		for _, name := range c.Names {
			bug, err := bugs.Named(name)
			if err == nil && c.Group != "" && bug.Group != c.Group {
				err = fmt.Errorf("%s is not in the group %s", name, c.Group)
			}
			if err != nil {
				return nil, &exitError{exitUsage, err.Error()}
			}
			all = append(all, bug)
		}
	}
	if c.Day != nil {
		all = slices.DeleteFunc(all, func(b bugs.Bug) bool { return !b.DueOn(*c.Day) })
	}
	if c.SkipFound == "" {
		return all, nil
	}
	found, err := foundIn(c.SkipFound)
	if err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	return slices.DeleteFunc(all, func(b bugs.Bug) bool { return found[b.Name] }), nil
}

// foundIn reads which bugs an earlier hunt has found.
func foundIn(file string) (map[string]bool, error) {
	text, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer text.Close()
	found := map[string]bool{}
	lines := json.NewDecoder(text)
	for {
		var h hunted
		if err := lines.Decode(&h); errors.Is(err, io.EOF) {
			return found, nil
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		found[h.Bug] = found[h.Bug] || h.Found
	}
}

func (c *bugsCommand) hunt(cli *commands, bug bugs.Bug) (*hunted, error) {
	switch {
	case (c.grouped != nil || c.Porcupine) && bug.Rule == "":
		return &hunted{Bug: bug.Name, Part: bug.Part(), Meant: bug.Test, Shows: "only a test"}, nil
	case c.grouped != nil:
		return c.runSeeds(c.grouped.with(bug.Name), bug)
	case bug.Test != "" && !c.Porcupine:
		return c.test(bug)
	case includes(c.shared, bug):
		return c.runSeeds(c.nightly.with(bug.Name), bug)
	}
	program, stop, err := cli.loadBug(c.Source, bug)
	if err != nil {
		return nil, err
	}
	defer stop()
	return c.runSeeds(program, bug)
}

// porcupineRules are the rules that porcupine reports. Its search uses no result of another checker.
var porcupineRules = []string{
	string(linearizability.PorcupineFIFO), string(linearizability.PorcupineStandard),
	string(linearizability.PorcupineMetadata),
}

// runSeeds hunts a bug that a program has.
func (c *bugsCommand) runSeeds(program *loaded, bug bugs.Bug) (_ *hunted, err error) {
	hunt := sim.Hunt{Rules: bug.Rules(), First: c.First, CPU: c.CPU, Workers: c.Workers, Stuck: stuck}
	if bug.Seeds != "" && c.First < scenario.SmallSeeds {
		hunt.First = scenario.Size(bug.Seeds).Seed(c.First)
	}
	if !c.EverySeed {
		hunt.Needs, hunt.Features = bug.Needs, bug.Features
	}
	h := &hunted{Bug: bug.Name, Part: bug.Part(), Meant: bug.Rule, Shows: "drawn seeds"}
	if c.Porcupine {
		hunt.Rules = porcupineRules
		h.Meant = "porcupine"
	}
	if bug.Scenario != "" {
		h.Shows = "scenario " + bug.Scenario
		if hunt.Draw, err = scenario.NamedDraw(bug.Scenario); err != nil {
			return nil, err
		}
	}
	planted := bug.Name // as --bug of a replay must name it
	if program == c.nightly {
		planted += nightlySuffix
	}
	catch, err := hunt.Run(program.Program)
	if err != nil {
		return nil, err
	}
	h.Seeds, h.CPUMs, h.Rules = catch.Seeds, catch.CPU.Milliseconds(), slices.AppendSeq([]string{}, maps.Keys(catch.Other))
	slices.Sort(h.Rules)
	isExpected := func(rule string) bool { return slices.Contains(bug.Rules(), rule) }
	for _, other := range catch.Others {
		if c.Porcupine && slices.ContainsFunc(other.Rules(), isExpected) {
			continue // it shows the injected bug, and not a real one
		}
		folder := filepath.Join(c.Keep, fmt.Sprintf("%s-seed-%d", bug.Name, other.Scenario.Seed))
		if err := report.Write(folder, other, replayWith(folder, planted)); err != nil {
			return nil, fmt.Errorf("save the run: %w", err)
		}
		h.Others = append(h.Others, folder)
	}
	if catch.Found == nil {
		return h, nil
	}
	h.Found, h.Seed, h.Rules = true, catch.Found.Scenario.Seed, catch.Found.Rules()
	if c.grouped != nil { // the same program without the bug runs alike until the bug has an effect
		hunt.First, hunt.SeedsMax = h.Seed, 1
		control, err := hunt.Run(c.grouped.with("").Program)
		if err != nil {
			return nil, fmt.Errorf("run seed %d without the bug: %w", h.Seed, err)
		}
		if h.Found, h.Unplanted = control.Found == nil, control.Found != nil; h.Unplanted {
			catch = control // the run to look at
		}
	}
	for _, v := range catch.Found.Violations {
		if slices.Contains(hunt.Rules, v.Rule) {
			h.Breach = v.Text
			break
		}
	}
	for _, f := range catch.Found.Happened {
		if slices.Contains(bug.Needs, string(f.Kind)) {
			h.Faults = append(h.Faults, string(f.Kind))
		}
	}
	folder := filepath.Join(c.Keep, bug.Name)
	h.Replay = replayWith(folder, planted)
	if h.Unplanted {
		h.Replay = replayWith(folder, bug.Group)
	}
	if err := report.Write(folder, catch.Found, h.Replay); err != nil {
		return nil, fmt.Errorf("save the run: %w", err)
	}
	return h, nil
}

// test runs the test that finds a bug.
func (c *bugsCommand) test(bug bugs.Bug) (*hunted, error) {
	found, err := inWorkDirectory(func(work string) (bool, error) { return bugs.FoundByTest(c.Source, work, &bug) })
	return &hunted{Bug: bug.Name, Part: bug.Part(), Meant: bug.Test, Found: found, Shows: "a test"}, err
}

func orNothing(text string) string { return cmp.Or(text, "-") }
