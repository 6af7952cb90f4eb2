package sim

import (
	"errors"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/workload"
)

// This file has three observers of a run in progress: the progress report, the early exit once a rule of interest is
// violated, and a real-time watchdog. The first two schedule themselves with World.Aside, which does not change the
// order of the simulation's other events.

// progressEvery is the virtual time between two reports of progress.
const progressEvery = time.Second

// reportProgress calls Options.Progress now, and then every progressEvery.
func (r *run) reportProgress() {
	if r.options.Progress != nil {
		r.options.Progress(r.World.Now())
		r.World.Aside(r.World.Now()+progressEvery, r.reportProgress)
	}
}

// errFound ends a run early, because it has violated a rule.
var errFound = errors.New("a rule is violated")

// watchViolations ends the run within a second after a violation, if Options.sought or Options.failFast ask for that.
// It reschedules itself until then.
func (r *run) watchViolations() {
	if len(r.options.sought) == 0 && !r.options.failFast {
		return
	}
	// CheckResponses turns the problems that the clients have found into violations. Its first argument is the rule to
	// blame for a wrong response. Its second is the rule to blame for a scheduled message that came at the wrong time.
	switch {
	case r.LogsMayFork: // an operator has accepted a loss of data, so wrong responses are no violations
	case !r.OriginalGone: // the usual case
		r.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
	case r.FromBackup: // the cluster was restored from a backup, so the backup is to blame
		r.CheckResponses(kernel.RuleBackup, kernel.RuleBackup)
	}
	// Needs reports whether one of the violated rules is sought.
	if violated := r.Result.Rules(); len(violated) > 0 && r.Needs(violated...) {
		r.Result.CutShort = true
		r.World.Fail(errFound)
		return
	}
	r.World.Aside(r.World.Now()+progressEvery, r.watchViolations)
}

// watchHistory applies the rules to the history so far after each round of a storm but the last, if Options.failFast is
// set. The history of other runs is checked only at their end, because their faulty phase is short.
func (r *run) watchHistory() {
	if !r.options.failFast {
		return
	}
	check := func() {
		options := r.historyOptions(false)
		history := r.PeekHistory()
		assumeRetries(history, r.World.Now())
		if len(linearizability.Check(history, options).Violations) > 0 {
			r.Result.History = history
			r.Result.JudgeHistory(options, r.Checked)
			r.Result.CutShort = true
			r.World.Fail(errFound)
		}
	}
	for _, end := range r.Scenario.RoundEnds() {
		r.World.Aside(end, check)
	}
}

// assumeRetries gives the greatest number of tries to the operations that are still open at now. A client records its
// tries only when the operation ends, but each of them may already have had an effect.
func assumeRetries(history []linearizability.Operation, now time.Duration) {
	for i := range history {
		if op := &history[i]; op.Outcome == linearizability.Unknown && op.Return >= int64(now) {
			op.Tries = workload.TriesMax
		}
	}
}

// stuckAfter is the real time after which a process that has not yielded counts as stuck.
const stuckAfter = time.Minute

// startWatchdog starts a goroutine that calls Options.Stuck if a process never yields. The returned function stops it.
func (r *run) startWatchdog() (end func()) {
	if r.options.Stuck == nil {
		return func() {}
	}
	done := make(chan struct{})
	go func() {
		ticker := time.NewTicker(stuckAfter)
		defer ticker.Stop()
		var lastResumes uint64
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				lastHost, resumes := r.World.Pulse()
				if resumes > 0 && resumes == lastResumes { // no process was resumed since the previous tick
					r.options.Stuck(r.Scenario.Seed, lastHost.Name())
				}
				lastResumes = resumes
			}
		}
	}()
	return func() { close(done) }
}
