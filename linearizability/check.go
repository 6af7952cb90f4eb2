package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has the options and the result of a check, and the driver of the rules. A rule checks one guarantee of the
// queue, such as "no message is lost", over the whole history. The rules themselves are in the files rule_*.go.

// Rule is the name of one guarantee that is checked.
type Rule string

// The rules. The package comment says what each one requires.
const (
	MalformedHistory     Rule = "malformed-history"
	Lost                 Rule = "lost"
	Invented             Rule = "invented"
	Corrupted            Rule = "corrupted"
	Response             Rule = "response"
	HandleReuse          Rule = "handle-reuse"
	SharedMessageID      Rule = "message-id"
	PurgedReturns        Rule = "purged-returns"
	Delay                Rule = "delay"
	ReceiveCount         Rule = "receive-count"
	DeadLetter           Rule = "dead-letter"
	MovedAltered         Rule = "moved-altered"
	MovedTwice           Rule = "moved-twice"
	MovedOrder           Rule = "moved-order"
	MoveRate             Rule = "move-rate"
	MoveTaskState        Rule = "move-task"
	AtMostOnce           Rule = "at-most-once"
	EmptyLongPoll        Rule = "empty-long-poll"
	PausedDelivers       Rule = "paused-delivers"
	DeletedServes        Rule = "deleted-serves"
	RestoredMissing      Rule = "restored-missing"
	DuplicateSend        Rule = "duplicate-send"
	HoldOverlap          Rule = "hold-overlap"
	DeletedReturns       Rule = "deleted-returns"
	DuplicateSendFIFO    Rule = "duplicate-send-fifo"
	Deduplication        Rule = "dedup"
	Sequence             Rule = "sequence"
	SequenceOrder        Rule = "sequence-order"
	FIFOOrder            Rule = "fifo-order"
	FIFOHoldOverlap      Rule = "fifo-hold-overlap"
	DeletedReturnsFIFO   Rule = "deleted-returns-fifo"
	ExpiredHandleDeletes Rule = "expired-handle-deletes"
)

// Rules returns all rules in the order of the package comment.
func Rules() []Rule {
	return append(historyRules(), PorcupineFIFO, PorcupineStandard, PorcupineMetadata, UndecidedWindows, LayersDisagree)
}

// historyRules returns the rules that Check applies. They exclude those of the porcupine models.
func historyRules() []Rule {
	return []Rule{
		MalformedHistory, Lost, Invented, Corrupted, Response, HandleReuse, SharedMessageID, PurgedReturns,
		Delay, ReceiveCount, DeadLetter, MovedAltered, MovedTwice, MovedOrder, MoveRate, MoveTaskState, AtMostOnce,
		EmptyLongPoll, PausedDelivers, DeletedServes, RestoredMissing, DuplicateSend, HoldOverlap, DeletedReturns,
		DuplicateSendFIFO, Deduplication, Sequence, SequenceOrder, FIFOOrder, FIFOHoldOverlap, DeletedReturnsFIFO,
		ExpiredHandleDeletes,
	}
}

// ViolationsMax limits how many violations of one rule a Verdict describes. Verdict.Found still counts all of them.
const ViolationsMax = 100

