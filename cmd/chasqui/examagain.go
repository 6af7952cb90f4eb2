//go:build !wasip1

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/search"
	"chasqui/node/textfile"
)

const (
	// hangs is how much longer than three times the first run the tests may take. Then they count as failed.
	hangs = time.Minute
	// saidMax bounds what is read of the output of tests, and saidLinesMax what is shown of it.
	saidMax, saidLinesMax = 64 << 10, 12
	// labelsMax is how many combinations of surprises a report names, and stepsWidth the room for steps in a line.
	labelsMax, stepsWidth = 10, 90
)

// runOf returns what the search must know of a run.
func runOf(examined *exam.Exam, failed bool) *search.Run {
	r := &search.Run{Failed: failed, Meetings: examined.Meetings(), Habits: examined.Habits()}
	for _, q := range examined.Report().Queues {
		if q.Doubt != "" {
			r.Doubts = append(r.Doubts, q.Name+": "+q.Doubt)
		}
		for _, v := range q.Rules {
			if len(v.Faults) > 0 {
				r.Faults = append(r.Faults, q.Name+": "+v.Rule.String())
			}
		}
	}
	return r
}

// goOn looks for the story behind a first run that has failed, or for one that breaks the consumers after all, and
// tells it. It reports whether a search has found one.
func (x *examination) goOn(ctx context.Context, first *search.Run, examined *exam.Exam) (broken bool, err error) {
	x.again = &testRuns{most: x.Parallel, run: x.runAgain}
	defer x.again.stop()
	x.first = examined
	switch {
	case ctx.Err() != nil || x.Only != "":
		return false, nil
	case x.shortens(first):
		story, err := x.shorten(ctx, first)
		if err != nil {
			return false, err
		}
		x.told.Reset() // the runs that have led to the story
		x.say(x.tell(story), true)
	case !first.Broken() && len(first.Habits) > 0 && x.For > 0:
		found, err := x.search(ctx)
		if err != nil {
			return false, err
		}
		x.told.Reset()
		if broken = found.Story != nil; broken {
			x.say(x.tell(found.Story), true)
		}
		x.say(tellTried(found), broken)
		if !broken {
			x.say(x.doubt, false)
		}
	default:
		return false, nil
	}
	return broken, x.writeJUnit(examined.Report())
}

// shortens reports whether the tests run again to find out which surprises of the first run matter.
func (x *examination) shortens(first *search.Run) bool {
	return x.Only == "" && first.Broken() && len(first.Steps) > 0 && x.Shorten > 0
}

// record adds a text to the file with the whole report, or prints it if that fails.
func (x *examination) record(text string) {
	if _, err := x.details.WriteString(text); err != nil {
		fmt.Fprint(x.g.Stdout, text)
	}
}

// say prints a text, and adds it to the report. broken says that a story breaks the consumers.
func (x *examination) say(text string, broken bool) {
	fmt.Fprint(x.g.Stdout, text)
	x.note(text, broken)
}

// note adds a text to the report, in its file and at the web console.
func (x *examination) note(text string, broken bool) {
	x.record(text)
	x.told.WriteString(text)
	x.first.Tell(x.told.String(), broken)
}

// shorten finds out which surprises of a failed run matter.
func (x *examination) shorten(ctx context.Context, found *search.Run) (*search.Story, error) {
	x.say(fmt.Sprintf("\nWhich surprises matter? The tests run again, for up to %s. Ctrl-C ends it.\n",
		cli.ShortDuration(x.Shorten)), false)
	return search.Shorten(found, x.until(ctx, x.Shorten))
}

// until returns a function that runs the tests as long as there is time.
func (x *examination) until(ctx context.Context, most time.Duration) search.Tests {
	over := time.Now().Add(most)
	return func(steps []exam.Step, expected ...[]exam.Step) (*search.Run, error) {
		if ctx.Err() != nil || time.Now().After(over) {
			return nil, search.ErrOver
		}
		run, err := x.again.next(ctx, steps, expected...)
		if err != nil {
			return nil, err
		}
		what, result := "no surprise", "passed"
		if len(steps) > 0 {
			what = exam.StepsText(steps)
		}
		if run.Failed {
			result = "failed"
		} else if run.Broken() {
			result = "fault proven"
		}
		if x.doubt == "" && len(run.Doubts) > 0 {
			x.doubt = fmt.Sprintf("\nTo check, in %s\n  %s\n", run.Doubts[0], x.command(run.Steps))
		}
		fmt.Fprint(x.g.Stdout, ".")
		x.note(fmt.Sprintf("  %-12s  %5.1f s  %s\n", result, run.Took.Seconds(), cli.Cut(what, stepsWidth)), false)
		return run, nil
	}
}

