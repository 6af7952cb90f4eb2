package sim

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// This file takes a run through its phases: start the cluster and the clients, inject faults for Scenario.FaultyPhase,
// heal them, wait until the queues are drained, and check the results.
//
// A harness.Workload is a plug-in, such as a backup or a checker, with one method for each phase. The last phase in
// which it can act on the cluster is the finale. A finale may destroy the cluster, because all other checks of the
// cluster are done.
//
// A rule is one guarantee that is checked. An excuse records that a liveness rule was relaxed for some period, and why.
// The faulty phase lasts from the start of the run until the time Scenario.FaultyPhase.

// drainTime is the usual time limit for draining the queues. The actual limit is Scenario.Recovery, which is longer
// than this if the scenario has slow features, such as rate limits.
const drainTime = time.Minute

// drainExtra is the additional time that clients may need to see that the queues are empty: a receive whose response
// was lost may hide messages for its visibility timeout.
const drainExtra = 45 * time.Second

// eachWorkload calls one phase on all workloads.
func (r *run) eachWorkload(phase func(harness.Workload)) {
	for _, w := range r.workloads {
		phase(w)
	}
}

// eachWorkloadUntilError calls one phase on all workloads, and stops at the first error.
func (r *run) eachWorkloadUntilError(phase func(harness.Workload) error) error {
	for _, w := range r.workloads {
		if err := phase(w); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts the cluster, the clients and the workloads, and schedules the faults. No virtual time passes yet.
func (r *run) startAll() error {
	clientHosts := r.Cluster.Start()
	r.Operator = clientHosts[0]
	if err := r.eachWorkloadUntilError(harness.Workload.Setup); err != nil {
		return err
	}
	if err := r.startClients(clientHosts); err != nil {
		return fmt.Errorf("start the workload: %w", err)
	}
	r.Faults.Prepare()
	r.eachWorkload(harness.Workload.Start)
	r.startGuest(r.Operator)
	r.Faults.Schedule()
	for number := range r.Scenario.Messages {
		r.scheduleMessage(number)
	}
	r.eachWorkload(harness.Workload.Watch)
	r.reportProgress()
	return nil
}

// runPhases runs the simulation from the first fault to the last finale.
func (r *run) runPhases() error {
	// Advance in short steps, because s.FaultyPhase can shrink meanwhile: Live.End and Guest.End let the code that
	// controls a run end the faulty phase early.
	s := r.Scenario
	for r.World.Now() < s.FaultyPhase {
		if err := r.Pass(min(liveStepInterval, s.FaultyPhase-r.World.Now())); err != nil { // Pass runs the simulation
			return err
		}
	}

	r.Faults.Heal()
	if err := r.drain(); err != nil {
		return err
	}
	// Only the final checks can tell a lost message from a late one, so the run now continues after a violation.
	r.options.failFast = false
	r.eachWorkload(harness.Workload.Recovered)
	if err := r.Pass(kernel.SettleTime); err != nil {
		return err
	}

	if err := r.eachWorkloadUntilError(harness.Workload.Check); err != nil {
		return err
	}
	r.Clients.Stop()
	if err := r.eachWorkloadUntilError(harness.Workload.CheckIdle); err != nil {
		return err
	}
	if !r.Clients.Drained() { // the run has already failed, so do not wait for background tasks
		return r.eachWorkloadUntilError(harness.Workload.Finale)
	}
	return r.runFinales()
}

// runFinales waits for the workloads' background tasks, runs the finales, and waits for the tasks that those started.
func (r *run) runFinales() error {
	if err := r.AwaitTasks(); err != nil {
		return err
	}
	if err := r.eachWorkloadUntilError(harness.Workload.Finale); err != nil {
		return err
	}
	return r.AwaitTasks()
}

// drain stops the producers, and waits until every acknowledged message has been received and the queues are empty. It
// reports a violation if that takes too long.
func (r *run) drain() error {
	s := r.Scenario
	r.World.After(r.Faults.ProduceAfterHeal(), r.Clients.StopProducing)
	r.Checked[outcome.RuleDrains]++
	deadline := s.FaultyPhase + s.Recovery
	setRecoveredAfter := func() { r.Result.RecoveredAfter = r.World.Now() - s.FaultyPhase }
	defer setRecoveredAfter()
	describeMissing := func() string {
		setRecoveredAfter()
		return r.Result.NotDrained(r.Clients, r.Clients.Outstanding())
	}
	// Before the deadline, wait until the queues are empty (Drained). At the deadline, it is enough that no message is
	// outstanding, that is, acknowledged but not yet received.
	allReceived := func() bool {
		return r.Clients.Drained() || (r.World.Now() >= deadline && len(r.Clients.Outstanding()) == 0)
	}
	// Await runs the simulation until allReceived returns true. If the deadline comes first, it reports a violation.
	err := r.Await(outcome.RuleDrains, deadline-r.World.Now(), allReceived, describeMissing)
	// If the scenario allows more than the usual time, record that as an excuse.
	if usual := s.FaultyPhase + drainTime; deadline > usual {
		neededLonger := r.World.Now() > usual && allReceived()
		r.Excuse(outcome.SlowDeliveries, usual, deadline, neededLonger)
	}
	if err != nil || !allReceived() || r.Clients.Drained() {
		return err
	}

	// Every message has been received, but the queues are not empty yet.
	err = r.Await(outcome.RuleDrains, drainExtra, r.Clients.Drained, describeMissing)
	r.Excuse(outcome.HiddenMessage, deadline, r.World.Now(), r.Clients.Drained())
	return err
}

// finishResult completes the result after the simulation has stopped, and runs the checks on the recorded history.
func (r *run) finishResult() {
	res := r.Result
	trace := r.World.Trace()
	trace.End()
	res.Hash = trace.Hash()
	res.Events = trace.Count()
	res.Records = trace.Records()
	res.Difference = trace.Difference()
	res.VirtualTime = r.World.Now()
	for i := range res.Excuses {
		if e := &res.Excuses[i]; e.To == outcome.Never { // it lasted until the end
			e.To = res.VirtualTime
		}
	}
	res.Stats = r.Clients.Stats()
	res.Ledger = r.Clients.Judged() // the counts of the end-to-end message ledger
	res.History = r.Recorder.History()
	res.Network = r.Clients.Passed() // the operations on the queues that the ledger covers
	res.Hosts = cluster.NamesOf(r.Cluster.Members)
	switch {
	case r.options.skipFinalChecks:
	case res.CutShort:
		r.Faults.CountEffects()
		res.Count(r.Injected, r.Effective, r.Checked)
	default:
		r.runFinalChecks()
	}
}

// runFinalChecks checks the clients' responses and history and the hosts' journals, and counts all checks of the run.
func (r *run) runFinalChecks() {
	res := r.Result
	// If the original cluster is gone, these two checks have already run, while it still existed.
	if !r.OriginalGone {
		if !r.LogsMayFork { // after a loss of log entries, responses can be wrong
			r.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
		}
		r.Cluster.VerifyJournals()
	}
	// Count how often three rules were applied. Each server was checked for an unexpected exit, and each request for an
	// impossible response. Each schedule, which sends messages to a queue at set times, was checked for its timing.
	r.Checked[outcome.RuleExit] = len(r.Cluster.Servers())
	r.Checked[outcome.RuleAnswer] = res.Stats.Requests
	for _, e := range r.Scenario.Workload.Whole().Edges {
		if e.Kind == workload.ScheduleEdge {
			r.Checked[outcome.RuleSchedule]++
		}
	}
	r.Result.JudgeHistory(r.historyOptions(r.Clients.Drained()), r.Checked)
	r.eachWorkload(harness.Workload.Judge)
	r.Faults.CountEffects()
	for rule, number := range r.Cluster.Witness.Checked() {
		r.Checked[rule] += number
	}
	r.countChecks()
	res.Count(r.Injected, r.Effective, r.Checked)
}

// historyOptions returns the options for the linearizability checks of the run so far.
func (r *run) historyOptions(drained bool) linearizability.Options {
	options := historyOptions(r.Scenario, drained, r.Cluster.SearchStops)
	for _, q := range r.Scenario.Workload.Queues {
		for _, pause := range r.Cluster.RaftPauses {
			excuse := linearizability.PollExcuse{Name: string(outcome.PausedLeader), Queue: q.Name, Span: pause}
			options.PollExcuses = append(options.PollExcuses, excuse)
		}
	}
	for _, forfeit := range linearizability.Forfeits(r.Result.Applied) {
		if forfeit.Messages > 0 {
			options.Forfeits = append(options.Forfeits, forfeit.Span)
		}
	}
	return options
}

// historyOptions returns the options for the linearizability checks. drained says that the clients have emptied the
// queues. searchStops has, for each FIFO queue, the times at which it paused its search for a message group that it can
// deliver from.
//
// The function starts from the scenario's options, and makes them stricter.
func historyOptions(s *scenario.Scenario, drained bool,
	searchStops map[string][]time.Duration) linearizability.Options {
	options := s.HistoryOptions(s.ClockBound(), drained)
	for _, q := range s.Workload.Queues {
		excusePolls(&options, s, q.Name, searchStops[q.Name])
		// The scenario marks a queue as Undrained if the clients do not wait for its messages. That exempts the queue from
		// the check for lost messages. The exemption is not needed if an empty long poll proves that the queue is empty. (The
		// check still accepts that a purge or a deletion of the queue has removed a message.)
		delaysRedeliveries := q.RetrySeconds != 0
		emptyPollIsProof := !q.Leaderless && !delaysRedeliveries && !mayHoldBack(s, q.Name)
		if emptyPollIsProof {
			described := options.Queues[q.Name]
			described.Undrained = false
			options.Queues[q.Name] = described
		}
	}
	return options
}

// mayHoldBack reports whether a keeper, a client that changes a queue's settings, may limit or pause the deliveries of
// the queue.
func mayHoldBack(s *scenario.Scenario, queue string) bool {
	return slices.ContainsFunc(s.Workload.Keepers, func(k workload.Keeper) bool {
		return k.Queue == queue && (k.Flow || k.Pause > 0)
	})
}

// searchPause is how long a FIFO queue may pause its search for a free message group, one that has no message in
// flight. It is well above the longest visibility timeout in generated scenarios.
const searchPause = time.Minute

// excusePolls adds the periods in which long polls of a queue may miss messages. searchStops are the times at which the
// queue paused its search for a free group because the search used too much memory.
func excusePolls(options *linearizability.Options, s *scenario.Scenario, queue string, searchStops []time.Duration) {
	add := func(name outcome.ExcuseName, from, to time.Duration) {
		options.PollExcuses = append(options.PollExcuses, linearizability.PollExcuse{Name: string(name), Queue: queue,
			Span: linearizability.Span{From: int64(from), To: int64(to)}})
	}
	for _, span := range options.Disturbed { // the periods with faults
		add(outcome.FaultyPhase, time.Duration(span.From), time.Duration(span.To))
	}
	// Long polls are checked only on queues with one partition. So Scenario.HistoryOptions exempts a queue from that check
	// by claiming that it has two. It does so if partitions can migrate, or if the messages of a free FIFO group may be on
	// disk.
	//
	// Such an exemption would not show up in the statistics. So restore the true number of partitions, and add an explicit
	// excuse for the whole run instead.
	q := options.Queues[queue]
	truePartitions := s.Workload.Described()[queue].Partitions
	if q.Partitions > truePartitions {
		q.Partitions = truePartitions
		options.Queues[queue] = q
		if options.Migrates {
			add(outcome.MovingPartitions, 0, outcome.Never)
		} else {
			add(outcome.StoredGroups, 0, outcome.Never)
		}
	}
	if s.Topology.MaxMemory > 0 {
		for _, at := range searchStops {
			add(outcome.LockedGroups, at, at+searchPause)
		}
	}
}

// countChecks records how many checks each workload has made, and adds them to the totals of the rules.
func (r *run) countChecks() {
	for _, w := range r.workloads {
		count := outcome.CheckerCount{Checker: reflect.Indirect(reflect.ValueOf(w)).Type().Name()}
		for rule, number := range w.Checks() {
			r.Checked[rule] += number
			count.Checks += number
		}
		if count.Checks > 0 {
			count.Runs = 1 // a batch sums this up, to count the runs in which the workload checked anything
		}
		r.Result.Checkers = append(r.Result.Checkers, count)
	}
}