// Options holds the facts about a run that its history does not show. The zero value describes a run with perfect
// clocks that created all its queues itself, and that may have stopped at any moment.
type Options struct {
	// ClockBound is the largest difference between any clock of the service and the recorder's clock, at any time during
	// the run. It must not be negative.
	ClockBound time.Duration
	// Drained says that the queues were emptied at the end of the run, so that a missing message counts as lost. After the
	// last fault was healed, consumers must have received and deleted until every queue, including the dead-letter queues,
	// had been empty for longer than the longest delay and visibility timeout in use.
	Drained bool
	// StrictStandard applies the rules duplicate-send, hold-overlap and deleted-returns to standard queues. chasqui
	// guarantees them, but SQS does not.
	StrictStandard bool
	// StrictMetadata requires that the creation or deletion of a queue, and a change of its attributes, are visible at
	// once. chasqui guarantees that, while SQS may take a minute. It enables porcupine-metadata, deleted-serves,
	// restored-missing and paused-delivers.
	StrictMetadata bool
	// Disturbed lists the periods with faults, in which a host may not know that another host has taken over. A long poll
	// that overlaps such a period may return empty although messages are visible.
	Disturbed []Span
	// Forfeits lists the periods in which a leader may have failed while it had reserved messages. These are messages of
	// plain standard queues, and each has then lost its first attempt, as if a response had been lost. [Forfeits] finds
	// the periods in the Raft logs. Without these logs, use Disturbed.
	Forfeits []Span
	// PollExcuses lists further periods in which the long polls of one queue may miss messages. Verdict.ExcusedPolls
	// reports each poll that was exempted this way.
	PollExcuses []PollExcuse
	// Migrates says that partitions may migrate to other hosts during the run. If the service retries a receive internally
	// after a migration, it omits the messages whose visibility timeout is nearly over.
	Migrates bool
	// Queues gives the settings of queues, by name, that the history does not show. The CreateQueue and SetAttributes
	// operations in the history count too. If a setting changes during the run, the most lenient value applies.
	Queues map[string]Queue
}

// firstForfeit returns the time from which messages of a queue can have been forfeited, or false if they never can.
func (o *Options) firstForfeit(queue string) (from int64, ok bool) {
	q := o.Queues[queue]
	isPlain := !strings.HasSuffix(queue, ".fifo") && q.Delivery == DeliveredAtLeastOnce && !q.Leaderless
	if !isPlain || q.MaxReceives == 1 || len(o.Forfeits) == 0 {
		return 0, false
	}
	return slices.MinFunc(o.Forfeits, func(a, b Span) int { return cmp.Compare(a.From, b.From) }).From, true
}

// Span is a period of time, both ends included, in nanoseconds since the start of the run.
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Queue holds the settings of a queue that the rules need.
//
// The visibility timeout is not among them, because it is recorded with each receive. If a queue's default timeout can
// change during a run, every receive must set its own. Otherwise the checker cannot know which one applied.
type Queue struct {
	// Delay is the attribute DelaySeconds. On a standard queue, the delay is recorded with each send.
	Delay time.Duration
	// Retention is the attribute MessageRetentionPeriod; 0 is the default of four days.
	Retention time.Duration
	// DeduplicatesPerGroup is DeduplicationScope=messageGroup.
	DeduplicatesPerGroup bool
	// Partitions is the queue's number of partitions; 0 means 1. Long polls are checked only on queues with one partition.
	Partitions int
	// DeadLetter is the name of the dead-letter queue, if any. MaxReceives is how often a message is received before it
	// moves there. Neither may change during the run.
	DeadLetter  string
	MaxReceives int
	// FetchesDeadLetters says that this queue imports its messages from a queue of another service, and that the dead
	// letters of that queue are imported into DeadLetter. A message that was sent to this queue can then appear in
	// DeadLetter without ever having been here. Its receive count starts again in that case.
	FetchesDeadLetters bool
	// MovesTo names the queues to which message move tasks move this one's messages.
	MovesTo []string
	// Delivery is the queue's delivery guarantee, if it differs from that of SQS. It must not change during the run.
	Delivery Delivery
	// RetryDelay is the minimum time for which a message stays hidden after its first receive. It doubles with each
	// further receive, up to MaximumRetryDelay.
	RetryDelay, MaximumRetryDelay time.Duration
	// Undrained exempts the queue from Options.Drained.
	Undrained bool
	// Restored says that every deletion of the queue is undone by a RestoreQueue, and that the name stays reserved
	// meanwhile, so no client can create another queue with it. A deletion then removes no message, and the name means the
	// same queue during the whole run.
	Restored bool
	// Leaderless says that the queue is replicated without a leader. That weakens the guarantees for a message that is in
	// the queue while a host fails or returns (Options.Disturbed). Such a message may have two consumers at once, even
	// with the same handle. It may reappear after a delete or a purge, and its receive count is approximate.
	Leaderless bool
}

