package checkers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/outcome"
)

// Backend hosts log every command that they apply (--apply-log). What the first replica says of an entry goes to the
// audit, and the others must say the same.

// Applied checks that all replicas apply the same entries, and audits these entries.
type Applied struct {
	harness.Base
	// Entries are in the order in which they were first applied.
	Entries []linearizability.Applied
	// OnEntry, if not nil, is told of each new entry.
	OnEntry func(entry *linearizability.Applied)

	indexes map[cluster.LogPosition]int // indexes of Entries
	terms   map[string]uint64           // of each group, when its latest entry was applied
	// elections has the times at which each group applied its first entry under a new leader.
	elections map[string][]int64
}

// Attach follows the hosts' logs.
func (c *Applied) Attach() {
	c.indexes = map[cluster.LogPosition]int{}
	c.terms = map[string]uint64{}
	c.elections = map[string][]int64{}
	c.Cluster.Hooks.Applied = append(c.Cluster.Hooks.Applied, c.noteApplied)
}

// noteApplied records an entry that a host has applied, or compares it with the first replica's.
func (c *Applied) noteApplied(m *cluster.Member, fields map[string]string) {
	index, err := strconv.ParseUint(fields["index"], 10, 64)
	if err != nil {
		c.World.Fail(fmt.Errorf("%s logs an applied entry with index %q", m.Spec.Name, fields["index"]))
		return
	}
	atMs, err := strconv.ParseInt(fields["at"], 10, 64)
	if err != nil {
		c.World.Fail(fmt.Errorf("%s logs an applied entry of time %q", m.Spec.Name, fields["at"]))
		return
	}
	entry := linearizability.Applied{Group: fields["group"], Index: index, AtMs: atMs, Seen: c.Tick(),
		Commands: fields["commands"]}
	at := cluster.LogPosition{Group: entry.Group, Index: index}
	i, known := c.indexes[at]
	if !known {
		c.indexes[at] = len(c.Entries)
		c.Entries = append(c.Entries, entry)
		c.Result.Applied = c.Entries
		if term, _ := c.Cluster.Witness.Term(entry.Group); term != c.terms[entry.Group] {
			c.terms[entry.Group] = term
			c.elections[entry.Group] = append(c.elections[entry.Group], entry.Seen)
		}
		if c.OnEntry != nil {
			c.OnEntry(&entry)
		}
		return
	}
	c.Checked[outcome.RuleAppliedAlike]++
	if first := &c.Entries[i]; !first.Same(&entry) {
		c.Violate(outcome.RuleAppliedAlike,
			fmt.Sprintf("entry %d of %s was applied by %s at time %d as %s, and by another replica at time %d as %s",
				index, entry.Group, m.Spec.Name, entry.AtMs, cluster.Excerpt(entry.Commands), first.AtMs,
				cluster.Excerpt(first.Commands)))
	}
}

// Judge compares what was applied with what a queue must do, and with what clients were told.
func (c *Applied) Judge() {
	c.judgeForfeits()
	if c.Cluster.Versions.OpensRelease() {
		return // the audit does not know what the first entries did
	}
	verdict := linearizability.Audit(c.Entries, c.HistoryWithLeaders())
	for _, rule := range linearizability.AuditRules() {
		c.Checked[string(rule)] += verdict.Checked[rule]
	}
	for _, v := range verdict.Violations {
		c.Result.Violations = append(c.Result.Violations, outcome.Violation{
			Rule: string(v.Rule), Text: v.Text, Operations: v.Operations, AtMs: time.Duration(v.At).Milliseconds(),
		})
	}
}

// inheritedWithin is how soon after its first entry a leader has applied those that its predecessor has left.
const inheritedWithin = time.Second

// judgeForfeits checks that reserved messages lose an attempt only in a failover. A leader that distrusts its clock
// drops proposals too, so runs with wrong clocks are exempt.
func (c *Applied) judgeForfeits() {
	if c.Scenario.ClockBound() > 0 {
		return
	}
	for i := range c.Entries {
		c.Checked[outcome.RuleForfeit] += strings.Count(c.Entries[i].Commands, "reserve/")
	}
	for _, f := range linearizability.Forfeits(c.Entries) {
		explains := func(elected int64) bool { return elected >= f.From-int64(inheritedWithin) && elected <= f.To }
		if !slices.ContainsFunc(c.elections[f.Group], explains) {
			c.Violate(outcome.RuleForfeit, fmt.Sprintf("%s forfeited a reservation of %d messages at %v without a new leader",
				f.Group, f.Messages, time.Duration(f.To).Round(time.Millisecond)))
		}
	}
}
