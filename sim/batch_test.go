package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

func TestABatchAddsUpCheckersAndAllowances(t *testing.T) {
	times := func(n int) *outcome.Result {
		return &outcome.Result{
			Checkers: []outcome.CheckerCount{{Checker: "Idle"}, {Checker: "Ready", Runs: n, Checks: 7 * n}},
			Ledger: workload.Judged{Messages: 5 * n, Strict: 3 * n,
				Allowances: []workload.Allowance{{Name: "purged", Manual: "a.md", Covered: 2 * n, Excused: n}}},
		}
	}
	var s Summary
	s.add(times(1), nil)
	s.add(times(2), nil)
	require.Equal(t, times(3).Checkers, s.Checkers)
	require.Equal(t, times(3).Ledger, s.Ledger)
}

// TestABatchMustBeDecided says when porcupine gave up too often.
func TestABatchMustBeDecided(t *testing.T) {
	for _, c := range []struct {
		undecided, windows int
		too                bool
	}{{0, 0, false}, {5, 1000, false}, {6, 1000, true}, {6, 999, false}, {100, 20_000, false}, {101, 20_000, true}} {
		s := Summary{Undecided: c.undecided, Rules: []outcome.RuleCount{{Rule: string(linearizability.UndecidedWindows),
			Number: c.windows}}}
		require.Equal(t, c.too, s.TooUndecided(), "%+v", c)
	}
}

// TestAHuntPassesOverWhatCannotShow says which scenarios a hunt runs.
func TestAHuntPassesOverWhatCannotShow(t *testing.T) {
	for _, c := range []struct {
		name       string
		needs      []string
		faults     []scenario.Fault
		failpoints map[string]string
		passed     bool
	}{
		{name: "a bug that needs nothing"},
		{name: "no fault", needs: []string{"kill"}, passed: true},
		{name: "another fault", needs: []string{"kill"}, faults: []scenario.Fault{{Kind: scenario.Power}}, passed: true},
		{name: "one of two", needs: []string{"kill", "power"}, faults: []scenario.Fault{{Kind: scenario.Cut},
			{Kind: scenario.Power}}},
		{name: "a failpoint", needs: []string{"failpoint"}, failpoints: map[string]string{"backend-1": "x=panic"}},
	} {
		h := &Hunt{Needs: c.needs}
		require.Equal(t, c.passed, h.PassesOver(&scenario.Scenario{Faults: c.faults, Failpoints: c.failpoints}), c.name)
	}
}

func TestABatchNamesStarvedRulesAndFailsAboveTwoPercentInconclusive(t *testing.T) {
	var s Summary
	s.add(&outcome.Result{Checked: []outcome.RuleCount{{Rule: "rare", Number: 500}}}, nil)
	for range 97 {
		s.add(&outcome.Result{Checked: []outcome.RuleCount{{Rule: "common", Number: 1}, {Rule: "idle"}}}, nil)
	}
	for _, too := range []bool{false, false, true} {
		s.add(&outcome.Result{Unprepared: []outcome.Violation{{Rule: "rare"}}}, nil)
		require.Equal(t, too, s.TooInconclusive())
	}
	require.Zero(t, s.failures())
	require.Equal(t, []string{"absent", "idle", "rare"}, s.Starved([]string{"absent", "common", "idle", "rare"}))
}

func TestABatchRepeatsOneSeedInTenAndEachFailure(t *testing.T) {
	repeated := 0
	for seed := range uint64(1000) {
		result := &outcome.Result{Scenario: &scenario.Scenario{Seed: seed}}
		if RepeatSome.repeats(result) {
			repeated++
		}
		require.True(t, RepeatAll.repeats(result))
		result.Violations = []outcome.Violation{{Rule: "lost"}}
		require.True(t, RepeatSome.repeats(result))
		require.False(t, RepeatNone.repeats(result))
	}
	require.InDelta(t, 100, repeated, 25)
}
