package sim

import (
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// TestShrinkingKeepsWhatMatters shrinks a scenario whose failure needs two of its faults and one of its queues.
func TestShrinkingKeepsWhatMatters(t *testing.T) {
	s := scenario.Steady()
	s.FaultyPhase, s.Yields, s.Failpoints = time.Minute, true, map[string]string{"backend-1": "x=panic"}
	for i := range 40 {
		s.Faults = append(s.Faults, scenario.Fault{At: time.Duration(i) * time.Second, Kind: scenario.Lag,
			On: []string{"backend-1"}, Arg: int64(i + 1)})
	}
	two := workload.Plan{Pushed: []workload.Pushed{{Queue: "a", EveryMs: 1}, {Queue: "b", EveryMs: 1}}}
	s.Workload.Network, s.Topology.Applications = *two.Whole(), 1
	needs := func(s *scenario.Scenario) bool {
		found := 0
		for _, f := range s.Faults {
			if f.Arg == 7 || f.Arg == 31 {
				found++
			}
		}
		return found == 2 && slices.Contains(s.Features(), "fifo") &&
			slices.ContainsFunc(s.Workload.Network.Nodes, func(n workload.Node) bool { return n.Name == "a" })
	}
	runs := 0
	tried := map[string]bool{}
	k := &shrinker{rule: "a-rule", runsLeft: 100, progress: func(int, int, bool) {}, passed: map[string]bool{},
		run: func(s *scenario.Scenario) (*outcome.Result, error) {
			runs++
			var text strings.Builder
			require.NoError(t, s.Write(&text))
			require.False(t, tried[text.String()], "a scenario is run twice")
			tried[text.String()] = true
			result := &outcome.Result{Scenario: s}
			if needs(s) {
				result.Violations = []outcome.Violation{{Rule: "a-rule"}}
			}
			return result, nil
		}}
	best, err := k.shrink(s)
	require.NoError(t, err)
	require.Len(t, best.Scenario.Faults, 2)
	require.Len(t, best.Scenario.Workload.Queues, 1)
	require.Len(t, best.Scenario.Workload.Network.Nodes, 1)
	require.Len(t, best.Scenario.Workload.Network.Edges, 2)
	require.Empty(t, best.Scenario.Workload.Producers)
	require.Len(t, best.Scenario.Workload.Consumers, 1, "a queue that nobody consumes is not valid")
	require.Equal(t, 31*time.Second, best.Scenario.FaultyPhase, "a second after the last fault")
	require.False(t, best.Scenario.Yields)
	require.Empty(t, best.Scenario.Failpoints)
	require.LessOrEqual(t, runs, 100)
	require.Len(t, s.Faults, 40, "the scenario that was given is as it was")

	clear(tried)
	k.runsLeft, k.rule = 10, "another-rule"
	best, err = k.shrink(s)
	require.NoError(t, err)
	require.Nil(t, best)
}

func TestShrinkingKeepsTheStayingFaultThatMatters(t *testing.T) {
	cut := scenario.Fault{Kind: scenario.Cut, On: []string{"backend-1"}}
	port := scenario.Fault{Kind: scenario.ClosedPort, On: cut.On}
	s := scenario.Steady()
	s.Liveness = &scenario.Liveness{Before: []scenario.Fault{cut}, Staying: []scenario.Fault{cut, port, cut}}
	k := &shrinker{rule: outcome.RuleServes, runsLeft: 100, progress: func(int, int, bool) {}, passed: map[string]bool{},
		run: func(s *scenario.Scenario) (*outcome.Result, error) {
			result := &outcome.Result{Scenario: s}
			if slices.Contains(s.Kinds(), port.Kind) {
				result.Violations = []outcome.Violation{{Rule: outcome.RuleServes}}
			}
			return result, nil
		}}
	best, err := k.shrink(s)
	require.NoError(t, err)
	require.Equal(t, []scenario.Fault{port}, best.Scenario.Liveness.Faults())
	require.Len(t, s.Liveness.Faults(), 4, "the scenario that was given is as it was")
}

func TestShrinkingRemovesTheFeaturesThatDoNotMatter(t *testing.T) {
	s := scenario.Steady()
	s.Topology.Consoles, s.Topology.Replacements, s.Losses = 1, scenario.LostHosts, []string{scenario.LossHosts}
	s.BackupEvery = time.Second
	s.Incidents = []string{scenario.IncidentStall, scenario.IncidentDamage, scenario.IncidentLoss}
	s.Views, s.Sleeps, s.Workloads = true, 2, []string{"queue-list"}
	before := s.Features()
	k := &shrinker{rule: "a-rule", runsLeft: 100, progress: func(int, int, bool) {}, passed: map[string]bool{},
		run: func(s *scenario.Scenario) (*outcome.Result, error) {
			result := &outcome.Result{Scenario: s}
			if s.Has(scenario.IncidentDamage) {
				result.Violations = []outcome.Violation{{Rule: "a-rule"}}
			}
			return result, nil
		}}
	best, err := k.shrink(s)
	require.NoError(t, err)
	require.Equal(t, []string{"backups", scenario.IncidentDamage}, best.Scenario.Features())
	require.Zero(t, best.Scenario.Topology.Replacements)
	require.Equal(t, before, s.Features(), "the scenario that was given is as it was")
}

// shrinkerOf returns a shrinker whose runs break its rule if fails says so.
func shrinkerOf(fails func(s *scenario.Scenario) bool) *shrinker {
	return &shrinker{rule: "a-rule", runsLeft: 200, progress: func(int, int, bool) {}, passed: map[string]bool{},
		run: func(s *scenario.Scenario) (*outcome.Result, error) {
			result := &outcome.Result{Scenario: s}
			if fails(s) {
				result.Violations = []outcome.Violation{{Rule: "a-rule"}}
			}
			return result, nil
		}}
}

func TestShrinkingLeavesNoFeatureThatAFailureDoesNotNeed(t *testing.T) {
	for seed := range uint64(100) {
		s := scenario.Draw(seed)
		best, err := shrinkerOf(func(*scenario.Scenario) bool { return true }).shrink(s)
		require.NoError(t, err)
		require.Empty(t, best.Scenario.Features(), "seed %d", seed)
		require.Zero(t, best.Scenario.Workload, "seed %d", seed)
		left := *best.Scenario // so a new field needs a removal, even if it has no row
		require.Equal(t, scenario.Scenario{Name: s.Name, Seed: seed, Topology: left.Topology, Network: s.Network,
			FaultyPhase: phaseMargin, Recovery: s.Recovery}, left)
		require.Equal(t, scenario.Draw(seed), s, "the scenario that was given is as it was")
	}
}

func TestMoreCoresShrinkFasterToTheSameResult(t *testing.T) {
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			shrink := func(workers int) (smallest *scenario.Scenario, steps []int, took time.Duration) {
				var begun atomic.Bool
				k := shrinkerOf(func(s *scenario.Scenario) bool {
					time.Sleep(time.Second)
					sum := crc32.NewIEEE()
					return !begun.Swap(true) || s.Write(sum) == nil && uint64(sum.Sum32()%7) <= seed
				})
				k.workers, k.runsLeft, k.progress = workers, 45, func(_, faults int, _ bool) { steps = append(steps, faults) }
				started := time.Now()
				best, err := k.shrink(scenario.Draw(seed))
				require.NoError(t, err)
				return best.Scenario, steps, time.Since(started)
			}
			want, wantSteps, alone := shrink(1)
			for _, workers := range []int{2, 16} {
				got, steps, took := shrink(workers)
				require.Equal(t, want, got)
				require.Equal(t, wantSteps, steps)
				require.Less(t, took, alone)
			}
		})
	}
}