// Delivery is a queue's delivery guarantee.
type Delivery string

// The delivery guarantees. A FIFO queue always has the guarantees of DeliveredExactlyOnce.
const (
	// DeliveredAtLeastOnce is the behaviour of SQS.
	DeliveredAtLeastOnce Delivery = ""
	// DeliveredAtMostOnce means that a receive also deletes the message.
	DeliveredAtMostOnce Delivery = "at-most-once"
	// DeliveredExactlyOnce means that sends are deduplicated and outdated receipt handles are rejected, as on a FIFO
	// queue.
	DeliveredExactlyOnce Delivery = "exactly-once"
)

// Verdict is the result of a check. The same history and options always give exactly the same Verdict.
type Verdict struct {
	// Violations are sorted by the time at which they became certain; at most ViolationsMax of each rule.
	Violations []Violation `json:"violations"`
	// Found counts the violations of each rule. A rule without violations has no entry.
	Found map[Rule]int `json:"found"`
	// Checked counts how often each rule was applied. Every rule has an entry. A count of 0 means that the run did not
	// test the rule.
	Checked map[Rule]int `json:"checked"`
	// Undecided counts the windows (parts of the history) in which porcupine's search hit its limit. Such a window does
	// not count as linearizable.
	Undecided map[Rule]int `json:"undecided"`
	// OperationsWithEffect counts the successful operations that changed a queue or its messages, and PorcupineOperations
	// those of them that porcupine has checked. Operations in a window that is undecided, or had to be cut into pieces, do
	// not count as checked.
	OperationsWithEffect int `json:"-"`
	PorcupineOperations  int `json:"-"`
	// LeaderlessOperations counts the operations with an effect on the messages of leaderless queues, also after these
	// have moved. They are in neither of the numbers above, because porcupine can check little about them during faults.
	LeaderlessOperations int `json:"-"`
	// ExcusedPolls are the empty long polls that Options.PollExcuses exempted.
	ExcusedPolls []ExcusedPoll `json:"excused_polls,omitempty"`
}

// OK reports whether no rule was violated.
func (v *Verdict) OK() bool { return len(v.Found) == 0 }

// Violation describes one violation of a rule.
type Violation struct {
	Rule Rule `json:"rule"`
	// Text says in plain words what happened, when, and to which message.
	Text string `json:"text"`
	// Operations are the IDs of the operations that prove the violation, in ascending order.
	Operations []int `json:"operations"`
	// At is set if no operation proves the violation. It is the time at which the violation became certain, in nanoseconds
	// since the start of the run.
	At int64 `json:"at,omitempty"`
}

// Check applies the rules to the history h, which must be sorted by Call. It does not change h. Unlike Judge, it does
// not run porcupine's linearizability search.
func Check(h []Operation, options Options) Verdict {
	c := newChecker(h, options)
	c.checkRules(checks)
	c.sort()
	return c.verdict
}

func newChecker(h []Operation, options Options) *checker {
	c := &checker{
		history: h,
		options: options,
		slack:   options.slack(),
		verdict: Verdict{Violations: []Violation{}, Found: map[Rule]int{}, Checked: map[Rule]int{},
			Undecided: map[Rule]int{}},
	}
	for _, rule := range Rules() {
		c.verdict.Checked[rule] = 0
	}
	return c
}

// slack returns the tolerance for clock skew (see checker.slack). Each end of an interval can be off by ClockBound.
func (o *Options) slack() int64 { return 2*int64(o.ClockBound) + int64(resolution) }

// checkRules validates and indexes the history, and then runs each of the checks on each queue.
func (c *checker) checkRules(checks []func(c *checker, q *queue)) {
	if !c.wellFormed() {
		return
	}
	c.index()
	for _, q := range c.queues {
		for _, check := range checks {
			check(c, q)
		}
	}
}

