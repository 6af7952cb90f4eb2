package sim

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// drainTime is the Scenario.Recovery of plain queues.
const drainTime = time.Minute

// drainExtra is the additional time that clients may need to see that the queues are empty: a receive whose response
// was lost may hide messages for its visibility timeout.
const drainExtra = 45 * time.Second

// each calls a phase of all workloads.
func (r *run) each(phase func(harness.Workload)) {
	for _, w := range r.workloads {
		phase(w)
	}
}

// eachUntilError calls a phase that can fail.
func (r *run) eachUntilError(phase func(harness.Workload) error) error {
	for _, w := range r.workloads {
		if err := phase(w); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts the cluster, the clients, the workloads and the faults. No time passes yet.
func (r *run) startAll() error {
	hosts := r.Cluster.Start()
	r.Operator = hosts[0]
	if err := r.eachUntilError(harness.Workload.Setup); err != nil {
		return err
	}
	if err := r.startClients(hosts); err != nil {
		return fmt.Errorf("start the workload: %w", err)
	}
	r.Faults.Prepare()
	r.each(harness.Workload.Start)
	r.startGuest(r.Operator)
	r.Faults.Schedule()
	r.each(harness.Workload.Watch)
	r.reportProgress()
	return nil
}

// runPhases lets the faults happen, heals them, and runs the checks and the finales.
func (r *run) runPhases() error {
	for s := r.Scenario; r.World.Now() < s.FaultyPhase; { // in short steps, because Live and Guest may end the phase
		if err := r.Pass(min(liveStepInterval, s.FaultyPhase-r.World.Now())); err != nil {
			return err
		}
	}
	r.Faults.Heal()
	if err := r.drain(); err != nil {
		return err
	}
	r.each(harness.Workload.Recovered)
	if err := r.Pass(kernel.SettleTime); err != nil {
		return err
	}
	if err := r.eachUntilError(harness.Workload.Check); err != nil {
		return err
	}
	r.Clients.Stop()
	if err := r.eachUntilError(harness.Workload.CheckIdle); err != nil {
		return err
	}
	if !r.Clients.Drained() { // the run has failed already, so tasks need not end
		return r.eachUntilError(harness.Workload.Finale)
	}
	return r.runFinales()
}

// runFinales waits for the tasks before the finales, and then for the tasks that the finales have begun.
func (r *run) runFinales() error {
	if err := r.AwaitTasks(); err != nil {
		return err
	}
	if err := r.eachUntilError(harness.Workload.Finale); err != nil {
		return err
	}
	return r.AwaitTasks()
}

// drain waits until every acknowledged message is received, and the queues are empty.
func (r *run) drain() error {
	s := r.Scenario
	r.World.After(r.Faults.ProduceAfterHeal(), r.Clients.StopProducing)
	r.Checked[outcome.RuleDrains]++
	deadline := s.FaultyPhase + s.Recovery
	noteTime := func() { r.Result.RecoveredAfter = r.World.Now() - s.FaultyPhase }
	defer noteTime()
	missing := func() string {
		noteTime()
		return r.Result.NotDrained(r.Clients, r.Clients.Outstanding())
	}
	arrived := func() bool {
		return r.Clients.Drained() || r.World.Now() >= deadline && len(r.Clients.Outstanding()) == 0
	}
	err := r.Await(outcome.RuleDrains, deadline-r.World.Now(), arrived, missing)
	if usual := s.FaultyPhase + drainTime; deadline > usual {
		r.Excuse(outcome.SlowDeliveries, usual, deadline, r.World.Now() > usual && arrived())
	}
	if err != nil || !arrived() || r.Clients.Drained() {
		return err
	}
	err = r.Await(outcome.RuleDrains, drainExtra, r.Clients.Drained, missing)
	r.Excuse(outcome.HiddenMessage, deadline, r.World.Now(), r.Clients.Drained())
	return err
}

// finishResult completes the result once the world has stopped.
func (r *run) finishResult() {
	res, trace := r.Result, r.World.Trace()
	trace.End()
	res.Hash, res.Events, res.Records, res.Difference = trace.Hash(), trace.Count(), trace.Records(), trace.Difference()
	res.VirtualTime = r.World.Now()
	for i := range res.Excuses {
		if e := &res.Excuses[i]; e.To == outcome.Never {
			e.To = res.VirtualTime
		}
	}
	res.Stats, res.Ledger = r.Clients.Stats(), r.Clients.Judged()
	res.History, res.Network = r.Recorder.History(), r.Clients.Passed()
	for _, m := range r.Cluster.Members {
		res.Hosts = append(res.Hosts, m.Spec.Name)
	}
	if r.cutShort || r.options.unjudged {
		return
	}
	if !r.Restored { // otherwise that was done before
		if !r.Forked { // schedules go on, and a loss meets them too
			r.CheckResponses(outcome.RuleAnswer, outcome.RuleSchedule)
		}
		r.Cluster.VerifyJournals()
	}
	r.Checked[outcome.RuleExit] = len(r.Cluster.Servers())
	r.Checked[outcome.RuleAnswer] = res.Stats.Requests
	for _, e := range r.Scenario.Workload.Whole().Edges {
		if e.Kind == workload.ScheduleEdge {
			r.Checked[outcome.RuleSchedule]++
		}
	}
	r.Result.JudgeHistory(historyOptions(r.Scenario, r.Clients.Drained(), r.Cluster.SearchStops), r.Checked)
	r.each(harness.Workload.Judge)
	r.Faults.CountEffects()
	for rule, number := range r.Cluster.Witness.Checked() {
		r.Checked[rule] += number
	}
	r.countChecks()
	res.Count(r.Injected, r.Effective, r.Checked)
}

// historyOptions also demands the messages of exempt queues, unless a purge or a deletion has met them. Clients do not
// wait for these messages, so an empty long poll must prove that the queue is empty.
func historyOptions(s *scenario.Scenario, drained bool,
	searchStops map[string][]time.Duration) linearizability.Options {
	options := s.HistoryOptions(s.ClockBound(), drained)
	for _, q := range s.Workload.Queues {
		excusePolls(&options, s, q.Name, searchStops[q.Name])
		holdsBack := func(k workload.Keeper) bool { return k.Queue == q.Name && (k.Flow || k.Pause > 0) }
		if !q.Leaderless && q.RetrySeconds == 0 && !slices.ContainsFunc(s.Workload.Keepers, holdsBack) {
			described := options.Queues[q.Name]
			described.Undrained = false
			options.Queues[q.Name] = described
		}
	}
	return options
}

// lockedFor is how long the search for free groups may rest: twice the longest visibility timeout that seeds draw.
const lockedFor = time.Minute

// excusePolls names the times in which long polls of a queue may miss messages.
func excusePolls(options *linearizability.Options, s *scenario.Scenario, queue string, searchStops []time.Duration) {
	add := func(name outcome.ExcuseName, from, to time.Duration) {
		options.PollExcuses = append(options.PollExcuses, linearizability.PollExcuse{Name: string(name), Queue: queue,
			Span: linearizability.Span{From: int64(from), To: int64(to)}})
	}
	for _, span := range options.Disturbed {
		add(outcome.FaultyPhase, time.Duration(span.From), time.Duration(span.To))
	}
	// Scenario.HistoryOptions exempts a queue by giving it a second partition, which would not be counted.
	if q, partitions := options.Queues[queue], s.Workload.Described()[queue].Partitions; q.Partitions > partitions {
		q.Partitions = partitions
		if options.Queues[queue] = q; options.Migrates {
			add(outcome.MovingPartitions, 0, outcome.Never)
		} else {
			add(outcome.StoredGroups, 0, outcome.Never)
		}
	}
	if s.Topology.MaxMemory > 0 {
		for _, at := range searchStops {
			add(outcome.LockedGroups, at, at+lockedFor)
		}
	}
}

// countChecks notes how much each workload has judged, and adds its counts to the counts of the rules.
func (r *run) countChecks() {
	for _, w := range r.workloads {
		count := outcome.CheckerCount{Checker: reflect.Indirect(reflect.ValueOf(w)).Type().Name()}
		for rule, number := range w.Checks() {
			r.Checked[rule] += number
			count.Checks += number
		}
		count.Runs = min(1, count.Checks)
		r.Result.Checkers = append(r.Result.Checkers, count)
	}
}