// search has the tests meet rare surprises.
func (x *examination) search(ctx context.Context) (found *search.Found, err error) {
	note := func(search.Tried) error { return nil }
	if x.Tried != "" {
		file, failed := os.OpenFile(x.Tried, os.O_WRONLY|os.O_APPEND, 0)
		if failed != nil {
			return nil, fmt.Errorf("--tried: %w", failed)
		}
		defer func() { err = errors.Join(err, file.Close()) }()
		note = func(t search.Tried) error {
			if _, err := io.WriteString(file, t.String()); err != nil {
				return fmt.Errorf("--tried: %w", err)
			}
			return nil
		}
	}
	x.say(fmt.Sprintf("\nThe tests run again with rare surprises, for %s. Ctrl-C ends it.\n",
		cli.ShortDuration(x.For)), false)
	s := search.Search{Run: x.until(ctx, x.For), Earlier: x.tried, Note: note,
		Shorten: func(found *search.Run) (*search.Story, error) { return x.shorten(ctx, found) }}
	return s.Find()
}

// readTried reads the file of --tried, and makes it if there is none.
func (x *examination) readTried() error {
	if x.Tried == "" {
		return nil
	}
	saved, err := os.ReadFile(x.Tried)
	if errors.Is(err, fs.ErrNotExist) {
		saved = []byte(search.TriedHead)
		err = os.WriteFile(x.Tried, saved, 0o666)
	}
	text := textfile.Decode(saved)
	if err != nil {
		return cli.Misused("--tried: %w", err)
	}
	whole := 0
	if x.tried, whole, err = search.ReadTried(string(text), x.Queue); err != nil {
		return cli.Misused("--tried %s: %w. Correct the line, or begin anew with another file", x.Tried, err)
	}
	if string(saved) != string(text[:whole]) { // the next line is UTF-8, and must not continue half of one
		if err := os.WriteFile(x.Tried, text[:whole], 0o666); err != nil {
			return cli.Misused("--tried: %w", err)
		}
	}
	return nil
}

// runAgain runs the tests once more in an empty system, with these surprises alone.
func (x *examination) runAgain(ctx context.Context, steps []exam.Step) (*search.Run, error) {
	var run *search.Run
	examined := exam.Only(steps, x.Queue)
	began := time.Now()
	err := x.within(ctx, examined, func(local *cli.Context, contexts string) error {
		// A pipe would stay open, and the run would not end, as long as the tests leave a process behind.
		output, err := os.Create(filepath.Join(filepath.Dir(contexts), "output"))
		if err != nil {
			return fmt.Errorf("keep what the tests say: %w", err)
		}
		defer func() { _ = output.Close() }()
		quiet := *x.g
		quiet.Stdin, quiet.Stdout, quiet.Stderr = nil, output, output
		bounded, cancel := context.WithTimeout(ctx, 3*x.took+hangs)
		defer cancel()
		tests, err := x.prepare(bounded, &quiet, local, contexts)
		if err != nil {
			return err
		}
		end := alone(tests)
		failed := runTests(tests)
		end()
		run = runOf(examined, failed != nil)
		if run.Said, err = said(output); err != nil {
			return err
		}
		if bounded.Err() != nil {
			run.Said = append(run.Said, "The tests took too long, and were ended.")
		}
		return nil
	})
	if ctx.Err() != nil {
		return nil, search.ErrOver
	}
	if err != nil {
		return nil, err
	}
	run.Took = time.Since(began)
	return run, nil
}

