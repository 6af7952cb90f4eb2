package sim

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/spills"
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// This file runs many simulations in parallel, one for each seed, and sums up their results. A seed determines a
// scenario (topology, workload and faults) and every random choice during its run. Some seeds run twice, to verify that
// the simulation is deterministic. A rule is one guarantee that is checked, and it is "applied" each time that a run
// checks it.

// Batch describes a series of seeds to run.
type Batch struct {
	// First is the first seed. The others are the numbers that follow it.
	First uint64
	// Seeds limits the number of seeds. The field For limits the real time: once it has passed, no further seed is
	// started. 0 means no limit. Set at least one of the two.
	Seeds int
	For   time.Duration
	// Workers is the number of seeds that run in parallel. 0 means 1.
	Workers int
	// Repeat says which seeds run twice. Both runs must have exactly the same events.
	Repeat Repetition
	// Draw generates the scenario for a seed. nil means scenario.Draw.
	Draw func(seed uint64) *scenario.Scenario
	// StopAt ends the batch when that many seeds have failed; 0 means never.
	StopAt int
	// FailFast ends each run soon after its first violation. Its result then lacks the later violations.
	FailFast bool
	// Unordered reports each seed as soon as it has finished, instead of in the order of the seeds.
	Unordered bool
	// Stuck is passed to each run as Options.Stuck. It is called if a simulated process never yields.
	Stuck func(seed uint64, host string)

	// These are set only by Hunt, which searches for a bug that was planted on purpose.
	sought []string                        // the rules that should detect the bug; see Options.sought
	stop   func() bool                     // called after each report; true ends the batch
	skip   func(s *scenario.Scenario) bool // called for each scenario; true skips its seed

	raftLogs bool // see Options.RaftLogs
}

// Repetition says which seeds of a batch run a second time.
type Repetition int

const (
	// RepeatSome repeats one seed in ten, and each seed that does not pass.
	RepeatSome Repetition = iota
	// RepeatAll repeats each seed.
	RepeatAll
	// RepeatNone skips the check of determinism.
	RepeatNone
)

// repeatedOneIn is the sample of RepeatSome.
const repeatedOneIn = 10

// repeats reports whether a run is repeated. A hash of the seed picks the sample, because the number itself also
// decides what some seeds draw.
func (r Repetition) repeats(first *outcome.Result) bool {
	if r != RepeatSome {
		return r == RepeatAll
	}
	return first.Verdict() != outcome.Pass || world.Stream(first.Scenario.Seed, "repeat").IntN(repeatedOneIn) == 0
}

// skippedMax limits how many seeds in a row are skipped. Without it, the search for a kind of scenario that no seed
// generates would never end.
const skippedMax = 10_000

// RunTwice runs a scenario twice, and compares every event of the two runs. If once is set, it omits the second run.
//
// It returns the result of the first run, so Result.RealTime covers only that run. If the second run deviates,
// Result.Difference says where. An error means that the simulator itself failed.
func RunTwice(s *scenario.Scenario, program *wasi.Program, once bool, options Options) (*outcome.Result, error) {
	if once {
		return RepeatNone.run(s, program, options)
	}
	return RepeatAll.run(s, program, options)
}

// run is like RunTwice, but r decides about the second run.
func (r Repetition) run(s *scenario.Scenario, program *wasi.Program, options Options) (*outcome.Result, error) {
	options.Record = r != RepeatNone
	result, err := Run(s, program, options)
	if err != nil {
		return nil, err
	}
	records := result.Records
	result.Records = nil
	if !r.repeats(result) {
		return result, nil
	}
	repetition := Options{Expect: records, Stuck: options.Stuck, Progress: options.Progress, failFast: options.failFast,
		skipFinalChecks: true}
	again, err := Run(s, program, repetition)
	if err != nil {
		return nil, fmt.Errorf("second run: %w", err)
	}
	result.Repeated, result.Difference = true, again.Difference
	return result, nil
}

// Run runs the batch with the given program on every simulated host, and blocks until it is done.
//
// It calls report once for each seed, in order of seeds unless b.Unordered is set. err is not nil if the simulator
// itself failed. Calls of report and b.Draw never overlap, so they need no locking.
func (b *Batch) Run(program *wasi.Program, report func(seed uint64, result *outcome.Result, err error)) Summary {
	state := &batchState{
		batch: b, draw: b.Draw, report: report, started: time.Now(), nextSeed: b.First, unreported: map[int]seedRun{},
	}
	if state.draw == nil {
		state.draw = scenario.Draw
	}
	var workers sync.WaitGroup
	for range max(b.Workers, 1) {
		workers.Go(func() {
			for {
				position, s := state.nextScenario()
				if s == nil {
					return
				}
				options := Options{Stuck: b.Stuck, RaftLogs: b.raftLogs, sought: b.sought, failFast: b.FailFast}
				result, err := b.Repeat.run(s, program, options)
				state.finish(position, seedRun{seed: s.Seed, result: result, err: err})
			}
		})
	}
	workers.Wait()
	state.summary.RealTime = time.Since(state.started)
	return state.summary
}

