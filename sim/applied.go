package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
)

// Backend hosts log every command that they apply (--apply-log). What the first replica says of an entry goes to the
// audit, and the others must say the same.

// logPosition is one entry of a raft group's log.
type logPosition struct {
	group string
	index uint64
}

// noteApplied takes in a line about an entry that a host has applied.
func (r *run) noteApplied(m *member, fields map[string]string) {
	index, err := strconv.ParseUint(fields["index"], 10, 64)
	if err != nil {
		r.world.Fail(fmt.Errorf("%s logs an applied entry with index %q", m.spec.Name, fields["index"]))
		return
	}
	atMs, err := strconv.ParseInt(fields["at"], 10, 64)
	if err != nil {
		r.world.Fail(fmt.Errorf("%s logs an applied entry of time %q", m.spec.Name, fields["at"]))
		return
	}
	entry := linearizability.Applied{Group: fields["group"], Index: index, AtMs: atMs, Seen: r.tick(),
		Commands: fields["commands"]}
	at := logPosition{entry.Group, index}
	i, known := r.applied[at]
	if !known {
		r.applied[at] = len(r.entries)
		r.entries = append(r.entries, entry)
		if r.backupStep != nil && strings.Contains(entry.Commands, "withhold/") {
			r.backupStep()
		}
		return
	}
	r.checked[outcome.RuleAppliedAlike]++
	if first := &r.entries[i]; !first.Same(&entry) {
		r.reportViolation(outcome.RuleAppliedAlike,
			fmt.Sprintf("entry %d of %s was applied by %s at time %d as %s, and by another replica at time %d as %s",
				index, entry.Group, m.spec.Name, entry.AtMs, excerpt(entry.Commands), first.AtMs, excerpt(first.Commands)))
	}
}

// ledHistory returns the history as if all operations on queues without a leader had an unknown outcome: these are in
// no slot's log, and not billed.
func (r *run) ledHistory() []linearizability.Operation {
	queues, history := r.scenario.Workload.Described(), slices.Clone(r.result.History)
	for i := range history {
		if queues[history[i].Queue].Leaderless {
			history[i].Outcome = linearizability.Unknown
		}
	}
	return history
}

// auditApplied compares what was applied with what a queue must do, and with what clients were told.
func (r *run) auditApplied() {
	r.result.Applied = r.entries
	if r.opensRelease() {
		return // the audit does not know what the first entries did
	}
	verdict := linearizability.Audit(r.entries, r.ledHistory())
	for _, rule := range linearizability.AuditRules() {
		r.checked[string(rule)] += verdict.Checked[rule]
	}
	for _, v := range verdict.Violations {
		r.result.Violations = append(r.result.Violations, outcome.Violation{
			Rule: string(v.Rule), Text: v.Text, Operations: v.Operations, AtMs: time.Duration(v.At).Milliseconds(),
		})
	}
}
