package examiner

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
	"chasqui/cmd/chasqui/testrun"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/search"
	"chasqui/node/textfile"
)

const (
	// hangs is how much longer than three times the first run the tests may take. Then they count as failed.
	hangs = time.Minute
	// saidMax bounds what is read of the output of tests, and saidLinesMax what is shown of it.
	saidMax, saidLinesMax = 64 << 10, 12
	// stepsWidth is the room for steps in a line.
	stepsWidth = 90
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
	x.say(fmt.Sprintf("\nRerunning the tests for up to %s, to find out which surprises matter. Ctrl-C stops the search.\n",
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
			result = "bug proven"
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
	x.say(fmt.Sprintf("\nRerunning the tests with rare surprises for %s. Ctrl-C stops the search.\n",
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
	if err != nil {
		return cli.Misused("--tried: %w", err)
	}
	text, err := textfile.DecodeASCII(saved) // an interrupted write may have left half of a character
	if err != nil {
		return cli.Misused("--tried %s: %w", x.Tried, err)
	}
	whole := 0
	if x.tried, whole, err = search.ReadTried(string(text), x.Queue); err != nil {
		return cli.Misused("--tried %s: %w. Correct the line, or start over with another file", x.Tried, err)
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
			return fmt.Errorf("save the test output: %w", err)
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
		end := testrun.Isolate(tests)
		failed := testrun.Run(tests)
		end()
		run = runOf(examined, failed != nil)
		if run.Said, err = said(output); err != nil {
			return err
		}
		if bounded.Err() != nil {
			run.Said = append(run.Said, "The tests timed out, and were stopped.")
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
		return nil, fmt.Errorf("find the end of the test output: %w", err)
	}
	text, err := io.ReadAll(io.NewSectionReader(output, max(0, size-saidMax), saidMax))
	if err != nil {
		return nil, fmt.Errorf("read the test output: %w", err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if at := slices.IndexFunc(lines, failure.MatchString); at >= 0 {
		return lines[at:min(len(lines), at+saidLinesMax)], nil
	}
	return lines[max(0, len(lines)-saidLinesMax):], nil
}

// failure finds the first line about a failed test of Go, pytest, Node.js, Jest and others.
var failure = regexp.MustCompile(`^\s*(--- FAIL|panic:|E  |not ok |✖|●|AssertionError|FAILED )`)
