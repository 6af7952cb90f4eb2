package kernel

import (
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// Violate reports a broken rule. Once the first cluster is gone (Restored), only RuleBackup counts.
func (r *Run) Violate(rule, text string) {
	if r.Restored && rule != RuleBackup {
		return
	}
	r.ViolateAlways(rule, text)
}

// ViolateAlways reports a broken rule that also holds in a restored cluster.
func (r *Run) ViolateAlways(rule, text string) { r.Result.Violate(r.World.Now(), rule, text) }

// FailPreparation reports that the workload of a rule cannot begin. cause names the fault that allows this: the run is
// then inconclusive, and all other rules still judge it. Without a cause the rule is broken.
func (r *Run) FailPreparation(rule, text, cause string) {
	if cause == "" {
		r.ViolateAlways(rule, text)
		return
	}
	now, text := r.World.Now(), cause+", and "+text
	r.Result.Tell(outcome.Moment{At: now, Kind: "operator", Text: rule + " is not judged: " + text})
	r.Result.Unprepared = append(r.Result.Unprepared, outcome.Violation{Rule: rule, Text: text, AtMs: now.Milliseconds()})
}

// Excuse notes that a rule about liveness demands less between two times: see outcome.Excuse.
func (r *Run) Excuse(name outcome.ExcuseName, from, to time.Duration, needed bool) {
	r.Result.Excuses = append(r.Result.Excuses, outcome.Excuse{Name: name, From: from, To: to, Needed: needed})
}

// ExcuseNow is Excuse for a single event.
func (r *Run) ExcuseNow(name outcome.ExcuseName, needed bool) {
	r.Excuse(name, r.World.Now(), r.World.Now(), needed)
}

// Reported reports whether CheckResponses has seen a finding of the clients.
func (r *Run) Reported(text string) bool { return r.reported[text] }

// HistoryWithLeaders returns the history as if all operations on queues without a leader had an unknown outcome: these
// are in no slot's log, and not billed.
func (r *Run) HistoryWithLeaders() []linearizability.Operation {
	queues, history := r.Scenario.Workload.Described(), slices.Clone(r.Result.History)
	for i := range history {
		if queues[history[i].Queue].Leaderless {
			history[i].Outcome = linearizability.Unknown
		}
	}
	return history
}

// RuleBackup: a message that was acknowledged before a backup began, and not deleted before it ended, is there once
// after the restore. A message that was deleted before is not there, and no message is there twice.
const RuleBackup = "backed-up-once"

// Needs reports whether the caller wants to know about one of some rules.
func (r *Run) Needs(rules ...string) bool {
	return len(r.sought) == 0 ||
		slices.ContainsFunc(rules, func(rule string) bool { return slices.Contains(r.sought, rule) })
}

// CheckResponses reports what the clients have found wrong since the last call, under a rule for answers and a rule for
// schedules.
func (r *Run) CheckResponses(answers, schedules string) {
	report := func(rule string, texts []string) {
		for _, text := range texts {
			if !r.reported[text] {
				r.Violate(rule, text)
			}
			r.reported[text] = true
		}
	}
	report(answers, r.Clients.Violations())
	report(schedules, r.Clients.Misscheduled())
}