// checks lists the functions that apply the rules. Each is called once for every queue.
var checks = []func(c *checker, q *queue){
	(*checker).checkContent,
	(*checker).checkLoss,
	(*checker).checkDeduplication,
	(*checker).checkOrder,
	(*checker).checkHolds,
	(*checker).checkDeletes,
	(*checker).checkDelay,
	(*checker).checkCounts,
	(*checker).checkDeadLetters,
	(*checker).checkMoves,
	(*checker).checkTasks,
	(*checker).checkAtMostOnce,
	(*checker).checkPolls, // after checkOrder, whose message groups it needs
	(*checker).checkPauses,
	(*checker).checkExistence,
}

// resolution is the granularity of the service's timestamps. Truncating them can shorten a timeout by this much.
const resolution = time.Millisecond

// checker holds the state of one check of a history.
type checker struct {
	history []Operation
	options Options
	// slack is the tolerance for clock skew, in nanoseconds: how much an interval that the service measured may differ
	// from the same interval on the recorder's clock.
	slack int64
	// end is when the history ended.
	end     int64
	queues  []*queue
	byName  map[string]*queue
	verdict Verdict
}

// wellFormed reports whether the history is consistent in itself, and records a violation for each inconsistency. The
// other rules would give misleading results for a malformed history.
func (c *checker) wellFormed() bool {
	for i := range c.history {
		op := &c.history[i]
		c.countCheck(MalformedHistory)
		switch {
		case op.ID != i:
			c.report(MalformedHistory, []int{i}, "operation %d of the history has id %d", i, op.ID)
		case op.Outcome != OK && op.Outcome != Failed && op.Outcome != Unknown:
			c.report(MalformedHistory, []int{i}, "operation %d has outcome %q", i, op.Outcome)
		case op.Return < op.Call:
			c.report(MalformedHistory, []int{i}, "operation %d returned at %s, before it was called at %s", i,
				at(op.Return), at(op.Call))
		case i > 0 && op.Call < c.history[i-1].Call:
			c.report(MalformedHistory, []int{i - 1, i}, "operation %d was called at %s, before operation %d at %s", i,
				at(op.Call), i-1, at(c.history[i-1].Call))
		}
	}
	return c.verdict.OK()
}

// leaderlessFaultIn reports whether q has weaker guarantees during [from, to] (see Queue.Leaderless). That is the case
// if a fault overlaps the period, and q is a leaderless queue or the dead-letter queue of one (one of q.sources).
func (c *checker) leaderlessFaultIn(q *queue, from, to int64) bool {
	leaderless := q.leaderless || slices.ContainsFunc(q.sources, func(s *queue) bool { return s.leaderless })
	return leaderless && c.options.hasFaultBetween(from, to)
}

// hasFaultBetween reports whether [from, to] overlaps a period in which hosts may have failed or returned.
func (o *Options) hasFaultBetween(from, to int64) bool {
	return slices.ContainsFunc(o.Disturbed, func(s Span) bool { return s.From <= to && from <= s.To })
}

// countCheck counts one application of a rule in Verdict.Checked.
func (c *checker) countCheck(rule Rule) { c.verdict.Checked[rule]++ }

// report records a violation of a rule. operations are the IDs of the operations that prove it, in any order.
func (c *checker) report(rule Rule, operations []int, format string, args ...any) {
	c.verdict.Found[rule]++
	if c.verdict.Found[rule] > ViolationsMax {
		return
	}
	slices.Sort(operations)
	c.verdict.Violations = append(c.verdict.Violations, Violation{
		Rule: rule, Text: fmt.Sprintf(format, args...), Operations: slices.Compact(operations),
	})
}

// certainAt returns the time at which a violation became certain, which is when the last of its operations returned.
func (c *checker) certainAt(v Violation) int64 {
	latest := v.At
	for _, id := range v.Operations {
		latest = max(latest, c.history[id].Return)
	}
	return latest
}

// at formats a time of the run for the text of a violation.
func at(ns int64) string { return fmt.Sprintf("%.3f s", float64(ns)/float64(time.Second)) }
