package sim

import (
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// This file shrinks a failing scenario to a small one that is easier to debug. It tries one simplification (a
// scenario.Removal) after another, and keeps those with which the run still fails. "Fails" always means that the run
// violates the same rule.

// Shrink searches for a smaller version of the scenario s that still violates rule, and returns the smallest failing
// run. It returns nil if s itself does not violate the rule. It makes at most runsMax runs. After each one, it calls
// progress with the number of the run, its number of faults, and whether it failed. It passes stuck to each run as
// Options.Stuck.
//
// It first removes the faults that came after the violation, then whole rounds of a storm, and then other faults by
// delta debugging (Zeller and Hildebrandt 2002). Next it shortens the phase with faults, which speeds up all further
// runs. Then it removes features, queues and client threads.
//
// Spare cores speculatively run the scenarios that will probably be needed next. A wrong guess does not count as a run,
// so the result and the calls of progress do not depend on the number of cores.
func Shrink(s *scenario.Scenario, rule string, program *wasi.Program, runsMax int,
	progress func(run, faults int, failed bool), stuck func(seed uint64, host string)) (*outcome.Result, error) {
	k := &shrinker{
		rule: rule, runsLeft: runsMax, progress: progress, passed: map[string]bool{}, workers: runtime.GOMAXPROCS(0),
		run: func(s *scenario.Scenario) (*outcome.Result, error) { return Run(s, program, Options{Stuck: stuck}) },
	}
	return k.shrink(s)
}

func (k *shrinker) shrink(s *scenario.Scenario) (*outcome.Result, error) {
	if k.runsLeft == 0 {
		return nil, nil
	}
	first := &trial{scenario: s}
	first.result, first.err = k.run(s)
	if err := k.record(first); err != nil || !k.lastFailed {
		return nil, err
	}
	steps := []func() error{
		k.removeLateFaults, k.removeRounds, k.removeFaults, k.shortenPhase, k.removeFeatures, k.removeLivenessFaults,
		k.removeQueues, k.removeThreads,
		// These run again, because the other removals may have made more features and faults unnecessary.
		k.removeFeatures, k.removeFaults, k.shortenPhase,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return k.best, nil
}

// shrinker holds the state of one call of Shrink.
type shrinker struct {
	rule       string
	run        func(s *scenario.Scenario) (*outcome.Result, error)
	runsLeft   int // how many more runs are allowed
	runs       int
	progress   func(run, faults int, failed bool)
	best       *outcome.Result // the smallest failing run so far
	passed     map[string]bool // the scenarios that did not fail, as JSON
	workers    int
	lastFailed bool // whether the latest run failed
}

// trial is the run of a smaller scenario.
type trial struct {
	scenario      *scenario.Scenario
	json          string             // the scenario as JSON
	laterRemovals []scenario.Removal // the removals that come after the one that produced this trial
	result        *outcome.Result
	err           error
}

// try applies the removals one after another, and keeps each one with which the run still fails.
//
// To use several cores, it guesses that the next trials will end like the latest run: all will fail, or all will pass.
// It prepares trials under that guess, and runs them in parallel. It then records them in order. If a trial contradicts
// the guess, the later trials were built on the wrong scenario. So try discards them, and prepares new ones.
func (k *shrinker) try(removals ...scenario.Removal) error {
	for {
		assumeFailure := k.lastFailed
		trials, err := k.nextTrials(removals, assumeFailure)
		if err != nil || len(trials) == 0 {
			return err
		}
		var running sync.WaitGroup
		for _, t := range trials {
			running.Go(func() { t.result, t.err = k.run(t.scenario) })
		}
		running.Wait()
		for _, t := range trials {
			if k.runsLeft == 0 {
				return nil
			}
			if err := k.record(t); err != nil {
				return err
			}
			removals = t.laterRemovals
			if k.lastFailed != assumeFailure {
				break
			}
		}
	}
}

// nextTrials returns up to one trial for each worker. If assumeFailure is set, it assumes that every removal will be
// kept, so each trial builds on the previous one. Otherwise each trial builds on k.best.
func (k *shrinker) nextTrials(removals []scenario.Removal, assumeFailure bool) (trials []*trial, err error) {
	from := k.best.Scenario
	for i, remove := range removals {
		if k.runsLeft == 0 || len(trials) == max(1, k.workers) {
			break
		}
		smaller := *from
		remove(&smaller)
		unchanged := reflect.DeepEqual(&smaller, from)
		if unchanged || smaller.Validate() != nil || smaller.Workload.Validate() != nil {
			continue
		}
		var text strings.Builder
		if err := smaller.Write(&text); err != nil {
			return nil, err
		}
		// No earlier trial can be the same with assumeFailure, because each is then smaller than the one before it.
		same := func(t *trial) bool { return t.json == text.String() }
		isDuplicate := !assumeFailure && slices.ContainsFunc(trials, same)
		if k.passed[text.String()] || isDuplicate {
			continue
		}
		trials = append(trials, &trial{scenario: &smaller, json: text.String(), laterRemovals: removals[i+1:]})
		if assumeFailure {
			from = &smaller
		}
	}
	return trials, nil
}

// record counts a finished trial as a run, and makes it the new best if it failed.
func (k *shrinker) record(t *trial) error {
	if t.err != nil {
		return t.err
	}
	k.runsLeft--
	k.runs++
	k.lastFailed = slices.Contains(t.result.Rules(), k.rule)
	if k.lastFailed {
		k.best = t.result
	} else {
		k.passed[t.json] = true
	}
	k.progress(k.runs, len(t.scenario.Faults), k.lastFailed)
	return nil
}

// violatedAt returns the earliest time by which the best run had certainly violated the rule. A violation is certain
// once it has been noticed, and all client operations that prove it have returned.
func (k *shrinker) violatedAt() time.Duration {
	at := scenario.PhaseMax
	for _, v := range k.best.Violations {
		if v.Rule != k.rule {
			continue
		}
		noticed := time.Duration(v.AtMs) * time.Millisecond
		for _, id := range v.Operations {
			noticed = max(noticed, time.Duration(k.best.History[id].Return))
		}
		if noticed > 0 { // 0 means that the violation has no time
			at = min(at, noticed)
		}
	}
	return at
}

// removeLateFaults removes, in one trial, all faults that began after the violation.
func (k *shrinker) removeLateFaults() error {
	at := k.violatedAt()
	late := func(f scenario.Fault) bool { return f.At > at }
	if !slices.ContainsFunc(k.best.Scenario.Faults, late) {
		return nil
	}
	return k.try(func(s *scenario.Scenario) { s.Faults = slices.DeleteFunc(slices.Clone(s.Faults), late) })
}

// phaseMargin is how long a shortened fault phase continues after its last fault has ended.
const phaseMargin = time.Second

// shortenPhase ends the fault phase soon after the last fault.
func (k *shrinker) shortenPhase() error {
	last := time.Duration(0)
	for _, f := range k.best.Scenario.Faults {
		last = max(last, f.At+f.For) // its start plus its duration
	}
	last += phaseMargin
	if last >= k.best.Scenario.FaultyPhase {
		return nil
	}
	return k.try(func(s *scenario.Scenario) { s.FaultyPhase = last })
}

// removeFeatures removes one feature after another, such as backups or webhooks.
func (k *shrinker) removeFeatures() error { return k.try(scenario.Removals()...) }

func (k *shrinker) removeRounds() error { return k.try(k.best.Scenario.RoundRemovals()...) }

func (k *shrinker) removeQueues() error { return k.try(k.best.Scenario.QueueRemovals()...) }

func (k *shrinker) removeThreads() error { return k.try(k.best.Scenario.ThreadRemovals()...) }

// removeLivenessFaults removes the faults of the final liveness test (scenario.Liveness) one by one, from the last to
// the first. That test has two lists of faults. Those in Before end before the test, and those in Staying last
// throughout it.
func (k *shrinker) removeLivenessFaults() error {
	var removals []scenario.Removal
	// Faults returns Before followed by Staying, so i is an index into that concatenation.
	for i := range slices.Backward(k.best.Scenario.Liveness.Faults()) {
		removals = append(removals, func(s *scenario.Scenario) {
			l := *s.Liveness
			if i < len(l.Before) {
				l.Before = withoutIndex(l.Before, i)
			} else {
				l.Staying = withoutIndex(l.Staying, i-len(l.Before))
			}
			s.Liveness = &l
		})
	}
	return k.try(removals...)
}

// withoutIndex returns a copy of list without its i-th element.
func withoutIndex[E any](list []E, i int) []E { return slices.Concat(list[:i], list[i+1:]) }

// removeFaults removes as many faults as possible, in chunks that halve in size down to single faults.
func (k *shrinker) removeFaults() error {
	for size := len(k.best.Scenario.Faults); size >= 1; size /= 2 {
		var removals []scenario.Removal
		// Work from the end, so that a removal does not shift the indexes of the next ones.
		for end := len(k.best.Scenario.Faults); end > 0; end -= size {
			removals = append(removals, func(s *scenario.Scenario) {
				s.Faults = slices.Concat(s.Faults[:max(0, end-size)], s.Faults[end:])
			})
		}
		if err := k.try(removals...); err != nil {
			return err
		}
	}
	return nil
}