func TestShrinkingRemovesWholeRoundsOfAStormFirst(t *testing.T) {
	s := scenario.Steady()
	s.Seed, s.FaultyPhase = scenario.StormSeeds, 53*time.Second
	for i := range 50 {
		s.Faults = append(s.Faults, scenario.Fault{At: time.Duration(3+i) * time.Second, Kind: scenario.Lag,
			On: []string{"backend-1"}, Arg: int64(i + 1)})
	}
	const needed = 25 // in the middle of the third round
	var faults []int
	k := &shrinker{rule: "a-rule", runsLeft: 100, passed: map[string]bool{},
		progress: func(_, count int, _ bool) { faults = append(faults, count) },
		run: func(s *scenario.Scenario) (*outcome.Result, error) {
			result := &outcome.Result{Scenario: s}
			if slices.ContainsFunc(s.Faults, func(f scenario.Fault) bool { return f.Arg == needed }) {
				result.Violations = []outcome.Violation{{Rule: "a-rule"}}
			}
			return result, nil
		}}
	best, err := k.shrink(s)
	require.NoError(t, err)
	require.Equal(t, []int{50, 40, 30, 30, 20}, faults[:5])
	require.Len(t, best.Scenario.Faults, 1)
	require.Equal(t, 7*time.Second, best.Scenario.Faults[0].At, "two rounds earlier")
}
