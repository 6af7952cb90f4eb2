package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/lessons"
)

// lessonSeeds bounds the seeds that are tried until one shows what the lesson says.
const lessonSeeds = 10

type lessonCommand struct {
	Number int    `arg:"" optional:"" help:"Number of the lesson. Without it, all lessons are listed."`
	Source string `help:"Source directory of chasqui, into which the mistake is injected." default:"." type:"path"`
	Keep   string `help:"Directory for the pages." default:"lessons"`
	Record string `help:"Also save a recording in this directory, from which the page can be built without a run." placeholder:"DIR" type:"path"`
	Count  int    `help:"Instead of writing a page, run this many seeds and count those that show the lesson's outcome." placeholder:"SEEDS"`
}

// Help is shown by sim lesson --help.
func (*lessonCommand) Help() string {
	return `Injects a small mistake into chasqui, simulates a cluster, and writes a page that shows what breaks, why, and how
the same run goes without the mistake. This takes a minute or two, mostly for the build. The last lessons have no
mistake: they show how the same failure affects clusters with different designs.

Examples:

    sim lesson          # list the lessons
    sim lesson 1`
}

// Run shows a lesson.
func (c *lessonCommand) Run(cli *commands) error {
	if c.Number == 0 {
		return listLessons(os.Stdout)
	}
	lesson, err := lessons.Number(c.Number)
	if err != nil {
		return &exitError{exitUsage, err.Error()}
	}
	fmt.Printf("Lesson %d: %s\n\n%s\n\n%s\n\n", c.Number, lesson.Title, fill(lesson.Background), fill(lesson.Question))
	if c.Count > 0 {
		return c.count(cli, lesson)
	}
	dir, run := filepath.Join(c.Keep, lessons.Folder(c.Number)), c.show
	if lesson.Sides != nil {
		run = c.compare
	}
	shown, err := run(cli, lesson, dir)
	if err != nil {
		return err
	}
	if c.Record != "" {
		if err := lesson.Check(shown); err != nil {
			return &exitError{exitSafety, "the runs are not recorded, because they differ from the lesson: " + err.Error()}
		}
		if err := record(filepath.Join(c.Record, lessons.RecordedFile(c.Number)), shown); err != nil {
			return err
		}
	}
	if err := errors.Join(lessons.Write(c.Keep, c.Number, shown), lessons.WriteAll(c.Keep)); err != nil {
		return err
	}
	fmt.Printf("Open %s in a browser.\n", filepath.Join(dir, lessons.IndexFile))
	return nil
}

// record keeps what a lesson has shown, for pages that are made without a run.
func record(path string, shown *lessons.Shown) error {
	content, err := json.Marshal(shown)
	if err != nil {
		return fmt.Errorf("record a lesson: %w", err)
	}
	return os.WriteFile(path, append(content, '\n'), 0o644)
}

// show runs the program with the lesson's mistake, and then without it.
func (c *lessonCommand) show(cli *commands, lesson *lessons.Lesson, dir string) (*lessons.Shown, error) {
	fmt.Fprintf(os.Stderr, "injecting the mistake and building chasqui (about a minute) ...\n")
	mistaken, stopMistaken, err := c.load(cli, lesson)
	if err != nil {
		return nil, err
	}
	defer stopMistaken()
	correct, stopCorrect, err := cli.load()
	if err != nil {
		return nil, err
	}
	defer stopCorrect()
	broken, whole, err := findRuns(lesson, mistaken, correct)
	if err != nil {
		return nil, err
	}

	shown := lesson.Show(broken, whole)
	replay := fmt.Sprintf("bin/sim replay %s --seed %d", lesson.Scenario, broken.Scenario.Seed)
	shown.Replays = []string{replay + " --bug " + lesson.Bug, replay}
	shown.Whole = []string{"broken/" + report.TimelineFile, "whole/" + report.TimelineFile}
	if err := report.Write(filepath.Join(dir, "broken"), broken, shown.Replays[0]); err != nil {
		return nil, err
	}
	if err := report.Write(filepath.Join(dir, "whole"), whole, replay); err != nil {
		return nil, err
	}
	if whole.Verdict() != outcome.Pass {
		return nil, &exitError{
			whole.Verdict().ExitCode(),
			fmt.Sprintf(
				"the run without the mistake also violated %s: see %s", strings.Join(whole.Rules(), ", "),
				filepath.Join(dir, "whole"),
			),
		}
	}
	return shown, nil
}

// findRuns returns the runs of one seed with and without the lesson's mistake. It tries seeds until both show every
// step of the text, or the second one fails. If no seed does that, it returns the last one that showed the mistake.
func findRuns(lesson *lessons.Lesson, mistaken, correct *loaded) (broken, whole *outcome.Result, err error) {
	draw := func(seed uint64) *scenario.Scenario { return sceneOf(lesson, &lessons.Side{}, seed) }
	for seed := uint64(1); seed <= lessonSeeds; seed++ {
		fmt.Fprintf(os.Stderr, "simulating a cluster with the mistake (seed %d) ...\n", seed)
		hunt := sim.Hunt{
			Rules: []string{lesson.Rule}, Draw: draw, First: seed, SeedsMax: 1, Workers: 1, Stuck: stuck,
			RaftLogs: lesson.NeedsRaftLogs(),
		}
		catch, err := hunt.Run(mistaken.Program)
		if err != nil {
			return nil, nil, err
		}
		if catch.Found == nil {
			continue
		}
		broken = catch.Found
		fmt.Fprintf(os.Stderr, "running the same scenario without the mistake ...\n")
		whole, err = sim.Run(broken.Scenario, correct.Program, sim.Options{Stuck: stuck, RaftLogs: hunt.RaftLogs})
		if err != nil {
			return nil, nil, err
		}
		whole.Followed = report.Subject(broken)
		mismatch := lesson.Check(lesson.Show(broken, whole))
		if mismatch == nil || whole.Verdict() != outcome.Pass {
			break
		}
		fmt.Fprintf(os.Stderr, "these runs differ from the lesson: %v\n", mismatch)
	}
	if broken == nil {
		return nil, nil, &exitError{exitSafety,
			fmt.Sprintf("none of %d runs showed the mistake: the lesson's scenario no longer fits the code", lessonSeeds)}
	}
	return broken, whole, nil
}

