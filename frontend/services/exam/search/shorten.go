package search

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"chasqui/frontend/services/exam"
)

// The bounds of a search for the steps that matter.
const (
	// triesMax is how often the tests run with the same steps until they fail.
	triesMax = 6
	// In the end the tests run so often with the last steps, and so often without each of them. If that leaves doubts,
	// there are sureMax runs of each kind.
	withRuns, withoutRuns, sureMax = 5, 3, 12
	// roundsMax is how often the search goes on if a result was an accident.
	roundsMax = 4
)

// ErrOver is returned by a function that runs tests when there is no time for another run. What is known by then
// counts.
var ErrOver = errors.New("there is no time for another run of the tests")

// Run is what a run of the tests has shown.
type Run struct {
	Failed bool     // the tests have failed
	Faults []string // the rules that the consumers have broken
	exam.Meetings
	Habits []exam.Habits
	Doubts []string // what the consumers did that may be right or wrong
	Said   []string // the last lines of the tests
	Took   time.Duration
}

// Broken reports whether anything went wrong.
func (r *Run) Broken() bool { return r.Failed || len(r.Faults) > 0 }

// Tests runs the tests once, in an empty system, with these surprises alone. The next runs will probably have the
// surprises in next, so some of them can begin.
type Tests func(steps []exam.Step, next ...[]exam.Step) (*Run, error)

// Story is the shortest one that is known to break a consumer.
type Story struct {
	// Steps are empty if the tests also fail without a surprise.
	Steps []exam.Step
	// Last is the latest run that has failed with these steps.
	Last *Run
	// With counts the last runs with all of the steps, and Without those that lacked one. The runs by which the steps were
	// found do not count: of many tries with flaky tests, one looks right.
	With, Without Tally
	// Proven says that the tests fail because of each of the steps.
	Proven bool
	// Unfinished says that the time was over before each step was known to be needed.
	Unfinished bool
}

// Shorten finds out which steps of a failed run are needed. Any error comes from tests.
func Shorten(found *Run, tests Tests) (*Story, error) {
	s := &shortener{found: found, tests: tests, known: map[string]*result{}, tries: 1, best: found.Steps}
	err := s.shorten()
	over := errors.Is(err, ErrOver)
	if over {
		err = nil
	}
	s.acquit()
	s.story.Steps, s.story.Last, s.story.Unfinished = s.best, found, over
	if best := s.of(s.best); best.last != nil {
		s.story.Last = best.last
	}
	return &s.story, err
}

type shortener struct {
	found *Run
	tests Tests
	known map[string]*result // by the text of the steps
	tries int                // how many runs without a failure show that a step is needed
	best  []exam.Step        // the fewest that are known to fail
	story Story              // without what is known only in the end

	// confirmed is the text of the steps whose last runs are counted: those with all of them, and without each.
	confirmed string
	with      Tally
	without   []Tally
}

// result is what runs with the same steps have shown.
type result struct {
	Tally
	steps []exam.Step
	last  *Run // that has failed
}

func (s *shortener) shorten() error {
	next := s.fewer(2)
	if _, err := s.fails(nil, slices.Insert(next, 0, s.found.Steps)...); err != nil {
		return err
	}
	for alone := s.of(nil); alone.Failed > 0; {
		if alone.Runs >= withoutRuns {
			if alone.mostly() {
				return nil
			}
			break
		}
		if _, err := s.run(nil); err != nil {
			return err
		}
	}
	s.tries = triesMax
	failed, err := s.fails(s.found.Steps, next...)
	if err != nil || !failed {
		s.story.With = s.of(s.found.Steps).Tally
		return err
	}
	// If they fail in one run of three, six runs without a failure are hardly an accident.
	if s.tries = s.of(s.found.Steps).Runs; s.tries > 1 {
		s.tries = min(2*s.tries, triesMax)
	}
	others := s.found.Steps // that were not suspected yet
	for range roundsMax {
		if err := s.reduce(); err != nil {
			return err
		}
		if err := s.narrow(); err != nil {
			return err
		}
		if err := s.confirm(withRuns); err != nil || s.story.Proven {
			return err
		}
		// The steps do not always break the consumers. Perhaps others do.
		others = less(others, s.best)
		if better, err := s.first([][]exam.Step{others}); err != nil {
			return err
		} else if better != nil && s.of(nil).Failed == 0 {
			s.best = better
			continue
		}
		if err := s.confirm(sureMax); err != nil || s.story.Proven {
			return err
		}
		if s.of(nil).Failed > 0 {
			return nil // The tests are flaky by themselves, and another try would only look for an accident.
		}
		if s.accidental(s.best) {
			s.best = s.found.Steps
		}
	}
	return nil
}

