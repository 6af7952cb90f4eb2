package sim

import (
	"fmt"
	"strconv"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
)

// observer takes what the logs tell into the run.
type observer struct{ run *run }

// Moment adds a line to the story.
func (o observer) Moment(host, kind, text string) {
	m := o.run.member(host)
	if kind == "leads" {
		m.electedAt = o.run.world.Now()
	}
	o.run.addTimelineEvent([]*member{m}, kind, text)
}

// Violate notes a broken rule.
func (o observer) Violate(rule, text string) { o.run.reportViolation(rule, text) }

// observe looks at a line that a program has logged.
func (r *run) observe(m *member, line string) {
	if r.restored && r.loss == nil {
		return
	}
	fields := witness.Fields(line)
	if r.loss != nil && r.loss.note(m, fields) || r.restored {
		return
	}
	if r.outgrown(m) && (fields["msg"] == "applied" || fields["msg"] == "state digest") { // in other formats
		return
	}
	if fields["msg"] == "applied" {
		r.noteApplied(m, fields)
		return
	}
	if fields["msg"] == "stops a replica whose state machine has failed" {
		r.reportViolation(outcome.RuleExit, fmt.Sprintf("%s stops a replica: %s", m.spec.Name, excerpt(line)))
	}
	if fields["msg"] == "raises the level" {
		to, _ := strconv.Atoi(fields["to"])
		r.level = max(r.level, to)
		r.addTimelineEvent([]*member{m}, "level", fmt.Sprintf("%s raises %s to level %s", m.spec.Name, fields["group"],
			fields["to"]))
	}
	r.observeFounding(m, line, fields)
	if fields["level"] == "ERROR" {
		r.checked[outcome.RuleCalmLog]++
		// A balancer without a healthy frontend cannot do its work.
		if m.harm == unharmed && !m.spec.Has(scenario.RoleBalancer) && !r.outdated(m) && !r.outgrown(m) {
			r.reportViolation(outcome.RuleCalmLog, fmt.Sprintf("%s logs an error, and nothing is wrong with it: %s", m.spec.Name,
				excerpt(line)))
		}
	}
	if err := r.logChecker.Line(m.spec.Name, line); err != nil {
		r.world.Fail(err)
	}
}
