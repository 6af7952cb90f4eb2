// Package outcome has the outcome of a run as plain data: the [Result] with its verdict, violations, history and story.
//
// Package sim and package chaos/suite fill it in, and package sim/report presents it.
package outcome

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/scenario"
	"chasqui/sim/spills"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Verdict is a run's outcome in one word.
type Verdict string

// The verdicts.
const (
	Pass           Verdict = "pass"
	Safety         Verdict = "safety"         // a promise was broken
	Liveness       Verdict = "liveness"       // the cluster did not recover in time
	Crashed        Verdict = "crash"          // a program ended itself without a reason
	Nondeterminism Verdict = "nondeterminism" // the same seed went another way
	Inconclusive   Verdict = "inconclusive"   // no rule was broken, but faults have kept a workload from beginning
)

// ExitCode returns the exit code with which the commands sim, chaos and judge report a verdict.
// It is 0 for Pass and Inconclusive.
func (v Verdict) ExitCode() int {
	return map[Verdict]int{Safety: 2, Liveness: 3, Crashed: 4, Nondeterminism: 5}[v]
}

// Rules that are judged while a run goes on, besides those of package linearizability.
const (
	RuleDrains     = "drains"
	RuleSendsAgain = "sends-again"
	RuleExit       = "unexpected-exit"
	RuleAnswer     = "impossible-answer"
	// RuleRefused is broken if a service refuses what it must carry out.
	RuleRefused = "valid-refused"
	// RuleMetrics is broken if what hosts show of themselves is not what happened.
	RuleMetrics = "metrics-true"
	// RuleServes is broken if a frontend that reaches a healthy majority does not serve in time, or stops serving.
	RuleServes = "majority-serves"
	// RuleDutiesMove is broken if a message is then not pushed within a minute, although a frontend could push it.
	RuleDutiesMove = "duties-move"
	// RuleLeaders is broken if a host then leads although another has better links or a faster disk, or if a leader moves
	// without a reason.
	RuleLeaders = "leaders-settle"
	// RuleCatchesUp is broken if a replica stays behind when no fault is left, and no client makes a snapshot due.
	RuleCatchesUp = "replicas-catch-up"
	// RuleAppliedAlike is broken if two replicas applied an entry differently.
	RuleAppliedAlike = "applied-alike"
	// RuleForfeit is broken if reserved messages lose an attempt although their leader has not failed.
	RuleForfeit = "reservations-released"
	// RuleCalmLog is broken if a host logs an ERROR although it can do its work.
	RuleCalmLog = "calm-log"
	// RuleStorm is broken if hosts answer faults with a storm of attempts.
	RuleStorm = "no-storm"
	// RuleSchedule is broken if a queue gets two messages for one time of its schedule, or the schedule does not go on.
	RuleSchedule = "schedule-once"
)

// Result is what a run has shown.
type Result struct {
	Scenario   *scenario.Scenario
	Violations []Violation
	// Unprepared has the rules whose workloads could not begin, each with the reason.
	Unprepared []Violation
	// Excuses has each case in which a rule about liveness has demanded less.
	Excuses []Excuse
	// Aimed counts the aimed faults that have met a step of their operation.
	Aimed map[scenario.Operation]int
	// Spills counts the messages that have moved from memory to disk, by cause.
	Spills map[spills.Cause]spills.Count
	// Pairs has the states in which each feature has worked.
	Pairs []scenario.StatePair
	// Sought are the rules that a planted mistake is known to break, the most telling one first. A report begins with
	// them.
	Sought []string
	// Followed is the body of the message that a report follows if no rule was broken, for example because another run has
	// lost it. It may be empty.
	Followed string
	// Hash is the chained hash over all Events events. Difference is where the run left the one it should have repeated.
	Hash       uint64
	Events     uint64
	Records    []world.Record
	Difference *world.Difference
	// Repeated says that the scenario has run a second time, to check determinism.
	Repeated bool `json:"-"`
	// CutShort says that the run was ended soon after a violation, and so lacks its later faults and checks.
	CutShort bool `json:",omitempty"`
	// VirtualTime is how long the run took in its world, RealTime on the machine it ran on.
	VirtualTime, RealTime time.Duration
	// RecoveredAfter is the time from the end of the faults until everything had drained, or until that was given up.
	RecoveredAfter time.Duration
	Stats          workload.Stats
	// Injected and Happened count faults by kind: begun, and known to have had an effect.
	Injected, Happened []FaultCount
	// Checked counts how often each rule had something to judge.
	Checked []RuleCount
	// Checkers has a row for each workload and checker of a simulated run.
	Checkers []CheckerCount
	// Ledger says how the messages of the network were judged.
	Ledger  workload.Judged
	History []linearizability.Operation
	// Network is what was done with the messages of the network (workload.Run.Passed).
	Network []linearizability.Operation
	// Copies is what became of messages on the backend hosts, if the simulator could see it.
	Copies []Copy
	// RaftLogs has each change of the slots' Raft logs that the simulator saw, if it was asked to read them.
	RaftLogs []RaftLog `json:",omitempty"`
	// Calls are the system calls of all frontends in each second of a simulated run.
	Calls []uint64
	// Applied is what the replicas of the queues' slots applied, if they told.
	Applied []linearizability.Applied
	// Judged is what the history was judged by, and Undecided the number of its windows that porcupine gave up on.
	Judged    linearizability.Options
	Undecided int
	Story     []Moment
	StoryCut  int // moments that were left out, because there were too many
	// Coverage says how much of the History porcupine has checked.
	Coverage
	// Hosts are the names of all hosts in the order of the topology.
	Hosts []string
	// Real says that it was no simulation: real processes, in real time. VirtualTime is that time then, and there is no
	// hash.
	Real bool
	// Sorts are the kinds of faults of the run that the simulator does not have.
	Sorts []scenario.FaultSort
}

