package cluster

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/node/nodetest/panics"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/selfcheck"
	"chasqui/sim/spills"
	"chasqui/sim/witness"
)

// observer adds the witness's findings to the run.
type observer struct{ cluster *Cluster }

// Moment adds a line to the story.
func (o observer) Moment(host, kind, text string) {
	m := o.cluster.Member(host)
	if kind == "leads" {
		m.ElectedAt = o.cluster.World.Now()
	}
	o.cluster.Tell([]*Member{m}, kind, text)
}

// Violate notes a broken rule.
func (o observer) Violate(rule, text string) { o.cluster.Violate(rule, text) }

// observe looks at a line that a program has logged.
func (c *Cluster) observe(m *Member, line string) {
	if c.OriginalGone && c.Hooks.Hide == nil {
		return
	}
	fields := witness.Fields(line)
	if c.Hooks.Hide != nil && c.Hooks.Hide(m, fields) || c.OriginalGone {
		return
	}
	// in other formats
	if c.Versions.runsIncompatible(m) && (fields["msg"] == "applied" || fields["msg"] == "state digest") {
		return
	}
	if fields["msg"] == "applied" {
		for _, applied := range c.Hooks.Applied {
			applied(m, fields)
		}
		return
	}
	for _, logged := range c.Hooks.Logged {
		logged(m, fields)
	}
	if fields["msg"] == "message groups wait behind locked groups" && c.searchHadRoom(fields) {
		c.SearchStops[fields["queue"]] = append(c.SearchStops[fields["queue"]], c.World.Now())
	}
	if fields["msg"] == "raft pauses" {
		c.noteRaftPause(fields["ms"])
	}
	if fields["msg"] == "stops a replica whose state machine has failed" {
		c.Violate(outcome.RuleExit, fmt.Sprintf("%s stops a replica: %s", m.Spec.Name, Excerpt(line)))
	}
	if fields["msg"] == "raises the level" {
		to, _ := strconv.Atoi(fields["to"])
		c.Versions.level = max(c.Versions.level, to)
		c.Tell([]*Member{m}, "level", fmt.Sprintf("%s raises %s to level %s", m.Spec.Name, fields["group"],
			fields["to"]))
	}
	c.observeFounding(m, line, fields)
	if m.Harm != Unharmed && strings.Contains(fields["msg"], wrongKeyring) {
		c.World.After(0, func() { c.Files.restore(m, KeyringName) })
	}
	if fields["level"] == "ERROR" {
		c.Checked[outcome.RuleCalmLog]++
		// A balancer without a healthy frontend cannot do its work.
		if m.Harm == Unharmed && !m.Spec.Has(scenario.RoleBalancer) && !c.Versions.Outdated(m) &&
			!c.Versions.runsIncompatible(m) {
			c.Violate(outcome.RuleCalmLog, fmt.Sprintf("%s logs an error, although it has no fault: %s", m.Spec.Name,
				Excerpt(line)))
		}
	}
	if fields["msg"] != "" && panics.Check(line) != nil { // the supervisor judges the panics that end a program
		c.Violate(outcome.RuleExit, fmt.Sprintf("%s logs a panic: %s", m.Spec.Name, Excerpt(line)))
	}
	if err := c.Witness.Line(m.Spec.Name, line); err != nil {
		c.World.Fail(err)
	}
}

// longRaftPause is half of the time in which a long poll must notice a message. The poll may need two log entries: one
// to reload the message, and one to receive it.
const longRaftPause = 500 * time.Millisecond

// noteRaftPause adds a pause of so many milliseconds to RaftPauses, if it is long.
func (c *Cluster) noteRaftPause(ms string) {
	pause, err := time.ParseDuration(ms + "ms")
	if err != nil {
		c.World.Fail(err)
	}
	if now := c.World.Now(); pause >= longRaftPause {
		c.RaftPauses = append(c.RaftPauses, linearizability.Span{From: int64(now), To: int64(now + pause)})
	}
}

// LogPosition is one entry of a raft group's log.
type LogPosition struct {
	Group string
	Index uint64
}

// output splits a program's output into lines, and examines each.
func (c *Cluster) output(m *Member, p []byte) {
	if c.log != nil {
		c.log(c.World.Now(), m.Spec.Name, p)
	}
	if bytes.Contains(p, []byte(" msg=applied ")) {
		c.AppliedLines++
	}
	m.line = append(m.line, p...)
	for {
		i := bytes.IndexByte(m.line, '\n')
		if i < 0 {
			return
		}
		if line := string(m.line[:i]); !c.selfChecked(m, line) && !c.countSpill(line) {
			c.observe(m, line)
		}
		m.line = m.line[i+1:]
	}
}

// countSpill reports whether a line tells of messages that have moved to disk, and adds them to the result.
func (c *Cluster) countSpill(line string) bool {
	cause, count, err := spills.Read(line)
	if err != nil {
		c.World.Fail(err)
	}
	if cause == "" {
		return false
	}
	if c.Result.Spills == nil {
		c.Result.Spills = map[spills.Cause]spills.Count{}
	}
	c.Result.Spills[cause] = c.Result.Spills[cause].Plus(count)
	return true
}

// RuleIndexes: the indexes and counts of a state machine agree with its data.
const RuleIndexes = "indexes-true"

// selfChecked reports whether a line tells of a host's checks of itself, and judges it. The rule also holds in a
// cluster that was restored from a backup.
func (c *Cluster) selfChecked(m *Member, line string) bool {
	checks, breach := selfcheck.Read(line)
	if checks == 0 {
		return false
	}
	c.Checked[RuleIndexes] += checks
	if breach != "" {
		c.ViolateAlways(RuleIndexes, m.Spec.Name+" failed a self-check: "+Excerpt(breach))
	}
	return true
}