// acquit takes the blame from steps without which the tests fail too, however the search has ended.
func (s *shortener) acquit() {
	for i := 0; i < len(s.best); i++ {
		if rest := slices.Delete(slices.Clone(s.best), i, i+1); s.of(rest).mostly() {
			s.best, s.story.Proven, i = rest, false, -1
		}
	}
	switch alone := s.of(nil); {
	case alone.mostly() || alone.Failed > 0 && !s.story.Proven:
		s.best, s.story = nil, Story{Without: alone.Tally}
	case s.confirmed != "" && s.confirmed != exam.StepsText(s.best): // the counts belong to other steps
		s.story = Story{With: s.of(s.best).Tally}
	}
}

// same reports whether a run has failed in the way of the first one.
func (s *shortener) same(r *Run) bool {
	if s.found.Failed {
		return r.Failed
	}
	return slices.ContainsFunc(r.Faults, func(fault string) bool { return slices.Contains(s.found.Faults, fault) })
}

// of returns what is known of steps, in whatever order.
func (s *shortener) of(steps []exam.Step) *result {
	sorted := slices.Clone(steps)
	slices.SortFunc(sorted, func(a, b exam.Step) int { return cmp.Compare(a.String(), b.String()) })
	text := exam.StepsText(sorted)
	if s.known[text] == nil {
		s.known[text] = &result{steps: steps}
	}
	return s.known[text]
}

// run runs the tests with steps. Those that did not happen had no part in the result.
func (s *shortener) run(steps []exam.Step, next ...[]exam.Step) (failed bool, err error) {
	run, err := s.tests(steps, next...)
	if err != nil {
		return false, err
	}
	results := []*result{s.of(steps)}
	if happened := common(steps, run.Steps); len(happened) < len(steps) {
		results = append(results, s.of(happened))
	}
	failed = s.same(run)
	for _, r := range results {
		if r.add(failed); failed {
			r.last = run
		}
	}
	return failed, nil
}

// common returns the steps that are also among others.
func common(steps, others []exam.Step) (both []exam.Step) {
	others = slices.Clone(others)
	for _, step := range steps {
		if at := slices.Index(others, step); at >= 0 {
			others, both = slices.Delete(others, at, at+1), append(both, step)
		}
	}
	return both
}

// less returns the steps that are not among others.
func less(steps, others []exam.Step) []exam.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s exam.Step) bool { return slices.Contains(others, s) })
}

// fails runs the tests with steps until they fail, or have passed often enough.
func (s *shortener) fails(steps []exam.Step, next ...[]exam.Step) (bool, error) {
	r := s.of(steps)
	for r.Failed == 0 && r.Runs < s.tries {
		if _, err := s.run(steps, next...); err != nil {
			return false, err
		}
	}
	return r.Failed > 0 && !s.accidental(steps), nil
}

// first returns the first of some candidates with which the tests fail, nil if there is none.
func (s *shortener) first(candidates [][]exam.Step) ([]exam.Step, error) {
	for i, steps := range candidates {
		if len(steps) == 0 {
			continue
		}
		if failed, err := s.fails(steps, candidates[i+1:]...); failed || err != nil {
			return steps, err
		}
	}
	return nil, nil
}

// narrow replaces an outage by the call whose failure breaks the consumer, if there is one. Each call has its own
// remedy, and it depends on the SDK and on luck whether its attempts outlast an outage.
func (s *shortener) narrow() error {
	call, err := s.first(s.precise())
	if err == nil && call != nil && s.of(nil).Failed == 0 {
		s.best = call
	}
	return err
}

