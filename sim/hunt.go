package sim

import (
	"slices"
	"time"

	"chasqui/node/real"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// Hunt tests the simulator by mutation testing: it searches for a bug that was planted in the program on purpose. It
// runs one seed after another, once each, until a run violates one of the rules that should detect the bug, or until it
// runs out of seeds or CPU time.
type Hunt struct {
	// Rules names the rules whose violation counts as finding the bug.
	Rules []string
	// Needs lists the kinds of faults that can trigger the bug. A seed is skipped if its scenario has none of them. If
	// Needs is empty, no fault is required.
	Needs []string
	// Features lists the features that the bug needs (see scenario.Scenario.Features). A seed is skipped unless its
	// scenario has all of them.
	Features []string
	// Draw generates the scenario for a seed. nil means scenario.Draw.
	Draw func(seed uint64) *scenario.Scenario
	// First is the first seed. SeedsMax limits the number of seeds that are run, and CPU is the CPU time after which no
	// further seed is started. 0 means no limit.
	First    uint64
	SeedsMax int
	CPU      time.Duration
	// Workers is the number of seeds that run in parallel.
	Workers int
	// Stuck and RaftLogs are passed to each run in its Options.
	Stuck    func(seed uint64, host string)
	RaftLogs bool
}

// Catch is the result of a hunt.
type Catch struct {
	// Found is the run that violated one of Hunt.Rules, or nil if none did.
	Found *outcome.Result
	// A run may violate some rules, but none of Hunt.Rules. It may then show a real bug that was not planted. Other counts
	// such runs for each violated rule.
	Other map[string]int
	// Others has the results of those runs.
	Others []*outcome.Result
	// Seeds counts the seeds that finished, up to and including the one that found the bug. CPU is the CPU time that this
	// process used until then. With several workers, that includes the time spent on unfinished seeds.
	Seeds int
	CPU   time.Duration
}

// Run searches for the bug in program, and blocks until the hunt is over. An error means that the simulator itself
// failed.
func (h *Hunt) Run(program *wasi.Program) (*Catch, error) {
	catch := &Catch{Other: map[string]int{}}
	started := real.ProcessorTime()
	var simulatorErr error
	stop := false
	batch := Batch{First: h.First, Seeds: h.SeedsMax, Workers: h.Workers, Draw: h.Draw, Stuck: h.Stuck}
	batch.Repeat = RepeatNone
	batch.sought = h.Rules
	batch.raftLogs = h.RaftLogs
	batch.stop = func() bool { return stop }
	batch.skip = h.PassesOver

	batch.Run(program, func(_ uint64, result *outcome.Result, err error) {
		if err != nil {
			simulatorErr = err
			stop = true
			return
		}
		if catch.Found != nil {
			return // this seed was already running when the bug was found
		}
		catch.Seeds++
		catch.CPU = real.ProcessorTime() - started
		if h.CPU > 0 && catch.CPU > h.CPU {
			stop = true
		}
		violated := result.Rules()
		if slices.ContainsFunc(violated, func(rule string) bool { return slices.Contains(h.Rules, rule) }) {
			catch.Found = result
			result.Sought = h.Rules
			stop = true
			return
		}
		for _, rule := range violated {
			catch.Other[rule]++
		}
		if len(violated) > 0 {
			catch.Others = append(catch.Others, result)
		}
	})
	return catch, simulatorErr
}

// PassesOver reports whether the hunt skips a scenario, because it lacks a feature or a fault that the bug needs.
func (h *Hunt) PassesOver(s *scenario.Scenario) bool {
	features := s.Features()
	for _, needed := range h.Features {
		if !slices.Contains(features, needed) {
			return true
		}
	}
	if len(h.Needs) == 0 {
		return false
	}
	return !slices.ContainsFunc(s.Kinds(), func(kind scenario.FaultKind) bool {
		return slices.Contains(h.Needs, string(kind))
	})
}