// batchState is what the workers of one Batch.Run share. The position of a run is the order in which it was started,
// counting from 0.
type batchState struct {
	batch   *Batch
	draw    func(seed uint64) *scenario.Scenario
	report  func(seed uint64, result *outcome.Result, err error)
	started time.Time

	mu           sync.Mutex // guards the fields below
	nextSeed     uint64
	startedRuns  int
	reportedRuns int             // also the position of the next run to report
	unreported   map[int]seedRun // finished runs, by position
	stopped      bool
	summary      Summary
}

// seedRun is the result of one seed.
type seedRun struct {
	seed   uint64
	result *outcome.Result
	err    error
}

// nextScenario returns the next scenario to run and its position, or nil if the batch is over.
func (st *batchState) nextScenario() (position int, s *scenario.Scenario) {
	st.mu.Lock()
	defer st.mu.Unlock()
	b := st.batch
	enoughSeeds := b.Seeds > 0 && st.startedRuns >= b.Seeds
	outOfTime := b.For > 0 && st.startedRuns > 0 && time.Since(st.started) > b.For // at least one seed always runs
	if st.stopped || enoughSeeds || outOfTime {
		return 0, nil
	}
	for range skippedMax {
		s = st.draw(st.nextSeed)
		st.nextSeed++
		if b.skip == nil || !b.skip(s) {
			position = st.startedRuns
			st.startedRuns++
			return position, s
		}
	}
	return 0, nil
}

// finish accepts a finished run, and reports all runs whose predecessors have been reported.
func (st *batchState) finish(position int, finished seedRun) {
	st.mu.Lock()
	defer st.mu.Unlock()
	b := st.batch
	if b.Unordered {
		position = st.reportedRuns // makes this run the next one to report
	}
	st.unreported[position] = finished
	for {
		next, ok := st.unreported[st.reportedRuns]
		if !ok {
			return
		}
		delete(st.unreported, st.reportedRuns)
		st.reportedRuns++
		st.summary.add(next.result, next.err)
		st.report(next.seed, next.result, next.err)
		if b.StopAt > 0 && st.summary.failures() >= b.StopAt {
			st.stopped = true
		}
		if !st.stopped && b.stop != nil {
			st.stopped = b.stop()
		}
	}
}

// Summary holds the totals of a batch.
type Summary struct {
	Seeds      int                     `json:"seeds"`
	Verdicts   map[outcome.Verdict]int `json:"verdicts"`
	Harness    int                     `json:"harness_errors"` // seeds in which the simulator itself failed
	Operations int                     `json:"operations"`     // client operations in the histories
	Events     uint64                  `json:"events"`
	Faults     []FaultTotal            `json:"faults"`
	Rules      []outcome.RuleCount     `json:"rules"`
	Checkers   []outcome.CheckerCount  `json:"checkers"`
	Ledger     workload.Judged         `json:"ledger"`            // what the end-to-end message ledger checked
	Undecided  int                     `json:"undecided_windows"` // linearizability searches that hit their limit
	Virtual    time.Duration           `json:"virtual_ns"`        // simulated time
	RealTime   time.Duration           `json:"real_ns"`
	// Repeated counts the seeds that ran twice.
	Repeated int `json:"repeated"`
	// RuleSeeds counts, for each rule, the seeds in which it was applied at least once.
	RuleSeeds map[string]int `json:"rule_seeds"`
	// Excuses counts the cases in which a liveness rule was relaxed, for example because of a fault.
	Excuses []outcome.ExcuseCount `json:"excuses"`
	// Aimed counts the faults that were timed to hit a certain operation of the cluster, by operation.
	Aimed map[scenario.Operation]int `json:"aimed"`
	// Spills counts the messages that have moved from memory to disk, by cause.
	Spills map[spills.Cause]SpillTotal `json:"spills"`
	// Pairs counts, for each state and feature, the seeds in which the feature has worked in that state.
	Pairs map[scenario.State]map[string]int `json:"pairs"`
	// Coverage says how many of the Operations porcupine has checked for linearizability.
	outcome.Coverage
}

// SpillTotal counts, for one cause in a batch, the messages that have moved to disk and the seeds in which any have.
type SpillTotal struct {
	spills.Count
	Seeds int `json:"seeds"`
}

// FaultTotal counts, for one kind of fault in a batch, how often it was injected and how often it had an effect.
type FaultTotal struct {
	Kind     scenario.FaultKind `json:"kind"`
	Injected int                `json:"injected"`
	Happened int                `json:"happened"`
}

