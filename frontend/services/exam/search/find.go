package search

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"chasqui/frontend/services/exam"
)

// Tried is the surprises of a run of the tests. Those of earlier searches are not tried again, unless they have broken
// the consumers.
type Tried struct {
	Steps  []exam.Step
	Broken bool
}

// Search is what a search for surprises that break consumers needs.
type Search struct {
	// Run runs the tests, as long as there is time for a search. Shorten looks for the story behind a failed run.
	Run     Tests
	Shorten func(found *Run) (*Story, error)
	Earlier []Tried
	// Note is called after each run, before the next one.
	Note func(Tried) error
}

// Found is the result of a search.
type Found struct {
	Story *Story // nil if there is none
	Runs  int    // those of earlier searches included
	// Tried, Missed and Left are combinations of surprises for one message, such as "copy with outage": those that have
	// happened, those that did not although the search has tried, and those for which there was no time.
	Tried, Missed, Left []string
	// Unclear are the runs that have failed, while runs with the same surprises pass.
	Unclear int
}

// aheadMax is how many runs a search knows ahead.
const aheadMax = 7

// Find runs the tests with ever new surprises, until there is a story that breaks the consumers or no time is left. It
// first looks whether stories of earlier searches still do.
func (s *Search) Find() (*Found, error) {
	f := &Found{Runs: len(s.Earlier)}
	happened, drawn := map[string]bool{}, map[string]bool{}
	var all []combination
	err := func() error {
		usual, err := s.Run(nil)
		for broken := 1; err == nil && usual.Broken(); broken++ {
			if broken == withoutRuns {
				f.Story, f.Unclear = &Story{Last: usual, Without: Tally{broken, broken}}, 0
				return nil
			}
			f.Unclear++
			usual, err = s.Run(nil)
		}
		if err != nil {
			return err
		}
		for _, h := range usual.Habits {
			all = append(all, combinations(h)...)
		}
		// In the same time, more of the cheap ones can be tried.
		slices.SortStableFunc(all, func(a, b combination) int { return cmp.Compare(a.cost(), b.cost()) })
		var broken [][]exam.Step
		for _, t := range s.Earlier {
			if t.Broken {
				broken = append(broken, t.Steps)
			}
			mark(happened, t.Steps)
			mark(drawn, t.Steps)
		}
		for len(all) > 0 {
			steps := draw(all, drawn, f.Runs)
			if len(broken) > 0 {
				steps, broken = broken[0], broken[1:]
			}
			var next [][]exam.Step
			for soon := maps.Clone(drawn); len(next) < aheadMax; {
				mark(soon, slices.Concat(steps, slices.Concat(next...)))
				next = append(next, draw(all, soon, f.Runs+1+len(next)))
			}
			run, err := s.Run(steps, next...)
			if err != nil {
				return err
			}
			mark(drawn, steps)
			f.Runs++
			mark(happened, run.Steps)
			tried := Tried{Steps: run.Steps}
			if run.Broken() {
				story, err := s.Shorten(run)
				if err != nil {
					return err
				}
				if f.Story = story; len(story.Steps) == 0 && story.Without.mostly() {
					return nil
				}
				if len(story.Steps) > 0 && (story.Proven || story.Unfinished) {
					return s.Note(Tried{story.Steps, true})
				}
				f.Story = nil
				f.Unclear++
			}
			if err := s.Note(tried); err != nil {
				return err
			}
		}
		return nil
	}()
	for _, c := range all {
		switch text := c.label; {
		case happened[text]:
			f.Tried = append(f.Tried, text)
		case drawn[text]:
			f.Missed = append(f.Missed, text)
		default:
			f.Left = append(f.Left, text)
		}
	}
	if errors.Is(err, ErrOver) {
		err = nil
	}
	return f, err
}

// mark notes the combinations of a run.
func mark(labels map[string]bool, steps []exam.Step) {
	type message struct {
		queue  string
		number uint64
	}
	together := map[message][]exam.Step{}
	for _, step := range steps {
		m := message{step.Queue, step.Message}
		together[m] = append(together[m], step)
	}
	for _, steps := range together {
		labels[label(steps)] = true
	}
}