// compare runs a lesson that has no mistake: the same failure on each of its sides.
func (c *lessonCommand) compare(cli *commands, lesson *lessons.Lesson, dir string) (*lessons.Shown, error) {
	program, stop, err := cli.load()
	if err != nil {
		return nil, err
	}
	defer stop()
	var replays, whole []string
	results := make([]*outcome.Result, len(lesson.Sides))
	for i := range lesson.Sides {
		fmt.Fprintf(os.Stderr, "running %d of %d: %s ...\n", i+1, len(lesson.Sides), lesson.Sides[i].Title)
		folder, replay := fmt.Sprintf("run-%d", i+1), ""
		if results[i], replay, err = c.look(lesson, &lesson.Sides[i], program, filepath.Join(dir, folder)); err != nil {
			return nil, err
		}
		replays = append(replays, replay)
		whole = append(whole, folder+"/"+report.TimelineFile)
	}
	shown := lesson.Show(results...)
	shown.Replays, shown.Whole = replays, whole
	return shown, nil
}

// load returns the program that a lesson runs, with its mistake if it has one.
func (c *lessonCommand) load(cli *commands, lesson *lessons.Lesson) (program *loaded, stop func(), err error) {
	if lesson.Bug == "" {
		return cli.load()
	}
	return cli.loadBugged(c.Source, lesson.Bug)
}

// count says how many seeds show what a lesson says. It should be nine of ten, so that small changes of the program do
// not spoil the lesson.
func (c *lessonCommand) count(cli *commands, lesson *lessons.Lesson) error {
	program, stop, err := c.load(cli, lesson)
	if err != nil {
		return err
	}
	defer stop()
	count := func(side *lessons.Side, shows func(*outcome.Result) bool) error {
		draw := func(seed uint64) *scenario.Scenario { return sceneOf(lesson, side, seed) }
		shown, failed := 0, error(nil)
		batch := sim.Batch{First: 1, Seeds: c.Count, Workers: 2, Draw: draw, Repeat: sim.RepeatNone, Stuck: stuck}
		batch.Run(program.Program, func(_ uint64, result *outcome.Result, err error) {
			if err != nil {
				failed = err
			} else if shows(result) {
				shown++
			}
		})
		fmt.Printf("%d of %d seeds show the outcome: %s\n", shown, c.Count, cmp.Or(side.Title, lesson.Rule))
		return failed
	}
	if lesson.Sides == nil {
		return count(&lessons.Side{}, func(result *outcome.Result) bool {
			return slices.Contains(result.Rules(), lesson.Rule)
		})
	}
	for i := range lesson.Sides {
		side := &lesson.Sides[i]
		if err := count(side, side.ShownBy); err != nil {
			return err
		}
	}
	return nil
}

// sceneOf returns what happens on one side of a lesson, with a seed.
func sceneOf(lesson *lessons.Lesson, side *lessons.Side, seed uint64) *scenario.Scenario {
	s, err := scenario.Named(lesson.Scenario)
	if err != nil {
		panic(err) // a test checks the names
	}
	s.Seed = seed
	side.Organisation.Apply(s)
	return s
}

// look runs one side of a lesson until a seed shows what the lesson says. Which host a client happens to use may decide
// about that.
func (c *lessonCommand) look(
	lesson *lessons.Lesson, side *lessons.Side, program *loaded, dir string,
) (result *outcome.Result, replay string, err error) {
	for seed := uint64(1); seed <= lessonSeeds; seed++ {
		result, err := sim.Run(sceneOf(lesson, side, seed), program.Program, sim.Options{Stuck: stuck})
		if err != nil {
			return nil, "", err
		}
		if result.Verdict() == outcome.Pass && !side.ShownBy(result) {
			continue
		}
		replay := fmt.Sprintf("bin/sim replay %s --seed %d%s", lesson.Scenario, seed, side.Organisation.Flags())
		if err := report.Write(dir, result, replay); err != nil {
			return nil, "", err
		}
		if result.Verdict() != outcome.Pass {
			return nil, "", &exitError{
				result.Verdict().ExitCode(),
				fmt.Sprintf("the run violated %s: see %s", strings.Join(result.Rules(), ", "), dir),
			}
		}
		return result, replay, nil
	}
	return nil, "", &exitError{
		exitSafety,
		fmt.Sprintf(
			"none of %d runs showed the lesson's outcome (%s): its scenario no longer fits the code", lessonSeeds,
			side.Shows,
		),
	}
}

func listLessons(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, lesson := range lessons.All() {
		fmt.Fprintf(table, "%d\t%s\n", i+1, lesson.Title)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, "\nStart with: bin/sim lesson 1\nOr read the recorded lessons: docs/lessons/README.md")
	return err
}

// lineWidth is how many characters of a text stand on one line.
const lineWidth = 100

// fill breaks a text into lines.
func fill(text string) string {
	var all strings.Builder
	left := lineWidth
	for word := range strings.FieldsSeq(text) {
		if len(word)+1 > left {
			all.WriteString("\n")
			left = lineWidth
		} else if all.Len() > 0 {
			all.WriteString(" ")
		}
		all.WriteString(word)
		left -= len(word) + 1
	}
	return all.String()
}
