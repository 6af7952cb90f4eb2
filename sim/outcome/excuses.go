package outcome

import (
	"math"
	"slices"
	"time"

	"chasqui/linearizability"
)

// Excuse is one case in which a rule about liveness has demanded less, between two times of the run.
type Excuse struct {
	Name ExcuseName    `json:"name"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
	// Needed says that the rule would have been broken. It is false too if the excuse has kept the rule from looking.
	Needed bool `json:"needed,omitempty"`
}

// Never is the end of an excuse that lasts as long as the run.
const Never = time.Duration(math.MaxInt64)

// ExcuseName names a reason to demand less.
type ExcuseName string

// The names of the excuses. The table below explains them.
const (
	FaultyPhase      ExcuseName = "faulty-phase"
	MovingPartitions ExcuseName = "moving-partitions"
	StoredGroups     ExcuseName = "stored-groups"
	LockedGroups     ExcuseName = "locked-groups"
	PausedLeader     ExcuseName = "paused-leader"
	StaleAddress     ExcuseName = "stale-address"
	LateRepair       ExcuseName = "late-repair"
	MetadataDown     ExcuseName = "metadata-down"
	LastFrontend     ExcuseName = "last-frontend"
	Throttled        ExcuseName = "throttled"
	UnusableQueue    ExcuseName = "unusable-queue"
	SlowDeliveries   ExcuseName = "slow-deliveries"
	HiddenMessage    ExcuseName = "hidden-message"
	CutOffFrontend   ExcuseName = "cut-off-frontend"
	SlowRestart      ExcuseName = "slow-restart"
	SlowDisks        ExcuseName = "slow-disks"
	UnusedSlot       ExcuseName = "unused-slot"
	NoAblePusher     ExcuseName = "no-able-pusher"
	HiddenLink       ExcuseName = "hidden-link"
	MovedLeader      ExcuseName = "moved-leader"
	UnplacedReplicas ExcuseName = "unplaced-replicas"
	BrokenHosts      ExcuseName = "broken-hosts"
	HiddenFault      ExcuseName = "hidden-fault"
	TooFewHosts      ExcuseName = "too-few-hosts"
	NeededTiebreaker ExcuseName = "needed-tiebreaker"
)

const rulePolls = string(linearizability.EmptyLongPoll)

var excuses = []struct {
	name      ExcuseName
	rule, why string
}{
	{FaultyPhase, rulePolls, "during the faults and for 10 s more, a request that was held back may take a message"},
	{MovingPartitions, rulePolls, "partitions migrate or split in this run"},
	{StoredGroups, rulePolls, "few messages of a FIFO queue are in memory, " +
		"and an unlocked message group may be deep in the backlog"},
	// This one needs a small memory, and the product's warning that the queue's own messages have stopped the search.
	{LockedGroups, rulePolls, "locked groups have filled the queue's own allowance for a search within a minute"},
	{PausedLeader, rulePolls, "the simulator has stopped a Raft leader for half a second or more"},
	{StaleAddress, RuleSendsAgain, "a client has missed a move of the virtual IP"},
	{LateRepair, RuleSendsAgain, "an operator is still repairing a data directory"},
	{MetadataDown, RuleSendsAgain, "metadata hosts wait for a peer at their start"},
	{LastFrontend, RuleSendsAgain, "the last frontend is still stopping"},
	{Throttled, RuleSendsAgain, "an operator lifts a rate limit late"},
	{UnusableQueue, RuleSendsAgain, "clients may delete the queue, or have created it late"},
	{SlowDeliveries, RuleDrains, "pushes, sources and rate-limited queues get more than a minute"},
	{HiddenMessage, RuleDrains, "all messages have arrived, and a lost receive may hide one again"},
	{CutOffFrontend, RuleServes, "the frontend is faulty, or cannot reach a host that may lead"},
	{SlowRestart, RuleServes, "a machine with a slow disk has not started again"},
	{SlowDisks, RuleServes, "all disks of the group are slow, so a request gets a second attempt"},
	{UnusedSlot, RuleServes, "no new queue is placed in a slot"},
	{NoAblePusher, RuleDutiesMove, "no frontend reaches the application and all leaders"},
	{HiddenLink, RuleLeaders, "a leader notices late that large packets or new connections fail"},
	{MovedLeader, RuleLeaders, "the leader changes with the membership of its Raft group"},
	{NeededTiebreaker, RuleLeaders, "a link or a host stays broken, so the tiebreaker may have to lead"},
	{UnplacedReplicas, RuleCatchesUp, "hosts are starting, or Raft groups are changing their membership"},
	{BrokenHosts, "hosts-ready", "a fault persists, or the host is damaged or being removed"},
	{HiddenFault, "may-stop-true", "a fault persists that the command cannot see"},
	{TooFewHosts, "replicas-placed", "too few backend or metadata hosts are left, or a host stays half broken"},
}

// ExcuseCount adds up the cases of an excuse.
type ExcuseCount struct {
	Name ExcuseName `json:"name"`
	Rule string     `json:"rule"`
	Why  string     `json:"why"`
	// Covered counts all cases, and Excused the cases that were needed. Time is the sum of their intervals.
	Covered int           `json:"covered"`
	Excused int           `json:"excused"`
	Time    time.Duration `json:"time_ns"`
}

// CountExcuses adds the run's cases to the counts of earlier runs, which may be nil. Each excuse has a row.
func (r *Result) CountExcuses(counts []ExcuseCount) []ExcuseCount {
	for _, e := range excuses[len(counts):] {
		counts = append(counts, ExcuseCount{Name: e.name, Rule: e.rule, Why: e.why})
	}
	for _, e := range r.Excuses {
		c := &counts[slices.IndexFunc(counts, func(c ExcuseCount) bool { return c.Name == e.Name })]
		c.Time += max(0, min(e.To, r.VirtualTime)-e.From)
		if c.Covered++; e.Needed {
			c.Excused++
		}
	}
	return counts
}
