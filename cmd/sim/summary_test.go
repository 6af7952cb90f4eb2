package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

func TestTheLineOfASeedSaysWhatWasBrokenAndChecked(t *testing.T) {
	result := &outcome.Result{Scenario: &scenario.Scenario{Seed: 7},
		Coverage: outcome.Coverage{PorcupineOperations: 2, OperationsWithEffect: 3}}
	const checked = "; porcupine checked 2 of 3 operations with an effect"
	require.Equal(t, "seed 7                passed: no faults"+checked, seedLine(result))

	result.Injected = []outcome.FaultCount{{Kind: scenario.BitRot, Number: 1}, {Kind: scenario.Cut, Number: 2},
		{Kind: scenario.Kill, Number: 3}, {Kind: scenario.Ring, Number: 2}, {Kind: scenario.WallJump, Number: 1}}
	result.Violations = []outcome.Violation{{Rule: "lost"}}
	require.Equal(t, "seed 7                FAILED (a guarantee was violated): "+
		"9 faults (network partition, crash, clock skew, ...)"+checked, seedLine(result))
}

func TestABatchFailsIfPorcupineChecksTooLittleOfOneSeed(t *testing.T) {
	var seen tally
	add := func(seed uint64, coverage outcome.Coverage) {
		result := &outcome.Result{Scenario: &scenario.Scenario{Seed: seed}, Coverage: coverage}
		seen.add(result, new(commands).replayOf("", seed, ""))
	}
	add(1, outcome.Coverage{PorcupineOperations: 100_000, OperationsWithEffect: 100_000})
	add(2, outcome.Coverage{PorcupineOperations: 900, OperationsWithEffect: 1000})
	add(3, outcome.Coverage{LeaderlessOperations: 1000})
	require.NoError(t, seen.exit(&sim.Summary{}))

	add(4, outcome.Coverage{PorcupineOperations: 899, OperationsWithEffect: 1000, LeaderlessOperations: 5000})
	const text = "porcupine must check 90 % of the operations with an effect in each seed, but checked less in 1 seed:\n" +
		"seed 4: porcupine checked 899 of 1000 operations with an effect (not counting 5000 on leaderless queues): " +
		"make sim SEED=4"
	require.Equal(t, &exitError{8, text}, seen.exit(&sim.Summary{}))
}

func TestEachFaultHasACommonName(t *testing.T) {
	for _, sort := range scenario.FaultKinds() {
		require.NotEqual(t, string(sort.Kind), sort.Kind.Term(), "its row in sim/scenario/faultkinds.go needs a term")
	}
}

func TestTheSummaryIsShortAndEndsWithTheReplayOfTheFirstFailure(t *testing.T) {
	var seen tally
	lost := []outcome.Violation{{Rule: "lost"}}
	for i, violations := range [][]outcome.Violation{nil, lost, lost} {
		seed := uint64(i + 1)
		result := &outcome.Result{Scenario: &scenario.Scenario{Seed: seed}, Violations: violations}
		seen.add(result, new(commands).replayOf("", seed, ""))
	}
	summary := &sim.Summary{Seeds: 3, Verdicts: map[outcome.Verdict]int{outcome.Pass: 1, outcome.Safety: 2},
		Operations: 900, Events: 5000, Virtual: 5 * time.Minute, RealTime: time.Minute,
		Coverage: outcome.Coverage{PorcupineOperations: 700, OperationsWithEffect: 701},
		Faults:   []sim.FaultTotal{{Kind: scenario.Power, Injected: 4}, {Kind: scenario.Cut, Happened: 1}},
		Rules:    []outcome.RuleCount{{Rule: "idle"}, {Rule: "lost", Number: 9}, {Rule: "undecided-windows", Number: 8}}}
	require.Contains(t, summaryText(summary), "determinism  not checked")
	summary.Repeated = 2
	require.Equal(t, `
3 seeds in 1m0s, or 180 per hour: 1 passed, 2 failed
  simulated    5m0s of cluster time, 5000 events
  injected     4 faults (power loss)
  porcupine    checked 700 of 701 operations with an effect, in 8 searches of which 0 hit their limit
  checkers     applied 2 rules to 900 client operations and to the state of the hosts
  determinism  2 of 3 seeds ran twice, 2 of them with identical events
For tables of all faults and rules, use make sim DETAILS=1 or bin/sim run --details.
To replay a seed and read its report: make sim SEED=2
`, summaryText(summary)+replayHint(seen.replay))
	require.Equal(t, &exitError{code: exitSafety}, seen.exit(summary))
}

func TestAHuntNamesTheBugsThatItLeavesOut(t *testing.T) {
	text := unhuntedText([]bugs.Bug{{Name: "one"}, {Name: "two"}}, 5)
	require.Equal(t, "without 2 of 5 bugs, because the time ran out: one two", strings.TrimSpace(text))
}