// said returns the first lines of an output that tell of a failure, or the last ones if none is known to.
func said(output *os.File) ([]string, error) {
	size, err := output.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, fmt.Errorf("find the end of what the tests said: %w", err)
	}
	text, err := io.ReadAll(io.NewSectionReader(output, max(0, size-saidMax), saidMax))
	if err != nil {
		return nil, fmt.Errorf("read what the tests said: %w", err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if at := slices.IndexFunc(lines, failure.MatchString); at >= 0 {
		return lines[at:min(len(lines), at+saidLinesMax)], nil
	}
	return lines[max(0, len(lines)-saidLinesMax):], nil
}

// failure finds the first line about a failed test of Go, pytest, Node.js, Jest and others.
var failure = regexp.MustCompile(`^\s*(--- FAIL|panic:|E  |not ok |✖|●|AssertionError|FAILED )`)

// tellTried returns what a search has tried, and what it has not.
func tellTried(f *search.Found) string {
	var b strings.Builder
	all := len(f.Tried) + len(f.Missed) + len(f.Left)
	if f.Story == nil {
		b.WriteString("\nNo surprise has broken the consumers.\n")
	} else if all == 0 {
		return "" // the tests fail by themselves
	}
	fmt.Fprintf(&b, "\nTried for one message: %d of %d combinations of one or two surprises. Runs: %d.\n", len(f.Tried),
		all, f.Runs)
	if f.Unclear > 0 {
		fmt.Fprintf(&b, "Failed, although others with the same surprises passed: %d. The tests are flaky, or a bug is "+
			"rare.\n", f.Unclear)
	}
	for _, l := range []struct {
		what   string
		labels []string
	}{{"Not tried yet", f.Left}, {"Did not happen with these consumers", f.Missed}} {
		if len(l.labels) > 0 {
			fmt.Fprintf(&b, "%s: %s", l.what, strings.Join(l.labels[:min(len(l.labels), labelsMax)], ", "))
			if more := len(l.labels) - labelsMax; more > 0 {
				fmt.Fprintf(&b, ", and %d more", more)
			}
			b.WriteString(".\n")
		}
	}
	return b.String()
}

// tell returns what is known of the surprises that matter.
func (x *examination) tell(s *search.Story) string {
	var b strings.Builder
	repeats := "This repeats it"
	switch {
	case len(s.Steps) == 0 && !s.Last.Failed:
		fmt.Fprintf(&b, "\nThe fault needs no surprise: it is proven in %v without any.\n", s.Without)
		return b.String()
	case len(s.Steps) == 0:
		fmt.Fprintf(&b, "\nThe tests fail by themselves: in %v without any surprise.\n", s.Without)
		if x.Reset == "" {
			b.WriteString("If something is left of the run before, see --reset.\n")
		}
		return b.String()
	case s.With.Failed == 0 && s.With.Runs > 0:
		once := "The tests have failed"
		if !s.Last.Failed {
			once = "A fault was proven"
		}
		fmt.Fprintf(&b, "\n%s once, and in %v after that, with the same surprises. The tests are flaky, or the bug is "+
			"rare.\n", once, s.With)
		repeats = "This has the same surprises again"
	case s.Proven:
		fmt.Fprintf(&b, "\nThe shortest story that breaks the consumers:\n\n%s\n", story(s.Last))
	default:
		fmt.Fprintf(&b, "\nThis may break the consumers, but it is not proven:\n\n%s\n", story(s.Last))
	}
	if s.With.Failed > 0 && s.Without.Runs > 0 {
		it := "it"
		if len(s.Steps) > 1 {
			it = "one of these surprises"
		}
		fmt.Fprintf(&b, "It failed in %v, and in %v without %s.\n", s.With, s.Without, it)
	}
	if s.Unfinished {
		b.WriteString("There was no time to find out more: see --shorten.\n")
	}
	if len(s.Last.Said) > 0 {
		fmt.Fprintf(&b, "\nThe tests said:\n  %s\n", strings.Join(s.Last.Said, "\n  "))
	}
	fmt.Fprintf(&b, "%s\n%s:\n  %s\n", remedies(s.Steps), repeats, x.command(s.Steps))
	return b.String()
}

// tellUnshortened tells a failed run of which it is not known whether its surprises matter.
func tellUnshortened(r *search.Run) string {
	return "\nThe tests have failed, and have not run without the surprises. This happened:\n\n" + story(r) +
		remedies(r.Steps)
}

// remedies says what helps against some surprises.
func remedies(steps []exam.Step) string {
	var b strings.Builder
	b.WriteString("\nWhat helps:\n")
	var helped []exam.Surprise
	for _, step := range steps {
		if !slices.Contains(helped, step.Surprise) {
			helped = append(helped, step.Surprise)
			fmt.Fprintf(&b, "  %s\n", step.Surprise.Remedy())
		}
	}
	return b.String()
}

// story tells a run that has failed, a surprise on each line.
func story(r *search.Run) string {
	end := "the tests failed"
	if !r.Failed {
		end = "a fault is proven"
	}
	told := r.Told
	if more := len(told) - labelsMax; more > 1 {
		told = append(told[:labelsMax:labelsMax], fmt.Sprintf("%d more surprises happened", more))
	}
	return "  " + strings.Join(told, ",\n  ") + ", and " + end + ".\n"
}

// command returns the line that runs the tests with these steps.
func (x *examination) command(steps []exam.Step) string {
	words := []string{os.Args[0], "exam"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, flag, value)
			}
		}
	}
	add("--config", x.g.Config)
	add("--queue", x.Queue...)
	add("--queues", x.Queues.paths...)
	add("--reset", x.Reset)
	add("--only", exam.StepsText(steps))
	words = append(append(words, "--"), x.Tests...)
	for i, word := range words {
		words[i] = cli.Quote(word)
	}
	return strings.Join(words, " ")
}
