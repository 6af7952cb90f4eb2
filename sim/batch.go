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
	"chasqui/sim/wasi"
	"chasqui/sim/workload"
)

// Batch says which seeds to run.
type Batch struct {
	// First is the first seed; the others follow it one by one.
	First uint64
	// Seeds bounds their number, and For the time: none is started later. 0 means no bound; one of them is needed.
	Seeds int
	For   time.Duration
	// Workers is the number of seeds that run side by side, at least 1.
	Workers int
	// Once runs each seed once. Otherwise it runs twice, and the second run must be equal to the first.
	Once bool
	// Draw makes the scenario of a seed; nil means scenario.Draw.
	Draw func(seed uint64) *scenario.Scenario
	// StopAt ends the batch when that many seeds have failed; 0 means never.
	StopAt int
	// Unordered reports each seed as soon as it has finished, instead of in the order of the seeds.
	Unordered bool
	// Stuck is Options.Stuck.
	Stuck func(seed uint64, host string)

	sought   []string                        // see Options
	stop     func() bool                     // asked, if not nil, after each report
	passOver func(s *scenario.Scenario) bool // asked, if not nil, of each seed's scenario before it is run
}

// passedOverMax bounds the seeds that are passed over for one that is run: otherwise the search for a scenario that no
// seed draws would never end.
const passedOverMax = 10_000

// RunTwice runs a scenario, and unless once is set runs it again and compares every event. It returns the first run's
// result, with the Difference found by the second. Its RealTime covers the first run alone.
func RunTwice(s *scenario.Scenario, program *wasi.Program, once bool, options Options) (*outcome.Result, error) {
	options.Record = !once
	result, err := Run(s, program, options)
	if err != nil || once {
		return result, err
	}
	records := result.Records
	result.Records = nil
	repetition := Options{Expect: records, Stuck: options.Stuck, Progress: options.Progress, unjudged: true}
	again, err := Run(s, program, repetition)
	if err != nil {
		return nil, fmt.Errorf("second run: %w", err)
	}
	result.Difference = again.Difference
	return result, nil
}

// Run runs the batch. report is called once for every seed, in order of seeds and by one goroutine at a time, as soon
// as all earlier ones are there; err is not nil if the simulator failed. Draw and report are never called concurrently.
func (b *Batch) Run(program *wasi.Program, report func(seed uint64, result *outcome.Result, err error)) Summary {
	draw := b.Draw
	if draw == nil {
		draw = scenario.Draw
	}
	started := time.Now()
	type seedRun struct {
		seed   uint64
		result *outcome.Result
		err    error
	}
	var (
		mu      sync.Mutex // guards the fields below
		next    = b.First
		taken   int
		stopped bool
		waiting = map[int]seedRun{} // by the order in which they were taken
		turn    int
		summary Summary
		workers sync.WaitGroup
	)
	take := func() (place int, s *scenario.Scenario) {
		mu.Lock()
		defer mu.Unlock()
		if stopped || b.Seeds > 0 && taken >= b.Seeds || b.For > 0 && taken > 0 && time.Since(started) > b.For {
			return 0, nil
		}
		for range passedOverMax {
			s := draw(next)
			next++
			if b.passOver == nil || !b.passOver(s) {
				taken++
				return taken - 1, s
			}
		}
		return 0, nil
	}
	hand := func(place int, o seedRun) {
		mu.Lock()
		defer mu.Unlock()
		if b.Unordered {
			place = turn
		}
		waiting[place] = o
		for {
			o, ok := waiting[turn]
			if !ok {
				return
			}
			delete(waiting, turn)
			turn++
			summary.add(o.result, o.err)
			report(o.seed, o.result, o.err)
			stopped = stopped || b.StopAt > 0 && summary.failures() >= b.StopAt || b.stop != nil && b.stop()
		}
	}
	for range max(b.Workers, 1) {
		workers.Go(func() {
			for place, s := take(); s != nil; place, s = take() {
				result, err := RunTwice(s, program, b.Once, Options{Stuck: b.Stuck, sought: b.sought})
				hand(place, seedRun{s.Seed, result, err})
			}
		})
	}
	workers.Wait()
	summary.RealTime = time.Since(started)
	return summary
}

