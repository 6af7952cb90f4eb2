// Package lessons is a course on how distributed systems fail. Most lessons compare a simulated run of the real binary
// that has a small injected mistake (package sim/bugs) with the same run without it. The last lessons compare designs.
//
// The text of lesson N is the page docs/lessons/NN.md. The directory recorded has what "sim lesson" observed in each
// lesson's runs, so that pages can be generated without a simulation.
//
//	lessons.go   what each lesson runs
//	text.go      parses the Markdown page, and describes its format
//	evidence.go  finds the scenes and the numbers of a page in a recording
//	markdown.go  the generated parts of the Markdown page
//	timeline.go  the SVG timeline of the Markdown page
//	page.go      the interactive HTML page
//
// After a change of a page, a patch or a recording, refresh the generated parts and the timelines:
//
//	go test ./sim/teaching/lessons -update
package lessons

import (
	"fmt"
	"regexp"
	"slices"
	"sync"

	pages "chasqui/docs/lessons"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

// Lesson is one failure, and its explanation.
type Lesson struct {
	Text
	// Scenario names the faults and the workload (package sim/scenario), Bug the mistake, and Rule the rule that the
	// mistake violates.
	Scenario, Bug, Rule string
	// Details are what the text speaks of besides hosts, and the pictures must therefore show.
	Details report.Details
	// Sides are set if the lesson has no mistake. It then shows what the same failure does to different designs.
	Sides []Side

	page string // the Markdown
}

// Side is one cluster of a lesson that compares.
type Side struct {
	Title        string
	Organisation scenario.Organisation
	// Shows is a regular expression that the effect on clients must match. Otherwise the run does not show the lesson.
	Shows string
}

// ShownBy reports whether the effect of a run on clients is what the lesson says. The effect is the lines of
// report.Cost, and a line "NAME: VALUE" for each of report.Quantities.
func (s *Side) ShownBy(result *outcome.Result) bool {
	lines := report.Cost(result)
	for name, value := range report.Quantities(result) {
		lines = append(lines, name+": "+value)
	}
	return slices.ContainsFunc(lines, regexp.MustCompile(s.Shows).MatchString)
}

// NeedsRaftLogs reports whether the simulator must read the hosts' Raft logs for the lesson's pictures.
func (l *Lesson) NeedsRaftLogs() bool { return l.Details.Votes || l.Details.Entries }

// Titles returns the titles of the runs that the lesson shows side by side.
func (l *Lesson) Titles() (titles []string) {
	for i := range l.Sides {
		titles = append(titles, l.Sides[i].Title)
	}
	if titles == nil {
		titles = []string{"With the mistake", "Without the mistake"}
	}
	return titles
}

// All returns the lessons. The first one is lesson 1.
func All() []Lesson { return all() }

// Number returns a lesson by its number, from 1 on.
func Number(n int) (*Lesson, error) {
	if n < 1 || n > len(setups) {
		return nil, fmt.Errorf("there is no lesson %d: give a number from 1 to %d", n, len(setups))
	}
	return &all()[n-1], nil
}

// MarkdownFile is the name of a lesson's page in docs/lessons.
func MarkdownFile(number int) string { return fmt.Sprintf("%02d.md", number) }

// all adds the texts to the setups. The pages are embedded, so a page that does not parse is a bug in this repository.
var all = sync.OnceValue(func() []Lesson {
	lessons := slices.Clone(setups)
	for i := range lessons {
		page, err := pages.Pages.ReadFile(MarkdownFile(i + 1))
		if err == nil {
			lessons[i].page = string(page)
			lessons[i].Text, err = parse(string(page))
		}
		if err != nil {
			panic(fmt.Errorf("docs/lessons/%s: %w", MarkdownFile(i+1), err))
		}
	}
	return lessons
})

// setups are the lessons without their texts.
var setups = []Lesson{
	{
		Scenario: "slow-and-away", Bug: "follower-acknowledges-before-its-disk", Rule: "drains",
		Details: report.Details{Message: true},
	},
	{
		Scenario: "split-brain", Bug: "stale-leader-serves-a-receive", Rule: "hold-overlap",
		Details: report.Details{Message: true},
	},
	{
		Scenario: "resets", Bug: "send-retried-without-id", Rule: "duplicate-send",
		Details: report.Details{Message: true},
	},
	{Scenario: "balancer-split", Bug: "two-holders-of-the-virtual-ip", Rule: "one-vip-holder"},
	{
		Scenario: "hung-disk", Bug: "no-store-deadline", Rule: "sends-again",
		Details: report.Details{Queues: true},
	},
	{
		Scenario: "wiped-and-away", Bug: "wiped-host-forms-the-group-anew", Rule: "drains",
		Details: report.Details{Message: true, Queues: true},
	},
	{
		Scenario: "two-candidates", Bug: "vote-given-twice", Rule: "one-leader-per-term",
		Details: report.Details{Votes: true},
	},
	{
		Scenario: "large-packets-lost", Bug: "commit-of-an-earlier-term", Rule: "unexpected-exit",
		Details: report.Details{Entries: true, Queues: true},
	},
	{
		Scenario: "rotten-and-away", Bug: "corruption-cut-off-as-a-torn-tail", Rule: "drains",
		Details: report.Details{Message: true, Queues: true},
	},
	{
		Scenario: "no-election", Bug: "retry-storm", Rule: "no-storm",
		Details: report.Details{Calls: true},
	},
	{
		Scenario: "slow-consumers", Bug: "handle-not-fenced", Rule: "expired-handle-deletes",
		Details: report.Details{Message: true, LateDeletes: true},
	},
	{
		Scenario: "clock-ahead", Bug: "leader-believes-its-own-clock", Rule: "hold-overlap",
		Details: report.Details{Message: true, Clocks: true},
	},
	{
		Scenario: "event-for-three-queues", Bug: "late-queue-forgotten", Rule: "drains",
		Details: report.Details{Subscribers: true, Midway: true},
	},
	{Scenario: "two-backends-away", Details: report.Details{Queues: true, Midway: true, Recovery: true}, Sides: []Side{
		{Title: "Three queues, and the same failure", Shows: "send to with-a-leader"},
	}},
	{Scenario: "asynchronous-loss", Details: report.Details{Message: true, Queues: true, Recovery: true}, Sides: []Side{
		{Title: "Three queues, and the same failure", Shows: "asynchronous accepted .* and [1-9][0-9]* of them were lost"},
	}},
	{Scenario: "cluster-away", Details: report.Details{Queues: true, Midway: true}, Sides: []Side{
		{Title: "One cell", Shows: "send to "},
		{Title: "Two cells, with the same failure in one of them", Organisation: scenario.Organisation{Cells: 2},
			Shows: "queues with a slow send: [1-4]$"},
	}},
	{Scenario: "metadata-host-missed", Details: report.Details{Shards: true, Midway: true}, Sides: []Side{
		{Title: "One leader for all queues", Shows: "settings of "},
		{Title: "Four shards, each with its own leader", Organisation: scenario.Organisation{Shards: 4},
			Shows: "settings of "},
		{Title: "Four shards, and any host forwards requests", Organisation: scenario.Organisation{Shards: 4, PassOn: true}},
	}},
}
