package kernel

import (
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// This file is how the parts of a simulation report their findings. A rule is one guarantee that is checked, identified
// by its name. Some runs end by replacing the cluster, for example with one that is restored from a backup.
// Run.OriginalGone is then set, and most rules no longer apply.

// Violate reports a violation of a rule, which text describes. Once the cluster has been replaced, it ignores all rules
// except RuleBackup.
func (r *Run) Violate(rule, text string) {
	if r.OriginalGone && rule != RuleBackup {
		return
	}
	r.ViolateAlways(rule, text)
}

// ViolateAlways is like Violate, for a rule that also holds after the cluster has been replaced.
func (r *Run) ViolateAlways(rule, text string) { r.Result.Violate(r.World.Now(), rule, text) }

// FailPreparation reports that a workload could not start, and so cannot test its rule. text describes the failure.
//
// If an injected fault explains the failure, cause names that fault. The run is then inconclusive, although all other
// rules still apply. If cause is empty, the failure is a violation of the rule.
func (r *Run) FailPreparation(rule, text, cause string) {
	if cause == "" {
		r.ViolateAlways(rule, text)
		return
	}
	now := r.World.Now()
	text = cause + ", and " + text
	// Add it to the run's timeline, and to the list that makes the run inconclusive.
	r.Result.Tell(outcome.Moment{At: now, Kind: "operator", Text: rule + " is not checked: " + text})
	r.Result.Unprepared = append(r.Result.Unprepared, outcome.Violation{Rule: rule, Text: text, AtMs: now.Milliseconds()})
}

// Excuse records that a liveness rule was relaxed in the period [from, to]. name identifies the reason, and needed says
// whether the run would have violated the rule otherwise.
func (r *Run) Excuse(name outcome.ExcuseName, from, to time.Duration, needed bool) {
	r.Result.Excuses = append(r.Result.Excuses, outcome.Excuse{Name: name, From: from, To: to, Needed: needed})
}

// ExcuseNow is Excuse for the current moment only.
func (r *Run) ExcuseNow(name outcome.ExcuseName, needed bool) {
	r.Excuse(name, r.World.Now(), r.World.Now(), needed)
}

// Reported reports whether CheckResponses has already handled the clients' finding with this text.
func (r *Run) Reported(text string) bool { return r.reported[text] }

// HistoryWithLeaders returns a copy of the history for the checks of Raft logs and of billing. Operations on leaderless
// queues are in no Raft log and are not billed, so those checks must not expect them. The copy therefore gives all such
// operations an unknown outcome.
func (r *Run) HistoryWithLeaders() []linearizability.Operation {
	queues := r.Scenario.Workload.Described()
	history := slices.Clone(r.Result.History)
	for i := range history {
		if queues[history[i].Queue].Leaderless {
			history[i].Outcome = linearizability.Unknown
		}
	}
	return history
}

// RuleBackup says which messages a restored cluster must have. Take a message that was acknowledged before the backup
// began. The cluster must have it, unless it was deleted before the backup ended. The cluster must not have a message
// that was deleted before the backup began, and must not have any message twice. Each message group of a FIFO
// queue must keep its order.
const RuleBackup = "backed-up-once"

// Needs reports whether the caller of the run is interested in any of the rules. By default it is interested in all.
// (The caller lists its rules in the parameter sought of New.)
func (r *Run) Needs(rules ...string) bool {
	return len(r.sought) == 0 ||
		slices.ContainsFunc(rules, func(rule string) bool { return slices.Contains(r.sought, rule) })
}

// CheckResponses reports the problems that the clients have found since the last call. Wrong responses count as
// violations of responseRule, and wrongly timed scheduled messages as violations of scheduleRule.
func (r *Run) CheckResponses(responseRule, scheduleRule string) {
	report := func(rule string, texts []string) {
		for _, text := range texts {
			if !r.reported[text] {
				r.Violate(rule, text)
			}
			r.reported[text] = true
		}
	}
	report(responseRule, r.Clients.Violations())
	report(scheduleRule, r.Clients.Misscheduled())
}