// Summary adds up a batch.
type Summary struct {
	Seeds      int                     `json:"seeds"`
	Verdicts   map[outcome.Verdict]int `json:"verdicts"`
	Harness    int                     `json:"harness_errors"`
	Operations int                     `json:"operations"`
	Events     uint64                  `json:"events"`
	Faults     []FaultTotal            `json:"faults"`
	Rules      []outcome.RuleCount     `json:"rules"`
	Checkers   []outcome.CheckerCount  `json:"checkers"`
	Ledger     workload.Judged         `json:"ledger"`
	Undecided  int                     `json:"undecided_windows"`
	Virtual    time.Duration           `json:"virtual_ns"`
	RealTime   time.Duration           `json:"real_ns"`
	// RuleSeeds counts the seeds in which each rule had something to judge.
	RuleSeeds map[string]int             `json:"rule_seeds"`
	Excuses   []outcome.ExcuseCount      `json:"excuses"`
	Aimed     map[scenario.Operation]int `json:"aimed"`
	// PorcupineOperations is how many of the Operations porcupine has judged.
	PorcupineOperations int `json:"porcupine_operations"`
}

// FaultTotal counts one kind of fault over a batch.
type FaultTotal struct {
	Kind     scenario.FaultKind `json:"kind"`
	Injected int                `json:"injected"`
	Happened int                `json:"happened"`
}

func (s *Summary) add(r *outcome.Result, err error) {
	s.Seeds++
	if s.Verdicts == nil {
		s.Verdicts, s.RuleSeeds, s.Aimed = map[outcome.Verdict]int{}, map[string]int{}, map[scenario.Operation]int{}
	}
	if err != nil {
		s.Harness++
		return
	}
	s.Verdicts[r.Verdict()]++
	s.Operations += len(r.History)
	s.PorcupineOperations += r.PorcupineOperations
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
		i := slices.IndexFunc(s.Rules, func(other outcome.RuleCount) bool { return other.Rule == c.Rule })
		if i < 0 {
			i = len(s.Rules)
			s.Rules = append(s.Rules, outcome.RuleCount{Rule: c.Rule})
		}
		s.Rules[i].Number += c.Number
		s.RuleSeeds[c.Rule] += min(1, c.Number)
	}
	for operation, hits := range r.Aimed {
		s.Aimed[operation] += hits
	}
	s.Excuses = r.CountExcuses(s.Excuses)
	s.Ledger.Add(r.Ledger)
	for _, c := range r.Checkers {
		s.addChecker(c)
	}
	slices.SortFunc(s.Faults, func(a, b FaultTotal) int { return cmp.Compare(a.Kind, b.Kind) })
	slices.SortFunc(s.Rules, func(a, b outcome.RuleCount) int { return cmp.Compare(a.Rule, b.Rule) })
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

func (s *Summary) fault(kind scenario.FaultKind) *FaultTotal {
	i := slices.IndexFunc(s.Faults, func(f FaultTotal) bool { return f.Kind == kind })
	if i < 0 {
		i = len(s.Faults)
		s.Faults = append(s.Faults, FaultTotal{Kind: kind})
	}
	return &s.Faults[i]
}

// failures is the number of seeds that have failed.
func (s *Summary) failures() int {
	return s.Seeds - s.Verdicts[outcome.Pass] - s.Verdicts[outcome.Inconclusive]
}

// InconclusivePercent is the most of a batch's seeds that may be inconclusive.
const InconclusivePercent = 2

// TooInconclusive reports whether too many workloads could not begin. Such seeds could hide a fault of the product.
func (s *Summary) TooInconclusive() bool {
	return 100*s.Verdicts[outcome.Inconclusive] > InconclusivePercent*s.Seeds
}

// fedShare says that a rule should judge one seed of so many.
const fedShare = 50

// Starved returns those of some rules that have judged fewer than one seed in fifty.
func (s *Summary) Starved(rules []string) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return fedShare*s.RuleSeeds[rule] >= s.Seeds })
}

// At most 1 window in 200 may be undecided, in a batch with at least 1000 windows.
const (
	undecidedShare   = 200
	undecidedWindows = 1000
)

// TooUndecided reports whether porcupine gave up on too many windows for the batch to have shown what it should.
func (s *Summary) TooUndecided() bool {
	windows := s.Checked(linearizability.UndecidedWindows)
	return windows >= undecidedWindows && s.Undecided*undecidedShare > windows
}

// Checked returns how often a rule of package linearizability had something to judge.
func (s *Summary) Checked(rule linearizability.Rule) int {
	i := slices.IndexFunc(s.Rules, func(c outcome.RuleCount) bool { return c.Rule == string(rule) })
	if i < 0 {
		return 0
	}
	return s.Rules[i].Number
}