// FaultCount and RuleCount are counts by name, in order of names.
type (
	FaultCount struct {
		Kind   scenario.FaultKind `json:"kind"`
		Number int                `json:"number"`
	}
	RuleCount struct {
		Rule   string `json:"rule"`
		Number int    `json:"number"`
	}
)

// CheckerCount says in how many runs a workload or checker had something to judge, and how often in all.
type CheckerCount struct {
	Checker string `json:"checker"`
	Runs    int    `json:"runs"`
	Checks  int    `json:"checks"`
}

// Violation is a rule that was broken.
type Violation struct {
	// Rule is its name, Text what happened in plain words.
	Rule string `json:"rule"`
	Text string `json:"text"`
	// AtMs is when it was noticed, in milliseconds of the run; 0 if it shows only in the history as a whole.
	AtMs int64 `json:"at_ms,omitempty"`
	// Operations are the ids of those in the history that show it.
	Operations []int `json:"operations,omitempty"`
}

// Copy says that a message has come to a place on a backend host, or is gone from there.
type Copy struct {
	At time.Duration
	// Host is the host's name, and Body the message's, as in the history.
	Host, Body string
	Where      Place
}

// Place is where a host has a message.
type Place uint8

// The places.
const (
	Gone Place = iota
	InMemory
	OnDisk
)

// RaftLog is the Raft state of a group on a host's disk, from a moment on.
type RaftLog struct {
	At          time.Duration
	Host, Group string
	// Term is the host's current term. Vote is the host that it has voted for in this term, if its disk says so.
	Term    uint64
	Vote    string
	Entries []Entries
	// Applied is the index of the latest entry that the host has applied to its queues.
	Applied uint64
}

// Entries are consecutive entries of a Raft log that have the same term.
type Entries struct{ First, Last, Term uint64 }

// Moment is one line of a run's story.
type Moment struct {
	At    time.Duration `json:"at"`
	Hosts []string      `json:"hosts,omitempty"`
	// Kind is fault, lift, boot, crash, exit, operator, leads, follows, vip, log, phase or violation.
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// Verdict judges the run. What is beyond the model does not count, but the same seed must always go the same way.
func (r *Result) Verdict() Verdict {
	switch {
	case r.Difference != nil:
		return Nondeterminism
	case len(r.Violations) == 0 && len(r.Unprepared) > 0:
		return Inconclusive
	case len(r.Violations) == 0 || r.Scenario.BeyondModel:
		return Pass
	}
	verdict := Liveness
	for _, v := range r.Violations {
		switch v.Rule {
		case RuleDrains, RuleSendsAgain, RuleServes, RuleDutiesMove, RuleLeaders, RuleCatchesUp:
		case RuleExit:
			return Crashed
		default:
			verdict = Safety
		}
	}
	return verdict
}

// Rules returns the names of the rules that were broken, each once.
func (r *Result) Rules() []string {
	var rules []string
	for _, v := range r.Violations {
		if !slices.Contains(rules, v.Rule) {
			rules = append(rules, v.Rule)
		}
	}
	return rules
}

// JudgeHistory has the history judged by rules and models that know nothing of the product. It adds to checked how
// often each rule had something to judge.
func (r *Result) JudgeHistory(options linearizability.Options, checked map[string]int) {
	r.Judged = options
	verdict := linearizability.Judge(r.History, options)
	r.Coverage.Add(Coverage{
		OperationsWithEffect: verdict.OperationsWithEffect,
		PorcupineOperations:  verdict.PorcupineOperations,
		LeaderlessOperations: verdict.LeaderlessOperations,
	})
	for _, rule := range linearizability.Rules() {
		checked[string(rule)] += verdict.Checked[rule]
	}
	for _, poll := range verdict.ExcusedPolls {
		op := &r.History[poll.Operation]
		r.Excuses = append(r.Excuses,
			Excuse{ExcuseName(poll.Excuse), time.Duration(op.Call), time.Duration(op.Return), poll.Missed})
	}
	for _, undecided := range verdict.Undecided {
		r.Undecided += undecided
	}
	for _, v := range verdict.Violations {
		r.Violations = append(r.Violations, Violation{Rule: string(v.Rule), Text: v.Text, Operations: v.Operations})
	}
}

// Line shows the run on one line. command replays it.
func (r *Result) Line(command string) string {
	verdict := string(r.Verdict())
	if rules := r.Rules(); len(rules) > 0 {
		verdict += " " + strings.Join(rules, ",")
	}
	faults := 0
	for _, f := range r.Injected {
		faults += f.Number
	}
	return fmt.Sprintf("seed %-20d %-14s virtual %6.1fs real %5.1fs  %5d operations  %3d faults %3d kinds happened  "+
		"drained in %4.1fs  hash %016x  %s",
		r.Scenario.Seed, verdict, r.VirtualTime.Seconds(), r.RealTime.Seconds(), len(r.History), faults, len(r.Happened),
		r.RecoveredAfter.Seconds(), r.Hash, command)
}