// precise returns the best steps with a single call that fails for good in the place of an outage.
func (s *shortener) precise() (all [][]exam.Step) {
	calls := []exam.Surprise{exam.RefusedReceive, exam.RefusedDelete}
	if slices.ContainsFunc(s.found.Habits, func(h exam.Habits) bool { return h.Extends }) {
		calls = append(calls, exam.RefusedExtension)
	}
	for i, step := range s.best {
		if step.Surprise == exam.Outage {
			for _, call := range calls {
				changed := slices.Clone(s.best)
				changed[i].Surprise = call
				all = append(all, changed)
			}
		}
	}
	return all
}

// accidental reports whether steps have failed much less often than those of the first run.
func (s *shortener) accidental(steps []exam.Step) bool {
	few, all := s.of(steps), s.of(s.found.Steps)
	return 3*few.Failed*all.Runs < all.Failed*few.Runs
}

// reduce leaves out steps as long as the tests fail: first a half of them, then smaller parts.
func (s *shortener) reduce() error {
	for parts := 2; len(s.best) > 1; {
		enough, err := s.first(s.fewer(parts))
		switch {
		case err != nil:
			return err
		case enough != nil:
			s.best, parts = common(enough, s.of(enough).last.Steps), 2
		case parts >= len(s.best):
			return nil
		default:
			parts = min(2*parts, len(s.best))
		}
	}
	return nil
}

// fewer returns the best steps in so many parts, and then all but each part.
func (s *shortener) fewer(parts int) (all [][]exam.Step) {
	size := (len(s.best) + parts - 1) / parts
	all = slices.Collect(slices.Chunk(s.best, max(1, size)))
	if parts == 2 {
		return all // all but a half is the other one
	}
	for i, part := range all {
		all = append(all, slices.Concat(s.best[:i*size], s.best[i*size+len(part):]))
	}
	return all
}

// confirm runs the tests with the best steps, and without each of them, up to so many times, until it is clear whether
// all are needed. It ends at once if fewer steps fail after all.
func (s *shortener) confirm(most int) error {
	if text := exam.StepsText(s.best); s.confirmed != text {
		s.confirmed, s.with, s.without = text, Tally{}, make([]Tally, len(s.best))
	}
	for len(s.best) > 0 && s.with.Runs < most {
		next := s.expected()
		failed, err := s.run(next[0], next[1:]...)
		if err != nil {
			return err
		}
		s.with.add(failed)
		s.story.With, s.story.Without = s.with, sum(s.without)
		for i := range s.best {
			if s.clear() && s.with.Runs > withoutRuns {
				break
			}
			next = next[min(1, len(next)-1):]
			rest := slices.Delete(slices.Clone(s.best), i, i+1)
			if failed, err = s.run(rest, next[1:]...); err != nil {
				return err
			}
			s.without[i].add(failed)
			s.story.Without = sum(s.without)
			if failed && len(rest) > 0 && !s.accidental(rest) {
				return nil
			}
		}
		if s.with.Runs >= withRuns && s.with.Failed == 0 {
			return nil
		}
		if s.clear() && s.with.Runs == withRuns || s.with.Runs == sureMax {
			s.story.Proven = !slices.ContainsFunc(s.without, func(t Tally) bool { return !differs(s.with, t) })
			return nil
		}
	}
	return nil
}

// clear reports whether the tests have always failed with the best steps, and never without one of them.
func (s *shortener) clear() bool { return s.with.Failed == s.with.Runs && sum(s.without).Failed == 0 }

// expected returns the steps of the next runs if all stays clear.
func (s *shortener) expected() (next [][]exam.Step) {
	for runs := s.with.Runs; runs < max(withRuns, s.with.Runs+1); runs++ {
		next = append(next, s.best)
		for i := range s.best {
			if runs < withoutRuns || !s.clear() {
				next = append(next, slices.Delete(slices.Clone(s.best), i, i+1))
			}
		}
	}
	return next
}