func (s *Summary) add(r *outcome.Result, err error) {
	s.Seeds++
	if s.Verdicts == nil {
		s.Verdicts = map[outcome.Verdict]int{}
		s.RuleSeeds = map[string]int{}
		s.Aimed = map[scenario.Operation]int{}
		s.Spills = map[spills.Cause]SpillTotal{}
		s.Pairs = map[scenario.State]map[string]int{}
	}
	if err != nil {
		s.Harness++
		return
	}
	s.Verdicts[r.Verdict()]++
	if r.Repeated {
		s.Repeated++
	}
	s.Operations += len(r.History)
	s.Coverage.Add(r.Coverage)
	s.Undecided += r.Undecided
	s.Events += r.Events
	s.Virtual += r.VirtualTime
	for _, f := range r.Injected {
		s.fault(f.Kind).Injected += f.Number
	}
	for _, f := range r.Happened {
		s.fault(f.Kind).Happened += f.Number
	}
	for _, c := range r.Checked {
		s.addRule(c)
	}
	for operation, hits := range r.Aimed {
		s.Aimed[operation] += hits
	}
	for cause, count := range r.Spills {
		before := s.Spills[cause]
		s.Spills[cause] = SpillTotal{Count: before.Plus(count), Seeds: before.Seeds + 1}
	}
	for _, pair := range r.Pairs {
		if s.Pairs[pair.State] == nil {
			s.Pairs[pair.State] = map[string]int{}
		}
		s.Pairs[pair.State][pair.Feature]++
	}
	s.Excuses = r.CountExcuses(s.Excuses)
	s.Ledger.Add(r.Ledger)
	for _, c := range r.Checkers {
		s.addChecker(c)
	}
	slices.SortFunc(s.Faults, func(a, b FaultTotal) int { return cmp.Compare(a.Kind, b.Kind) })
	slices.SortFunc(s.Rules, func(a, b outcome.RuleCount) int { return cmp.Compare(a.Rule, b.Rule) })
}

// addRule adds how often one seed has applied a rule.
func (s *Summary) addRule(c outcome.RuleCount) {
	i := slices.IndexFunc(s.Rules, func(other outcome.RuleCount) bool { return other.Rule == c.Rule })
	if i < 0 {
		i = len(s.Rules)
		s.Rules = append(s.Rules, outcome.RuleCount{Rule: c.Rule})
	}
	s.Rules[i].Number += c.Number
	seeds := s.RuleSeeds[c.Rule]
	if c.Number > 0 {
		seeds++
	}
	s.RuleSeeds[c.Rule] = seeds // a rule that was never applied gets an entry too
}

func (s *Summary) addChecker(c outcome.CheckerCount) {
	i, found := slices.BinarySearchFunc(s.Checkers, c, func(a, b outcome.CheckerCount) int {
		return cmp.Compare(a.Checker, b.Checker)
	})
	if !found {
		s.Checkers = slices.Insert(s.Checkers, i, outcome.CheckerCount{Checker: c.Checker})
	}
	s.Checkers[i].Runs += c.Runs
	s.Checkers[i].Checks += c.Checks
}

// fault returns the total for a kind of fault, adding it if it is new.
func (s *Summary) fault(kind scenario.FaultKind) *FaultTotal {
	i := slices.IndexFunc(s.Faults, func(f FaultTotal) bool { return f.Kind == kind })
	if i < 0 {
		i = len(s.Faults)
		s.Faults = append(s.Faults, FaultTotal{Kind: kind})
	}
	return &s.Faults[i]
}

// failures returns the number of seeds that have failed.
func (s *Summary) failures() int {
	return s.Seeds - s.Verdicts[outcome.Pass] - s.Verdicts[outcome.Inconclusive]
}

// InconclusivePercent is the largest percentage of a batch's seeds that may be inconclusive. A seed is inconclusive if
// its faults kept a workload from starting.
const InconclusivePercent = 2

// TooInconclusive reports whether more than InconclusivePercent of the seeds were inconclusive. Such seeds could hide a
// bug in chasqui.
func (s *Summary) TooInconclusive() bool {
	return 100*s.Verdicts[outcome.Inconclusive] > InconclusivePercent*s.Seeds
}

// Each rule should be applied in at least one out of this many seeds.
const seedsPerAppliedRule = 50

// Starved returns those of the given rules that were applied in fewer than one seed in fifty, and so are hardly tested.
func (s *Summary) Starved(rules []string) []string {
	oftenApplied := func(rule string) bool { return seedsPerAppliedRule*s.RuleSeeds[rule] >= s.Seeds }
	return slices.DeleteFunc(slices.Clone(rules), oftenApplied)
}

// A window is a part of a history that one linearizability search covers. It is undecided if the search hit its limit.
const (
	windowsPerUndecided = 200  // at most one out of this many windows may be undecided
	undecidedWindowsMin = 1000 // that limit applies only to a batch with at least this many windows
)

// TooUndecided reports whether so many linearizability searches hit their limit that the batch proves too little.
func (s *Summary) TooUndecided() bool {
	// This rule is applied once to every window, so its count is the number of windows.
	windows := s.Checked(linearizability.UndecidedWindows)
	return windows >= undecidedWindowsMin && s.Undecided*windowsPerUndecided > windows
}

// Checked returns how often a rule of package linearizability was applied.
func (s *Summary) Checked(rule linearizability.Rule) int {
	i := slices.IndexFunc(s.Rules, func(c outcome.RuleCount) bool { return c.Rule == string(rule) })
	if i < 0 {
		return 0
	}
	return s.Rules[i].Number
}
